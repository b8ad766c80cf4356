//! Takes and restores backups while the cluster runs.
//!
//! A snapshot is written once to the snapshot directory and streamed from there, so that a slow download pins no state.
//! An uploaded backup is spooled to this member's disk, checked, staged on the members, and activated by the leader.
//! `machine` decides how a restore changes the state.

use super::questions::Question;
use super::{Answer, Backups, Context, SnapshotStream, fault_to_failure, mark_outcome_unknown};
use crate::env::TaskSet;
use crate::machine::{FEATURE_LEVEL_0_3, LeasePolicy, LeftOut, Machines};
use crate::model::{Failure, Fault, Rejection, Revision, Why, codec};
use crate::storage::snapshot::{RawSnapshot, SnapshotId, SnapshotImport};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long the members may take to switch to the backup once it is staged on all of them.
const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(600);
/// How many chunks are read ahead of a slow client.
const CHUNKS_AHEAD: usize = 4;

#[derive(Debug)]
pub(super) struct BackupState {
    /// Only one backup is uploaded at a time.
    upload_permit: Arc<Semaphore>,
    /// Only one namespace's image is written at a time.
    export_permit: Semaphore,
}

impl Default for BackupState {
    fn default() -> Self {
        Self { upload_permit: Arc::new(Semaphore::new(1)), export_permit: Semaphore::new(1) }
    }
}

/// A backup being uploaded. Dropping it leaves nothing behind.
#[derive(Debug)]
pub struct Upload {
    import: SnapshotImport,
    tasks: TaskSet,
    _alone: OwnedSemaphorePermit,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct RestoreOptions {
    /// Restore even if that turns authentication off.
    pub(crate) without_auth: bool,
    pub(crate) keep_leases: bool,
}

#[derive(Debug)]
pub(crate) struct Restored {
    pub(crate) revision: Revision,
    /// The log time of the backup's last write.
    pub(crate) backup_ms: u64,
    pub(crate) left_out: LeftOut,
    /// Voters that did not get the backup. They fetch it when they are back.
    pub(crate) missing: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct RestoreFailure {
    pub(crate) failure: Failure,
    /// The voters that could not take the backup, if that is why the restore failed.
    pub(crate) missing: Vec<String>,
}

impl<T: Into<Failure>> From<T> for RestoreFailure {
    fn from(failure: T) -> Self {
        Self { failure: failure.into(), missing: Vec::new() }
    }
}

async fn run_blocking<T: Send + 'static>(
    tasks: &TaskSet,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let panicked = || Err(Fault::Invariant("work on a backup panicked".to_owned()));
    tasks.run_blocking(work).await.unwrap_or_else(panicked)
}

impl Upload {
    /// # Errors
    /// Writing to the disk failed.
    pub async fn write(self, chunk: Bytes) -> Result<Self, Failure> {
        let Self { mut import, tasks, _alone } = self;
        let written = run_blocking(&tasks, move || import.write(&chunk).map(|()| import)).await;
        Ok(Self { import: written.map_err(|problem| fault_to_failure(&problem))?, tasks, _alone })
    }
}

impl Backups<'_> {
    /// Streams a full image of the store, followed by its SHA-256, through a bounded channel.
    pub async fn take_snapshot(self, context: &Context) -> Result<Answer<SnapshotStream>, Failure> {
        self.core.read_barrier(context).await?;
        let tasks = self.core.parts().tasks.clone();
        let (revision, raw) = if self.core.is_default() {
            self.snapshot_all_namespaces(context).await?
        } else {
            self.service.disk().ensure_local_space()?;
            // One at a time, because each image is a file on this disk until it has been fetched.
            let turn = tokio::time::timeout(context.timeout, self.state.export_permit.acquire()).await;
            let _turn = turn.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
            self.core.parts().consensus.storage().export_namespace(self.core.namespace.id).await?
        };
        let length = raw.length();
        let (sender, chunks) = tokio::sync::mpsc::channel(CHUNKS_AHEAD);
        // The reads block. They stop at the end of the file or when the connection drops the receiver, which also
        // happens at shutdown.
        let reads = tasks.clone();
        tasks.spawn("snapshot download", async move {
            let read = move || {
                for chunk in raw {
                    if sender.blocking_send(chunk).is_err() {
                        return;
                    }
                }
            };
            if reads.run_blocking(read).await.is_none() {
                tracing::error!("reading a snapshot panicked");
            }
        });
        let body = SnapshotStream { revision, length, chunks };
        Ok(Answer::new(self.core.header_at(revision), body))
    }

    async fn snapshot_all_namespaces(self, context: &Context) -> Result<(Revision, RawSnapshot), Failure> {
        let at = self.core.parts().consensus.storage().write_snapshot(context.timeout).await?;
        let (store, tasks) = (&self.core.parts().snapshots, &self.core.parts().tasks);
        let (store, id) = (store.clone(), SnapshotId { index: at.index, term: at.term });
        let opened = tasks.run_blocking(move || Ok((store.read(id)?.meta().revision, store.read_raw(id)?))).await;
        let panicked = || Err(Fault::Invariant("opening a snapshot panicked".to_owned()));
        opened.unwrap_or_else(panicked).map_err(|problem| fault_to_failure(&problem))
    }

