//! The durable record of a service's rollouts, and what follows from it together with the registered instances.
//!
//! Invariants: the record has no configuration values, nor a hash of them. It is stored, and instances of the last
//! release discard all of it if it has an outcome that they do not know. This module must not know the store, a
//! clock, or what an instance does next.

use super::status::{Peer, ProcessId, State};
use super::version::Change;
use serde::{Deserialize, Serialize};

/// How many good changes, passed attempts and failed attempts are kept, each. It bounds the record in a large fleet.
const KEPT_MAX: usize = 16;
/// The source of a failure that the record lacks, and of a file that was there before the command.
const UNKNOWN_SOURCE: u32 = 0;
/// This text and the next are part of the stored format: they stand for outcomes that it has no name for.
const VANISHED: &str = "the instance has vanished";
/// How the reason begins if an instance was stopped before its program had settled.
pub(super) const STOPPED: &str = "it was stopped while";
/// With this much doubt, new instances leave a change alone too. A stop counts 1, and a vanished instance all of it.
const HALTING_DOUBT: u32 = 3;
/// After this many failures of the last good version, a new instance prefers even a change that has failed.
const GOOD_FAILURES_MAX: usize = 2;

/// A change that an instance takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Candidate {
    #[serde(flatten)]
    pub(super) change: Change,
    /// Whether the instance has worked with this source before, so that only the keys can be at fault.
    pub(super) is_source_proven: bool,
    /// Once a delete is compacted, only this tells the version from the one before it. Stored records of 0.6.0 lack it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_count: Option<usize>,
}

impl Candidate {
    /// Whether what has happened with this one says anything about the other.
    fn is_like(self, other: Self) -> bool {
        let is_same_source = [other.change.source, UNKNOWN_SOURCE].contains(&self.change.source);
        let has_other_keys = self.key_count.zip(other.key_count).is_some_and(|(own, other)| own != other);
        self.change.revision == other.change.revision
            && !(is_same_source && has_other_keys)
            && (is_same_source || self.is_source_proven && other.is_source_proven)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "outcome", content = "why")]
pub(super) enum Outcome {
    Trying,
    Passed,
    /// It never became healthy, or was stopped first.
    Failed(String),
    /// It passed, and broke down later.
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

    pub(super) fn was_stopped(&self) -> bool {
        matches!(&self.outcome, Outcome::Failed(why) if why.starts_with(STOPPED))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// For each source, the last change that reached all instances. A later failure in `attempts` withdraws that
    /// evidence. In both lists, the newest is last.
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
        let former = self.find_good(change.source);
        if former.is_none_or(|good| good.revision < change.revision) {
            self.good.retain(|good| good.source != change.source);
            self.good.push(change);
            // The former change did reach all instances, whatever became of it later.
            self.attempts.retain(|own| !own.has_failed() || Some(own.candidate.change) != former);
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

/// Why an attempt has not passed. The order counts: the strongest evidence is first, and what follows `Died` is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// The program failed before it had settled. The cause may be this host, and not the change.
    Caught,
    Died,
    /// The change may have exhausted the memory, or a host may have failed.
    Vanished,
    /// A liveness probe stops a program in the same way as a deploy.
    Stopped,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) instance: String,
    pub(super) candidate: Candidate,
    pub(super) why: String,
    pub(super) cause: Cause,
}

/// The record and the instances at one revision.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct View {
    pub(super) record: Record,
    pub(super) peers: Vec<Peer>,
}

