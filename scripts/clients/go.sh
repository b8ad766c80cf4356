#!/usr/bin/env bash
# Checks the Go client. Its tests are also its driver for the scenarios, and are built with the race detector.
#
#   go.sh --driver   only builds the tests
#   go.sh --build    also lints, and builds the manual's programs in new modules
#   go.sh            builds all that, then runs the tests, those programs and the scenarios
#   go.sh --moving   runs only the scenarios, in a namespace that is relayed and keeps moving
#
# TENURE_BIN names the server. The test with a Python candidate needs `python.sh --build` first.
set -euo pipefail
cd "$(dirname "$0")/../.."

STATICCHECK=honnef.co/go/tools/cmd/staticcheck@v0.8.2
SERVICE_LINES_MAX=30
# These need what the client leaves to etcd's: counters, watches, and writes that are repeated. In the first, a request
# waits at a paused member, to which gRPC sends none.
NOT_OFFERED='^(lock-request-outlives-release|election-long-outage|endpoints-(slow|without-quorum)|(example|watch|write)-.*)$'

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$target/ci/clients/go
package=$PWD/src/clients/go
TENURE_BIN=$(realpath -m "${TENURE_BIN:-$target/debug/tenure}")
export TENURE_BIN GOFLAGS=-buildvcs=false
mkdir -p "$work"

build_tests() {
    go -C "$package" test -race -vet=off -c -o "$work/tests"
}

lint() {
    gofmt -d "$package" | diff /dev/null -
    go -C "$package" mod tidy -diff
    go -C "$package" vet -race
    GOBIN=$work go install "$STATICCHECK"
    (cd "$package" && "$work/staticcheck" -checks all)
}

# build_program NAME PAGE REPLACEMENT: builds the first Go program of a page, in a new module outside the checkout.
build_program() (
    module=$(mktemp -d)
    trap 'rm -rf "$module"' EXIT
    awk '/^```go$/ { on = 1; next } on && /^```$/ { exit } on' "$2" >"$module/main.go"
    cd "$module"
    [ "$(wc -l <main.go)" -le $SERVICE_LINES_MAX ] || { echo "the Go program in $2 is too long" >&2 && exit 1; }
    gofmt -d . | diff /dev/null -
    { go mod init user && go mod edit -replace "example.com/tenure=$3" && go mod tidy; } 2>log || { cat log >&2 && exit 1; }
    go build -race -o "$work/$1"
)

# git maps the URL to a repository here, which has the package with its uncommitted changes.
build_program_from_git() (
    repository=$(mktemp -d)
    trap 'rm -rf "$repository"' EXIT
    export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$repository.insteadOf GIT_CONFIG_VALUE_0=https://git.invalid/tenure
    mkdir -p "$repository/src/clients"
    cp -r "$package" "$repository/src/clients"
    git -C "$repository" init --quiet --initial-branch main
    git -C "$repository" add .
    git -C "$repository" -c user.name=test -c user.email=test@git.invalid commit --quiet --message test
    GOPRIVATE=git.invalid build_program "$@" git.invalid/tenure.git/src/clients/go@main
)

build() {
    local sources
    sources=$({ go version && cat "$package"/* docs/programs.md scripts/clients/go.sh; } | sha256sum)
    [ "$(cat "$work/built" 2>/dev/null)" != "$sources" ] || return 0
    build_tests
    lint
    build_program lock "$package/README.md" "$package"
    build_program_from_git service docs/programs.md
    echo "$sources" >"$work/built"
}

try_programs() {
    export TENURE_ENDPOINTS=$TENURE_URL
    "$work/lock"
    [ "$("$TENURE_BIN" get app/version)" = v2 ]
    "$TENURE_BIN" put app/color red
    "$work/service" 1 http://10.0.0.7:8080 &
    trap 'kill $!' EXIT
    for color in red green; do
        "$TENURE_BIN" put app/color $color
        for _ in {1..300}; do
            [ "$("$TENURE_BIN" get job/color 2>&1)" != $color ] || continue 2
            sleep 0.1
        done
        echo "the manual's service has not written $color" >&2 && exit 1
    done
    [ "$("$TENURE_BIN" discover web -o value)" = http://10.0.0.7:8080 ]
}

run_scenarios() {
    local names
    mapfile -t names < <(basename -s .toml tests/clients/*.toml | grep -Ev "$NOT_OFFERED")
    tests/system/scenarios.py --driver "'$work/tests' driver" "$@" "${names[@]}"
}

case ${1-} in
--driver) build_tests ;;
--build) build ;;
--moving) build_tests && run_scenarios --moving ;;
--try-programs) try_programs ;;
'')
    build
    python=$target/ci/clients/python/installed/bin/python
    [ -x "$python" ] || { python= && echo 'SKIPPED the Python candidate: its client is not built'; }
    (cd "$package" && TENURE_PYTHON=$python "$work/tests" -test.parallel 4 -test.timeout 5m)
    tests/system/with-node.sh scripts/clients/go.sh --try-programs
    run_scenarios
    ;;
*) echo "usage: $0 [--driver | --build | --moving]" >&2 && exit 2 ;;
esac
