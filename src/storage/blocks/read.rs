//! Reads records: a single one by position, or a run of whole revisions. Readers hold the state lock only to consult
//! the block map, never during engine calls.

use super::state::Opened;
use super::state::{BlockInfo, Engines, History, Sealed, SealedContent};
use super::{BlockStore, Shared, engine_key};
use crate::model::{Fault, Revision, limits};
use crate::storage::engine::Engine;
use crate::storage::record::{Block, Place, Record};
use std::sync::Arc;

/// Where a block can be read from.
pub(super) enum Source {
    Memory(Arc<Sealed>),
    Engine(Arc<dyn Engine>),
}

/// A block's map entry at the time of the lookup.
pub(super) struct Located {
    pub(super) first: Place,
    pub(super) last: Place,
    pub(super) id: u64,
    pub(super) source: Source,
}

/// The content of a block.
pub(super) enum Content {
    /// A pending block whose records are not encoded yet.
    Memory(Arc<Sealed>),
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

impl Content {
    fn find(&self, place: Place) -> Result<Option<Arc<Record>>, Fault> {
        match self {
            Self::Memory(sealed) => Ok(find_in(sealed.records(), place)),
            Self::Stored(block) => Ok(block.find(place)?.map(Arc::new)),
        }
    }

    fn records_from(&self, place: Place) -> Result<Vec<Arc<Record>>, Fault> {
        match self {
            Self::Memory(sealed) => Ok(sealed.records()[start_in(sealed.records(), place)..].to_vec()),
            Self::Stored(block) => block.records_from(place),
        }
    }

