# shellcheck shell=bash
# The tests that `cargo test` leaves out to stay short: most with several members, and the most expensive with one.

prepare() {
    install_c_compiler
}

check() {
    local names code=0
    require_fault_tests
    # The short suite goes first. Later, Cargo would wait for clippy, which runs in the background.
    .ci/run-tests.sh --test chaos || code=1
    # The test runner cannot select tests by the reason for which they are ignored.
    mapfile -t names < <(grep -rh -A 1 '^#\[ignore = "heavy' tests/it tests/faults | sed -nE 's/^(async )?fn (\w+).*/\2/p')
    .ci/run-tests.sh --no-fail-fast --test it --test faults -- --ignored \
        "${names[@]:?no tests were found}" || code=1
    return "$code"
}
