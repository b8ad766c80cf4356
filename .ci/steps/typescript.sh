# shellcheck shell=bash
# The TypeScript client: lints, types, its package, its tests and the scenarios.

prepare() {
    require_python
    require_node
    install_program chromium chromium || echo 'SKIPPED the client in a browser: chromium is not installed'
    build_binary
    scripts/clients/typescript.sh --build
}

check() {
    scripts/clients/typescript.sh
}
