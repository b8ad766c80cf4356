//! The cache slot in which a key keeps its newest value.
//!
//! A slot needs no cache bookkeeping, because the index finds it. Invariants: a cached value equals the one in the
//! block store. Caching affects the cost of a reply, never its content. Only slots of the newest index count towards
//! memory use, so the total is exact no matter which thread fills them.

use bytes::Bytes;
use parking_lot::Mutex;

/// The memory that a cached value takes in addition to its bytes.
const OVERHEAD_BYTES: u64 = 64;

#[derive(Debug, Default)]
pub(crate) struct Slot(Mutex<Content>);

#[derive(Debug, Default)]
struct Content {
    value: Option<Bytes>,
    /// Whether the key is in the newest index.
    counted: bool,
    /// Whether the value was read since the last eviction sweep.
    used: bool,
    /// Whether the key's lease has changed since the stored version was written.
    rehung: bool,
}

impl Content {
    /// Returns this slot's contribution to the cache's memory use.
    fn cost(&self) -> u64 {
        self.value.as_ref().filter(|_| self.counted).map_or(0, cost)
    }
}

fn cost(value: &Bytes) -> u64 {
    OVERHEAD_BYTES + u64::try_from(value.len()).unwrap_or(u64::MAX / 2)
}

/// A change in the total memory use of all counted slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(crate) struct Change {
    pub(crate) added: u64,
    pub(crate) removed: u64,
}

impl Slot {
    pub(crate) fn full(value: Bytes) -> Self {
        Self(Mutex::new(Content { value: Some(value), ..Content::default() }))
    }

    /// Returns the cached value and marks it as recently used.
    pub(crate) fn get(&self) -> Option<Bytes> {
        let mut content = self.0.lock();
        content.used = true;
        content.value.clone()
    }

    /// Caches a value for the next reader, unless the key has left the newest index.
    pub(crate) fn fill(&self, value: Bytes) -> Change {
        self.change(|content| {
            if content.counted {
                content.value = Some(value);
            }
        })
    }

    /// Records that the key entered or left the newest index. A key that left keeps its value for readers that still
    /// hold it.
    pub(crate) fn count(&self, counted: bool) -> Change {
        self.change(|content| content.counted = counted)
    }

    /// Drops the value, unless it was read since the previous call.
    pub(crate) fn evict(&self) -> Change {
        self.change(|content| {
            if !std::mem::take(&mut content.used) {
                content.value = None;
            }
        })
    }

    #[cfg(test)]
    pub(crate) fn counted_bytes(&self) -> u64 {
        self.0.lock().cost()
    }

    /// Returns an uncounted copy of this slot for the record that replaces this one. This slot stays counted until
    /// `count(false)`, so the total may briefly be too high.
    pub(super) fn moved(&self) -> Self {
        let content = self.0.lock();
        Self(Mutex::new(Content {
            value: content.value.clone(),
            counted: false,
            used: content.used,
            rehung: content.rehung,
        }))
    }

    /// Records that the key's lease no longer matches the one in its stored version.
    pub(crate) fn rehang(&self) {
        self.0.lock().rehung = true;
    }

    pub(crate) fn is_rehung(&self) -> bool {
        self.0.lock().rehung
    }

    fn change(&self, change: impl FnOnce(&mut Content)) -> Change {
        let mut content = self.0.lock();
        let before = content.cost();
        change(&mut content);
        Change { added: content.cost(), removed: before }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value() -> Bytes {
        Bytes::from_static(b"0123456789")
    }

    #[test]
    fn only_what_is_in_the_newest_index_is_counted_and_filled() {
        let slot = Slot::full(value());
        assert_eq!(slot.count(true), Change { added: 74, removed: 0 });
        assert_eq!(slot.count(false), Change { added: 0, removed: 74 });
        assert_eq!(slot.get(), Some(value()), "for readers of older states");
        let empty = Slot::default();
        assert_eq!(empty.fill(value()), Change { added: 0, removed: 0 });
        assert_eq!(empty.get(), None);
        assert_eq!(empty.count(true), Change { added: 0, removed: 0 });
        assert_eq!(empty.fill(value()), Change { added: 74, removed: 0 });
        assert_eq!(empty.fill(value()), Change { added: 74, removed: 74 });
    }

    #[test]
    fn a_value_that_is_read_gets_a_second_chance() {
        let slot = Slot::full(value());
        assert_eq!(slot.count(true).added, 74);
        assert_eq!(slot.get(), Some(value()));
        assert_eq!(slot.evict(), Change { added: 74, removed: 74 });
        assert_eq!(slot.evict(), Change { added: 0, removed: 74 });
        assert_eq!(slot.evict(), Change { added: 0, removed: 0 });
        assert_eq!(slot.get(), None);
    }
}
