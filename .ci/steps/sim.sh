# shellcheck shell=bash
# The simulation, with fixed seeds.

prepare() {
    build_binary
}

check() {
    cargo sim --locked
}
