//! A ring buffer of the newest events, which lets a slightly lagging watcher catch up without reading the disk.
//!
//! Invariant: it holds every published revision above `floor`, in ascending order, within its byte limit.

use std::collections::VecDeque;
use tenure_model::limits::IDLE_CACHE_BYTES;
use tenure_model::{Event, Revision, RevisionEvents};

/// The memory that an event takes in addition to its key and value.
const EVENT_OVERHEAD_BYTES: usize = 192;

#[derive(Debug)]
pub(super) struct Ring {
    entries: VecDeque<(RevisionEvents, usize)>,
    bytes: usize,
    bytes_max: usize,
    /// The sum of all that was ever pushed. It wraps around.
    pushed_bytes: usize,
    /// Revisions up to this one are not in the ring (any more).
    floor: Revision,
    /// The newest revision published.
    revision: Revision,
}

#[derive(Debug)]
pub(super) enum RingRead {
    /// Whole revisions in order; `more` if the ring holds further ones.
    Revisions { revisions: Vec<RevisionEvents>, more: bool },
    /// The requested revision has not been published yet.
    NotPublished,
    /// The requested revision is no longer in the ring.
    Evicted,
}

impl Ring {
    pub(super) fn new(revision: Revision, bytes_max: usize) -> Self {
        Self { entries: VecDeque::new(), bytes: 0, bytes_max, pushed_bytes: 0, floor: revision, revision }
    }

    pub(super) fn revision(&self) -> Revision {
        self.revision
    }

    pub(super) fn push(&mut self, events: RevisionEvents) {
        assert!(events.revision > self.revision, "revision {} published after {}", events.revision, self.revision);
        if events.revision != self.revision + 1 {
            // The skipped revisions were not published here. Watchers get them from history.
            self.reset(events.revision - 1);
        }
        self.revision = events.revision;
        let bytes = events_bytes(&events.events);
        self.bytes += bytes;
        self.pushed_bytes = self.pushed_bytes.wrapping_add(bytes);
        self.entries.push_back((events, bytes));
        self.evict(self.bytes_max, Revision::MAX);
    }

    fn evict(&mut self, bytes_max: usize, up_to: Revision) {
        while self.bytes > bytes_max
            && let Some((gone, bytes)) = self.entries.pop_front_if(|(oldest, _)| oldest.revision <= up_to)
        {
            self.floor = gone.revision;
            self.bytes -= bytes;
        }
    }

    pub(super) fn pushed_bytes(&self) -> usize {
        self.pushed_bytes
    }

    pub(super) fn can_shrink(&self) -> bool {
        self.bytes > IDLE_CACHE_BYTES
    }

    /// Frees the memory of the revisions up to this one, except for the newest few.
    pub(super) fn shrink(&mut self, up_to: Revision) {
        self.evict(IDLE_CACHE_BYTES, up_to);
        self.entries.shrink_to(2 * self.entries.len());
    }

    /// Clears the ring, because the store jumped to `revision` without publishing the revisions before it.
    pub(super) fn reset(&mut self, revision: Revision) {
        self.entries.clear();
        self.bytes = 0;
        self.floor = revision;
        self.revision = revision;
    }

    /// Returns revisions from `from` on: at least one, then as many as fit both limits.
    pub(super) fn read_from(&self, from: Revision, events_max: usize, bytes_max: usize) -> RingRead {
        if from > self.revision {
            return RingRead::NotPublished;
        }
        if from <= self.floor {
            return RingRead::Evicted;
        }
        let first = self.entries.partition_point(|(entry, _)| entry.revision < from);
        let (mut revisions, mut events_left, mut bytes_left) = (Vec::new(), events_max, bytes_max);
        for (entry, bytes) in self.entries.range(first..) {
            let fits = entry.events.len() <= events_left && *bytes <= bytes_left;
            if !fits && !revisions.is_empty() {
                return RingRead::Revisions { revisions, more: true };
            }
            events_left = events_left.saturating_sub(entry.events.len());
            bytes_left = bytes_left.saturating_sub(*bytes);
            revisions.push(entry.clone());
        }
        RingRead::Revisions { revisions, more: false }
    }
}

/// Estimates the memory that these events take.
#[must_use]
pub fn events_bytes(events: &[Event]) -> usize {
    events.iter().map(|event| EVENT_OVERHEAD_BYTES + event.kv.key.len() + event.kv.value.len()).sum()
}
