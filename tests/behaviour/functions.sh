# shellcheck shell=bash
# Functions that every program can call. Files in the parent directory are not recorded.
set -o pipefail
umask 022
# shellcheck source=/dev/null
source "${BASH_SOURCE[0]%/*}/long-running.sh"

# api METHOD PATH [CURL_OPTION...]: prints the status, the headers that programs read, and the body.
api() {
    local line
    : >../body
    curl -sS -g -X "$1" "$TENURE_ENDPOINTS$2" "${@:3}" -D ../headers -o ../body || return
    while IFS=$'\r' read -r line; do
        case ${line,,} in
            http/* | content-type:* | etag:* | location:* | tenure-revision:* | tenure-count:* | idempotency-replayed:*)
                echo "$line"
                ;;
        esac
    done <../headers | sort
    cat ../body
}

# post PATH JSON
post() {
    api POST "$1" -H 'Content-Type: application/json' -d "$2"
}

# etcd CALL JSON: calls etcd's JSON gateway.
etcd() {
    curl -sS "$TENURE_ENDPOINTS/v3/$1" -d "$2" -w '%{http_code}\n'
}

# Stores the lines `KEY VALUE` of standard input, without content types.
store() {
    local key value requests=()
    while read -r key value; do
        requests+=(--next -fsS -o /dev/null -X PUT "$TENURE_ENDPOINTS/v1/kv/$key" --data-raw "$value")
    done
    curl "${requests[@]:1}"
}

# Renders standard input, after the file head.j2 if there is one.
render_template() {
    local head='' template
    [ ! -e head.j2 ] || IFS= read -rd '' head <head.j2
    IFS= read -rd '' template
    printf %s "$head$template" >../template.j2
    exec tenure render ../template.j2
}

# Stores the keys that the templates read, and gives them short names in head.j2.
store_template_data() {
    tenure put t/data --content-type application/json '{"word": "Shop", "text": "We are #1 & <b>", "n": 20, "ratio": 2.567,
        "pem": "one\n\ntwo", "on": true, "off": false, "nothing": null, "ports": [443, 80, 80], "names": ["b", "C", "a"],
        "db": {"pool": 5, "host": "db1"}, "hosts": [{"name": "b", "zone": "eu", "w": 2}, {"name": "a", "zone": "us", "w": 1}]}'
    echo '{% set t = tree("t/").data %}' >head.j2
}

# discover TEMPLATE: renders it for the service `web`.
discover() {
    echo "$1" >../template.j2
    tenure discover web --template ../template.j2 --to ../servers --once && cat ../servers
}

# until_line PATTERN COMMAND...: prints the output of a command that never ends, up to the first line that matches.
until_line() {
    local line
    exec 3< <(exec "${@:2}")
    while IFS= read -r line <&3; do
        printf '%s\n' "$line"
        [[ $line =~ $1 ]] && break
    done
    kill $!
}

# await COMMAND...: repeats the command until it succeeds.
await() {
    until "$@" >/dev/null 2>&1; do sleep 0.05; done
}

# on_terminal ANSWER COMMAND: runs a shell command on a terminal, and types the answer. It discards the output.
on_terminal() {
    echo "$1" | SHELL=$BASH timeout -s KILL 30 script -qec "$2" /dev/null >/dev/null
}

# Hides numbers and the widths of columns, for output that has a countdown or a size.
hide_numbers() {
    sed -E 's/\b[0-9a-f]{16}\b/ID/g; s/([0-9][0-9.]*(ms|s|m|h|d)? *)+/N /g; s/ +/ /g; s/ $//'
}

# Runs standard input with the Python client as `t`.
python() {
    PYTHONPATH=$CLIENTS/python "$PYTHON" -X utf8 -c "import json, tenure
from dataclasses import dataclass, field
from typing import Any, Optional, Union
t = tenure.Tenure(timeout=60)
$(cat)
t.close()"
}

# Runs standard input with the TypeScript client as `t`. `show` prints JSON, which every version of Node formats alike.
typescript() {
    node --input-type=module -e "import { Compare, Op, Tenure } from '@tenure/client';
const t = Tenure.fromEnv({ timeout: '60s' });
const show = (...values) => console.log(values.map((value) => String(JSON.stringify(value))).join(' '));
$(cat)
await t.close();"
}

# rust FIELDS: makes one call through the Rust client's scenario driver, and prints its first result.
rust() {
    local line
    coproc { SCENARIO_TIMEOUT=60 exec "$CLIENTS/rust/scenario-driver"; }
    echo "{\"id\":\"1\",$1}" >&"${COPROC[1]}"
    while read -r line <&"${COPROC[0]}" && [[ $line == *'"event":"open"'* ]]; do :; done
    echo "$line"
}
