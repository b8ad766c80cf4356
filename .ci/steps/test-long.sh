# shellcheck shell=bash
# The tests that are marked slow, and the long form of each campaign. For changes to storage, Raft or watches.

prepare() {
    install_c_compiler
    require_program etcdctl etcd-client
}

check() {
    require_fault_tests
    scripts/test-long.sh unit it faults chaos sim
}
