//! Replaces the state of a running cluster with a backup.
//!
//! The file is staged under its digest on the members that answer, and each loads it as a trial. Then one log entry
//! that names the digest activates it: a member continues with the backup's state when it applies that entry. A member
//! that lacks the file at that point asks the others for it and waits.
//!
//! Invariants: a backup is activated only if a majority of the voters has loaded it and none has rejected it; a staged
//! file stays until its entry is purged here and applied by every member.

use crate::handle::leadership::Leadership;
use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::link::send_snapshot;
use crate::protocol::message::{Call, Meta, Purpose};
use crate::protocol::transport::{Lane, Peer};
use crate::protocol::types::{LogBatch, MemberId};
use crate::snapshots::seed::find_restore_digests;
use crate::snapshots::staging::FETCH_RETRY_PAUSE;
use crate::snapshots::stored::SnapshotHandle;
use crate::snapshots::temp_export::read_move_id;
use crate::state::restored::{Digest, RestoreTarget};
use futures_util::future::join_all;
use openraft::Snapshot;
use openraft::errors::RaftError;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::Machines;
use tenure_model::log::{Batch, Command, Proposal, Reply, Restore, Txn};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Caller, Failure, Fault, NamespaceId, Outcome, Rejection, Revision, Why};
use tenure_storage::snapshot::{SnapshotMeta, VerifiedImport};

/// The time limit for sending a backup to a member, and for verifying and loading it there.
const STAGE_TIMEOUT: Duration = Duration::from_secs(600);
/// How long the first entry of a term may take, which a restore waits for.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a trial-loaded state is kept if it is not activated. Its file stays after that.
const PREPARED_STATE_TTL: Duration = Duration::from_secs(120);

/// A member that does not answer in this time is not sent the backup.
const REACHABILITY_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// A backup that is staged on this member.
#[derive(Debug, Clone, Copy)]
pub struct Staged {
    pub digest: [u8; 32],
    pub file_bytes: u64,
    /// The namespace that it replaces. A backup for the default namespace replaces all of them.
    pub namespace: NamespaceId,
}

fn map_load_fault(fault: Fault) -> Failure {
    match fault {
        Fault::Corrupt { .. } => Rejection::BadSnapshot(fault.to_string()).into(),
        Fault::Invariant(why) => Rejection::BadSnapshot(why).into(),
        fault @ Fault::Io { .. } => fault.into(),
    }
}

/// Stages backups on the members and activates them.
#[derive(Debug)]
pub struct Restores {
    pub(super) replica: Arc<Replica>,
    pub(super) roster: Arc<Roster>,
    pub(super) leadership: Arc<Leadership>,
}

impl Restores {
    /// Stages a backup on this member, loads it as a trial, and lets `inspect` look at it.
    ///
    /// # Errors
    /// If it does not load.
    pub async fn stage<T>(
        &self,
        import: VerifiedImport,
        namespace: NamespaceId,
        inspect: impl FnOnce(&SnapshotMeta, &Machines) -> T,
    ) -> Result<(Staged, T), Failure> {
        let (digest, file_bytes) = (import.summary().digest, import.summary().file_bytes);
        let meta = import.summary().meta.clone();
        let is_own = meta.cluster_id == self.replica.options.cluster_id;
        self.stage_locally(import, namespace).await?;
        let prepared = self.replica.link.applier.prepared.lock();
        let loaded = prepared.as_ref().filter(|(prepared, _)| *prepared == RestoreTarget { namespace, digest });
        // Another member may just have staged a different backup, which took its place.
        let (_, restored) = loaded.ok_or(Failure::not_proposed(Why::Overloaded))?;
        let machines = &restored.machine;
        if let Some(name) = self.replica.link.applier.default_reader().view().name_of_namespace(namespace) {
            if is_own { machines.require_own_namespace(&name) } else { machines.require_namespace(&name) }?;
        }
        Ok((Staged { digest, file_bytes, namespace }, inspect(&meta, machines)))
    }

    /// Stages the backup on the other members. Returns the names of the voters on which that failed.
    ///
    /// # Errors
    /// If a member rejects the backup.
    pub async fn stage_on_others(&self, staged: &Staged) -> Result<Vec<String>, Failure> {
        let (voters, answering) = (&self.roster.voters(), &self.roster.describe_all(REACHABILITY_TIMEOUT).await);
        let sent = self.roster.other_members().map(|peer| async move {
            let (id, name) = (peer.id, peer.member.name.clone());
            let sent = match answering.contains_key(&id) {
                true => self.send_staged_file(peer, staged.digest, staged.file_bytes, staged.namespace).await,
                false => Err(Failure::not_proposed(Why::Timeout)),
            };
            match sent {
                Ok(()) => None,
                // A member that has only missed the file can fetch it later. One that rejects it could not apply the
                // entry, so a single rejection stops the restore.
                Err(Failure::Rejected(rejection)) => Some(Err(rejection.into())),
                Err(failure) => {
                    tracing::warn!(member = name, %failure, "failed to send the backup to a member for a restore");
                    voters.contains(&id).then_some(Ok(name))
                }
            }
        });
        join_all(sent).await.into_iter().flatten().collect()
    }

