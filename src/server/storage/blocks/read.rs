//! Reads records: a single one by position, or a run of whole revisions. Readers hold the state lock only to consult
//! the block map, never during engine calls.

use super::file_engine::FileEngine;
use super::generations::BlockKey;
use super::state::{BlockInfo, Engines, History, HistoryHandle, SealedBlock, SealedContent};
use super::{BlockStore, Shared, engine_key};
use crate::engine::Engine;
use crate::record::{Block, Place, Record};
use std::sync::Arc;
use tenure_model::{Fault, Revision, limits};

/// Where a block can be read from.
pub(super) enum BlockSource {
    Memory(Arc<SealedBlock>),
    Engine(Arc<dyn Engine>),
    ValueFile(Arc<FileEngine>),
}

/// A block's map entry at the time of the lookup.
pub(super) struct BlockLocation {
    pub(super) history: u64,
    pub(super) first: Place,
    pub(super) last: Place,
    pub(super) id: u64,
    /// `None` for a block in memory.
    pub(super) engine_number: Option<u64>,
    pub(super) source: BlockSource,
}

/// The content of a block.
pub(super) enum BlockContent {
    /// A pending block whose records are not encoded yet.
    Memory(Arc<SealedBlock>),
    Stored(Block),
}

/// A block as returned by a scan over all blocks.
#[derive(Debug)]
pub struct WalkedBlock {
    pub first: Place,
    pub last: Place,
    pub content: WalkedContent,
}

#[derive(Debug)]
pub enum WalkedContent {
    Records(Vec<Arc<Record>>),
    Encoded(Block),
}

impl BlockContent {
    fn find(&self, place: Place) -> Result<Option<Arc<Record>>, Fault> {
        match self {
            Self::Memory(sealed) => Ok(find_record(sealed.records(), place)),
            Self::Stored(block) => Ok(block.find(place)?.map(Arc::new)),
        }
    }

    fn records_from(&self, place: Place) -> Result<Vec<Arc<Record>>, Fault> {
        match self {
            Self::Memory(sealed) => Ok(sealed.records()[first_index_from(sealed.records(), place)..].to_vec()),
            Self::Stored(block) => block.records_from(place),
        }
    }

    /// Returns the revision and write time of the first record at or after `place`.
    fn first_write_time_from(&self, place: Place) -> Result<Option<(Revision, u64)>, Fault> {
        match self {
            Self::Memory(sealed) => {
                let records = sealed.records();
                Ok(records.get(first_index_from(records, place)).map(|record| (record.main, record.stamp.at_ms)))
            }
            Self::Stored(block) => {
                let mut first = None;
                block.visit_from(place, |record| {
                    first = Some((record.main, record.stamp.at_ms));
                    false
                })?;
                Ok(first)
            }
        }
    }

    /// Feeds the records from `place` on into `walk`, until it is full.
    fn feed_walk(&self, place: Place, walk: &mut Walk<'_>) -> Result<(), Fault> {
        match self {
            Self::Memory(sealed) => {
                walk.extend(&sealed.records()[first_index_from(sealed.records(), place)..]);
                Ok(())
            }
            Self::Stored(block) => {
                let (before, bytes_before) = (walk.records.len(), walk.bytes);
                block.visit_from(place, |record| {
                    let taken = walk.classify_record(&record);
                    if taken == WalkStep::Keep {
                        walk.records.push(record);
                    }
                    taken != WalkStep::Stop
                })?;
                // Records that make up most of a block may share its buffer. Copy smaller selections, so that they do
                // not keep it alive.
                if (walk.bytes - bytes_before) * 2 < block.size() {
                    walk.records[before..].iter_mut().for_each(|record| *record = record.deep_copy());
                }
                Ok(())
            }
        }
    }

    /// Visits every record in order. The records may share the block's buffer.
    pub(super) fn for_each(&self, mut visit: impl FnMut(Record)) -> Result<(), Fault> {
        match self {
            Self::Memory(sealed) => {
                for record in sealed.records() {
                    visit(Record::clone(record));
                }
                Ok(())
            }
            Self::Stored(block) => block.for_each(visit),
        }
    }
}

