# shellcheck shell=bash
# The README's test command.

prepare() {
    install_c_compiler
    cargo test --locked --quiet --no-run
}

check() {
    require_fault_tests
    env -u TENURE_BIN -u TENURE_TEST_BINARY -u TOKIO_WORKER_THREADS cargo test --locked --no-fail-fast
}
