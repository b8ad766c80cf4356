//! Trimming removes dead records and merges sparse blocks.
//!
//! A step drops blocks with no live records from the map without reading them. It then examines blocks that no trim has
//! seen yet, and blocks that may be less than half live. The survivors of a sparse block and its neighbours are written
//! as one new block of the usual size, which replaces them.

use super::read::{BlockLocation, next_place};
use super::state::{History, HistoryHandle};
use super::{BlockStore, Shared};
use crate::record::{Place, Record};
use std::sync::Arc;
use tenure_model::{Fault, Revision, limits};

/// Maximum empty blocks dropped, and neighbours merged, in one turn.
const EMPTY_BLOCKS_MAX: usize = 64;
const MERGED_BLOCKS_MAX: usize = 64;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TrimProgress {
    /// Records looked at, plus one for every block dropped unread.
    pub examined: usize,
    pub removed: usize,
    /// Work remains, because the budget ran out or the engine has to catch up first.
    pub more: bool,
    /// A pin blocks the remaining work.
    pub pinned: bool,
}

/// A predicate that returns whether a record is still needed.
pub(super) type KeepPredicate<'a> = &'a dyn Fn(Revision, u32, &Record) -> bool;

/// The blocks that may be trimmed: those that start at or after `from` and end at or before revision `upto`.
#[derive(Debug, Clone, Copy)]
struct TrimRange {
    from: Place,
    upto: Revision,
}

impl TrimRange {
    fn contains_block(self, first: Place, last: Place) -> bool {
        first >= self.from && last.0 <= self.upto
    }
}

enum TrimAction {
    Done { pinned: bool },
    WaitForWriter,
    Dropped { blocks: usize, records: usize },
    Examine(Place),
}

/// A block that was read, with its live records.
struct ExaminedBlock {
    first: Place,
    last: Place,
    id: u64,
    records: usize,
    bytes: usize,
    live: Vec<Record>,
    live_bytes: usize,
}

impl History {
    fn trimmable_range(&self, upto: Revision) -> Option<TrimRange> {
        let from = match self.highest_pinned_revision() {
            Some(pinned) => (pinned.checked_add(1)?, 0),
            None => (Revision::MIN, 0),
        };
        (from.0 <= upto).then_some(TrimRange { from, upto })
    }

    fn is_block_in_range(&self, scope: TrimRange, first: Place) -> bool {
        self.blocks.get(&first).is_some_and(|info| scope.contains_block(first, info.last))
    }

    /// Returns whether there would be more to trim up to revision `upto` if nothing were pinned.
    fn is_trim_blocked_by_pin(&self, upto: Revision) -> bool {
        let Some(pinned) = self.highest_pinned_revision() else { return false };
        let pinned = ..=(pinned.min(upto), u32::MAX);
        let unseen = self.blocks.range(self.cursor..).next().map(|(first, _)| first);
        let waiting = self.empty.range(pinned).chain(self.sparse.range(pinned)).chain(unseen);
        let is_held =
            |first: &&Place| pinned.contains(*first) && self.blocks.get(first).is_some_and(|info| info.last.0 <= upto);
        waiting.take(EMPTY_BLOCKS_MAX).any(|first| is_held(&first))
    }

    /// Moves the cursor past an examined run if there is no unseen block before it.
    fn advance_trim_cursor(&mut self, run: &[ExaminedBlock]) {
        let unseen = self.blocks.range(self.cursor..).next().map(|(first, _)| *first);
        if let (Some(unseen), Some(first), Some(last)) = (unseen, run.first(), run.last())
            && first.first <= unseen
        {
            self.cursor = self.cursor.max(next_place(last.last));
        }
    }

    fn update_live_counts(&mut self, block: &ExaminedBlock) {
        let live_bytes = u64::try_from(block.live_bytes).unwrap_or(u64::MAX);
        self.set_live_records(block.first, block.id, &block.live, live_bytes);
    }
}

