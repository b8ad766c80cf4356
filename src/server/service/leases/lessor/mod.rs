//! The lessor tracks lease deadlines while this member leads, and expires leases that run out.
//!
//! The state machine knows which leases exist. Their remaining time is known only here, by the leader's monotonic
//! clock. Invariants: a new leader gives every lease its whole TTL, or the remainder in its checkpoint, never what a
//! former leader counted, and so does a leader after an outage; a lease is due only once all renewals up to its
//! deadline have been heard; lease changes arrive through `apply_changes` in log order, before any client is answered, also those
//! of entries that a snapshot skips; a renewal is stored only here, so the caller must confirm leadership first
//! (`Leases::keep_alive`). On a follower the lessor sleeps and holds no deadlines.

mod checkpoints;
mod core;
mod driver;
mod lags;
mod mass_expiry;
#[cfg(test)]
mod tests;

pub use driver::run;

pub(crate) use self::core::Renewal;
use self::core::{Deadlines, DueLease};
pub(crate) use self::lags::LAG_MAX;
use self::lags::Lags;
use self::mass_expiry::MassExpiries;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::Clock;
use tenure_machine::{LeaseChange, LeaseInfo, Readers, View};
use tenure_model::{NamespaceId, limits, to_millis};
use tenure_raft::Outages;
use tenure_storage::mutant::PlantedBug;
use tokio::sync::{Notify, watch};

/// The number of leases read from a view at once, so that nothing is blocked for long.
const CHUNK_LEASES: usize = 1024;
/// How often the driver looks at overdue leases whose renewals may still be on their way.
const LAG_POLL_MS: u64 = 100;

#[derive(Default)]
enum State {
    #[default]
    NotLeader,
    /// A term has begun. Leases are being loaded from a view, and changes applied meanwhile go into the journal.
    Loading {
        journal: Vec<(NamespaceId, LeaseChange)>,
        overflowed: bool,
    },
    Leading {
        term: u64,
        cores: DeadlinesByNamespace,
    },
}

/// The deadlines of every namespace that has leases.
type DeadlinesByNamespace = BTreeMap<NamespaceId, Deadlines>;

/// The lessor's answer to a query about a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LessorReply<T> {
    Known(T),
    /// A term has just begun. Retry when `settled` changes.
    Loading,
    /// This member does not lead.
    NotLeader,
}

pub struct Lessor {
    state: Mutex<State>,
    /// Wakes the driver when there may be an earlier deadline.
    wake: Notify,
    /// The earliest deadline that the driver knows. It checks every namespace when it wakes, so it is not woken for a
    /// later one. Only used while `state` is locked.
    wakes_at_ms: AtomicU64,
    /// A counter that wakes renewals waiting for an expiry or a change of leadership to settle.
    settled: watch::Sender<u64>,
    /// Nothing else is locked while this is.
    lags: Mutex<Lags>,
    mass_expiries: Mutex<MassExpiries>,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Lessor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let leases = match &*self.state.lock() {
            State::Leading { cores, .. } => Some(count_leases(cores)),
            State::Loading { .. } | State::NotLeader => None,
        };
        f.debug_struct("Lessor").field("leases", &leases).finish_non_exhaustive()
    }
}

