#!/bin/bash
# Tries the container image from another address: with its defaults, with a password for root, and with the consent to
# an open cluster. scripts/try-packages.sh runs this in its own network and mount namespaces.
set -euo pipefail
image=$1
url=http://10.0.0.2:2379

mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
ip netns add container
ip link add name host up type veth peer name eth0 netns container
ip address add 10.0.0.1/24 dev host
ip -n container address add 10.0.0.2/24 dev eth0
ip -n container link set eth0 up
ip -n container link set lo up

stop() {
    podman rm --force --ignore --volumes tenure-remote >/dev/null
}
trap stop EXIT

# start ARGUMENT...: replaces the container with a new one from these arguments of `podman run`.
start() {
    stop
    podman --runtime runc run --detach --name tenure-remote --network ns:/run/netns/container \
        --ulimit nofile=4096:4096 --ulimit nproc=4096:4096 "$@" >/dev/null
    curl -sf --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors -o /dev/null "$url/readyz"
}

# expect_write STATUS [CURL_OPTION...]
expect_write() {
    local status
    status=$(curl -s --noproxy '*' -o response -w '%{http_code}' -X PUT "$url/v1/kv/from" -d afar "${@:2}")
    [ "$status" = "$1" ] || { echo "packages: a write got $status instead of $1: $(cat response)" >&2; exit 1; }
}

start "$image"
expect_write 403
grep -q allow-open-access response
podman exec tenure-remote tenure put from inside >/dev/null

install -m 644 <(echo s3cret) root-password
start --volume "$PWD/root-password:/run/root-password:ro" "$image" serve --initial-root-password-file /run/root-password
expect_write 401
expect_write 201 --user root:s3cret

start --env TENURE_ALLOW_OPEN_ACCESS=true "$image"
expect_write 201