    /// Returns the revision and write time of the first record at or after `place`.
    fn first_from(&self, place: Place) -> Result<Option<(Revision, u64)>, Fault> {
        match self {
            Self::Memory(sealed) => {
                let records = sealed.records();
                Ok(records.get(start_in(records, place)).map(|record| (record.main, record.stamp.at_ms)))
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
    fn walk(&self, place: Place, walk: &mut Walk<'_>) -> Result<(), Fault> {
        match self {
            Self::Memory(sealed) => {
                walk.extend(&sealed.records()[start_in(sealed.records(), place)..]);
                Ok(())
            }
            Self::Stored(block) => {
                let (before, bytes_before) = (walk.records.len(), walk.bytes);
                block.visit_from(place, |record| {
                    let taken = walk.passes(&record);
                    if taken == Passed::Wanted {
                        walk.records.push(record);
                    }
                    taken != Passed::Full
                })?;
                // Records that make up most of a block may share its buffer. Copy smaller selections, so that they do
                // not keep it alive.
                if (walk.bytes - bytes_before) * 2 < block.size() {
                    walk.records[before..].iter_mut().for_each(|record| *record = record.detached());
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
    pub(super) fn locate(&self, first: Place, info: &BlockInfo) -> Result<Located, Fault> {
        let source = match info.home {
            None => self.pending.get(&info.id).cloned().map(Source::Memory),
            Some(number) => self.generations.engine(number).map(Source::Engine),
        };
        let source = source.ok_or_else(|| Fault::Invariant(format!("block {first:?} is nowhere")))?;
        Ok(Located { first, last: info.last, id: info.id, source })
    }
}

impl Shared {
    /// Loads a located block. This works even if it has been trimmed or copied since the lookup.
    pub(super) fn load(&self, located: &Located) -> Result<Content, Fault> {
        if let Some(block) = self.cache.get(located.id) {
            return Ok(Content::Stored(block));
        }
        let engine = match &located.source {
            Source::Memory(sealed) => return self.pending(sealed),
            Source::Engine(engine) => engine,
        };
        let bytes = engine.get(&engine_key(located.id))?.ok_or_else(|| {
            Fault::corrupt("the engine", format!("the block of history at {:?} is missing", located.first))
        })?;
        if engine.is_crowded() {
            self.work.notify_one();
        }
        let block = Block::open(bytes)?;
        if block.first() != located.first {
            return Err(Fault::corrupt("the engine", format!("another block is stored at {:?}", located.first)));
        }
        self.cache.insert(located.id, &block);
        Ok(Content::Stored(block))
    }

    fn pending(&self, sealed: &Arc<Sealed>) -> Result<Content, Fault> {
        match &sealed.content {
            SealedContent::Records(_) => Ok(Content::Memory(Arc::clone(sealed))),
            SealedContent::Encoded(bytes) => {
                let block = Block::open(bytes.clone())?;
                self.cache.insert(sealed.id, &block);
                Ok(Content::Stored(block))
            }
        }
    }

    fn get(&self, number: u64, place: Place) -> Result<Option<Arc<Record>>, Fault> {
        let located = {
            let mut state = self.state.lock();
            let Opened { history, engines, .. } = state.open(number)?;
            if history.tail.first().is_some_and(|first| first.place() <= place) {
                return Ok(find_in(&history.tail, place));
            }
            let holds = history.blocks.range(..=place).next_back().filter(|(_, info)| info.last >= place);
            let Some((first, info)) = holds else { return Ok(None) };
            engines.locate(*first, info)?
        };
        self.load(&located)?.find(place)
    }

    fn walk(&self, number: u64, from: Revision, max_records: usize, wanted: Wanted<'_>) -> Result<Walked, Fault> {
        let mut walk = Walk::new(max_records, wanted);
        let mut next = (from, 0);
        while !walk.full {
            let located = {
                let mut state = self.state.lock();
                let Opened { history, engines, .. } = state.open(number)?;
                match block_from(history, next) {
                    Some((first, info)) => engines.locate(first, info)?,
                    None => {
                        walk.extend(&history.tail[start_in(&history.tail, next)..]);
                        return Ok(walk.walked());
                    }
                }
            };
            self.load(&located)?.walk(next, &mut walk)?;
            next = after(located.last);
        }
        Ok(walk.walked())
    }

    fn written_at(&self, number: u64, from: Revision) -> Result<Option<(Revision, u64)>, Fault> {
        let mut next = (from, 0);
        loop {
            let located = {
                let mut state = self.state.lock();
                let Opened { history, engines, .. } = state.open(number)?;
                match block_from(history, next) {
                    Some((first, info)) => engines.locate(first, info)?,
                    None => {
                        let first = history.tail.get(start_in(&history.tail, next));
                        return Ok(first.map(|record| (record.main, record.stamp.at_ms)));
                    }
                }
            };
            let first = self.load(&located)?.first_from(next)?;
            if first.is_some() {
                return Ok(first);
            }
            next = after(located.last);
        }
    }

    fn block_at(&self, number: u64, from: Place) -> Result<Option<WalkedBlock>, Fault> {
        let located = {
            let mut state = self.state.lock();
            let Opened { history, engines, .. } = state.open(number)?;
            match block_from(history, from) {
                Some((first, info)) => engines.locate(first, info)?,
                None => return Ok(tail_from(history, from)),
            }
        };
        let content = match self.load(&located)? {
            Content::Stored(block) if located.first >= from => WalkedContent::Encoded(block),
            content => WalkedContent::Records(content.records_from(from)?),
        };
        Ok(Some(WalkedBlock { first: located.first.max(from), last: located.last, content }))
    }
}

fn tail_from(history: &History, from: Place) -> Option<WalkedBlock> {
    let records = history.tail[start_in(&history.tail, from)..].to_vec();
    let (first, last) = (records.first()?.place(), records.last()?.place());
    Some(WalkedBlock { first, last, content: WalkedContent::Records(records) })
}

/// A filter that selects records by key.
pub type Wanted<'a> = &'a dyn Fn(&[u8]) -> bool;

/// The result of a scan.
#[derive(Debug)]
pub struct Walked {
    pub records: Vec<Record>,
    /// `records` has every matching record up to this revision. `None` if the scan reached the end of history.
    pub upto: Option<Revision>,
}

/// A scan in progress. It collects records up to its limits, but never splits a revision.
struct Walk<'a> {
    wanted: Wanted<'a>,
    records: Vec<Record>,
    bytes: usize,
    max_records: usize,
    /// The number of records skipped by the filter, and their bytes.
    passed: usize,
    passed_bytes: usize,
    /// The revision of the last record looked at.
    last: Option<Revision>,
    full: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Passed {
    Wanted,
    Foreign,
    /// A limit is reached and the scan stops.
    Full,
}

impl<'a> Walk<'a> {
    fn new(max_records: usize, wanted: Wanted<'a>) -> Self {
        let max_records = max_records.max(1);
        Self { wanted, records: Vec::new(), bytes: 0, max_records, passed: 0, passed_bytes: 0, last: None, full: false }
    }

    fn extend(&mut self, records: &[Arc<Record>]) {
        for record in records {
            match self.passes(record) {
                Passed::Wanted => self.records.push(Record::clone(record)),
                Passed::Foreign => {}
                Passed::Full => return,
            }
        }
    }

    /// Counts a record against the limits and classifies it. The caller must keep it if the result is `Wanted`.
    fn passes(&mut self, record: &Record) -> Passed {
        if self.is_enough() && self.last.is_some_and(|last| last != record.main) {
            self.full = true;
            return Passed::Full;
        }
        self.last = Some(record.main);
        if (self.wanted)(&record.key) {
            self.bytes += record.weight();
            return Passed::Wanted;
        }
        self.passed += 1;
        self.passed_bytes += record.weight();
        Passed::Foreign
    }

    fn is_enough(&self) -> bool {
        self.records.len() >= self.max_records
            || self.bytes >= limits::WALK_BYTES_MAX
            || self.passed >= limits::WALK_PASSED_RECORDS_MAX
            || self.passed_bytes >= limits::WALK_PASSED_BYTES_MAX
    }

    fn walked(self) -> Walked {
        Walked { records: self.records, upto: self.last.filter(|_| self.full) }
    }
}

/// Returns the first block that may hold a record at or after `place`.
fn block_from(history: &History, place: Place) -> Option<(Place, &BlockInfo)> {
    let holds = history.blocks.range(..=place).next_back().filter(|(_, info)| info.last >= place);
    holds.or_else(|| history.blocks.range(place..).next()).map(|(first, info)| (*first, info))
}

/// Returns the position right after `place`.
#[must_use]
pub fn after(place: Place) -> Place {
    match place.1.checked_add(1) {
        Some(sub) => (place.0, sub),
        None => (place.0.saturating_add(1), 0),
    }
}

fn start_in(records: &[Arc<Record>], place: Place) -> usize {
    records.partition_point(|record| record.place() < place)
}

fn find_in(records: &[Arc<Record>], place: Place) -> Option<Arc<Record>> {
    records.get(start_in(records, place)).filter(|record| record.place() == place).cloned()
}

impl BlockStore {
    /// Returns the record at this position, or `None` if there never was one or a trim removed it.
    ///
    /// # Errors
    /// A fault if the engine fails or its content is corrupt, or if the store has failed or is closed.
    pub fn get(&self, main: Revision, sub: u32) -> Result<Option<Arc<Record>>, Fault> {
        self.shared.get(self.number, (main, sub)).inspect_err(|fault| self.shared.fail(fault))
    }

    /// Returns the first stored revision at or after `from`, and its write time, which is 0 if it was not recorded.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn written_at(&self, from: Revision) -> Result<Option<(Revision, u64)>, Fault> {
        self.shared.written_at(self.number, from).inspect_err(|fault| self.shared.fail(fault))
    }

    /// Returns the first block that ends at or after `from`, if any. To continue, pass `after(block.last)`.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn block_at(&self, from: Place) -> Result<Option<WalkedBlock>, Fault> {
        self.shared.block_at(self.number, from).inspect_err(|fault| self.shared.fail(fault))
    }

    /// Returns the records from revision `from` on, in order, up to about `max_records` or 4 MiB. It returns at least
    /// one revision and never splits one. An empty result means that there are no more records.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn walk(&self, from: Revision, max_records: usize) -> Result<Vec<Record>, Fault> {
        self.walk_wanted(from, max_records, &|_| true).map(|walked| walked.records)
    }

    /// Like `walk`, but returns only records whose keys match `wanted`. Skipped records are limited too, so the result
    /// can be empty before the end of history. Continue after `upto`.
    ///
    /// # Errors
    /// Same as `get`.
    pub fn walk_wanted(&self, from: Revision, max_records: usize, wanted: Wanted<'_>) -> Result<Walked, Fault> {
        self.shared.walk(self.number, from, max_records, wanted).inspect_err(|fault| self.shared.fail(fault))
    }
}
