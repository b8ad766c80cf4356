# shellcheck shell=bash
# The Rust client's scenarios, in a namespace that is relayed and keeps moving. For changes to groups.

prepare() {
    require_program python3 python3
    build_binary
}

check() {
    scripts/scenarios.py --moving
}
