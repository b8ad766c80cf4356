//! Replaces the state of a running cluster with a backup.
//!
//! The restore is announced in the log. Its file is then staged under its digest on the members that answer, and each
//! loads it as a trial. Then one log entry that names the digest activates it: a member continues with the backup's
//! state when it applies that entry. A member that lacks the file at that point asks the others for it and waits.
//!
//! Invariant: a backup is activated only if a majority of the voters has loaded it and none has rejected it.
//! `staged_files` decides how long its file stays.

mod adoption;
mod staged_files;

use crate::handle::leadership::Leadership;
use crate::handle::reads::Reads;
use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::link::send_snapshot;
use crate::proposals::batcher::Log as _;
use crate::protocol::message::{Call, Meta, Purpose};
use crate::protocol::transport::{Lane, Peer};
use crate::protocol::types::{LogBatch, MemberId};
use crate::snapshots::staging::FETCH_RETRY_PAUSE;
use crate::snapshots::stored::SnapshotHandle;
use crate::state::restored::{Digest, RestoreTarget, Restored};
use futures_util::future::join_all;
use openraft::Snapshot;
use openraft::errors::RaftError;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::{Machines, levels};
use tenure_model::group::GroupCommand;
use tenure_model::group::restores::{OpenRestore, RestoreId};
use tenure_model::log::{Batch, Command, Proposal, Reply, Restore};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Caller, Failure, Fault, LogTime, NamespaceId, Outcome, Rejection, Revision, Why};
use tenure_storage::snapshot::{SnapshotMeta, VerifiedImport};

/// The time limit for sending a backup to a member, and for verifying and loading it there.
const STAGE_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a trial-loaded state is kept if it is not activated. Its file stays after that.
const PREPARED_STATE_TTL: Duration = Duration::from_secs(120);

/// A member that does not answer in this time is not sent the backup.
const REACHABILITY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the entry that ends a restore may take. It is proposed again if it fails.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// A backup that is loaded next to the current state, and not staged yet. Dropping it leaves nothing behind.
pub struct TrialLoad {
    import: VerifiedImport,
    loaded: Restored,
    namespace: NamespaceId,
}

impl TrialLoad {
    pub fn meta(&self) -> &SnapshotMeta {
        &self.import.summary().meta
    }

    pub fn machines(&self) -> &Machines {
        &self.loaded.machine
    }
}

/// A restore that this member runs, and whose file it has staged. If it is dropped before `Restores::end`, the restore
/// ends within a second.
#[derive(Debug)]
pub struct Staged {
    /// `None` below the feature level at which restores are announced.
    pub id: Option<RestoreId>,
    pub digest: [u8; 32],
    file_bytes: u64,
    /// The namespace that it replaces. A backup for the default namespace replaces all of them.
    namespace: NamespaceId,
    _running: Arc<()>,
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
    replica: Arc<Replica>,
    roster: Arc<Roster>,
    leadership: Arc<Leadership>,
    reads: Arc<Reads>,
    /// Each restore that this member runs has a clone.
    running: Arc<()>,
}

impl Restores {
    pub(super) fn new(
        replica: Arc<Replica>,
        roster: Arc<Roster>,
        leadership: Arc<Leadership>,
        reads: Arc<Reads>,
    ) -> Self {
        Self { replica, roster, leadership, reads, running: Arc::default() }
    }

