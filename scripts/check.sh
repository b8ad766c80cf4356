#!/usr/bin/env bash
# The quick checks that should pass before every commit.
set -euo pipefail

usage() {
    cat <<'HELP'
usage: scripts/check.sh [--fix]

Checks formatting, the project's structure rules and generated files. Then runs clippy and the unit tests, and checks
the shell scripts. It compiles incrementally, unless you set CARGO_INCREMENTAL=0.

  --fix   format the Rust code instead of failing if it is not formatted
HELP
}

fix=
case "${1:-}" in
    -h | --help) usage; exit 0 ;;
    --fix) fix=1 ;;
    '') ;;
    *) usage >&2; exit 2 ;;
esac

root=$(dirname "$(dirname "$(readlink -f "$0")")")
cd "$root"
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-1}

step() {
    echo "== $*"
    "$@"
}

if [ -n "$fix" ]; then
    step cargo fmt --all
else
    step cargo fmt --all --check
fi
step cargo test --quiet --locked --test tidy
step cargo test --quiet --locked --package tenure-generated
step cargo clippy --quiet --locked --all-targets -- -D warnings
step cargo clippy --quiet --locked --test chaos --test sim -- -D warnings
step cargo test --quiet --locked --lib
for script in scripts/*.sh scripts/bench/*.sh tests/system/*.sh .ci/run .ci/*.sh .ci/steps/*.sh; do
    bash -n "$script"
done
if command -v shellcheck >/dev/null; then
    # The older scripts have minor findings, so report only warnings. `.ci/run scripts` checks the newer ones in full.
    step shellcheck --severity=warning scripts/*.sh scripts/bench/*.sh tests/system/*.sh .ci/run
fi
