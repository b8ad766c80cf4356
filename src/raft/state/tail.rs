//! Counts the applied bytes that no snapshot covers yet.

use std::sync::atomic::{AtomicU64, Ordering};

/// Bytes of applied entries that are in no snapshot.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    since_begun: AtomicU64,
    /// The bytes that are covered by the snapshot that is being written.
    in_writing: AtomicU64,
}

impl Tail {
    pub(crate) fn grow(&self, bytes: usize) {
        self.since_begun.fetch_add(u64::try_from(bytes).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Resets the count after the state was replaced from a snapshot.
    pub(crate) fn forget(&self) {
        self.since_begun.store(0, Ordering::Relaxed);
        self.in_writing.store(0, Ordering::Relaxed);
    }

    pub(crate) fn begin(&self) {
        self.in_writing.store(self.since_begun.swap(0, Ordering::Relaxed), Ordering::Relaxed);
    }

    pub(crate) fn end(&self, is_written: bool) {
        let bytes = self.in_writing.swap(0, Ordering::Relaxed);
        if !is_written {
            self.since_begun.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    pub(crate) fn since_begun(&self) -> u64 {
        self.since_begun.load(Ordering::Relaxed)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.since_begun().saturating_add(self.in_writing.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tail_is_what_no_snapshot_has() {
        let tail = Tail::default();
        let both = || (tail.since_begun(), tail.bytes());
        tail.grow(100);
        assert_eq!(both(), (100, 100));
        tail.begin();
        tail.grow(10);
        assert_eq!(both(), (10, 110), "what is written does not count yet");
        tail.end(false);
        assert_eq!(both(), (110, 110), "it was not written");
        tail.begin();
        tail.grow(1);
        tail.end(true);
        assert_eq!(both(), (1, 1));
        tail.begin();
        tail.forget();
        tail.end(false);
        assert_eq!(both(), (0, 0), "a state from elsewhere was put in its place");
    }
}
