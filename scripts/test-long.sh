#!/usr/bin/env bash
# Runs the tests marked as slow, and the long form of every campaign and random test.
set -uo pipefail

usage() {
    cat <<'HELP'
usage: scripts/test-long.sh [unit|it|faults|chaos|sim|upgrade]...

Runs the slow tests and the long forms of these suites, or of all six. A failing suite does not stop the others.

  TENURE_SIM_SECONDS   how long each simulation goes on with fresh seeds (45)
  TENURE_RELEASED      the last release's binary, to upgrade a cluster from. scripts/released-binaries.sh provides it
HELP
}

[ $# -gt 0 ] || set -- unit it faults chaos sim upgrade
for suite in "$@"; do
    case $suite in
        unit | it | faults | chaos | sim | upgrade) ;;
        -h | --help) usage; exit 0 ;;
        *) usage >&2; exit 2 ;;
    esac
done

cd "$(dirname "$(readlink -f "$0")")/.." || exit 1
failed=
export TENURE_LONG=1
if [ -z "${TENURE_TEST_BINARY:-}" ]; then
    cargo build-checks --locked || exit 1
    TENURE_TEST_BINARY=$(readlink -f "${CARGO_TARGET_DIR:-target}/checks/tenure")
    export TENURE_TEST_BINARY
fi

run() {
    .ci/run-tests.sh "$@" || failed="$failed $suite"
}

run_simulation() {
    cargo sim --locked -- --include-ignored --nocapture --test-threads 1 "$@" || failed="$failed $suite"
}

# run_slow_and_long FOLDER CARGO-OPTION...: the slow tests, and the modules whose own file calls `size_for_run` or
# `short_or_long`. A module's path begins below its crate's folder.
run_slow_and_long() {
    local modules
    mapfile -t modules < <(grep -rlE 'size_for_run|short_or_long' "$1" |
        sed -E 's#^(src/server/[a-z]+|tests/it)/##; s|(/mod)?\.rs$|/|; s|/|::|g')
    run --marked slow --no-fail-fast "${@:2}" -- "${modules[@]:?no modules were found}" --skip ::measure_
}

for suite in "$@"; do
    case $suite in
        unit) run_slow_and_long src/server --lib ;;
        it) run_slow_and_long tests/it --test it ;;
        # The tests that are skipped by name are started by another test, or belong to other steps.
        faults) run --no-fail-fast --test faults -- --include-ignored --skip decoders_in_this_process ;;
        chaos) run --no-fail-fast --test chaos -- --include-ignored --skip upgrade:: --skip go_client:: \
            --skip failover::writes_resume_ --skip failover::leadership_transfer_is_fast ;;
        upgrade) run --no-fail-fast --test chaos -- --include-ignored upgrade:: ;;
        sim)
            # Each simulation uses all cores for its time.
            run_simulation --skip replay::
            # The replay of a long form would take a quarter of an hour.
            seed=$((RANDOM * 32768 + RANDOM))
            TENURE_LONG=0 TENURE_SIM_SEEDS=${TENURE_SIM_SEEDS:-$seed..$((seed + 1))} run_simulation replay::
            ;;
    esac
done
[ -z "$failed" ] || { echo "test-long: failed:$failed" >&2; exit 1; }
