# shellcheck shell=bash
# The Python client: lints, types, its wheel, its tests and the scenarios.

prepare() {
    require_python
    build_binary
    scripts/clients/python.sh --build
}

check() {
    # The tests count their ports from here, clear of the fixed ports of the steps that run meanwhile.
    TENURE_TEST_PORT=27000 scripts/clients/python.sh
}
