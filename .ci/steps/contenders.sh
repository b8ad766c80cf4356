# shellcheck shell=bash
# Locks and elections stay exclusive while twelve competing clients and the servers are paused or killed.

prepare() {
    require_python
    build_binary
}

check() {
    tests/system/contenders.py
    # This control proves that the checks find a stale write.
    tests/system/contenders.py --no-fences
}
