//! One value file: appending blocks, making them durable, and reading them.
//!
//! Invariants: only one thread appends. A sync that has failed is final, because the kernel reports a lost write only
//! once. This module must not know who refers to the file.

use super::ValueFiles;
use super::extent::{Extent, LENGTH_BYTES, Slot, StoredBlock, add_to_checksum};
use crate::disk::{CACHE_UNIT_BYTES, DiskFile, SYNC_STEP_BYTES, read_fully};
use crate::mutant::PlantedBug;
use crate::record::Block;
use bytes::Bytes;
use parking_lot::Mutex;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_model::Fault;

/// A file is synced whenever it has grown by this much. Otherwise the kernel writes hundreds of megabytes at once, and
/// the log's syncs have to wait for that.
const SYNC_INTERVAL_BYTES: u64 = 2 * SYNC_STEP_BYTES;

pub struct ValueFile {
    files: Arc<ValueFiles>,
    number: u64,
    file: Arc<dyn DiskFile>,
    length: AtomicU64,
    /// The offset up to which the file is durable, or why it never will be. The lock is held during a sync.
    synced_to: Mutex<Result<u64, Fault>>,
    /// The part of the file that only the newest snapshot refers to. The log or an older file still has its values.
    newly_referenced: Mutex<Range<u64>>,
}

impl fmt::Debug for ValueFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ValueFile").field("number", &self.number).field("length", &self.length).finish_non_exhaustive()
    }
}

impl ValueFile {
    pub(super) fn new(files: Arc<ValueFiles>, number: u64, file: Arc<dyn DiskFile>, length: u64) -> Self {
        // It is not known how much of a file from an earlier run the older snapshot refers to.
        let (synced_to, newly_referenced) = (Mutex::new(Ok(length)), Mutex::new(0..length));
        Self { files, number, file, length: AtomicU64::new(length), synced_to, newly_referenced }
    }

    /// Opens the file again by its name, as the next start will. The result is only for reading.
    pub fn reopen(&self) -> Result<NamedFile, Fault> {
        let file = self.files.open_by_name(self.number)?;
        Ok(NamedFile { file, name: self.display_name() })
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub fn bytes(&self) -> u64 {
        self.length.load(Ordering::Acquire)
    }

    fn display_name(&self) -> String {
        self.files.path(self.number, false).display().to_string()
    }

    fn io_fault(&self, action: &str, error: &std::io::Error) -> Fault {
        Fault::io(format!("{action} {}", self.display_name()), error)
    }

    /// Appends encoded blocks with one write, and returns their slots. They are not durable yet.
    ///
    /// It pads the file, so that the next append writes no part of this one again. A snapshot may refer to it by then.
    pub fn append<'a>(&self, blocks: impl Iterator<Item = &'a [u8]> + Clone) -> Result<Vec<Slot>, Fault> {
        self.append_and_pad(blocks, self.file.append_alignment() as u64)
    }

    /// Appends to a file that nothing refers to yet. Call `pad` before anything does.
    pub(crate) fn append_unpadded(&self, block: &[u8]) -> Result<Vec<Slot>, Fault> {
        self.append_and_pad(std::iter::once(block), 1)
    }

    pub(crate) fn pad(&self) -> Result<(), Fault> {
        let is_padded = self.bytes().is_multiple_of(self.file.append_alignment() as u64);
        if is_padded { Ok(()) } else { self.append(std::iter::empty()).map(drop) }
    }

