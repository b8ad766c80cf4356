//! The value cache in front of the block store: memory accounting, eviction, and previous values.
//!
//! Current values are cached in the index itself (`Slot`), under a byte budget enforced by CLOCK eviction. Superseded
//! versions are kept for a while if watchers have recently asked for previous values.
//!
//! Invariant: everything cached is in the block store, or will be once the current batch is appended. Losing it costs
//! time but never changes a reply.

use super::index::{Direction, Index, KeyRecord, Place};
use crate::model::{KeyRange, Revision};
use crate::storage::blocks::BlockStore;
use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// The memory that a cached superseded version takes in addition to its key and value.
const FORMER_OVERHEAD_BYTES: u64 = 256;
const FORMER_BYTES_MAX: u64 = 16 << 20;
/// The budget for superseded versions in each namespace other than `default`. There may be thousands of namespaces.
const FORMER_BYTES_BESIDE: u64 = 64 << 10;
/// Caching of superseded versions stops after this many writes without a request for a previous value.
const FORMER_UNASKED_MAX: u64 = 100_000;
/// The maximum number of keys that a sweep visits after one batch. It is enough to offset the largest batch by evicting
/// the smallest values.
const SWEEP_KEYS_MAX: usize = 16 << 10;

#[derive(Debug, Clone)]
struct ByBytes;

impl Weighter<(Revision, u32), Arc<KeyRecord>> for ByBytes {
    fn weight(&self, _: &(Revision, u32), key: &Arc<KeyRecord>) -> u64 {
        let name = u64::try_from(key.key.len()).unwrap_or(u64::MAX / 4);
        FORMER_OVERHEAD_BYTES + name + u64::from(key.head.value_size)
    }
}

/// The value cache's budget and usage in bytes, shared by all stores of a member.
#[derive(Debug)]
struct Room {
    budget: u64,
    held: AtomicU64,
    sharers: AtomicU64,
}

#[derive(Debug)]
pub(crate) struct Values {
    pub(crate) store: Arc<BlockStore>,
    room: Arc<Room>,
    /// Whether the keys belong to another store. If so, there is no accounting and no slot is filled.
    is_apart: bool,
    /// The bytes held by the slots of the newest index.
    held: AtomicU64,
    former: Cache<(Revision, u32), Arc<KeyRecord>, ByBytes>,
    /// The number of versions superseded since a previous value was last requested.
    unasked: AtomicU64,
    /// The revision up to which the block store has been trimmed.
    trimmed: AtomicI64,
}

impl Values {
    pub(crate) fn new(store: Arc<BlockStore>, budget: u64) -> Self {
        let room = Room { budget, held: AtomicU64::new(0), sharers: AtomicU64::new(0) };
        Self::sharing(Arc::new(room), store, FORMER_BYTES_MAX)
    }

    /// Creates the cache for another store that shares this one's storage engines and memory budget.
    pub(crate) fn beside(&self) -> Self {
        Self::sharing(Arc::clone(&self.room), Arc::new(self.store.beside()), FORMER_BYTES_BESIDE)
    }

    fn sharing(room: Arc<Room>, store: Arc<BlockStore>, former_bytes: u64) -> Self {
        room.sharers.fetch_add(1, Ordering::Relaxed);
        let former = usize::try_from(former_bytes / (2 * FORMER_OVERHEAD_BYTES)).unwrap_or(usize::MAX);
        Self {
            store,
            room,
            is_apart: false,
            held: AtomicU64::new(0),
            former: Cache::with_weighter(former, former_bytes, ByBytes),
            unasked: AtomicU64::new(FORMER_UNASKED_MAX),
            trimmed: AtomicI64::new(0),
        }
    }

    /// Creates a cache without accounting, for a copy of a state whose keys still belong to the original.
    pub(crate) fn apart(store: Arc<BlockStore>) -> Self {
        Self {
            store,
            room: Arc::new(Room { budget: u64::MAX, held: AtomicU64::new(0), sharers: AtomicU64::new(1) }),
            is_apart: true,
            held: AtomicU64::new(0),
            former: Cache::with_weighter(0, 0, ByBytes),
            unasked: AtomicU64::new(u64::MAX / 2),
            trimmed: AtomicI64::new(0),
        }
    }

