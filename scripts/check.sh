#!/usr/bin/env bash
# The quick gates: what should be green before every commit.
set -euo pipefail

usage() {
    cat <<'HELP'
usage: scripts/check.sh [--fix]

Formatting, clippy, the house rules, generated files and the unit tests. --fix formats instead of complaining.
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

step() {
    echo "== $*"
    "$@"
}

if [ -n "$fix" ]; then
    step cargo fmt --all
else
    step cargo fmt --all --check
fi
step cargo test --quiet --locked --test tidy --test generated
step cargo clippy --quiet --locked --all-targets -- -D warnings
step cargo test --quiet --locked --lib
for script in scripts/*.sh .ci/run .ci/*.sh .ci/steps/*.sh; do
    bash -n "$script"
done
if command -v shellcheck >/dev/null; then
    # Scripts that are older than the linter have notes. `.ci/run scripts` checks the newer ones in full.
    step shellcheck --severity=warning scripts/*.sh .ci/run
fi
