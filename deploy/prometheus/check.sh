#!/usr/bin/env bash
# Checks the alert rules, the dashboard and the manual against a real Prometheus that scrapes a running cluster.
#
# The `$` names in single quotes are dashboard variables, which the shell must not expand.
# shellcheck disable=SC2016
set -euo pipefail

usage() {
    cat <<'HELP'
usage: deploy/prometheus/check.sh

  Runs the tests of the alert rules. Then starts three members with a Raft group, some load and a Prometheus on
  loopback, and queries every metric that the alerts and the dashboard use, and those that etcd's own alerts and
  dashboards use. Also checks that every metric has a help text, that every metric that docs/*.md names exists, and
  that docs/metrics.md lists exactly the alerts that exist.
  Needs prometheus, promtool, jq and curl. Cleans up after itself.

  TENURE_BIN       the binary to test (default: build target/debug/tenure with `cargo build`)
  CLIENT_PORT      the first member's client port; the others add 100, 200 and 300 (default: 24379)
  PEER_PORT        the first member's peer port; the others add 100, 200 and 300 (default: 24380)
  PROMETHEUS_PORT  the port of Prometheus (default: 24390)
HELP
}

case "${1:-}" in
    '') ;;
    -h | --help) usage; exit ;;
    *) usage >&2; exit 2 ;;
esac

fail() {
    echo "check: $*" >&2
    exit 1
}

for program in prometheus promtool jq curl; do
    command -v "$program" >/dev/null || fail "$program is missing"
done

root=$(cd "$(dirname "$(readlink -f "$0")")/../.." && pwd)
cd "$root"
if [ -z "${TENURE_BIN:-}" ]; then
    cargo build --quiet --locked --bin tenure
    TENURE_BIN=${CARGO_TARGET_DIR:-$root/target}/debug/tenure
fi
TENURE_BIN=$(readlink -f "$TENURE_BIN")
export TENURE_BIN CLIENT_PORT=${CLIENT_PORT:-24379} PEER_PORT=${PEER_PORT:-24380}
prometheus=127.0.0.1:${PROMETHEUS_PORT:-24390}
members=("127.0.0.1:$CLIENT_PORT" "127.0.0.1:$((CLIENT_PORT + 100))" "127.0.0.1:$((CLIENT_PORT + 200))")

made=$(mktemp -d)
export TENURE_LOCAL=$made/cluster
finish() {
    local running
    running=$(jobs -p)
    # shellcheck disable=SC2086
    [ -z "$running" ] || kill $running 2>/dev/null || true
    wait
    scripts/cluster.sh down
    rm -rf "$made"
}
trap finish EXIT
trap 'exit 130' INT TERM

failed=0
complain() {
    echo "  $*"
    failed=1
}

echo '=== rules'
promtool check config deploy/prometheus/prometheus.yaml
promtool test rules deploy/prometheus/alerts_test.yaml

echo '=== a cluster under load'
scripts/cluster.sh up 3
cp deploy/prometheus/alerts.yaml "$made"
sed -E -e "s/targets: .*/targets: [$(printf '"%s",' "${members[@]}")]/" -e 's/_interval: .*/_interval: 1s/' \
    deploy/prometheus/prometheus.yaml >"$made/prometheus.yaml"
prometheus --config.file="$made/prometheus.yaml" --storage.tsdb.path="$made/data" --web.listen-address="$prometheus" \
    --log.level=warn >"$made/log" 2>&1 &
for _ in $(seq 100); do
    curl -fs -o /dev/null "http://$prometheus/-/ready" && break
    kill -0 $! 2>/dev/null || fail "Prometheus has ended: $(tail -n 3 "$made/log")"
    sleep 0.1
done

endpoints=$(IFS=,; echo "${members[*]}")
for _ in $(seq 100); do
    curl -fs "http://${members[0]}/v1/status" | jq -e '.feature_level == .feature_level_max' >/dev/null && break
    sleep 0.1
done
"$TENURE_BIN" group add --on n1,n2,n3 --endpoints "$endpoints"
load=()
for scenario in 'put --rate 200' 'put --rate 200 --grpc' 'lease --leases 50' lock 'watch --streams 10'; do
    # shellcheck disable=SC2086
    "$TENURE_BIN" bench $scenario --in-place --duration 4s --endpoints "$endpoints" >"$made/bench-${#load[@]}" 2>&1 &
    load+=($!)
done
for i in "${!load[@]}"; do
    wait "${load[$i]}" || fail "the load failed: $(tail -n 3 "$made/bench-$i")"
done
# Wait for one more scrape, so that Prometheus has seen all of the load.
sleep 2

# Prints the number of series that a query returns, or the query's error.
ask() {
    curl -sS --data-urlencode "query=$1" "http://$prometheus/api/v1/query" |
        jq -r 'if .status == "success" then .data.result | length else .error end'
}

there_is() {
    local found
    found=$(ask "$1")
    [[ $found =~ ^[1-9][0-9]*$ ]] || complain "there is no $1"
}

# Extracts the metric selectors, with their labels, from the PromQL expressions on standard input. `tenure_namespace`
# is a label.
selectors() {
    jq -Rr '[scan("\\b(?:up|(?:tenure|etcd|grpc_server|process)_[a-z_]+)\\b(?:\\{[^}]*\\})?")] | .[]' |
        sed '/^tenure_namespace$/d' | sort -u
}

echo '=== alerts'
curl -fsS "http://$prometheus/api/v1/rules" | jq -ce '.data.groups[].rules[]' >"$made/rules"
while read -r rule; do
    name=$(jq -r .name <<<"$rule")
    [ "$(jq -r .health <<<"$rule")" = ok ] || complain "$name: $(jq -r .lastError <<<"$rule")"
    case $name in
        # These alerts depend on the speed and size of this machine's disk, so they may fire.
        *Slow | *Late | *Disk* | *Storage*) ;;
        *) [ "$(jq -r .state <<<"$rule")" = inactive ] || complain "$name is true of a healthy cluster" ;;
    esac