impl Engines {
    /// Finds where the block of a map entry can be read from.
    pub(super) fn locate_block(&self, (history, first): BlockKey, info: &BlockInfo) -> Result<BlockLocation, Fault> {
        let source = match info.engine_number {
            None => self.pending.get(&info.id).cloned().map(BlockSource::Memory),
            Some(number) => self.generations.find(number).map(|found| match &found.file {
                Some(file) => BlockSource::ValueFile(Arc::clone(file)),
                None => BlockSource::Engine(Arc::clone(&found.engine)),
            }),
        };
        let source = source.ok_or_else(|| Fault::Invariant(format!("block {first:?} is nowhere")))?;
        Ok(BlockLocation { history, first, last: info.last, id: info.id, engine_number: info.engine_number, source })
    }
}

impl Shared {
    /// Loads a located block. This works even if it has been trimmed or copied since the lookup.
    pub(super) fn load_block(&self, located: &BlockLocation) -> Result<BlockContent, Fault> {
        if let Some(block) = self.cache.get(located.id) {
            return Ok(BlockContent::Stored(block));
        }
        if let BlockSource::Memory(sealed) = &located.source {
            return self.load_pending_block(sealed);
        }
        let block = self.read_stored_block(located).map_err(|cause| self.report_damage(located, &cause))?;
        self.cache.insert(located.id, &block);
        Ok(BlockContent::Stored(block))
    }

    /// Reads a block from its engine or value file, and verifies it.
    pub(super) fn read_stored_block(&self, located: &BlockLocation) -> Result<Block, Fault> {
        let BlockLocation { first, id, .. } = *located;
        let missing = || Fault::corrupt("the engine", format!("the block of history at {first:?} is missing"));
        let block = match &located.source {
            BlockSource::Memory(_) => return Err(Fault::Invariant(format!("block {first:?} is not stored yet"))),
            BlockSource::ValueFile(engine) => engine.file.read_block(engine.find_slot(id).ok_or_else(missing)?)?,
            BlockSource::Engine(engine) => {
                let bytes = engine.get(&engine_key(id))?.ok_or_else(missing)?;
                if engine.is_crowded() {
                    self.work_available.notify_one();
                }
                Block::open(bytes)?
            }
        };
        if block.first_place() != first {
            return Err(Fault::corrupt("the engine", format!("another block is stored at {first:?}")));
        }
        Ok(block)
    }

    fn load_pending_block(&self, sealed: &Arc<SealedBlock>) -> Result<BlockContent, Fault> {
        match &sealed.content {
            SealedContent::Records(_) => Ok(BlockContent::Memory(Arc::clone(sealed))),
            SealedContent::Encoded(bytes) => {
                let block = Block::open(bytes.clone())?;
                self.cache.insert(sealed.id, &block);
                Ok(BlockContent::Stored(block))
            }
        }
    }

    fn get_record(&self, number: u64, place: Place) -> Result<Option<Arc<Record>>, Fault> {
        let located = {
            let mut state = self.state.lock();
            let HistoryHandle { history, engines, .. } = state.open_history(number)?;
            history.gaps.require_present(place)?;
            if history.tail.first().is_some_and(|first| first.place() <= place) {
                return Ok(find_record(&history.tail, place));
            }
            let holds = history.blocks.range(..=place).next_back().filter(|(_, info)| info.last >= place);
            let Some((first, info)) = holds else { return Ok(None) };
            engines.locate_block((number, *first), info)?
        };
        self.load_block(&located)?.find(place)
    }

    /// Skips missing records.
    pub(super) fn walk_records(
        &self,
        number: u64,
        from: Revision,
        max_records: usize,
        wanted: KeyFilter<'_>,
    ) -> Result<WalkResult, Fault> {
        let mut walk = Walk::new(max_records, wanted);
        let mut next = (from, 0);
        while !walk.is_full {
            let located = {
                let mut state = self.state.lock();
                let HistoryHandle { history, engines, .. } = state.open_history(number)?;
                match find_block_from(history, next) {
                    Some((first, info)) => engines.locate_block((number, first), info)?,
                    None => {
                        walk.extend(&history.tail[first_index_from(&history.tail, next)..]);
                        return Ok(walk.into_result());
                    }
                }
            };
            self.load_block(&located)?.feed_walk(next, &mut walk)?;
            next = next_place(located.last);
        }
        Ok(walk.into_result())
    }

