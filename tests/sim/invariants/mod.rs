//! The invariants that must hold in every run, one per file. Those with their own type are checked during the run, and
//! the others at the end, from the ledger. Each returns a description of what is wrong.

mod counters;
mod election;
mod freshness;
mod hashes;
mod history;
mod leases;
mod locks;
mod log_matching;
mod replay;
mod revisions;
mod state_machine;
mod watch;
mod writes;

pub(crate) use election::ElectionSafety;
pub(crate) use hashes::find_state_mismatch;
pub(crate) use locks::FENCED_PREFIX;
pub(crate) use log_matching::LogMatching;
pub(crate) use revisions::MemberRevisions;
pub(crate) use state_machine::StateMachineSafety;

use super::ledger::Records;
use replay::Replay;

/// Checks a finished run, and returns its violations.
pub(crate) fn check_finished_run(book: &Records) -> Vec<String> {
    let replay = Replay::from_records(book);
    let mut found = Vec::new();
    found.extend(replay.find_revision_gaps());
    found.extend(writes::check(book, &replay));
    found.extend(counters::check(book, &replay));
    found.extend(freshness::check(book, &replay));
    found.extend(watch::check(book, &replay));
    found.extend(leases::check(book));
    found.extend(history::check(book, &replay));
    found.extend(locks::check(book, &replay));
    found
}
