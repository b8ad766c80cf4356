//! One value file: appending blocks, making them durable, and reading them.
//!
//! Invariants: only one thread appends. A sync or read-back that has failed is final, because the kernel reports a lost
//! write only once. This module must not know who refers to the file.

use super::ValueFiles;
use super::extent::{Extent, LENGTH_BYTES, Slot, StoredBlock, add_to_checksum};
use crate::model::Fault;
use crate::storage::disk::{DiskFile, SYNC_STEP_BYTES, read_fully};
use crate::storage::mutant::LaterMutant;
use crate::storage::record::Block;
use bytes::Bytes;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A file is synced whenever it has grown by this much. Otherwise the kernel writes hundreds of megabytes at once, and
/// the log's syncs have to wait for that.
const SYNC_INTERVAL_BYTES: u64 = 2 * SYNC_STEP_BYTES;
const READ_BACK_BYTES: u64 = 256 << 10;
const CHECKSUM_MISMATCH: &str = "do not match their checksum";

pub(crate) struct ValueFile {
    files: Arc<ValueFiles>,
    number: u64,
    file: Arc<dyn DiskFile>,
    length: AtomicU64,
    /// The offset up to which the file is durable, or why it never will be. The lock is held during a sync.
    synced_to: Mutex<Result<u64, Fault>>,
    /// The offset up to which the file has been read back. That of an earlier run is verified by loading it.
    read_back_to: AtomicU64,
}

impl fmt::Debug for ValueFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ValueFile").field("number", &self.number).field("length", &self.length).finish_non_exhaustive()
    }
}

impl ValueFile {
    pub(super) fn new(files: Arc<ValueFiles>, number: u64, file: Arc<dyn DiskFile>, length: u64) -> Self {
        let (synced_to, read_back_to) = (Mutex::new(Ok(length)), AtomicU64::new(length));
        Self { files, number, file, length: AtomicU64::new(length), synced_to, read_back_to }
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.length.load(Ordering::Acquire)
    }

    fn display_name(&self) -> String {
        self.files.path(self.number, false).display().to_string()
    }

    fn io_fault(&self, action: &str, error: &std::io::Error) -> Fault {
        Fault::io(format!("{action} {}", self.display_name()), error)
    }

    fn report_damage(&self, offset: u64, detail: &str) -> Fault {
        let fault = Fault::corrupt(self.display_name(), format!("the values at byte {offset} {detail}"));
        self.files.note_damage(self.number, &fault);
        fault
    }

    /// Marks this file as damaged because the block in `slot` cannot be decoded. Returns a fault with the file name.
    pub(crate) fn report_damaged_block(&self, slot: Slot) -> Fault {
        self.report_damage(slot.offset, CHECKSUM_MISMATCH)
    }

