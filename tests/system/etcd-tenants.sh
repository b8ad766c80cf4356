#!/usr/bin/env bash
# Runs etcd-clients.sh in two namespaces of one member at the same time. One is selected by host name, and one by port.
#
# TENURE_URL is the member's URL, which with-node.sh sets. The member must run with `--listen-namespace right=$RIGHT`.
# TENURE_BIN names the binary.
set -euo pipefail

: "${TENURE_URL:?}" "${TENURE_BIN:?}" "${RIGHT:?}"
clients=$(dirname "$(readlink -f "$0")")/etcd-clients.sh
work=$(mktemp -d "${TMPDIR:-/tmp}/etcd-tenants.XXXXXX")
trap 'rm -rf "$work"' EXIT
export TENURE_ENDPOINTS=$TENURE_URL

"$TENURE_BIN" namespace create left --host localhost
"$TENURE_BIN" namespace create right
before=$("$TENURE_BIN" namespace show default)
"$clients" "localhost:${TENURE_URL##*:}" >"$work/left" 2>&1 &
left=$!
code=0
"$clients" "$RIGHT" || code=$?
wait "$left" || code=$?
cat "$work/left"
[ "$code" = 0 ] || exit "$code"
after=$("$TENURE_BIN" namespace show default)
[ "$before" = "$after" ] || { printf 'the default namespace was\n%s\nand is\n%s\n' "$before" "$after" >&2; exit 1; }
