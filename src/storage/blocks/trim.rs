//! Trimming removes dead records and merges sparse blocks.
//!
//! A step drops blocks with no live records from the map without reading them. It then examines blocks that no trim has
//! seen yet, and blocks that may be less than half live. The survivors of a sparse block and its neighbours are written
//! as one new block of the usual size, which replaces them.

use super::read::{Located, after};
use super::state::{History, Opened};
use super::{BlockStore, Shared};
use crate::model::{Fault, Revision, limits};
use crate::storage::record::{Place, Record};
use std::sync::Arc;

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
type Keep<'a> = &'a dyn Fn(Revision, u32, &Record) -> bool;

/// The blocks that may be trimmed: those that start at or after `from` and end at or before revision `upto`.
#[derive(Debug, Clone, Copy)]
struct Scope {
    from: Place,
    upto: Revision,
}

impl Scope {
    fn covers(self, first: Place, last: Place) -> bool {
        first >= self.from && last.0 <= self.upto
    }
}

enum Turn {
    Done { pinned: bool },
    CatchUp,
    Dropped { blocks: usize, records: usize },
    Examine(Place),
}

/// A block that was read, with its live records.
struct Examined {
    first: Place,
    last: Place,
    id: u64,
    records: usize,
    bytes: usize,
    live: Vec<Record>,
    live_bytes: usize,
}

impl History {
    fn scope(&self, upto: Revision) -> Option<Scope> {
        let from = match self.pinned_up_to() {
            Some(pinned) => (pinned.checked_add(1)?, 0),
            None => (Revision::MIN, 0),
        };
        (from.0 <= upto).then_some(Scope { from, upto })
    }

    fn covered(&self, scope: Scope, first: Place) -> bool {
        self.blocks.get(&first).is_some_and(|info| scope.covers(first, info.last))
    }

    /// Returns whether there would be more to trim up to revision `upto` if nothing were pinned.
    fn is_held_back(&self, upto: Revision) -> bool {
        let Some(pinned) = self.pinned_up_to() else { return false };
        let pinned = ..=(pinned.min(upto), u32::MAX);
        let unseen = self.blocks.range(self.cursor..).next().map(|(first, _)| first);
        let waiting = self.empty.range(pinned).chain(self.sparse.range(pinned)).chain(unseen);
        let is_held =
            |first: &&Place| pinned.contains(*first) && self.blocks.get(first).is_some_and(|info| info.last.0 <= upto);
        waiting.take(EMPTY_BLOCKS_MAX).any(|first| is_held(&first))
    }

    /// Moves the cursor past an examined run if there is no unseen block before it.
    fn advance(&mut self, run: &[Examined]) {
        let unseen = self.blocks.range(self.cursor..).next().map(|(first, _)| *first);
        if let (Some(unseen), Some(first), Some(last)) = (unseen, run.first(), run.last())
            && first.first <= unseen
        {
            self.cursor = self.cursor.max(after(last.last));
        }
    }

    fn examined(&mut self, block: &Examined) {
        let live_bytes = u64::try_from(block.live_bytes).unwrap_or(u64::MAX);
        self.set_live(block.first, block.id, &block.live, live_bytes);
    }
}

impl Opened<'_> {
    fn take_turn(&mut self, upto: Revision, pending_bytes_max: usize) -> Turn {
        if self.engines.pending_bytes >= pending_bytes_max {
            return Turn::CatchUp;
        }
        let Some(scope) = self.history.scope(upto) else {
            return Turn::Done { pinned: self.history.is_held_back(upto) };
        };
        let range = scope.from..=(upto, u32::MAX);
        let empty =
            self.history.empty.range(range.clone()).copied().filter(|first| self.history.covered(scope, *first));
        let empty: Vec<Place> = empty.take(EMPTY_BLOCKS_MAX).collect();
        if !empty.is_empty() {
            let records = empty.iter().filter_map(|first| self.history.blocks.get(first));
            let records = records.map(|info| usize::try_from(info.records).unwrap_or(usize::MAX)).sum();
            for first in &empty {
                self.forget(*first);
            }
            return Turn::Dropped { blocks: empty.len(), records };
        }
        let mut sparse = self.history.sparse.range(range).copied();
        let sparse = sparse.find(|first| self.history.covered(scope, *first));
        let unseen = self.history.blocks.range(self.history.cursor..).next().map(|(first, _)| *first);
        match sparse.or(unseen.filter(|first| self.history.covered(scope, *first))) {
            Some(first) => Turn::Examine(first),
            None => Turn::Done { pinned: self.history.is_held_back(upto) },
        }
    }

    /// Returns the neighbour of a run of blocks, if it may be trimmed and its live records could fit in with `bytes`.
    fn neighbour(&self, scope: Scope, of: Beside, bytes: usize) -> Result<Option<Located>, Fault> {
        let neighbour = match of {
            Beside::Before(first) => self.history.blocks.range(..first).next_back(),
            Beside::After(last) => self.history.blocks.range(after(last)..).next(),
        };
        let room = u64::try_from(room_beside(bytes)).unwrap_or(0);
        let fits = neighbour.filter(|(first, info)| scope.covers(**first, info.last) && info.live_bytes_min() <= room);
        fits.map(|(first, info)| self.engines.locate(*first, info)).transpose()
    }

    /// Replaces a run of adjacent blocks with their surviving records. Returns false if one of the blocks has changed
    /// or been pinned since it was examined.
    fn replace(&mut self, upto: Revision, run: &[Examined], survivors: Vec<Arc<Record>>) -> bool {
        let Some(scope) = self.history.scope(upto) else { return false };
        let unchanged = |block: &Examined| {
            scope.covers(block.first, block.last)
                && self.history.blocks.get(&block.first).is_some_and(|info| info.id == block.id)
        };
        if !run.iter().all(unchanged) {
            return false;
        }
        self.history.advance(run);
        for block in run {
            self.forget(block.first);
        }
        if let Some(merged) = self.seal(survivors) {
            self.engines.queue.push_back(merged);
        }
        true
    }
}

