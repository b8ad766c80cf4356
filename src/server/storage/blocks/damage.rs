//! Finds blocks that cannot be read, and writes them again if a good copy is at hand.
//!
//! A read that fails queues its block, and so does the check of the value files. The owner of the store has the rest of
//! that file checked, and empties the queue: a block is either rewritten here, or replaced by missing records (`gaps`).
//! This module must not know where other copies of a record are.

use super::generations::BlockKey;
use super::read::{BlockLocation, BlockSource};
use super::state::{DamageCounts, SealedBlock, SealedContent, State};
use super::{BlockStore, Shared};
use crate::disk::is_host_fault;
use crate::record::Block;
use std::ops::Bound;
use std::sync::Arc;
use tenure_model::{Fault, Revision};

/// How many blocks one step of the check lists while it holds the store's lock.
const CHECKED_BLOCKS_MAX: usize = 256;

/// How far a check of the value files has got.
#[derive(Debug, Clone, Copy, Default)]
pub struct CheckCursor {
    /// The number of the file among the engines, and the last block in it that was checked.
    file: u64,
    after: Option<BlockKey>,
    /// The newest file when the check began. Later ones are left to the next check, so that this one ends.
    last_file: Option<u64>,
}

impl State {
    /// Whether the map still has this block in the same engine.
    fn is_still_at(&self, located: &BlockLocation) -> bool {
        let info = self.block_info((located.history, located.first));
        info.is_some_and(|info| (info.id, info.engine_number) == (located.id, located.engine_number))
    }

    /// Lists the next blocks that the map has in this engine or value file.
    fn list_blocks_in(&self, number: u64, after: Option<BlockKey>) -> Result<Vec<BlockLocation>, Fault> {
        let Some(generation) = self.engines.generations.find(number) else { return Ok(Vec::new()) };
        let rest = generation.blocks.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let known = rest.filter_map(|place| Some((*place, self.block_info(*place)?)));
        known.take(CHECKED_BLOCKS_MAX).map(|(place, info)| self.engines.locate_block(place, info)).collect()
    }

    /// Lists the next blocks of one value file, up to about `bytes_max`.
    fn list_blocks_to_check(&self, cursor: &mut CheckCursor, bytes_max: u64) -> Result<Vec<BlockLocation>, Fault> {
        let files = &self.engines.generations.files;
        let last_file = *cursor.last_file.get_or_insert(files.last().map_or(0, |file| file.number));
        let (mut blocks, mut bytes) = (Vec::new(), 0);
        for file in files.iter().filter(|file| (cursor.file..=last_file).contains(&file.number)) {
            let after = cursor.after.filter(|_| file.number == cursor.file);
            let rest = file.blocks.range(after.unwrap_or((0, (Revision::MIN, 0)))..).filter(|at| Some(**at) != after);
            for (place, info) in rest.filter_map(|place| Some((*place, self.block_info(*place)?))) {
                blocks.push(self.engines.locate_block(place, info)?);
                bytes += info.bytes;
                if bytes >= bytes_max || blocks.len() == CHECKED_BLOCKS_MAX {
                    break;
                }
            }
            if let Some(last) = blocks.last() {
                (cursor.file, cursor.after) = (file.number, Some((last.history, last.first)));
                break;
            }
        }
        Ok(blocks)
    }
}

impl Shared {
    /// Queues a block for repair and its file for a check, and returns the fault for the read that met it.
    pub(super) fn report_damage(&self, located: &BlockLocation, cause: &Fault) -> Fault {
        self.queue_damaged_block(located, cause, true);
        Fault::damaged_value(cause.to_string())
    }

    fn queue_damaged_block(&self, located: &BlockLocation, cause: &Fault, is_file_suspect: bool) {
        let mut state = self.state.lock();
        let is_first = state.engines.damage.blocks.is_empty();
        if state.is_still_at(located) && state.engines.damage.blocks.insert((located.history, located.first)) {
            let engines = &mut state.engines;
            engines.damage.counts.found_blocks += 1;
            engines.damage.is_open_file_suspect |= located.engine_number == engines.generations.open_file;
            engines.damage.suspects.extend(located.engine_number.filter(|_| is_file_suspect));
            drop(state);
            // A missing file would otherwise take a line for each of its blocks.
            if is_first {
                tracing::error!(fault = %cause, "found damaged data on this member's disk");
            }
        }
    }

    /// Reads every block that the map has in this engine or value file, and queues the damaged ones.
    fn check_blocks_in(&self, number: u64, is_stopping: &dyn Fn() -> bool) -> Result<(), Fault> {
        let mut after = None;
        while !is_stopping() {
            let blocks = self.state.lock().list_blocks_in(number, after)?;
            let Some(last) = blocks.last() else { break };
            after = Some((last.history, last.first));
            for located in &blocks {
                if let Err(cause) = self.read_stored_block(located) {
                    self.queue_damaged_block(located, &cause, false);
                }
            }
        }
        Ok(())
    }

