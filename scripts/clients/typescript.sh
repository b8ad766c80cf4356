#!/usr/bin/env bash
# Builds and tests the TypeScript client, in a copy below the target directory. Exits with 77 if Node is missing.
#
#   typescript.sh --build       lint, type-check, pack, and install the tarball, if something has changed
#   typescript.sh               build if something has changed, then test the installed package against TENURE_BIN
#   typescript.sh --moving      run only the scenarios, in a namespace that is relayed and keeps moving
#   typescript.sh --reference   write REFERENCE.md from the doc comments
set -euo pipefail
# `node --test` passes if a pattern matches no file.
shopt -s failglob

root=$(cd "$(dirname "$0")/../.." && pwd)
source=$root/src/clients/typescript
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
home=$target/ci/clients/typescript
TENURE_BIN=$(realpath -m "${TENURE_BIN:-$target/debug/tenure}")
export TENURE_BIN TENURE_DOCUMENT_CASES=$root/tests/document.json

if ! command -v npm >/dev/null || ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; then
    echo 'SKIPPED the TypeScript client: there is no Node 26 or later with npm'
    exit 77
fi

fingerprint() {
    (cd "$source" && find . "$root/scripts/clients/typescript.sh" -name node_modules -prune -o -type f -print0 |
        sort -z | xargs -0 sha256sum && node --version) | sha256sum
}

copy_sources() {
    find . -mindepth 1 -maxdepth 1 ! -name node_modules -exec rm -rf {} +
    tar -C "$source" --exclude node_modules --exclude dist --exclude '*.tgz' -cf - . | tar -xf -
    cp "$root/LICENSE" .
    if ! cmp -s package-lock.json node_modules/installed-lock.json; then
        npm ci --no-audit --no-fund --silent
        cp package-lock.json node_modules/installed-lock.json
    fi
}

# Packs as the README says, from a copy that cannot find our node_modules. The tests then run against that package.
pack_without_tools() (
    checkout=$(mktemp -d)
    trap 'rm -rf "$checkout"' EXIT
    tar --exclude node_modules --exclude dist -cf - . | tar -C "$checkout" -xf -
    mkdir "$checkout/project"
    cd "$checkout/project"
    tarball=$(npm pack --silent "$checkout") || npm pack "$checkout"
    mv "$tarball" "$home/"
    cp -r "$checkout/dist" "$home/"
)

build() {
    local sources
    sources=$(fingerprint)
    copy_sources
    npm run --silent reference >/dev/null
    cmp -s REFERENCE.md "$source/REFERENCE.md" || {
        echo 'REFERENCE.md is out of date: run scripts/clients/typescript.sh --reference' >&2
        exit 1
    }
    pack_without_tools
    npm run --silent lint
    npx tsc -p tsconfig.programs.json
    (
        cd installed
        echo '{"type": "module"}' >package.json
        npm install --offline --no-audit --no-fund --silent ../tenure-client-*.tgz
        # The types must compile in a user's strict project, with both `import` and `require`, and without Node's types.
        cp ../examples/tour.ts .
        echo "import { Tenure } from '@tenure/client'; export const n: Promise<bigint> = new Tenure('a').add('n', 1n);" >user.cts
        echo "export { TestServer } from '@tenure/client/testing';" >>user.cts
        echo '{"compilerOptions": {"strict": true, "noEmit": true, "module": "node16", "target": "es2022", "types": []},
            "files": ["tour.ts", "user.cts"]}' >tsconfig.json
        ../node_modules/.bin/tsc
    )
    echo "$sources" >built
}

mkdir -p "$home"
cd "$home"
case ${1-} in
--build) [ "$(cat built 2>/dev/null)" = "$(fingerprint)" ] || build ;;
--reference)
    copy_sources
    npm run --silent reference
    cp REFERENCE.md "$source/"
    ;;
'' | --moving)
    [ "$(cat built 2>/dev/null)" = "$(fingerprint)" ] || build
    [ "${1-}" = --moving ] || node --test --test-concurrency=1 --test-reporter=spec installed/tests/*.test.js
    "$root/tests/system/scenarios.py" ${1:+"$1"} --driver "node '$home/installed/tests/driver.js'" \
        --example "node '$home/installed/examples/{}.js'" --example-source "$source/examples/{}.ts"
    ;;
*)
    echo 'usage: typescript.sh [--build | --moving | --reference]' >&2
    exit 2
    ;;
esac
