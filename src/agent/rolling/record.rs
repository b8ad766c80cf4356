//! The durable record of a service's rollouts, and what follows from it together with the registered instances.
//!
//! Invariants: the record has no configuration values, nor a hash of them. It is stored, and instances of the last
//! release discard all of it if it has an outcome that they do not know. This module must not know the store, a
//! clock, or what an instance does next.

use super::status::{Peer, ProcessId, State};
use super::tries::Tries;
use super::version::Change;
use serde::{Deserialize, Serialize};

/// The record keeps this many good changes, and the results of this many others.
const KEPT_MAX: usize = 16;
/// The source of a failure that the record lacks, and of a file that was there before the command.
const UNKNOWN_SOURCE: u32 = 0;
/// These two texts are part of the stored format. A stored failure with such a reason is an interrupted try.
const VANISHED: &str = "the instance has vanished";
const STOPPED: &str = "it was stopped while";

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
    /// Stored records of 0.7.0 have another name for a failure after the program had settled.
    #[serde(alias = "died")]
    Failed(String),
}

impl Outcome {
    pub(super) fn stopped_while(state: &str) -> Self {
        Self::Failed(format!("{STOPPED} {state}"))
    }

    fn to_standing(&self) -> Standing {
        match self {
            Self::Trying => Standing::Untried,
            Self::Passed => Standing::Proven,
            Self::Failed(_) => Standing::Failed,
        }
    }

    /// Returns why the turn has ended, if it has ended without a result.
    fn find_interruption(&self) -> Option<&str> {
        match self {
            Self::Failed(why) if why.starts_with(STOPPED) || why == VANISHED => Some(why),
            _ => None,
        }
    }
}

/// Whether a change is known to work. It follows from the results of turns and health checks, and never from a timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has no result, or has lost a try since its last pass.
    Untried,
    /// The change's last result is a pass.
    Proven,
    /// Its last result is a failure, or it has no try left.
    Failed,
}

/// A turn that is going on, or a result.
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
    fn is_turn(&self) -> bool {
        self.outcome == Outcome::Trying
    }

    fn has_failed(&self) -> bool {
        self.outcome.to_standing() == Standing::Failed
    }
}

/// The result that keeps the instances which serve from a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Halt {
    pub(super) instance: String,
    pub(super) process: ProcessId,
    pub(super) candidate: Candidate,
    pub(super) why: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// For each source, the last change that reached all instances. In both lists, the newest is last.
    good: Vec<Change>,
    /// The turns that are going on, and the last result of each change.
    pub(super) attempts: Vec<Attempt>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tries: Vec<Tries>,
}

impl Record {
    pub(super) fn is_good(&self, change: Change) -> bool {
        self.good.contains(&change)
    }

    pub(super) fn has_turn(&self, process: ProcessId, candidate: Candidate) -> bool {
        self.find_turn(process, candidate).is_some()
    }

    pub(super) fn end_turn(&mut self, process: ProcessId) {
        self.attempts.retain(|attempt| !attempt.is_turn() || attempt.process != process);
    }

    pub(super) fn is_holder(&self, process: ProcessId) -> bool {
        self.tries.iter().flat_map(|tries| &tries.holders).any(|holder| holder.process == process)
    }

    /// Records that an instance has no change other than `kept`, so its death says nothing about those.
    pub(super) fn release_holder(&mut self, process: ProcessId, kept: Option<Candidate>) {
        let others = self.tries.iter_mut().filter(|tries| !kept.is_some_and(|kept| tries.candidate.is_like(kept)));
        others.for_each(|tries| tries.release(process));
    }

    fn find_or_add_tries(&mut self, candidate: Candidate) -> &mut Tries {
        let at = self.tries.iter().position(|tries| tries.candidate.is_like(candidate)).unwrap_or_else(|| {
            self.tries.drain(..self.tries.len().saturating_sub(KEPT_MAX - 1));
            self.tries.push(Tries::new(candidate));
            self.tries.len() - 1
        });
        &mut self.tries[at]
    }

