//! Backups that are staged on this member, under their digests.

use crate::model::Fault;
use crate::model::namespace::DEFAULT_ID;
use crate::raft::snapshots::Snapshots;
use crate::raft::state::applier::Applier;
use crate::raft::state::restored::{Digest, Wanted};
use std::sync::Arc;
use std::time::Duration;

/// The pause before asking the other members again for a file that a log entry refers to.
pub(crate) const ASK_PAUSE: Duration = Duration::from_millis(500);

impl Snapshots {
    /// Loads a staged file into a second state machine, next to the current one. Returns `false` if this member lacks
    /// the file.
    pub(crate) async fn prepare(self: &Arc<Self>, applier: &Arc<Applier>, wanted: Wanted) -> Result<bool, Fault> {
        if applier.is_prepared(&wanted) {
            return Ok(true);
        }
        let (this, applier) = (self.clone(), applier.clone());
        self.blocking(move || {
            let Wanted { namespace, digest } = wanted;
            let Some(reader) = this.store().read_staged(&digest)? else { return Ok(false) };
            let restored = match namespace {
                DEFAULT_ID => this.load(reader, this.new_store()?)?,
                _ => this.load_beside(reader, &applier)?,
            };
            applier.prepare(wanted, restored);
            Ok(true)
        })
        .await
    }

    /// Waits until the file that a log entry refers to is on this member and loaded.
    pub(crate) async fn prepare_for_apply(
        self: &Arc<Self>,
        applier: &Arc<Applier>,
        wanted: Wanted,
    ) -> Result<(), Fault> {
        while !self.prepare(applier, wanted).await? {
            self.staging().wanted.send_replace(Some(wanted.digest));
            tokio::time::sleep(ASK_PAUSE).await;
        }
        self.staging().wanted.send_replace(None);
        Ok(())
    }

    /// Returns once apply is blocked on a restore entry whose backup file is not on this member.
    ///
    /// Clears the request for that file, because the caller cancels the blocked apply. Applying the entry again
    /// repeats the request.
    pub(crate) async fn wait_for_missing_backup(&self) {
        // This cannot fail, because `self` owns the sender.
        drop(self.staging().wanted.subscribe().wait_for(Option::is_some).await);
        self.staging().wanted.send_replace(None);
    }

    pub(crate) fn note_activated(&self, digest: Digest, index: u64) {
        self.staging().activated.lock().insert(digest, index);
    }

    /// Removes the files that were activated by entries up to index `purged`.
    pub(crate) async fn unstage(&self, purged: u64) {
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
        if let Err(fault) = self.blocking(move || store.unstage(unwanted)).await {
            tracing::warn!(%fault, "a staged backup could not be removed");
        }
    }
}
