//! Writing a snapshot file: one's own, block by block, or the bytes of another member's.

use super::format::{counts, frame, header, padding};
use super::reader::{RawSnapshot, SnapshotReader, verify};
use super::temporary::Temporary;
use super::{Inner, SnapshotMeta, SnapshotSummary};
use crate::model::Fault;
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// A snapshot being written.
#[derive(Debug)]
pub struct SnapshotWriter {
    file: Temporary,
    meta: SnapshotMeta,
    digest: Sha256,
    blocks: u64,
    payload_bytes: u64,
}

impl SnapshotWriter {
    pub(super) fn begin(inner: Arc<Inner>, meta: SnapshotMeta) -> Result<Self, Fault> {
        let header = header(&meta)?;
        let file = Temporary::create(inner)?;
        let mut writer = Self { file, meta, digest: Sha256::new(), blocks: 0, payload_bytes: 0 };
        writer.write(&header)?;
        Ok(writer)
    }

    /// Adds a block of 1 byte to 16 MiB.
    ///
    /// # Errors
    /// A fault of the disk, or of a block of another size. The snapshot is to be given up then.
    pub fn write_block(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let frame = frame(self.blocks, bytes)?;
        self.write(&frame)?;
        self.write(bytes)?;
        self.blocks += 1;
        self.payload_bytes += u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        Ok(())
    }

    /// Publishes the snapshot: it is durable and was read back when this returns.
    ///
    /// # Errors
    /// A fault of the disk, or if what was read back is not what was written.
    pub fn finish(mut self) -> Result<SnapshotSummary, Fault> {
        let digest = self.end()?;
        self.file.flush()?;
        let summary = self.file.publish(&self.meta)?;
        if summary.digest != digest {
            return Err(Fault::corrupt("the snapshot just written", "another one was read back"));
        }
        Ok(summary)
    }

    /// Publishes nothing: the file is there until it has been read.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn finish_apart(mut self) -> Result<RawSnapshot, Fault> {
        self.end()?;
        self.file.drain()?;
        RawSnapshot::keeping(Arc::clone(&self.file.file), self.file)
    }

    fn end(&mut self) -> Result<[u8; 32], Fault> {
        let counts = counts(self.blocks, self.payload_bytes);
        self.write(&counts)?;
        let padding = padding(self.file.position());
        self.write(&vec![0; padding])?;
        let digest: [u8; 32] = self.digest.finalize_reset().into();
        self.file.write(&digest)?;
        Ok(digest)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.digest.update(bytes);
        self.file.write(bytes)
    }
}

/// A snapshot file arriving from elsewhere, in pieces of any size.
#[derive(Debug)]
pub struct SnapshotImport {
    file: Temporary,
}

impl SnapshotImport {
    pub(super) fn begin(inner: Arc<Inner>) -> Result<Self, Fault> {
        Ok(Self { file: Temporary::create(inner)? })
    }

    /// # Errors
    /// A fault of the disk.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.file.write(bytes)
    }

    /// Flushes the bytes and checks all of them.
    ///
    /// # Errors
    /// `Fault::Corrupt` if what arrived is no whole snapshot: the sender's fault, not this disk's.
    /// `Fault::Io` of the disk.
    pub fn verify(mut self) -> Result<VerifiedImport, Fault> {
        self.file.flush()?;
        let summary = verify(&self.file.file, self.file.path.display().to_string(), self.file.inner.courtesy.give_way)?;
        Ok(VerifiedImport { file: self.file, summary })
    }
}

/// A whole snapshot from elsewhere, not yet published: its meta is to be judged first.
#[derive(Debug)]
pub struct VerifiedImport {
    file: Temporary,
    summary: SnapshotSummary,
}

impl VerifiedImport {
    #[must_use]
    pub fn summary(&self) -> &SnapshotSummary {
        &self.summary
    }

    /// Streams its blocks.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn read(&self) -> Result<SnapshotReader, Fault> {
        SnapshotReader::new(&self.file.file, self.file.path.display().to_string(), self.file.inner.courtesy.give_way)
    }

    /// Keeps it beside the snapshots, under its digest.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn stage(&self) -> Result<(), Fault> {
        self.file.stage(&self.summary.digest)
    }

    /// Makes it this member's newest snapshot.
    ///
    /// # Errors
    /// A fault of the disk, or if there is a newer one.
    pub fn publish(&self) -> Result<SnapshotSummary, Fault> {
        self.file.publish(&self.summary.meta)
    }
}
