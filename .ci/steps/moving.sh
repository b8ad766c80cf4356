# shellcheck shell=bash
# Our four clients and etcd's, in a namespace that is relayed and keeps moving. For changes to groups.

prepare() {
    require_python
    require_node_in_ci
    require_go
    build_binary
    allow_skipped_parts scripts/clients/python.sh --build
    allow_skipped_parts scripts/clients/typescript.sh --build
    scripts/clients/go.sh --driver
    (
        # shellcheck source=/dev/null
        source .ci/steps/etcd-libraries.sh
        if install_program etcdctl etcd-client; then prepare; fi
    )
}

check() {
    tests/system/scenarios.py --moving
    allow_skipped_parts scripts/clients/python.sh --moving
    allow_skipped_parts scripts/clients/typescript.sh --moving
    scripts/clients/go.sh --moving
    if is_installed etcdctl; then
        (try_etcd_clients)
    else
        echo "SKIPPED etcd's clients: etcdctl is not installed"
    fi
}

# The clients connect to n1, which is in neither group and so always relays. The host name selects the namespace.
try_etcd_clients() {
    export TENURE_LOCAL=$TOOLS/moving-cluster CLIENT_PORT=31379 PEER_PORT=31380
    # A run that was killed may have left its data.
    scripts/cluster.sh down
    trap 'rm -f "$RUN_DIR/keep-moving"; wait; scripts/cluster.sh down' EXIT
    scripts/cluster.sh up 3
    run_tenure group add --on n2
    run_tenure group add --on n3
    run_tenure ns create moving --host localhost --group 1
    touch "$RUN_DIR/keep-moving"
    keep_moving &
    local mover=$!
    tests/system/etcd-clients.sh "localhost:$CLIENT_PORT"
    rm "$RUN_DIR/keep-moving"
    wait "$mover"
}

run_tenure() {
    "$TENURE_BIN" --endpoints "127.0.0.1:$CLIENT_PORT" --timeout 30s "$@"
}

# Moves the namespace back and forth while the file keep-moving exists. Fails if it never moved, or stops moving.
keep_moving() {
    local moves=0 failures=0
    while [ -e "$RUN_DIR/keep-moving" ]; do
        if run_tenure ns move moving --group $((2 - moves % 2)) >/dev/null; then
            moves=$((moves + 1)) failures=0
        else
            # On a busy machine, an election can interrupt a move.
            failures=$((failures + 1))
            [ "$failures" -lt 5 ] || { echo "$failures moves in a row have failed" >&2; return 1; }
        fi
        # A move restarts the time of all leases, so some pauses must be long enough for a lease to expire.
        if ((moves % 16 == 15)); then sleep 4; else sleep 0.3; fi
    done
    echo "the namespace moved $moves times"
    [ "$moves" -gt 0 ]
}
