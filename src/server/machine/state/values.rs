//! The value cache in front of the block store: memory accounting, eviction, and previous values.
//!
//! Current values are cached in the index itself, under a byte budget. Small values may take half of it inline, as part of
//! their keys' records, where they stay until they are replaced. The others are in slots, and CLOCK eviction keeps those
//! within the rest. Once the cache is full, a value gets in only if it is read twice within a short time, so a scan pushes
//! nothing out.
//! Superseded versions are kept for a while if watchers have recently asked for previous values.
//!
//! Invariant: everything cached is in the block store, or will be once the current batch is appended. Losing it costs
//! time but never changes a reply.

use super::index::{Caching, Direction, INLINE_VALUE_BYTES_MAX, Index, KeyRecord, MemoryChange, ValueSlot, VersionRef};
use bytes::Bytes;
use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use tenure_model::{KeyRange, Revision};
use tenure_storage::blocks::BlockStore;

/// The memory that a cached superseded version takes in addition to its key and value.
const SUPERSEDED_OVERHEAD_BYTES: u64 = 256;
const SUPERSEDED_BYTES_MAX: u64 = 16 << 20;
/// Superseded versions take at most one part in this many of the budget, on top of it.
const SUPERSEDED_SHARE: u64 = 8;
/// Values up to this size are copied, not shared. A shared buffer needs its own header: 32 bytes after allocator
/// rounding.
const COPIED_VALUE_BYTES_MAX: usize = 1024;
/// What a miss counts at least.
const ENTRY_BYTES_MIN: u64 = 128;
/// The unit of the clock that counts missed bytes.
const MISS_TICK_BYTES: u64 = 1 << 10;
/// The budget for superseded versions in each namespace other than `default`. There may be thousands of namespaces.
const NAMESPACE_SUPERSEDED_BYTES_MAX: u64 = 64 << 10;
/// Caching of superseded versions stops after this many writes without a request for a previous value.
const WRITES_WITHOUT_PREV_READ_MAX: u64 = 100_000;
/// The maximum number of keys that a sweep visits after one batch. It is enough to offset the largest batch by evicting
/// the smallest values.
const SWEEP_KEYS_MAX: usize = 16 << 10;

#[derive(Debug, Clone)]
struct ByteWeighter;

impl Weighter<(Revision, u32), KeyRecord> for ByteWeighter {
    fn weight(&self, _: &(Revision, u32), key: &KeyRecord) -> u64 {
        let name = u64::try_from(key.key().len()).unwrap_or(u64::MAX / 4);
        SUPERSEDED_OVERHEAD_BYTES + name + u64::from(key.head.value_size)
    }
}

/// The value cache's budget and usage in bytes, shared by all stores of a member.
#[derive(Debug)]
struct SharedBudget {
    budget: u64,
    /// The bytes of inline values are part of these.
    used_bytes: AtomicU64,
    inline_bytes: AtomicU64,
    store_count: AtomicU64,
    /// The bytes that readers have missed while the cache was full.
    missed_bytes: AtomicU64,
}

impl SharedBudget {
    fn new(budget: u64) -> Arc<Self> {
        Arc::new(Self {
            budget,
            used_bytes: 0.into(),
            inline_bytes: 0.into(),
            store_count: 0.into(),
            missed_bytes: 0.into(),
        })
    }
}

#[derive(Debug)]
pub(crate) struct ValueCache {
    pub(crate) store: Arc<BlockStore>,
    shared: Arc<SharedBudget>,
    /// Whether the keys belong to another store. If so, there is no accounting and no slot is filled.
    is_untracked: bool,
    /// The bytes held by the slots of the newest index.
    slot_bytes: AtomicU64,
    /// The bytes of its inline values.
    inline_bytes: AtomicU64,
    superseded: Cache<(Revision, u32), KeyRecord, ByteWeighter>,
    /// The number of versions superseded since a previous value was last requested.
    writes_since_prev_read: AtomicU64,
    /// The revision up to which the block store has been trimmed.
    trimmed_revision: AtomicI64,
    /// The hand of the CLOCK eviction: the key at which the next sweep starts.
    eviction_hand: Mutex<Bytes>,
}

impl ValueCache {
    pub(crate) fn new(store: Arc<BlockStore>, budget: u64) -> Self {
        Self::with_shared_budget(SharedBudget::new(budget), store, SUPERSEDED_BYTES_MAX.min(budget / SUPERSEDED_SHARE))
    }

