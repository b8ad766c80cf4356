# shellcheck shell=bash
# The web console passes its type check, lints and unit tests.

prepare() {
    install_console "$TOOLS/console"
}

check() {
    require_test_files 'src/console/tests/unit/*.test.js'
    npm --prefix "$TOOLS/console/src/console" run --silent check
}
