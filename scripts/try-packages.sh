#!/usr/bin/env bash
# Tests the packages from scripts/package.py the way a user would install them, outside the checkout.
set -euo pipefail

usage() {
    cat <<'HELP'
usage: scripts/try-packages.sh DIR

Tests the packages that scripts/package.py has written to DIR. Needs root.

  1. Verifies the checksums.
  2. Unpacks the archive and runs a member from it.
  3. Runs the container image with podman and runc, and tries its defaults from another address.
  4. Installs, starts, upgrades and removes the Debian package in a temporary copy of this system (systemd-nspawn).
HELP
}

case "${1:-}" in
    -h | --help) usage; exit 0 ;;
    '') usage >&2; exit 2 ;;
esac
made=$(readlink -f "$1")
here=$(dirname "$(readlink -f "$0")")
port=23791
url=http://127.0.0.1:$port
# Work on a separate file system, because an overlay's upper directory cannot be inside its lower one, which is /.
away=$(mktemp -d)
mount -t tmpfs tmpfs "$away"
trap 'stop; umount -lR "$away" && rmdir "$away"' EXIT
cd "$away"
started=

stop() {
    [ -z "$started" ] || { kill "$started" && wait "$started"; } || true
    started=
}

fail() {
    echo "packages: $*" >&2
    exit 1
}

# serves NAME: checks that the member that was just started accepts a write and reads it back.
serves() {
    for _ in $(seq 150); do
        curl -sf "$url/readyz" >/dev/null && break
        sleep 0.2
    done
    curl -sfX PUT "$url/v1/kv/from" -d "$1" >/dev/null || fail "$1 takes no write"
    [ "$(curl -sf "$url/v1/kv/from")" = "$1" ] || fail "$1 does not give back what was written"
}

echo '== checksums'
(cd "$made" && sha256sum --check --quiet ./*.sha256)

echo '== archive'
tar xf "$made"/tenure-*-linux.tar.gz
(
    cd tenure-*-linux
    if readelf --program-headers --wide ./tenure | grep -q INTERP; then fail 'the program is not static'; fi
    bash -n completion/tenure.bash
    grep -q '^.TH tenure-serve' man/man1/tenure-serve.1 || fail 'there is no manual'
)
env -i tenure-*-linux/tenure serve --data-dir data --listen-client "127.0.0.1:$port" --listen-peer 127.0.0.1:0 >archive.log 2>&1 &
started=$!
serves archive
kill "$started"
wait "$started" || fail 'the program did not end well'
started=

echo '== image'
export CONTAINERS_STORAGE_CONF=$away/storage.conf
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' "$away" "$away" >"$CONTAINERS_STORAGE_CONF"
image=$(podman load --quiet --input "$made"/tenure-*.oci.tar | sed 's/^Loaded image: //')
# The ulimits stay within those of the calling user. runc is used because it supports every cgroup layout.
podman --runtime runc run --rm --name tenure-tried --network host --ulimit nofile=4096:4096 --ulimit nproc=4096:4096 \
    --env "TENURE_LISTEN_CLIENT=127.0.0.1:$port" --env TENURE_LISTEN_PEER=127.0.0.1:0 "$image" >image.log 2>&1 &
started=$!
serves image
podman exec tenure-tried tenure health --endpoints "$url"
podman stop --time 20 tenure-tried >/dev/null
wait "$started" || fail 'the container did not end well'
started=

echo '== image, from another address'
unshare --net --mount "$here/packages/remote-client.sh" "$image"

echo '== Debian package'
mkdir above work system
mount -t overlay overlay -o lowerdir=/,upperdir=above,workdir=work system
install -D "$here/packages/installed.sh" system/try/installed.sh
cp "$made"/tenure_*.deb system/try/new.deb
# Repack the same files with a lower version number, to have a package to upgrade from.
dpkg-deb --raw-extract system/try/new.deb older
sed -i 's/^Version: .*/Version: 0.0.1/' older/DEBIAN/control
dpkg-deb -Znone --build older system/try/old.deb >/dev/null
cat >system/etc/systemd/system/try.service <<'UNIT'
[Unit]
SuccessAction=exit-force
FailureAction=exit-force
SuccessActionExitStatus=0
FailureActionExitStatus=1

[Service]
Type=oneshot
ExecStart=/try/installed.sh
StandardOutput=file:/try/log
StandardError=inherit
UNIT
code=0
systemd-nspawn --quiet --directory=system --machine=tenure-tried --private-network --register=no --keep-unit --link-journal=no --boot \
    systemd.unit=try.service >boot.log 2>&1 || code=$?
cat system/try/log
[ "$code" = 0 ] || fail "the Debian package failed ($code)"
