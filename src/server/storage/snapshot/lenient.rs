//! Reads a snapshot file that may be damaged, and goes on after the damage.
//!
//! Invariant: only a `Frame::Intact` has been checked. The digest never is. This module must not know what is in the
//! blocks.

use super::format::{COUNTS_BYTES, FRAME_BYTES, block_crc, encode_trailer_counts};
use super::{ReferencedFiles, SnapshotBytes, SnapshotId, SnapshotMeta, SnapshotReader, SnapshotStore};
use crate::disk::{DiskFile, is_host_error, is_host_fault, read_fully};
use bytes::Bytes;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use tenure_model::{Fault, limits};

/// After a read error, the file is read in pieces of this size.
const PAGE_BYTES: usize = 4096;

pub struct LenientFile {
    file: Arc<dyn DiskFile>,
    display_name: String,
    file_bytes: u64,
    give_way: fn(),
    /// A reader at the first block. `None` if the header is damaged.
    reader: Option<SnapshotReader>,
    read_error: OnceLock<Fault>,
}

/// A part of the file, with its file offsets.
pub enum Frame {
    Intact(u64, Bytes),
    /// One block that fails its checksum. The next one is intact, which confirms its length.
    Damaged(Range<u64>),
    /// The rest of the file, in which it is not known where blocks begin.
    Rest(Range<u64>),
}

pub struct Frames<'a> {
    file: &'a LenientFile,
    /// The offset of the next block's length. `None` at the end.
    next: Option<u64>,
    blocks: u64,
    payload_bytes: u64,
}

impl SnapshotStore {
    pub fn open_lenient(&self, id: SnapshotId) -> Result<LenientFile, Fault> {
        let (path, give_way) = (self.inner.snapshot_path(id), self.inner.yield_hooks.give_way);
        let file = self.inner.open_file_as(&path, |file| file.for_salvage().unwrap_or(file))?;
        let display_name = path.display().to_string();
        let file_bytes = file.len().map_err(|error| Fault::io(format!("measure {display_name}"), &error))?;
        let value_files = ReferencedFiles::new(Arc::clone(&self.inner.value_files));
        let reader = match SnapshotReader::new(&file, display_name.clone(), give_way, Some(value_files)) {
            Err(fault) if is_host_fault(&fault) => return Err(fault),
            opened => opened.ok().filter(|reader| SnapshotId::from_meta(reader.meta()) == id),
        };
        Ok(LenientFile { file, display_name, file_bytes, give_way, reader, read_error: OnceLock::new() })
    }
}

impl LenientFile {
    /// Returns the header's content, and a handle for loading other blocks than the file's own.
    pub fn header(&self) -> Result<(&SnapshotMeta, SnapshotBytes), Fault> {
        let reader = self.reader.as_ref().ok_or_else(|| self.corruption_fault("its header is damaged"))?;
        Ok((reader.meta(), reader.random_access_handle().without_offsets()))
    }

    pub fn corruption_fault(&self, detail: impl Into<String>) -> Fault {
        Fault::corrupt(self.display_name.as_str(), detail)
    }

    /// Fails if the disk has refused to read a part. Such an error may pass.
    pub fn require_no_read_error(&self) -> Result<(), Fault> {
        self.read_error.get().cloned().map_or(Ok(()), Err)
    }

    /// Returns zeros for the pages that cannot be read, and nothing beyond the file's end.
    pub fn read(&self, range: Range<u64>) -> Result<Bytes, Fault> {
        (self.give_way)();
        let (start, length) = (range.start, range.end.min(self.file_bytes).saturating_sub(range.start));
        let mut bytes = vec![0; usize::try_from(length).map_err(|_| self.corruption_fault("a block is too long"))?];
        if read_fully(&*self.file, &mut bytes, start).is_ok() {
            return Ok(bytes.into());
        }
        let into_page = usize::try_from(start % PAGE_BYTES as u64).unwrap_or_default();
        let first_bytes = bytes.len().min(PAGE_BYTES - into_page);
        let ((first, rest), mut at) = (bytes.split_at_mut(first_bytes), start);
        for page in std::iter::once(first).chain(rest.chunks_mut(PAGE_BYTES)) {
            if let Err(error) = read_fully(&*self.file, page, at) {
                let fault = Fault::io(format!("read {}", self.display_name), &error);
                if is_host_error(&error) {
                    return Err(fault);
                }
                self.read_error.get_or_init(|| fault);
            }
            at += page.len() as u64;
        }
        Ok(bytes.into())
    }

    pub fn frames(&self) -> Frames<'_> {
        let first = self.header().map_or(0, |(_, file)| file.first_block_offset() - FRAME_BYTES as u64);
        Frames { file: self, next: Some(first), blocks: 0, payload_bytes: 0 }
    }

    /// Reads the block whose length is at `at`, and says whether it is intact. Returns `None` if no block has that
    /// length.
    fn read_frame(&self, at: u64, number: u64) -> Result<Option<(Bytes, bool)>, Fault> {
        let start = at + FRAME_BYTES as u64;
        let frame = self.read(at..start)?;
        let ([length, crc], _) = frame.as_chunks() else { return Ok(None) };
        let length = u64::from(u32::from_le_bytes(*length));
        if length == 0 || length > limits::SNAPSHOT_BLOCK_BYTES_MAX as u64 || start + length > self.file_bytes {
            return Ok(None);
        }
        let bytes = self.read(start..start + length)?;
        let is_intact = u32::from_le_bytes(*crc) == block_crc(number, &bytes);
        Ok(Some((bytes, is_intact)))
    }
}

impl Frames<'_> {
    fn read_next(&mut self, at: u64) -> Result<Option<Frame>, Fault> {
        let rest = Some(Frame::Rest(at..self.file.file_bytes));
        let Some((bytes, is_intact)) = self.file.read_frame(at, self.blocks)? else {
            let counts = self.file.read(at..at + (size_of::<u32>() + COUNTS_BYTES) as u64)?;
            let is_trailer = self.blocks > 0 && counts == encode_trailer_counts(self.blocks, self.payload_bytes);
            return Ok(rest.filter(|_| !is_trailer));
        };
        let (start, length) = (at + FRAME_BYTES as u64, bytes.len() as u64);
        if !is_intact && !matches!(self.file.read_frame(start + length, self.blocks + 1)?, Some((_, true))) {
            return Ok(rest);
        }
        (self.next, self.blocks, self.payload_bytes) =
            (Some(start + length), self.blocks + 1, self.payload_bytes + length);
        Ok(Some(if is_intact { Frame::Intact(start, bytes) } else { Frame::Damaged(start..start + length) }))
    }
}

impl Iterator for Frames<'_> {
    type Item = Result<Frame, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        let at = self.next.take()?;
        self.read_next(at).transpose()
    }
}