/// Returns how many bytes a neighbour may add to `bytes`. Copying a block that is more than half full gains nothing.
fn room_beside(bytes: usize) -> usize {
    limits::BLOCK_BYTES_TARGET.saturating_sub(bytes).min(limits::BLOCK_BYTES_TARGET / 2)
}

#[derive(Clone, Copy)]
enum Beside {
    Before(Place),
    After(Place),
}

impl Shared {
    fn examine(&self, located: &Located, keep: Keep<'_>) -> Result<Examined, Fault> {
        let content = self.load(located)?;
        let (mut records, mut bytes, mut live_bytes, mut live) = (0, 0, 0, Vec::new());
        content.for_each(|record| {
            let weight = record.weight();
            records += 1;
            bytes += weight;
            if keep(record.main, record.sub, &record) {
                live_bytes += weight;
                live.push(record);
            }
        })?;
        let (first, last, id) = (located.first, located.last, located.id);
        Ok(Examined { first, last, id, records, bytes, live, live_bytes })
    }

    fn trim(&self, number: u64, upto: Revision, keep: Keep<'_>, budget: usize) -> Result<TrimProgress, Fault> {
        let mut progress = TrimProgress::default();
        while progress.examined < budget.max(1) {
            let turn = { self.state.lock().open(number)?.take_turn(upto, self.options.pending_bytes_max) };
            match turn {
                Turn::Done { pinned } => return Ok(TrimProgress { pinned, ..progress }),
                Turn::CatchUp => break,
                Turn::Dropped { blocks, records } => {
                    self.work.notify_one();
                    progress.examined += blocks;
                    progress.removed += records;
                }
                Turn::Examine(first) => self.trim_block(number, upto, first, keep, budget, &mut progress)?,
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
        keep: Keep<'_>,
        budget: usize,
        progress: &mut TrimProgress,
    ) -> Result<(), Fault> {
        let located = {
            let mut state = self.state.lock();
            let Opened { history, engines, .. } = state.open(number)?;
            let Some(info) = history.blocks.get(&first) else { return Ok(()) };
            engines.locate(first, info)?
        };
        let block = self.examine(&located, keep)?;
        progress.examined += block.records;
        if block.live_bytes * 2 >= block.bytes && !block.live.is_empty() {
            let mut state = self.state.lock();
            let history = state.open(number)?.history;
            history.examined(&block);
            history.advance(&[block]);
            return Ok(());
        }
        let run = self.gather(number, upto, block, keep, budget, progress)?;
        let before: usize = run.iter().map(|block| block.records).sum();
        let survivors = run.iter().flat_map(|block| &block.live).map(|record| Arc::new(record.detached()));
        let survivors: Vec<Arc<Record>> = survivors.collect();
        let after = survivors.len();
        if self.state.lock().open(number)?.replace(upto, &run, survivors) {
            self.work.notify_one();
            progress.removed += before - after;
        }
        Ok(())
    }

    /// Returns the sparse block together with the left and right neighbours whose survivors fit into one block with its
    /// own.
    fn gather(
        &self,
        number: u64,
        upto: Revision,
        block: Examined,
        keep: Keep<'_>,
        budget: usize,
        progress: &mut TrimProgress,
    ) -> Result<Vec<Examined>, Fault> {
        if block.live.is_empty() {
            return Ok(vec![block]);
        }
        let (mut bytes, mut before, mut last) = (block.live_bytes, Beside::Before(block.first), block.last);
        let mut run = vec![block];
        let mut looking_left = true;
        // Check the left neighbour once even when over budget. Otherwise small steps would leave small blocks.
        while run.len() < MERGED_BLOCKS_MAX && (progress.examined < budget || run.len() == 1 && looking_left) {
            let side = if looking_left { before } else { Beside::After(last) };
            let located = {
                let mut state = self.state.lock();
                let opened = state.open(number)?;
                let Some(scope) = opened.history.scope(upto) else { break };
                opened.neighbour(scope, side, bytes)?
            };
            let examined = located.map(|located| self.examine(&located, keep)).transpose()?;
            progress.examined += examined.as_ref().map_or(0, |block| block.records);
            let fits = |block: &Examined| block.live_bytes <= room_beside(bytes);
            match examined {
                Some(block) if fits(&block) => {
                    bytes += block.live_bytes;
                    if looking_left {
                        before = Beside::Before(block.first);
                        run.insert(0, block);
                    } else {
                        last = block.last;
                        run.push(block);
                    }
                }
                unfit => {
                    if let Some(block) = unfit {
                        self.state.lock().open(number)?.history.examined(&block);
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
    /// A fault if the engine fails or its content is corrupt, or if the store has failed or is closed.
    pub fn trim(
        &self,
        upto: Revision,
        keep: &dyn Fn(Revision, u32, &Record) -> bool,
        budget: usize,
    ) -> Result<TrimProgress, Fault> {
        let _one = self.trimming.lock();
        self.shared.trim(self.number, upto, keep, budget).inspect_err(|fault| self.shared.fail(fault))
    }
}
