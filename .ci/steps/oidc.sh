# shellcheck shell=bash
# Logins through a real identity provider. For changes to authentication.

prepare() {
    require_program npm
    build_binary
}

check() {
    scripts/oidc.sh
}
