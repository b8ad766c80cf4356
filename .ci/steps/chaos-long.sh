# shellcheck shell=bash
# The long campaigns and the slow scenarios on real clusters. For changes to storage, Raft or the network.

prepare() {
    require_program etcdctl etcd-client
    build_tests
}

check() {
    require_fault_tests
    scripts/test-long.sh chaos
}
