//! Streams a snapshot, which may refer to value files, as one self-contained file, for other members and for backups.
//!
//! Invariants: the same snapshot always gives the same bytes, so a transfer can resume. Nothing is written to disk, and
//! the digest is emitted only after every block has been verified. This module must not know where the bytes go.

use super::format::{self, Format, Hasher};
use super::reader::SnapshotReader;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::Fault;

/// Returns the length of the file that an `Assembly` of `reader` produces.
pub(super) fn measure_assembled_bytes(mut reader: SnapshotReader) -> Result<u64, Fault> {
    let mut length = format::encode_header(reader.meta(), Format::SelfContained)?.len() as u64;
    while let Some(block_bytes) = reader.measure_next_block()? {
        length += format::FRAME_BYTES as u64 + block_bytes;
    }
    length += format::encode_trailer_counts(0, 0).len() as u64;
    Ok(length + (format::trailer_padding_len(length) + format::DIGEST_BYTES) as u64)
}

#[derive(Debug)]
pub(super) struct Assembly {
    reader: SnapshotReader,
    hasher: Hasher,
    blocks: u64,
    payload_bytes: u64,
    /// The bytes that were produced but not yet consumed, and the offset of their end.
    buffered: Bytes,
    produced_bytes: u64,
    is_complete: bool,
    /// Set when a block cannot be read, so that somebody looks for the damage.
    has_failed: Arc<AtomicBool>,
}

impl Assembly {
    pub(super) fn new(reader: SnapshotReader, has_failed: Arc<AtomicBool>) -> Result<Self, Fault> {
        let header = format::encode_header(reader.meta(), Format::SelfContained)?;
        let mut assembly = Self {
            reader,
            hasher: Hasher::new(),
            blocks: 0,
            payload_bytes: 0,
            buffered: Bytes::new(),
            produced_bytes: 0,
            is_complete: false,
            has_failed,
        };
        assembly.hasher.update(&header);
        assembly.set_buffered(header);
        Ok(assembly)
    }

    /// Returns up to `bytes_max` bytes from `offset` on, and none at the end. An offset before the previous one starts
    /// over, and one that is far ahead reads all blocks on the way.
    pub(super) fn read_at(&mut self, offset: u64, bytes_max: usize) -> Result<Bytes, Fault> {
        if offset < self.produced_bytes - self.buffered.len() as u64 {
            *self = Self::new(self.reader.reopen()?, Arc::clone(&self.has_failed))?;
        }
        while self.produced_bytes <= offset && !self.is_complete {
            self.produce(bytes_max).inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))?;
        }
        let left = usize::try_from(self.produced_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let start = self.buffered.len() - left;
        Ok(self.buffered.slice(start..start + left.min(bytes_max)))
    }

    /// Replaces the buffer with the next blocks, which have about `bytes_wanted`, or with the last ones and the trailer.
    fn produce(&mut self, bytes_wanted: usize) -> Result<(), Fault> {
        let mut bytes = Vec::new();
        while bytes.len() < bytes_wanted / 2 && !self.is_complete {
            match self.reader.next().transpose()? {
                Some(block) => {
                    bytes.extend_from_slice(&format::encode_block_frame(self.blocks, &block)?);
                    bytes.extend_from_slice(&block);
                    self.blocks += 1;
                    self.payload_bytes += block.len() as u64;
                }
                None if self.reader.has_failed() => return Err(Fault::corrupt("a snapshot", "it is damaged")),
                None => {
                    bytes.extend(format::encode_trailer_counts(self.blocks, self.payload_bytes));
                    let padding = format::trailer_padding_len(self.produced_bytes + bytes.len() as u64);
                    bytes.resize(bytes.len() + padding, 0);
                    self.is_complete = true;
                }
            }
        }
        self.hasher.update(&bytes);
        if self.is_complete {
            bytes.extend_from_slice(&self.hasher.finish());
        }
        self.set_buffered(bytes);
        Ok(())
    }

    fn set_buffered(&mut self, bytes: Vec<u8>) {
        self.produced_bytes += bytes.len() as u64;
        self.buffered = bytes.into();
    }
}
