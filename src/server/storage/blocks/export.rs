//! Tells a snapshot where the large blocks are, so that it can refer to them.
//!
//! A large block that is not in a value file yet is copied into one. That happens to the blocks from before the store
//! used such files, and to those of a snapshot that was received or written by an earlier release.
//!
//! Invariants: an export holds every file that it has named. The store learns of the copies only after the snapshot is
//! published, so one that fails leaves nothing behind. This module must not know the snapshot's format.

use super::generations::BlockPlace;
use super::large::{FileEngine, FileSettings};
use super::read::{BlockContent, BlockLocation, find_block_from};
use super::state::HistoryHandle;
use super::{BlockStore, Shared};
use crate::model::Fault;
use crate::storage::record::Place;
use crate::storage::snapshot::YieldHooks;
use crate::storage::value_files::{Slot, ValueFile};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many blocks are listed or reassigned before readers and apply get the store's lock again.
const BLOCKS_PER_LOCK: usize = 256;

/// The value files that one snapshot refers to.
pub(crate) struct BlockExport {
    shared: Arc<Shared>,
    settings: FileSettings,
    hooks: YieldHooks,
    /// The files by their own numbers.
    referenced: BTreeMap<u64, Arc<ValueFile>>,
    copies: Vec<CopiedFile>,
    /// The size of all large blocks when the export began.
    large_bytes: u64,
    /// Which engines an erasure had replaced when the export began.
    replaced_below: u64,
}

struct CopiedFile {
    engine: Arc<FileEngine>,
    /// The position and id of each block in the file.
    blocks: Vec<(BlockPlace, u64)>,
}

/// A stored block that holds a large value.
pub(crate) struct LargeBlock {
    pub(crate) first: Place,
    pub(crate) last: Place,
    pub(crate) records: u32,
    history: u64,
    id: u64,
    home: Home,
}

enum Home {
    ValueFile(Arc<FileEngine>),
    Engine(BlockLocation),
}

impl BlockStore {
    /// Starts an export, once the blocks that are queued now have been written. Returns `None` unless the store uses
    /// value files and has a large block.
    pub(crate) fn begin_export(&self, hooks: YieldHooks) -> Result<Option<BlockExport>, Fault> {
        let mut state = self.shared.state.lock();
        let settings = state.engines.file_settings.clone().filter(|_| state.engines.large_bytes > 0);
        let Some(settings) = settings else { return Ok(None) };
        let last_queued = state.engines.pending.last_key_value().map_or(0, |(id, _)| *id);
        state.engines.idle_waiters += 1;
        self.shared.work_available.notify_one();
        while state.engines.check_usable().is_ok() && state.engines.pending.range(..=last_queued).next().is_some() {
            self.shared.progress.wait(&mut state);
        }
        state.engines.idle_waiters -= 1;
        state.engines.check_usable()?;
        Ok(Some(BlockExport {
            shared: Arc::clone(&self.shared),
            settings,
            hooks,
            referenced: BTreeMap::new(),
            copies: Vec::new(),
            large_bytes: state.engines.large_bytes,
            replaced_below: state.engines.generations.replaced_below,
        }))
    }
}

impl BlockExport {
    /// Returns some of the blocks from `from` on, up to the first that is small or still queued. Reads nothing.
    pub(crate) fn list_large_blocks(&self, store: &BlockStore, from: Place) -> Result<Vec<LargeBlock>, Fault> {
        if !Arc::ptr_eq(&self.shared, &store.shared) {
            return Ok(Vec::new());
        }
        let mut state = self.shared.state.lock();
        let HistoryHandle { history, engines, .. } = state.open_history(store.number)?;
        if find_block_from(history, from).is_none_or(|(first, _)| first < from) {
            return Ok(Vec::new());
        }
        let mut blocks = Vec::new();
        for (&first, info) in history.blocks.range(from..).take(BLOCKS_PER_LOCK) {
            let Some(number) = info.engine_number.filter(|_| info.is_large) else { break };
            let home = match engines.generations.find_file(number) {
                Some(file) => Home::ValueFile(file),
                None => Home::Engine(engines.locate_block(first, info)?),
            };
            blocks.push(LargeBlock {
                first,
                last: info.last,
                records: info.records,
                history: store.number,
                id: info.id,
                home,
            });
        }
        Ok(blocks)
    }

    /// Returns the number of the value file that has `block`, and its slot there.
    pub(crate) fn refer_to(&mut self, block: LargeBlock) -> Result<(u64, Slot), Fault> {
        let engine = match block.home {
            Home::ValueFile(engine) => engine,
            Home::Engine(location) => self.copy_to_value_file(block.history, &location)?,
        };
        let slot = engine.find_slot(block.id);
        let slot = slot.ok_or_else(|| Fault::Invariant(format!("block {:?} has no slot", block.first)))?;
        self.referenced.entry(engine.file.number()).or_insert_with(|| Arc::clone(&engine.file));
        Ok((engine.file.number(), slot))
    }

    fn copy_to_value_file(&mut self, history: u64, block: &BlockLocation) -> Result<Arc<FileEngine>, Fault> {
        (self.hooks.give_way)();
        let loaded = self.shared.load_block(block).inspect_err(|fault| self.shared.mark_failed(fault))?;
        let BlockContent::Stored(stored) = loaded else {
            return Err(Fault::Invariant(format!("block {:?} is back in the queue", block.first)));
        };
        let is_full = |copy: &CopiedFile| self.settings.is_full(copy.engine.file.bytes(), self.large_bytes);
        if self.copies.last().is_none_or(is_full) {
            self.copies.push(CopiedFile { engine: FileEngine::new(self.settings.files.create()?), blocks: Vec::new() });
        }
        let CopiedFile { engine, blocks } = self.copies.last_mut().expect("one was just added");
        for slot in engine.file.append(std::iter::once(&stored.bytes()[..]))? {
            engine.set_slot(block.id, slot);
        }
        blocks.push(((history, block.first), block.id));
        if engine.file.is_sync_due() {
            let synced = (self.hooks.take_turns)(&|| engine.file.sync().map(drop).map_err(std::io::Error::other));
            synced.map_err(|error| Fault::io("write out a value file", &error))?;
        }
        Ok(Arc::clone(engine))
    }

    /// Makes every block that was referred to durable. Call it before the snapshot is published.
    pub(crate) fn make_durable(&self, go_on: &dyn Fn() -> Result<(), Fault>) -> Result<(), Fault> {
        self.settings.files.make_durable(self.referenced.values().map(Arc::as_ref), go_on)
    }

    /// Has the store read the copied blocks from their value files. Call it once the snapshot is published.
    pub(crate) fn finish(self) {
        for CopiedFile { engine, blocks } in self.copies {
            let mut state = self.shared.state.lock();
            // The copies may have records that an erasure has removed from the store since.
            if state.engines.generations.replaced_below != self.replaced_below {
                break;
            }
            let number = state.engines.add_file(engine);
            state.engines.generations.filling_file = Some(number);
            drop(state);
            for some in blocks.chunks(BLOCKS_PER_LOCK) {
                let mut state = self.shared.state.lock();
                some.iter().for_each(|(place, id)| state.move_block(*place, *id, number));
            }
            let engines = &mut self.shared.state.lock().engines;
            engines.generations.filling_file = None;
            engines.retired.extend(engines.generations.take_empty_engines());
        }
        self.shared.work_available.notify_one();
    }
}