    /// Checks that a majority of the voters has staged the backup. The others get it with a snapshot.
    ///
    /// # Errors
    /// `NotStaged` if too many voters lack the backup.
    pub fn ensure_enough_staged(&self, missing_voters: &[String]) -> Result<(), Failure> {
        let spare = self.roster.voters().len().saturating_sub(1) / 2;
        if missing_voters.len() > spare { Err(Failure::not_proposed(Why::NotStaged)) } else { Ok(()) }
    }

    /// Discards a backup that was staged here and will not be activated.
    pub async fn unstage(&self, digest: [u8; 32]) {
        self.replica.link.applier.discard_prepared_backup(&digest);
        self.unstage_unless_logged(move |staged| *staged == digest).await;
    }

    /// Removes staged files, except those that the log refers to. A restart, or a member that was offline, needs those.
    pub(super) async fn unstage_unless_logged(&self, unwanted: impl Fn(&Digest) -> bool + Send + 'static) {
        let log = self.replica.link.log.clone();
        // Reading fails if the log is purged meanwhile. The files then stay until the next restore.
        if let Ok(logged) = self.replica.snapshots.run_blocking(move || find_restore_digests(&log)).await {
            self.replica.snapshots.unstage_where(move |staged| unwanted(staged) && !logged.contains(staged)).await;
        }
    }

