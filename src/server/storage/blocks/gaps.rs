//! The records of a history that are known to exist but cannot be read, because their block was damaged.
//!
//! Such a block leaves the map. The store's owner says which records it held, and puts them back as it finds copies.
//! What is left of the block is kept for as long as one of them is missing, because a read error may pass.
//!
//! Invariant: a position is never both missing and in a block. This module must not know how a copy is verified.

use super::missing::{Gaps, MissingRecord, Remains, RemainsSource, Search};
use super::read::{BlockLocation, BlockSource, KeyFilter, WalkResult, find_block_from};
use super::state::HistoryHandle;
use super::trim::KeepPredicate;
use super::{BlockStore, Shared};
use crate::record::{Place, Record, RecordKind};
use crate::value_files::Extent;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_model::{Fault, Revision, Stamp, limits};

/// Damaged blocks are taken out until they have about this many records. Each missing record takes memory.
const TAKEN_OUT_RECORDS_MAX: u64 = 250_000;

impl Remains {
    fn from_location(located: &BlockLocation) -> Option<Self> {
        let BlockLocation { first, last, id, .. } = *located;
        match &located.source {
            BlockSource::Memory(_) => None,
            BlockSource::Engine(engine) => {
                Some(Self { span: first..=last, source: RemainsSource::Engine { engine: Arc::clone(engine), id } })
            }
            BlockSource::ValueFile(engine) => {
                let extent = Extent::new(engine.file.number(), engine.find_slot(id)?, None, Some((first, last)));
                Self::from_extent(extent, Some(Arc::clone(&engine.file)))
            }
        }
    }
}

fn places_in(revisions: RangeInclusive<Revision>) -> RangeInclusive<Place> {
    (*revisions.start(), 0)..=(*revisions.end().max(revisions.start()), u32::MAX)
}

impl Shared {
    /// Forgets the missing records up to revision `upto` that `keep` rejects. Returns whether a pin holds any back.
    pub(super) fn forget_dead_missing_records(
        &self,
        number: u64,
        upto: Revision,
        keep: KeepPredicate<'_>,
    ) -> Result<bool, Fault> {
        let to_placeholder = |(&(main, sub), missing): (&Place, &MissingRecord)| Record {
            main,
            sub,
            kind: RecordKind::Put,
            create_revision: 0,
            version: 0,
            lease: 0,
            content_type: None,
            key: missing.key.clone(),
            value: Bytes::new(),
            stamp: Stamp::default(),
        };
        let mut dead: Vec<Record> = {
            let mut state = self.state.lock();
            state.open_history(number)?.history.gaps.missing.range(..=(upto, u32::MAX)).map(to_placeholder).collect()
        };
        dead.retain(|record| !keep(record.main, record.sub, record));
        let mut state = self.state.lock();
        let history = state.open_history(number)?.history;
        if history.highest_pinned_revision().is_some() {
            return Ok(!dead.is_empty());
        }
        dead.iter().for_each(|record| drop(history.gaps.missing.remove(&record.place())));
        history.gaps.drop_unneeded_remains();
        Ok(false)
    }
}

impl HistoryHandle<'_> {
    /// Seals ordered records into blocks of the usual size, and queues them. No block of the map may overlap them.
    fn insert_records(&mut self, records: Vec<Arc<Record>>) {
        let mut records = records.into_iter().peekable();
        while let Some(first) = records.next() {
            // All records of a new block count as live, so the next trim has to look at it.
            self.history.cursor = self.history.cursor.min(first.place());
            let (mut bytes, mut block) = (first.approximate_size(), vec![first]);
            while let Some(next) = records.next_if(|next| bytes + next.approximate_size() <= limits::BLOCK_BYTES_TARGET)
            {
                bytes += next.approximate_size();
                block.push(next);
            }
            let sealed = self.seal_block(block);
            self.engines.queue.extend(sealed);
        }
    }
}

impl BlockStore {
    fn with_gaps<T: Default>(&self, work: impl FnOnce(&mut Gaps) -> T) -> T {
        let mut state = self.shared.state.lock();
        state.history_mut(self.number).map(|history| work(&mut history.gaps)).unwrap_or_default()
    }

    /// Takes this history's damaged blocks out of the queue, except those with records after revision `newest` and
    /// those beyond `TAKEN_OUT_RECORDS_MAX`. `describe` gets the spans of the unreadable blocks, in order. It returns
    /// their records that the state at `newest` knows.
    pub fn take_out_damaged_blocks(
        &self,
        (compacted, newest): (Revision, Revision),
        describe: impl FnOnce(&[RangeInclusive<Place>]) -> BTreeMap<Place, MissingRecord>,
    ) -> Result<(), Fault> {
        let mut blocks = self.rewrite_readable_blocks()?;
        let (state, mut taken_records) = (self.shared.state.lock(), 0);
        blocks.retain(|located| {
            let is_taken = located.last.0 <= newest && taken_records < TAKEN_OUT_RECORDS_MAX;
            let info = state.block_info((located.history, located.first)).filter(|_| is_taken);
            taken_records += info.map_or(0, |info| u64::from(info.records));
            is_taken
        });
        drop(state);
        if blocks.is_empty() {
            return Ok(());
        }
        // Nothing else may put these records back or move them to another block while they are described.
        let _one = self.trim_lock.lock();
        let records = describe(&blocks.iter().map(|located| located.first..=located.last).collect::<Vec<_>>());
        let mut state = self.shared.state.lock();
        let mut opened = state.open_history(self.number)?;
        for located in blocks {
            if opened.history.blocks.get(&located.first).is_none_or(|info| info.id != located.id) {
                continue;
            }
            opened.remove_block(located.first);
            let gaps = &mut opened.history.gaps;
            for (place, missing) in records.range(located.first..=located.last) {
                gaps.missing.entry(*place).or_insert_with(|| missing.clone());
            }
            gaps.remains.extend(Remains::from_location(&located));
            (gaps.changes, gaps.complete_from) = (gaps.changes + 1, gaps.complete_from.max(compacted));
        }
        opened.history.gaps.drop_unneeded_remains();
        self.shared.work_available.notify_one();
        Ok(())
    }

