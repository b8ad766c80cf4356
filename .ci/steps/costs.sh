# shellcheck shell=bash
# No request takes over 3 % more instructions than in the last release. For changes to the path of a request.

prepare() {
    install_c_compiler
    require_python
    require_program valgrind valgrind
    scripts/released-binaries.sh --last-optimised >"$RUN_DIR/last-release"
    # Without --package, tokio would get a feature that only the tests need.
    cargo build --quiet --locked --release --package tenure
}

check() {
    local binaries=("$(cat "$RUN_DIR/last-release")" "$TARGET/release/tenure")
    scripts/count-costs.py --ratio-max 1.03 --quick --only '^(get|event|put|cas)' "${binaries[@]}"
    scripts/count-costs.py --ratio-max 1.03 --members 3 --quick --only 'get|put' "${binaries[@]}"
}