    /// Loads a backup that is to replace `namespace`.
    ///
    /// # Errors
    /// If it does not load, or lacks that namespace.
    pub async fn load_trial(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<TrialLoad, Failure> {
        let trial = self.load_import(import, namespace).await?;
        if let Some(name) = self.replica.link.applier.default_reader().view().name_of_namespace(namespace) {
            let (machines, is_own) = (trial.machines(), trial.meta().cluster_id == self.replica.options.cluster_id);
            if is_own { machines.require_own_namespace(&name) } else { machines.require_namespace(&name) }?;
        }
        Ok(trial)
    }

    /// Announces a restore in the log, and stages its file on this member.
    ///
    /// # Errors
    /// If either fails. No data has changed then.
    pub async fn begin(&self, trial: TrialLoad, timeout: Duration) -> Result<Staged, Failure> {
        let (digest, file_bytes) = (trial.import.summary().digest, trial.import.summary().file_bytes);
        let running = Arc::clone(&self.running);
        let mut id = None;
        if self.replica.link.applier.feature_level() >= levels::ANNOUNCED_RESTORES {
            let restore = OpenRestore { owner: self.replica.link.id, digest };
            id = Some(self.propose_table_change(GroupCommand::BeginRestore(restore), timeout).await?);
        }
        let staged = Staged { id, digest, file_bytes, namespace: trial.namespace, _running: running };
        self.stage_trial(trial).await?;
        Ok(staged)
    }

    /// Ends a restore, whether or not it was activated. An activation that is still on its way is then refused.
    pub async fn end(&self, staged: Staged) {
        self.replica.link.applier.discard_prepared_backup(&staged.digest);
        if let Some(id) = staged.id {
            // `end_abandoned_restores` makes up for a failure.
            drop(self.propose_table_change(GroupCommand::EndRestore { id }, END_TIMEOUT).await);
        }
    }

    /// Ends the restores that nobody runs: this member's after a failure or a restart, and those of removed members.
    async fn end_abandoned_restores(&self) {
        let table = Arc::clone(self.replica.link.applier.default_reader().view().group_table());
        for (&id, &OpenRestore { owner, .. }) in &table.restores.open {
            let is_abandoned = if owner == self.replica.link.id {
                Arc::strong_count(&self.running) == 1
            } else {
                self.replica.link.is_leader() && self.roster.get(owner).is_none()
            };
            if is_abandoned {
                drop(self.propose_table_change(GroupCommand::EndRestore { id }, END_TIMEOUT).await);
            }
        }
    }

    async fn propose_table_change(&self, command: GroupCommand, timeout: Duration) -> Result<RestoreId, Failure> {
        self.replica.ensure_writable()?;
        let proposal = Proposal::new(Caller::System, Command::Group(command));
        match self.replica.batcher.propose(&proposal, timeout).await.map(|outcome| outcome.result) {
            Ok(Ok(Reply::TableChanged { id })) => Ok(id),
            Ok(Ok(other)) => Err(Failure::Fault(format!("a change of open restores was answered with {other:?}"))),
            Ok(Err(rejection)) => Err(rejection.into()),
            // Even if the entry commits, it changes no data.
            Err(Failure::Unavailable { why, .. }) => Err(Failure::not_proposed(why)),
            Err(failure) => Err(failure),
        }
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

    /// Loads and stages a file that another member has sent, for a restore or a move.
    pub(super) async fn receive_file(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<(), Failure> {
        self.stage_trial(self.load_import(import, namespace).await?).await
    }

    async fn load_import(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<TrialLoad, Failure> {
        let (snapshots, applier) = (self.replica.snapshots.clone(), self.replica.link.applier.clone());
        let load = move || {
            let loaded = snapshots.load_backup(import.read()?, namespace, &applier)?;
            Ok(TrialLoad { import, loaded, namespace })
        };
        self.replica.snapshots.run_blocking(load).await.map_err(map_load_fault)
    }

    /// Keeps the file, and has the loaded state ready for its entry. Apply loads the file again if another state has taken
    /// that place meanwhile.
    async fn stage_trial(&self, TrialLoad { import, loaded, namespace }: TrialLoad) -> Result<(), Failure> {
        let (digest, applier) = (import.summary().digest, self.replica.link.applier.clone());
        self.replica.snapshots.stage_file(import).await?;
        applier.set_prepared_backup(RestoreTarget { namespace, digest }, loaded);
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

    /// Returns the current times. A restore with earlier ones would hide the moments before it from later restores.
    async fn find_log_time(&self) -> Result<LogTime, Failure> {
        let (link, timekeeper) = (&*self.replica.link, &self.replica.batcher.timekeeper);
        let term = self.leadership.watch_term().borrow().ok_or(Failure::not_proposed(Why::NoLeader))?;
        let is_ready = timekeeper.prepare(link, term).await;
        is_ready.then(|| timekeeper.read(link.applied_time())).ok_or(Failure::not_proposed(Why::NoLeader))
    }

    /// On the leader, writes the entry that activates a staged file. Returns the new revision.
    ///
    /// # Errors
    /// If this member does not lead, or an unknown outcome if the entry may have been appended.
    pub async fn propose_restore(&self, namespace: NamespaceId, restore: Restore) -> Result<Revision, Failure> {
        self.replica.ensure_writable()?;
        let proposals = vec![Proposal::new(Caller::System, Command::Restore(restore)).in_namespace(namespace)];
        let LogTime { elapsed_ms, time_of_day_ms: proposed_at_ms } = self.find_log_time().await?;
        let bytes = Batch { proposed_at_ms, elapsed_ms, proposals }.encode()?;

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
