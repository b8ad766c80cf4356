//! Backups that are staged on this member, under their digests.

use crate::snapshots::Snapshots;
use crate::state::applier::Applier;
use crate::state::restored::{Digest, RestoreTarget, Restored};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::Machines;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, NamespaceId};
use tenure_storage::snapshot::{SnapshotReader, VerifiedImport};
use tokio::sync::watch;

/// The pause before asking the other members again for a file that a log entry refers to.
pub(crate) const FETCH_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Tracks the backups that are staged on this member.
#[derive(Debug, Default)]
pub(crate) struct Staging {
    /// A file that a log entry refers to and that this member lacks.
    pub missing: watch::Sender<Option<Digest>>,
    /// Counts the files that were staged. It is locked while a file is staged, and while files are removed.
    pub(crate) arrivals: Arc<tokio::sync::Mutex<u64>>,
    /// The index of the last entry that activated a file.
    last_activation: Mutex<Option<u64>>,
}

impl Snapshots {
    /// Loads a backup into a second state machine, next to the current one. It blocks.
    pub(crate) fn load_backup(
        &self,
        reader: SnapshotReader,
        namespace: NamespaceId,
        applier: &Applier,
    ) -> Result<Restored, Fault> {
        // A full restore replaces the block store too. A single namespace joins the others, so it has to be in the store
        // that they use.
        if namespace == DEFAULT_ID {
            return self.restorer.load_into_store(reader, self.new_block_store()?);
        }
        // With the machines locked, no replacement of the store is half done. Apply notices one that comes later.
        let store = {
            let _machines = applier.lock_machines();
            applier.block_store()
        };
        let blocks = reader.read_ahead(super::READ_AHEAD_BLOCKS)?;
        let machine = Machines::restore_with_shared_storage(&applier.default_reader(), &self.restorer.machine, blocks)?;
        Ok(Restored { machine, store })
    }

    /// Keeps a file under its digest.
    pub(crate) async fn stage_file(&self, import: VerifiedImport) -> Result<(), Fault> {
        let mut arrivals = Arc::clone(&self.staging().arrivals).lock_owned().await;
        // The blocking work has the lock, because it goes on if this call is dropped.
        self.run_blocking(move || {
            *arrivals += 1;
            import.stage()
        })
        .await
    }

    /// Loads a staged file for apply. Returns `false` if this member lacks the file.
    pub(crate) async fn load_staged_backup(
        self: &Arc<Self>,
        applier: &Arc<Applier>,
        wanted: RestoreTarget,
    ) -> Result<bool, Fault> {
        if applier.is_backup_prepared(&wanted) {
            return Ok(true);
        }
        let (this, applier) = (self.clone(), applier.clone());
        self.run_blocking(move || {
            let Some(reader) = this.store().read_staged(&wanted.digest)? else { return Ok(false) };
            applier.set_prepared_backup(wanted, this.load_backup(reader, wanted.namespace, &applier)?);
            Ok(true)
        })
        .await
    }

    /// Waits until the file that a log entry refers to is on this member and loaded.
    pub(crate) async fn wait_for_backup_and_load(
        self: &Arc<Self>,
        applier: &Arc<Applier>,
        wanted: RestoreTarget,
    ) -> Result<(), Fault> {
        while !self.load_staged_backup(applier, wanted).await? {
            // The entry is committed, so skipping it would make this member diverge. Have the file fetched from the
            // other members, however long that takes.
            self.staging().missing.send_replace(Some(wanted.digest));
            tokio::time::sleep(FETCH_RETRY_PAUSE).await;
        }
        self.staging().missing.send_replace(None);
        Ok(())
    }

    /// Returns once apply is blocked on a restore entry whose backup file is not on this member.
    ///
    /// Clears the request for that file, because the caller cancels the blocked apply. Applying the entry again
    /// repeats the request.
    pub(crate) async fn wait_for_missing_backup(&self) {
        // This cannot fail, because `self` owns the sender.
        drop(self.staging().missing.subscribe().wait_for(Option::is_some).await);
        self.staging().missing.send_replace(None);
    }

    /// Whether a backup was restored, or a namespace moved in, after the newest snapshot.
    pub(super) fn has_restore_after_newest(&self) -> bool {
        let newest = self.newest_id().map(|id| id.index);
        *self.staging().last_activation.lock() > newest
    }

    pub(crate) fn record_activation(&self, index: u64) {
        *self.staging().last_activation.lock() = Some(index);
    }
}
