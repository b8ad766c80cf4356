# shellcheck shell=bash
# The program and its tests compile for macOS. For changes that use the operating system.

MACOS_TARGET=aarch64-apple-darwin

prepare() {
    install_c_compiler
    cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
    rustup target add "$MACOS_TARGET" || skip_step 'the whole step' "Rust's library for $MACOS_TARGET is not installed"
}

check() {
    # Nothing is linked, so `true` can stand in for the C compiler. Its own target directory keeps this build from
    # blocking the tests that run meanwhile.
    export CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true CARGO_TARGET_DIR=$TOOLS/macos
    cargo clippy --locked --quiet --all-targets --target "$MACOS_TARGET" -- -D warnings
    cargo clippy --locked --quiet --test sim --target "$MACOS_TARGET" -- -D warnings
}
