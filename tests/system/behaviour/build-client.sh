#!/usr/bin/env bash
# Prepares a client library for the programs in tests/behaviour, in target/ci/behaviour/VERSION.
#
#   build-client.sh VERSION|current python|typescript|rust
#
# A release's client comes from its commit, and is built once. The exit code is 77 if a tool is missing.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/../../.."

version=$1 language=$2
target=$(readlink -m "${CARGO_TARGET_DIR:-target}")
cache=$target/ci/behaviour
output=$cache/$version/$language

skip() {
    echo "SKIPPED the $language client: $1"
    exit 77
}

build_python() {
    python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null ||
        skip 'there is no Python 3.15 or later with venv'
    # A cached environment could belong to an older Python, whose packages this one cannot load.
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check --target "$output" ./src/clients/python
}

build_typescript() {
    local package=$output/node_modules/@tenure/client
    mkdir -p "$package"
    cd src/clients/typescript
    tar -xzf "$(npm pack --silent)" --strip-components 1 -C "$package"
}

# As examples, these programs would need the development dependencies, which include the whole server.
build_rust() {
    local package=src/clients/rust
    mkdir "$package/src/bin"
    cp "$package/examples/tour.rs" "$package/src/bin"
    cp "$package/tests/driver/scenario_driver.rs" "$package/src/bin/scenario-driver.rs"
    CARGO_TARGET_DIR=$cache/target CARGO_INCREMENTAL=0 cargo build --quiet --locked --package tenure-client --bins
    cp "$cache"/target/debug/{scenario-driver,tour} "$output"
}

mkdir -p "$cache/$version"
exec 9>"$output.lock"
flock 9

if [ "$version/$language" = current/rust ]; then
    examples=$(dirname "$(readlink -m "${TENURE_BIN:-$target/debug/tenure}")")/examples
    [ -x "$examples/scenario-driver" ] || { echo 'Run "cargo build --bins --examples" first.' >&2; exit 1; }
    ln -sfn "$examples" "$output"
    exit
fi

case $language in
    python) runtime=$(python3 -VV) ;;
    typescript)
        { command -v npm && node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; } >/dev/null ||
            skip 'there is no Node 26 or later with npm'
        ;;
esac
if [ "$version" = current ]; then
    sources=$(find "src/clients/$language" \( -name node_modules -o -name __pycache__ \) -prune -o -type f \
        -exec cksum {} + | sort | cksum)
else
    sources=$(cat "tests/released/$version/commit")
fi
fingerprint="$sources ${runtime-}"
[ "$(cat "$output/built" 2>/dev/null)" != "$fingerprint" ] || exit 0

# Build outside the repository, or Cargo would treat the old sources as part of the current workspace.
scratch=$(mktemp -d "${TMPDIR:-/tmp}/tenure-client.XXXXXX")
trap 'rm -rf "$scratch"' EXIT
if [ "$version" = current ]; then
    tar -c --exclude node_modules "src/clients/$language"
else
    git archive "$sources"
fi | tar -x --touch -C "$scratch"
rm -rf "$output"
mkdir "$output"
cd "$scratch"
"build_$language"
echo "$fingerprint" >"$output/built"
