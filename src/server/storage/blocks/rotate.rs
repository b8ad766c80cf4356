//! Starts new engines and empties sparse ones, according to the policy in `generations`.

use super::generations::{BlockPlace, Generation, Rotation};
use super::state::{Engines, State};
use super::{Shared, engine_key};
use crate::model::Fault;
use crate::storage::engine::{Engine, EngineBatch};
use crate::storage::record::Block;
use std::sync::Arc;

/// The size of one chunk of copying. Writes wait while a chunk is copied.
const COPY_BLOCKS: usize = 16;
const COPY_BYTES: u64 = 256 << 10;

/// A block to copy, as found in the map.
struct BlockToCopy {
    place: BlockPlace,
    id: u64,
}

/// A chunk to copy, from one engine to another.
struct CopyChunk {
    blocks: Vec<BlockToCopy>,
    from: (u64, Arc<dyn Engine>),
    to: (u64, Arc<dyn Engine>),
}

impl Engines {
    /// Returns whether blocks should be copied out of some engine.
    pub(super) fn needs_draining(&self, rotation: Option<&Rotation>) -> bool {
        self.is_replacement_wanted
            || rotation
                .is_some_and(|rotation| self.generations.find_engine_to_drain(rotation, self.content_bytes()).is_some())
    }

    /// Removes a block from an engine's accounting, and retires older engines that are now empty.
    pub(super) fn release_block(&mut self, number: u64, place: BlockPlace, bytes: u64) {
        self.generations.remove_block(number, place, bytes);
        self.retired.extend(self.generations.take_empty_engines());
    }
}

impl State {
    fn next_chunk_to_copy(&self, rotation: &Rotation) -> Option<CopyChunk> {
        let from = self.engines.generations.find_engine_to_drain(rotation, self.engines.content_bytes())?;
        let mut bytes = 0;
        let of_map = from.blocks.iter().filter_map(|place| Some((*place, self.block_info(*place)?)));
        let chunk = of_map.take(COPY_BLOCKS).take_while(|(_, info)| {
            let enough = bytes >= COPY_BYTES;
            bytes += info.bytes;
            !enough
        });
        let blocks = chunk.map(|(place, info)| BlockToCopy { place, id: info.id }).collect();
        let ends = |generation: &Generation| (generation.number, Arc::clone(&generation.engine));
        Some(CopyChunk { blocks, from: ends(from), to: ends(self.engines.generations.newest()) })
    }

    fn mark_chunk_copied(&mut self, copy: &CopyChunk) {
        for block in &copy.blocks {
            // A block that was trimmed in the meantime no longer counts in either engine.
            if let Some(bytes) = self.assign_block_to_engine(block.place, block.id, copy.to.0) {
                self.engines.generations.add_block(copy.to.0, block.place, bytes);
                self.engines.release_block(copy.from.0, block.place, bytes);
            }
        }
    }
}

impl Shared {
    /// Measures the newest engine's file, and starts a new engine if it is full or is to be replaced.
    pub(super) fn rotate_engine_if_full(&self) -> Result<(), Fault> {
        let Some(rotation) = &self.options.rotation else { return Ok(()) };
        let (number, engine) = {
            let state = self.state.lock();
            let newest = state.engines.generations.newest();
            (newest.number, Arc::clone(&newest.engine))
        };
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
                }
                let empty = state.engines.generations.take_empty_engines().collect::<Vec<_>>();
                state.engines.retired.extend(empty);
            }
        }
        engine.let_go()
    }

    /// Copies one chunk, if there is anything to copy.
    pub(super) fn copy_next_chunk(&self) -> Result<(), Fault> {
        let Some(rotation) = &self.options.rotation else { return Ok(()) };
        let Some(copy) = self.state.lock().next_chunk_to_copy(rotation) else { return Ok(()) };
        let mut batch = EngineBatch::new();
        for block in &copy.blocks {
            let missing =
                || Fault::corrupt("the engine", format!("the block of history at {:?} is missing", block.place.1));
            let bytes = copy.from.1.get(&engine_key(block.id))?.ok_or_else(missing)?;
            if Block::open(bytes.clone())?.first_place() != block.place.1 {
                return Err(missing());
            }
            batch.push((engine_key(block.id), bytes));
        }
        self.commit_to_engine(&*copy.to.1, batch)?;
        self.state.lock().mark_chunk_copied(&copy);
        Ok(())
    }
}
