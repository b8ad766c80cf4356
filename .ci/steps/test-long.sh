# shellcheck shell=bash
# The tests that are marked slow, and the long forms of the random tests. For changes to storage, Raft or watches.

prepare() {
    require_program etcdctl etcd-client
    build_tests
}

check() {
    require_fault_tests
    scripts/test-long.sh unit it faults
}