    /// Appends encoded blocks with one write, and returns their slots. They are not durable yet.
    pub(crate) fn append<'a>(&self, blocks: impl Iterator<Item = &'a [u8]> + Clone) -> Result<Vec<Slot>, Fault> {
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
        self.file.write_at(&buffer, start).map_err(|error| self.io_fault("write", &error))?;
        self.length.store(start + buffer.len() as u64, Ordering::Release);
        Ok(slots)
    }

    /// Returns whether so much was appended since the last sync that another is due.
    pub(crate) fn is_sync_due(&self) -> bool {
        // A failed file is always due, so that its writer learns of the failure.
        let is_behind = |synced_to: &u64| self.bytes() - synced_to >= SYNC_INTERVAL_BYTES;
        self.synced_to.try_lock().is_some_and(|synced_to| synced_to.as_ref().map_or(true, is_behind))
    }

    /// Makes the file durable, and returns the offset up to which it is.
    pub(crate) fn sync(&self) -> Result<u64, Fault> {
        let mut synced_to = self.synced_to.lock();
        let length = self.bytes();
        if synced_to.clone()? < length {
            let synced = if LaterMutant::ValueFileNotSynced.is_active() { Ok(()) } else { self.file.sync_data() };
            *synced_to = synced.map(|()| length).map_err(|error| self.io_fault("sync", &error));
        }
        synced_to.clone()
    }

    /// Makes the file durable, and verifies the blocks that were appended since the last call.
    pub(super) fn sync_and_read_back(&self, go_on: &dyn Fn() -> Result<(), Fault>) -> Result<(), Fault> {
        let end = self.sync()?;
        let mut offset = self.read_back_to.load(Ordering::Relaxed);
        while offset < end {
            go_on()?;
            offset = self.verify_next_blocks(offset, end).inspect_err(|fault| {
                *self.synced_to.lock() = Err(fault.clone());
            })?;
            self.read_back_to.store(offset, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Verifies at least one block between these offsets, and returns the offset of the next.
    fn verify_next_blocks(&self, offset: u64, end: u64) -> Result<u64, Fault> {
        let first = self.read_bytes(offset, LENGTH_BYTES.into())?;
        let wanted = parse_slot_length(&first).map_or(0, u64::from).max(READ_BACK_BYTES);
        let blocks = self.split_blocks(offset, self.read_bytes(offset, wanted.min(end - offset))?)?;
        let last = blocks.last().ok_or_else(|| self.report_damage(offset, "are cut short"))?;
        Ok(last.slot.offset + last.slot.bytes())
    }

    /// Checks that the file is long enough for `extent`.
    pub(crate) fn check_reaches(&self, extent: &Extent) -> Result<(), Fault> {
        if extent.end() <= self.bytes() { Ok(()) } else { Err(Fault::corrupt(self.display_name(), "it ends early")) }
    }

    /// Reads and verifies the blocks of an extent. They share one buffer.
    pub(crate) fn read_extent(&self, extent: &Extent) -> Result<Vec<StoredBlock>, Fault> {
        self.check_reaches(extent)?;
        let blocks = self.split_blocks(extent.offset, self.read_bytes(extent.offset, extent.length.into())?)?;
        let bytes: u64 = blocks.iter().map(|stored| stored.slot.bytes()).sum();
        let checksum = blocks.iter().fold(0, |checksum, stored| add_to_checksum(checksum, stored.slot));
        if (bytes, checksum) != (extent.length.into(), extent.checksum) {
            return Err(self.report_damage(extent.offset, "are not those that the snapshot refers to"));
        }
        Ok(blocks)
    }

    /// Reads one encoded block. The caller verifies it against its own checksum.
    pub(crate) fn read_slot(&self, slot: Slot) -> Result<Bytes, Fault> {
        let bytes = self.read_bytes(slot.offset, slot.bytes())?;
        if bytes.last_chunk() != Some(&slot.checksum.to_le_bytes()) {
            return Err(self.report_damage(slot.offset, "are not those that were written"));
        }
        Ok(bytes.slice(LENGTH_BYTES as usize..))
    }

    fn read_bytes(&self, offset: u64, length: u64) -> Result<Bytes, Fault> {
        let mut bytes = vec![0; usize::try_from(length).map_err(|_| self.report_damage(offset, "are too long"))?];
        let filled = read_fully(&*self.file, &mut bytes, offset).map_err(|error| self.io_fault("read", &error))?;
        if filled < bytes.len() { Err(self.report_damage(offset, "are cut short")) } else { Ok(bytes.into()) }
    }

    /// Verifies and returns the blocks that lie wholly in `bytes`, which were read at `offset`.
    fn split_blocks(&self, mut offset: u64, mut bytes: Bytes) -> Result<Vec<StoredBlock>, Fault> {
        let mut blocks = Vec::new();
        while let Some(length) = parse_slot_length(&bytes).filter(|length| *length as usize <= bytes.len()) {
            let encoded = bytes.split_to(length as usize).slice(LENGTH_BYTES as usize..);
            let checksum = encoded.last_chunk().map_or(0, |checksum| u32::from_le_bytes(*checksum));
            let block = Block::open(encoded).map_err(|_| self.report_damage(offset, CHECKSUM_MISMATCH))?;
            blocks.push(StoredBlock { slot: Slot { offset, length, checksum }, block });
            offset += u64::from(length);
        }
        Ok(blocks)
    }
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