    /// Queues a good copy of a stored block for writing, in place of the stored one.
    fn rewrite_block(&self, located: &BlockLocation, copy: &Block) -> Result<(), Fault> {
        let mut state = self.lock_when_queue_has_room();
        state.engines.check_usable()?;
        let (place, true) = ((located.history, located.first), state.is_still_at(located)) else { return Ok(()) };
        let State { histories, engines, .. } = &mut *state;
        let Some(history) = histories.get_mut(&located.history) else { return Ok(()) };
        let Some(info) = history.blocks.get_mut(&located.first) else { return Ok(()) };
        let (content, weight) = (SealedContent::Encoded(copy.bytes().clone()), copy.size());
        let sealed = Arc::new(SealedBlock { id: info.id, place, content, weight, is_large: info.is_large });
        if let Some(former) = info.engine_number.take() {
            engines.release_block(former, place, info.bytes);
        }
        engines.pending.insert(info.id, Arc::clone(&sealed));
        engines.pending_bytes += weight;
        engines.queue.push_back(sealed);
        engines.damage.blocks.remove(&place);
        engines.damage.counts.repaired_records += u64::from(info.records);
        history.gaps.changes += 1;
        self.work_available.notify_one();
        Ok(())
    }
}

impl BlockStore {
    /// Whether a block of any history that shares the engines waits for repair, or its file for a check.
    pub fn has_any_damaged_block(&self) -> bool {
        let damage = &self.shared.state.lock().engines.damage;
        !damage.blocks.is_empty() || !damage.suspects.is_empty()
    }

    /// Queues all damaged blocks of the files in which a read has failed, so that one repair covers them.
    pub fn check_suspect_files(&self, is_stopping: &dyn Fn() -> bool) -> Result<(), Fault> {
        let suspects = self.shared.state.lock().engines.damage.suspects.clone();
        for number in suspects {
            let checked = self.shared.check_blocks_in(number, is_stopping);
            self.shared.state.lock().engines.damage.suspects.remove(&number);
            checked?;
        }
        Ok(())
    }

    /// Queues the damaged blocks of the engines that are no longer written, which include the snapshots that are read
    /// from.
    pub fn check_older_engines(&self, is_stopping: &dyn Fn() -> bool) -> Result<(), Fault> {
        let numbers = self.shared.state.lock().engines.generations.list_older_numbers();
        numbers.into_iter().try_for_each(|number| self.shared.check_blocks_in(number, is_stopping))
    }

    /// Returns how many blocks of this history wait for repair.
    pub fn count_damaged_blocks(&self) -> usize {
        self.shared.state.lock().engines.damage.blocks.range(self.all_block_keys()).count()
    }

    fn all_block_keys(&self) -> std::ops::Range<BlockKey> {
        (self.number, (Revision::MIN, 0))..(self.number + 1, (Revision::MIN, 0))
    }

    /// Returns what has happened in all histories that share the engines since the last call.
    pub fn take_damage_counts(&self) -> DamageCounts {
        std::mem::take(&mut self.shared.state.lock().engines.damage.counts)
    }

    /// Rewrites this history's queued blocks that are cached, or can be read after all, as in a file that was removed
    /// while it was open. Returns the others, in order.
    pub(super) fn rewrite_readable_blocks(&self) -> Result<Vec<BlockLocation>, Fault> {
        let queued = {
            let state = self.shared.state.lock();
            let places = state.engines.damage.blocks.range(self.all_block_keys());
            let known = places.filter_map(|place| Some((*place, state.block_info(*place)?)));
            known.map(|(place, info)| state.engines.locate_block(place, info)).collect::<Result<Vec<_>, _>>()?
        };
        let mut unreadable = Vec::new();
        for located in queued {
            match self.shared.cache.get(located.id).or_else(|| self.shared.read_stored_block(&located).ok()) {
                Some(copy) => self.shared.rewrite_block(&located, &copy)?,
                None => unreadable.push(located),
            }
        }
        Ok(unreadable)
    }

    /// Verifies about `bytes_max` of the value files on the disk, for all histories that share them. Returns how many
    /// bytes that was, or `None` at the end.
    pub fn check_value_files(&self, cursor: &mut CheckCursor, bytes_max: u64) -> Result<Option<u64>, Fault> {
        let blocks = self.shared.state.lock().list_blocks_to_check(cursor, bytes_max)?;
        let Some(BlockSource::ValueFile(engine)) = blocks.first().map(|first| &first.source) else { return Ok(None) };
        let blocks: Vec<_> =
            blocks.iter().filter_map(|located| Some((located, engine.find_slot(located.id)?))).collect();
        // The system's cached copy may be the last good one, so read it before it is dropped.
        let copies: Vec<_> = blocks.iter().map(|(_, slot)| engine.file.read_block(*slot).ok()).collect();
        let named = match engine.file.reopen() {
            Err(fault) if is_host_fault(&fault) => return Err(fault),
            named => named,
        };
        named.iter().for_each(|named| named.evict_from_cache(blocks.iter().map(|(_, slot)| *slot)));
        for ((located, slot), copy) in blocks.iter().zip(copies) {
            if let Err(cause) = named.as_ref().map_err(Fault::clone).and_then(|named| named.check_block(*slot)) {
                // Ordinary reads would not see damage that the system's cache hides.
                self.shared.queue_damaged_block(located, &cause, copy.is_none());
                copy.iter().try_for_each(|copy| self.shared.rewrite_block(located, copy))?;
            }
        }
        Ok(Some(blocks.iter().map(|(_, slot)| slot.bytes()).sum()))
    }
}
