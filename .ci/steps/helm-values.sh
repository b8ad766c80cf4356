# shellcheck shell=bash
# Generated files are merged by `tenure apply` and by Helm, and must give the same document.

prepare() {
    install_helm
    build_tests
}

check() {
    PATH=$TOOLS/helm-binary/bin:$PATH .ci/run-tests.sh --test it -- --ignored generated_layers_merge_as_in_helm
}
