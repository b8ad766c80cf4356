//! Positive controls: each planted bug must be caught by the check that is meant to catch it.

use super::harness::*;
use super::{crash, damage, faults};
use crate::mutant::PlantedBug;

const LOST_ACK_MESSAGE: &str = "acknowledged up to record";

fn assert_caught(outcome: Result<(), String>, expected: &str) {
    let problem = outcome.expect_err("the planted bug was not noticed");
    assert!(problem.contains(expected), "noticed for another reason: {problem}");
}

#[test]
fn a_missing_sync_of_entries_is_caught() {
    assert_caught(
        crash::check_crash_at_every_operation(&mixed_calls(), 2, Some(PlantedBug::NoFsyncOnAppend)),
        LOST_ACK_MESSAGE,
    );
}

#[test]
fn a_missing_sync_of_a_vote_is_caught() {
    assert_caught(
        crash::check_crash_at_every_operation(&mixed_calls(), 2, Some(PlantedBug::NoFsyncOnVote)),
        LOST_ACK_MESSAGE,
    );
}

#[test]
fn an_ignored_sync_error_is_caught() {
    let outcome = faults::check_fault_at_every_operation(Some(PlantedBug::FsyncErrorIgnored));
    assert_caught(outcome, "Eio: fatal was called 0 times");
}

#[test]
fn silent_truncation_of_damage_is_caught() {
    assert_caught(damage::check_bit_flip_at_every_byte(Some(PlantedBug::DamagedMiddleCut)), "was flipped and");
}
