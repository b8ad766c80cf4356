#!/usr/bin/env bash
# Runs `cargo test --locked`, and fails if no test runs or if a name matches no test. Cargo passes in both cases, so a
# renamed test would drop out of the checks unnoticed.
#
#   .ci/run-tests.sh [CARGO-OPTION...] [-- [TEST-OPTION...] [NAME...]]
set -euo pipefail

fail() {
    echo "run-tests: $*" >&2
    exit 1
}

command=(cargo test --locked "$@") names=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do shift; done
while [ $# -gt 0 ]; do
    case $1 in
        --skip | --test-threads) shift ;;
        -*) ;;
        *) names+=("$1") ;;
    esac
    shift
done

if [ ${#names[@]} -gt 0 ]; then
    selected=$("${command[@]}" --list | sed -n 's/: test$//p')
    for name in "${names[@]}"; do
        [[ $selected == *"$name"* ]] || fail "no test matches \"$name\""
    done
fi

output=$(mktemp "${TMPDIR:-/tmp}/tenure-tests.XXXXXX")
trap 'rm -f "$output"' EXIT
"${command[@]}" | tee "$output"
grep -aq 'test result: ok\. [1-9]' "$output" || fail "no test ran in: ${command[*]}"
