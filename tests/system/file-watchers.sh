#!/usr/bin/env bash
# Prometheus and Viper follow two directories: one that `render --prefix` keeps, and one that this script updates with the
# kubelet's steps. They must notice the same changes in both. Run it with `.ci/run file-watchers`, which installs them.
set -euo pipefail

tenure=$(readlink -f "${TENURE_BIN:-target/debug/tenure}")
work=$(mktemp -d)
pids=()
trap 'kill "${pids[@]}" || true; wait; rm -rf "$work"' EXIT
cd "$work"
export HOME=$work TENURE_ENDPOINTS=$TENURE_URL no_proxy='*'
FILES=(app.yaml targets.json inner/app.yaml inner/targets.json)

# start LOG COMMAND...
start() {
    "${@:2}" >"$1" 2>&1 &
    pids+=($!)
}

# expect TEXT COMMAND...: waits until the command prints this text.
expect() {
    local wanted=$1 got deadline=$((SECONDS + 60))
    shift
    until got=$("$@" 2>&1) && [ "$got" = "$wanted" ]; do
        if [ $SECONDS -gt $deadline ]; then
            tail -n 10 ./*.log
            echo "FAILED $*: got $got instead of $wanted"
            exit 1
        fi
        sleep 0.2
    done
    echo "ok $*: $wanted"
}

# print_file NAME COLOR
print_file() {
    case $1 in
        *.yaml) echo "color: $2" ;;
        *.json) echo "[{\"targets\": [\"${TENURE_URL#http://}\"], \"labels\": {\"color\": \"$2\"}}]" ;;
    esac
}

update_rendered() {
    local file
    for file in "${FILES[@]}"; do print_file "$file" "$1" | "$tenure" put "site/$file" >/dev/null 2>&1; done
    "$tenure" render --prefix site/ --to rendered --once
}

update_kubelet() {
    local file name old
    old=$(readlink kubelet/..data || true)
    mkdir -p "kubelet/..$1/inner"
    for file in "${FILES[@]}"; do print_file "$file" "$1" >"kubelet/..$1/$file"; done
    ln -s "..$1" kubelet/..data_tmp
    mv -T kubelet/..data_tmp kubelet/..data
    for name in "${FILES[@]%%/*}"; do [ -L "kubelet/$name" ] || ln -s "..data/$name" "kubelet/$name"; done
    [ -z "$old" ] || rm -r "kubelet/${old:?}"
}

find_prometheus() { sed -n 's/.*msg="Listening on" address=\([0-9.:]*\).*/\1/p' prometheus.log; }
count_targets() { curl -s "$(find_prometheus)/api/v1/targets" | grep -o "\"labels\":{\"color\":\"$1\"" | wc -l; }

update_rendered red
update_kubelet red
# Without an event, Prometheus would read the files again only after an hour.
echo 'scrape_configs:' >prometheus.yml
for folder in {rendered,kubelet}{,/inner}; do
    echo "  - {job_name: $folder, file_sd_configs: [{files: ['$work/$folder/*.json'], refresh_interval: 1h}]}" >>prometheus.yml
    start "viper-${folder/\//-}.log" go-viper "$work/$folder/app.yaml"
    expect red tail -n 1 "viper-${folder/\//-}.log"
done
start prometheus.log prometheus --config.file prometheus.yml --storage.tsdb.path metrics --web.listen-address 127.0.0.1:0
expect 4 count_targets red

for color in green blue white; do
    update_rendered $color
    update_kubelet $color
    expect 4 count_targets $color
    for directory in rendered kubelet; do
        expect $color tail -n 1 viper-$directory.log
        # Viper's watch of an inner folder ends with that folder, in Kubernetes too.
        expect green tail -n 1 viper-$directory-inner.log
    done
done
