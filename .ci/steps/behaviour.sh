# shellcheck shell=bash
# Commands, REST calls, templates and clients give what the last release gave.

prepare() {
    require_python
    require_node_in_ci
    require_program script bsdutils
    build_binary
    tests/system/compare-behaviour.py --build
}

check() {
    (cd tests/system && python3 -B -m unittest --quiet behaviour.tests)
    tests/system/compare-behaviour.py
}
