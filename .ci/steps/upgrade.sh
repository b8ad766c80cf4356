# shellcheck shell=bash
# Rolling upgrades, and mixed-version clusters under faults. For changes to stored data or to messages between members.

prepare() {
    build_tests
    # Without zstd, packed binaries are ignored and built again.
    install_program zstd zstd || true
    [ -n "${TENURE_RELEASED:-}" ] || scripts/released-binaries.sh >"$RUN_DIR/released-binaries"
}

check() {
    require_fault_tests
    TENURE_RELEASED=${TENURE_RELEASED:-$(cat "$RUN_DIR/released-binaries")} scripts/test-long.sh upgrade
}