    fn append_and_pad<'a>(
        &self,
        blocks: impl Iterator<Item = &'a [u8]> + Clone,
        alignment: u64,
    ) -> Result<Vec<Slot>, Fault> {
        let start = self.bytes();
        let mut buffer = Vec::with_capacity(blocks.clone().map(|block| block.len() + LENGTH_BYTES as usize).sum());
        let mut slots = Vec::new();
        for block in blocks {
            let length = u32::try_from(block.len()).ok().and_then(|length| length.checked_add(LENGTH_BYTES));
            let (length, checksum) = length
                .zip(block.last_chunk())
                .ok_or_else(|| Fault::Invariant(format!("a block of {} bytes", block.len())))?;
            slots.push(Slot { offset: start + buffer.len() as u64, length, checksum: u32::from_le_bytes(*checksum) });
            buffer.extend_from_slice(&(length - LENGTH_BYTES).to_le_bytes());
            buffer.extend_from_slice(block);
        }
        let end = start + buffer.len() as u64;
        buffer.extend((end..end.next_multiple_of(alignment)).map(|_| 0));

        self.file.write_at(&buffer, start).map_err(|error| self.io_fault("write", &error))?;
        // The length grows only after a complete write, so a retry on a full disk overwrites the partial one.
        self.length.store(start + buffer.len() as u64, Ordering::Release);
        Ok(slots)
    }

    /// Returns whether so much was appended since the last sync that another is due.
    pub(crate) fn is_sync_due(&self) -> bool {
        // A failed file is always due, so that its writer learns of the failure.
        let is_behind = |synced_to: &u64| self.bytes() - synced_to >= SYNC_INTERVAL_BYTES;
        self.synced_to.try_lock().is_some_and(|synced_to| synced_to.as_ref().map_or(true, is_behind))
    }

    /// Returns whether a sync has failed. It does not wait for one that is in progress.
    pub(crate) fn has_failed_sync(&self) -> bool {
        self.synced_to.try_lock().is_some_and(|synced_to| synced_to.is_err())
    }

    /// Makes the file durable, and returns the offset up to which it is.
    pub fn sync(&self) -> Result<u64, Fault> {
        let mut synced_to = self.synced_to.lock();
        // The length is read before the sync, because blocks that are appended during it may not become durable.
        let length = self.bytes();
        // A failed sync is never retried. The kernel reports a lost write only once, so a retry could succeed although
        // the data is gone.
        if synced_to.clone()? < length {
            let synced = if PlantedBug::ValueFileNotSynced.is_active() { Ok(()) } else { self.file.sync_data() };
            *synced_to = synced.map(|()| length).map_err(|error| self.io_fault("sync", &error));
        }
        synced_to.clone()
    }

    /// Whether the next snapshot lets go of the other copy of this block.
    pub(crate) fn is_newly_referenced(&self, slot: Slot) -> bool {
        self.newly_referenced.lock().contains(&slot.offset)
    }

    /// Records that a snapshot was published whose last block in this file is `last`.
    pub(crate) fn note_referenced_up_to(&self, last: Slot) {
        let mut range = self.newly_referenced.lock();
        *range = range.end..range.end.max(last.offset + last.bytes());
    }

    /// Checks that the file is long enough for `extent`.
    pub(crate) fn check_reaches(&self, extent: &Extent) -> Result<(), Fault> {
        if extent.end() <= self.bytes() { Ok(()) } else { Err(Fault::corrupt(self.display_name(), "it ends early")) }
    }

    /// Reads and verifies the blocks of an extent. They share one buffer.
    pub fn read_extent(&self, extent: &Extent) -> Result<Vec<StoredBlock>, Fault> {
        self.check_reaches(extent)?;
        let mut bytes = self.read_bytes(extent.offset, extent.length)?;
        let (mut blocks, mut offset) = (Vec::new(), extent.offset);
        while let Some(length) = parse_slot_length(&bytes).filter(|length| *length as usize <= bytes.len()) {
            let encoded = bytes.split_to(length as usize).slice(LENGTH_BYTES as usize..);
            let checksum = encoded.last_chunk().map_or(0, |checksum| u32::from_le_bytes(*checksum));
            let Ok(block) = Block::open(encoded) else { break };
            blocks.push(StoredBlock { slot: Slot { offset, length, checksum }, block });
            offset += u64::from(length);
        }

        // A damaged block ends the loop short of the extent's end. The checksum catches blocks that are intact, but are
        // not those that the snapshot meant.
        let checksum = blocks.iter().fold(0, |checksum, stored| add_to_checksum(checksum, stored.slot));
        if (offset, checksum) != (extent.end(), extent.checksum) {
            return Err(damage_fault(self.display_name(), extent.offset));
        }
        Ok(blocks)
    }

    /// Reads what is left of the block in `extent`, without verifying it.
    pub(crate) fn read_remains(&self, extent: &Extent) -> Result<Bytes, Fault> {
        let file = self.file.for_salvage().unwrap_or_else(|| Arc::clone(&self.file));
        read_range(&*file, extent.offset + u64::from(LENGTH_BYTES), extent.length.saturating_sub(LENGTH_BYTES))
            .map_err(|error| self.io_fault("read", &error))
    }

    /// Reads and verifies one block.
    pub(crate) fn read_block(&self, slot: Slot) -> Result<Block, Fault> {
        verify_slot(self.read_bytes(slot.offset, slot.length)?, slot)
            .ok_or_else(|| damage_fault(self.display_name(), slot.offset))
    }

    /// Returns fewer bytes if the file ends early.
    fn read_bytes(&self, offset: u64, length: u32) -> Result<Bytes, Fault> {
        read_range(&*self.file, offset, length).map_err(|error| self.io_fault("read", &error))
    }
}

