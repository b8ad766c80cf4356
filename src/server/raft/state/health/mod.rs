//! A replica's health. It alone says whether the replica may vote, lead, serve, apply, write a snapshot and purge.
//!
//! Tasks report what they find as events, and `Health::after` is the only transition. Three facts outlast a restart: the
//! markers `SUSPECT` and `ROLLED-BACK`, and the lost entries in the stored vote. This module must not know how a fault is
//! found or mended.

use crate::protocol::types::LogId;
use tenure_model::Why;
use tenure_storage::mutant::PlantedBug;
use tokio::sync::watch;

/// Whether this member's state is known to have diverged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DivergenceStatus {
    /// No divergence has been detected.
    Sound,
    /// The members' states differ, and none of them has a majority.
    Undecided,
    /// A majority has a different state.
    Outvoted,
    /// This member was outvoted and has installed a peer's state, or it restarted while its state was suspect. A
    /// comparison has yet to confirm the state.
    Rebuilt,
}

impl DivergenceStatus {
    /// Whether clients may see the state.
    #[must_use]
    pub fn may_serve(self) -> bool {
        matches!(self, Self::Sound | Self::Undecided)
    }

    #[must_use]
    pub(crate) fn may_write(self) -> bool {
        self == Self::Sound
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Log {
    Whole,
    /// Damage has cost it entries, and none of those came after this one.
    LostUpTo(LogId),
    /// It lacks acknowledged entries that no damage accounts for, so the member may also have forgotten a vote.
    RolledBack,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NewestSnapshot {
    Good,
    /// It is damaged, or refers to damaged data.
    Outdated,
    /// Like `Outdated`, but a new one was begun since the damage was found.
    BeingReplaced,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Health {
    divergence: DivergenceStatus,
    log: Log,
    snapshot: NewestSnapshot,
    /// The last entry that an outvoted member may apply before its state is replaced.
    apply_limit: Option<u64>,
    /// Whether a log entry waits for a damaged value (`blockage`).
    is_blocked: bool,
    /// Whether records are missing that may yet be found.
    is_repairing: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// The three results of a comparison of the members' states.
    Agreed,
    Undecided,
    Outvoted,
    /// The state is to be replaced at this entry.
    RebuildAt(u64),
    Rebuilt,
    RolledBack,
    LostEntriesAreBack,
    Blocked(bool),
    Repairing(bool),
    SnapshotDamaged,
    SnapshotBegun,
    SnapshotWritten,
}

impl Health {
    pub(crate) fn at_start(is_suspect: bool, is_rolled_back: bool, lost_up_to: Option<LogId>) -> Self {
        Self {
            divergence: if is_suspect { DivergenceStatus::Rebuilt } else { DivergenceStatus::Sound },
            log: if is_rolled_back { Log::RolledBack } else { lost_up_to.map_or(Log::Whole, Log::LostUpTo) },
            snapshot: NewestSnapshot::Good,
            apply_limit: None,
            is_blocked: false,
            is_repairing: false,
        }
    }

    fn after(self, event: Event) -> Self {
        use DivergenceStatus::{Outvoted, Rebuilt, Sound, Undecided};
        use NewestSnapshot::{BeingReplaced, Good, Outdated};
        let Self { divergence, log, snapshot, .. } = self;
        match event {
            Event::Agreed if divergence != Sound => Self { divergence: Sound, apply_limit: None, ..self },
            // `Undecided` allows reads, so a suspect member would serve a state that no majority has confirmed.
            Event::Undecided if divergence == Sound => Self { divergence: Undecided, ..self },
            Event::Outvoted => Self { divergence: Outvoted, ..self },
            Event::RebuildAt(index) if divergence == Outvoted => Self { apply_limit: Some(index), ..self },
            Event::Rebuilt if divergence == Outvoted => Self { divergence: Rebuilt, apply_limit: None, ..self },
            Event::RolledBack => Self { log: Log::RolledBack, ..self },
            Event::LostEntriesAreBack if log != Log::RolledBack => Self { log: Log::Whole, ..self },
            Event::Blocked(is_blocked) => Self { is_blocked, ..self },
            Event::Repairing(is_repairing) => Self { is_repairing, ..self },
            Event::SnapshotDamaged => Self { snapshot: Outdated, ..self },
            Event::SnapshotBegun if snapshot == Outdated => Self { snapshot: BeingReplaced, ..self },
            Event::SnapshotWritten if snapshot == BeingReplaced => Self { snapshot: Good, ..self },
            _ => self,
        }
    }

    /// Whether this member may vote for a candidate whose log ends at `last`. It votes as it would with the lost entries,
    /// because a quorum may rely on it for them.
    pub(crate) fn may_vote_for(self, last: Option<LogId>) -> bool {
        !self.is_rolled_back() && (last >= self.lost_up_to() || PlantedBug::VoteIgnoresLostEntries.is_active())
    }

    /// Whether this member may stand for election. One that cannot serve may, because its log can be the only complete
    /// one. It then hands over.
    pub(crate) fn may_lead(self) -> bool {
        self.log == Log::Whole
    }

    /// Refuses unless this member may serve requests that need the log.
    pub(crate) fn check_serving(self) -> Result<(), Why> {
        if self.is_blocked || self.log != Log::Whole {
            return Err(Why::NotReady);
        }
        if self.divergence.may_serve() { Ok(()) } else { Err(Why::Diverged) }
    }

    /// Whether this member may propose writes, and pass its state on to others.
    pub(crate) fn is_state_trusted(self) -> bool {
        self.divergence.may_write()
    }

    /// A blocked member may try an entry again. `Blockage` knows which one, and when.
    pub(crate) fn may_apply(self, index: u64) -> bool {
        self.apply_limit.is_none_or(|limit| index <= limit)
    }

    /// Both let go of the log and of older snapshots. Those may have the last right state, or the last copy of a record.
    pub(crate) fn may_snapshot_and_purge(self) -> bool {
        !self.is_suspect() && !self.is_repairing && !self.is_blocked && !self.is_rolled_back()
    }

    /// Whether this member would take a peer's snapshot in place of its state.
    pub(crate) fn needs_rebuild(self) -> bool {
        self.divergence == DivergenceStatus::Outvoted || self.is_blocked
    }

    pub(crate) fn divergence(self) -> DivergenceStatus {
        self.divergence
    }

    pub(crate) fn is_suspect(self) -> bool {
        !self.divergence.may_serve()
    }

    pub(crate) fn is_blocked(self) -> bool {
        self.is_blocked
    }

    pub(crate) fn is_rolled_back(self) -> bool {
        self.log == Log::RolledBack
    }

    pub(crate) fn lost_up_to(self) -> Option<LogId> {
        if let Log::LostUpTo(id) = self.log { Some(id) } else { None }
    }

    pub(crate) fn is_snapshot_outdated(self) -> bool {
        self.snapshot != NewestSnapshot::Good
    }
}

/// A replica's health, shared between its tasks.
#[derive(Debug, Clone)]
pub(crate) struct SharedHealth(watch::Sender<Health>);

impl SharedHealth {
    pub(crate) fn new(health: Health) -> Self {
        Self(watch::Sender::new(health))
    }

    pub(crate) fn get(&self) -> Health {
        *self.0.borrow()
    }

    pub(crate) fn report(&self, event: Event) {
        self.0.send_if_modified(|health| std::mem::replace(health, health.after(event)) != *health);
    }

    pub(crate) async fn wait_until(&self, holds: impl Fn(Health) -> bool) {
        if !holds(self.get()) {
            // This cannot fail, because `self` owns the sender.
            drop(self.0.subscribe().wait_for(|health| holds(*health)).await);
        }
    }

    /// Holds up apply on a sound member.
    #[cfg(any(test, feature = "test-cluster"))]
    pub(crate) fn force_apply_limit(&self, limit: Option<u64>) {
        self.0.send_modify(|health| health.apply_limit = limit);
    }
}

#[cfg(test)]
mod tests;
