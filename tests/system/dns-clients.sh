#!/usr/bin/env bash
# Finds a service with real resolvers, set up as in docs/services.md. Run it with `.ci/run dns`, which installs them.
#
# It has its own network, mounts and processes, so it can use port 53 and /etc/resolv.conf, and leaves nothing running.
set -euo pipefail
[ $$ = 1 ] || exec unshare --net --mount-proc --pid --kill-child "$0"

manual=$(dirname "$(readlink -f "$0")")/../../docs/services.md
tenure=$(readlink -f "$TENURE_BIN")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export HOME=$work no_proxy='*'
ip link set lo up
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf

# recipe LANGUAGE [NUMBER]: prints a block of the manual.
recipe() {
    awk -v start="\`\`\`$1" -v wanted="${2:-1}" '/^```/ { inside = $0 == start && ++seen == wanted; next } inside' "$manual"
}

start() {
    "$@" >>log 2>&1 &
}

# expect LINES COMMAND...: waits until the command prints these lines, in any order and any number of times.
expect() {
    local wanted=$1 got deadline=$((SECONDS + 60))
    shift
    until got=$("$@" 2>&1 | LC_ALL=C sort -u | paste -sd,) && [ "$got" = "$wanted" ]; do
        if [ $SECONDS -gt $deadline ]; then
            tail -n 30 log
            echo "FAILED $*: got $got instead of $wanted"
            exit 1
        fi
        sleep 0.2
    done
    echo "ok $*"
}

ask_dig() { dig @127.0.0.1 -p 8600 +short "$@"; }
ask_glibc() { getent ahosts "$1" | awk '/STREAM/ { print $1 }'; }
ask_proxy() { curl -s "127.0.0.1:$1/[1-20]"; }
count() { "$@" | wc -l; }
list_scraped() { curl -s 127.0.0.1:9090/api/v1/query -d 'query=up==1' | grep -o '"instance":"[^"]*' | cut -d'"' -f4; }

start "$tenure" serve
store=$!
start "$tenure" dns
start "$tenure" register web/1 127.0.0.2:8080 --meta tags=blue --meta weight=3
start "$tenure" register web/2 http://127.0.0.3:8080
second=$!
start "$tenure" register store/1 http://127.0.0.1:2379
expect 127.0.0.2,127.0.0.3 ask_dig web.service.tenure
expect '1 1 8080 7f000003.addr.tenure.,1 3 8080 7f000002.addr.tenure.' ask_dig _WEB._tcp.service.tenure SRV +tcp
seq 200 | sed 's|.*|{"key":"services/big/&","value":"127.0.1.&:80"}|' >big.ndjson
"$tenure" import big.ndjson >>log
expect 200 count ask_dig big.service.tenure

recipe dnsmasq >dnsmasq.conf
start dnsmasq --no-daemon --no-resolv --conf-file=dnsmasq.conf
expect 127.0.0.2,127.0.0.3 ask_glibc web.service.tenure
expect 200 count ask_glibc big.service.tenure
expect 'SERVING,[127.0.0.2] 8080 200' go-resolve
expect 127.0.0.9:80 "$tenure" discover go -o value

cat >nginx.conf <<CONF
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    $(printf '%s_temp_path temp; ' client_body proxy fastcgi uwsgi scgi)
    server { listen 8080; location / { return 200 "\$server_addr\n"; } location /metrics { return 200 ""; } }
    server { listen 8081; $(recipe nginx) }
}
CONF
start nginx -p "$work" -e stderr -c nginx.conf
{ printf 'defaults\n mode http\n balance roundrobin\nfrontend in\n bind :8082\n default_backend web\n'; recipe haproxy; } >haproxy.cfg
start haproxy -db -n 100 -f haproxy.cfg
recipe jinja 3 >targets.j2
"$tenure" discover web --template targets.j2 >targets.yml
{ recipe yaml; printf '  - {job_name: file, file_sd_configs: [files: [targets.yml]]}\nglobal: {scrape_interval: 1s}\n'; } >prometheus.yml
start prometheus --config.file prometheus.yml --storage.tsdb.path metrics
for port in 8081 8082; do expect 127.0.0.2,127.0.0.3 ask_proxy $port; done
expect 1,2,7f000002.addr.tenure:8080,7f000003.addr.tenure:8080 list_scraped

kill "$second"
expect 127.0.0.2 ask_glibc web.service.tenure
kill -KILL "$store"
for port in 8081 8082; do expect 127.0.0.2 ask_proxy $port; done