    /// Creates the cache for another store that shares this one's storage engines and memory budget.
    pub(crate) fn new_sibling(&self) -> Self {
        if self.is_untracked {
            return Self::new_untracked(Arc::new(self.store.new_sibling()));
        }
        Self::with_shared_budget(
            Arc::clone(&self.shared),
            Arc::new(self.store.new_sibling()),
            NAMESPACE_SUPERSEDED_BYTES_MAX,
        )
    }

    fn with_shared_budget(room: Arc<SharedBudget>, store: Arc<BlockStore>, former_bytes: u64) -> Self {
        room.store_count.fetch_add(1, Ordering::Relaxed);
        let former = usize::try_from(former_bytes / (2 * SUPERSEDED_OVERHEAD_BYTES)).unwrap_or(usize::MAX);
        Self {
            store,
            shared: room,
            is_untracked: false,
            slot_bytes: AtomicU64::new(0),
            inline_bytes: AtomicU64::new(0),
            superseded: Cache::with_weighter(former, former_bytes, ByteWeighter),
            writes_since_prev_read: AtomicU64::new(WRITES_WITHOUT_PREV_READ_MAX),
            trimmed_revision: AtomicI64::new(0),
            eviction_hand: Mutex::default(),
        }
    }

    /// Creates a cache without accounting, for a copy of a state whose keys still belong to the original.
    pub(crate) fn new_untracked(store: Arc<BlockStore>) -> Self {
        let mut cache = Self::with_shared_budget(SharedBudget::new(u64::MAX), store, 0);
        (cache.is_untracked, cache.writes_since_prev_read) = (true, AtomicU64::new(u64::MAX / 2));
        cache
    }

    pub(crate) fn trimmed_revision(&self) -> Revision {
        self.trimmed_revision.load(Ordering::Relaxed)
    }

    pub(crate) fn set_trimmed_revision(&self, upto: Revision) {
        self.trimmed_revision.store(upto, Ordering::Relaxed);
    }

    /// Returns how many more bytes of values may be inline.
    pub(crate) fn inline_room(&self) -> u64 {
        (self.shared.budget / 2).saturating_sub(load_byte_count(&self.shared.inline_bytes))
    }

