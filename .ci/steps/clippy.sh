# shellcheck shell=bash
# Lints of the Rust code.

prepare() {
    install_c_compiler
    cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
}

check() {
    cargo clippy --locked --quiet --all-targets -- -D warnings
    # The client library as other programs get it, without the features that the rest of the workspace turns on.
    cargo clippy --locked --quiet --package tenure-client -- -D warnings
}