impl HistoryHandle<'_> {
    fn next_trim_action(&mut self, upto: Revision, pending_bytes_max: usize) -> TrimAction {
        if self.engines.pending_bytes >= pending_bytes_max {
            return TrimAction::WaitForWriter;
        }
        let Some(scope) = self.history.trimmable_range(upto) else {
            return TrimAction::Done { pinned: self.history.is_trim_blocked_by_pin(upto) };
        };
        let range = scope.from..=(upto, u32::MAX);
        let empty = self
            .history
            .empty
            .range(range.clone())
            .copied()
            .filter(|first| self.history.is_block_in_range(scope, *first));
        let empty: Vec<Place> = empty.take(EMPTY_BLOCKS_MAX).collect();
        if !empty.is_empty() {
            let records = empty.iter().filter_map(|first| self.history.blocks.get(first));
            let records = records.map(|info| usize::try_from(info.records).unwrap_or(usize::MAX)).sum();
            for first in &empty {
                self.remove_block(*first);
            }
            return TrimAction::Dropped { blocks: empty.len(), records };
        }
        let mut sparse = self.history.sparse.range(range).copied();
        let sparse = sparse.find(|first| self.history.is_block_in_range(scope, *first));
        let unseen = self.history.blocks.range(self.history.cursor..).next().map(|(first, _)| *first);
        match sparse.or(unseen.filter(|first| self.history.is_block_in_range(scope, *first))) {
            Some(first) => TrimAction::Examine(first),
            None => TrimAction::Done { pinned: self.history.is_trim_blocked_by_pin(upto) },
        }
    }

    /// Returns the neighbour of a run of blocks, if it may be trimmed and its live records could fit in with `bytes`.
    fn find_mergeable_neighbour(
        &self,
        scope: TrimRange,
        of: NeighbourSide,
        bytes: usize,
    ) -> Result<Option<BlockLocation>, Fault> {
        let neighbour = match of {
            NeighbourSide::Before(first) => self.history.blocks.range(..first).next_back(),
            NeighbourSide::After(last) => self.history.blocks.range(next_place(last)..).next(),
        };
        let room = u64::try_from(merge_room_bytes(bytes)).unwrap_or(0);
        let fits =
            neighbour.filter(|(first, info)| scope.contains_block(**first, info.last) && info.live_bytes_min() <= room);
        fits.map(|(first, info)| self.engines.locate_block((self.number, *first), info)).transpose()
    }

    /// Replaces a run of adjacent blocks with their surviving records. Returns false if one of the blocks has changed
    /// or been pinned since it was examined.
    fn replace_with_merged_block(
        &mut self,
        upto: Revision,
        run: &[ExaminedBlock],
        survivors: Vec<Arc<Record>>,
    ) -> bool {
        let Some(scope) = self.history.trimmable_range(upto) else { return false };
        let unchanged = |block: &ExaminedBlock| {
            scope.contains_block(block.first, block.last)
                && self.history.blocks.get(&block.first).is_some_and(|info| info.id == block.id)
        };
        if !run.iter().all(unchanged) {
            return false;
        }
        self.history.advance_trim_cursor(run);
        for block in run {
            self.remove_block(block.first);
        }
        if let Some(merged) = self.seal_block(survivors) {
            self.engines.queue.push_back(merged);
        }
        true
    }
}

/// Returns how many bytes a neighbour may add to `bytes`. Copying a block that is more than half full gains nothing.
fn merge_room_bytes(bytes: usize) -> usize {
    limits::BLOCK_BYTES_TARGET.saturating_sub(bytes).min(limits::BLOCK_BYTES_TARGET / 2)
}

#[derive(Clone, Copy)]
enum NeighbourSide {
    Before(Place),
    After(Place),
}

impl Shared {
    fn examine_block(&self, located: &BlockLocation, keep: KeepPredicate<'_>) -> Result<ExaminedBlock, Fault> {
        let content = self.load_block(located)?;
        let (mut records, mut bytes, mut live_bytes, mut live) = (0, 0, 0, Vec::new());
        content.for_each(|record| {
            let weight = record.approximate_size();
            records += 1;
            bytes += weight;
            if keep(record.main, record.sub, &record) {
                live_bytes += weight;
                live.push(record);
            }
        })?;
        let (first, last, id) = (located.first, located.last, located.id);
        Ok(ExaminedBlock { first, last, id, records, bytes, live, live_bytes })
    }

    fn trim(&self, number: u64, upto: Revision, keep: KeepPredicate<'_>, budget: usize) -> Result<TrimProgress, Fault> {
        let mut progress = TrimProgress::default();
        while progress.examined < budget.max(1) {
            let turn =
                { self.state.lock().open_history(number)?.next_trim_action(upto, self.options.pending_bytes_max) };
            match turn {
                TrimAction::Done { pinned } => {
                    let is_held = self.forget_dead_missing_records(number, upto, keep)?;
                    return Ok(TrimProgress { pinned: pinned || is_held, ..progress });
                }
                TrimAction::WaitForWriter => break,
                TrimAction::Dropped { blocks, records } => {
                    self.work_available.notify_one();
                    progress.examined += blocks;
                    progress.removed += records;
                }
                TrimAction::Examine(first) => self.trim_block(number, upto, first, keep, budget, &mut progress)?,
            }
        }
        progress.more = true;
        Ok(progress)
    }

