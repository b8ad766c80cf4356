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
count_scraped() { curl -s 127.0.0.1:9090/api/v1/query -d "query=up{job=\"$1\"}==1" | grep -o '"instance"' | wc -l; }
ask_haproxy() { curl -s "127.0.0.1:8082/$1/[1-500]"; }
count_distinct() { "$@" | grep '^[0-9]' | sort -u | wc -l; }
count_canary() { ask_haproxy canary | grep -cx 127.0.0.3; }
count() { "$@" | wc -l; }
list_urls() { curl -s "127.0.0.1:9090/api/v1/targets?scrapePool=$1" | grep -o '"scrapeUrl":"[^"]*' | cut -d'"' -f4; }
list_scraped() { curl -s 127.0.0.1:9090/api/v1/query -d 'query=up{job=~"web|file"}==1' | grep -o '"instance":"[^"]*' | cut -d'"' -f4; }

start "$tenure" serve
store=$!
start_dns() {
    # shellcheck disable=SC2046
    start "$tenure" $(sed -n 's/^tenure \(dns --max-addresses.*\)/\1/p' "$manual") --cache instances.json
    dns=$!
}
start "$tenure" dns
dns=$!
start "$tenure" dns --listen 0.0.0.0:8601
start "$tenure" dns --listen '[::]:8602'
start "$tenure" register web/1 127.0.0.2:8080 --meta tags=blue --meta weight=3
start "$tenure" register web/2 http://127.0.0.3:8080
second=$!
start "$tenure" register store/1 http://127.0.0.1:2379
expect 127.0.0.2,127.0.0.3 ask_dig web.service.tenure
expect '1 1 8080 7f000003.addr.tenure.,1 3 8080 7f000002.addr.tenure.' ask_dig _WEB._tcp.service.tenure SRV +tcp
for port in 8601 8602; do expect 7f000035.addr.tenure. dig @127.0.0.53 -b 127.0.0.1 -p $port +short tenure NS; done
expect 00000000000000000000000000000001.addr.tenure. dig @::1 -p 8602 +short tenure NS
# The service nSIZE has that many instances, all with another address.
SIZES=(1 30 250)
for size in "${SIZES[@]}"; do
    seq "$size" | sed "s|.*|{\"key\":\"services/n$size/&\",\"value\":\"127.0.1.&:8080\"}|" | "$tenure" import - >>log 2>&1
done
seq 200 | sed 's|.*|{"key":"services/big/&","value":"127.0.1.&:80"}|' >big.ndjson
"$tenure" import big.ndjson >>log
expect 200 count ask_dig big.service.tenure
"$tenure" put services/alias/1 web.service.tenure:8080 >>log

recipe dnsmasq >dnsmasq.conf
start dnsmasq --no-daemon --no-resolv --conf-file=dnsmasq.conf --bind-interfaces --listen-address 127.0.0.1
expect 127.0.0.2,127.0.0.3 ask_glibc web.service.tenure
expect 127.0.0.2,127.0.0.3 ask_glibc alias.service.tenure
expect 200 count ask_glibc big.service.tenure
expect 'SERVING,[127.0.0.2] 8080 200' go-resolve
expect 127.0.0.9:80 "$tenure" discover go -o value

# The Go client's gRPC resolver survives a restart after a compaction, and a restore. Another member is its gRPC server.
start "$tenure" serve --data-dir target --listen-client 0.0.0.0:2479 --listen-peer 127.0.0.1:2480
go-resolve follow >followed 2>>log &
move_to() {
    expect moved sh -c "'$tenure' put services/moving/1 '{\"Addr\":\"$1:2479\"}' >>log 2>&1 && echo moved"
    expect "$1:2479" tail -n 1 followed
}
move_to 127.0.0.21
for value in 1 2 3; do "$tenure" put other $value >>log; done
"$tenure" compact --keep-revisions 1 >>log 2>&1
kill "$store"
wait "$store"
start "$tenure" serve
store=$!
move_to 127.0.0.22
"$tenure" snapshot save saved >>log 2>&1
"$tenure" snapshot restore saved --confirm tenure >>log 2>&1
move_to 127.0.0.23

# From here on, it runs with the options of the recipes.
kill "$dns"
wait "$dns"
start_dns

