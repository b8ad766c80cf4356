//! The durable record of a service's rollouts, and what follows from it together with the registered instances.
//!
//! Invariant: the record has no configuration values, nor a hash of them. This module must not know the store, a clock,
//! or what an instance does next.

use super::status::{Peer, ProcessId, State};
use serde::{Deserialize, Serialize};

/// How many good changes, passed attempts and failed attempts are kept, each. It bounds the record in a large fleet.
const KEPT_MAX: usize = 16;
/// The source of an instance of 0.5.0, and of a file that was there before the command.
const UNKNOWN_SOURCE: u32 = 0;
const VANISHED: &str = "the instance has vanished";

/// How the instances know a version without its values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::commands) struct Change {
    /// The last revision that changed one of its keys.
    pub(in crate::commands) revision: Option<i64>,
    /// A hash of the template or of the prefixes, which need not be the same on all instances.
    pub(in crate::commands) source: u32,
}

/// A change that an instance takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Candidate {
    #[serde(flatten)]
    pub(super) change: Change,
    /// Whether the instance has worked with this source before, so that only the keys can be at fault.
    pub(super) is_source_proven: bool,
}

impl Candidate {
    /// Whether what has happened with this one says anything about the other.
    fn is_like(self, other: Self) -> bool {
        let is_same_source = [other.change.source, UNKNOWN_SOURCE].contains(&self.change.source);
        self.change.revision == other.change.revision
            && (is_same_source || self.is_source_proven && other.is_source_proven)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "outcome", content = "why")]