done <"$made/rules"
jq -r '.query | gsub("\n"; " ")' "$made/rules" | selectors >"$made/selectors"

echo '=== dashboard'
jq -r '.panels[] | .title as $title | .targets[]? | [$title, .expr] | @tsv' deploy/grafana/tenure.json |
    sed -e 's/\$job/tenure/g' -e 's/\$instance/.*/g' -e 's/\$__rate_interval/1m/g' -e 's/\\\\/\\/g' >"$made/panels"
while IFS=$'\t' read -r title expression; do
    found=$(ask "$expression")
    # An expression with a comparison may return nothing, because no value needs to be over a limit now.
    if [ "$found" = 0 ]; then
        [[ $expression =~ \ (==|[<>]=?)\  ]] || complain "$title: nothing for $expression"
    elif [[ ! $found =~ ^[0-9]+$ ]]; then
        complain "$title: $found"
    fi
done <"$made/panels"
cut -f 2 "$made/panels" | selectors >>"$made/selectors"
jq -r '.templating.list[] | select(.type == "query").query' deploy/grafana/tenure.json |
    sed -e 's/\$job/tenure/g' | selectors >>"$made/selectors"

# Some metrics exist only in trouble: for a full namespace, and for a secret that everybody can read.
"$TENURE_BIN" ns create full --max-keys 1 --endpoints "$endpoints" >/dev/null
"$TENURE_BIN" put only 1 --ns full --endpoints "$endpoints" >/dev/null
chmod 755 "$made"
install -m 644 <(echo 'a secret that is long enough to be accepted') "$made/secret"
members+=("127.0.0.1:$((CLIENT_PORT + 300))")
"$TENURE_BIN" serve --data-dir "$made/careless" --cluster-secret-file "$made/secret" --listen-client "${members[3]}" \
    --listen-peer "127.0.0.1:$((PEER_PORT + 300))" >"$made/careless.log" 2>&1 &
for _ in $(seq 100); do
    curl -fs -o /dev/null "http://${members[3]}/readyz" && [ "$(ask tenure_namespace_limit_reached)" != 0 ] && break
    sleep 0.2
done

echo '=== metrics that alerts and dashboard name'
while read -r selector; do
    there_is "$selector"
done < <(sort -u "$made/selectors")
# These series exist for every peer even without samples, so check that round trips were counted.
there_is 'tenure_peer_round_trip_seconds_count > 0'

echo "=== metrics that etcd's own alerts and dashboards name"
for name in \
    etcd_disk_{backend_commit,wal_fsync}_duration_seconds_bucket etcd_mvcc_db_total_size_in{,_use_in}_bytes \
    etcd_network_client_grpc_{received,sent}_bytes_total etcd_network_peer_{received,sent}_bytes_total \
    etcd_network_peer_{round_trip_time_seconds_bucket,sent_failures_total} \
    etcd_server_{has_leader,leader_changes_seen_total,quota_backend_bytes} \
    etcd_server_proposals_{applied_total,committed_total,failed_total,pending} \
    grpc_server_{handled_total,handling_seconds_bucket,started_total} process_resident_memory_bytes; do
    there_is "$name"
done

echo '=== help texts'
for member in "${members[@]}"; do curl -fsS "http://$member/metrics"; done >"$made/metrics"
curl -fsS "http://${members[0]}/metrics?ns=full" >>"$made/metrics"
# The library ends a help text with a full stop, even an empty one, so look for a letter.
awk '
    $1 == "#" && $2 == "HELP" && /^# HELP [^ ]+ .*[A-Za-z]/ { has_help[$3] = 1 }
    /^[a-z]/ {
        name = $1; sub(/[{].*/, "", name)
        family = name; sub(/_(bucket|sum|count)$/, "", family)
        if (!(name in has_help) && !(family in has_help)) print name
    }' "$made/metrics" | sort -u >"$made/unexplained"
while read -r name; do complain "$name has no help text"; done <"$made/unexplained"

echo '=== metrics that the manual names'
sed -nE 's/^(# TYPE )?([a-z][a-z0-9_]*).*/\2/p' "$made/metrics" | sort -u >"$made/there"
grep -oHE '\b(tenure|etcd|grpc_server|process)_[a-z0-9_]+' docs/*.md | sort -u >"$made/told"
while IFS=: read -r page name; do
    case $name in
        # These are a crate, a label and a setting of etcd's mixin.
        tenure_client | tenure_namespace | etcd_selector) continue ;;
        # Only a damaged namespace has this metric. The tests of `tenure doctor` cover it.
        tenure_namespace_stopped) continue ;;
        # A name such as `tenure_group_…` stands for all that begin with it.
        *_) pattern="$name.*" ;;
        *) pattern=$name ;;
    esac
    grep -qx "$pattern" "$made/there" || complain "$page names $name, which is not a metric"
done <"$made/told"

echo '=== alerts that docs/metrics.md names'
grep -oE 'alert: [A-Za-z]+' deploy/prometheus/alerts.yaml | cut -d ' ' -f 2 | sort -u >"$made/there"
grep -oE '`Tenure[A-Za-z]+`' docs/metrics.md | tr -d '`' | sort -u >"$made/told"
while read -r name; do
    complain "in alerts.yaml or in the page, not in both: $name"
done < <(comm -3 "$made/told" "$made/there")

[ "$failed" = 0 ] || fail 'something above is not as it should be'
echo 'check: all is there'
