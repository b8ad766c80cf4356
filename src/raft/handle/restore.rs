//! A backup put in the place of a running cluster's state.
//!
//! Its file is staged on the members that answer, and loaded there for trial, under its digest; then one log entry that
//! names the digest activates it: each member, as it applies that entry, goes on with the backup's state.
//! A member that applies the entry without having the file asks the others for it, and waits. Invariants:
//! a backup is activated only if a majority of the voters has loaded it and none has rejected it; a staged file stays
//! until its entry is purged here and applied by every member.

use crate::machine::{FEATURE_LEVEL_0_3, LeasePolicy, Machines};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{
    Batch, Caller, Command, Failure, Fault, NamespaceId, Outcome, Proposal, Rejection, Reply, Revision, Why, codec,
};
use crate::raft::handle::consensus::Consensus;
use crate::raft::link::offer;
use crate::raft::protocol::message::{Call, Meta, Purpose};
use crate::raft::protocol::transport::{Lane, Peer};
use crate::raft::protocol::types::{LogBatch, MemberId};
use crate::raft::snapshots::seed::find_restores;
use crate::raft::snapshots::staging::ASK_PAUSE;
use crate::raft::snapshots::stored::Stored;
use crate::raft::state::restored::Digest;
use crate::storage::snapshot::{RawSnapshot, VerifiedImport};
use futures_util::future::join_all;
use openraft::errors::RaftError;
use std::time::Duration;

/// A backup is sent to a member, checked and loaded there in this time.
const STAGE: Duration = Duration::from_secs(600);
/// A state that was loaded for trial and not activated in this time is dropped; its file stays.
const PREPARED: Duration = Duration::from_secs(120);

/// A member that does not answer in this time is not sent the backup.
const REACH: Duration = Duration::from_secs(5);
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// A backup that is staged here.
#[derive(Debug, Clone, Copy)]
pub struct Staged {
    pub digest: [u8; 32],
    pub file_bytes: u64,
    /// Whether authentication is on in it.
    pub auth_enabled: bool,
    /// Whose place it is to take; all of them go with the default one.
    pub namespace: NamespaceId,
}

fn bad(fault: Fault) -> Failure {
    match fault {
        Fault::Corrupt { .. } => Rejection::BadSnapshot(fault.to_string()).into(),
        Fault::Invariant(why) => Rejection::BadSnapshot(why).into(),
        fault @ Fault::Io { .. } => fault.into(),
    }
}

fn purpose_of(namespace: NamespaceId) -> Purpose {
    if namespace == DEFAULT_ID { Purpose::Stage } else { Purpose::StageIn(namespace) }
}

