//! Keeps track of the log entries that cannot be applied because they need a damaged value, and of the ways past them.
//!
//! Such an entry is tried again after each repair. If the value does not come back, either a peer's snapshot replaces
//! the state and the entries that it covers are skipped, or the proposal is amended.
//!
//! Invariants: no entry is applied while an earlier one is stuck. Once an entry has been skipped, none is applied until
//! the state is replaced. This module must not know which way is taken.

use crate::state::health::{Event, SharedHealth};
use std::collections::BTreeMap;
use tenure_model::log::{Batch, Outcome};
use tenure_model::{Failure, Fault, Rejection};
use tokio::sync::watch;

/// A log entry's index, and the position of one of its proposals.
pub(crate) type ProposalId = (u64, usize);

#[derive(Debug, Clone)]
pub(crate) struct Stuck {
    pub(crate) proposal: ProposalId,
    pub(crate) fault: Fault,
    /// Whether the attempt that failed had an amendment.
    pub(crate) was_amended: bool,
    may_retry: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Amendment {
    /// The proposal does nothing. Its proposer gets the error for this fault.
    Void(Fault),
    /// The proposal makes its writes, but reads no values for its reply. Its entry gets no response.
    DropReads,
}

#[derive(Debug, Clone, Copy)]
struct Skipping {
    /// The last entry that was applied or skipped, and the last that may be skipped.
    reached: u64,
    through: u64,
}

#[derive(Debug, Default)]
struct State {
    /// By index. There are two if one is a long command.
    stuck: BTreeMap<u64, Stuck>,
    skipping: Option<Skipping>,
    amendments: BTreeMap<ProposalId, Amendment>,
}

impl State {
    fn is_blocked(&self) -> bool {
        !self.stuck.is_empty() || self.skipping.is_some()
    }