    /// Ends a try that has no result, and takes the change's pass back. `ended` has the reason as its failure.
    fn lose_try(&mut self, ended: Attempt, at_once: u64) {
        let Attempt { process, candidate, .. } = ended;
        let is_over = |it: &Attempt| it.candidate.is_like(candidate) && (it.outcome == Outcome::Passed || *it == ended);
        self.attempts.retain(|it| !is_over(it));
        self.end_turn(process);
        let used = self.find_or_add_tries(candidate).lose(process, at_once);
        let has_failed = self.attempts.iter().any(|it| it.has_failed() && it.candidate.is_like(candidate));
        if let Some((used, why)) = used.zip(ended.outcome.find_interruption()).filter(|_| !has_failed) {
            let outcome = Outcome::Failed(format!("{used} tries were cut short, the last because {why}"));
            self.store_result(Attempt { outcome, ..ended });
        }
    }

    pub(super) fn withdraw_failure(&mut self, process: ProcessId, candidate: Candidate) {
        self.attempts.retain(|it| !(it.process == process && it.has_failed() && it.candidate.is_like(candidate)));
    }

    fn find_turn(&self, process: ProcessId, candidate: Candidate) -> Option<usize> {
        self.attempts.iter().position(|it| it.is_turn() && it.process == process && it.candidate.is_like(candidate))
    }

    fn find_good(&self, source: u32) -> Option<Change> {
        self.good.iter().copied().find(|good| good.source == source)
    }

    /// Ends the turn that has given the result. A failure is replaced only by another, or by the pass of a later turn.
    fn store_result(&mut self, result: Attempt) {
        let turn = self.find_turn(result.process, result.candidate);
        let is_former = |old: &Attempt| !old.is_turn() && old.candidate.is_like(result.candidate);
        let failure = self.attempts.iter().rposition(|old| is_former(old) && old.has_failed());
        let has_failed_during_turn = turn.zip(failure).is_some_and(|(turn, failure)| turn < failure);
        let is_overruled = result.outcome == Outcome::Passed && has_failed_during_turn;
        if let Some(at) = turn {
            self.attempts.remove(at);
        }
        if !is_overruled {
            self.attempts.retain(|old| !is_former(old));
            self.attempts.push(result);
            let excess = self.attempts.iter().filter(|it| !it.is_turn()).count().saturating_sub(KEPT_MAX);
            self.attempts.extract_if(.., |it| !it.is_turn()).take(excess).for_each(drop);
        }
    }

    /// Each failure of the good values lets one new instance retry a change. The next one tries the good values again.
    pub(super) fn forget_results_of_good(&mut self, retried: Candidate) {
        let Self { good, attempts, .. } = self;
        attempts.retain(|it| it.is_turn() || it.candidate.is_like(retried) || !good.contains(&it.candidate.change));
    }

    /// Ends the rollout of a change. The failures of other changes stay, for whoever asks what became of those.
    fn set_good(&mut self, change: Change) {
        // Never lower the good revision. A new instance reports an older one if compaction hides the latest delete.
        let former = self.find_good(change.source);
        if former.is_none_or(|good| good.revision < change.revision) {
            self.good.retain(|good| good.source != change.source);
            self.good.push(change);
            self.good.drain(..self.good.len().saturating_sub(KEPT_MAX));
            // The former change did reach all instances. And these keys work, so an earlier template was at fault.
            let is_over = |tried: Change| Some(tried) == former || tried.revision == change.revision;
            self.attempts.retain(|attempt| attempt.is_turn() || !is_over(attempt.candidate.change));
        }
        self.attempts.retain(|it| it.outcome != Outcome::Passed || it.candidate.change.revision > change.revision);
        self.tries.retain(|tries| tries.candidate.change.revision > change.revision);
    }
}

/// The record and the instances at one revision.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct View {
    pub(super) record: Record,
    pub(super) peers: Vec<Peer>,
}

impl View {
    pub(super) fn is_registered(&self, process: ProcessId) -> bool {
        self.peers.iter().any(|peer| peer.process == process)
    }

    pub(super) fn find_standing(&self, candidate: Candidate) -> Standing {
        self.find_last_result(candidate).map_or(Standing::Untried, |result| result.outcome.to_standing())
    }

    pub(super) fn find_halt(&self, candidate: Candidate) -> Option<Halt> {
        let Attempt { instance, process, candidate, outcome } = self.find_last_result(candidate)?;
        let Outcome::Failed(why) = outcome else { return None };
        Some(Halt { instance, process, candidate, why })
    }

    /// Returns the halts of all changes, some of them more than once.
    pub(super) fn list_halts(&self) -> Vec<Halt> {
        self.list_results().filter_map(|result| self.find_halt(result.candidate)).collect()
    }

