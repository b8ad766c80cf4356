//! Lets a value file serve as an engine, and decides when such a file is full. This module must not know which blocks
//! go to value files.

use super::parse_engine_key;
use crate::engine::{Engine, EngineBatch};
use crate::value_files::{Slot, ValueFile, ValueFiles};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::Fault;

/// A file is full at one part in this many of all files, so their number grows only with the logarithm of the data.
const FULL_SHARE: u64 = 8;

/// Where a store creates its value files, and how large they get.
#[derive(Debug, Clone)]
pub(super) struct FileSettings {
    pub(super) files: Arc<ValueFiles>,
    pub(super) full_bytes_min: u64,
}

impl FileSettings {
    /// Returns the size at which a file is full.
    pub(super) fn full_bytes(&self, all_file_bytes: u64) -> u64 {
        self.full_bytes_min.max(all_file_bytes / FULL_SHARE)
    }
}

/// A value file, with the slots of one store's blocks by block id.
#[derive(Debug)]
pub(super) struct FileEngine {
    pub(super) file: Arc<ValueFile>,
    slots: RwLock<BTreeMap<u64, Slot>>,
}

impl FileEngine {
    pub(super) fn new(file: Arc<ValueFile>) -> Arc<Self> {
        Arc::new(Self { file, slots: RwLock::default() })
    }

    pub(super) fn find_slot(&self, id: u64) -> Option<Slot> {
        self.slots.read().get(&id).copied()
    }

    pub(super) fn set_slot(&self, id: u64, slot: Slot) {
        self.slots.write().insert(id, slot);
    }
}

impl Engine for FileEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let block = self.find_slot(parse_engine_key(key)?).map(|slot| self.file.read_block(slot)).transpose()?;
        Ok(block.map(|block| block.bytes().clone()))
    }

    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        let slots = self.file.append(batch.iter().map(|(_, block)| &block[..]))?;
        for ((key, _), slot) in batch.iter().zip(slots) {
            self.set_slot(parse_engine_key(key)?, slot);
        }
        if self.file.is_sync_due() {
            self.file.sync()?;
        }
        Ok(())
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        Ok(self.file.bytes())
    }
}
