# shellcheck shell=bash
# Clients that are generated for Python, Go and TypeScript. For changes to openapi.yaml.

prepare() {
    require_python
    require_node_in_ci
    build_binary
    allow_skipped_parts scripts/generators.sh --build
}

check() {
    allow_skipped_parts scripts/with-node.sh scripts/generators.sh
}
