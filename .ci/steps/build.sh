# shellcheck shell=bash
# Compiles the program and its tests. If that fails, the run ends.

prepare() {
    install_c_compiler
}

check() {
    cargo test --locked --no-run
    cargo test --locked --no-run --test chaos
    build_binary
}