    /// Registers the records that a loaded image lacks. `found_blocks` of the remains were not known to be damaged.
    pub fn add_gaps(&self, missing: BTreeMap<Place, MissingRecord>, remains: Vec<Remains>, found_blocks: u64) {
        self.with_gaps(|gaps| {
            gaps.missing.extend(missing);
            gaps.remains.extend(remains);
            gaps.drop_unneeded_remains();
        });
        self.shared.state.lock().engines.damage.counts.found_blocks += found_blocks;
    }

    /// Puts verified copies of missing records back. They must be in order. Other records are ignored.
    pub fn fill_gaps(&self, mut records: Vec<Arc<Record>>) -> Result<(), Fault> {
        let _one = self.trim_lock.lock();
        self.with_gaps(|gaps| records.retain(|record| gaps.missing.contains_key(&record.place())));
        let mut rest = &records[..];
        while let Some(next) = rest.first().map(|record| record.place()) {
            // Take the records that lie within one block, or between two.
            let (host, count) = {
                let mut state = self.shared.lock_when_queue_has_room();
                let HistoryHandle { history, engines, .. } = state.open_history(self.number)?;
                match find_block_from(history, next) {
                    Some((first, info)) if first < next => (
                        Some(engines.locate_block((self.number, first), info)?),
                        rest.partition_point(|record| record.place() <= info.last),
                    ),
                    Some((first, _)) => (None, rest.partition_point(|record| record.place() < first).max(1)),
                    None => (None, rest.len()),
                }
            };
            let (run, later) = rest.split_at(count);
            self.fill_run(host.as_ref(), run)?;
            rest = later;
        }
        Ok(())
    }

    fn fill_run(&self, host: Option<&BlockLocation>, run: &[Arc<Record>]) -> Result<(), Fault> {
        let mut merged = run.to_vec();
        match host.map(|host| self.shared.load_block(host)) {
            Some(Ok(content)) => content.for_each(|record| merged.push(Arc::new(record)))?,
            // That block is now queued itself. These records are tried again once it has left the map.
            Some(Err(fault)) if fault.is_value_damaged() => return Ok(()),
            Some(Err(fault)) => return Err(fault),
            None => {}
        }
        merged.sort_by_key(|record| record.place());
        let mut state = self.shared.state.lock();
        let mut opened = state.open_history(self.number)?;
        host.iter().for_each(|host| opened.remove_block(host.first));
        opened.insert_records(merged);
        opened.engines.damage.counts.repaired_records += run.len() as u64;
        let gaps = &mut opened.history.gaps;
        run.iter().for_each(|record| drop(gaps.missing.remove(&record.place())));
        gaps.changes += 1;
        self.shared.work_available.notify_one();
        Ok(())
    }

    /// Records how far the search for these records has got. It never goes back.
    pub fn advance_search(&self, places: &[Place], search: Search) {
        self.with_gaps(|gaps| {
            for place in places {
                gaps.missing.entry(*place).and_modify(|missing| missing.search = missing.search.max(search));
            }
        });
    }

    pub fn list_missing(&self, revisions: RangeInclusive<Revision>) -> Vec<(Place, MissingRecord)> {
        let copy = |(place, missing): (&Place, &MissingRecord)| (*place, missing.clone());
        self.with_gaps(|gaps| gaps.missing.range(places_in(revisions)).map(copy).collect())
    }

    pub fn find_missing(&self, place: Place) -> Option<MissingRecord> {
        self.with_gaps(|gaps| gaps.missing.get(&place).cloned())
    }

    pub fn has_missing(&self, revisions: RangeInclusive<Revision>) -> bool {
        self.with_gaps(|gaps| gaps.missing.range(places_in(revisions)).next().is_some())
    }

    /// Returns the damaged blocks that held a record which is still missing.
    pub fn list_remains(&self) -> Vec<Remains> {
        self.with_gaps(|gaps| {
            gaps.drop_unneeded_remains();
            gaps.remains.clone()
        })
    }

    /// Returns a number that changes whenever records go missing, come back or are rewritten.
    pub fn count_gap_changes(&self) -> u64 {
        self.with_gaps(|gaps| gaps.changes)
    }

    /// Ends a scan before the first revision that lacks a wanted record, and fails if that is revision `from`.
    /// `changes` is the count from before the scan.
    pub(super) fn stop_before_gap(
        &self,
        mut walked: WalkResult,
        from: Revision,
        wanted: KeyFilter<'_>,
        changes: u64,
    ) -> Result<WalkResult, Fault> {
        let missing = self.list_missing(from..=walked.upto.unwrap_or(Revision::MAX));
        if self.with_gaps(|gaps| gaps.changes != changes || from < gaps.complete_from) {
            return Err(Fault::damaged_value("the history was repaired while it was read"));
        }
        let Some((place, missing)) = missing.iter().find(|(_, missing)| wanted(&missing.key)) else {
            return Ok(walked);
        };
        if place.0 == from {
            return Err(missing.to_fault(*place));
        }
        walked.records.truncate(walked.records.partition_point(|record| record.main < place.0));
        Ok(WalkResult { upto: Some(place.0 - 1), ..walked })
    }
}
