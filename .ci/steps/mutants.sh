# shellcheck shell=bash
# The tests find every planted bug. For changes to the tests' checkers or to code that contains a planted bug.

prepare() {
    is_root || skip_step 'the whole step' 'cutting the power takes root'
    require_program strace strace
    require_program mkfs.ext4 e2fsprogs
    require_python
    build_tests
}

check() {
    cargo clippy --locked --quiet --lib --features tenure-node/planted-bugs -- -D warnings
    tests/system/mutants.sh
}
