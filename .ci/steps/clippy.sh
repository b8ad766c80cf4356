# shellcheck shell=bash
# Lints of the Rust code.

prepare() {
    install_c_compiler
    cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
}

check() {
    cargo clippy --locked --quiet --all-targets -- -D warnings
    cargo clippy --locked --quiet --test chaos --test sim -- -D warnings
    # Lint the client library alone too. Other programs build it without the features that our workspace turns on.
    cargo clippy --locked --quiet --package tenure-client -- -D warnings
}
