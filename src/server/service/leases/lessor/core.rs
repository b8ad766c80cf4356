//! Lease deadlines on the leader's monotonic clock. The code is pure: the time is passed in.
//!
//! Invariants: no lease is due before its whole TTL has passed since it was started or renewed, and rounding at both
//! ends favours the lease; every lease that is not being expired has a queue item at or before its deadline, so none is
//! forgotten; a renewal moves only the deadline, and the item is requeued when it comes up. Memory is kept small for a
//! million leases: 16 bytes each in the table and in the queue, plus their spare capacity.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::time::Duration;
use tenure_model::{LeaseId, to_millis};

/// A deadline in ms, packed with five flags in the low bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entry(u64);

/// The lease's expiry has been proposed, or is about to be.
const EXPIRING: u64 = 1;
/// The log may hold a checkpoint of the lease, so a renewal must be logged.
const CHECKPOINTED: u64 = 2;
/// The lease was extended after an outage, and has not been renewed since.
const EXTENDED: u64 = 4;
/// The lease was loaded when this term began, and has not been renewed since.
const INHERITED: u64 = 8;
/// The lease has been renewed in this term, so it has a holder.
const RENEWED: u64 = 16;
const FLAG_BITS: u32 = 5;

impl Entry {
    fn from_deadline(deadline_ms: u64) -> Self {
        Self(deadline_ms.min(u64::MAX >> FLAG_BITS) << FLAG_BITS)
    }

    fn deadline_ms(self) -> u64 {
        self.0 >> FLAG_BITS
    }

    fn flags(self) -> u64 {
        self.0 & ((1 << FLAG_BITS) - 1)
    }

    fn has_flag(self, flag: u64) -> bool {
        self.0 & flag != 0
    }

    fn set_flag(&mut self, flag: u64) {
        self.0 |= flag;
    }

