# shellcheck shell=bash
# The tests that `cargo test` leaves out to stay short: most with several members, and the most expensive others.

prepare() {
    build_tests
}

check() {
    local code=0
    require_fault_tests
    .ci/run-tests.sh --test chaos || code=1
    .ci/run-tests.sh --marked heavy --no-fail-fast --lib --test it --test faults || code=1
    return "$code"
}
