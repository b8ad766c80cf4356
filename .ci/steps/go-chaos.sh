# shellcheck shell=bash
# etcd's Go client in a namespace that keeps moving, under kills and partitions. For changes to groups or relays.

# The same flags as in tests/system/generators.sh, so that both share the compiled standard library.
GO_FLAGS=(-buildvcs=false '-gcflags=all=-N -l -dwarf=false')

prepare() {
    require_program go
    build_tests
    go -C tests/chaos/go build "${GO_FLAGS[@]}" -o "$TOOLS/go-client" .
}

check() {
    gofmt -d tests/chaos/go | diff /dev/null -
    go -C tests/chaos/go vet "${GO_FLAGS[@]}" .
    export TENURE_LONG=1 TENURE_GO_CLIENT=$TOOLS/go-client
    .ci/run-tests.sh --test chaos -- --ignored --nocapture go_client::
}
