# shellcheck shell=bash
# The Rust documentation builds without warnings. For changes to doc comments that contain links.

prepare() {
    install_c_compiler
}

check() {
    RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps --quiet --lib --examples
}
