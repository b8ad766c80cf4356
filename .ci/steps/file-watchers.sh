# shellcheck shell=bash
# Prometheus and Viper follow a rendered directory. For changes to `render --prefix`.

VIPER_SOURCES=tests/interop/programs/go/viper
PATH=$PATH:$TOOLS/prometheus/usr/bin:$TOOLS/file-watchers

prepare() {
    is_installed prometheus || unpack_packages "$TOOLS/prometheus" prometheus || true
    require_program prometheus
    require_go
    go -C "$VIPER_SOURCES" build -buildvcs=false -o "$TOOLS/file-watchers/go-viper" .
    build_binary
}

check() {
    gofmt -d "$VIPER_SOURCES" | diff /dev/null -
    go -C "$VIPER_SOURCES" vet .
    tests/system/with-node.sh tests/system/file-watchers.sh
}
