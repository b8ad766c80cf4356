#!/usr/bin/env bash
# Follows etcd's documented procedure for a new member with etcdctl: adds a learner, starts it with the variables that
# etcdctl prints, promotes it and removes it.
#
# usage: etcd-member.sh HOST:PORT
#
# TENURE_BIN names the binary. PORT+20 and PORT+21 must be free on 127.0.0.1.
set -euo pipefail

endpoint=$1
port=$((${endpoint##*:} + 20))
peer=http://127.0.0.1:$((port + 1))
work=$(mktemp -d "${TMPDIR:-/tmp}/etcd-member.XXXXXX")
member=

clean() {
    [ -z "$member" ] || kill "$member" 2>/dev/null || true
    rm -rf "$work"
}
trap clean EXIT

ctl() {
    ETCDCTL_API=3 timeout 20 etcdctl --endpoints "$endpoint" "$@"
}

# until_said TEXT COMMAND...: retries the command for ten seconds, until it succeeds and prints the text.
until_said() {
    local text=$1 said
    shift
    for _ in $(seq 1 50); do
        if said=$("$@" 2>&1) && [[ $said == *"$text"* ]]; then return; fi
        sleep 0.2
    done
    printf '%s\nsaid:     %s\nexpected: %s\n' "$*" "$said" "$text" >&2
    tail -n 20 "$work/log" >&2
    exit 1
}

ctl member add later --learner --peer-urls="$peer" >"$work/added"
id=$(awk 'NR == 1 { print $2 }' "$work/added")
(
    set -a
    # etcdctl prints these lines as shell assignments.
    # shellcheck disable=SC1090
    . <(grep '^ETCD_' "$work/added")
    exec "$TENURE_BIN" serve --data-dir "$work/data" --listen-peer-urls "$peer" \
        --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port"
) >"$work/log" 2>&1 &
member=$!
until_said "$id, started, later, $peer, http://127.0.0.1:$port, true" ctl member list
until_said promoted ctl member promote "$id"
until_said "$id, started, later, $peer, http://127.0.0.1:$port, false" ctl member list
ctl put member/manual followed >/dev/null
until_said followed env ETCDCTL_API=3 etcdctl --endpoints "127.0.0.1:$port" get member/manual
until_said removed ctl member remove "$id"
wait "$member" || true
grep -q 'removed from its cluster' "$work/log" || { echo 'the removed member does not say so' >&2; exit 1; }
echo 'etcdctl member: all as expected'
