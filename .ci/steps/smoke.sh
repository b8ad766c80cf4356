# shellcheck shell=bash
# The commands in the manual and in openapi.yaml, including those of released versions.

prepare() {
    require_program jq jq
    build_binary
}

check() {
    scripts/smoke.sh README.md docs/*.md openapi.yaml tests/released/*/openapi.yaml
}
