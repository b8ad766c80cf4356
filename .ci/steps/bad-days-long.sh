# shellcheck shell=bash
# All bad days, with Java, Chromium and the times of docs/guarantees.md. For changes to watches, leases or a client.

source .ci/steps/bad-days.sh

prepare() {
    prepare_fleet
    require_program chromium chromium
    require_java
    tests/system/programs.py --build java-service
}

check() {
    tests/system/bad-days.py --long
}
