# shellcheck shell=bash
# A node and a real etcd give the same responses to the same random requests.

prepare() {
    require_python
    require_program etcd etcd-server
    build_binary
}

check() {
    local seed
    for seed in 1 2 3; do
        TENURE_SERVE_ARGS='--log-level warn' tests/system/with-node.sh \
            sh -c "tests/system/etcd-diff.py etcd \"\$TENURE_URL\" 1000 $seed"
    done
}
