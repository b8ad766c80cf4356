# shellcheck shell=bash
# The runbooks work on a cluster under load, with and without groups. For changes to them or to their commands.

prepare() {
    is_root || skip_step 'the whole step' 'creating network namespaces takes root'
    require_python
    require_program ip iproute2
    require_program unshare util-linux
    require_program age age
    scripts/released-binaries.sh --last-optimised >"$RUN_DIR/former-release"
    build_binary
}

check() {
    tests/system/runbooks.py "$TENURE_BIN" --former "$(cat "$RUN_DIR/former-release")"
    tests/system/runbooks.py "$TENURE_BIN" --groups
}