    fn find_last_result(&self, candidate: Candidate) -> Option<Attempt> {
        // A registration does not name the template that has failed, so it says nothing about one that is good.
        let is_good = self.record.is_good(candidate.change);
        let results = self.list_results().filter(|result| {
            result.candidate.is_like(candidate) && !(is_good && result.candidate.change.source == UNKNOWN_SOURCE)
        });
        results.last()
    }

    /// Returns the stored results, and then those that only the registrations show.
    fn list_results(&self) -> impl Iterator<Item = Attempt> {
        let stored = || self.record.attempts.iter().filter(|it| !it.is_turn() && !self.is_uncounted_loss(it));
        // An instance's writes to the record may be refused, and a restore takes results away.
        let unrecorded = self.peers.iter().filter_map(move |peer| {
            let (revision, why) = peer.status.find_own_failure()?;
            let change = Change { revision, source: UNKNOWN_SOURCE };
            let candidate = Candidate { change, is_source_proven: true, key_count: None };
            let result = Attempt {
                instance: peer.name.clone(),
                process: peer.process,
                candidate,
                outcome: Outcome::Failed(why),
            };
            stored().all(|stored| stored.candidate.change.revision != revision).then_some(result)
        });
        stored().cloned().chain(unrecorded)
    }

    /// Whether this stored ending has yet to use a try. For good values, `add_result` stores one as a failure on purpose,
    /// so that a successor knows of it.
    fn is_uncounted_loss(&self, attempt: &Attempt) -> bool {
        attempt.outcome.find_interruption().is_some() && !self.record.is_good(attempt.candidate.change)
    }

    /// Counts the tries of instances that have vanished, and those that a record of 0.8.0 has as failures.
    pub(super) fn count_lost_tries(&mut self, own: ProcessId, at_once: u64) {
        while let Some(lost) = self.find_lost_try(own) {
            self.record.lose_try(lost, at_once);
        }
    }

    fn find_lost_try(&self, own: ProcessId) -> Option<Attempt> {
        let Record { attempts, tries, .. } = &self.record;
        let holders = tries.iter().flat_map(|of| of.holders.iter().map(|it| (&it.instance, it.process, of.candidate)));
        let turns = attempts.iter().filter(|it| it.is_turn()).map(|it| (&it.instance, it.process, it.candidate));
        let vanished = holders.chain(turns).find(|(_, process, _)| *process != own && !self.is_registered(*process));
        let Some((instance, process, candidate)) = vanished else {
            return attempts.iter().find(|it| self.is_uncounted_loss(it)).cloned();
        };
        Some(Attempt { instance: instance.clone(), process, candidate, outcome: Outcome::Failed(VANISHED.to_owned()) })
    }

    /// Does nothing if the turn has begun already.
    pub(super) fn begin_turn(&mut self, turn: Attempt, is_new_instance: bool) {
        if self.record.has_turn(turn.process, turn.candidate) {
            return;
        }
        if !self.is_rolled_out(turn.candidate.change) {
            self.record.find_or_add_tries(turn.candidate).begin(&turn.instance, turn.process, is_new_instance);
        }
        self.record.end_turn(turn.process);
        self.record.attempts.push(turn);
    }

    /// Outside a turn, a result is stored only if it changes what others do. If a database fails, the whole fleet must
    /// not compete for the record.
    pub(super) fn add_result(&mut self, result: Attempt, newest: Candidate, at_once: u64) {
        let (is_halted, has_turn) =
            (self.find_halt(result.candidate).is_some(), self.record.has_turn(result.process, result.candidate));
        let change = result.candidate.change;
        let is_news = match result.outcome {
            // After a restore, each successor of a crashed instance starts with the restored values, and may settle again.
            Outcome::Passed => is_halted && (!self.record.is_good(change) || self.is_rolled_out(change)),
            _ if self.is_rolled_out(change) => !is_halted && self.find_standing(newest) == Standing::Failed,
            _ if result.outcome.find_interruption().is_some() => {
                if has_turn {
                    self.record.lose_try(result, at_once);
                }
                return;
            }
            _ => {
                let mut stored = self.record.attempts.iter().filter(|it| it.candidate.is_like(result.candidate));
                // A turn that has begun since the last failure must not prove the change either.
                change.revision.is_some() && !stored.next_back().is_some_and(Attempt::has_failed)
            }
        };
        if is_news || has_turn {
            self.record.store_result(result);
        }
    }

