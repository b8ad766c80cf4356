# shellcheck shell=bash
# Twelve programs compete for a lock and an election while they and the members fail.

prepare() {
    require_program python3 python3
    build_binary
}

check() {
    scripts/contenders.py
}
