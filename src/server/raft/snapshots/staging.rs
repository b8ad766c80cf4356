//! Backups that are staged on this member, under their digests.

use crate::snapshots::Snapshots;
use crate::state::applier::Applier;
use crate::state::restored::{Digest, RestoreTarget};
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Fault;
use tenure_model::namespace::DEFAULT_ID;

/// The pause before asking the other members again for a file that a log entry refers to.
pub(crate) const FETCH_RETRY_PAUSE: Duration = Duration::from_millis(500);

impl Snapshots {
    /// Loads a staged file into a second state machine, next to the current one. Returns `false` if this member lacks
    /// the file.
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
            let RestoreTarget { namespace, digest } = wanted;
            let Some(reader) = this.store().read_staged(&digest)? else { return Ok(false) };
            // A full restore replaces the block store too. A single namespace joins the others, so it has to be in the
            // store that they use.
            let restored = match namespace {
                DEFAULT_ID => this.restorer.load_into_store(reader, this.new_block_store()?)?,
                _ => this.load_into_serving_store(reader, &applier)?,
            };
            applier.set_prepared_backup(wanted, restored);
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
        self.staging().activated.lock().values().any(|index| Some(*index) > newest)
    }

    pub(crate) fn record_activation(&self, digest: Digest, index: u64) {
        self.staging().activated.lock().insert(digest, index);
        self.staging().awaited.lock().take_if(|(awaited, _)| *awaited == digest);
    }

    /// Removes the files that were activated by entries up to index `purged`.
    pub(crate) async fn unstage_activated_up_to(&self, purged: u64) {
        let old: Vec<Digest> = {
            let mut activated = self.staging().activated.lock();
            let old = activated.iter().filter(|(_, index)| **index <= purged).map(|(digest, _)| *digest).collect();
            activated.retain(|_, index| *index > purged);
            old
        };
        if !old.is_empty() {
            self.unstage_where(move |digest| old.contains(digest)).await;
        }
    }

    pub(crate) async fn unstage_where(&self, unwanted: impl Fn(&Digest) -> bool + Send + 'static) {
        let store = self.store().clone();
        if let Err(fault) = self.run_blocking(move || store.remove_staged(unwanted)).await {
            tracing::warn!(%fault, "could not delete a restore's temporary backup file");
        }
    }
}
