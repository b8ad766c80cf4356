//! The places of blocks in value files, as the block store and snapshots record them.
//!
//! A value file is a sequence of history blocks, each after its length (4 bytes, little-endian). It has no header,
//! because each block begins with its own version. This module must not do I/O.

use crate::record::{Block, Place};
use serde::{Deserialize, Serialize};
use tenure_model::codec::Since;

pub(super) const LENGTH_BYTES: u32 = 4;

/// Where one block is in a value file. `length` includes the length prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    pub(super) offset: u64,
    pub(super) length: u32,
    /// The checksum at the block's end.
    pub(super) checksum: u32,
}

/// A block that was read from a value file and verified.
#[derive(Debug)]
pub struct StoredBlock {
    pub slot: Slot,
    pub block: Block,
}

/// A block in a value file, which a snapshot refers to. In snapshots of 0.4.0 it is a run of adjacent blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub file: u64,
    pub(super) offset: u64,
    pub length: u32,
    /// A checksum of the blocks' checksums. It detects intact blocks that are not those that the snapshot meant.
    pub(super) checksum: u32,
    /// The records that belong to the snapshot, in order, or `None` if all do. Only a single block has such a list.
    pub kept: Option<Vec<Place>>,
    /// The positions of the block's first and last record. With them, the snapshot loads even if the block is damaged.
    #[serde(with = "Since::<6>")]
    pub span: Option<(Place, Place)>,
}

pub(super) fn add_to_checksum(checksum: u32, slot: Slot) -> u32 {
    crc32c::crc32c_append(checksum, &slot.checksum.to_le_bytes())
}

impl Extent {
    pub fn new(file: u64, slot: Slot, kept: Option<Vec<Place>>, span: Option<(Place, Place)>) -> Self {
        Self { file, offset: slot.offset, length: slot.length, checksum: add_to_checksum(0, slot), kept, span }
    }

    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.length.into())
    }

    /// Returns whether this record of its blocks belongs to the snapshot.
    pub fn includes(&self, place: Place) -> bool {
        self.kept.as_ref().is_none_or(|kept| kept.binary_search(&place).is_ok())
    }
}

impl Slot {
    pub fn bytes(self) -> u64 {
        self.length.into()
    }
}
