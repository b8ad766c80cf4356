# shellcheck shell=bash
# The Go client: go vet, staticcheck, its tests with the race detector, the manual's programs and the scenarios.

prepare() {
    require_python
    require_go
    build_binary
    scripts/clients/python.sh --build
    scripts/clients/go.sh --build
}

check() {
    scripts/clients/go.sh
}
