//! Reads published snapshots again, in steps, to find damage before a start or a transfer needs them.
//!
//! It must not know when that is due, or how a damaged snapshot is replaced.

use super::{Inner, SnapshotId, SnapshotReader, SnapshotStore};
use crate::value_files::parse_file_name;
use std::sync::atomic::Ordering;
use tenure_model::Fault;

/// The check of one snapshot file. It does not read the values that the file refers to.
pub struct SnapshotCheck {
    store: SnapshotStore,
    id: SnapshotId,
    /// `None` before the first step.
    reader: Option<SnapshotReader>,
}

impl Inner {
    /// Ignores a snapshot that newer ones have replaced.
    pub(super) fn note_failed_read(&self, id: SnapshotId) {
        self.has_failed_read.fetch_or(self.state.lock().verifications.contains_key(&id), Ordering::Relaxed);
    }
}

impl SnapshotStore {
    /// Whether a snapshot could not be read for sending since the last call.
    pub fn take_failed_read(&self) -> bool {
        self.inner.has_failed_read.swap(false, Ordering::Relaxed)
    }

    /// Returns the snapshots in the directory, newest first, including damaged ones.
    pub fn list_ids(&self) -> Result<Vec<SnapshotId>, Fault> {
        self.inner.list_ids_newest_first()
    }

    /// Returns a check for each snapshot that is not known to be damaged.
    pub fn begin_checks(&self) -> Result<Vec<SnapshotCheck>, Fault> {
        let ids = self.list_ids()?.into_iter().filter(|id| !self.inner.is_known_damaged(*id));
        Ok(ids.map(|id| SnapshotCheck { store: self.clone(), id, reader: None }).collect())
    }

    /// Whether a verified snapshot is still in the directory, with all of its value files.
    pub fn has_all_files(&self, id: SnapshotId) -> Result<bool, Fault> {
        let Some(verified) = self.find_verified(id) else { return Ok(false) };
        let names = self.inner.list_file_names()?;
        let has_file = |number: &u64| names.iter().any(|name| parse_file_name(name) == Some(*number));
        Ok(names.contains(&id.file_name()) && verified.value_files.iter().all(has_file))
    }
}

impl SnapshotCheck {
    /// Verifies about `bytes_max` more. Returns how many bytes that was, or `None` at the end.
    ///
    /// # Errors
    /// The damage that was found. The snapshot no longer counts, unless the fault is the host's.
    pub fn check_next_blocks(&mut self, bytes_max: u64) -> Result<Option<u64>, Fault> {
        let checked = self.read_next_blocks(bytes_max);
        let inner = &self.store.inner;
        // Holding on to a snapshot that was replaced meanwhile would keep its space from being freed.
        if !inner.list_ids_newest_first()?.contains(&self.id) {
            self.reader = None;
            return inner.free_unused_removed_files().map(|()| None);
        }
        checked.inspect_err(|fault| inner.note_damage(self.id, fault))
    }

    fn read_next_blocks(&mut self, bytes_max: u64) -> Result<Option<u64>, Fault> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => {
                let reader = self.store.read(self.id)?.keep_references();
                reader.evict_from_cache();
                none.insert(reader)
            }
        };
        let mut bytes = 0;
        while bytes < bytes_max {
            let Some(block) = reader.next().transpose()? else { return Ok(Some(bytes).filter(|bytes| *bytes > 0)) };
            bytes += block.len() as u64;
        }
        Ok(Some(bytes))
    }
}
