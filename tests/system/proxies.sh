#!/usr/bin/env bash
# Tests the command line and every streaming endpoint through real nginx and HAProxy, each with Debian's defaults and
# with the configuration in docs/production.md, with and without TLS. It takes over a minute, because streams must
# outlast the idle timeouts.
#
# usage: TENURE_BIN=... tests/system/with-node.sh tests/system/proxies.sh
set -euo pipefail

manual=$(dirname "$(readlink -f "$0")")/../../docs/production.md
bin=$(readlink -f "${TENURE_BIN:?}")
member=${TENURE_URL#http://}
first_port=${PROXY_PORT:-30380}
# Nothing listens here: it stands for a member that is down.
down=127.0.0.1:$((first_port + 9))
tls_member=127.0.0.1:$((first_port + 8))
# Every server certificate is valid for 127.0.0.1, so the proxies with TLS need another address.
tls_proxy=127.0.0.2
idle_seconds=65
work=$(mktemp -d)
cd "$work"

stop_jobs() {
    jobs -p | xargs -r kill 2>/dev/null || true
    wait
}
trap 'stop_jobs; rm -rf "$work"' EXIT

# documented LANGUAGE ADDRESS MEMBER: prints the manual's proxy configuration, with this machine's addresses and files.
documented() {
    sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/p" "$manual" |
        sed -E "/^\`\`\`/d; s/10\.0\.0\.[123]:2379/$3/; s/(listen |bind ):?2379/\1$2/; s|/etc/tenure|$work|" |
        sed -E "s#(upstream |listen |://)tenure#&${2#*:}#"
}

# documented_without_tls LANGUAGE PORT: the same, changed as the manual says for members without TLS.
documented_without_tls() {
    documented "$1" "127.0.0.1:$2" "$member" | sed 's/ ssl;/;/; /ssl/d; s/https:/http:/'
}

for name in n1 proxy; do "$bin" cert issue --init --server "$name" --san "tenure.example,$tls_proxy" >/dev/null; done
"$bin" serve --data-dir data --listen-client "$tls_member" --listen-peer 127.0.0.1:0 \
    --tls-cert tls/n1.crt --tls-key tls/n1.key 2>member.log &
curl -sf --retry 6 --retry-connrefused --cacert tls/ca.crt -o /dev/null "https://$tls_member/readyz"

cat >nginx.conf <<END
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $kind;"; done)
    server { listen 127.0.0.1:$first_port; location / { proxy_pass http://$member/; } }
    $(documented_without_tls nginx $((first_port + 1)))
    $(documented nginx "$tls_proxy:$((first_port + 6))" "$tls_member")
    server { listen 127.0.0.1:$((first_port + 4)); location / { proxy_pass http://$down/; } }
}
END
cat >haproxy.cfg <<END
defaults
    mode http
    timeout connect 5000
    timeout client 50000
    timeout server 50000
listen plain
    bind 127.0.0.1:$((first_port + 2))
    server n1 $member
$(documented_without_tls haproxy $((first_port + 3)))
$(documented haproxy "$tls_proxy:$((first_port + 7))" "$tls_member")
listen down
    bind 127.0.0.1:$((first_port + 5))
    server n1 $down check
END
nginx -p "$work" -c nginx.conf -e nginx.log &
haproxy -q -db -f haproxy.cfg &

# expect PATTERN COMMAND...: fails unless the command's output, followed by its exit code, matches the pattern.
expect() {
    local pattern=$1 output
    shift
    output=$("$@" 2>&1 && echo ' exit 0' || echo " exit $?")
    [[ $output =~ $pattern ]] || { echo "${TENURE_NAMESPACE:-}: $*: expected /$pattern/, got: $output" >&2; exit 1; }
}

# arrives TEXT FILE...: waits until each stream has written the text to its file, while the stream is still open.
arrives() {
    local text=$1 file
    shift
    for file in "$@"; do
        for _ in $(seq 200); do grep -qs "$text" "$file" && break; sleep 0.1; done
        expect "$text" cat "$file"
    done
}

direct() { "$bin" --endpoints "$member" "$@"; }

try_names() {
    local name
    for name in app/port /app/port app//port app/port/ a/../b .. 'a%2Fb' 'a b?c#d;e+f' 'a\b' grün x/hold; do
        expect '^created' "$bin" put "$name" "$name"
        expect '^ exit 0' test "$(direct get "$name")" = "$name"
        expect 'exit 5' "$bin" lock "$name" -- "$bin" --endpoints "$member" lock "$name" --try -- true
    done
    for name in app /app; do expect 'exit 0' "$bin" role set "$name" --read app/; done
    expect 'exit 0' "$bin" role remove /app
    expect '"name":"app"' direct role ls -o json
}

try_transfers() {
    seq 3000 | sed 's/$/=v/' | expect 'imported 3000' "$bin" import --from env --prefix many/
    expect 'exported 3000' "$bin" export many/ --file many.ndjson
    expect '^saved' "$bin" --ns "$TENURE_NAMESPACE" snapshot save all.snap
    expect 'exit 0' "$bin" --ns "$TENURE_NAMESPACE" snapshot restore all.snap --confirm "$TENURE_NAMESPACE"
    expect 'is healthy' "$bin" health
}

# stream FILE PATH CURL-OPTION...
stream() {
    curl -sN -H "Tenure-Namespace: $TENURE_NAMESPACE" -o "$1" "$TENURE_ENDPOINTS$2" "${@:3}" &
}

try_streams() {
    local lease
    lease=$("$bin" lease grant 30s -o value)
    stream lease "/v1/leases/$lease/hold" -X POST
    stream sem '/v1/semaphores/s/hold?limit=1' -X POST
    stream elect /v1/elections/e/hold -X POST
    stream lock /v1/locks/l/hold -X POST
    arrives held lock sem elect
    stream ndjson '/v1/watch?key=late'
    stream sse '/v1/watch?key=late' -H 'Accept: text/event-stream'
    stream observe /v1/elections/late/observe
    "$bin" watch late >cli-watch 2>&1 &
    "$bin" get late --wait 5m >cli-get 2>&1 &
    "$bin" lock l -- echo arrived >cli-lock 2>&1 &
    "$bin" elect late --observe >cli-observe 2>&1 &
    "$bin" discover web --watch >cli-discover 2>&1 &
    "$bin" register web/first 127.0.0.1:80 2>/dev/null &
    "$bin" lease hold --put held=1 -- sleep 300 &
    sleep "$idle_seconds"
    expect 'exit 0' direct get held
    expect 'exit 0' direct get services/web/first
    expect '"held":true' direct lock status l -o json
    expect held direct sem status s
    expect held direct elect status e
    expect '^ exit 0' cat cli-lock
    # etcd's watches are silent while idle, so this one starts late.
    stream gateway /v3/watch -d '{"create_request":{"key":"bGF0ZQ=="}}'
    arrives created gateway
    direct put late arrived >/dev/null
    direct put services/web/arrived 127.0.0.1:81 >/dev/null
    direct lock break l >/dev/null
    direct lease revoke "$lease" >/dev/null
    stream leader '/v1/elections/late/hold?value=arrived' -X POST
    arrives arrived ndjson sse observe cli-*
    arrives events gateway
    arrives ended lease
    expect 'exit 1' grep gone cli-discover
}

try_proxy() {
    trap stop_jobs EXIT
    mkdir "$1" && cd "$1"
    direct namespace create "$1" >/dev/null
    export TENURE_NAMESPACE=$1 TENURE_ENDPOINTS=$2
    curl -sf --retry 10 --retry-connrefused -o /dev/null "$TENURE_ENDPOINTS/readyz"
    try_names
    # A member runs only one restore at a time.
    (flock 9 && try_transfers) 9>../restore.lock
    try_streams
    echo "proxies: $1 passed"
}

runs=()
for name in nginx-defaults nginx-manual haproxy-defaults haproxy-manual; do
    try_proxy "$name" "127.0.0.1:$((first_port + ${#runs[@]}))" &
    runs+=($!)
done
for name in nginx-tls haproxy-tls; do
    member=https://$tls_member TENURE_CA=$work/tls/ca.crt CURL_CA_BUNDLE=$work/tls/ca.crt \
        try_proxy "$name" "https://$tls_proxy:$((first_port + 2 + ${#runs[@]}))" &
    runs+=($!)
done
for run in "${runs[@]}"; do wait "$run"; done

for offset in 1 3; do
    head -c 1500000 /dev/zero |
        expect 'exit 0' "$bin" --endpoints "127.0.0.1:$((first_port + offset))" put "$(printf 'ü%.0s' $(seq 2000))"
done
ETCDCTL_API=3 expect '^OK' etcdctl --endpoints "127.0.0.1:$((first_port + 3))" put color blue
for offset in 4 5; do
    export TENURE_ENDPOINTS=127.0.0.1:$((first_port + offset)),$member
    expect '^blue' "$bin" get color
    expect 'may have happened.*exit 8' "$bin" incr "count$offset"
    expect '^1' "$bin" incr "count$offset" --idempotency-key "$offset"
done
echo 'proxies: large requests and failover passed'