    /// Decides where to keep a value that is being written.
    pub(crate) fn choose_caching<'a>(&self, value: &'a Bytes) -> Caching<'a> {
        match value.len() {
            bytes if bytes <= INLINE_VALUE_BYTES_MAX && (bytes as u64) < self.inline_room() => Caching::Inline(value),
            ..=COPIED_VALUE_BYTES_MAX => Caching::Slot(Bytes::copy_from_slice(value)),
            _ => Caching::Slot(value.clone()),
        }
    }

    /// Starts counting the cached value of a key that enters the newest index.
    pub(crate) fn start_tracking(&self, key: &KeyRecord) {
        self.set_counted(key, true);
    }

    /// Stops counting the cached value of a key that has left the newest index.
    pub(crate) fn stop_tracking(&self, key: &KeyRecord) {
        self.set_counted(key, false);
    }

    fn set_counted(&self, key: &KeyRecord, is_counted: bool) {
        match key.slot() {
            _ if self.is_untracked => {}
            Some(slot) => self.record_memory_change(slot.set_counted(is_counted)),
            None => {
                let counters = [&self.inline_bytes, &self.shared.inline_bytes, &self.shared.used_bytes];
                add_memory_change(counters, key.set_inline_counted(is_counted));
            }
        }
    }

    /// Caches a value read from the block store, if there is room or it deserves some. Copies the bytes so that they do
    /// not keep a whole block alive.
    pub(crate) fn cache_value(&self, key: &KeyRecord, value: &Bytes, index: &Index) {
        let bytes = value.len() as u64;
        if let Some(slot) = key.slot().filter(|_| !self.is_untracked)
            && (self.has_room_for(bytes) || self.is_repeated_miss(slot, bytes) && self.try_evict(index, bytes))
        {
            self.record_memory_change(slot.cache_value(Bytes::copy_from_slice(value)));
        }
    }

    /// Records a miss. Returns whether the previous one was so recent that the cache could have kept the value since.
    fn is_repeated_miss(&self, slot: &ValueSlot, bytes: u64) -> bool {
        let missed_bytes = self.shared.missed_bytes.fetch_add(bytes.max(ENTRY_BYTES_MIN), Ordering::Relaxed);
        let now = u32::try_from(missed_bytes / MISS_TICK_BYTES % (1 << u32::BITS)).unwrap_or(0).max(1);
        let age = slot.replace_missed_at(now).map(|before| u64::from(now.wrapping_sub(before)));
        age.is_some_and(|age| age * MISS_TICK_BYTES <= self.shared.budget / 2)
    }

    /// Makes room for a reader's value, unless another thread is evicting. Returns whether there is room.
    fn try_evict(&self, index: &Index, bytes: u64) -> bool {
        let hand = self.eviction_hand.try_lock().filter(|_| bytes < self.shared.budget);
        hand.is_some_and(|mut hand| self.evict_until_room_for(bytes, index, &mut hand))
    }

    /// Evicts what a batch has added beyond the budget.
    pub(crate) fn evict_to_budget(&self, index: &Index) {
        if !self.has_room_for(0) {
            self.evict_until_room_for(0, index, &mut self.eviction_hand.lock());
        }
    }

    /// Visits at most `SWEEP_KEYS_MAX` keys. Returns whether there is room.
    fn evict_until_room_for(&self, bytes: u64, index: &Index, hand: &mut Bytes) -> bool {
        // Two passes evict everything possible: the first clears the `is_recently_used` flags, the second drops the
        // values.
        let two_turns = usize::try_from(2 * index.entry_count()).unwrap_or(usize::MAX);
        let mut left = SWEEP_KEYS_MAX.min(two_turns);
        while left > 0 && !self.has_room_for(bytes) {
            let rest = KeyRange { start: hand.clone(), end: None };
            let mut last = None;
            for key in index.iter(&rest, Direction::Forward, 0).take(left) {
                key.slot().inspect(|slot| self.record_memory_change(slot.evict_if_unused()));
                left -= 1;
                last = Some(key.key());
                if self.has_room_for(bytes) {
                    break;
                }
            }
            *hand = last.filter(|_| self.has_room_for(bytes) || left == 0).map_or_else(Bytes::new, successor_key);
        }
        self.has_room_for(bytes)
    }

    fn record_memory_change(&self, change: MemoryChange) {
        add_memory_change([&self.slot_bytes, &self.shared.used_bytes], change);
    }

    /// Caches a superseded version if previous values have been requested recently.
    pub(crate) fn cache_superseded(&self, key: KeyRecord) {
        match self.writes_since_prev_read.fetch_add(1, Ordering::Relaxed) {
            unasked if unasked < WRITES_WITHOUT_PREV_READ_MAX => {
                self.superseded.insert((key.head.main, key.head.sub), key)
            }
            WRITES_WITHOUT_PREV_READ_MAX => self.superseded.clear(),
            _ => {}
        }
    }

    pub(crate) fn find_superseded(&self, main: Revision, sub: u32) -> Option<KeyRecord> {
        self.writes_since_prev_read.store(0, Ordering::Relaxed);
        self.superseded.get(&(main, sub))
    }

    pub(crate) fn remove_superseded(&self, place: VersionRef) {
        self.superseded.remove(&(place.main, place.sub));
    }

    /// Half of the budget is split evenly between the stores. A store whose slots are below its share always has room, so
    /// one store cannot starve the others.
    fn has_room_for(&self, bytes: u64) -> bool {
        let SharedBudget { budget, used_bytes, store_count, .. } = &*self.shared;
        let own_share = || *budget / (2 * store_count.load(Ordering::Relaxed).max(1));
        load_byte_count(used_bytes) + bytes < *budget || load_byte_count(&self.slot_bytes) + bytes < own_share()
    }

    pub(crate) fn cached_bytes(&self) -> u64 {
        load_byte_count(&self.slot_bytes) + load_byte_count(&self.inline_bytes)
    }
}

impl Drop for ValueCache {
    fn drop(&mut self) {
        let (slot_bytes, inline_bytes) = (*self.slot_bytes.get_mut(), *self.inline_bytes.get_mut());
        self.shared.used_bytes.fetch_sub(slot_bytes.wrapping_add(inline_bytes), Ordering::Relaxed);
        self.shared.inline_bytes.fetch_sub(inline_bytes, Ordering::Relaxed);
        self.shared.store_count.fetch_sub(1, Ordering::Relaxed);
    }
}

fn add_memory_change<const N: usize>(counters: [&AtomicU64; N], change: MemoryChange) {
    // Each key's share is exact, so a sum can be negative only while another thread is between two instructions.
    for counter in counters {
        counter.fetch_add(change.added.wrapping_sub(change.removed), Ordering::Relaxed);
    }
}

fn load_byte_count(held: &AtomicU64) -> u64 {
    let held = held.load(Ordering::Relaxed);
    if held > u64::MAX / 2 { 0 } else { held }
}

fn successor_key(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
