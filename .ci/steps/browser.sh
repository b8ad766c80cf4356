# shellcheck shell=bash
# A real browser follows a watch with EventSource.

prepare() {
    require_python
    require_program chromium chromium
    build_binary
}

check() {
    tests/system/eventsource.py
}