impl Consensus {
    /// The state of one namespace as a file of its own, and the revision that it has there.
    ///
    /// # Errors
    /// `NamespaceNotFound`; a fault of the disk.
    pub async fn image_of(&self, namespace: NamespaceId) -> Result<(Revision, RawSnapshot), Failure> {
        let written = self.snapshots().write_apart(&self.link().applier, namespace).await?;
        written.ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()).into())
    }

    /// Stages a backup on this member, where it is loaded for trial.
    ///
    /// # Errors
    /// If it does not load.
    pub async fn stage(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<Staged, Failure> {
        self.stage_and_inspect(import, namespace, |_| ()).await.map(|(staged, ())| staged)
    }

    /// As `stage`, and lets `inspect` look at the loaded backup.
    pub(crate) async fn stage_and_inspect<T>(
        &self,
        import: VerifiedImport,
        namespace: NamespaceId,
        inspect: impl FnOnce(&Machines) -> T,
    ) -> Result<(Staged, T), Failure> {
        let (digest, file_bytes) = (import.summary().digest, import.summary().file_bytes);
        self.stage_here(import, namespace).await?;
        let prepared = self.link().applier.prepared.lock();
        let loaded = prepared.as_ref().filter(|(prepared, _)| *prepared == (namespace, digest));
        // If not, one that was staged by another member just now has taken its place.
        let (_, restored) = loaded.ok_or(Failure::not_proposed(Why::Overloaded))?;
        let machines = &restored.machine;
        if let Some(name) = self.reader().view().name_of_namespace(namespace) {
            machines.has_for(&name)?;
        }
        let auth_enabled = machines.reader().view().auth().0;
        Ok((Staged { digest, file_bytes, auth_enabled, namespace }, inspect(machines)))
    }

    /// Stages it on all the others, too; on each it is loaded for trial.
    ///
    /// # Errors
    /// If a member rejects it, or too few voters can take it.
    pub async fn stage_elsewhere(&self, staged: &Staged) -> Result<(), Failure> {
        self.ensure_staged_enough(&self.stage_where_possible(staged).await?)
    }

    /// Stages it on the other members, and returns the names of the voters that could not take it.
    pub(crate) async fn stage_where_possible(&self, staged: &Staged) -> Result<Vec<String>, Failure> {
        let (voters, answering) = (&self.voters(), &self.about_members(REACH).await);
        let others = self.members().into_iter().filter(|(id, _)| *id != self.link().id);
        let sent = others.map(|(id, member)| async move {
            let (name, file) = (member.name.clone(), (staged.digest, staged.file_bytes));
            let sent = match answering.contains_key(&id) {
                true => self.send_staged_to(Peer { id, member }, file, purpose_of(staged.namespace)).await,
                false => Err(Failure::not_proposed(Why::Timeout)),
            };
            match sent {
                Ok(()) => None,
                Err(Failure::Rejected(rejection)) => Some(Err(rejection.into())),
                Err(failure) => {
                    tracing::warn!(member = name, %failure, "the backup could not be staged");
                    voters.contains(&id).then_some(Ok(name))
                }
            }
        });
        join_all(sent).await.into_iter().flatten().collect()
    }

    /// A majority is enough, unless a member may run 0.2.0: that release can hang if it restarts without the file.
    pub(crate) fn ensure_staged_enough(&self, missing_voters: &[String]) -> Result<(), Failure> {
        let can_catch_up = self.reader().view().feature_level() >= FEATURE_LEVEL_0_3;
        let spare = if can_catch_up { self.voters().len().saturating_sub(1) / 2 } else { 0 };
        if missing_voters.len() > spare { Err(Failure::not_proposed(Why::NotStaged)) } else { Ok(()) }
    }

    /// Gives up what was staged here and is not to be activated.
    pub async fn unstage(&self, digest: [u8; 32]) {
        self.link().applier.forget_prepared(&digest);
        self.unstage_unless_logged(move |staged| *staged == digest).await;
    }

    /// Removes staged files, but none that the log names: a restart, or a member that was away, needs those.
    async fn unstage_unless_logged(&self, unwanted: impl Fn(&Digest) -> bool + Send + 'static) {
        let log = self.link().log.clone();
        // Reading fails if the log is purged meanwhile. The files then stay until the next restore.
        if let Ok(logged) = self.snapshots().blocking(move || find_restores(&log)).await {
            self.snapshots().unstage_where(move |staged| unwanted(staged) && !logged.contains(staged)).await;
        }
    }

    pub(super) async fn stage_here(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<(), Failure> {
        let (snapshots, applier) = (self.snapshots().clone(), self.link().applier.clone());
        let digest = import.summary().digest;
        if self.have_all_applied(self.state().purged).await {
            self.unstage_unless_logged(move |staged| *staged != digest).await;
        }
        snapshots.blocking(move || import.stage()).await?;
        match snapshots.prepare(&applier, (namespace, digest)).await {
            Ok(_) => {}
            Err(fault) => {
                snapshots.unstage_where(move |staged| *staged == digest).await;
                return Err(bad(fault));
            }
        }
        self.tasks().spawn_until_stop("staged backup", async move {
            tokio::time::sleep(PREPARED).await;
            applier.forget_prepared(&digest);
        });
        Ok(())
    }

    async fn send_staged_to(
        &self,
        peer: Peer,
        (digest, bytes): (Digest, u64),
        purpose: Purpose,
    ) -> Result<(), Failure> {
        let stored = Stored::Staged { digest, bytes, snapshots: self.snapshots().clone() };
        let what = (Meta::default(), stored);
        let sent = offer::send::<Result<(), Failure>>(&*self.link().transport, peer, purpose, what, STAGE);
        match tokio::time::timeout(STAGE, sent).await {
            Ok(Ok(staged)) => staged,
            Ok(Err(error)) => Err(Failure::Fault(error.to_string())),
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }

    /// Sends a staged backup to a member that lacks it.
    pub(super) async fn send_staged(&self, to: MemberId, digest: Digest) -> Result<bool, Failure> {
        let store = self.snapshots().store().clone();
        let raw = self.snapshots().blocking(move || store.raw_staged(&digest)).await?;
        let (Some(raw), Some(member)) = (raw, self.member(to)) else { return Ok(false) };
        let file = (digest, raw.length());
        self.send_staged_to(Peer { id: to, member }, file, Purpose::Stage).await.map(|()| true)
    }

    async fn have_all_applied(&self, index: Option<u64>) -> bool {
        if index.is_none() {
            return true;
        }
        let about = self.about_members(SWEEP_EVERY).await;
        self.members().keys().all(|id| about.get(id).is_some_and(|about| about.applied >= index))
    }

    /// Removes the files of past restores. A member that has logged a restore but lacks its file cannot be helped by a
    /// snapshot, so the file stays until every member has applied the entry.
    pub(super) async fn sweep_staged(self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let oldest = self.snapshots().staging().activated.lock().values().min().copied();
            if let Some(index) = oldest
                && oldest <= self.state().purged
                && self.have_all_applied(oldest).await
            {
                self.snapshots().unstage(index).await;
            }
        }
    }

    /// Asks the others for files that an entry names and that are not here. Until Raft ends.
    pub(super) async fn fetch_staged(self) {
        let mut wanted = self.snapshots().staging().wanted.subscribe();
        loop {
            let digest = *wanted.borrow_and_update();
            if let Some(digest) = digest {
                let own = self.link().id;
                let members = self.members().into_iter().filter(|(id, _)| *id != own);
                for (id, member) in members {
                    let name = member.name.clone();
                    let call = Call::SendStaged { to: own, digest };
                    let asked = self.link().call(Peer { id, member }, Lane::Snapshot, &call, STAGE).await;
                    match asked {
                        Ok(Ok(true)) => break,
                        Ok(Ok(false)) | Err(_) => {}
                        Ok(Err::<bool, Failure>(failure)) => {
                            tracing::warn!(member = name, %failure, "a restored backup is not here yet");
                        }
                    }
                }
                tokio::time::sleep(ASK_PAUSE).await;
            } else if wanted.changed().await.is_err() {
                return;
            }
        }
    }

    /// Puts a staged backup in the place of the state, on all members; gives the new revision. For the leader.
    ///
    /// # Errors
    /// If this member does not lead; unknown if it is not known whether it was done.
    pub async fn activate(&self, digest: [u8; 32], namespace: NamespaceId, wall_ms: u64) -> Result<Revision, Failure> {
        self.activate_with(LeasePolicy::Drop, digest, namespace, wall_ms).await
    }

    pub(crate) async fn activate_with(
        &self,
        policy: LeasePolicy,
        digest: Digest,
        namespace: NamespaceId,
        wall_ms: u64,
    ) -> Result<Revision, Failure> {
        self.ensure_writable()?;
        let propose = |command| Proposal { caller: Caller::System, idempotency: None, command };
        let mut proposals = vec![propose(Command::Restore { digest }.within(namespace))];
        if policy == LeasePolicy::Keep {
            proposals.push(propose(LeasePolicy::KEEP_COMMAND));
        }
        let (leading, applied_ms) = (*self.leading().borrow(), self.link().applier.progress().now_ms);
        let proposed_at_ms = leading.map_or(applied_ms, |term| self.batcher().log_time(term, applied_ms, wall_ms));
        let bytes = codec::encode(&Batch { proposed_at_ms, wall_ms, proposals })?;
        // By itself, not through the batcher: nothing else is in its entry.
        let write = self.raft().client_write(LogBatch { bytes: bytes.into() });
        let unknown = |why| Failure::Unavailable { why, outcome: Outcome::Unknown };
        let written = tokio::time::timeout(STAGE, write).await.map_err(|_| unknown(Why::Timeout))?;
        let outcomes = match written {
            Ok(written) => written.data.0,
            Err(RaftError::APIError(openraft::errors::ClientWriteError::ForwardToLeader(_))) => {
                return Err(Failure::not_proposed(Why::NoLeader));
            }
            Err(_) => return Err(unknown(Why::NoLeader)),
        };
        match outcomes.into_iter().next().map(|outcome| outcome.result) {
            Some(Ok(Reply::Restored { revision })) => Ok(revision),
            Some(Err(rejection)) => Err(rejection.into()),
            other => Err(Failure::Fault(format!("a restore was answered with {other:?}"))),
        }
    }
}
