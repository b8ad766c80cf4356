//! The in-memory state of the block stores. Each history has a block map, a tail and counts of its live records. All
//! histories share the engines and the write queue. This is plain data under one lock, and makes no engine calls.

use super::BlockStats;
use super::file_engine::FileSettings;
use super::generations::{BlockKey, Generations};
use super::missing::Gaps;
use crate::engine::Engine;
use crate::record::{Place, Record};
use crate::value_files::{Slot, ValueFile};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_model::{Fault, Revision, limits};

/// A block with a record of this size belongs in a value file.
const LARGE_RECORD_BYTES: u64 = 1 << 10;

#[derive(Debug, Clone)]
pub(super) struct BlockInfo {
    /// The block's key in the engine. Ids are never reused, which distinguishes this block from a later one that starts
    /// at the same position.
    pub(super) id: u64,
    pub(super) last: Place,
    pub(super) records: u32,
    pub(super) live_records: u32,
    pub(super) bytes: u64,
    /// The live bytes when the block was written or last examined.
    pub(super) live_bytes: u64,
    /// The number of records that have died since then. Their sizes are unknown, but at most `largest_record_bytes`.
    pub(super) newly_dead_records: u32,
    pub(super) largest_record_bytes: u64,
    /// The sum of the `hash_place` hashes of the live records. It is 0 once exactly those records have been reported
    /// dead.
    live_hash_sum: u64,
    /// The number of the engine that holds the block. `None` while the block is pending.
    pub(super) engine_number: Option<u64>,
    /// Whether the block was sealed with a large record.
    pub(super) is_large: bool,
}

impl BlockInfo {
    /// Returns a lower bound on the block's live bytes.
    pub(super) fn live_bytes_min(&self) -> u64 {
        self.live_bytes.saturating_sub(u64::from(self.newly_dead_records) * self.largest_record_bytes)
    }

    fn large_bytes(&self) -> u64 {
        if self.is_large { self.bytes } else { 0 }
    }

    fn is_certainly_empty(&self) -> bool {
        self.live_records == 0 && self.live_hash_sum == 0
    }

    fn may_be_sparse(&self) -> bool {
        self.live_bytes_min() * 2 < self.bytes
    }
}

/// Hashes a position with the splitmix64 finaliser, so that sets of positions can be compared by their sums.
pub(super) fn hash_place(place: Place) -> u64 {
    let mut mixed = place.0.cast_unsigned().wrapping_mul(0x9E37_79B9_7F4A_7C15).wrapping_add(u64::from(place.1));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// Returns the sum of the `hash_place` hashes of `records`.
pub(super) fn sum_place_hashes<'a>(records: impl IntoIterator<Item = &'a Record>) -> u64 {
    records.into_iter().fold(0, |sum, record| sum.wrapping_add(hash_place(record.place())))
}

/// Totals over the records of one block.
#[derive(Debug, Clone, Copy, Default)]
struct BlockTotals {
    records: u32,
    bytes: u64,
    largest_record_bytes: u64,
    hash_sum: u64,
}

impl BlockTotals {
    fn has_large_record(&self) -> bool {
        self.largest_record_bytes >= LARGE_RECORD_BYTES
    }

    fn add_record(&mut self, record: &Record) {
        let weight = u64::try_from(record.approximate_size()).unwrap_or(u64::MAX / 4);
        self.records += 1;
        self.bytes += weight;
        self.largest_record_bytes = self.largest_record_bytes.max(weight);
        self.hash_sum = self.hash_sum.wrapping_add(hash_place(record.place()));
    }
}

/// An already encoded block, with the totals of its records.
#[derive(Debug)]
pub struct EncodedBlock {
    bytes: Bytes,
    span: Option<(Place, Place)>,
    size: BlockTotals,
    /// The block's id in the snapshot file that it is read from, if any.
    stored_id: Option<u64>,
    /// The block's place in a value file, if it is stored there.
    stored_slot: Option<(Arc<ValueFile>, Slot)>,
}

