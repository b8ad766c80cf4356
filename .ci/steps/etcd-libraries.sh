# shellcheck shell=bash
# etcd's libraries for Python, Rust, Node and Java, in the setups of the step `etcd`. For changes to etcd's API.

source .ci/steps/etcd.sh

prepare() {
    require_program etcdctl etcd-client
    require_node_in_ci
    build_binary
    # Without protoc, tests/system/etcd-clients.sh later builds a replacement for it, and then the Rust library.
    if install_program protoc protobuf-compiler; then
        CARGO_TARGET_DIR=$TOOLS/etcd/rust cargo build --quiet --locked --examples \
            --manifest-path tests/interop/etcd/rust/Cargo.toml
    fi
}

check() {
    try_all_setups
}
