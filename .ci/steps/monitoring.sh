# shellcheck shell=bash
# The alert rules and the dashboard, in a real Prometheus. For changes to metrics or to deploy/prometheus.

PATH=$PATH:$TOOLS/prometheus/usr/bin

prepare() {
    is_installed promtool || unpack_packages "$TOOLS/prometheus" prometheus || true
    require_program promtool
    require_program jq jq
    build_binary
}

check() {
    deploy/prometheus/check.sh
}
