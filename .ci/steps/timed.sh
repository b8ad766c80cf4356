# shellcheck shell=bash
# The limits on how long things take, such as a failover. It needs a quiet machine, and runs one test at a time.

prepare() {
    build_tests
}

check() {
    local names
    require_fault_tests
    # Besides the marked tests, find those that call `check_duration`.
    mapfile -t names < <(grep -rhE --include '*.rs' '^ *(async )?fn |check_duration\(' src tests/{it,faults,chaos} |
        awk -F 'fn |[(<]' '/check_duration\(/ { print name; next } { name = $2 }' | sort -u)
    TENURE_TIMED=1 .ci/run-tests.sh --marked timed --no-fail-fast --lib --test it --test faults --test chaos -- \
        --test-threads 1 "${names[@]:?no tests were found}"
}
