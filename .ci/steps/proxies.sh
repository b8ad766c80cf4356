# shellcheck shell=bash
# The command line and all streams through nginx and HAProxy, and a rolling change behind nginx. For changes to HTTP
# handling, to streams or to `--rolling`.

PROXIES_DIR=$TOOLS/proxies
PATH=$PATH:$PROXIES_DIR/usr/sbin

prepare() {
    { is_installed nginx && is_installed haproxy; } || unpack_packages "$PROXIES_DIR" nginx haproxy || true
    require_program nginx
    require_program haproxy
    require_program etcdctl etcd-client
    build_tests
}

check() {
    local libraries
    libraries=$PROXIES_DIR/usr/lib/$(uname -m)-linux-gnu
    LD_LIBRARY_PATH=$libraries tests/system/with-node.sh tests/system/proxies.sh &&
        LD_LIBRARY_PATH=$libraries .ci/run-tests.sh --test it -- --ignored behind_nginx
}
