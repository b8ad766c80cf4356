# shellcheck shell=bash
# The Helm chart, and the Kubernetes manifests that are generated from it.

prepare() {
    install_helm
    install_python_program kubernetes-validate 1.37.0
}

check() {
    PATH=$TOOLS/helm-binary/bin:$TOOLS/kubernetes-validate/bin:$PATH deploy/helm/check.sh
}
