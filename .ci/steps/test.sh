# shellcheck shell=bash
# The README's test command.

prepare() {
    install_c_compiler
}

check() {
    require_fault_tests
    cargo test --locked --no-fail-fast
}
