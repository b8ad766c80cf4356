//! Counts the applied bytes that no snapshot covers yet, and how long it took to apply them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Bytes of applied entries that are in no snapshot.
#[derive(Debug, Default)]
pub(crate) struct LogTail {
    since_snapshot_start: AtomicU64,
    /// The bytes that are covered by the snapshot that is being written.
    in_pending_snapshot: AtomicU64,
    /// The time spent applying since the last snapshot began, in nanoseconds.
    apply_ns: AtomicU64,
}

impl LogTail {
    pub(crate) fn add_bytes(&self, bytes: usize) {
        self.since_snapshot_start.fetch_add(u64::try_from(bytes).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(crate) fn add_apply_time(&self, took: Duration) {
        self.apply_ns.fetch_add(u64::try_from(took.as_nanos()).unwrap_or(0), Ordering::Relaxed);
    }

    /// Returns about how long a restart would take to apply the entries since the last snapshot began.
    pub(crate) fn replay_time(&self) -> Duration {
        Duration::from_nanos(self.apply_ns.load(Ordering::Relaxed))
    }

    /// Resets the count after the state was replaced from a snapshot.
    pub(crate) fn reset(&self) {
        self.since_snapshot_start.store(0, Ordering::Relaxed);
        self.in_pending_snapshot.store(0, Ordering::Relaxed);
        self.apply_ns.store(0, Ordering::Relaxed);
    }

    pub(crate) fn begin_snapshot(&self) {
        self.apply_ns.store(0, Ordering::Relaxed);
        self.in_pending_snapshot.store(self.since_snapshot_start.swap(0, Ordering::Relaxed), Ordering::Relaxed);
    }

    pub(crate) fn finish_snapshot(&self, is_written: bool) {
        let bytes = self.in_pending_snapshot.swap(0, Ordering::Relaxed);
        if !is_written {
            self.since_snapshot_start.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    pub(crate) fn bytes_since_snapshot_start(&self) -> u64 {
        self.since_snapshot_start.load(Ordering::Relaxed)
    }

    pub(crate) fn bytes_not_in_snapshot(&self) -> u64 {
        self.bytes_since_snapshot_start().saturating_add(self.in_pending_snapshot.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_counts_bytes_that_no_snapshot_covers() {
        let tail = LogTail::default();
        let both = || (tail.bytes_since_snapshot_start(), tail.bytes_not_in_snapshot());
        tail.add_bytes(100);
        assert_eq!(both(), (100, 100));
        tail.begin_snapshot();
        tail.add_bytes(10);
        assert_eq!(both(), (10, 110), "what is written does not count yet");
        tail.finish_snapshot(false);
        assert_eq!(both(), (110, 110), "it was not written");
        tail.begin_snapshot();
        tail.add_bytes(1);
        tail.finish_snapshot(true);
        assert_eq!(both(), (1, 1));
        tail.begin_snapshot();
        tail.reset();
        tail.finish_snapshot(false);
        assert_eq!(both(), (0, 0), "a state from elsewhere was put in its place");
    }
}