    fn admit(&self, index: u64) -> Admission {
        match (self.skipping, self.stuck.first_key_value()) {
            (Some(skipping), _) if index <= skipping.through => Admission::Skip,
            // The state lacks the skipped entries, so nothing can be applied until a snapshot replaces it.
            (Some(_), _) => Admission::Wait,
            // A later entry must not overtake a stuck one. The stuck one waits for a repair or an amendment, or it
            // would fail again in a busy loop.
            (None, Some((first, stuck))) if *first < index || *first == index && !stuck.may_retry => Admission::Wait,
            (None, _) => Admission::Apply,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Apply,
    Wait,
    Skip,
}

/// The amendments that were made to one entry, by position.
#[must_use]
pub(crate) struct Amended(Vec<(usize, Amendment)>);

impl Amended {
    /// Returns the outcomes that the proposers should get, if any.
    pub(crate) fn correct(&self, mut outcomes: Vec<Outcome>) -> Option<Vec<Outcome>> {
        for (position, amendment) in &self.0 {
            // A proposal whose reads were dropped has made its writes, but its reply lacks what was asked for. Neither
            // that reply nor an error would be true.
            let Amendment::Void(fault) = amendment else { return None };
            outcomes.get_mut(*position)?.result = Err(to_rejection(fault)?);
        }
        Some(outcomes)
    }
}

fn to_rejection(fault: &Fault) -> Option<Rejection> {
    if let Failure::Rejected(rejection) = fault.clone().into() { Some(rejection) } else { None }
}

#[derive(Debug)]
pub(crate) struct Blockage {
    state: watch::Sender<State>,
    health: SharedHealth,
}

impl Blockage {
    /// `voided` are the proposals that were voided before this start.
    pub(crate) fn new(voided: Vec<ProposalId>, health: SharedHealth) -> Self {
        let void = Amendment::Void(Fault::lost_value("the request needs a value that is lost to disk damage"));
        let amendments = voided.into_iter().map(|proposal| (proposal, void.clone())).collect();
        Self { state: watch::Sender::new(State { amendments, ..State::default() }), health }
    }

    async fn wait_for(&self, holds: impl Fn(&State) -> bool) {
        if !holds(&self.state.borrow()) {
            // This cannot fail, because `self` owns the sender.
            drop(self.state.subscribe().wait_for(holds).await);
        }
    }

    fn modify(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(|state| {
            change(state);
            self.health.report(Event::Blocked(state.is_blocked()));
        });
    }

    /// Returns the earliest proposal that is stuck.
    pub(crate) fn find_stuck(&self) -> Option<Stuck> {
        self.state.borrow().stuck.values().next().cloned()
    }

    /// Says what to do with an entry. Call it with the machine locked, and do as it says.
    pub(super) fn admit(&self, index: u64) -> Admission {
        let admission = self.state.borrow().admit(index);
        if admission == Admission::Skip {
            self.modify(|state| {
                state.skipping.iter_mut().for_each(|skipping| skipping.reached = skipping.reached.max(index));
            });
        }
        admission
    }

    /// Waits until `admit` has something other than `Wait` for this entry.
    pub(crate) async fn wait_for_admission(&self, index: u64) {
        self.wait_for(|state| state.admit(index) != Admission::Wait).await;
    }

    pub(super) fn mark_stuck(&self, proposal: ProposalId, fault: Fault, amended: &Amended) {
        let was_amended = amended.0.iter().any(|(position, _)| *position == proposal.1);
        self.modify(|state| {
            if state.stuck.is_empty() {
                tracing::warn!(entry = proposal.0, %fault, "a write needs a damaged value, so this member waits for it");
            }
            state.stuck.insert(proposal.0, Stuck { proposal, fault, was_amended, may_retry: false });
        });
    }

    /// Records that the entries which match `is_over` no longer wait.
    pub(crate) fn unmark(&self, is_over: impl Fn(u64) -> bool) {
        if !self.state.borrow().stuck.is_empty() {
            self.modify(|state| state.stuck.retain(|index, _| !is_over(*index)));
        }
    }

    pub(crate) fn allow_retry(&self) {
        self.modify(|state| state.stuck.values_mut().for_each(|stuck| stuck.may_retry = true));
    }

    /// Gives up on the state, which has reached entry `applied`. Call it with the machine locked.
    pub(super) fn skip_through(&self, applied: u64, through: u64) {
        self.modify(|state| {
            let skipping = state.skipping.get_or_insert(Skipping { reached: applied, through });
            skipping.through = skipping.through.max(through);
        });
    }

    /// Returns the last entry that may be skipped, if the state was given up.
    pub(crate) fn skips_through(&self) -> Option<u64> {
        self.state.borrow().skipping.map(|skipping| skipping.through)
    }

    /// Returns the last entry that was applied or skipped, if the state was given up.
    pub(super) fn skipped_to(&self) -> Option<u64> {
        self.state.borrow().skipping.map(|skipping| skipping.reached)
    }

    pub(crate) async fn wait_until_skipped_to(&self, index: u64) {
        self.wait_for(|state| state.skipping.is_none_or(|skipping| skipping.reached >= index)).await;
    }

    /// Records that the state was replaced.
    pub(super) fn reset(&self) {
        self.modify(|state| (state.stuck, state.skipping) = Default::default());
    }

    pub(crate) fn add_amendment(&self, proposal: ProposalId, amendment: Amendment) {
        self.modify(|state| drop(state.amendments.insert(proposal, amendment)));
        self.allow_retry();
    }

    pub(crate) fn find_amendment(&self, proposal: ProposalId) -> Option<Amendment> {
        self.state.borrow().amendments.get(&proposal).cloned()
    }

    pub(crate) fn list_voided(&self) -> Vec<ProposalId> {
        let state = self.state.borrow();
        state.amendments.iter().filter(|(_, made)| matches!(made, Amendment::Void(_))).map(|(id, _)| *id).collect()
    }

    pub(crate) fn forget_amendments_up_to(&self, index: u64) {
        self.modify(|state| state.amendments.retain(|(amended, _), _| *amended > index));
    }

    /// Makes the amendments to the entry at `index`.
    pub(super) fn amend(&self, index: u64, batch: &mut Batch) -> Amended {
        let mut made = Vec::new();
        for (&(_, position), amendment) in self.state.borrow().amendments.range((index, 0)..=(index, usize::MAX)) {
            match (batch.proposals.get_mut(position), amendment) {
                (Some(proposal), Amendment::Void(_)) => proposal.void(),
                (Some(proposal), Amendment::DropReads) => proposal.drop_reads(),
                (None, _) => continue,
            }
            made.push((position, amendment.clone()));
        }
        Amended(made)
    }
}
