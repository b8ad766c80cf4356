#!/usr/bin/env bash
# Tests OIDC logins end to end. It starts a real identity provider on this host, logs users in with the device code
# flow, and checks that a member accepts their tokens.
#
# Needs npm. TENURE_BIN names the binary. The provider's packages are installed below target/ci.
set -euo pipefail

root=$(readlink -f "$(dirname "$(readlink -f "$0")")/../..")
tools=${CARGO_TARGET_DIR:-$root/target}/ci/oidc
port=${OIDC_PORT:-25391}
issuer=http://127.0.0.1:$port
member=127.0.0.1:$((port + 1))
# The lifetime of a token. It is just longer than the margin before expiry in which `tenure` renews a token.
seconds=33
work=$(mktemp -d "${TMPDIR:-/tmp}/oidc.XXXXXX")
export XDG_CONFIG_HOME=$work TENURE_ENDPOINTS=$member

mkdir -p "$tools"
cp "$root"/tests/interop/oidc/*.mjs "$tools"
[ -e "$tools/node_modules/globals" ] || npm install --silent --no-audit --no-fund --prefix "$tools" \
    oidc-provider@9.17.0 eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0
(cd "$tools" && node_modules/.bin/eslint ./*.mjs)

declare -A running=()
stop() {
    kill "${running[$1]}" 2>/dev/null || true
    wait "${running[$1]}" 2>/dev/null || true
    unset "running[$1]"
}
clean() {
    local name
    for name in "${!running[@]}"; do stop "$name"; done
    rm -rf "$work"
}
trap clean EXIT

provider() {
    node "$tools/provider.mjs" "$port" "$seconds" >>"$work/provider.log" 2>&1 &
    running[provider]=$!
    until_true curl -sf "$issuer/.well-known/openid-configuration"
}
serve() {
    "$TENURE_BIN" serve --data-dir "$work/data" --listen-client "$member" --listen-peer "127.0.0.1:$((port + 2))" \
        --log-level warn --oidc-issuer "$issuer" --oidc-client-id tenure \
        --oidc-roles 'groups=platform:root; sub=*:reader; sub=tina:dev@team' \
        --audit-log "$work/audit.log" >>"$work/member.log" 2>&1 &
    running[member]=$!
    until_true curl -sf "$member/readyz"
}
until_true() {
    for _ in $(seq 1 100); do
        if "$@" >/dev/null 2>&1; then return; fi
        sleep 0.1
    done
    echo "not in time: $*" >&2
    cat "$work"/*.log >&2
    exit 1
}
# expect TEXT COMMAND...: fails unless the command's output contains the text.
expect() {
    local text=$1 said
    shift
    said=$("$@" 2>&1) || true
    if [[ $said != *"$text"* ]]; then
        printf '%s\nsaid:     %s\nexpected: %s\n' "$*" "$said" "$text" >&2
        cat "$work"/*.log >&2
        exit 1
    fi
}
# login NAME: runs `tenure login --oidc`, and confirms the login as this user at the URL that it prints.
login() {
    local uri said=$work/login
    : >"$said"
    "$TENURE_BIN" login --oidc 2>"$said" &
    running[login]=$!
    until_true grep -q 'confirm the code' "$said"
    uri=$(grep -o 'http[^ ]*' "$said" | head -n 1)
    node "$tools/confirm.mjs" "$uri" "$1"
    wait "${running[login]}" || { cat "$said" >&2; exit 1; }
    unset 'running[login]'
    cat "$said"
}
token() {
    sed -n 's/.*"token": "\([^"]*\)".*/\1/p' "$work/tenure/logins.json"
}

provider
serve
"$TENURE_BIN" auth enable --password-file <(echo rootpw) 2>/dev/null
"$TENURE_BIN" logout

expect 'logged in as oidc:ann, with the roles reader, root' login ann
expect 'oidc:ann' "$TENURE_BIN" whoami
"$TENURE_BIN" put app/a 1 >/dev/null
until_true grep -q '"user":"oidc:ann".*"operation":"kvPut"' "$work/audit.log"
anns=$(token)

# A rule gives a role in one namespace. This user signs in over REST, as a browser would.
for name in team other; do
    "$TENURE_BIN" namespace create "$name" >/dev/null
    "$TENURE_BIN" --ns "$name" role set dev --write app/ --take-lock deploy >/dev/null
done
expect 'sub=tina' "$TENURE_BIN" --ns team can write --who app/
challenge=$(curl -sf --json '{}' "$member/v1/auth/oidc?ns=team")
field() { sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p"; }
poll() { curl -si --json "{\"device_code\":\"$(field device_code <<<"$challenge")\",\"cookie\":true}" "$member/v1/auth/oidc?ns=team"; }
expect '"pending"' poll
node "$tools/confirm.mjs" "$(field verification_uri <<<"$challenge")" tina
tinas=$(poll | sed -n 's/.*tenure_session=\([^;]*\).*/\1/p')
expect 'created' "$TENURE_BIN" --token "$tinas" --ns team put app/a 1
expect 'locked' "$TENURE_BIN" --token "$tinas" --ns team lock deploy -- echo locked
expect 'permission denied' "$TENURE_BIN" --token "$tinas" --ns team put b 1
expect 'permission denied' "$TENURE_BIN" --token "$tinas" --ns other put app/a 1
expect '"status":401' poll

# Another user gets fewer permissions, and an open watch ends when its token expires.
expect 'logged in as oidc:bob, with the role reader' login bob
expect 1 "$TENURE_BIN" get app/a
expect 'permission' "$TENURE_BIN" put app/a 2
bobs=$(token)
begun=$SECONDS
curl -sN -m $((seconds + 20)) -H "Authorization: Bearer $bobs" "$member/v1/watch?prefix=app/" >/dev/null || true
[ $((SECONDS - begun)) -le $((seconds + 5)) ] || { echo 'a watch outlived its token' >&2; exit 1; }
expect 'has expired' curl -s -H "Authorization: Bearer $bobs" "$member/v1/kv/app/a"

# The token is renewed without a browser. A valid token still works while the provider is down, even after the member
# restarts.
expect 1 "$TENURE_BIN" get app/a
[ "$(token)" != "$bobs" ] || { echo 'the token was not renewed' >&2; exit 1; }
stop provider
stop member
serve
expect 1 "$TENURE_BIN" get app/a
expect 'has expired' curl -s -H "Authorization: Bearer $anns" "$member/v1/kv/app/a"
echo 'people of an identity provider come in'
