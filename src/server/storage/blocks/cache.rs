//! A small cache of verified blocks, so that nearby reads do not fetch and check the same block repeatedly. Its size is
//! bounded by the number of slots and the largest block that it accepts.

use crate::record::Block;
use parking_lot::Mutex;
use tenure_model::limits;

/// A direct-mapped cache keyed by block id. Ids are never reused.
#[derive(Debug)]
pub(super) struct BlockCache {
    slots: Vec<Mutex<Option<(u64, Block)>>>,
}

impl Default for BlockCache {
    fn default() -> Self {
        Self { slots: (0..limits::BLOCK_CACHE_BLOCKS).map(|_| Mutex::new(None)).collect() }
    }
}

impl BlockCache {
    fn slot_for_id(&self, id: u64) -> Option<&Mutex<Option<(u64, Block)>>> {
        self.slots.get(usize::try_from(id % limits::BLOCK_CACHE_BLOCKS).ok()?)
    }

    pub(super) fn get(&self, id: u64) -> Option<Block> {
        let slot = self.slot_for_id(id)?.lock();
        slot.as_ref().filter(|(cached, _)| *cached == id).map(|(_, block)| block.clone())
    }

    pub(super) fn insert(&self, id: u64, block: &Block) {
        // A larger block holds a single large value and is not worth a slot.
        if block.size() <= limits::BLOCK_CACHE_BLOCK_BYTES_MAX
            && let Some(slot) = self.slot_for_id(id)
        {
            *slot.lock() = Some((id, block.clone()));
        }
    }
}