impl EncodedBlock {
    /// Wraps an encoded block. Pass each of its records to `count_record` afterwards, in order.
    #[must_use]
    pub fn new(bytes: Bytes) -> Self {
        Self { bytes, span: None, size: BlockTotals::default(), stored_id: None, stored_slot: None }
    }

    /// Stands for a block in a value file. Pass each of its records to `count_record` afterwards, in order.
    pub fn from_slot(file: Arc<ValueFile>, slot: Slot) -> Self {
        Self { stored_slot: Some((file, slot)), ..Self::new(Bytes::new()) }
    }

    /// Marks the block as stored in the adopted engine under the id `number`.
    #[must_use]
    pub fn with_stored_id(self, number: u64) -> Self {
        Self { stored_id: Some(number), ..self }
    }

    pub fn count_record(&mut self, record: &Record) {
        let place = record.place();
        self.span = Some((self.span.map_or(place, |(first, _)| first), place));
        self.size.add_record(record);
    }

    /// Returns the positions of the first and last records, or `None` if there are none.
    #[must_use]
    pub fn span(&self) -> Option<(Place, Place)> {
        self.span
    }
}

/// A sealed block that is waiting to be written to the engine.
#[derive(Debug)]
pub(super) struct SealedBlock {
    pub(super) id: u64,
    pub(super) place: BlockKey,
    pub(super) content: SealedContent,
    pub(super) weight: usize,
    pub(super) is_large: bool,
}

impl SealedBlock {
    /// Returns the block's records, or an empty slice if it is already encoded.
    pub(super) fn records(&self) -> &[Arc<Record>] {
        match &self.content {
            SealedContent::Records(records) => records,
            SealedContent::Encoded(_) => &[],
        }
    }
}

#[derive(Debug)]
pub(super) enum SealedContent {
    Records(Vec<Arc<Record>>),
    Encoded(Bytes),
}

/// Everything under the store's one lock.
#[derive(Debug)]
pub(super) struct State {
    pub(super) engines: Engines,
    /// The histories, by number.
    pub(super) histories: BTreeMap<u64, History>,
    /// Histories whose stores were dropped. Their blocks are removed from the engines in steps.
    pub(super) dropped_histories: Vec<(u64, History)>,
    /// The number of the most recently created history.
    last_history_number: u64,
}

/// The state that all histories share: the engines, and the blocks waiting to be written to them.
#[derive(Debug)]
pub(super) struct Engines {
    pub(super) generations: Generations,
    /// Emptied engines that readers may still use; the writer drops them.
    pub(super) retired: Vec<Arc<dyn Engine>>,
    /// The number of the most recently created engine.
    last_engine_number: u64,
    /// The number of the engine that `adopt_engine` has added for a loaded snapshot, if any.
    adopted_engine: Option<u64>,
    pub(super) pending: BTreeMap<u64, Arc<SealedBlock>>,
    pub(super) pending_bytes: usize,
    /// The number of callers waiting for the queue to drain.
    pub(super) idle_waiters: usize,
    /// Set only in simulations: blocks are written and copied only while a caller waits for that.
    pub(super) writes_on_demand: bool,
    /// The blocks waiting to be written, in order.
    pub(super) queue: VecDeque<Arc<SealedBlock>>,
    /// Whether the writer has taken blocks from the queue and is still writing them.
    pub(super) is_writing: bool,
    /// Whether the writer is to start a new engine, and drain all others.
    pub(super) is_replacement_wanted: bool,
    /// The total bytes of the blocks in all maps.
    content_bytes: u64,
    /// The part of `content_bytes` that is in large blocks.
    pub(super) large_bytes: u64,
    /// `None` while large blocks go to the engine like all others.
    pub(super) file_settings: Option<FileSettings>,
    /// Why the writer's last attempt failed, while it has work left.
    pub(super) write_failure: Option<Fault>,
    /// Whether `append` goes on beyond a full queue while there is a `write_failure`.
    pub(super) may_overfill_queue: bool,
    /// Whether a write to the newest engine has failed, after which sled accepts no other.
    pub(super) has_newest_failed: bool,
    /// The disk space that the writer leaves for the next snapshot, once it has been told.
    pub(super) snapshot_bytes: Option<u64>,
    pub(super) damage: Damage,
    next_id: u64,
    pub(super) failed: Option<Fault>,
    pub(super) closed: bool,
}

