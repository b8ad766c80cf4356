#!/usr/bin/env bash
# Runs the tests marked as slow or heavy, and the long form of every campaign and random test.
set -uo pipefail

usage() {
    cat <<'HELP'
usage: scripts/test-long.sh [unit|it|faults|chaos|sim|upgrade]...

Runs the slow tests and the long forms of these suites, or of all six. A failing suite does not stop the others.

  TENURE_RELEASED   released binaries to upgrade a cluster from, separated by colons. scripts/released-binaries.sh
                    provides them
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
# Each long test keeps one core busy.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(getconf _NPROCESSORS_ONLN)}

run() {
    TENURE_LONG=1 .ci/run-tests.sh --no-fail-fast "$@" || failed="$failed $suite"
}

# The tests skipped by name are not ignored for being slow. They measure, record, need Go or a planted bug, or are
# started by another test.
for suite in "$@"; do
    case $suite in
        unit) run --lib -- --include-ignored --skip machine::tests::cost::of_ --skip ::speed:: \
            --skip a_long_flood --skip ::isolated_closed_engine --skip released::record:: ;;
        it)
            run --test it -- --ignored --skip released::record:: --skip ::measure_ --skip as_in_helm --skip behind_nginx \
                --skip damaged_namespace_is_named
            # Only the modules that read their size from `settings` have a long form.
            mapfile -t modules < <(grep -rlE 'settings::.*(size|short_or_long)' tests/it |
                sed -E 's|^tests/it/||; s|(/mod)?\.rs$|/|; s|/|::|g')
            run --test it -- "${modules[@]:?no modules were found}"
            ;;
        faults) run --test faults -- --include-ignored --skip decoders_in_this_process ;;
        chaos) run --test chaos -- --include-ignored --skip upgrade:: --skip go_client:: ;;
        sim) run --test sim -- --include-ignored ;;
        upgrade) run --test chaos -- --include-ignored upgrade:: ;;
    esac
done
[ -z "$failed" ] || { echo "test-long: failed:$failed" >&2; exit 1; }
