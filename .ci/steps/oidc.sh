# shellcheck shell=bash
# Logins through a real identity provider. For changes to authentication.

prepare() {
    require_node
    build_binary
}

check() {
    tests/system/oidc.sh
}
