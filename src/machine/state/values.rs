//! Values in memory, in front of the block store: how many bytes, which go, and the former ones.
//!
//! Newest values lie in the index itself (`Slot`), under a byte budget that is kept by a clock hand
//! that sweeps over the keys. Keys that were superseded are kept a while if watchers have lately asked
//! for former values. Invariant: all of this is what the block store holds or will hold when the batch
//! under way has been appended; losing it costs time, never an answer.

use super::index::{Direction, Index, KeyRecord, Place};
use crate::model::{KeyRange, Revision};
use crate::storage::blocks::BlockStore;
use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// What a superseded key in memory takes beside its name and value.
const FORMER_OVERHEAD_BYTES: u64 = 256;
const FORMER_BYTES_MAX: u64 = 16 << 20;
/// Of each namespace beside the default one, of which there may be thousands.
const FORMER_BYTES_BESIDE: u64 = 64 << 10;
/// Keys that are superseded before former values count as asked for no more.
const FORMER_UNASKED_MAX: u64 = 100_000;
/// Keys that the hand passes after one batch, at most: enough that a batch of the largest size is
/// made up for by values of the smallest.
const SWEEP_KEYS_MAX: usize = 16 << 10;

#[derive(Debug, Clone)]
struct ByBytes;

impl Weighter<(Revision, u32), Arc<KeyRecord>> for ByBytes {
    fn weight(&self, _: &(Revision, u32), key: &Arc<KeyRecord>) -> u64 {
        let name = u64::try_from(key.key.len()).unwrap_or(u64::MAX / 4);
        FORMER_OVERHEAD_BYTES + name + u64::from(key.head.value_size)
    }
}

/// The bytes of values that all histories of a member may keep in memory, and do.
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
    /// Keeps no accounts and fills no slots: its keys are another's.
    is_apart: bool,
    /// What the slots of the newest index hold.
    held: AtomicU64,
    former: Cache<(Revision, u32), Arc<KeyRecord>, ByBytes>,
    /// Keys that were superseded since somebody asked for a former value.
    unasked: AtomicU64,
    /// Revisions up to here have been through the block store's trim.
    trimmed: AtomicI64,
}

impl Values {
    pub(crate) fn new(store: Arc<BlockStore>, budget: u64) -> Self {
        let room = Room { budget, held: AtomicU64::new(0), sharers: AtomicU64::new(0) };
        Self::sharing(Arc::new(room), store, FORMER_BYTES_MAX)
    }

    /// Of another history, over the same engines.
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

    /// For a copy of a state whose keys stay with that.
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

    /// The key is in the newest index from now on.
    pub(crate) fn adopt(&self, key: &KeyRecord) {
        if !self.is_apart {
            self.note(key.slot.count(true));
        }
    }

    /// The key has left the newest index.
    pub(crate) fn release(&self, key: &KeyRecord) {
        if !self.is_apart {
            self.note(key.slot.count(false));
        }
    }

    /// A value that was read from the store. Its bytes are copied: they must not keep a block alive.
    pub(crate) fn fill(&self, key: &KeyRecord, value: &Bytes) {
        if !self.is_apart {
            self.note(key.slot.fill(Bytes::copy_from_slice(value)));
        }
    }

    fn note(&self, change: super::index::Change) {
        // Each slot's share is exact, so the sum can't fall below zero for longer than another
        // thread takes between two instructions.
        let added = change.added.wrapping_sub(change.removed);
        self.held.fetch_add(added, Ordering::Relaxed);
        self.room.held.fetch_add(added, Ordering::Relaxed);
    }

    /// Keeps a superseded version at hand, if such are asked for.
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

    /// Whoever has filled the room gives way: half of it is shared evenly, so that nobody goes without.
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

/// The clock hand: where the next sweep begins.
#[derive(Debug, Default)]
pub(crate) struct Hand(Bytes);

impl Hand {
    /// Evicts values until the budget is kept, or for as many keys as one batch may take.
    pub(crate) fn sweep(&mut self, values: &Values, index: &Index) {
        // Two turns evict all that can be evicted: the first clears the marks of use, the second takes the values.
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
