# shellcheck shell=bash
# The programs of docs/programs.md and docs/etcd-clients.md. For changes to those pages or to a client.

prepare() {
    install_python_linters
    require_node_in_ci
    build_binary
    scripts/clients/python.sh --build
    allow_skipped_parts scripts/clients/typescript.sh --build
    allow_skipped_parts tests/system/programs.py --build
}

check() {
    allow_skipped_parts tests/system/with-node.sh tests/system/programs.py
}
