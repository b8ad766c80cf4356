//! Tracks how far the local log is durable, and lets tasks wait for an index.
//!
//! openraft applies a committed entry as soon as it is *submitted* to the local log. If other members form the quorum,
//! the state could run ahead of the log on this disk. So applying, publishing a snapshot and installing one all wait
//! here. Invariant: the flushed index never covers an entry that this disk does not hold, even if the log is truncated
//! and new entries reuse the indexes while the old ones are still being written.

use crate::protocol::types::Types;
use openraft::alias::InstantOf;
use openraft::type_config::TypeConfigExt as _;
use parking_lot::Mutex;
use std::collections::VecDeque;
use tokio::sync::watch;

#[derive(Debug)]
pub(crate) struct FlushTracker {
    submitted: Mutex<Submitted>,
    /// The first index that is not known to be durable.
    first_unflushed: watch::Sender<u64>,
}

#[derive(Debug)]
struct Submitted {
    /// Increases with every truncation, so that writes from before it can be ignored.
    generation: u64,
    /// The first index that has not been submitted to the log.
    next: u64,
    /// For each write that is not flushed, the index after its last entry, and when it was submitted.
    writes: VecDeque<(u64, InstantOf<Types>)>,
}

/// An entry that has been submitted to the log, and is not durable yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unflushed {
    pub(crate) index: u64,
    pub(crate) submitted_at: InstantOf<Types>,
}

impl FlushTracker {
    pub(crate) fn new(next: u64) -> Self {
        let submitted = Submitted { generation: 0, next, writes: VecDeque::new() };
        Self { submitted: Mutex::new(submitted), first_unflushed: watch::Sender::new(next) }
    }

    /// Records that the entries before index `next` were submitted to the log. Returns the generation to pass to
    /// `record_flushed`.
    pub(crate) fn record_submitted(&self, next: u64) -> u64 {
        let mut written = self.submitted.lock();
        if next > written.next {
            written.next = next;
            written.writes.push_back((next, Types::now()));
        }
        written.generation
    }

    /// Records that all entries before index `next` are durable. Ignored if `generation` is out of date.
    pub(crate) fn record_flushed(&self, generation: u64, next: u64) {
        let mut written = self.submitted.lock();
        // After a truncation, these indexes may belong to new entries that are not on disk yet.
        if written.generation == generation {
            while written.writes.pop_front_if(|(end, _)| *end <= next).is_some() {}
            self.first_unflushed.send_if_modified(|unflushed| {
                let higher = next > *unflushed;
                *unflushed = next.max(*unflushed);
                higher
            });
        }
    }

    /// Records that the entries from `next` on are about to be truncated. Returns the new generation.
    pub(crate) fn record_truncation(&self, next: u64) -> u64 {
        let mut written = self.submitted.lock();
        written.generation += 1;
        written.writes.clear();
        written.next = next.min(written.next);
        self.first_unflushed.send_if_modified(|unflushed| {
            let lower = next < *unflushed;
            *unflushed = next.min(*unflushed);
            lower
        });
        written.generation
    }

    /// Returns the last entry of the oldest write that is not flushed.
    pub(crate) fn find_oldest_unflushed(&self) -> Option<Unflushed> {
        self.submitted.lock().writes.front().map(|&(next, submitted_at)| Unflushed { index: next - 1, submitted_at })
    }

    /// Waits until everything that was appended before the call is durable.
    pub(crate) async fn wait_for_all(&self) {
        let next = self.submitted.lock().next;
        if let Some(last) = next.checked_sub(1) {
            self.wait_for_index(last).await;
        }
    }

    /// The first index that is not known to be durable.
    pub(crate) fn first_unflushed(&self) -> u64 {
        *self.first_unflushed.borrow()
    }

    /// Waits until the entry at `index` and all before it are durable.
    pub(crate) async fn wait_for_index(&self, index: u64) {
        if self.first_unflushed() > index {
            return;
        }
        let mut unflushed = self.first_unflushed.subscribe();
        // This cannot fail, because `self` owns the sender.
        drop(unflushed.wait_for(|next| *next > index).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_from_before_a_truncation_is_ignored() {
        let flushed = FlushTracker::new(5);
        let old = flushed.record_submitted(10);
        let new = flushed.record_truncation(3);
        assert_eq!(flushed.first_unflushed(), 3);
        flushed.record_flushed(old, 10);
        assert_eq!(flushed.first_unflushed(), 3, "index 9 now belongs to an entry still in memory");
        flushed.record_flushed(new, 7);
        assert_eq!(flushed.first_unflushed(), 7);
    }

    #[test]
    fn flushed_index_never_decreases_without_truncation() {
        let flushed = FlushTracker::new(0);
        let generation = flushed.record_submitted(4);
        flushed.record_flushed(generation, 4);
        flushed.record_flushed(generation, 2);
        assert_eq!(flushed.first_unflushed(), 4);
    }

    #[tokio::test]
    async fn waiters_wake_at_their_index() {
        let flushed = FlushTracker::new(0);
        flushed.record_flushed(0, 3);
        flushed.wait_for_index(2).await;
        let wait = flushed.wait_for_index(3);
        tokio::pin!(wait);
        assert!(futures_util::poll!(&mut wait).is_pending());
        flushed.record_flushed(0, 4);
        wait.await;
    }
}