/// The damage to all histories that share the engines.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// The blocks that wait for repair.
    pub(super) blocks: BTreeSet<BlockKey>,
    /// The numbers of the engines and value files in which a read has failed, until all their blocks have been checked.
    pub(super) suspects: BTreeSet<u64>,
    /// Whether the writer should start a new value file, because the open one is damaged or missing.
    pub(super) is_open_file_suspect: bool,
    pub(super) counts: DamageCounts,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DamageCounts {
    pub found_blocks: u64,
    pub repaired_records: u64,
}

/// One store's records: its block map, its tail, and the counts of what is still live.
#[derive(Debug)]
pub(super) struct History {
    pub(super) blocks: BTreeMap<Place, BlockInfo>,
    pub(super) tail: Vec<Arc<Record>>,
    tail_bytes: usize,
    /// The number of tail records reported dead, and the sum of the hashes of their places.
    tail_dead: (u32, u64),
    last: Option<Place>,
    pub(super) pins: BTreeMap<Revision, usize>,
    /// Blocks with no live records (`empty`), and blocks that may be less than half live (`sparse`).
    pub(super) empty: BTreeSet<Place>,
    pub(super) sparse: BTreeSet<Place>,
    /// Trims have examined every block that starts before this position.
    pub(super) cursor: Place,
    /// Where the erasure continues, or `None` unless one is due.
    pub(super) erasure_cursor: Option<Place>,
    pub(super) gaps: Gaps,
    /// Blocks in a new snapshot, which are waiting to replace those in the map.
    pub(super) offer: Option<Offer>,
    totals: HistoryTotals,
}

/// A history with the engines that it shares.
pub(super) struct HistoryHandle<'a> {
    pub(super) number: u64,
    pub(super) history: &'a mut History,
    pub(super) engines: &'a mut Engines,
}

/// How many blocks of a dropped history are removed from the engines in one step.
const RELEASE_STEP_BLOCKS: usize = 256;

#[derive(Debug, Default)]
struct HistoryTotals {
    records: u64,
    live_records: u64,
    bytes: u64,
    live_bytes: u64,
}

impl HistoryTotals {
    fn add(&mut self, info: &BlockInfo) {
        self.records += u64::from(info.records);
        self.live_records += u64::from(info.live_records);
        self.bytes += info.bytes;
        self.live_bytes += estimate_live_bytes(info);
    }

    fn subtract(&mut self, info: &BlockInfo) {
        self.records -= u64::from(info.records);
        self.live_records -= u64::from(info.live_records);
        self.bytes -= info.bytes;
        self.live_bytes -= estimate_live_bytes(info);
    }
}

/// Estimates a block's live bytes from the share of live records, because the sizes of the dead ones are unknown.
fn estimate_live_bytes(info: &BlockInfo) -> u64 {
    let then = u64::from(info.live_records) + u64::from(info.newly_dead_records);
    (info.live_bytes * u64::from(info.live_records)).checked_div(then).unwrap_or(0)
}

impl State {
    /// Creates the state with one history, number 1.
    pub(super) fn new(engine: Arc<dyn Engine>) -> Self {
        let histories = BTreeMap::from([(1, History::new())]);
        Self { engines: Engines::new(engine), histories, dropped_histories: Vec::new(), last_history_number: 1 }
    }

    /// Creates an empty history and returns its number.
    pub(super) fn create_history(&mut self) -> u64 {
        self.last_history_number += 1;
        self.histories.insert(self.last_history_number, History::new());
        self.last_history_number
    }

