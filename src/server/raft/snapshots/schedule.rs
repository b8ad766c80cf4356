//! When snapshots are taken, and how far the log is purged.

use crate::model::{Failure, LogPosition, Why};
use crate::raft::snapshots::Snapshots;
use crate::raft::snapshots::state_machine::RaftNode;
use crate::raft::state::applier::Applier;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long to wait before requesting a snapshot again, in case another one was being built.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Snapshots {
    /// Triggers snapshots when they are due and purges the log, until Raft stops.
    pub(crate) async fn run_snapshot_and_purge_loop(self: Arc<Self>, raft: RaftNode) {
        let mut newest = self.newest.subscribe();
        loop {
            let asked = tokio::select! {
                () = self.due.notified() => raft.trigger().snapshot().await,
                Ok(()) = newest.changed() => match self.find_purge_index().await {
                    Some(index) => raft.trigger().purge_log(index).await,
                    None => Ok(()),
                },
            };
            if asked.is_err() {
                return;
            }
        }
    }

    /// Returns the index up to which the log may be purged, because two verified snapshots cover it.
    async fn find_purge_index(&self) -> Option<u64> {
        let store = self.store.clone();
        match self.run_low_priority(move || store.second_newest_verified()).await {
            Ok(found) => {
                for damaged in &found.damaged {
                    tracing::error!(path = %damaged.path.display(), fault = %damaged.fault, "snapshot damaged");
                }
                found.snapshot.map(|older| older.meta.last.index)
            }
            Err(fault) => {
                tracing::warn!(%fault, "failed to read the snapshots, so the log is not purged");
                None
            }
        }
    }

    /// Waits for a snapshot that covers everything applied so far, and requests one if needed.
    pub(crate) async fn snapshot_applied_state(
        &self,
        raft: &RaftNode,
        applier: &Applier,
        timeout: Duration,
    ) -> Result<LogPosition, Failure> {
        let Some(wanted) = applier.progress().applied else { return Err(Failure::not_proposed(Why::NotReady)) };
        if self.suspect.load(Ordering::SeqCst) {
            return Err(Failure::not_proposed(Why::Diverged));
        }
        let mut newest = self.newest.subscribe();
        let written = async {
            loop {
                if let Some(at) = *newest.borrow_and_update()
                    && at.index >= wanted.index
                {
                    return Ok(at);
                }
                if raft.trigger().snapshot().await.is_err() {
                    return Err(Failure::not_proposed(Why::ShuttingDown));
                }
                // A timeout is not an error: the loop requests the snapshot again.
                drop(tokio::time::timeout(RETRY_PAUSE, newest.changed()).await);
            }
        };
        // No snapshot is written once shutdown has begun.
        let written = self.tasks.stopping().run_until_cancelled(written);
        match tokio::time::timeout(timeout, written).await {
            Ok(Some(result)) => result,
            Ok(None) => Err(Failure::not_proposed(Why::ShuttingDown)),
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }
}