    fn clear_flag(&mut self, flag: u64) {
        self.0 &= !flag;
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Renewal {
    Renewed,
    /// The lease is being expired. Retry when that is settled.
    Expiring,
    /// The renewal must go through the log, which restarts the lease.
    MustLog,
    Unknown,
}

/// A lease whose deadline has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DueLease {
    pub id: LeaseId,
    pub(crate) deadline_ms: u64,
    pub(crate) was_renewed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Deadlines {
    entries: HashMap<LeaseId, Entry>,
    queue: BinaryHeap<Reverse<(u64, LeaseId)>>,
    /// The total time of the outages that the deadlines make up for.
    pub(super) outage_total: Duration,
}

/// Whether a queue item still applies to its lease.
enum QueueItem {
    /// The lease's current deadline.
    Current(u64),
    Stale,
}

/// How many stale items the queue may hold, beyond twice the number of leases, before it is rebuilt.
const STALE_ITEMS_MIN: usize = 1024;
/// The queue grows by its length divided by this, because doubling would waste memory.
const GROWTH_DIVISOR: usize = 8;

/// Rounds a time up to whole milliseconds.
pub(crate) fn ceil_ms(at: Duration) -> u64 {
    u64::try_from(at.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

impl Deadlines {
    pub(crate) fn with_capacity(leases: usize) -> Self {
        Self { entries: HashMap::with_capacity(leases), queue: BinaryHeap::with_capacity(leases), ..Self::default() }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Starts or restarts a lease with `left_ms` from `now`. `checkpointed` means that the log records less than its
    /// full TTL.
    pub(crate) fn start_lease(&mut self, id: LeaseId, left_ms: u64, checkpointed: bool, now: Duration) {
        let mut entry = Entry::from_deadline(ceil_ms(now).saturating_add(left_ms));
        if checkpointed {
            entry.set_flag(CHECKPOINTED);
        }
        let old = self.entries.insert(id, entry);
        // An item that comes up too early is simply requeued, but one that is too late would delay the expiry.
        if old.is_none_or(|old| old.has_flag(EXPIRING) || old.deadline_ms() > entry.deadline_ms()) {
            self.enqueue(entry.deadline_ms(), id);
        }
    }

    /// Like `start_lease`, for a lease that was granted before this term.
    pub(super) fn inherit_lease(&mut self, id: LeaseId, left_ms: u64, checkpointed: bool, now: Duration) {
        self.start_lease(id, left_ms, checkpointed, now);
        self.entries.entry(id).and_modify(|entry| entry.set_flag(INHERITED));
    }

    /// Whether the lease's holder has shown no sign of life in this term.
    pub(super) fn is_inherited(&self, id: LeaseId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.has_flag(INHERITED))
    }

    /// Gives a lease `left_ms` from the `end` of an outage, as a new leader would. Until it is renewed, later outages add
    /// only the time that was `lost`, or frequent short ones would keep a dead holder's lease for ever.
    pub(super) fn extend_lease(&mut self, id: LeaseId, left_ms: u64, end: Duration, lost: Duration) {
        let Some(deadline_ms) = self.find_extended_deadline_ms(id, left_ms, end, lost) else { return };
        // The flags stay, because a checkpoint may be on its way into the log.
        let extend = |entry: &mut Entry| entry.0 = Entry::from_deadline(deadline_ms).0 | entry.flags() | EXTENDED;
        self.entries.entry(id).and_modify(extend);
    }

    /// Returns the deadline that `extend_lease` would set, if that is later than the current one.
    pub(super) fn find_extended_deadline_ms(
        &self,
        id: LeaseId,
        left_ms: u64,
        end: Duration,
        lost: Duration,
    ) -> Option<u64> {
        let entry = self.entries.get(&id).filter(|_| !lost.is_zero())?;
        let mut deadline_ms = ceil_ms(end).saturating_add(left_ms);
        if entry.has_flag(EXTENDED) {
            deadline_ms = deadline_ms.min(entry.deadline_ms().saturating_add(ceil_ms(lost)));
        }
        (deadline_ms > entry.deadline_ms()).then_some(deadline_ms)
    }

    pub(crate) fn remove_lease(&mut self, id: LeaseId) {
        self.entries.remove(&id);
        self.prune_stale_items();
    }

    pub(crate) fn renew(&mut self, id: LeaseId, ttl_ms: u64, now: Duration) -> Renewal {
        let Some(entry) = self.entries.get_mut(&id) else { return Renewal::Unknown };
        if entry.has_flag(EXPIRING) {
            return Renewal::Expiring;
        }
        if entry.has_flag(CHECKPOINTED) {
            return Renewal::MustLog;
        }
        let deadline_ms = ceil_ms(now).saturating_add(ttl_ms);
        // A TTL that was shortened meanwhile must not cut short what an earlier renewal promised.
        *entry = Entry::from_deadline(deadline_ms.max(entry.deadline_ms()));
        entry.set_flag(RENEWED);
        Renewal::Renewed
    }

    /// Returns a lease's remaining time, which is 0 while it is being expired.
    pub(crate) fn remaining_ms(&self, id: LeaseId, now: Duration) -> Option<u64> {
        self.entries.get(&id).map(|entry| entry.deadline_ms().saturating_sub(to_millis(now)))
    }

    /// Returns the remaining time to checkpoint, if the time in the log (`logged_ms`) exceeds it by more than
    /// `worth_ms`. From then on, the lease's renewals must be logged.
    pub(crate) fn checkpoint(&mut self, id: LeaseId, logged_ms: u64, worth_ms: u64, now: Duration) -> Option<u64> {
        let entry = self.entries.get_mut(&id).filter(|entry| !entry.has_flag(EXPIRING))?;
        let left_ms = entry.deadline_ms().saturating_sub(to_millis(now));
        if left_ms.saturating_add(worth_ms) >= logged_ms {
            return None;
        }
        entry.set_flag(CHECKPOINTED);
        Some(left_ms)
    }

    /// Returns a lower bound for the next deadline. If that time has passed, a lease really is due.
    pub(crate) fn next_deadline_ms(&mut self, now: Duration) -> Option<u64> {
        let now_ms = to_millis(now);
        loop {
            let Reverse((at, id)) = *self.queue.peek()?;
            if at > now_ms {
                return Some(at);
            }
            match self.classify_queue_item(at, id) {
                QueueItem::Current(deadline_ms) if deadline_ms <= now_ms => return Some(deadline_ms),
                QueueItem::Current(deadline_ms) => {
                    self.queue.pop();
                    self.enqueue(deadline_ms, id);
                }
                QueueItem::Stale => drop(self.queue.pop()),
            }
        }
    }

    /// Takes up to `limit` due leases, roughly the most overdue first. They count as being expired until
    /// `finish_expiry`.
    pub(crate) fn take_due(&mut self, now: Duration, limit: usize) -> Vec<DueLease> {
        let now_ms = to_millis(now);
        let mut due = Vec::new();
        while due.len() < limit && self.next_deadline_ms(now).is_some_and(|next| next <= now_ms) {
            let Some(Reverse((_, id))) = self.queue.pop() else { break };
            if let Some(entry) = self.entries.get_mut(&id) {
                entry.set_flag(EXPIRING);
                due.push(DueLease { id, deadline_ms: entry.deadline_ms(), was_renewed: entry.has_flag(RENEWED) });
            }
        }
        due
    }

    fn classify_queue_item(&self, at: u64, id: LeaseId) -> QueueItem {
        match self.entries.get(&id) {
            // An earlier deadline has an item of its own.
            Some(entry) if !entry.has_flag(EXPIRING) && entry.deadline_ms() >= at => {
                QueueItem::Current(entry.deadline_ms())
            }
            Some(_) | None => QueueItem::Stale,
        }
    }

    /// Finishes the expiry attempt for leases from `take_due`. Any that were not expired become due again.
    pub(crate) fn finish_expiry(&mut self, due: &[DueLease]) {
        for DueLease { id, .. } in due {
            let Some(entry) = self.entries.get_mut(id).filter(|entry| entry.has_flag(EXPIRING)) else { continue };
            entry.clear_flag(EXPIRING);
            let deadline_ms = entry.deadline_ms();
            self.enqueue(deadline_ms, *id);
        }
    }

    fn enqueue(&mut self, at: u64, id: LeaseId) {
        if self.queue.len() == self.queue.capacity() {
            self.queue.reserve_exact((self.queue.len() / GROWTH_DIVISOR).max(64));
        }
        self.queue.push(Reverse((at, id)));
        self.prune_stale_items();
    }

    /// Rebuilds the queue when most of it is stale. Leases may be granted and revoked long before their items come up.
    fn prune_stale_items(&mut self) {
        if self.queue.len() <= 2 * self.entries.len() + STALE_ITEMS_MIN {
            return;
        }
        let live = self.entries.iter().filter(|(_, entry)| !entry.has_flag(EXPIRING));
        let items: Vec<_> = live.map(|(id, entry)| Reverse((entry.deadline_ms(), *id))).collect();
        self.queue = items.into();
        self.entries.shrink_to(2 * self.entries.len());
    }

    #[cfg(test)]
    pub(super) fn memory_bytes(&self) -> usize {
        // The standard table keeps a power of two of buckets, at most 7/8 full, and a control byte each.
        let buckets = (self.entries.capacity() * 8 / 7).next_power_of_two();
        let bucket = size_of::<(LeaseId, Entry)>() + 1;
        buckets * bucket + self.queue.capacity() * size_of::<Reverse<(u64, LeaseId)>>()
    }
}
