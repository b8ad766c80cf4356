# shellcheck shell=bash
# Real resolvers find a service. For changes to `tenure dns` or to what a registration stores.

DNS_DIR=$TOOLS/dns
PATH=$PATH:$DNS_DIR/usr/bin:$DNS_DIR/usr/sbin:$DNS_DIR/lib/systemd:$DNS_DIR

prepare() {
    local program
    for program in dig dnsmasq nginx haproxy prometheus; do
        is_installed "$program" || unpack_packages "$DNS_DIR" bind9-dnsutils dnsmasq-base nginx haproxy prometheus || true
        require_program "$program"
    done
    is_installed systemd-resolved || unpack_packages "$DNS_DIR" systemd-resolved libsystemd-shared dbus-daemon || true
    require_program systemd-resolved
    require_program ip iproute2
    require_go
    go -C tests/interop/programs/go/resolve build -buildvcs=false -o "$DNS_DIR/go-resolve" .
    build_binary
}

check() {
    gofmt -d tests/interop/programs/go/resolve | diff /dev/null -
    go -C tests/interop/programs/go/resolve vet .
    unshare --net --mount true || skip_step 'the whole step' 'it needs root, to create namespaces'
    local libraries
    libraries=$DNS_DIR/usr/lib/$(uname -m)-linux-gnu
    LD_LIBRARY_PATH=$libraries:$libraries/systemd tests/system/dns-clients.sh
}
