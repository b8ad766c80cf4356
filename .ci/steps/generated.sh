# shellcheck shell=bash
# The files in src/support/generated are up to date.

prepare() {
    install_c_compiler
}

check() {
    # Its own target directory keeps this build from blocking the tests that run meanwhile.
    export CARGO_TARGET_DIR=$TOOLS/generated
    cargo clippy --locked --quiet --package tenure-generated --tests -- -D warnings
    .ci/run-tests.sh --quiet --package tenure-generated
}
