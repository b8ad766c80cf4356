//! Writes snapshot files: this member's own, block by block, or the raw bytes of another member's.

use super::format::{
    FRAME_BYTES, Format, Hasher, encode_block_frame, encode_header, encode_trailer_counts, trailer_padding_len,
};
use super::raw::RawSnapshot;
use super::reader::SnapshotReader;
use super::temporary::{Pacing, TemporaryFile};
use super::{Inner, SnapshotMeta, SnapshotSummary};
use std::sync::Arc;
use tenure_model::Fault;

/// A snapshot being written.
#[derive(Debug)]
pub struct SnapshotWriter {
    file: TemporaryFile,
    meta: SnapshotMeta,
    digest: Hasher,
    blocks: u64,
    payload_bytes: u64,
}

impl SnapshotWriter {
    pub(super) fn begin(inner: Arc<Inner>, meta: SnapshotMeta, format: Format) -> Result<Self, Fault> {
        let header = encode_header(&meta, format)?;
        let file = TemporaryFile::create(inner)?;
        let mut writer = Self { file, meta, digest: Hasher::new(), blocks: 0, payload_bytes: 0 };
        writer.write_hashed(&header)?;
        Ok(writer)
    }

    /// Counts this file as `SnapshotSizes::written_bytes`. Use it for a file that will replace the older snapshot.
    pub fn count_as_next_snapshot(&self) {
        self.file.inner.state.lock().next_snapshot = Some(self.file.path.clone());
    }

    /// Stops syncing the file while it is written. Use it for a file that will not be published.
    pub fn skip_syncs(&mut self) {
        self.file.pacing = Pacing::Never;
    }

    /// Adds a block of 1 to `limits::SNAPSHOT_BLOCK_BYTES_MAX` bytes.
    ///
    /// # Errors
    /// A fault if the disk fails or the block's size is out of range. The snapshot must then be abandoned.
    pub fn write_block(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let frame = encode_block_frame(self.blocks, bytes)?;
        self.write_hashed(&frame)?;
        self.write_hashed(bytes)?;
        self.blocks += 1;
        self.payload_bytes += u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        Ok(())
    }

    /// Returns the file offset that the next block's payload will have.
    pub fn next_block_offset(&self) -> u64 {
        self.file.position() + FRAME_BYTES as u64
    }

    /// Publishes the snapshot. On return it is durable and has been read back.
    ///
    /// # Errors
    /// A fault if the disk fails, or if the file reads back differently than it was written.
    pub fn finish(mut self) -> Result<SnapshotSummary, Fault> {
        let digest = self.write_trailer()?;
        self.file.flush_and_sync()?;
        let summary = self.file.publish(&self.meta, None)?;
        if summary.digest != digest {
            return Err(Fault::corrupt("the snapshot just written", "another one was read back"));
        }
        Ok(summary)
    }

    /// Finishes the snapshot without publishing it. The file exists until the returned reader is dropped.
    ///
    /// # Errors
    /// A disk fault.
    pub fn finish_without_publishing(mut self) -> Result<RawSnapshot, Fault> {
        self.write_trailer()?;
        self.file.write_buffer_to_file()?;
        RawSnapshot::from_temporary(Arc::clone(&self.file.file), self.file)
    }

    fn write_trailer(&mut self) -> Result<[u8; 32], Fault> {
        let counts = encode_trailer_counts(self.blocks, self.payload_bytes);
        self.write_hashed(&counts)?;
        let padding = trailer_padding_len(self.file.position());
        self.write_hashed(&vec![0; padding])?;
        let digest = self.digest.finish();
        self.file.write(&digest)?;
        Ok(digest)
    }

    fn write_hashed(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.digest.update(bytes);
        self.file.write(bytes)
    }
}

/// A snapshot file that is being received, in chunks of any size.
#[derive(Debug)]
pub struct SnapshotImport {
    file: TemporaryFile,
}

impl SnapshotImport {
    pub(super) fn begin(inner: Arc<Inner>) -> Result<Self, Fault> {
        Ok(Self { file: TemporaryFile::create(inner)? })
    }

    /// Stops pausing for other users of the disk. Use it for a file that clients are waiting for.
    pub fn skip_pauses(&mut self) {
        self.file.pacing = Pacing::Parts;
    }

    /// Appends the next chunk.
    ///
    /// # Errors
    /// A disk fault.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.file.write(bytes)
    }

    /// Flushes the file and verifies all of it.
    ///
    /// # Errors
    /// `Fault::Corrupt` if the bytes are not an intact snapshot, which is the sender's fault and not this disk's.
    /// `Fault::Io` if the disk fails.
    pub fn verify(mut self) -> Result<VerifiedImport, Fault> {
        self.file.flush_and_sync()?;
        let summary = read_import(&self.file)?.verify()?;
        Ok(VerifiedImport { file: self.file, summary })
    }
}

/// Opens a file that came from elsewhere, and so must not refer to this member's value files.
fn read_import(file: &TemporaryFile) -> Result<SnapshotReader, Fault> {
    SnapshotReader::new(&file.file, file.path.display().to_string(), file.inner.yield_hooks.give_way, None)
}

/// A verified snapshot from elsewhere. It is not published yet, so that the caller can check its metadata first.
#[derive(Debug)]
pub struct VerifiedImport {
    file: TemporaryFile,
    summary: SnapshotSummary,
}

impl VerifiedImport {
    #[must_use]
    pub fn summary(&self) -> &SnapshotSummary {
        &self.summary
    }

    /// Streams the snapshot's blocks.
    ///
    /// # Errors
    /// A disk fault.
    pub fn read(&self) -> Result<SnapshotReader, Fault> {
        read_import(&self.file)
    }

    /// Keeps the file as a staged backup in the snapshot directory, named by its digest.
    ///
    /// # Errors
    /// A disk fault.
    pub fn stage(&self) -> Result<(), Fault> {
        self.file.stage_as_backup(&self.summary.digest)
    }

    /// Publishes the file as this member's newest snapshot. It can be called again after a fault.
    ///
    /// # Errors
    /// A fault if the disk fails or a newer snapshot exists.
    pub fn publish(&self) -> Result<SnapshotSummary, Fault> {
        self.file.publish(&self.summary.meta, Some(&self.summary))
    }
}
