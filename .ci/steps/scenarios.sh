# shellcheck shell=bash
# The scenarios of the Rust client and the command line, on three members with injected faults.

prepare() {
    require_python
    build_binary
}

check() {
    tests/system/scenarios.py && tests/system/scenarios.py --cli 'retry-*' --jobs 8
}
