# shellcheck shell=bash
# etcdctl against two namespaces of one node, a node with mutual TLS, and three members.

prepare() {
    require_program etcdctl etcd-client
    build_binary
}

check() {
    export WITHOUT_LIBRARIES=1
    try_all_setups
}

try_all_setups() {
    try_two_namespaces
    (try_mutual_tls)
    (try_three_members)
}

try_two_namespaces() {
    RIGHT=127.0.0.1:32378 TENURE_LOG=$TOOLS/etcd-node.log \
        TENURE_SERVE_ARGS='--log-level warn --listen-namespace right=127.0.0.1:32378' \
        tests/system/with-node.sh tests/system/etcd-tenants.sh
}

try_mutual_tls() {
    local tls=$TOOLS/etcd-tls
    rm -rf "$tls"
    "$TENURE_BIN" cert init --dir "$tls"
    "$TENURE_BIN" cert issue --server n1 --dir "$tls"
    "$TENURE_BIN" cert issue --client etcd --dir "$tls"
    export ETCDCTL_CACERT=$tls/ca.crt ETCDCTL_CERT=$tls/etcd.crt ETCDCTL_KEY=$tls/etcd.key
    TENURE_LOG=$TOOLS/etcd-node.log \
        TENURE_SERVE_ARGS="--log-level warn --tls-mode allow --tls-cert $tls/n1.crt --tls-key $tls/n1.key
            --tls-client-ca $tls/ca.crt --tls-client-user none
            --auth-token jwt,sign-method=ES256,priv-key=$tls/n1.key" \
        tests/system/with-node.sh tests/system/etcd-clients.sh
}

try_three_members() {
    export TENURE_LOCAL=$TOOLS/etcd-cluster CLIENT_PORT=32379 PEER_PORT=32380
    trap 'scripts/cluster.sh down' EXIT
    scripts/cluster.sh up 3
    tests/system/etcd-clients.sh "127.0.0.1:$((CLIENT_PORT + 100))"
    tests/interop/etcd/txn_lines.py "$TENURE_BIN" "127.0.0.1:$((CLIENT_PORT + 100))"
    tests/system/etcd-member.sh "127.0.0.1:$((CLIENT_PORT + 100))"
}