impl View {
    pub(super) fn find_peer(&self, process: ProcessId) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.process == process)
    }

    /// Records a change as good, and closes the attempts whose instances have not come back by now.
    pub(super) fn finish_rollout(&mut self, change: Change) {
        let is_open = |attempt: &&Attempt| attempt.outcome == Outcome::Trying && self.has_vanished(attempt);
        for attempt in Vec::from_iter(self.record.attempts.iter().filter(is_open).cloned()) {
            self.record.add(Attempt { outcome: Outcome::Died(VANISHED.to_owned()), ..attempt });
        }
        self.record.set_good(change);
    }

    /// Forgets the failures of a change that has worked for a long time. A change that has never reached all instances
    /// keeps those that are evidence.
    pub(super) fn forget_failures(&mut self, change: Change) {
        let mut attempts = self.record.attempts.clone();
        attempts.retain(|attempt| {
            let is_over = self.has_vanished(attempt) || (attempt.has_failed() && self.record.is_good(change));
            attempt.candidate.change != change || !is_over
        });
        self.record.attempts = attempts;
    }

    /// Whether the attempt's instance is gone. This is not stored at once, because it may only be cut off.
    fn has_vanished(&self, attempt: &Attempt) -> bool {
        match &attempt.outcome {
            Outcome::Trying | Outcome::Passed => self.find_peer(attempt.process).is_none(),
            Outcome::Failed(why) | Outcome::Died(why) => why == VANISHED,
        }
    }

    /// The newest is last.
    pub(super) fn list_failures(&self) -> impl DoubleEndedIterator<Item = Failure> {
        let recorded = self.record.attempts.iter().filter_map(|attempt| {
            let (why, cause) = match &attempt.outcome {
                _ if self.has_vanished(attempt) => (VANISHED, Cause::Vanished),
                Outcome::Failed(why) if attempt.was_stopped() => (why.as_str(), Cause::Stopped),
                Outcome::Failed(why) => (why.as_str(), Cause::Caught),
                Outcome::Died(why) => (why.as_str(), Cause::Died),
                Outcome::Trying | Outcome::Passed => return None,
            };
            Some(Failure {
                instance: attempt.instance.clone(),
                candidate: attempt.candidate,
                why: why.to_owned(),
                cause,
            })
        });
        // An instance's writes to the record may be refused, and a restore takes attempts away.
        let unrecorded = self.peers.iter().filter_map(|peer| {
            let (revision, why) = peer.status.find_own_failure()?;
            let mut own = self.record.attempts.iter().filter(|own| own.process == peer.process);
            if own.any(|own| own.candidate.change.revision == revision) {
                return None;
            }
            let change = Change { revision, source: UNKNOWN_SOURCE };
            let candidate = Candidate { change, is_source_proven: true, key_count: None };
            Some(Failure { instance: peer.name.clone(), candidate, why, cause: Cause::Caught })
        });
        recorded.chain(unrecorded)
    }

    /// Returns the failures that keep further instances from a change.
    fn list_obstacles(&self, candidate: Candidate) -> impl Iterator<Item = Failure> {
        self.list_failures().filter(move |failure| {
            let may_be_local = matches!(failure.cause, Cause::Caught | Cause::Stopped);
            failure.candidate.is_like(candidate) && !(may_be_local && self.is_proven(candidate))
        })
    }

    /// Returns why no further instance should take a change, if there is a reason.
    pub(super) fn find_failure(&self, candidate: Candidate) -> Option<Failure> {
        self.list_obstacles(candidate).min_by_key(|failure| failure.cause)
    }

    /// Adds up the attempts that ended without a result. Returns `None` if there is evidence against the change.
    pub(super) fn measure_doubt(&self, candidate: Candidate) -> Option<u32> {
        let weigh = |failure: Failure| match failure.cause {
            Cause::Caught | Cause::Died => None,
            Cause::Vanished => Some(HALTING_DOUBT),
            Cause::Stopped => Some(1),
        };
        self.list_obstacles(candidate).map(weigh).sum()
    }

    /// Whether even a new instance, which has nothing to lose, leaves the change alone.
    pub(super) fn is_halted(&self, candidate: Candidate) -> bool {
        self.measure_doubt(candidate).is_none_or(|doubt| doubt >= HALTING_DOUBT)
    }

    /// Whether a further failure of the last good version would tell the others anything. If a database fails, the
    /// whole fleet must not compete for the record.
    pub(super) fn needs_failure_of_good(&self, change: Change) -> bool {
        let known = self.list_failures().rev().take_while(|failure| failure.candidate.change == change).count();
        self.record.is_good(change) && known < GOOD_FAILURES_MAX
    }

    /// Whether a healthy instance runs the change, and has passed its check with it.
    fn is_proven(&self, candidate: Candidate) -> bool {
        let has_passed = |process| {
            let mut own = self.record.attempts.iter().filter(|attempt| attempt.process == process);
            own.any(|attempt| attempt.outcome == Outcome::Passed && attempt.candidate.is_like(candidate))
        };
        let mut running = self.peers.iter().filter(|peer| peer.status.is_current_at(candidate.change.revision));
        running.any(|peer| has_passed(peer.process) || self.record.is_good(candidate.change))
    }

    /// Counts the other instances that do not serve, or are about to stop.
    pub(super) fn count_others_down(&self, own: ProcessId) -> u64 {
        let is_trying = |peer: &Peer| {
            let mut attempts = self.record.attempts.iter();
            attempts.any(|attempt| attempt.process == peer.process && attempt.outcome == Outcome::Trying)
        };
        let others = self.peers.iter().filter(|peer| peer.process != own);
        others.filter(|peer| !peer.status.is_serving() || is_trying(peer)).count() as u64
    }

    /// Counts the other instances that are trying a change.
    pub(super) fn count_other_attempts(&self, candidate: Candidate, own: ProcessId) -> u64 {
        let is_running = |attempt: &&Attempt| attempt.outcome == Outcome::Trying && !self.has_vanished(attempt);
        let others = self.record.attempts.iter().filter(is_running).filter(|attempt| attempt.process != own);
        others.filter(|attempt| attempt.candidate.is_like(candidate)).count() as u64
    }

    /// Like `count_other_attempts`, but only for a change which has failed, and has not worked anywhere since.
    pub(super) fn count_other_retries(&self, candidate: Candidate, own: ProcessId) -> u64 {
        let is_bad = self.find_failure(candidate).is_some() && !self.is_proven(candidate);
        if is_bad { self.count_other_attempts(candidate, own) } else { 0 }
    }

    /// Whether a change has reached all instances. The record alone does not show it, because a restore brings back an
    /// old one. The instances that have yet to follow the restore then report a divergence.
    pub(super) fn is_rolled_out(&self, change: Change) -> bool {
        let agrees = |Peer { status, .. }: &Peer| status.change == change || status.divergence.is_none();
        self.record.is_good(change) && self.peers.iter().all(agrees)
    }

    /// Whether every instance that is going to take a change has it. One may not have noticed the change yet.
    pub(super) fn has_reached_all(&self, change: Change) -> bool {
        self.peers.iter().all(|Peer { status, .. }| {
            let has_other_source = status.change.source != change.source;
            matches!(status.state, State::Starting | State::FellBack)
                || status.is_current_at(if has_other_source { None } else { change.revision })
        })
    }

    /// Returns the revision that an instance with this source can fall back to.
    pub(super) fn find_good_revision(&self, source: u32) -> Option<i64> {
        // The record may lack it, because writes to it were refused or a restore has replaced it.
        let held = || self.peers.iter().find(|peer| matches!(peer.status.state, State::Held | State::FellBack));
        self.record.find_good(source).or_else(|| Some(held()?.status.change))?.revision
    }

    /// Whether a new instance should start with the `earlier` version. It is down anyway, so with `has_room` it tries
    /// the newest without a turn. Otherwise instances that restart all the time would keep the others from taking a
    /// fix.
    pub(super) fn should_start_with(&self, earlier: Change, newest: Candidate, has_room: bool) -> bool {
        let since_newest = self.list_failures().rev().take_while(|failure| !failure.candidate.is_like(newest));
        let own_failures = Vec::from_iter(since_newest.filter(|failure| failure.candidate.change == earlier));
        if self.record.is_good(newest.change) {
            return false;
        }
        if self.is_halted(newest) {
            return own_failures.len() < GOOD_FAILURES_MAX;
        }
        let is_withdrawn = own_failures.iter().any(|failure| failure.cause <= Cause::Died);
        let is_behind = |peer: &Peer| peer.status.is_serving() && peer.status.change == earlier;
        !has_room && !is_withdrawn && (self.peers.iter().any(is_behind) || self.find_failure(newest).is_some())
    }
}
