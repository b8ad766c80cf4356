//! Finds the files in the snapshot directory that may hold an earlier state, and measures the disk space.
//!
//! This module must not know what that state contains.

use super::{SNAPSHOTS_KEPT, STAGED_SUFFIX, SnapshotId, SnapshotStore, TEMPORARY_SUFFIX};
use crate::model::Fault;
use crate::storage::disk::Disk;
use crate::storage::value_files::parse_file_name;
use std::path::PathBuf;

/// The disk space that snapshot files take.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SnapshotSizes {
    /// The newest two.
    pub(crate) kept_bytes: u64,
    /// Files that are being written, received or removed.
    pub(crate) transient_bytes: u64,
}

impl SnapshotStore {
    /// Frees the removed files that have no readers left. Then returns a snapshot from before entry `index`, a value
    /// file up to the number `last_value_file`, or a staged or temporary file, if there is one.
    pub(crate) fn find_leftover(&self, index: u64, last_value_file: u64) -> Result<Option<PathBuf>, Fault> {
        self.free_removed_files()?;
        self.inner.remove_unused_value_files()?;
        let is_leftover = |name: &String| match SnapshotId::parse(name) {
            Some(id) => id.index < index,
            None if parse_file_name(name).is_some_and(|number| number <= last_value_file) => true,
            None => name.ends_with(TEMPORARY_SUFFIX) || name.ends_with(STAGED_SUFFIX),
        };
        Ok(self.inner.list_file_names()?.into_iter().find(is_leftover).map(|name| self.inner.dir.join(name)))
    }

    /// Frees the space of removed snapshots that have lost their last reader.
    pub(crate) fn free_removed_files(&self) -> Result<(), Fault> {
        self.inner.free_unused_removed_files()
    }

    /// A file that cannot be measured counts as empty.
    pub(crate) fn measure_sizes(&self) -> SnapshotSizes {
        let mut names = self.inner.list_file_names().unwrap_or_default();
        names.sort_unstable();
        let measure = |name: &String| {
            self.inner.disk.open_read(&self.inner.dir.join(name)).and_then(|file| file.len()).unwrap_or(0)
        };
        let mut published = names.iter().rev().filter(|name| SnapshotId::parse(name).is_some());
        let kept_bytes = published.by_ref().take(SNAPSHOTS_KEPT).map(measure).sum();
        let temporary = names.iter().filter(|name| name.ends_with(TEMPORARY_SUFFIX));
        SnapshotSizes { kept_bytes, transient_bytes: published.chain(temporary).map(measure).sum() }
    }

    pub(crate) fn measure_free_bytes(&self) -> Result<u64, Fault> {
        self.inner.disk.free_bytes(&self.inner.dir).map_err(|error| Fault::io("measure the free disk space", &error))
    }
}
