# shellcheck shell=bash
# 1,000 instances survive a killed leader as well as on the last release. For changes to streams, renewals or retries.

prepare() {
    install_c_compiler
    require_python
    require_go
    scripts/released-binaries.sh --last-optimised >"$RUN_DIR/fleet-release"
    cargo build --quiet --locked --release --package tenure
}

check() {
    cargo clippy --locked --quiet --package tenure-fleet --examples -- -D warnings
    gofmt -d tests/interop/programs/go/fleet | diff /dev/null -
    go -C tests/interop/programs/go vet ./fleet
    # Both binaries run with their default number of worker threads.
    unset TOKIO_WORKER_THREADS
    scripts/bench-fleet.py "$TARGET/release/tenure" --former "$(cat "$RUN_DIR/fleet-release")" --instances 1000
}
