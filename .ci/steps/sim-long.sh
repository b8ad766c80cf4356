# shellcheck shell=bash
# The simulation, with fresh seeds for a fixed time. For changes to storage, Raft, leases, groups or backups.

prepare() {
    build_binary
}

check() {
    scripts/test-long.sh sim
}
