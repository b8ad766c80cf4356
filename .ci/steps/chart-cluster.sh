# shellcheck shell=bash
# The chart's pods in network namespaces: defaults, upgrades, scaling, TLS, IPv6. For changes to it or to autopilot.

prepare() {
    is_root || skip_step 'the whole step' 'creating network namespaces takes root'
    require_program ip iproute2
    require_program unshare util-linux
    install_helm
    install_python_program PyYAML 6.0.5
    build_binary
    [ -n "${TENURE_RELEASED:-}" ] || scripts/released-binaries.sh >/dev/null
}

check() {
    PATH=$TOOLS/helm-binary/bin:$PATH "$TOOLS/PyYAML/bin/python" tests/system/chart.py
}
