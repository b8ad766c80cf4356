//! A read-only engine that reads history blocks straight from a snapshot file, so that they need no other copy. That is
//! the file that a machine was restored from, or one that it has just written.
//!
//! A block's number is the file offset of its length prefix. This module must not know what a block contains, or what
//! happens to the file's name.

use crate::image::BLOCK_LENGTH_BYTES;
use bytes::Bytes;
use std::cell::Cell;
use std::sync::Arc;
use tenure_model::{Fault, limits};
use tenure_storage::blocks::{BlockStore, CopiedHistory};
use tenure_storage::engine::{Engine, EngineBatch};
use tenure_storage::snapshot::SnapshotBytes;

/// The size of one read. Most blocks fit into it.
const READ_BYTES: usize = limits::BLOCK_BYTES_TARGET + (4 << 10);

#[derive(Debug)]
struct ImageFile(SnapshotBytes);

/// Tracks the file offset of the image's next block.
#[derive(Debug)]
pub(super) struct BlockOffsets {
    next: u64,
    gap_bytes: u64,
}

impl BlockOffsets {
    /// Returns a tracker at the first block, and the engine that reads from the file.
    pub(super) fn open(file: SnapshotBytes) -> (Self, Arc<dyn Engine>) {
        let places = Self { next: file.first_block_offset(), gap_bytes: file.block_frame_bytes() };
        (places, Arc::new(ImageFile(file)))
    }

    /// Returns the file offset of `block` and advances to the next block.
    pub(super) fn advance_past(&mut self, block: &[u8]) -> u64 {
        let at = self.next;
        let length = u64::try_from(block.len()).unwrap_or(u64::MAX);
        self.next = at.saturating_add(length).saturating_add(self.gap_bytes);
        at
    }
}

/// Collects where the blocks of history are in a snapshot file, while that is written.
pub struct BlockCopies<'a> {
    /// The file offset of the image's next block. The writer of the file keeps it current.
    pub(super) next_offset: &'a Cell<u64>,
    pub(super) histories: Vec<(Arc<BlockStore>, CopiedHistory)>,
}

impl<'a> BlockCopies<'a> {
    pub fn new(next_offset: &'a Cell<u64>) -> Self {
        Self { next_offset, histories: Vec::new() }
    }

    /// Lets `store` and its siblings read from the published `file`. Call it while the images still exist, because
    /// they pin the copied blocks, which keeps the store from changing them.
    pub fn offer_to(self, store: &BlockStore, file: SnapshotBytes) -> Result<(), Fault> {
        store.offer_snapshot_blocks(Arc::new(ImageFile(file)), self.histories)
    }
}

impl ImageFile {
    fn missing_block_error(&self, place: u64) -> Fault {
        Fault::corrupt(self.0.display_name(), format!("there is no block of history at byte {place}"))
    }
}

impl Engine for ImageFile {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let place = u64::from_be_bytes(key.try_into().map_err(|_| self.missing_block_error(u64::MAX))?);
        let left = usize::try_from(self.0.file_bytes().saturating_sub(place)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; READ_BYTES.min(left)];
        self.0.read(&mut bytes, place)?;
        let length = bytes.first_chunk().map(|length: &[u8; BLOCK_LENGTH_BYTES]| u32::from_le_bytes(*length));
        let length =
            length.and_then(|length| usize::try_from(length).ok()).ok_or_else(|| self.missing_block_error(place))?;
        let end = BLOCK_LENGTH_BYTES + length;
        if end > left.min(limits::SNAPSHOT_BLOCK_BYTES_MAX) {
            return Err(self.missing_block_error(place));
        }
        let fetched = bytes.len().min(end);
        bytes.resize(end, 0);
        if let Some(rest) = bytes.get_mut(fetched..).filter(|rest| !rest.is_empty()) {
            self.0.read(rest, place.saturating_add(u64::try_from(fetched).unwrap_or(u64::MAX)))?;
        }
        Ok(Some(Bytes::from(bytes).slice(BLOCK_LENGTH_BYTES..)))
    }

    fn commit(&self, _: EngineBatch) -> Result<(), Fault> {
        Err(Fault::Invariant("an image takes nothing in".into()))
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        Ok(self.0.file_bytes())
    }
}
