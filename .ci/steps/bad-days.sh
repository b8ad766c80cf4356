# shellcheck shell=bash
# One of every long-running client goes through outages, directly and behind HAProxy.

HAPROXY_DIR=$TOOLS/haproxy
PATH=$PATH:$HAPROXY_DIR/usr/sbin

prepare_fleet() {
    local language
    require_python
    require_node
    require_go
    require_program jq jq
    require_program script bsdutils
    is_installed haproxy || unpack_packages "$HAPROXY_DIR" haproxy || true
    require_program haproxy
    build_binary
    for language in rust python typescript; do tests/system/behaviour/build-client.sh current "$language"; done
    npx --yes esbuild@0.28.2 --log-level=warning src/clients/typescript/tests/driver.ts \
        "--outfile=$TOOLS/programs/driver.mjs"
    scripts/clients/go.sh --driver
    # With the race detector, it shares the compiled packages with that driver.
    go build -C tests/interop/programs/go -buildvcs=false -race -o "$TOOLS/programs/go-watch" ./watch
}

prepare() {
    prepare_fleet
}

check() {
    tests/system/bad-days.py
}
