//! This member's log and snapshots, as backups and health checks need them.

use crate::handle::backup_work::BackupWork;
use crate::handle::replica::Replica;
use crate::protocol::entry;
use crate::settings::DiskStall;
use crate::snapshots::Snapshots;
use crate::snapshots::stored::SnapshotHandle;
use crate::snapshots::temp_export::SavedNamespace;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::Images;
use tenure_model::group::moves::MoveId;
use tenure_model::{Failure, Fault, LogPosition, NamespaceId, Rejection, Revision};
use tenure_storage::disk::is_disk_full_fault;
use tenure_storage::snapshot::{RawSnapshot, VerifiedImport};
use tenure_storage::wal::WalEntry;

/// Reads the log, writes snapshots on request, and reports trouble with the disk.
#[derive(Debug)]
pub struct Storage {
    pub(super) replica: Arc<Replica>,
}

impl Storage {
    /// Reads applied entries, which no leader can overwrite, starting at `from`: at least one if there is one, and not
    /// much more than `bytes_max`. Returns `None` if entry `from` was purged.
    ///
    /// # Errors
    /// Faults of the disk.
    pub async fn read_log(&self, from: u64, bytes_max: usize) -> Result<Option<Vec<WalEntry>>, Fault> {
        let applied = self.replica.link.applier.progress().applied.map_or(0, |at| at.index);
        if applied < from {
            return Ok(Some(Vec::new()));
        }
        let log = self.replica.link.log.clone();
        let read = self
            .replica
            .tasks
            .run_blocking(move || log.read_raw_entries(from, applied.saturating_add(1), bytes_max))
            .await;
        let mut entries = read.unwrap_or_else(|| Err(Fault::Invariant("reading the log panicked".to_owned())))?;

        // The log still has voided proposals as they were written. A backup would replay writes that were refused.
        let voided = self.replica.link.applier.blockage.list_voided();
        for logged in &mut entries {
            logged.bytes = entry::without_voided(logged, &voided)?;
        }
        Ok(Some(entries).filter(|entries| entries.first().is_some_and(|first| first.index == from)))
    }

    /// The index of the first entry that has not been purged.
    #[must_use]
    pub fn first_log_index(&self) -> u64 {
        self.replica.link.log.purged_position().map_or(0, |at| at.index.saturating_add(1))
    }

    /// The hash of the state after entry `at`, if that entry is recent.
    #[must_use]
    pub fn recorded_state_hash(&self, at: LogPosition) -> Option<u128> {
        self.replica.link.applier.hash_history().hash_at(at)
    }

    /// Asks for a snapshot outside the schedule and waits for it.
    ///
    /// # Errors
    /// If it is not written in time.
    pub async fn write_snapshot(&self, timeout: Duration) -> Result<LogPosition, Failure> {
        self.replica
            .snapshots
            .snapshot_applied_state(&self.replica.link.raft, &self.replica.link.applier, timeout)
            .await
    }

    /// Writes one namespace's state to a file of its own. Returns the file with its revision.
    ///
    /// # Errors
    /// `NamespaceNotFound`, or a fault of the disk.
    pub async fn export_namespace(
        &self,
        namespace: NamespaceId,
        saved: &SavedNamespace,
    ) -> Result<(Revision, RawSnapshot), Failure> {
        let written =
            self.replica.snapshots.export_namespace(&self.replica.link.applier, namespace, Some(saved)).await?;
        written.ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()).into())
    }

    pub fn backup_work(&self) -> &BackupWork {
        &self.replica.backup_work
    }

    pub(crate) fn snapshots(&self) -> Arc<Snapshots> {
        Arc::clone(&self.replica.snapshots)
    }

    /// Returns the images of all stores, as of the last applied entry.
    pub async fn capture_images(&self) -> Result<Images, Fault> {
        let applier = &self.replica.link.applier;
        loop {
            applier.wait_for_long_commands().await;
            let machines = applier.lock_whole_machines()?;
            // Another long command may have begun before the lock was taken, and its store is detached meanwhile.
            if !applier.readers().ids().into_iter().any(|id| applier.is_applying_long_command(id)) {
                return Ok(machines.image());
            }
        }
    }

    /// Writes these images, and those of namespaces in other groups, to one temporary file.
    pub async fn export_cluster(
        &self,
        own: Images,
        placed: BTreeMap<NamespaceId, VerifiedImport>,
    ) -> Result<RawSnapshot, Fault> {
        self.replica.snapshots.export_cluster(own, placed).await
    }

    /// Writes the namespace that is frozen for a move to a temporary file. Returns `None` unless it is frozen here.
    pub(crate) async fn export_frozen(&self, id: MoveId) -> Result<Option<SnapshotHandle>, Fault> {
        self.replica.snapshots.export_frozen(&self.replica.link.applier, id).await
    }

    /// Deletes an exported file in the background, because that takes a while for a large one.
    pub(crate) fn discard_export(&self, image: SnapshotHandle) {
        let tasks = self.replica.tasks.clone();
        self.replica.tasks.spawn("exported image", async move {
            tasks.run_blocking(move || drop(image)).await;
        });
    }

    /// Closes the state machine's block store and the snapshot store, so that the replica's directory can be deleted.
    /// Raft must have shut down.
    pub async fn close_stores(&self) {
        let (blocks, snapshots) = (self.replica.link.applier.block_store(), self.replica.snapshots.store().clone());
        let close = move || {
            // Close the block store first, because it writes value files to the snapshots' directory.
            blocks.close();
            snapshots.close();
        };
        self.replica.tasks.run_blocking(close).await;
    }

    /// Why this member could not write its last snapshot, or its history. Its log or its memory grows until it can.
    #[must_use]
    pub fn snapshot_failure(&self) -> Option<String> {
        self.replica.snapshots.last_write_failure().or_else(|| {
            // A full disk has its own alarm.
            let fault = self.replica.link.applier.block_store().find_write_failure()?;
            (!is_disk_full_fault(&fault)).then(|| format!("the history cannot be written: {fault}"))
        })
    }

    /// Names the committed entry that this member has not got past for ten seconds, and the reason.
    #[must_use]
    pub fn describe_apply_stall(&self) -> Option<String> {
        super::apply_stall::describe(&self.replica)
    }

    /// How long the log's disk has not responded, if that exceeds the limit.
    #[must_use]
    pub fn stalled_for(&self) -> Option<Duration> {
        self.replica.options.disk.as_ref().and_then(DiskStall::stalled_for)
    }
}