    /// Records a change as good if every instance that is going to take it has it. One may not have noticed it yet.
    pub(super) fn finish_if_everywhere(&mut self, candidate: Candidate, own: ProcessId) {
        let change = candidate.change;
        let is_done = |Peer { status, .. }: &Peer| match status.state {
            State::Starting => true,
            _ if status.change.source == change.source => status.is_current_at(change.revision),
            state => state == State::FellBack || status.is_current_at(None),
        };
        if !self.peers.iter().all(is_done) || self.find_halt(candidate).is_some() {
            return;
        }
        let Record { attempts, tries, .. } = &mut self.record;
        let is_in_turn = |process| attempts.iter().any(|it| it.is_turn() && it.process == process);
        if tries
            .iter_mut()
            .find(|tries| tries.candidate.is_like(candidate))
            .is_none_or(|of| of.confirm(own, is_in_turn))
        {
            self.record.set_good(change);
        }
    }

    /// Counts the other instances that do not serve, or are about to stop.
    pub(super) fn count_others_down(&self, own: ProcessId) -> u64 {
        let is_in_turn = |peer: &Peer| self.record.attempts.iter().any(|it| it.is_turn() && it.process == peer.process);
        let others = self.peers.iter().filter(|peer| peer.process != own);
        others.filter(|peer| !peer.status.is_serving() || is_in_turn(peer)).count() as u64
    }

    /// Whether fewer than `at_once` other instances are trying a change that is not proven.
    pub(super) fn has_free_turn(&self, own: ProcessId, at_once: u64) -> bool {
        let turns = self.record.attempts.iter().filter(|it| it.is_turn() && it.process != own);
        let is_counted = |turn: &&Attempt| {
            self.is_registered(turn.process) && self.find_standing(turn.candidate) != Standing::Proven
        };
        turns.filter(is_counted).zip(1..).all(|(_, count)| count < at_once)
    }

    /// Whether a change has reached all instances. The record alone does not show it, because a restore brings back an
    /// old one. The instances that have yet to follow the restore then report a divergence.
    pub(super) fn is_rolled_out(&self, change: Change) -> bool {
        let agrees = |Peer { status, .. }: &Peer| status.change == change || status.divergence.is_none();
        self.record.is_good(change) && self.peers.iter().all(agrees)
    }

    /// Returns the revision that an instance with this source can fall back to.
    pub(super) fn find_good_revision(&self, source: u32) -> Option<i64> {
        // The record may lack it, because writes to it were refused or a restore has replaced it.
        let held = || self.peers.iter().find(|peer| matches!(peer.status.state, State::Held | State::FellBack));
        self.record.find_good(source).or_else(|| Some(held()?.status.change))?.revision
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn stored_record_of_the_last_release_keeps_its_meaning() {
        let attempt = |revision: i64, outcome: &str, why: Option<&str>| {
            let mut attempt =
                json!({"instance": "a", "process": 1, "revision": revision, "source": 7, "is_source_proven": true});
            attempt["outcome"] = outcome.into();
            why.inspect(|why| attempt["why"] = (*why).into());
            attempt
        };
        let attempts = [
            attempt(3, "died", Some("the command ended")),
            attempt(3, "failed", Some("it was stopped while the program was starting")),
            attempt(4, "failed", Some("it was stopped while the health check fails: refused")),
            attempt(5, "died", Some("the instance has vanished")),
            attempt(6, "trying", None),
            attempt(7, "passed", None),
        ];
        let record = serde_json::from_value(json!({"good": [{"revision": 2, "source": 7}], "attempts": attempts}));
        let mut view = View { record: record.unwrap(), peers: Vec::new() };
        assert_eq!(json!(view.record.attempts[2..3]), json!(attempts[2..3]));
        view.count_lost_tries(0, 1);
        let standings = [2, 3, 4, 5, 6, 7].map(|revision| {
            let change = Change { revision: Some(revision), source: 7 };
            view.find_standing(Candidate { change, is_source_proven: true, key_count: None })
        });
        let open = Standing::Untried;
        assert_eq!(standings, [open, Standing::Failed, open, open, open, Standing::Proven]);
        assert_eq!((view.find_good_revision(7), view.record.tries.len()), (Some(2), 4));
    }
}
