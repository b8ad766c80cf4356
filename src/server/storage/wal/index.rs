//! The log's index: which entries it holds and where each is on disk, with a cache of the newest entries.
//!
//! Entries are contiguous, and a later entry always comes after an earlier one on disk. The index takes twelve bytes
//! per entry, plus the cached tail within its byte budget. It must not know files or threads.

use super::record::Checkpoint;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A position in the log files. Positions sort in write order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Position {
    pub segment: u32,
    pub offset: u32,
}

impl Position {
    pub(super) fn new(segment: u32, offset: usize) -> Self {
        Self { segment, offset: u32::try_from(offset).unwrap_or(u32::MAX) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryLocation {
    pub at: Position,
    pub len: u32,
}

/// The memory cost of a cached entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct LogIndex {
    purged: Option<(u64, Bytes)>,
    /// The index that the next entry must have. `None` allows any index, before the first entry of a log that was never
    /// purged.
    next_index: Option<u64>,
    /// During recovery, the number of live entries whose segments are gone. They are the oldest entries.
    missing_entries: u64,
    locations: VecDeque<EntryLocation>,
    /// The payloads of the newest entries. Never longer than `locations`.
    cache: VecDeque<Bytes>,
    cache_bytes: usize,
}

fn cache_cost_bytes(bytes: &Bytes) -> usize {
    bytes.len() + ENTRY_OVERHEAD_BYTES
}

impl LogIndex {
    /// Creates an index from a checkpoint. The checkpoint's live entries count as absent.
    pub(super) fn from_checkpoint(checkpoint: &Checkpoint) -> Self {
        Self {
            purged: checkpoint.purged.clone(),
            next_index: checkpoint.live.map(|(_, next)| next),
            missing_entries: checkpoint.live.map_or(0, |(first, next)| next - first),
            ..Self::default()
        }
    }

    pub(super) fn last_purge(&self) -> Option<&(u64, Bytes)> {
        self.purged.as_ref()
    }

    pub(super) fn next_index(&self) -> Option<u64> {
        self.next_index
    }

    pub(super) fn missing_entry_count(&self) -> u64 {
        self.missing_entries
    }

    fn first_located_index(&self) -> Option<u64> {
        Some(self.next_index? - self.locations.len() as u64)
    }

    /// Returns the first live index, or the next index if the log is empty. `None` if any index may come first.
    pub(super) fn first_index(&self) -> Option<u64> {
        Some(self.first_located_index()? - self.missing_entries)
    }

    pub(super) fn last_index(&self) -> Option<u64> {
        if self.locations.is_empty() && self.missing_entries == 0 { None } else { self.next_index?.checked_sub(1) }
    }

    pub(super) fn live_range(&self) -> Option<(u64, u64)> {
        Some((self.first_index()?, self.next_index?))
    }

    /// Adds an entry. The caller must have checked that `index` comes next.
    pub(super) fn push(&mut self, index: u64, slot: EntryLocation, bytes: Bytes) {
        debug_assert!(self.next_index.is_none_or(|next| next == index));
        self.next_index = Some(index + 1);
        self.locations.push_back(slot);
        self.cache_bytes += cache_cost_bytes(&bytes);
        self.cache.push_back(bytes);
    }

    /// Drops entries from `from` on.
    pub(super) fn truncate(&mut self, from: u64) {
        let (Some(next), Some(first)) = (self.next_index, self.first_index()) else { return };
        let from = from.max(first);
        let mut left = next.saturating_sub(from);
        while left > 0 && self.locations.pop_back().is_some() {
            if let Some(bytes) = self.cache.pop_back() {
                self.cache_bytes -= cache_cost_bytes(&bytes);
            }
            left -= 1;
        }
        // Any entries that remain to be dropped were in deleted segments. If they still counted as missing, recovery
        // would refuse an intact log.
        self.missing_entries -= left;
        self.next_index = Some(from.min(next));
    }

    /// Drops entries up to and including `upto`, which must be below `u64::MAX`.
    pub(super) fn purge(&mut self, upto: u64, position: Bytes) {
        if self.purged.as_ref().is_some_and(|(index, _)| *index >= upto) {
            return;
        }
        self.purged = Some((upto, position));
        match self.next_index {
            Some(next) if next > upto => {
                let mut left = (upto + 1).saturating_sub(self.first_index().unwrap_or(next));
                // During recovery, the oldest entries may be in deleted segments and have no location. Popping
                // locations for them would drop live entries.
                let absent = self.missing_entries.min(left);
                self.missing_entries -= absent;
                left -= absent;
                while left > 0 && self.locations.pop_front().is_some() {
                    if self.cache.len() > self.locations.len() {
                        self.drop_oldest_cached();
                    }
                    left -= 1;
                }
            }
            // The purge is beyond the end of the log, as after installing a snapshot. The log continues after it.
            _ => {
                self.locations.clear();
                self.cache.clear();
                self.cache_bytes = 0;
                self.missing_entries = 0;
                self.next_index = Some(upto + 1);
            }
        }
    }

    fn drop_oldest_cached(&mut self) {
        if let Some(bytes) = self.cache.pop_front() {
            self.cache_bytes -= cache_cost_bytes(&bytes);
        }
    }

    /// Evicts the oldest cached entries until the cache fits `budget`. Only entries before `written` are evicted.
    pub(super) fn evict_cached(&mut self, written: Position, budget: usize) {
        while self.cache_bytes > budget {
            let oldest = self.locations.len() - self.cache.len();
            // An entry that is still queued cannot be read from the disk, so it stays even if that exceeds the budget.
            if self.locations.get(oldest).is_none_or(|slot| slot.at >= written) {
                return;
            }
            self.drop_oldest_cached();
        }
    }

    /// Returns the segment of the oldest entry.
    pub(super) fn oldest_segment(&self) -> Option<u32> {
        self.locations.front().map(|slot| slot.at.segment)
    }

    pub(super) fn entry_location(&self, index: u64) -> Option<EntryLocation> {
        let at = usize::try_from(index.checked_sub(self.first_located_index()?)?).ok()?;
        self.locations.get(at).copied()
    }

    pub(super) fn cached_payload(&self, index: u64) -> Option<&Bytes> {
        let first_cached = self.next_index? - self.cache.len() as u64;
        self.cache.get(usize::try_from(index.checked_sub(first_cached)?).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location_at_offset(offset: u32) -> EntryLocation {
        EntryLocation { at: Position { segment: 1, offset }, len: 1 }
    }

    fn index_with_entries(range: std::ops::Range<u64>) -> LogIndex {
        let mut index = LogIndex::default();
        for i in range {
            index.push(i, location_at_offset(u32::try_from(i).unwrap() * 10), Bytes::from(vec![b'x'; 36]));
        }
        index
    }

    #[test]
    fn truncate_and_purge_keep_locations_and_cache_consistent() {
        let mut index = index_with_entries(5..20);
        index.evict_cached(Position { segment: 1, offset: 100 }, 0);
        assert!(index.cached_payload(9).is_none() && index.cached_payload(10).is_some(), "what is not written stays");
        index.purge(12, Bytes::new());
        assert_eq!((index.first_index(), index.last_index()), (Some(13), Some(19)));
        assert_eq!(index.entry_location(13), Some(location_at_offset(130)));
        assert!(index.entry_location(12).is_none() && index.cached_payload(12).is_none());
        index.truncate(15);
        assert_eq!(index.last_index(), Some(14));
        assert!(index.cached_payload(14).is_some() && index.cached_payload(15).is_none());
        assert_eq!(index.cache_bytes, 200);
        index.truncate(0);
        assert_eq!((index.first_index(), index.last_index(), index.cache_bytes), (Some(13), None, 0));
    }

    #[test]
    fn a_purge_beyond_the_end_moves_the_start() {
        let mut index = index_with_entries(0..3);
        index.purge(10, Bytes::from_static(b"p"));
        assert_eq!((index.first_index(), index.last_index(), index.next_index()), (Some(11), None, Some(11)));
        index.purge(4, Bytes::new());
        assert_eq!(index.last_purge(), Some(&(10, Bytes::from_static(b"p"))), "purging never goes back");
    }

    #[test]
    fn missing_entries_are_removed_by_purge_or_truncate() {
        let checkpoint = Checkpoint { live: Some((5, 10)), ..Checkpoint::default() };
        let mut index = LogIndex::from_checkpoint(&checkpoint);
        index.push(10, location_at_offset(0), Bytes::new());
        assert_eq!((index.first_index(), index.missing_entry_count()), (Some(5), 5));
        index.purge(6, Bytes::new());
        assert_eq!((index.first_index(), index.missing_entry_count()), (Some(7), 3));
        index.truncate(8);
        assert_eq!((index.first_index(), index.last_index(), index.missing_entry_count()), (Some(7), Some(7), 1));
        index.purge(7, Bytes::new());
        assert_eq!((index.missing_entry_count(), index.next_index()), (0, Some(8)));
    }
}