    /// # Errors
    /// A fault if the store has failed or is closed.
    pub(super) fn open_history(&mut self, number: u64) -> Result<HistoryHandle<'_>, Fault> {
        self.engines.check_usable()?;
        let Self { engines, histories, .. } = self;
        let history = histories.get_mut(&number);
        let history = history.ok_or_else(|| Fault::Invariant("a history that has ended was asked for".into()))?;
        Ok(HistoryHandle { number, history, engines })
    }

    /// Like `open_history`, but works even if the engines have failed or are closed. Returns `None` once the store is
    /// dropped.
    pub(super) fn history_mut(&mut self, number: u64) -> Option<&mut History> {
        self.histories.get_mut(&number)
    }

    /// Retires a history that has no readers left. `release_some_retired_blocks` removes its blocks later.
    pub(super) fn retire_history(&mut self, number: u64) {
        self.dropped_histories.extend(self.histories.remove(&number).map(|history| (number, history)));
    }

    /// Returns whether no blocks are waiting to be written to the engines or removed from them.
    pub(super) fn is_idle(&self) -> bool {
        self.engines.queue.is_empty() && !self.engines.is_writing && self.dropped_histories.is_empty()
    }

    /// Removes some blocks of dropped histories from the engines. Returns false if there are no such histories.
    pub(super) fn release_some_retired_blocks(&mut self) -> bool {
        let Some((number, history)) = self.dropped_histories.last_mut() else { return false };
        let mut opened = HistoryHandle { number: *number, history, engines: &mut self.engines };
        for _ in 0..RELEASE_STEP_BLOCKS {
            let Some(first) = opened.history.blocks.first_key_value().map(|(first, _)| *first) else {
                self.dropped_histories.pop();
                break;
            };
            opened.remove_block(first);
        }
        true
    }

    /// Records that engine `number` now holds a block, which was pending or in another engine. A block that a trim has
    /// removed from its map in the meantime is not counted.
    pub(super) fn move_block(&mut self, place: BlockKey, id: u64, number: u64) {
        let (history, first) = place;
        let ended =
            self.dropped_histories.iter_mut().find(|(number, _)| *number == history).map(|(_, history)| history);
        let info = self.histories.get_mut(&history).or(ended).and_then(|history| history.blocks.get_mut(&first));
        let Some(info) = info.filter(|info| info.id == id) else { return };
        let former = info.engine_number.replace(number);
        self.engines.damage.blocks.remove(&place);
        self.engines.generations.add_block(number, place, info.bytes);
        match former {
            None => self.engines.remove_pending_block(id),
            Some(former) if former != number => self.engines.release_block(former, place, info.bytes),
            Some(_) => {}
        }
    }

    pub(super) fn block_info(&self, (history, first): BlockKey) -> Option<&BlockInfo> {
        let ended = self.dropped_histories.iter().find(|(number, _)| *number == history).map(|(_, history)| history);
        self.histories.get(&history).or(ended)?.blocks.get(&first)
    }

    pub(super) fn stats(&self, number: u64) -> BlockStats {
        let Some(history) = self.histories.get(&number) else { return BlockStats::default() };
        let count = |length: usize| u64::try_from(length).unwrap_or(u64::MAX);
        BlockStats {
            blocks: count(history.blocks.len()),
            records: history.totals.records,
            live_records: history.totals.live_records,
            bytes: history.totals.bytes,
            live_bytes: history.totals.live_bytes,
            tail_records: count(history.tail.len()),
            tail_bytes: count(history.tail_bytes),
            pins: count(history.pins.values().sum()),
            pending_bytes: count(self.engines.pending_bytes),
            engines: count(self.engines.generations.count()),
            engines_begun: self.engines.last_engine_number,
        }
    }
}

impl Engines {
    fn new(engine: Arc<dyn Engine>) -> Self {
        Self {
            generations: Generations::new(1, engine),
            retired: Vec::new(),
            last_engine_number: 1,
            adopted_engine: None,
            pending: BTreeMap::new(),
            pending_bytes: 0,
            idle_waiters: 0,
            writes_on_demand: false,
            queue: VecDeque::new(),
            is_writing: false,
            is_replacement_wanted: false,
            content_bytes: 0,
            large_bytes: 0,
            file_settings: None,
            write_failure: None,
            may_overfill_queue: false,
            has_newest_failed: false,
            snapshot_bytes: None,
            damage: Damage::default(),
            next_id: 1,
            failed: None,
            closed: false,
        }
    }

