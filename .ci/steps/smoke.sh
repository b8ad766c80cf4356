# shellcheck shell=bash
# The commands in the manual and in openapi.yaml, including those of released versions.

prepare() {
    require_program jq jq
    build_binary
}

check() {
    local contracts code=0
    # Both halves mostly wait, so they run side by side.
    TENURE_PORTS=23 tests/system/smoke.sh openapi.yaml tests/released/*/openapi.yaml >"$RUN_DIR/smoke-contracts" 2>&1 &
    contracts=$!
    tests/system/smoke.sh README.md docs/*.md || code=1
    wait "$contracts" || code=1
    cat "$RUN_DIR/smoke-contracts"
    return "$code"
}
