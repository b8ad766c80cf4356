#!/bin/sh
# Positive controls: with the feature planted-bugs, the server has known bugs that TENURE_MUTANT selects,
# and the tests must catch each one.
# A bug that survives, or a control that did not run, fails the script.
# Needs root for the power cuts and strace for the failing syncs.
set -eu
cd "$(dirname "$0")/../.."
export TENURE_LONG=1 TENURE_FAULTS_REQUIRED=1 TENURE_FAULT_CUTS=15 RUST_BACKTRACE=0 RUST_TEST_THREADS=2
log=$(mktemp)
trap 'rm -f "$log"' EXIT
cargo build-checks --quiet
TENURE_TEST_BINARY=$(readlink -f "${CARGO_TARGET_DIR:-target}/checks/tenure")
export TENURE_TEST_BINARY

# run BUG CARGO-ARGUMENTS…: with that bug planted; "" is none.
run() {
    bug=$1
    shift
    env TENURE_MUTANT="$bug" cargo --quiet "$@" >"$log" 2>&1
}

# run_unit BUG TEST: the unit tests need a build of their own with the bugs.
run_unit() {
    run "$1" test --config build.incremental=true --lib --features=tenure-node/planted-bugs -- --include-ignored "$2"
}

fail() {
    tail -n 40 "$log"
    echo "mutants: $*" >&2
    exit 1
}

# Bugs planted inside unit tests, which demand that their own check finds them.
planted() {
    run_unit "" "$1" || fail "$1 failed"
    grep -q "test result: ok. $2 passed" "$log" || fail "$1 did not run $2 controls"
    echo "caught in process: $1"
}

# caught BUG TEST [TEST-PROGRAM]
# Bugs planted in the real binary: the test passes without, and fails with, for a broken promise.
caught() {
    run "" test --test "${3:-faults}" -- --include-ignored "$2" || fail "$2 fails without any planted bug"
    grep -q 'test result: ok. [1-9]' "$log" || fail "$2 did not run"
    if run "$1" test --test "${3:-faults}" -- --include-ignored "$2"; then fail "$1 survived $2"; fi
    grep -q VIOLATION "$log" || fail "$1 failed $2 for another reason"
    echo "caught: $1 by $2"
}

# Bugs planted in what unit tests drive: the test passes without, and fails with, for a broken promise.
caught_by_unit() {
    run_unit "" "$2" || fail "$2 fails without any planted bug"
    grep -q 'test result: ok. 1 passed' "$log" || fail "$2 is not one test"
    if run_unit "$1" "$2"; then fail "$1 survived $2"; fi
    grep -q VIOLATION "$log" || fail "$1 failed $2 for another reason"
    echo "caught: $1 by $2"
}

# simulated BUG [VIOLATION [TEST]]
# Bugs planted in simulated members: found within the first seeds. How it fares without any is the
# simulation's own test.
simulated() {
    if run "$1" sim "${3:-seeds_keep_every_invariant}"; then fail "$1 survived the simulation"; fi
    grep -Eq "VIOLATION (${2:-})" "$log" || fail "$1 failed the simulation for another reason than ${2:-a violation}"
    echo "caught: $1 by the simulation${2:+ ($2)}, $(grep -o 'in seeds .*' "$log")"
}

# This test needs a bug to damage a namespace.
run "" test --test it -- --ignored damaged_namespace_is_named || fail "the damaged namespace is not repaired"
grep -q 'test result: ok. 1 passed' "$log" || fail "the test of a damaged namespace did not run"
planted wal::tests::mutants:: 4
planted tests::order::apply_waits_for_the_log_on_this_disk 1
planted tests::order::publication_waits_for_the_log_on_this_disk 1
caught NoFsyncOnAppend powercut::
caught ValueFileNotSynced powercut::
caught FsyncErrorIgnored disk::a_failed_sync_ends_the_process
caught DamagedMiddleCut damage::damage_in_the_middle
caught RelayForgetsNamespace groups::relay:: it
caught RelayAdmitsAnybody groups::auth:: it
caught_by_unit FormerLeaderExpires former_leader_cannot_expire_or_shorten_leases
caught_by_unit TermBeginsUnasked first_entry_of_a_term_waits_for_a_quorum_of_clocks
caught_by_unit ClaimNotConfirmed waiter_on_a_stale_member_is_not_reported_as_holder
caught_by_unit AppliesToNeighbour each_namespace_behaves_like_a_standalone_store
caught_by_unit ValueFileNotSynced power_cut_after_any_operation_leaves_whole_snapshots
caught_by_unit ValueFileRemovedEarly power_cut_after_any_operation_leaves_whole_snapshots
export TENURE_SIM_SEEDS=1..40
simulated BlankReplicaKeepsNumber 'replica number' groups_keep_every_invariant
simulated RightsAnsweredEarly rights groups_keep_every_invariant
simulated FrozenAcceptsWrites 'two places' moves_keep_every_invariant
simulated CopyOpensEarly 'two places' moves_keep_every_invariant
# The small cluster finds these sooner.
export TENURE_LONG=0
simulated WipedMemberKeepsId 'old id' autopilot_keeps_every_invariant
simulated ReplicaRemovedEarly tolerance autopilot_keeps_every_invariant
simulated NewcomerVotesFirst 'newcomer|healing' autopilot_keeps_every_invariant
simulated LeaderIgnoresBrokenLinks liveness autopilot_keeps_every_invariant
simulated LeaderSentToStartingMember 'early leader' autopilot_keeps_every_invariant
export TENURE_LONG=1
# A run stops at the first violation, so a wide range costs time only if a bug is hard to find.
export TENURE_SIM_SEEDS=1..400
# A stale read can show in `default`, in a claim that it confirms, or in the counter of another namespace.
stale='freshness|locks|namespaces: the counter'
simulated BackupSplicesHistories 'restorable|alarm|healing' backups_restore
simulated BackupHidesStalledGroup restorable backups_restore
simulated BackupUploadsPlainText 'plain text' backups_restore
simulated BackupMissesLeaderWithoutLocation alarm backups_restore
simulated BackupForgetsMove 'restorable|alarm|healing' backups_restore
# A wrong byte can also fail a transaction's comparison on one member, whose state then differs.
simulated RepairTrustsDamagedBlock 'wrong byte|a member does not start|state machine safety' damage_is_repaired
simulated RepairGivesUpEarly 'lost value' damage_is_repaired
simulated VoteIgnoresLostEntries 'state machine safety|a panic|ended itself|election' log_heals
simulated LocalReads "$stale"
simulated LeaseReadsOnWallClock "$stale"
simulated AppliedAheadOfData freshness
simulated AppliesToNeighbour namespaces
simulated AckBeforeQuorum
simulated WatchResumesTwice watch
simulated WatchSkipsCompacted watch
simulated WatchSplitsRevision watch
simulated BookmarkAhead watch
# What is done twice shows in what was written as well as in a count.
simulated RequestIdForgotten 'exactly once|writes'
simulated NewLeaderCutsLeases leases
simulated KeepAliveWithoutQuorum leases
simulated SnapshotForgetsRequests
simulated SnapshotForgetsLeases
simulated ValueFileNotSynced
export TENURE_SIM_FAULTS=Late
simulated LateAnswersConfirm "$stale"
# One in some twenty.
export TENURE_SIM_FAULTS=WallStep
simulated StepsAgeRequests 'exactly once|writes'
echo "mutants: none survived"