impl Lessor {
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            state: Mutex::default(),
            wake: Notify::new(),
            wakes_at_ms: AtomicU64::new(u64::MAX),
            settled: watch::Sender::new(0),
            lags: Mutex::default(),
            mass_expiries: Mutex::default(),
            clock,
        }
    }

    /// Records lease changes. Apply calls this in log order, before the proposers are answered.
    pub(crate) fn apply_changes(&self, namespace: NamespaceId, changes: &[LeaseChange]) {
        let now = self.clock.monotonic();
        let mut state = self.state.lock();
        match &mut *state {
            State::NotLeader => {}
            State::Loading { journal, overflowed } => {
                if journal.len() + changes.len() > limits::LEASE_JOURNAL_MAX {
                    *overflowed = true;
                } else {
                    journal.extend(changes.iter().map(|change| (namespace, *change)));
                }
            }
            State::Leading { .. } if changes.is_empty() => {}
            State::Leading { cores, .. } => {
                let core = cores.entry(namespace).or_default();
                changes.iter().for_each(|change| apply_lease_change(core, *change, now));
                let earlier =
                    core.next_deadline_ms(now).is_some_and(|next| next < self.wakes_at_ms.load(Ordering::Relaxed));
                drop(state);
                if earlier {
                    self.wake.notify_one();
                }
            }
        }
    }

    /// Drops the leases of namespaces that no longer exist.
    pub fn follow(&self, readers: &Readers) {
        if let State::Leading { cores, .. } = &mut *self.state.lock() {
            cores.retain(|namespace, _| readers.get(*namespace).is_some());
        }
    }

    fn with_deadlines<T>(
        &self,
        namespace: NamespaceId,
        ask: impl FnOnce(&mut Deadlines, Duration) -> T,
    ) -> LessorReply<T> {
        let now = self.clock.monotonic();
        match &mut *self.state.lock() {
            State::NotLeader => LessorReply::NotLeader,
            State::Loading { .. } => LessorReply::Loading,
            State::Leading { cores, .. } => match cores.get_mut(&namespace) {
                Some(core) => LessorReply::Known(ask(core, now)),
                None => LessorReply::Known(ask(&mut Deadlines::default(), now)),
            },
        }
    }

    /// Renews a lease from a view that was taken after confirming leadership. Only that view is sure to show the last
    /// leader's checkpoints, because the deadlines may be loaded before those are applied.
    pub(crate) fn renew(&self, namespace: NamespaceId, lease: &LeaseInfo) -> LessorReply<Renewal> {
        self.with_deadlines(namespace, |core, now| match core.renew(lease.id, lease.ttl_ms, now) {
            Renewal::Renewed if lease.checkpoint_ms.is_some() => Renewal::MustLog,
            renewal => renewal,
        })
    }

    /// Returns a lease's remaining time, with what it has yet to get for the member's `outages`.
    /// `Known(None)` means that there is no such lease.
    pub(crate) fn remaining_ms(
        &self,
        namespace: NamespaceId,
        lease: &LeaseInfo,
        outages: Outages,
    ) -> LessorReply<Option<u64>> {
        let Outages { last_end, total, .. } = outages;
        self.with_deadlines(namespace, |core, now| {
            let lost = total.saturating_sub(core.outage_total);
            let extended_ms = core.find_extended_deadline_ms(lease.id, find_logged_ms(lease), last_end, lost);
            let extended_ms = extended_ms.map(|deadline_ms| deadline_ms.saturating_sub(to_millis(now)));
            core.remaining_ms(lease.id, now).max(extended_ms)
        })
    }

    /// Records how far a member is behind with the renewals in these namespaces. `None` stands for all.
    pub(crate) fn record_lags(&self, lags: &[(Option<NamespaceId>, Duration)]) {
        self.lags.lock().record(lags, self.clock.monotonic());
    }

    pub(crate) fn has_lag(&self, namespace: NamespaceId) -> bool {
        let now = self.clock.monotonic();
        self.find_heard_until(namespace, now) < now
    }

    fn find_heard_until(&self, namespace: NamespaceId, now: Duration) -> Duration {
        self.lags.lock().find_heard_until(namespace, now)
    }

    /// Returns how many leases have expired together with many others while this member led.
    pub(crate) fn count_mass_expired(&self) -> u64 {
        self.mass_expiries.lock().total
    }

    /// Returns a receiver that is notified when an expiry attempt has finished, or the lessor has started or stopped
    /// leading.
    pub(super) fn subscribe_to_changes(&self) -> watch::Receiver<u64> {
        self.settled.subscribe()
    }

    /// Starts journaling applied changes. Any view taken from now on, together with the journal, is complete.
    fn begin_loading(&self) {
        *self.state.lock() = State::Loading { journal: Vec::new(), overflowed: false };
    }

    /// Loads every lease in the view, with its full TTL or the remainder in its checkpoint.
    fn load_deadlines(&self, view: &View) -> Deadlines {
        let leases = usize::try_from(view.stats().leases).unwrap_or(0);
        let mut core = Deadlines::with_capacity(leases);
        for chunk in iter_lease_chunks(view) {
            // Read the clock again for each chunk, since loading takes time. A later start is safe.
            let now = self.clock.monotonic();
            for lease in &chunk {
                let left_ms = find_logged_ms(lease);
                let left_ms = if PlantedBug::NewLeaderCutsLeases.is_active() { left_ms / 4 } else { left_ms };
                core.inherit_lease(lease.id, left_ms, lease.checkpoint_ms.is_some(), now);
            }
        }
        core
    }

    /// Makes up for the member's `outages` since the last call. Only the driver calls this.
    fn extend_after_outage(&self, namespace: NamespaceId, view: &View, outages: Outages) {
        let Outages { last_end, total, .. } = outages;
        if let LessorReply::Known(lost) =
            self.with_deadlines(namespace, |core, _| total.saturating_sub(core.outage_total))
            && !lost.is_zero()
        {
            for chunk in iter_lease_chunks(view) {
                self.with_deadlines(namespace, |core, _| {
                    chunk.iter().for_each(|lease| core.extend_lease(lease.id, find_logged_ms(lease), last_end, lost));
                });
            }
        }
        // Until the new total is stored, `remaining_ms` works out the extension itself. So store it only after all
        // leases are extended.
        self.with_deadlines(namespace, |core, _| core.outage_total = total);
    }

    /// Replays the journal and starts leading. Returns false if the journal overflowed, and the leases must be loaded
    /// again.
    fn finish_loading(&self, term: u64, mut cores: DeadlinesByNamespace) -> bool {
        let now = self.clock.monotonic();
        let mut state = self.state.lock();
        let State::Loading { journal, overflowed } = std::mem::take(&mut *state) else { return false };
        if overflowed {
            return false;
        }
        for (namespace, change) in journal {
            apply_lease_change(cores.entry(namespace).or_default(), change, now);
        }
        *state = State::Leading { term, cores };
        drop(state);
        self.wake_waiting_renewals();
        true
    }

    fn step_down(&self) {
        // Dropping a million entries takes a moment, and need not hold up apply.
        drop(std::mem::take(&mut *self.state.lock()));
        self.wake_waiting_renewals();
    }

    fn wake_waiting_renewals(&self) {
        self.settled.send_modify(|count| *count += 1);
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        let now = self.clock.monotonic();
        match &mut *self.state.lock() {
            State::Leading { cores, .. } => {
                let find_next = |(id, core): (&NamespaceId, &mut Deadlines)| {
                    let heard_until = self.find_heard_until(*id, now);
                    let next = core.next_deadline_ms(heard_until)?;
                    let is_held_back = next > to_millis(heard_until) && next <= to_millis(now);
                    Some(if is_held_back { to_millis(now) + LAG_POLL_MS } else { next })
                };
                let next = cores.iter_mut().filter_map(find_next).min();
                self.wakes_at_ms.store(next.unwrap_or(u64::MAX), Ordering::Relaxed);
                next
            }
            State::Loading { .. } | State::NotLeader => None,
        }
    }

    fn list_namespaces(&self) -> Vec<NamespaceId> {
        match &*self.state.lock() {
            State::Leading { cores, .. } => cores.keys().copied().collect(),
            State::Loading { .. } | State::NotLeader => Vec::new(),
        }
    }

    /// Returns up to `limit` namespaces that have due leases.
    fn list_namespaces_with_due_leases(&self, limit: usize) -> Vec<NamespaceId> {
        let now = self.clock.monotonic();
        let State::Leading { cores, .. } = &mut *self.state.lock() else { return Vec::new() };
        let is_due = |id, core: &mut Deadlines| {
            let heard_until = self.find_heard_until(id, now);
            core.next_deadline_ms(heard_until).is_some_and(|next| next <= to_millis(heard_until))
        };
        cores.iter_mut().filter_map(|(id, core)| is_due(*id, core).then_some(*id)).take(limit).collect()
    }

    pub(crate) fn remove_namespace(&self, namespace: NamespaceId) {
        if let State::Leading { cores, .. } = &mut *self.state.lock() {
            cores.remove(&namespace);
        }
    }

    fn take_due(&self, term: u64, namespace: NamespaceId, limit: usize) -> Vec<DueLease> {
        let heard_until = self.find_heard_until(namespace, self.clock.monotonic());
        match &mut *self.state.lock() {
            State::Leading { term: leading, cores } if *leading == term => {
                cores.get_mut(&namespace).map_or_else(Vec::new, |core| core.take_due(heard_until, limit))
            }
            State::Leading { .. } | State::Loading { .. } | State::NotLeader => Vec::new(),
        }
    }

    fn finish_expiry(&self, namespace: NamespaceId, due: &[DueLease]) {
        self.with_deadlines(namespace, |core, _| core.finish_expiry(due));
        self.wake_waiting_renewals();
    }
}

fn iter_lease_chunks(view: &View) -> impl Iterator<Item = Vec<LeaseInfo>> {
    let read_from = |from| view.leases(from, CHUNK_LEASES);
    std::iter::successors(Some(read_from(0)), move |chunk| Some(read_from(chunk.last()?.id.checked_add(1)?)))
}

/// Returns the remaining time that the log records: the TTL, or a checkpoint.
fn find_logged_ms(lease: &LeaseInfo) -> u64 {
    lease.checkpoint_ms.map_or(lease.ttl_ms, |left_ms| left_ms.min(lease.ttl_ms))
}

fn count_leases(cores: &DeadlinesByNamespace) -> usize {
    cores.values().map(Deadlines::len).sum()
}

fn apply_lease_change(core: &mut Deadlines, change: LeaseChange, now: Duration) {
    match change {
        LeaseChange::Started { id, ttl_ms } => core.start_lease(id, ttl_ms, false, now),
        LeaseChange::Ended { id } => core.remove_lease(id),
    }
}