# systemd-resolved needs a user and a bus. It has another server already, which must not get Tenure's names.
{ cat /etc/passwd; echo 'systemd-resolve:x:990:990::/:/bin/false'; } >passwd
mount --bind passwd /etc/passwd
for dir in /run /etc/systemd; do mount -t tmpfs own $dir; done
mkdir /run/systemd /run/dbus
printf '[Resolve]\nDNS=127.0.0.9\n' >/etc/systemd/resolved.conf
cat >bus.conf <<'CONF'
<busconfig><listen>unix:path=/run/dbus/system_bus_socket</listen><policy context="default">
<allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>
CONF
dbus-daemon --config-file bus.conf --fork
start dnsmasq --no-daemon --no-resolv --conf-file=/dev/null --bind-interfaces --listen-address 127.0.0.9 \
    --host-record=other.example,127.0.0.77 '--local=/#/'
start systemd-resolved
expect 'Global: 127.0.0.9' resolvectl dns
recipe shell | bash -e
expect 127.0.0.77 dig @127.0.0.53 +short other.example

for size in "${SIZES[@]}"; do
    limited=$((size < 8 ? size : 8))
    expect $limited count ask_glibc "n$size.service.tenure"
    # This asks as musl did before 1.2.4.
    expect $limited count dig @127.0.0.1 +short +noedns +ignore "n$size.service.tenure"
    expect $limited count dig @127.0.0.53 +short "n$size.service.tenure"
done

cat >nginx.conf <<CONF
daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    $(printf '%s_temp_path temp; ' client_body proxy fastcgi uwsgi scgi)
    server { listen 8080; location / { return 200 "\$server_addr\n"; } location /metrics { return 200 ""; } }
    server { listen 7001-7004; return 200 "\$server_port\n"; }
    server { listen 8081; $(recipe nginx) }
    $(for size in "${SIZES[@]}"; do echo "server { listen $((10000 + size)); $(recipe nginx | sed "s/ web\./ n$size./") }"; done)
}
CONF
start nginx -p "$work" -e stderr -c nginx.conf
for port in 7001 7002 7003 7004; do "$tenure" put services/ports/$port 127.0.0.2:$port >>log; done
"$tenure" put services/canary/old '{"address":"127.0.0.2:8080","meta":{"weight":99}}' >>log
"$tenure" put services/canary/new 127.0.0.3:8080 >>log
{
    printf 'defaults\n mode http\n balance roundrobin\nfrontend in\n bind :8082\n default_backend web\n'
    echo ' use_backend %[path,field(2,/)]'
    recipe haproxy
    for service in ports canary "${SIZES[@]/#/n}"; do recipe haproxy | sed -n "/^backend/,\$s/web/$service/gp"; done
} >haproxy.cfg
start haproxy -db -n 100 -f haproxy.cfg
recipe jinja 3 >targets.j2
"$tenure" discover web --template targets.j2 >targets.yml
{
    "$tenure" put services/sick/lost 127.0.0.2:1 --ttl 1s
    "$tenure" put services/sick/secure https://127.0.0.2:2
    "$tenure" put services/sick/out 127.0.0.2:3 --ttl 1h
    "$tenure" maintenance sick/out 'replacing a disk'
} >>log
{
    recipe yaml 3
    for size in "${SIZES[@]}"; do recipe yaml 3 | sed "1d; s/web/n$size/"; done
    for size in "${SIZES[@]}"; do recipe yaml | sed "1d; s/job_name: web/job_name: http$size/; s/web/n$size/"; done
    recipe yaml 2 | sed '1d; s/web/sick/'
    printf '  - {job_name: file, file_sd_configs: [files: [targets.yml]]}\nglobal: {scrape_interval: 2s}\n'
} >prometheus.yml
start prometheus --config.file prometheus.yml --storage.tsdb.path metrics
for port in 8081 8082; do expect 127.0.0.2,127.0.0.3 ask_proxy $port; done
expect 1,2,7f000002.addr.tenure:8080,7f000003.addr.tenure:8080 list_scraped
expect http://127.0.0.2:1/metrics,https://127.0.0.2:2/metrics list_urls sick
expect 7001,7002,7003,7004 ask_haproxy ports
expect 5 count_canary
for size in "${SIZES[@]}"; do
    expect "$size" count_distinct ask_haproxy "n$size"
    expect 200 curl -so /dev/null -w '%{http_code}' 127.0.0.1:$((10000 + size))
    for job in n http; do expect "$size" count_scraped "$job$size"; done
done
# With an incomplete answer, HAProxy would take the missing instances down.
sleep 15
if grep -E 'Server n[0-9]+/.* is (going )?DOWN' log; then exit 1; fi

kill -HUP "$dns"
kill "$second"
expect 127.0.0.2 ask_glibc web.service.tenure
kill -KILL "$store"
for port in 8081 8082; do expect 127.0.0.2 ask_proxy $port; done
expect saved sh -c 'grep -q services/web/2 instances.json || echo saved'
kill -KILL "$dns"
wait "$dns" || true
start_dns
expect 127.0.0.2 ask_dig web.service.tenure
