#!/usr/bin/env bash
# Runs `cargo test --locked`, and fails if no test runs or if a name matches no test. Cargo passes in both cases, so a
# renamed test would drop out of the checks unnoticed.
#
#   .ci/run-tests.sh [--marked MARK] [CARGO-OPTION...] [-- [TEST-OPTION...] [NAME...]]
#
# --marked adds the tests with `#[ignore = "MARK: …"]` to the names, and includes ignored tests. Neither Cargo nor
# nextest can select tests by that reason.
set -euo pipefail

fail() {
    echo "run-tests: $*" >&2
    exit 1
}

mark=
if [ "${1:-}" = --marked ]; then
    mark=$2
    shift 2
fi
command=(cargo test --locked) options=() names=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    command+=("$1")
    shift
done
while [ $# -gt 0 ]; do
    case $1 in
        --) ;;
        --skip | --test-threads) options+=("$1" "$2") && shift ;;
        -*) options+=("$1") ;;
        *) names+=("$1") ;;
    esac
    shift
done

list_tests() {
    "${command[@]}" -- --list "$@" | sed -n 's/: test$//p'
}

if [ ${#names[@]} -gt 0 ]; then
    selected=$(list_tests "${options[@]}")
    for name in "${names[@]}"; do
        [[ $selected == *"$name"* ]] || fail "no test matches \"$name\""
    done
fi
if [ -n "$mark" ]; then
    functions=$(grep -rh --include '*.rs' -A 1 "^ *#\[ignore = \"$mark: " src tests |
        sed -nE 's/^ *(async )?fn (\w+).*/(^|::)\2$/p') || fail "no test is marked $mark"
    marked=$(list_tests --ignored | grep -E "$functions") || fail "no test is marked $mark in: ${command[*]}"
    mapfile -t -O ${#names[@]} names <<<"$marked"
    options+=(--include-ignored)
fi

output=$(mktemp "${TMPDIR:-/tmp}/tenure-tests.XXXXXX")
trap 'rm -f "$output"' EXIT
"${command[@]}" -- "${options[@]}" "${names[@]}" | tee "$output"
grep -aq 'test result: ok\. [1-9]' "$output" || fail "no test ran in: ${command[*]}"