    pub(super) fn check_usable(&self) -> Result<(), Fault> {
        match &self.failed {
            Some(fault) => Err(fault.clone()),
            None if self.closed => Err(Fault::Invariant("the block store is closed".into())),
            None => Ok(()),
        }
    }

    pub(super) fn check_writable(&self) -> Result<(), Fault> {
        self.check_usable()?;
        self.write_failure.clone().map_or(Ok(()), Err)
    }

    /// Adds an engine that already holds blocks. They are appended afterwards with the ids that they have there.
    pub(super) fn adopt_engine(&mut self, engine: Arc<dyn Engine>, file_bytes: u64) -> Result<(), Fault> {
        if self.next_id != 1 || self.adopted_engine.is_some() {
            return Err(Fault::Invariant("only a new block store can adopt an engine".into()));
        }
        // Adopted blocks take their ids from their file offsets, so new blocks need greater ids.
        self.next_id = file_bytes.saturating_add(1);
        let number = self.allocate_engine_number();
        self.generations.add_read_only_engine(number, engine);
        self.adopted_engine = Some(number);
        Ok(())
    }

    fn remove_pending_block(&mut self, id: u64) {
        if let Some(sealed) = self.pending.remove(&id) {
            self.pending_bytes = self.pending_bytes.saturating_sub(sealed.weight);
        }
    }

    /// Returns the first of `count` new ids.
    pub(super) fn allocate_block_ids(&mut self, count: u64) -> u64 {
        self.next_id += count;
        self.next_id - count
    }

    /// Allocates the number of a new engine.
    pub(super) fn allocate_engine_number(&mut self) -> u64 {
        self.last_engine_number += 1;
        self.last_engine_number
    }

    /// Returns the total bytes of the blocks of all histories.
    pub(super) fn content_bytes(&self) -> u64 {
        self.content_bytes
    }
}

