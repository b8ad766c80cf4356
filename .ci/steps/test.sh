# shellcheck shell=bash
# The README's test command: all suites, with the short form of each campaign.

prepare() {
    install_c_compiler
}

check() {
    require_fault_tests
    cargo test --locked --no-fail-fast
}