pub(super) enum Outcome {
    Trying,
    Passed,
    /// It never became healthy.
    Failed(String),
    /// It passed, and broke down before the rollout was over.
    Died(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Attempt {
    pub(super) instance: String,
    pub(super) process: ProcessId,
    #[serde(flatten)]
    pub(super) candidate: Candidate,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

impl Attempt {
    pub(super) fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Failed(_) | Outcome::Died(_))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// For each source, the last change that reached all instances. The newest is last, as in `attempts`.
    good: Vec<Change>,
    pub(super) attempts: Vec<Attempt>,
}

impl Record {
    pub(super) fn find_good(&self, source: u32) -> Option<Change> {
        self.good.iter().copied().find(|good| good.source == source)
    }

    pub(super) fn is_good(&self, change: Change) -> bool {
        self.good.contains(&change)
    }

    /// Adds an attempt. While an instance tries a change again, its earlier failure still counts.
    pub(super) fn add(&mut self, new: Attempt) {
        let is_replaced = |old: &Attempt| {
            let is_same_change = old.candidate.change == new.candidate.change;
            old.process == new.process && (!old.has_failed() || is_same_change && new.outcome != Outcome::Trying)
        };
        if !self.attempts.contains(&new) {
            self.attempts.retain(|old| !is_replaced(old));
            self.attempts.push(new);
        }
        for is_of_kind in [Attempt::has_failed, |attempt: &Attempt| attempt.outcome == Outcome::Passed] {
            let excess = self.attempts.iter().filter(|attempt| is_of_kind(attempt)).count().saturating_sub(KEPT_MAX);
            self.attempts.extract_if(.., |attempt| is_of_kind(attempt)).take(excess).for_each(drop);
        }
    }

    /// Ends the rollout of a change. The failures of other changes stay, for whoever asks what became of those.
    fn set_good(&mut self, change: Change) {
        // Never lower the good revision. A new instance reports an older one if compaction hides the latest delete.
        if self.find_good(change.source).is_none_or(|good| good.revision < change.revision) {
            self.good.retain(|good| good.source != change.source);
            self.good.push(change);
            // These keys work, so an earlier template was at fault.
            self.attempts.retain(|own| !own.has_failed() || own.candidate.change.revision != change.revision);
            self.good.drain(..self.good.len().saturating_sub(KEPT_MAX));
        }
        self.attempts.retain(|attempt| {
            let tried = attempt.candidate.change;
            let is_over = attempt.outcome == Outcome::Passed && tried.revision <= change.revision;
            !(is_over || attempt.has_failed() && tried == change)
        });
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) instance: String,
    pub(super) candidate: Candidate,
    pub(super) why: String,
    pub(super) has_vanished: bool,
    /// Whether the instance has caught the fault in time. Such a fault may be the instance's own.
    was_caught: bool,
}

/// The record and the instances at one revision.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct View {
    pub(super) record: Record,
    pub(super) peers: Vec<Peer>,
}

impl View {
    pub(super) fn find_peer(&self, process: ProcessId) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.process == Some(process))
    }

    /// Records a change as good, and closes the attempts whose instances have not come back by now.
    pub(super) fn finish_rollout(&mut self, change: Change) {
        let is_gone = |attempt: &Attempt| self.peers.iter().all(|peer| peer.process != Some(attempt.process));
        let vanished =
            self.record.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Trying && is_gone(attempt));
        for attempt in Vec::from_iter(vanished.cloned()) {
            self.record.add(Attempt { outcome: Outcome::Died(VANISHED.to_owned()), ..attempt });
        }
        self.record.set_good(change);
    }

    /// A vanished attempt is not written down as failed at once, because its instance may only be cut off.
    pub(super) fn list_failures(&self) -> impl Iterator<Item = Failure> {
        let recorded = self.record.attempts.iter().filter_map(|Attempt { instance, process, candidate, outcome }| {
            let (why, was_caught) = match (outcome, self.find_peer(*process)) {
                (Outcome::Failed(why), _) => (why.as_str(), true),
                _ if self.record.is_good(candidate.change) => return None,
                (Outcome::Died(why), _) => (why.as_str(), false),
                (_, None) => (VANISHED, false),
                _ => return None,
            };
            Some(Failure {
                instance: instance.clone(),
                candidate: *candidate,
                why: why.to_owned(),
                has_vanished: why == VANISHED,
                was_caught,
            })
        });
        // 0.5.0 keeps no record, and neither does an instance whose writes to it are refused.
        let has_attempt = |peer: &Peer| self.record.attempts.iter().any(|own| Some(own.process) == peer.process);
        let unrecorded = self.peers.iter().filter(move |peer| !has_attempt(peer)).filter_map(|peer| {
            let (revision, why) = peer.status.find_own_failure()?;
            let candidate = Candidate { change: Change { revision, source: UNKNOWN_SOURCE }, is_source_proven: true };
            Some(Failure { instance: peer.name.clone(), candidate, why, has_vanished: false, was_caught: true })
        });
        recorded.chain(unrecorded)
    }

    /// Returns why no further instance should take a change, if there is a reason.
    pub(super) fn find_failure(&self, candidate: Candidate) -> Option<Failure> {
        let mut failures = self.list_failures().filter(|failure| failure.candidate.is_like(candidate));
        failures.find(|failure| !failure.was_caught || !self.is_proven(candidate))
    }

    /// Whether a healthy instance runs the change, and has passed its check with it.
    fn is_proven(&self, candidate: Candidate) -> bool {
        let has_passed = |process| {
            let mut own = self.record.attempts.iter().filter(|attempt| attempt.process == process);
            own.any(|attempt| attempt.outcome == Outcome::Passed && attempt.candidate.is_like(candidate))
        };
        let mut running = self.peers.iter().filter(|peer| peer.status.is_current_at(candidate.change.revision));
        running.any(|peer| peer.process.is_none_or(has_passed) || self.record.is_good(candidate.change))
    }

    /// Counts the other instances that do not serve, or are about to stop.
    pub(super) fn count_others_down(&self, own: ProcessId) -> u64 {
        let is_trying = |peer: &Peer| {
            let mut attempts = self.record.attempts.iter();
            attempts.any(|attempt| Some(attempt.process) == peer.process && attempt.outcome == Outcome::Trying)
        };
        let others = self.peers.iter().filter(|peer| peer.process != Some(own));
        others.filter(|peer| !peer.status.is_serving() || is_trying(peer)).count() as u64
    }

    /// Counts the other instances that are trying a change which has failed, and has not worked anywhere since.
    pub(super) fn count_other_retries(&self, candidate: Candidate, own: ProcessId) -> u64 {
        let is_retry = |attempt: &&Attempt| {
            let is_other = attempt.process != own && self.find_peer(attempt.process).is_some();
            is_other && attempt.outcome == Outcome::Trying && attempt.candidate.is_like(candidate)
        };
        let is_bad = self.find_failure(candidate).is_some() && !self.is_proven(candidate);
        if is_bad { self.record.attempts.iter().filter(is_retry).count() as u64 } else { 0 }
    }

    /// Whether every instance that is going to take a change has it. One may not have noticed the change yet.
    pub(super) fn has_reached_all(&self, change: Change) -> bool {
        self.peers.iter().all(|Peer { status, process, .. }| {
            let has_other_source = process.is_some() && status.change.source != change.source;
            matches!(status.state, State::Starting | State::FellBack)
                || status.is_current_at(if has_other_source { None } else { change.revision })
        })
    }

    /// Returns the revision that an instance with this source can fall back to.
    pub(super) fn find_good_revision(&self, source: u32) -> Option<i64> {
        // An earlier release keeps no record.
        let held = || self.peers.iter().find(|peer| matches!(peer.status.state, State::Held | State::FellBack));
        self.record.find_good(source).or_else(|| Some(held()?.status.change))?.revision
    }

    /// Whether a new instance should start with `earlier`, because `change` has failed or is still rolling out.
    pub(super) fn should_start_with(&self, earlier: Change, change: Change) -> bool {
        let is_behind = |peer: &Peer| peer.status.is_serving() && peer.status.change == earlier;
        !self.record.is_good(change)
            && (self.find_failure(Candidate { change, is_source_proven: true }).is_some()
                || self.peers.iter().any(is_behind))
    }
}
