# shellcheck shell=bash
# The Rust documentation builds without warnings.

prepare() {
    install_c_compiler
}

check() {
    # Asking for the examples selects the features that clippy has already checked the dependencies with.
    RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps --quiet --lib --examples
}
