//! Finds the files in the snapshot directory that may hold an earlier state, and measures the disk space.
//!
//! This module must not know what that state contains.

use super::{SNAPSHOTS_KEPT, STAGED_SUFFIX, SnapshotId, SnapshotStore, TEMPORARY_SUFFIX};
use crate::disk::Disk;
use crate::value_files::parse_file_name;
use std::path::PathBuf;
use tenure_model::Fault;

/// The disk space that snapshot files take. Uploads, exports and removed files that are still read count nowhere,
/// because nothing says when their space comes back.
#[derive(Debug, Clone, Copy, Default)]
pub struct SnapshotSizes {
    /// The newest two.
    pub kept_bytes: u64,
    /// What has been written of the next snapshot.
    pub written_bytes: u64,
    /// Files that are being removed, or only wait for `free_removed_files`.
    pub removed_bytes: u64,
}

impl SnapshotStore {
    /// Frees the removed files that have no readers left. Then returns a snapshot from before entry `index`, a value
    /// file up to the number `last_value_file`, or a staged or temporary file, if there is one.
    pub fn find_leftover(&self, index: u64, last_value_file: u64) -> Result<Option<PathBuf>, Fault> {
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
    pub fn free_removed_files(&self) -> Result<(), Fault> {
        self.inner.free_unused_removed_files()
    }

    /// A file that cannot be measured counts as empty.
    pub fn measure_sizes(&self) -> SnapshotSizes {
        let mut names = self.inner.list_file_names().unwrap_or_default();
        names.sort_unstable();
        let to_path = |name: &String| self.inner.dir.join(name);
        let mut published = names.iter().rev().filter(|name| SnapshotId::parse(name).is_some()).map(to_path);
        let kept: Vec<_> = published.by_ref().take(SNAPSHOTS_KEPT).collect();
        let temporary = names.iter().filter(|name| name.ends_with(TEMPORARY_SUFFIX)).map(to_path);

        let state = self.inner.state.lock();
        let next = state.next_snapshot.clone().filter(|path| state.is_open(path));
        // A third snapshot is about to be removed only while the writer of the newest one is still at work.
        let replaced = published.filter(|_| next.is_some());
        let removed: Vec<_> = replaced.chain(temporary).filter(|path| !state.is_open(path)).collect();
        drop(state);

        let measure = |path: &PathBuf| self.inner.disk.open_read(path).and_then(|file| file.len()).unwrap_or(0);
        SnapshotSizes {
            kept_bytes: kept.iter().map(measure).sum(),
            written_bytes: next.iter().map(measure).sum(),
            removed_bytes: removed.iter().map(measure).sum(),
        }
    }

    pub fn measure_free_bytes(&self) -> Result<u64, Fault> {
        self.inner.disk.free_bytes(&self.inner.dir).map_err(|error| Fault::io("measure the free disk space", &error))
    }
}