    fn trim_block(
        &self,
        number: u64,
        upto: Revision,
        first: Place,
        keep: KeepPredicate<'_>,
        budget: usize,
        progress: &mut TrimProgress,
    ) -> Result<(), Fault> {
        let located = {
            let mut state = self.state.lock();
            let HistoryHandle { history, engines, .. } = state.open_history(number)?;
            let Some(info) = history.blocks.get(&first) else { return Ok(()) };
            engines.locate_block((number, first), info)?
        };
        let block = self.examine_block(&located, keep)?;
        progress.examined += block.records;
        if block.live_bytes * 2 >= block.bytes && !block.live.is_empty() {
            let mut state = self.state.lock();
            let history = state.open_history(number)?.history;
            history.update_live_counts(&block);
            history.advance_trim_cursor(&[block]);
            return Ok(());
        }
        let run = self.collect_blocks_to_merge(number, upto, block, keep, budget, progress)?;
        let before: usize = run.iter().map(|block| block.records).sum();
        let survivors = run.iter().flat_map(|block| &block.live).map(|record| Arc::new(record.deep_copy()));
        let survivors: Vec<Arc<Record>> = survivors.collect();
        let after = survivors.len();
        if self.state.lock().open_history(number)?.replace_with_merged_block(upto, &run, survivors) {
            self.work_available.notify_one();
            progress.removed += before - after;
        }
        Ok(())
    }

    /// Returns the sparse block together with the left and right neighbours whose survivors fit into one block with its
    /// own.
    fn collect_blocks_to_merge(
        &self,
        number: u64,
        upto: Revision,
        block: ExaminedBlock,
        keep: KeepPredicate<'_>,
        budget: usize,
        progress: &mut TrimProgress,
    ) -> Result<Vec<ExaminedBlock>, Fault> {
        if block.live.is_empty() {
            return Ok(vec![block]);
        }
        let (mut bytes, mut before, mut last) = (block.live_bytes, NeighbourSide::Before(block.first), block.last);
        let mut run = vec![block];
        let mut looking_left = true;
        // Check the left neighbour once even when over budget. Otherwise small steps would leave small blocks.
        while run.len() < MERGED_BLOCKS_MAX && (progress.examined < budget || run.len() == 1 && looking_left) {
            let side = if looking_left { before } else { NeighbourSide::After(last) };
            let located = {
                let mut state = self.state.lock();
                let opened = state.open_history(number)?;
                let Some(scope) = opened.history.trimmable_range(upto) else { break };
                opened.find_mergeable_neighbour(scope, side, bytes)?
            };
            let examined = located.map(|located| self.examine_block(&located, keep)).transpose()?;
            progress.examined += examined.as_ref().map_or(0, |block| block.records);
            let fits = |block: &ExaminedBlock| block.live_bytes <= merge_room_bytes(bytes);
            match examined {
                Some(block) if fits(&block) => {
                    bytes += block.live_bytes;
                    if looking_left {
                        before = NeighbourSide::Before(block.first);
                        run.insert(0, block);
                    } else {
                        last = block.last;
                        run.push(block);
                    }
                }
                unfit => {
                    if let Some(block) = unfit {
                        self.state.lock().open_history(number)?.history.update_live_counts(&block);
                    }
                    if !looking_left {
                        break;
                    }
                    looking_left = false;
                }
            }
        }
        Ok(run)
    }
}

impl BlockStore {
    /// Runs one trim step, which examines about `budget` records and removes those that `keep` rejects. It only touches
    /// blocks that lie wholly at or below revision `upto` and above every pin. Records still in the tail are left for
    /// later steps. A concurrent reader gets either the removed record or nothing. `keep` is called without a lock
    /// held.
    ///
    /// # Errors
    /// As `get`.
    pub fn trim(
        &self,
        upto: Revision,
        keep: &dyn Fn(Revision, u32, &Record) -> bool,
        budget: usize,
    ) -> Result<TrimProgress, Fault> {
        let _one = self.trim_lock.lock();
        self.shared.trim(self.number, upto, keep, budget).inspect_err(|fault| self.shared.mark_failed(fault))
    }
}
