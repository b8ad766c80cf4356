# shellcheck shell=bash
# Clients that are generated for Python, Go and TypeScript. For changes to openapi.yaml.

prepare() {
    require_python
    require_node_in_ci
    build_binary
    allow_skipped_parts tests/system/generators.sh --build
}

check() {
    allow_skipped_parts tests/system/with-node.sh tests/system/generators.sh
}
