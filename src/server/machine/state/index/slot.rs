//! The cache slot in which a key keeps its newest value, unless that is part of its record.
//!
//! A slot needs no cache bookkeeping, because the index finds it. Invariants: a cached value equals the one in the
//! block store. Caching affects the cost of a reply, never its content. Only slots of the newest index count towards
//! memory use, so the total is exact no matter which thread fills them.

use bytes::Bytes;
use parking_lot::Mutex;

/// The memory that a cached value takes in addition to its bytes.
const OVERHEAD_BYTES: u64 = 64;

#[derive(Debug, Default)]
pub(crate) struct ValueSlot(Mutex<Content>);

#[derive(Debug, Default)]
struct Content {
    value: Option<Bytes>,
    /// Whether the key is in the newest index.
    is_counted: bool,
    /// Whether the value was read since the last eviction sweep.
    is_recently_used: bool,
    /// When a reader last missed the value in a full cache, on the clock of `ValueCache`. 0 means never.
    missed_at: u32,
}

impl Content {
    /// Returns this slot's contribution to the cache's memory use.
    fn counted_bytes(&self) -> u64 {
        self.value.as_ref().filter(|_| self.is_counted).map_or(0, cached_value_bytes)
    }
}

fn cached_value_bytes(value: &Bytes) -> u64 {
    OVERHEAD_BYTES + u64::try_from(value.len()).unwrap_or(u64::MAX / 2)
}

/// A change in the total memory use of all counted slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(crate) struct MemoryChange {
    pub(crate) added: u64,
    pub(crate) removed: u64,
}

impl ValueSlot {
    pub(super) fn with_value(value: Bytes) -> Self {
        Self(Mutex::new(Content { value: Some(value), ..Content::default() }))
    }

    /// Returns the cached value and marks it as recently used.
    pub(crate) fn get(&self) -> Option<Bytes> {
        let mut content = self.0.lock();
        content.is_recently_used = content.value.is_some();
        content.value.clone()
    }

    /// Records a miss, and returns when the previous one was.
    pub(crate) fn replace_missed_at(&self, now: u32) -> Option<u32> {
        Some(std::mem::replace(&mut self.0.lock().missed_at, now.max(1))).filter(|before| *before != 0)
    }

    /// Caches a value for the next reader, unless the key has left the newest index.
    pub(crate) fn cache_value(&self, value: Bytes) -> MemoryChange {
        self.update_content(|content| {
            if content.is_counted {
                content.value = Some(value);
            }
        })
    }

    /// Records that the key entered or left the newest index. A key that left keeps its value for readers that still
    /// hold it.
    pub(crate) fn set_counted(&self, counted: bool) -> MemoryChange {
        self.update_content(|content| content.is_counted = counted)
    }

    /// Drops the value, unless it was read since the previous call.
    pub(crate) fn evict_if_unused(&self) -> MemoryChange {
        self.update_content(|content| {
            if !std::mem::take(&mut content.is_recently_used) {
                content.value = None;
            }
        })
    }

    #[cfg(test)]
    pub(crate) fn counted_bytes(&self) -> u64 {
        self.0.lock().counted_bytes()
    }

    /// Returns an uncounted copy of this slot for the record that replaces this one. This slot stays counted until
    /// `set_counted(false)`, so the total may briefly be too high.
    pub(super) fn copy_uncounted(&self) -> Self {
        let content = self.0.lock();
        Self(Mutex::new(Content {
            value: content.value.clone(),
            is_counted: false,
            is_recently_used: content.is_recently_used,
            missed_at: content.missed_at,
        }))
    }

    fn update_content(&self, change: impl FnOnce(&mut Content)) -> MemoryChange {
        let mut content = self.0.lock();
        let before = content.counted_bytes();
        change(&mut content);
        MemoryChange { added: content.counted_bytes(), removed: before }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_value() -> Bytes {
        Bytes::from_static(b"0123456789")
    }

    #[test]
    fn only_slots_in_the_newest_index_are_counted_and_filled() {
        let slot = ValueSlot::with_value(sample_value());
        assert_eq!(slot.set_counted(true), MemoryChange { added: 74, removed: 0 });
        assert_eq!(slot.set_counted(false), MemoryChange { added: 0, removed: 74 });
        assert_eq!(slot.get(), Some(sample_value()), "for readers of older states");
        let empty = ValueSlot::default();
        assert_eq!(empty.cache_value(sample_value()), MemoryChange { added: 0, removed: 0 });
        assert_eq!(empty.get(), None);
        assert_eq!(empty.set_counted(true), MemoryChange { added: 0, removed: 0 });
        assert_eq!(empty.cache_value(sample_value()), MemoryChange { added: 74, removed: 0 });
        assert_eq!(empty.cache_value(sample_value()), MemoryChange { added: 74, removed: 74 });
    }

    #[test]
    fn recently_read_value_survives_one_eviction_sweep() {
        let slot = ValueSlot::with_value(sample_value());
        assert_eq!(slot.set_counted(true).added, 74);
        assert_eq!(slot.get(), Some(sample_value()));
        assert_eq!(slot.evict_if_unused(), MemoryChange { added: 74, removed: 74 });
        assert_eq!(slot.evict_if_unused(), MemoryChange { added: 0, removed: 74 });
        assert_eq!(slot.evict_if_unused(), MemoryChange { added: 0, removed: 0 });
        assert_eq!(slot.get(), None);
    }
}
