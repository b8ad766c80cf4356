# shellcheck shell=bash
# The Rust code is formatted.

prepare() {
    cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
}

check() {
    cargo fmt --all --check
}
