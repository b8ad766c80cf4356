//! Tells a snapshot where the large blocks are, so that it can refer to them.
//!
//! A large block that is not in a value file yet is copied into one. That happens to the blocks from before the store
//! used such files, and to those of a snapshot that was received or written by an earlier release.
//!
//! Invariants: an export holds every file that it has named. The store learns of the copies only after the snapshot is
//! published, so one that fails leaves nothing behind. Publishing lets go of the log behind the previous snapshot, so
//! the blocks that this one was the first to refer to are read back first. This module must not know the snapshot's
//! format.

use super::file_engine::{FileEngine, FileSettings};
use super::generations::BlockKey;
use super::read::{BlockContent, BlockLocation, BlockSource, find_block_from};
use super::state::HistoryHandle;
use super::{BlockStore, Shared};
use crate::record::Place;
use crate::snapshot::YieldHooks;
use crate::value_files::{NamedFile, Slot, ValueFile};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use tenure_model::Fault;

/// How many blocks are listed or reassigned before readers and apply get the store's lock again.
const BLOCKS_PER_LOCK: usize = 256;

/// The value files that one snapshot refers to.
pub struct BlockExport {
    shared: Arc<Shared>,
    settings: FileSettings,
    hooks: YieldHooks,
    /// The files by their own numbers.
    referenced: BTreeMap<u64, ReferencedFile>,
    copies: Vec<CopiedFile>,
    /// The size of all large blocks when the export began.
    large_bytes: u64,
    /// Which engines an erasure had replaced when the export began.
    replaced_below: u64,
}

struct ReferencedFile {
    file: Arc<ValueFile>,
    /// The same file as the next start will find it.
    named: NamedFile,
    last: Slot,
}

struct CopiedFile {
    engine: Arc<FileEngine>,
    /// The position and id of each block in the file.
    blocks: Vec<(BlockKey, u64)>,
}

/// A stored block that holds a large value.
pub struct LargeBlock {
    pub first: Place,
    pub last: Place,
    pub records: u32,
    location: BlockLocation,
}

impl BlockStore {
    /// Starts an export, once the blocks that are queued now have been written. Returns `None` unless the store uses
    /// value files and has a large block.
    pub fn begin_export(&self, hooks: YieldHooks) -> Result<Option<BlockExport>, Fault> {
        let mut state = self.shared.state.lock();
        let settings = state.engines.file_settings.clone().filter(|_| state.engines.large_bytes > 0);
        let Some(settings) = settings else { return Ok(None) };
        let last_queued = state.engines.pending.last_key_value().map_or(0, |(id, _)| *id);
        state.engines.idle_waiters += 1;
        self.shared.work_available.notify_one();
        while state.engines.check_writable().is_ok() && state.engines.pending.range(..=last_queued).next().is_some() {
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
    pub fn list_large_blocks(&self, store: &BlockStore, from: Place) -> Result<Vec<LargeBlock>, Fault> {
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
            if info.engine_number.is_none() || !info.is_large {
                break;
            }
            let location = engines.locate_block((store.number, first), info)?;
            blocks.push(LargeBlock { first, last: info.last, records: info.records, location });
        }
        Ok(blocks)
    }

    /// Returns the number of the value file that has `block`, and its slot there.
    pub fn refer_to(&mut self, block: LargeBlock) -> Result<(u64, Slot), Fault> {
        let located = &block.location;
        let engine = match &located.source {
            BlockSource::ValueFile(engine) => Arc::clone(engine),
            _ => self.copy_to_value_file(located)?,
        };
        let slot = engine.find_slot(located.id);
        let slot = slot.ok_or_else(|| Fault::Invariant(format!("block {:?} has no slot", block.first)))?;
        self.add_reference(&engine.file, slot).map_err(|cause| self.shared.report_damage(located, &cause))?;
        Ok((engine.file.number(), slot))
    }

    fn add_reference(&mut self, file: &Arc<ValueFile>, slot: Slot) -> Result<(), Fault> {
        let referenced = match self.referenced.entry(file.number()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(ReferencedFile { file: Arc::clone(file), named: file.reopen()?, last: slot })
            }
        };
        referenced.last = referenced.last.max(slot);
        if file.is_newly_referenced(slot) {
            (self.hooks.give_way)();
            referenced.named.check_block(slot)?;
        }
        Ok(())
    }

    fn copy_to_value_file(&mut self, block: &BlockLocation) -> Result<Arc<FileEngine>, Fault> {
        (self.hooks.give_way)();
        let loaded = self.shared.load_block(block).inspect_err(|fault| self.shared.mark_failed(fault))?;
        let BlockContent::Stored(stored) = loaded else {
            return Err(Fault::Invariant(format!("block {:?} is back in the queue", block.first)));
        };
        let is_full = |copy: &CopiedFile| copy.engine.file.bytes() >= self.settings.full_bytes(self.large_bytes);
        if self.copies.last().is_none_or(is_full) {
            self.copies.push(CopiedFile { engine: FileEngine::new(self.settings.files.create()?), blocks: Vec::new() });
        }
        let CopiedFile { engine, blocks } = self.copies.last_mut().expect("one was just added");
        for slot in engine.file.append_unpadded(&stored.bytes()[..])? {
            engine.set_slot(block.id, slot);
        }
        blocks.push(((block.history, block.first), block.id));
        if engine.file.is_sync_due() {
            let synced = (self.hooks.take_turns)(&|| engine.file.sync().map(drop).map_err(std::io::Error::other));
            synced.map_err(|error| Fault::io("write out a value file", &error))?;
        }
        Ok(Arc::clone(engine))
    }

    /// Makes every block that was referred to durable. Call it before the snapshot is published.
    pub fn make_durable(&self, go_on: &dyn Fn() -> Result<(), Fault>) -> Result<(), Fault> {
        self.copies.iter().try_for_each(|copy| copy.engine.file.pad())?;
        self.settings.files.make_durable(self.referenced.values().map(|referenced| &*referenced.file), go_on)
    }

    /// Has the store read the copied blocks from their value files. Call it once the snapshot is published.
    pub fn finish(self) {
        self.referenced.values().for_each(|referenced| referenced.file.note_referenced_up_to(referenced.last));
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
