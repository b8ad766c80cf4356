# shellcheck shell=bash
# The last release's command line and clients work with this server. For changes to the REST API.

prepare() {
    require_python
    require_node_in_ci
    require_program script bsdutils
    build_binary
    [ -n "${TENURE_RELEASED:-}" ] || scripts/released-binaries.sh >/dev/null
    tests/system/compare-behaviour.py --build --old-clients
}

check() {
    tests/system/compare-behaviour.py --old-clients
}
