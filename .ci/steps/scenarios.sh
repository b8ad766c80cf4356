# shellcheck shell=bash
# The Rust client's scenarios and examples, on three members with injected faults.

prepare() {
    require_program python3 python3
    build_binary
}

check() {
    tests/system/scenarios.py
}
