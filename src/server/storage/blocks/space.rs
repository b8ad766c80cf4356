//! How much disk space the blocks take, and how much the write-behind thread leaves free.
//!
//! Only a snapshot lets the log shrink, while a block can as well stay in memory. So the log and the next snapshot come
//! first. This module must not know how the free space is measured.

use super::state::Engines;
use super::{BlockStore, Shared};
use rustix::io::Errno;
use tenure_model::Fault;

/// The sizes of the blocks of all histories that share the engines.
#[derive(Debug, Clone, Copy, Default)]
pub struct BlockSizes {
    /// What every snapshot copies.
    pub copied_bytes: u64,
    /// What snapshots refer to in value files.
    pub referenced_bytes: u64,
    /// What is still to be written to an engine or to a value file.
    pub unwritten_bytes: u64,
    /// The size at which a value file is full, or 0 if the store has none.
    pub value_file_bytes: u64,
}

impl Engines {
    fn measure_sizes(&self) -> BlockSizes {
        let (content_bytes, pending_bytes) = (self.content_bytes(), self.pending_bytes as u64);
        let in_files = self.generations.value_file_content_bytes();
        match &self.file_settings {
            Some(settings) => BlockSizes {
                copied_bytes: content_bytes - self.large_bytes,
                referenced_bytes: self.large_bytes,
                unwritten_bytes: self.large_bytes.saturating_sub(in_files).max(pending_bytes),
                value_file_bytes: settings.full_bytes(self.generations.value_file_bytes()),
            },
            None => BlockSizes {
                copied_bytes: content_bytes.saturating_sub(in_files),
                referenced_bytes: in_files,
                unwritten_bytes: pending_bytes,
                value_file_bytes: 0,
            },
        }
    }
}

impl Shared {
    /// Fails like a write to a full disk if a commit would take space that the log or the next snapshot needs.
    pub(super) fn ensure_spare_space(&self) -> Result<(), Fault> {
        let spare_bytes = (self.options.measure_spare_bytes)();
        let engines = &self.state.lock().engines;
        // While a start replays the log, nobody has called `leave_space_for_snapshot` yet.
        if spare_bytes > engines.snapshot_bytes.unwrap_or_else(|| engines.measure_sizes().copied_bytes) {
            return Ok(());
        }
        Err(Fault::io("keep space for the log and the next snapshot", &Errno::NOSPC.into()))
    }
}

impl BlockStore {
    pub fn measure_sizes(&self) -> BlockSizes {
        self.shared.state.lock().engines.measure_sizes()
    }

    /// Keeps blocks in memory while no more than `bytes` are free besides what the log needs.
    pub fn leave_space_for_snapshot(&self, bytes: u64) {
        self.shared.state.lock().engines.snapshot_bytes = Some(bytes);
    }

    /// Returns why blocks cannot be written for now.
    pub fn find_write_failure(&self) -> Option<Fault> {
        self.shared.state.lock().engines.write_failure.clone()
    }
}
