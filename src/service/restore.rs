//! A backup taken in while the cluster runs: spooled to this member's disk, checked, staged on the
//! members, and activated by the leader. What it means for the state is `machine`'s affair.

use super::{Answer, Context, Service, fault, unknown_since};
use crate::env::TaskSet;
use crate::machine::{FEATURE_LEVEL_0_3, LeasePolicy, LeftOut, Machines};
use crate::model::{Failure, Fault, Rejection, Revision, Why};
use crate::storage::snapshot::SnapshotImport;
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// How long the members may take to go over to the backup once it is staged on all.
const ACTIVATE: Duration = Duration::from_secs(600);

/// A backup that is arriving; dropped, it leaves nothing behind.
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

async fn blocking<T: Send + 'static>(
    tasks: &TaskSet,
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let panicked = || Err(Fault::Invariant("work on a backup panicked".to_owned()));
    tasks.blocking(work).await.unwrap_or_else(panicked)
}

impl Upload {
    /// # Errors
    /// A fault of the disk.
    pub async fn write(self, chunk: Bytes) -> Result<Self, Failure> {
        let Self { mut import, tasks, _alone } = self;
        let written = blocking(&tasks, move || import.write(&chunk).map(|()| import)).await;
        Ok(Self { import: written.map_err(|problem| fault(&problem))?, tasks, _alone })
    }
}

impl Service {
    /// Begins to take a backup in.
    ///
    /// # Errors
    /// If another is being taken in, or the disk has no room.
    pub async fn begin_restore(&self) -> Result<Upload, Failure> {
        self.ensure_local_disk_room()?;
        let alone = self.inner.restoring.clone().try_acquire_owned();
        let alone = alone.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
        let (store, tasks) = (self.inner.parts.snapshots.clone(), self.inner.parts.tasks.clone());
        let import = blocking(&tasks, move || store.import()).await.map_err(|problem| fault(&problem))?;
        Ok(Upload { import, tasks, _alone: alone })
    }

    /// Puts the backup in the place of this namespace, or, in the default one, of everything, on all members; gives the
    /// new revision.
    ///
    /// # Errors
    /// `BadSnapshot` if it is not whole or does not load; `Invalid` if it would turn authentication off, unless
    /// that is asked for (`without_auth`); if too few voters can take it; unknown if the leader's answer was lost.
    pub async fn restore(
        &self,
        context: &Context,
        upload: Upload,
        without_auth: bool,
    ) -> Result<Answer<Revision>, Failure> {
        let restored = self.restore_with(context, upload, RestoreOptions { without_auth, keep_leases: false }).await;
        let answer = restored.map_err(|failed| failed.failure)?;
        Ok(self.answer(answer.header, answer.body.revision, false))
    }

    pub(crate) async fn restore_with(
        &self,
        context: &Context,
        upload: Upload,
        RestoreOptions { without_auth, keep_leases }: RestoreOptions,
    ) -> Result<Answer<Restored>, RestoreFailure> {
        if keep_leases && self.newest().feature_level() < FEATURE_LEVEL_0_3 {
            let problem = "leases can be kept once all members run 0.3 or later".to_owned();
            return Err(Rejection::Invalid { field: "keep_leases".to_owned(), problem }.into());
        }
        let Upload { import, tasks, _alone } = upload;
        let verified = match blocking(&tasks, move || import.verify()).await {
            Ok(verified) => verified,
            Err(problem @ Fault::Corrupt { .. }) => return Err(Rejection::BadSnapshot(problem.to_string()).into()),
            Err(problem) => return Err(fault(&problem).into()),
        };
        let consensus = &self.inner.parts.consensus;
        let (policy, namespace) = (LeasePolicy::from_flag(keep_leases), self.namespace().map(|name| &**name));
        let inspect = |backup: &Machines| (backup.reader().view().now_ms(), backup.count_left_out(policy, namespace));
        let (staged, (backup_ms, left_out)) =
            consensus.stage_and_inspect(verified, self.namespace_id(), inspect).await?;
        let may_open = without_auth || staged.auth_enabled;
        let stage_on_others = async {
            self.ensure_stays_closed(context, may_open).await?;
            let missing = consensus.stage_where_possible(&staged).await?;
            if let Err(failure) = consensus.ensure_staged_enough(&missing) {
                return Err(RestoreFailure { failure, missing });
            }
            // That may have taken minutes.
            self.ensure_stays_closed(context, may_open).await?;
            Ok(missing)
        };
        let missing = match stage_on_others.await {
            Ok(missing) => missing,
            Err(failure) => {
                consensus.unstage(staged.digest).await;
                return Err(failure);
            }
        };
        let context = Context { timeout: context.timeout.max(ACTIVATE), ..context.clone() };
        let revision = self.activate(&context, policy, staged.digest).await?;
        self.reached(revision, ACTIVATE).await.map_err(unknown_since)?;
        Ok(self.answer(self.header_at(revision), Restored { revision, backup_ms, left_out, missing }, false))
    }

    async fn ensure_stays_closed(&self, context: &Context, may_open: bool) -> Result<(), Failure> {
        if may_open || self.is_below_a_root() {
            return Ok(());
        }
        self.barrier(context).await?;
        if !self.is_auth_enabled() {
            return Ok(());
        }
        let problem = "authentication is on in this cluster and off in the backup, with which whoever reaches the \
                       cluster may do everything: say `true` if that is what you want";
        Err(Rejection::Invalid { field: "without_auth".to_owned(), problem: problem.to_owned() }.into())
    }
}