/// A value file as it is found under its name, which may be another file than the one that is in use.
pub struct NamedFile {
    file: Arc<dyn DiskFile>,
    name: String,
}

impl NamedFile {
    /// Drops the system's cached copies of these blocks, so that `check_block` reads them from the disk.
    pub fn evict_from_cache(&self, slots: impl Iterator<Item = Slot> + Clone) {
        let start = slots.clone().map(|slot| slot.offset - slot.offset % CACHE_UNIT_BYTES).min();
        let end = slots.map(|slot| (slot.offset + slot.bytes()).next_multiple_of(CACHE_UNIT_BYTES)).max();
        start.zip(end).into_iter().for_each(|(start, end)| self.file.evict_from_cache(start, end - start));
    }

    pub(crate) fn check_block(&self, slot: Slot) -> Result<(), Fault> {
        let bytes = read_range(&*self.file, slot.offset, slot.length);
        let bytes = bytes.map_err(|error| Fault::io(format!("read {}", self.name), &error))?;
        verify_slot(bytes, slot).map(drop).ok_or_else(|| damage_fault(self.name.clone(), slot.offset))
    }
}

fn read_range(file: &dyn DiskFile, offset: u64, length: u32) -> std::io::Result<Bytes> {
    let mut bytes = vec![0; length as usize];
    let filled = read_fully(file, &mut bytes, offset)?;
    bytes.truncate(filled);
    Ok(bytes.into())
}

fn verify_slot(bytes: Bytes, slot: Slot) -> Option<Block> {
    let is_expected = bytes.len() == slot.length as usize
        && parse_slot_length(&bytes) == Some(slot.length)
        && bytes.last_chunk() == Some(&slot.checksum.to_le_bytes());
    is_expected.then(|| Block::open(bytes.slice(LENGTH_BYTES as usize..)).ok()).flatten()
}

fn damage_fault(name: String, offset: u64) -> Fault {
    Fault::corrupt(name, format!("the values at byte {offset} do not match their checksum"))
}

/// Returns the length of the slot that begins with these bytes.
fn parse_slot_length(bytes: &[u8]) -> Option<u32> {
    u32::from_le_bytes(*bytes.first_chunk()?).checked_add(LENGTH_BYTES)
}

impl Drop for ValueFile {
    fn drop(&mut self) {
        if let Some(entry) = self.files.registry.lock().files.get_mut(&self.number) {
            entry.bytes = self.length.load(Ordering::Acquire);
        }
    }
}
