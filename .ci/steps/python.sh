# shellcheck shell=bash
# The Python client: lints, types, its wheel, its tests and the scenarios.

prepare() {
    require_python
    build_binary
    scripts/clients/python.sh --build
}

check() {
    scripts/clients/python.sh
}
