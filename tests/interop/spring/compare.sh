#!/usr/bin/env bash
# Compares what Spring binds from application.yml with what it binds after the file has passed through Tenure.
#
# usage: TENURE_BIN=BINARY compare.sh MAVEN_OUTPUT      `.ci/run spring` builds that directory and runs this.
set -euo pipefail

file=$(dirname "$(readlink -f "$0")")/application.yml
bind=(java -cp "$1/classes:$1/lib/*" Bind)
work=$(mktemp -d)
export HOME=$work LC_ALL=C.UTF-8 TENURE_ENDPOINTS=127.0.0.1:24790
"$TENURE_BIN" serve --data-dir "$work/data" --listen-client "$TENURE_ENDPOINTS" --listen-peer 127.0.0.1:24791 2>"$work/log" &
member=$!
trap 'kill "$member"; wait; rm -rf "$work"' EXIT
curl --silent --fail --retry 30 --retry-all-errors --retry-delay 1 --noproxy '*' -o /dev/null "$TENURE_ENDPOINTS/readyz"

"$TENURE_BIN" apply "$file" --prefix app/ --yes >/dev/null
"$TENURE_BIN" get --prefix app/ -o properties --indexed-lists >"$work/app.properties"
"${bind[@]}" "$file" | tee "$work/expected"
"${bind[@]}" "$work/app.properties" | diff "$work/expected" -
"$TENURE_BIN" run --prefix app/ --indexed-lists -- "${bind[@]}" | diff "$work/expected" -