    /// # Errors
    /// If another backup is being uploaded, or the disk has no room.
    pub async fn begin_upload(self) -> Result<Upload, Failure> {
        self.service.disk().ensure_local_space()?;
        let alone = self.state.upload_permit.clone().try_acquire_owned();
        let alone = alone.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
        let (store, tasks) = (self.core.parts().snapshots.clone(), self.core.parts().tasks.clone());
        let import =
            run_blocking(&tasks, move || store.import()).await.map_err(|problem| fault_to_failure(&problem))?;
        Ok(Upload { import, tasks, _alone: alone })
    }

    /// Replaces this namespace with the backup on all members. In `default`, it replaces everything. Returns the new
    /// revision.
    ///
    /// # Errors
    /// `BadSnapshot` if the backup is incomplete or does not load. `Invalid` if it would turn authentication off and
    /// `without_auth` is not set. It also fails if too few voters can take the backup. The outcome is unknown if the
    /// leader's answer was lost.
    pub async fn restore(
        self,
        context: &Context,
        upload: Upload,
        without_auth: bool,
    ) -> Result<Answer<Revision>, Failure> {
        let restored =
            self.restore_with_options(context, upload, RestoreOptions { without_auth, keep_leases: false }).await;
        let answer = restored.map_err(|failed| failed.failure)?;
        Ok(Answer::new(answer.header, answer.body.revision))
    }

    pub(crate) async fn restore_with_options(
        self,
        context: &Context,
        upload: Upload,
        RestoreOptions { without_auth, keep_leases }: RestoreOptions,
    ) -> Result<Answer<Restored>, RestoreFailure> {
        if keep_leases && self.core.view().feature_level() < FEATURE_LEVEL_0_3 {
            let problem = "keeping leases requires all members to run 0.3 or later".to_owned();
            return Err(Rejection::Invalid { field: "keep_leases".to_owned(), problem }.into());
        }
        self.ensure_covers_all_namespaces()?;
        let Upload { import, tasks, _alone } = upload;
        let verified = match run_blocking(&tasks, move || import.verify()).await {
            Ok(verified) => verified,
            Err(problem @ Fault::Corrupt { .. }) => return Err(Rejection::BadSnapshot(problem.to_string()).into()),
            Err(problem) => return Err(fault_to_failure(&problem).into()),
        };
        let consensus = &self.core.parts().consensus;
        let (policy, namespace) =
            (LeasePolicy::from_keep_flag(keep_leases), self.service.namespace().map(|name| &**name));
        let inspect =
            |backup: &Machines| (backup.reader().view().now_ms(), backup.count_dropped_by_restore(policy, namespace));
        let (staged, (backup_ms, left_out)) =
            consensus.restores().stage(verified, self.core.namespace.id, inspect).await?;
        let may_open = without_auth || staged.auth_enabled;
        let stage_on_others = async {
            self.ensure_auth_stays_on(context, may_open).await?;
            let missing = consensus.restores().stage_on_others(&staged).await?;
            if let Err(failure) = consensus.restores().ensure_enough_staged(&missing) {
                return Err(RestoreFailure { failure, missing });
            }
            // Check again, because staging may have taken minutes.
            self.ensure_auth_stays_on(context, may_open).await?;
            self.ensure_covers_all_namespaces()?;
            Ok(missing)
        };
        let missing = match stage_on_others.await {
            Ok(missing) => missing,
            Err(failure) => {
                consensus.restores().unstage(staged.digest).await;
                return Err(failure);
            }
        };
        let activate =
            if keep_leases { Question::RestoreWithLeases(staged.digest) } else { Question::Restore(staged.digest) };
        let revision = activate.ask_leader(self.core, context.timeout.max(ACTIVATE_TIMEOUT)).await?;
        self.core.wait_for_revision(revision, ACTIVATE_TIMEOUT).await.map_err(mark_outcome_unknown)?;
        Ok(Answer::new(self.core.header_at(revision), Restored { revision, backup_ms, left_out, missing }))
    }

    /// A restore of the whole cluster is one entry of group 0, which cannot replace another group's data.
    fn ensure_covers_all_namespaces(self) -> Result<(), Failure> {
        if !self.core.is_default() || self.core.group_table().placements.is_empty() {
            return Ok(());
        }
        let problem = "the whole cluster cannot be restored while it has namespaces in groups other than 0: restore \
                       one namespace at a time, or into a new cluster";
        Err(Rejection::Invalid { field: "ns".to_owned(), problem: problem.to_owned() }.into())
    }

    async fn ensure_auth_stays_on(self, context: &Context, may_open: bool) -> Result<(), Failure> {
        if may_open || self.service.auth().is_enforced_by_cluster() {
            return Ok(());
        }
        self.core.read_barrier(context).await?;
        if !self.service.auth().is_enabled() {
            return Ok(());
        }
        let problem = "authentication is enabled in this cluster but disabled in the backup, so after the restore \
                       anyone who can reach the cluster has full access: set this option to proceed";
        Err(Rejection::Invalid { field: "without_auth".to_owned(), problem: problem.to_owned() }.into())
    }

    pub(super) async fn activate_as_leader(self, policy: LeasePolicy, digest: [u8; 32]) -> Result<Bytes, Failure> {
        let parts = self.core.parts();
        let revision = parts
            .consensus
            .restores()
            .activate_backup(policy, digest, self.core.namespace.id, parts.clock.wall_ms())
            .await?;
        Ok(codec::encode(&revision)?.into())
    }
}
