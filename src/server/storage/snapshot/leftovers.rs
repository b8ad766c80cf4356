//! Finds the files in the snapshot directory that may hold an earlier state.
//!
//! This module must not know what that state contains.

use super::{STAGED_SUFFIX, SnapshotId, SnapshotStore, TEMPORARY_SUFFIX};
use crate::model::Fault;
use crate::storage::disk::Disk;
use crate::storage::value_files::parse_file_name;
use std::path::PathBuf;

impl SnapshotStore {
    /// Frees the removed files that have no readers left. Then returns a snapshot from before entry `index`, a value
    /// file up to the number `last_value_file`, or a staged or temporary file, if there is one.
    pub(crate) fn find_leftover(&self, index: u64, last_value_file: u64) -> Result<Option<PathBuf>, Fault> {
        self.inner.free_unused_removed_files()?;
        self.inner.remove_unused_value_files()?;
        let is_leftover = |name: &String| match SnapshotId::parse(name) {
            Some(id) => id.index < index,
            None if parse_file_name(name).is_some_and(|number| number <= last_value_file) => true,
            None => name.ends_with(TEMPORARY_SUFFIX) || name.ends_with(STAGED_SUFFIX),
        };
        Ok(self.inner.list_file_names()?.into_iter().find(is_leftover).map(|name| self.inner.dir.join(name)))
    }

    pub(crate) fn measure_free_bytes(&self) -> Result<u64, Fault> {
        self.inner.disk.free_bytes(&self.inner.dir).map_err(|error| Fault::io("measure the free disk space", &error))
    }
}