    fn first_write_time_from(&self, number: u64, from: Revision) -> Result<Option<(Revision, u64)>, Fault> {
        let mut next = (from, 0);
        loop {
            let located = {
                let mut state = self.state.lock();
                let HistoryHandle { history, engines, .. } = state.open_history(number)?;
                match find_block_from(history, next) {
                    Some((first, info)) => engines.locate_block((number, first), info)?,
                    None => {
                        let first = history.tail.get(first_index_from(&history.tail, next));
                        return Ok(first.map(|record| (record.main, record.stamp.at_ms)));
                    }
                }
            };
            let first = self.load_block(&located)?.first_write_time_from(next)?;
            if first.is_some() {
                return Ok(first);
            }
            next = next_place(located.last);
        }
    }

    fn first_block_from(&self, number: u64, from: Place) -> Result<Option<WalkedBlock>, Fault> {
        let located = {
            let mut state = self.state.lock();
            let HistoryHandle { history, engines, .. } = state.open_history(number)?;
            match find_block_from(history, from) {
                Some((first, info)) => engines.locate_block((number, first), info)?,
                None => return Ok(tail_as_block(history, from)),
            }
        };
        let content = match self.load_block(&located)? {
            BlockContent::Stored(block) if located.first >= from => WalkedContent::Encoded(block),
            content => WalkedContent::Records(content.records_from(from)?),
        };
        Ok(Some(WalkedBlock { first: located.first.max(from), last: located.last, content }))
    }
}

fn tail_as_block(history: &History, from: Place) -> Option<WalkedBlock> {
    let records = history.tail[first_index_from(&history.tail, from)..].to_vec();
    let (first, last) = (records.first()?.place(), records.last()?.place());
    Some(WalkedBlock { first, last, content: WalkedContent::Records(records) })
}

/// A filter that selects records by key.
pub(crate) type KeyFilter<'a> = &'a dyn Fn(&[u8]) -> bool;

/// The result of a scan.
#[derive(Debug)]
pub struct WalkResult {
    pub records: Vec<Record>,
    /// `records` has every matching record up to this revision. `None` if the scan reached the end of history.
    pub upto: Option<Revision>,
}

/// A scan in progress. It collects records up to its limits, but never splits a revision.
struct Walk<'a> {
    filter: KeyFilter<'a>,
    records: Vec<Record>,
    bytes: usize,
    max_records: usize,
    /// The number of records skipped by the filter, and their bytes.
    skipped_records: usize,
    skipped_bytes: usize,
    /// The revision of the last record looked at.
    last_revision: Option<Revision>,
    is_full: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WalkStep {
    Keep,
    Skip,
    /// A limit is reached and the scan stops.
    Stop,
}

impl<'a> Walk<'a> {
    fn new(max_records: usize, wanted: KeyFilter<'a>) -> Self {
        let max_records = max_records.max(1);
        Self {
            filter: wanted,
            records: Vec::new(),
            bytes: 0,
            max_records,
            skipped_records: 0,
            skipped_bytes: 0,
            last_revision: None,
            is_full: false,
        }
    }

    fn extend(&mut self, records: &[Arc<Record>]) {
        for record in records {
            match self.classify_record(record) {
                WalkStep::Keep => self.records.push(Record::clone(record)),
                WalkStep::Skip => {}
                WalkStep::Stop => return,
            }
        }
    }

    /// Counts a record against the limits and classifies it. The caller must keep it if the result is `Keep`.
    fn classify_record(&mut self, record: &Record) -> WalkStep {
        if self.has_reached_limit() && self.last_revision.is_some_and(|last| last != record.main) {
            self.is_full = true;
            return WalkStep::Stop;
        }
        self.last_revision = Some(record.main);
        if (self.filter)(&record.key) {
            self.bytes += record.approximate_size();
            return WalkStep::Keep;
        }
        self.skipped_records += 1;
        self.skipped_bytes += record.approximate_size();
        WalkStep::Skip
    }

