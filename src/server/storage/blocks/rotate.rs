//! Starts new engines and empties sparse ones, according to the policy in `generations`.

use super::Shared;
use super::generations::{BlockKey, Destination, Generation, Rotation};
use super::read::BlockLocation;
use super::state::{Engines, State};
use super::writer::{OutgoingBlock, ignore_disk_faults};
use tenure_model::Fault;

/// The size of one chunk of copying. Writes wait while a chunk is copied.
const COPY_BLOCKS: usize = 16;
const COPY_BYTES: u64 = 256 << 10;

/// A block to copy, as found in the map.
struct BlockToCopy {
    location: BlockLocation,
    is_large: bool,
}

impl Engines {
    /// Returns whether blocks should be copied out of some engine.
    pub(super) fn needs_draining(&self, rotation: Option<&Rotation>) -> bool {
        self.is_replacement_wanted || self.find_generation_to_drain(rotation).is_some()
    }

    fn find_generation_to_drain(&self, rotation: Option<&Rotation>) -> Option<&Generation> {
        // A damaged block cannot be copied until it is repaired.
        if !self.damage.blocks.is_empty() {
            return None;
        }
        let engine =
            rotation.and_then(|rotation| self.generations.find_engine_to_drain(rotation, self.content_bytes()));
        engine.or_else(|| self.generations.find_file_to_drain(self.file_settings.as_ref()?.full_bytes_min))
    }

    /// Removes a block from an engine's accounting, and retires older engines that are now empty.
    pub(super) fn release_block(&mut self, number: u64, place: BlockKey, bytes: u64) {
        self.generations.remove_block(number, place, bytes);
        self.retired.extend(self.generations.take_empty_engines());
    }
}

impl State {
    fn next_chunk_to_copy(&self, rotation: Option<&Rotation>) -> Result<Vec<BlockToCopy>, Fault> {
        let Some(from) = self.engines.find_generation_to_drain(rotation) else { return Ok(Vec::new()) };
        let mut bytes = 0;
        let of_map = from.blocks.iter().filter_map(|place| Some((*place, self.block_info(*place)?)));
        let chunk = of_map.take(COPY_BLOCKS).take_while(|(_, info)| {
            let enough = bytes >= COPY_BYTES;
            bytes += info.bytes;
            !enough
        });
        chunk
            .map(|(place, info)| {
                Ok(BlockToCopy { location: self.engines.locate_block(place, info)?, is_large: info.is_large })
            })
            .collect()
    }
}

impl Shared {
    /// Measures the newest engine's file, and starts a new engine if it is full or is to be replaced.
    pub(super) fn rotate_engine_if_full(&self) -> Result<(), Fault> {
        self.close_value_file_if_full();
        let Some(rotation) = &self.options.rotation else { return Ok(()) };
        let Destination { number, engine } = self.state.lock().engines.generations.newest().to_destination();
        let file_bytes = engine.disk_bytes()?;
        let is_full = {
            let mut state = self.state.lock();
            if state.engines.generations.newest.number != number {
                return Ok(());
            }
            state.engines.generations.newest.file_bytes = file_bytes;
            state.engines.is_replacement_wanted || rotation.is_full(file_bytes, state.engines.generations.file_bytes())
        };
        if !is_full {
            return Ok(());
        }
        let next = (rotation.factory)()?;
        {
            let mut state = self.state.lock();
            if state.engines.generations.newest.number == number {
                let number = state.engines.allocate_engine_number();
                state.engines.generations.push_newest(Generation::new(number, next));
                if std::mem::take(&mut state.engines.is_replacement_wanted) {
                    state.engines.generations.replaced_below = number;
                    state.engines.close_open_file();
                }
                let empty = state.engines.generations.take_empty_engines().collect::<Vec<_>>();
                state.engines.retired.extend(empty);
            }
        }
        ignore_disk_faults(engine.let_go())
    }

    /// Has the next block go to a new engine, because the newest has failed. Returns false if there is no other.
    pub(super) fn abandon_newest_engine(&self) -> Result<bool, Fault> {
        let Some(rotation) = &self.options.rotation else { return Ok(false) };
        let next = (rotation.factory)()?;
        let engines = &mut self.state.lock().engines;
        let number = engines.allocate_engine_number();
        engines.generations.push_newest(Generation::new(number, next));
        engines.has_newest_failed = false;
        engines.retired.extend(engines.generations.take_empty_engines());
        Ok(true)
    }

    /// Copies one chunk, if there is anything to copy.
    pub(super) fn copy_next_chunk(&self) -> Result<(), Fault> {
        let chunk = self.state.lock().next_chunk_to_copy(self.options.rotation.as_ref())?;
        let mut blocks = Vec::with_capacity(chunk.len());
        for BlockToCopy { location, is_large } in chunk {
            let (place, id) = ((location.history, location.first), location.id);
            match self.read_stored_block(&location) {
                Ok(block) => blocks.push(OutgoingBlock { place, id, is_large, bytes: block.bytes().clone() }),
                Err(cause) => drop(self.report_damage(&location, &cause)),
            }
        }
        self.store_blocks(blocks)
    }
}