impl HistoryHandle<'_> {
    pub(super) fn append(&mut self, records: Vec<Arc<Record>>) -> Result<(), Fault> {
        let mut last = self.history.last;
        for record in &records {
            if last.is_some_and(|last| last >= record.place()) {
                return Err(Fault::Invariant(format!("record {:?} appended after {last:?}", record.place())));
            }
            last = Some(record.place());
        }
        self.history.last = last;
        for record in records {
            let weight = record.approximate_size();
            if self.history.tail_bytes + weight > limits::BLOCK_BYTES_TARGET {
                self.seal_tail();
            }
            self.history.tail_bytes += weight;
            self.history.tail.push(record);
        }
        if self.history.tail_bytes >= limits::BLOCK_BYTES_TARGET {
            self.seal_tail();
        }
        Ok(())
    }

    pub(super) fn seal_tail(&mut self) {
        let records = std::mem::take(&mut self.history.tail);
        let dead = std::mem::take(&mut self.history.tail_dead);
        self.history.tail_bytes = 0;
        let Some(sealed) = self.seal_block(records) else { return };
        let (_, first) = sealed.place;
        self.engines.queue.push_back(sealed);
        self.history.subtract_dead_records(first, dead.0, dead.1);
    }

    pub(super) fn append_encoded(&mut self, blocks: Vec<EncodedBlock>) -> Result<(), Fault> {
        self.seal_tail();
        for block in blocks {
            let EncodedBlock { bytes, span: Some((first, last)), size, stored_id: stored, stored_slot } = block else {
                continue;
            };
            if self.history.last.is_some_and(|last| last >= first) {
                return Err(Fault::Invariant(format!("block {first:?} appended after {:?}", self.history.last)));
            }
            self.history.last = Some(last);
            if let Some((file, slot)) = stored_slot {
                let id = self.engines.allocate_block_ids(1);
                let engine = self.engines.adopt_slot(&file, id, slot);
                self.insert_block_info(id, first, last, size, Some(engine));
                self.engines.generations.add_block(engine, (self.number, first), size.bytes);
                continue;
            }
            let weight = bytes.len();
            if let (Some(id), Some(engine)) = (stored, self.engines.adopted_engine) {
                self.insert_block_info(id, first, last, size, Some(engine));
                let file_bytes = u64::try_from(weight).unwrap_or(u64::MAX);
                self.engines.generations.add_adopted_block(engine, (self.number, first), size.bytes, file_bytes);
                continue;
            }
            let sealed = self.add_pending_block(first, last, size, SealedContent::Encoded(bytes), weight);
            self.engines.queue.push_back(sealed);
        }
        Ok(())
    }

    /// Adds a block that is in the read-only engine `number`, whose ids begin at `first_id`.
    pub(super) fn insert_snapshot_block(&mut self, block: &EncodedBlock, number: u64, first_id: u64) {
        let EncodedBlock { span: Some((first, last)), size, stored_id: Some(offset), .. } = *block else { return };
        self.insert_block_info(first_id + offset, first, last, size, Some(number));
        self.engines.generations.add_adopted_block(number, (self.number, first), size.bytes, size.bytes);
    }

    /// Seals `records` into a block, and adds it to the map and the pending blocks. The caller queues it for the
    /// engine.
    pub(super) fn seal_block(&mut self, records: Vec<Arc<Record>>) -> Option<Arc<SealedBlock>> {
        let (first, last) = (records.first()?.place(), records.last()?.place());
        let mut size = BlockTotals::default();
        records.iter().for_each(|record| size.add_record(record));
        let weight = usize::try_from(size.bytes).unwrap_or(usize::MAX) + records.len() * size_of::<Record>();
        Some(self.add_pending_block(first, last, size, SealedContent::Records(records), weight))
    }

    fn add_pending_block(
        &mut self,
        first: Place,
        last: Place,
        size: BlockTotals,
        content: SealedContent,
        weight: usize,
    ) -> Arc<SealedBlock> {
        let id = self.engines.allocate_block_ids(1);
        self.insert_block_info(id, first, last, size, None);
        let sealed = Arc::new(SealedBlock {
            id,
            place: (self.number, first),
            content,
            weight,
            is_large: size.has_large_record(),
        });
        self.engines.pending.insert(id, Arc::clone(&sealed));
        self.engines.pending_bytes += weight;
        sealed
    }

    fn insert_block_info(&mut self, id: u64, first: Place, last: Place, size: BlockTotals, home: Option<u64>) {
        let info = BlockInfo {
            id,
            last,
            records: size.records,
            live_records: size.records,
            bytes: size.bytes,
            live_bytes: size.bytes,
            newly_dead_records: 0,
            largest_record_bytes: size.largest_record_bytes,
            live_hash_sum: size.hash_sum,
            engine_number: home,
            is_large: size.has_large_record(),
        };
        self.history.totals.add(&info);
        self.engines.content_bytes += info.bytes;
        self.engines.large_bytes += info.large_bytes();
        self.history.blocks.insert(first, info);
    }

    /// Removes a block from the map. Its space in the engine is freed when that engine is dropped.
    pub(super) fn remove_block(&mut self, first: Place) {
        if let Some(info) = self.history.blocks.remove(&first) {
            self.history.totals.subtract(&info);
            self.engines.content_bytes -= info.bytes;
            self.engines.large_bytes -= info.large_bytes();
            match info.engine_number {
                Some(engine) => self.engines.release_block(engine, (self.number, first), info.bytes),
                None => self.engines.remove_pending_block(info.id),
            }
        }
        self.engines.damage.blocks.remove(&(self.number, first));
        self.history.empty.remove(&first);
        self.history.sparse.remove(&first);
    }
}

