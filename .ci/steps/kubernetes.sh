# shellcheck shell=bash
# A real Kubernetes API server on three members. For changes to etcd's API, to watches, to compaction, or to
# how manifests are read and printed.

KUBERNETES_SOURCES=tests/interop/kubernetes
KUBERNETES_DIR=$TOOLS/kubernetes

prepare() {
    local version
    require_python
    require_go
    require_program openssl openssl
    version=$(go -C "$KUBERNETES_SOURCES" list -m -f '{{.Version}}' k8s.io/kubernetes)
    # It compiles much sooner without optimisation.
    go -C "$KUBERNETES_SOURCES" build -buildvcs=false '-gcflags=all=-N -l -dwarf=false' \
        "-ldflags=-s -X k8s.io/component-base/version.gitVersion=$version" -o "$KUBERNETES_DIR/" tool
    build_binary
}

check() {
    tests/system/kubernetes.py "$KUBERNETES_DIR/kube-apiserver"
    tests/interop/manifests.py "$KUBERNETES_DIR/kube-apiserver" "$KUBERNETES_DIR/kubectl"
}
