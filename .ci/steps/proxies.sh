# shellcheck shell=bash
# The command line and all streams through nginx and HAProxy. For changes to HTTP handling or to streams.

PROXIES_DIR=$TOOLS/proxies
PATH=$PATH:$PROXIES_DIR/usr/sbin

prepare() {
    { is_installed nginx && is_installed haproxy; } || unpack_packages "$PROXIES_DIR" nginx haproxy || true
    require_program nginx
    require_program haproxy
    require_program etcdctl etcd-client
    build_binary
}

check() {
    LD_LIBRARY_PATH=$PROXIES_DIR/usr/lib/$(uname -m)-linux-gnu scripts/with-node.sh scripts/proxies.sh
}
