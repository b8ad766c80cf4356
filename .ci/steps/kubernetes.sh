# shellcheck shell=bash
# A real Kubernetes API server on three members. For changes to etcd's API, to watches, to compaction, or to
# how manifests are read and printed.

KUBERNETES_VERSION=1.34.3
KUBERNETES_DIR=$TOOLS/kubernetes-$KUBERNETES_VERSION

prepare() {
    require_python
    require_program openssl openssl
    if [ ! -x "$KUBERNETES_DIR/bin/kube-apiserver" ] || [ ! -x "$KUBERNETES_DIR/bin/kubectl" ]; then
        require_program micromamba
        micromamba create --quiet --yes --prefix "$KUBERNETES_DIR" --channel conda-forge \
            "kubernetes-server=$KUBERNETES_VERSION" "kubernetes-client=$KUBERNETES_VERSION"
    fi
    build_binary
}

check() {
    tests/system/kubernetes.py "$KUBERNETES_DIR/bin/kube-apiserver"
    tests/interop/manifests.py "$KUBERNETES_DIR/bin/kube-apiserver" "$KUBERNETES_DIR/bin/kubectl"
}
