# shellcheck shell=bash
# Upgrades from the last release, and mixed clusters under faults. For changes to stored data or to members' messages.

prepare() {
    build_tests
    [ -n "${TENURE_RELEASED:-}" ] || scripts/released-binaries.sh >"$RUN_DIR/released-binaries"
}

check() {
    require_fault_tests
    TENURE_RELEASED=${TENURE_RELEASED:-$(cat "$RUN_DIR/released-binaries")} scripts/test-long.sh upgrade
}
