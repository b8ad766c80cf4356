# shellcheck shell=bash
# The README's test command, which must not compile again what its first command has built.

# list_artifacts COMMAND [ARGUMENT...]: prints Cargo's line for each crate that the command needs, even if it is fresh.
# It leaves out the path of the rlib, which only `cargo run` links into target/debug.
list_artifacts() {
    cargo "$1" --locked --quiet --message-format json-render-diagnostics "${@:2}" |
        grep '^{"reason":"compiler-artifact"' | sed 's/"[^"]*\.rlib",//'
}

# A line has the crate's features, its profile and the hash in its rmeta's name. So the tests reuse a crate exactly if
# they report the same line as fresh, whatever an earlier build has left in the target directory.
check_tests_reuse_the_program() {
    local again
    list_artifacts run -- --version | sed 's/"fresh":false/"fresh":true/' >"$RUN_DIR/program-artifacts"
    list_artifacts test --no-run >"$RUN_DIR/test-artifacts"
    again=$(grep -vxFf "$RUN_DIR/test-artifacts" "$RUN_DIR/program-artifacts") || return 0
    echo "After \`cargo run\`, \`cargo test\` compiles these crates again:"
    sed -E 's/.*"package_id":"([^"]*)".*/  \1/' <<<"$again" | uniq
    echo "Usually the tests turn on a further feature of one of them. Find it with \`cargo tree -e features -i CRATE\`,"
    echo "and turn it on for the program too."
    return 1
}

prepare() {
    install_c_compiler
    cargo test --locked --quiet --no-run
}

check() {
    require_fault_tests
    check_tests_reuse_the_program
    env -u TENURE_BIN -u TENURE_TEST_BINARY -u TOKIO_WORKER_THREADS cargo test --locked --no-fail-fast
}
