//! A snapshot file while it is written, before it has its final name.

use super::{Inner, SnapshotMeta, SnapshotSummary};
use crate::disk::{Disk, DiskFile, SYNC_STEP_BYTES};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::Fault;

const BUFFER_BYTES: usize = 256 << 10;

/// Makes a file's content durable. This must happen before it is renamed.
fn flush_before_publishing(file: &dyn DiskFile) -> Result<(), Fault> {
    file.sync_data().map_err(|error| Fault::io("flush a snapshot", &error))
}

/// How a large file is synced while it is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pacing {
    PartsWithPauses,
    Parts,
    Never,
}

/// A file under a temporary name, removed unless it was published.
#[derive(Debug)]
pub(super) struct TemporaryFile {
    pub(super) inner: Arc<Inner>,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
    offset: u64,
    /// The file is synced at least up to this offset.
    synced_offset: u64,
    pub(super) pacing: Pacing,
    buffer: Vec<u8>,
    published: AtomicBool,
}

impl TemporaryFile {
    pub(super) fn create(inner: Arc<Inner>) -> Result<Self, Fault> {
        let path = inner.next_temporary_path();
        let file = inner.disk.create(&path).map_err(|error| Fault::io("create a snapshot", &error))?;
        inner.state.lock().track_open_file(&path, &file);
        Ok(Self {
            inner,
            path,
            file,
            offset: 0,
            synced_offset: 0,
            pacing: Pacing::PartsWithPauses,
            buffer: Vec::with_capacity(BUFFER_BYTES),
            published: AtomicBool::new(false),
        })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        if self.buffer.len() + bytes.len() > BUFFER_BYTES {
            self.write_buffer_to_file()?;
        }
        if bytes.len() >= BUFFER_BYTES {
            return self.write_unbuffered(bytes);
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Returns the number of bytes written so far.
    pub(super) fn position(&self) -> u64 {
        self.offset + u64::try_from(self.buffer.len()).unwrap_or(u64::MAX)
    }

    pub(super) fn write_buffer_to_file(&mut self) -> Result<(), Fault> {
        let buffer = std::mem::take(&mut self.buffer);
        self.write_unbuffered(&buffer)?;
        self.buffer = buffer;
        self.buffer.clear();
        Ok(())
    }

    fn write_unbuffered(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.file.write_at(bytes, self.offset).map_err(|error| Fault::io("write a snapshot", &error))?;
        self.offset += u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if self.offset - self.synced_offset < SYNC_STEP_BYTES {
            return Ok(());
        }
        // Sync in parts. The log is on the same disk, and its syncs would otherwise wait for the whole large file.
        self.synced_offset = self.offset;
        let synced = match self.pacing {
            Pacing::PartsWithPauses => (self.inner.yield_hooks.take_turns)(&|| self.file.sync_data()),
            Pacing::Parts => self.file.sync_data(),
            Pacing::Never => Ok(()),
        };
        synced.map_err(|error| Fault::io("write out a snapshot", &error))
    }

    pub(super) fn flush_and_sync(&mut self) -> Result<(), Fault> {
        self.write_buffer_to_file()?;
        flush_before_publishing(&*self.file)
    }

    pub(super) fn stage_as_backup(&self, digest: &[u8; 32]) -> Result<(), Fault> {
        self.inner.stage_backup(&self.path, &self.file, digest)?;
        self.published.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// `verified` is the file's summary if it has been read back already.
    pub(super) fn publish(
        &self,
        meta: &SnapshotMeta,
        verified: Option<&SnapshotSummary>,
    ) -> Result<SnapshotSummary, Fault> {
        let summary = self.inner.publish(&self.path, &self.file, meta, verified)?;
        self.published.store(true, Ordering::SeqCst);
        Ok(summary)
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if !self.published.load(Ordering::SeqCst) {
            // Best effort: leftovers are removed at the next start. If the rename happened, the path is already gone.
            drop(self.inner.disk.remove(&self.path));
        }
    }
}