    pub(crate) fn trimmed(&self) -> Revision {
        self.trimmed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_trimmed(&self, upto: Revision) {
        self.trimmed.store(upto, Ordering::Relaxed);
    }

    /// Starts counting the cached value of a key that enters the newest index.
    pub(crate) fn adopt(&self, key: &KeyRecord) {
        if !self.is_apart {
            self.note(key.slot.count(true));
        }
    }

    /// Stops counting the cached value of a key that has left the newest index.
    pub(crate) fn release(&self, key: &KeyRecord) {
        if !self.is_apart {
            self.note(key.slot.count(false));
        }
    }

    /// Caches a value read from the block store. Copies the bytes so that they do not keep a whole block alive.
    pub(crate) fn fill(&self, key: &KeyRecord, value: &Bytes) {
        if !self.is_apart {
            self.note(key.slot.fill(Bytes::copy_from_slice(value)));
        }
    }

    fn note(&self, change: super::index::Change) {
        // Each slot's share is exact, so the sum can be negative only while another thread is between two instructions.
        let added = change.added.wrapping_sub(change.removed);
        self.held.fetch_add(added, Ordering::Relaxed);
        self.room.held.fetch_add(added, Ordering::Relaxed);
    }

    /// Caches a superseded version if previous values have been requested recently.
    pub(crate) fn keep_former(&self, key: Arc<KeyRecord>) {
        match self.unasked.fetch_add(1, Ordering::Relaxed) {
            unasked if unasked < FORMER_UNASKED_MAX => self.former.insert((key.head.main, key.head.sub), key),
            FORMER_UNASKED_MAX => self.former.clear(),
            _ => {}
        }
    }

    pub(crate) fn former(&self, main: Revision, sub: u32) -> Option<Arc<KeyRecord>> {
        self.unasked.store(0, Ordering::Relaxed);
        self.former.get(&(main, sub))
    }

    pub(crate) fn forget_former(&self, place: Place) {
        self.former.remove(&(place.main, place.sub));
    }

    /// Checks whether this store can skip eviction. Half of the budget is split evenly between the stores, and a store
    /// below its share never evicts, so one store cannot starve the others.
    pub(crate) fn has_room(&self) -> bool {
        let Room { budget, held, sharers } = &*self.room;
        sum_of(held) < *budget || self.held_bytes() < *budget / (2 * sharers.load(Ordering::Relaxed).max(1))
    }

    pub(crate) fn held_bytes(&self) -> u64 {
        sum_of(&self.held)
    }
}

impl Drop for Values {
    fn drop(&mut self) {
        self.room.held.fetch_sub(self.held.load(Ordering::Relaxed), Ordering::Relaxed);
        self.room.sharers.fetch_sub(1, Ordering::Relaxed);
    }
}

fn sum_of(held: &AtomicU64) -> u64 {
    let held = held.load(Ordering::Relaxed);
    if held > u64::MAX / 2 { 0 } else { held }
}

/// The hand of the CLOCK eviction: the key at which the next sweep starts.
#[derive(Debug, Default)]
pub(crate) struct Hand(Bytes);

impl Hand {
    /// Evicts values until the cache is within budget, visiting at most `SWEEP_KEYS_MAX` keys.
    pub(crate) fn sweep(&mut self, values: &Values, index: &Index) {
        // Two passes evict everything possible: the first clears the `used` flags, the second drops the values.
        let two_turns = usize::try_from(2 * index.entries()).unwrap_or(usize::MAX);
        let mut left = SWEEP_KEYS_MAX.min(two_turns);
        while left > 0 && !values.has_room() {
            let rest = KeyRange { start: self.0.clone(), end: None };
            let mut last = None;
            for key in index.iter(&rest, Direction::Forward, 0).take(left) {
                values.note(key.slot.evict());
                left -= 1;
                last = Some(&key.key);
                if values.has_room() {
                    break;
                }
            }
            self.0 = last.filter(|_| values.has_room() || left == 0).map_or_else(Bytes::new, |key| after(key));
        }
    }
}

fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
