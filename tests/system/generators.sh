#!/usr/bin/env bash
# Generates clients from openapi.yaml in three languages, and runs a small program with each against a node.
#
# The build_* and run_* functions are called by a computed name, so ShellCheck thinks that they are unused.
# shellcheck disable=SC2317,SC2329
set -euo pipefail

usage() {
    cat <<'HELP'
usage: tests/system/with-node.sh tests/system/generators.sh [LANGUAGE...]
       tests/system/generators.sh --build [LANGUAGE...]

Generates a client from openapi.yaml. Then lints, builds and runs the test program in
tests/interop/generators/LANGUAGE, which puts, gets, watches and locks. Everything is installed below
target/ci/generators. A language is rebuilt only when its files or openapi.yaml have changed.

  LANGUAGE     python (openapi-python-client), go (oapi-codegen) or typescript (openapi-typescript);
               all three by default
  --build      only build, which needs no node
  TENURE_URL   the node, as tests/system/with-node.sh sets it

Exits with 77 if a language is not installed and the others pass.
HELP
}

build_only=
case "${1:-}" in
    -h | --help) usage; exit 0 ;;
    --build) build_only=1; shift ;;
    *) : "${TENURE_URL:?start a node with tests/system/with-node.sh}" ;;
esac
[ $# -gt 0 ] || set -- python go typescript

script=$(readlink -f "$0")
root=$(readlink -f "$(dirname "$script")/../..")
document=$root/openapi.yaml
tools=$(readlink -m "${CARGO_TARGET_DIR:-$root/target}/ci/generators")
declare -A required_program=([python]=python3 [go]=go [typescript]=npm)

build_python() {
    [ -x venv/bin/pip ] || python3 -m venv venv
    local PATH=$PWD/venv/bin:$PATH
    pip install --quiet --disable-pip-version-check --requirement requirements.txt
    rm -rf tenure_client
    openapi-python-client generate --path "$document" --meta none --output-path tenure_client >generator.log 2>&1 ||
        { cat generator.log; return 1; }
    # The generator drops what it cannot parse with only a warning. Skipping a media type is expected; losing an
    # operation or a schema is not.
    local documented generated
    documented=$(grep -c '^      operationId: ' "$document")
    generated=$(find tenure_client/api -name '*.py' ! -name __init__.py | wc -l)
    if [ "$generated" != "$documented" ] || grep -q 'Unable to \(parse\|process\)' generator.log; then
        cat generator.log
        echo "the Python client is incomplete: it has $generated of $documented operations, see the warnings above"
        return 1
    fi
    python -m compileall -q tenure_client
    ruff format --quiet --check --line-length 120 main.py
    ruff check --quiet --line-length 120 main.py
    mypy --strict --follow-imports silent --no-error-summary main.py
}

run_python() {
    venv/bin/python main.py
}

build_go() {
    # The generator and the client of 140,000 lines each run once, so optimising them would cost more than it saves.
    local -x GOFLAGS="-buildvcs=false '-gcflags=all=-N -l -dwarf=false'"
    mkdir -p tenure
    go tool oapi-codegen -package tenure -generate types,client -o tenure/client.go "$document"
    gofmt -d main.go | diff /dev/null -
    go build -o main .
    go vet .
}

run_go() {
    ./main
}

build_typescript() {
    if ! cmp -s package-lock.json node_modules/installed-lock.json; then
        npm ci --no-audit --no-fund --silent
        cp package-lock.json node_modules/installed-lock.json
    fi
    local PATH=$PWD/node_modules/.bin:$PATH
    openapi-typescript "$document" --output tenure.ts
    tsc
    eslint main.ts eslint.config.js
}

run_typescript() {
    node out/main.js
}

code=0
for language in "$@"; do
    program=${required_program[$language]:-}
    [ -n "$program" ] || { usage >&2; exit 2; }
    if ! command -v "$program" >/dev/null; then
        echo "SKIPPED the $language client: $program is not installed"
        code=77
        continue
    fi
    sources=$root/tests/interop/generators/$language
    mkdir -p "$tools/$language"
    cd "$tools/$language"
    checksum=$(cat "$script" "$document" "$sources"/* | sha256sum)
    if [ "$(cat built 2>/dev/null)" != "$checksum" ]; then
        start=$SECONDS
        rm -f built
        cp "$sources"/* .
        "build_$language"
        echo "$checksum" >built
        echo "$language: built in $((SECONDS - start)) s"
    fi
    if [ -z "$build_only" ]; then
        "run_$language"
        echo "$language: passed"
    fi
done
exit "$code"