    /// Removes the files of earlier restores, then stages this one and loads it as a trial.
    pub(super) async fn stage_locally(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<(), Failure> {
        let (store, digest) = (self.replica.snapshots.store().clone(), import.summary().digest);
        // A member that is behind may still need the file of an entry that is purged here. The image of a move is left
        // to `remove_images_of_past_moves`, because the entry that adopts it may still arrive.
        if self.have_all_applied(self.replica.state().purged).await {
            self.unstage_unless_logged(move |staged| *staged != digest && read_move_id(&store, staged).is_none()).await;
        }

        // Staging on the other members may take this long, and so may the activation.
        let until = self.replica.clock().monotonic() + 2 * STAGE_TIMEOUT;
        *self.replica.snapshots.staging().awaited.lock() = Some((digest, until));
        self.stage_and_load(import, namespace).await
    }

    pub(super) async fn stage_and_load(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<(), Failure> {
        let (snapshots, applier) = (self.replica.snapshots.clone(), self.replica.link.applier.clone());
        let digest = import.summary().digest;
        snapshots.run_blocking(move || import.stage()).await?;
        if let Err(fault) = snapshots.load_staged_backup(&applier, RestoreTarget { namespace, digest }).await {
            // An earlier restore of the same backup may still need the file.
            self.unstage_unless_logged(move |staged| *staged == digest).await;
            return Err(map_load_fault(fault));
        }
        self.replica.tasks.spawn_until_stop("staged backup", async move {
            tokio::time::sleep(PREPARED_STATE_TTL).await;
            applier.discard_prepared_backup(&digest);
        });
        Ok(())
    }

    async fn send_staged_file(
        &self,
        peer: Peer,
        digest: Digest,
        bytes: u64,
        namespace: NamespaceId,
    ) -> Result<(), Failure> {
        let purpose = Purpose::Stage { namespace, is_move: false };
        let stored = SnapshotHandle::Staged { digest, bytes, snapshots: self.replica.snapshots.clone() };
        let snapshot = Snapshot { meta: Meta::default(), snapshot: stored };
        let sent = send_snapshot::send_snapshot::<Result<(), Failure>>(
            &*self.replica.link.transport,
            peer,
            purpose,
            snapshot,
            STAGE_TIMEOUT,
        );
        match tokio::time::timeout(STAGE_TIMEOUT, sent).await {
            Ok(Ok(staged)) => staged,
            Ok(Err(error)) => Err(Failure::Fault(error.to_string())),
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }

    /// Sends a staged backup to a member that lacks it. Returns whether there was one to send.
    pub(super) async fn send_backup_if_staged(&self, to: MemberId, digest: Digest) -> Result<bool, Failure> {
        let store = self.replica.snapshots.store().clone();
        let raw = self.replica.snapshots.run_blocking(move || store.read_staged_raw(&digest)).await?;
        let (Some(raw), Some(member)) = (raw, self.roster.get(to)) else { return Ok(false) };
        self.send_staged_file(Peer { id: to, member }, digest, raw.length(), DEFAULT_ID).await.map(|()| true)
    }

    pub(super) async fn have_all_applied(&self, index: Option<u64>) -> bool {
        if index.is_none() {
            return true;
        }
        let about = self.roster.describe_all(SWEEP_EVERY).await;
        self.roster.list().keys().all(|id| about.get(id).is_some_and(|about| about.applied >= index))
    }

    /// Removes the files of past restores. A member that has logged a restore but lacks its file cannot be helped by a
    /// snapshot, so the file stays until every member has applied the entry.
    pub(super) async fn run_cleanup_loop(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let oldest = self.replica.snapshots.staging().activated.lock().values().min().copied();
            if let Some(index) = oldest
                && oldest <= self.replica.state().purged
                && self.have_all_applied(oldest).await
            {
                self.replica.snapshots.unstage_activated_up_to(index).await;
            }
        }
    }

    /// Fetches staged files from other members when a log entry refers to one that this member lacks.
    pub(super) async fn fetch_missing_backups(self: Arc<Self>) {
        let mut wanted = self.replica.snapshots.staging().missing.subscribe();
        loop {
            let digest = *wanted.borrow_and_update();
            if let Some(digest) = digest {
                for peer in self.roster.other_members() {
                    let name = peer.member.name.clone();
                    let call = Call::SendStaged { to: self.replica.link.id, digest };
                    let asked = self.replica.link.call(peer, Lane::Snapshot, &call, STAGE_TIMEOUT).await;
                    match asked {
                        Ok(Ok(true)) => break,
                        Ok(Ok(false)) | Err(_) => {}
                        Ok(Err::<bool, Failure>(failure)) => {
                            tracing::warn!(member = name, %failure, "failed to fetch the backup from a member");
                        }
                    }
                }
                tokio::time::sleep(FETCH_RETRY_PAUSE).await;
            } else if wanted.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the current log time. A restore with an earlier one would hide the moments before it from later restores.
    async fn find_log_time(&self, wall_ms: u64) -> Result<u64, Failure> {
        let (applier, batcher) = (&self.replica.link.applier, &self.replica.batcher);
        let term = self.leadership.watch_term().borrow().ok_or(Failure::not_proposed(Why::NoLeader))?;
        let read_clock = || batcher.log_time(term, applier.progress().now_ms, wall_ms);
        if let Some(now_ms) = read_clock() {
            return Ok(now_ms);
        }
        let nothing = Proposal::new(Caller::System, Command::Txn(Txn::default()));
        // The empty transaction only starts the term's clock, so its outcome does not matter.
        drop(batcher.propose(&nothing, CLOCK_TIMEOUT).await);
        read_clock().ok_or(Failure::not_proposed(Why::NoLeader))
    }

    /// On the leader, writes the entry that activates a staged file. Returns the new revision.
    ///
    /// # Errors
    /// If this member does not lead, or an unknown outcome if the entry may have been appended.
    pub async fn propose_restore(
        &self,
        namespace: NamespaceId,
        restore: Restore,
        wall_ms: u64,
    ) -> Result<Revision, Failure> {
        self.replica.ensure_writable()?;
        let proposals = vec![Proposal::new(Caller::System, Command::Restore(restore)).in_namespace(namespace)];
        let proposed_at_ms = self.find_log_time(wall_ms).await?;
        let bytes = Batch { proposed_at_ms, wall_ms, proposals }.encode()?;

        // It bypasses the batcher, so that nothing else is in its entry.
        let write = self.replica.link.raft.client_write(LogBatch { bytes: bytes.into() });
        let unknown = |why| Failure::Unavailable { why, outcome: Outcome::Unknown };
        let written = tokio::time::timeout(STAGE_TIMEOUT, write).await.map_err(|_| unknown(Why::Timeout))?;
        let outcomes = match written {
            Ok(written) => written.data.0,
            Err(RaftError::APIError(openraft::errors::ClientWriteError::ForwardToLeader(_))) => {
                return Err(Failure::not_proposed(Why::NoLeader));
            }
            // The entry may have been appended, and then the next leader may still commit it.
            Err(_) => return Err(unknown(Why::NoLeader)),
        };

        match outcomes.into_iter().next().map(|outcome| outcome.result) {
            Some(Ok(Reply::Restored { revision })) => Ok(revision),
            Some(Err(rejection)) => Err(rejection.into()),
            other => Err(Failure::Fault(format!("a restore was answered with {other:?}"))),
        }
    }
}