impl History {
    fn new() -> Self {
        Self {
            blocks: BTreeMap::new(),
            tail: Vec::new(),
            tail_bytes: 0,
            tail_dead: (0, 0),
            last: None,
            pins: BTreeMap::new(),
            empty: BTreeSet::new(),
            sparse: BTreeSet::new(),
            cursor: (Revision::MIN, 0),
            erasure_cursor: None,
            gaps: Gaps::default(),
            offer: None,
            totals: HistoryTotals::default(),
        }
    }

    pub(super) fn mark_record_dead(&mut self, place: Place) {
        if self.tail.first().is_some_and(|first| first.place() <= place) {
            let (count, hash_sum) = self.tail_dead;
            self.tail_dead = (count + 1, hash_sum.wrapping_add(hash_place(place)));
            return;
        }
        let block = self.blocks.range(..=place).next_back();
        if let Some(first) = block.filter(|(_, info)| info.last >= place).map(|(first, _)| *first) {
            self.subtract_dead_records(first, 1, hash_place(place));
        }
    }

    fn subtract_dead_records(&mut self, first: Place, count: u32, hash_sum: u64) {
        self.update_block_info(first, |info| {
            info.live_hash_sum = info.live_hash_sum.wrapping_sub(hash_sum);
            let count = count.min(info.live_records);
            info.live_records -= count;
            info.newly_dead_records += count;
        });
    }

    /// Records which of a block's records an examination found to be live.
    pub(super) fn set_live_records(&mut self, first: Place, id: u64, live: &[Record], live_bytes: u64) {
        if self.blocks.get(&first).is_some_and(|info| info.id == id) {
            let largest = live.iter().map(Record::approximate_size).max().unwrap_or(0);
            self.update_block_info(first, |info| {
                info.live_records = u32::try_from(live.len()).unwrap_or(u32::MAX);
                info.live_bytes = live_bytes;
                info.newly_dead_records = 0;
                info.largest_record_bytes = u64::try_from(largest).unwrap_or(u64::MAX);
                info.live_hash_sum = sum_place_hashes(live);
            });
        }
    }

    fn update_block_info(&mut self, first: Place, change: impl FnOnce(&mut BlockInfo)) {
        let Some(info) = self.blocks.get_mut(&first) else { return };
        self.totals.subtract(info);
        change(info);
        self.totals.add(info);
        let (is_empty, is_sparse) = (info.is_certainly_empty(), info.may_be_sparse());
        insert_or_remove(&mut self.empty, first, is_empty);
        insert_or_remove(&mut self.sparse, first, is_sparse && !is_empty);
    }

    /// An offer counts as a pin.
    pub(super) fn highest_pinned_revision(&self) -> Option<Revision> {
        let offered = self.offer.as_ref().map(|offer| offer.copy.revision);
        self.pins.last_key_value().map(|(main, _)| *main).max(offered)
    }
}

fn insert_or_remove(set: &mut BTreeSet<Place>, place: Place, member: bool) {
    if member {
        set.insert(place);
    } else {
        set.remove(&place);
    }
}

/// The blocks that a snapshot copied from one history.
#[derive(Debug)]
pub struct CopiedHistory {
    /// The compacted and the newest revision of the state that was copied.
    pub compacted: Revision,
    pub revision: Revision,
    /// The result of `count_gap_changes` before the copy began.
    pub gap_changes: u64,
    pub spans: Vec<CopiedSpan>,
}

/// The readable records of some adjacent blocks.
#[derive(Debug)]
pub struct CopiedSpan {
    pub places: RangeInclusive<Place>,
    /// Their stored ids are their offsets in the file.
    pub blocks: Vec<EncodedBlock>,
}

/// A snapshot's blocks, which wait to replace the store's: see `adopt`.
#[derive(Debug)]
pub(super) struct Offer {
    pub(super) copy: CopiedHistory,
    pub(super) engine: SnapshotEngine,
}

/// A snapshot file, in which a block's id is its offset plus `first_id`.
#[derive(Debug, Clone)]
pub(super) struct SnapshotEngine {
    pub(super) file: Arc<dyn Engine>,
    pub(super) number: u64,
    pub(super) first_id: u64,
}
