# shellcheck shell=bash
# The commands in the manual and in openapi.yaml, also those in the last release's openapi.yaml.

prepare() {
    require_program jq jq
    build_binary
}

check() {
    local released contracts code=0
    released=$(printf '%s\n' tests/released/*/openapi.yaml | sort -V | tail -n 1)
    # Both halves mostly wait, so they run side by side.
    TENURE_PORTS=23 tests/system/smoke.sh openapi.yaml "$released" >"$RUN_DIR/smoke-contracts" 2>&1 &
    contracts=$!
    tests/system/smoke.sh README.md docs/*.md || code=1
    wait "$contracts" || code=1
    cat "$RUN_DIR/smoke-contracts"
    return "$code"
}