    fn has_reached_limit(&self) -> bool {
        self.records.len() >= self.max_records
            || self.bytes >= limits::WALK_BYTES_MAX
            || self.skipped_records >= limits::WALK_SCANNED_RECORDS_MAX
            || self.skipped_bytes >= limits::WALK_SCANNED_BYTES_MAX
    }

    fn into_result(self) -> WalkResult {
        WalkResult { records: self.records, upto: self.last_revision.filter(|_| self.is_full) }
    }
}

/// Returns the first block that may hold a record at or after `place`.
pub(super) fn find_block_from(history: &History, place: Place) -> Option<(Place, &BlockInfo)> {
    let holds = history.blocks.range(..=place).next_back().filter(|(_, info)| info.last >= place);
    holds.or_else(|| history.blocks.range(place..).next()).map(|(first, info)| (*first, info))
}

/// Returns the position right after `place`.
#[must_use]
pub fn next_place(place: Place) -> Place {
    match place.1.checked_add(1) {
        Some(sub) => (place.0, sub),
        None => (place.0.saturating_add(1), 0),
    }
}

fn first_index_from(records: &[Arc<Record>], place: Place) -> usize {
    records.partition_point(|record| record.place() < place)
}

fn find_record(records: &[Arc<Record>], place: Place) -> Option<Arc<Record>> {
    records.get(first_index_from(records, place)).filter(|record| record.place() == place).cloned()
}

impl BlockStore {
    /// Returns the record at this position, or `None` if there never was one or a trim removed it.
    ///
    /// # Errors
    /// A fault if the record cannot be read, which leaves the store usable, or if the store has failed or is closed.
    pub fn get(&self, main: Revision, sub: u32) -> Result<Option<Arc<Record>>, Fault> {
        self.shared.get_record(self.number, (main, sub)).inspect_err(|fault| self.shared.mark_failed(fault))
    }

    /// Returns the first stored revision at or after `from`, and its write time, which is 0 if it was not recorded.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn first_write_time_from(&self, from: Revision) -> Result<Option<(Revision, u64)>, Fault> {
        self.shared.first_write_time_from(self.number, from).inspect_err(|fault| self.shared.mark_failed(fault))
    }

    /// Returns the first block that ends at or after `from`, if any. To continue, pass `next_place(block.last)`.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn first_block_from(&self, from: Place) -> Result<Option<WalkedBlock>, Fault> {
        self.shared.first_block_from(self.number, from).inspect_err(|fault| self.shared.mark_failed(fault))
    }

    /// Returns the records from revision `from` on, in order, up to about `max_records` or 4 MiB. It returns at least
    /// one revision and never splits one. An empty result means that there are no more records.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn walk(&self, from: Revision, max_records: usize) -> Result<Vec<Record>, Fault> {
        self.walk_filtered(from, max_records, &|_| true).map(|walked| walked.records)
    }

    /// Like `walk`, but returns only records whose keys match `wanted`. Skipped records are limited too, so the result
    /// can be empty before the end of history. Continue after `upto`.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn walk_filtered(
        &self,
        from: Revision,
        max_records: usize,
        wanted: KeyFilter<'_>,
    ) -> Result<WalkResult, Fault> {
        let changes = self.count_gap_changes();
        let walked = self.shared.walk_records(self.number, from, max_records, wanted);
        self.stop_before_gap(walked.inspect_err(|fault| self.shared.mark_failed(fault))?, from, wanted, changes)
    }

    /// Like `walk`, but skips missing records.
    pub fn walk_present(&self, from: Revision, max_records: usize) -> Result<Vec<Record>, Fault> {
        let walked = self.shared.walk_records(self.number, from, max_records, &|_| true);
        Ok(walked.inspect_err(|fault| self.shared.mark_failed(fault))?.records)
    }
}
