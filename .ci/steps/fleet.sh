# shellcheck shell=bash
# A fleet of 1,000 instances keeps its leases when the leader is killed. For changes to streams, renewals or retries.

prepare() {
    install_c_compiler
    require_program python3 python3
    require_go
    cargo build --quiet --locked --release --package tenure
}

check() {
    cargo clippy --locked --quiet --package tenure-fleet -- -D warnings
    gofmt -d tests/interop/programs/go/fleet | diff /dev/null -
    go -C tests/interop/programs/go vet ./fleet
    scripts/bench-fleet.py "$TARGET/release/tenure" --instances 1000
}
