//! The snapshots' use of the value files: which files they need, whether those are intact, and when they can go.
//!
//! This module must not know who else holds a value file.

use super::assembly::{Assembly, measure_assembled_bytes};
use super::format::Format;
use super::{Inner, RawSnapshot, ReferencedFiles, SnapshotId, SnapshotMeta, SnapshotReader, SnapshotStore};
use super::{SnapshotWriter, Verification, VerifiedSnapshot, YieldHooks};
use crate::disk::is_host_fault;
use crate::mutant::PlantedBug;
use crate::value_files::ValueFiles;
use std::sync::Arc;
use tenure_model::Fault;

impl SnapshotStore {
    pub fn value_files(&self) -> &Arc<ValueFiles> {
        &self.inner.value_files
    }

    pub fn yield_hooks(&self) -> YieldHooks {
        self.inner.yield_hooks
    }

    /// Like `begin_snapshot`, but a block may be a `Reference`. Make its value files durable before you finish it.
    pub fn begin_snapshot_with_references(&self, meta: SnapshotMeta) -> Result<SnapshotWriter, Fault> {
        SnapshotWriter::begin(Arc::clone(&self.inner), meta, Format::WithReferences)
    }

    /// Returns whether a verified snapshot differs from its self-contained form.
    pub fn has_references(&self, id: SnapshotId) -> bool {
        self.find_verified(id).is_some_and(|verified| verified.has_references)
    }

    pub(super) fn find_verified(&self, id: SnapshotId) -> Option<Arc<VerifiedSnapshot>> {
        match self.inner.state.lock().verifications.get(&id)? {
            Verification::Good(verified) => Some(Arc::clone(verified)),
            Verification::Damaged(_) => None,
        }
    }

    /// Returns how many bytes of value files a verified snapshot refers to.
    pub fn referenced_bytes(&self, id: SnapshotId) -> u64 {
        self.find_verified(id).map_or(0, |verified| verified.referenced_bytes)
    }

    /// Whether a verified snapshot would not load if one of the values that it refers to were damaged.
    pub fn needs_intact_values(&self, id: SnapshotId) -> bool {
        self.find_verified(id).is_some_and(|verified| verified.needs_intact_values)
    }

    /// Whether a snapshot has failed to load because of its values. It then counts as damaged from now on.
    pub fn has_damaged_values(&self, id: SnapshotId) -> bool {
        self.needs_intact_values(id) && self.has_intact_values(id).is_ok_and(|is_intact| !is_intact)
    }

    /// Reads all that a snapshot refers to, and marks the snapshot as damaged if that fails.
    ///
    /// # Errors
    /// Only for `is_host_fault`.
    pub(super) fn has_intact_values(&self, id: SnapshotId) -> Result<bool, Fault> {
        if self.referenced_bytes(id) == 0 {
            return Ok(true);
        }
        let checked = self.read(id).map(SnapshotReader::skip_digest).and_then(SnapshotReader::verify);
        match checked.inspect_err(|fault| self.inner.note_damage(id, fault)) {
            Err(fault) if is_host_fault(&fault) => Err(fault),
            checked => Ok(checked.is_ok()),
        }
    }

    /// Removes the value files that have no handle, and that no snapshot refers to.
    pub fn remove_unused_value_files(&self) -> Result<(), Fault> {
        self.inner.remove_unused_value_files()
    }

    /// Returns the self-contained form of a snapshot.
    pub(super) fn assemble(&self, id: SnapshotId) -> Result<RawSnapshot, Fault> {
        let file = self.inner.open_file(&self.inner.snapshot_path(id))?;
        let verified = match self.inner.verify_cached(id)? {
            Verification::Good(verified) => verified,
            Verification::Damaged(fault) => return Err(fault),
        };
        // The open files outlast the snapshot, which newer ones may replace during a long transfer.
        let mut files = ReferencedFiles::new(Arc::clone(&self.inner.value_files));
        verified.value_files.iter().try_for_each(|number| files.open(*number).map(drop))?;
        let reader = self.inner.read(id, files)?.skip_digest();
        let length = match verified.assembled_bytes.get() {
            Some(length) => *length,
            None if !verified.has_references => verified.summary.file_bytes,
            None => measure_assembled_bytes(reader.reopen()?.skip_digest())?,
        };
        verified.assembled_bytes.get_or_init(|| length);
        Ok(RawSnapshot::from_assembly(file, Assembly::new(reader, Arc::clone(&self.inner.has_failed_read))?, length))
    }
}

impl Inner {
    pub(super) fn remove_unused_value_files(&self) -> Result<(), Fault> {
        self.value_files.remove_new_files()?;
        // Look at the handles first. The writer of a snapshot holds its files until the snapshot is in the directory.
        let mut unused = self.value_files.list_idle();
        if unused.is_empty() {
            return Ok(());
        }
        let considered = if PlantedBug::ValueFileRemovedEarly.is_active() { 1 } else { usize::MAX };
        for id in self.list_ids_newest_first()?.into_iter().take(considered) {
            // Nobody knows what a damaged snapshot needs, and it may yet be repaired. The next snapshot removes it.
            let Verification::Good(verified) = self.verify_cached(id)? else { return Ok(()) };
            unused.retain(|number| !verified.value_files.contains(number));
        }
        if unused.is_empty() {
            return Ok(());
        }
        // A snapshot whose removal is not durable could come back after a crash, without its files.
        self.sync_dir()?;
        unused.into_iter().try_for_each(|number| self.value_files.remove_if_idle(number))?;
        // Nor may a file with erased values come back.
        self.sync_dir()
    }
}
