//! Takes and restores backups while the cluster runs.
//!
//! A snapshot is written once to the snapshot directory and streamed from there, so that a slow download pins no state.
//! An uploaded backup is spooled to this member's disk, checked, staged on the members, and activated by the leader.
//! `machine` decides how a restore changes the state.

pub mod consent;
pub mod continuous;
pub mod idle_groups;
pub mod kept_rules;
pub mod policy;

use self::consent::{Accounts, Approval, BackupFacts, Consents, Refusal, TargetFacts};
use self::kept_rules::Rules;
use super::questions::Question;
use super::{Answer, Backups, Context, Service, SnapshotStream, fault_to_failure, mark_outcome_unknown};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_machine::{LeftOut, Stats, View};
use tenure_messages::cluster::KeptRule;
use tenure_model::group::GroupId;
use tenure_model::log::{LeasePolicy, Restore, RestoreKind};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Failure, Fault, NamespaceId, Need, Rejection, Revision, Why, codec};
use tenure_raft::{SavedNamespace, TrialLoad};
use tenure_storage::disk::is_disk_full_fault;
use tenure_storage::snapshot::{RawSnapshot, SnapshotId, SnapshotImport};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long the members may take to switch to the backup once it is staged on all of them.
const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(600);
/// How many chunks are read ahead of a slow client.
const CHUNKS_AHEAD: usize = 4;
/// A namespace's file also holds authors, accounts and tokens, so it may be this many times as large as its quota, and
/// this many bytes more.
const FILE_QUOTA_FACTOR: u64 = 6;
const FILE_EXTRA_BYTES: u64 = 64 << 20;

#[derive(Debug)]
pub(super) struct BackupState {
    /// Only one backup is uploaded at a time.
    upload_permit: Arc<Semaphore>,
    /// Only one image is exported at a time.
    export_permit: Semaphore,
    /// How many snapshots of the whole cluster this member has begun to send.
    whole_snapshots: AtomicU64,
}

impl Default for BackupState {
    fn default() -> Self {
        Self { upload_permit: Arc::new(Semaphore::new(1)), export_permit: Semaphore::new(1), whole_snapshots: 0.into() }
    }
}

/// A backup being uploaded. Dropping it leaves nothing behind.
#[derive(Debug)]
pub struct Upload {
    import: SnapshotImport,
    tasks: TaskSet,
    _alone: OwnedSemaphorePermit,
}

#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    pub consents: Consents,
    /// Whether the backup's leases come back. `None` leaves that to the safe default, `LeasePolicy::KeepData`.
    pub keep_leases: Option<bool>,
    /// Restore only this namespace of a lost group, into group 0.
    pub lost_namespace: Option<String>,
}

#[derive(Debug)]
pub struct Restored {
    pub revision: Revision,
    /// The time of the backup's last write.
    pub backup_ms: u64,
    pub left_out: LeftOut,
    /// The namespaces that got the backup's users and roles.
    pub restored_accounts: Vec<String>,
    /// The guards and schemas that stay, and differ from the backup's.
    pub kept_rules: Vec<KeptRule>,
    /// Voters that did not get the backup. They fetch it when they are back.
    pub missing: Vec<String>,
}

#[derive(Debug)]
pub enum RestoreFailure {
    Refused(Refusal),
    Failed {
        failure: Failure,
        /// The voters that could not take the backup, if that is why the restore failed.
        missing: Vec<String>,
    },
}

impl<T: Into<Failure>> From<T> for RestoreFailure {
    fn from(failure: T) -> Self {
        Self::Failed { failure: failure.into(), missing: Vec::new() }
    }
}

/// What the trial load of a backup has shown.
struct Inspection {
    facts: BackupFacts,
    backup_ms: u64,
    left_out: LeftOut,
    namespaces: Vec<InspectedNamespace>,
    /// Whether a namespace that is in use, or its backup, has keys on leases other than claims.
    has_presence: bool,
    fits: Result<(), Rejection>,
}

struct InspectedNamespace {
    name: String,
    has_accounts: bool,
    rules: Rules,
}

/// Returns the state of the continuous backups of all groups, or `None` if this member has no backup location.
pub async fn read_status(service: &Service) -> Option<continuous::BackupStatus> {
    let (reports, has_groups) = (service.reports(), service.groups().has_others());
    let progress = async { if has_groups { reports.collect_group_progress().await } else { Vec::new() } };
    // A follower has an alarm too, if its location is not the leader's.
    let others = async { tokio::join!(reports.find_backup_alarm(), progress) };
    service.continuous_backup().read_status(others).await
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
        let to_failure =
            |fault| if is_disk_full_fault(&fault) { Rejection::DiskFull.into() } else { fault_to_failure(&fault) };
        Ok(Self { import: written.map_err(to_failure)?, tasks, _alone })
    }
}

impl<'a> Backups<'a> {
    /// Streams a full image of the store, followed by its SHA-256, through a bounded channel.
    pub async fn take_snapshot(self, context: &Context) -> Result<Answer<SnapshotStream>, Failure> {
        self.take_snapshot_of_groups(context, true).await
    }

    /// Without `with_other_groups`, a snapshot of `default` only lists the namespaces that are not in group 0.
    pub async fn take_snapshot_of_groups(
        self,
        context: &Context,
        with_other_groups: bool,
    ) -> Result<Answer<SnapshotStream>, Failure> {
        self.core.read_barrier(context).await?;
        let (tasks, groups) = (self.core.parts().tasks.clone(), self.service.groups());
        let (revision, raw) = if let Some(name) = self.service.namespace() {
            let _turn = self.wait_for_export_turn(context).await?;
            let is_cluster_auth_enabled = self.service.auth().is_enforced_by_cluster();
            let saved = SavedNamespace { name: name.to_string(), is_cluster_auth_enabled };
            self.core.parts().consensus.storage().export_namespace(self.core.namespace.id, &saved).await?
        } else if with_other_groups && groups.has_placed_namespaces() {
            let _turn = self.wait_for_export_turn(context).await?;
            Box::pin(groups.gather_snapshot(context)).await?
        } else {
            self.snapshot_group_0(context).await?
        };
        let only = (!self.core.is_default()).then_some(self.core.namespace.id);
        self.core.parts().consensus.readers().require_current_values(only)?;
        if only.is_none() && (with_other_groups || !groups.has_placed_namespaces()) {
            self.state.whole_snapshots.fetch_add(1, Ordering::Relaxed);
        }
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

    pub fn count_whole_snapshots(self) -> u64 {
        self.state.whole_snapshots.load(Ordering::Relaxed)
    }

    /// Images are written one at a time, because each is a file on this disk until it has been fetched.
    async fn wait_for_export_turn(self, context: &Context) -> Result<impl Sized + 'a, Failure> {
        self.service.disk().ensure_local_space()?;
        let turn = tokio::time::timeout(context.timeout, self.state.export_permit.acquire()).await;
        turn.map_err(|_| Failure::not_proposed(Why::Overloaded))
    }

    async fn snapshot_group_0(self, context: &Context) -> Result<(Revision, RawSnapshot), Failure> {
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
        self.service.disk().ensure_not_low()?;
        let alone = self.state.upload_permit.clone().try_acquire_owned();
        let alone = alone.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
        let (store, tasks) = (self.core.parts().snapshots.clone(), self.core.parts().tasks.clone());
        let import =
            run_blocking(&tasks, move || store.import()).await.map_err(|problem| fault_to_failure(&problem))?;
        Ok(Upload { import, tasks, _alone: alone })
    }

    /// Refuses to go on with an upload if the disk is low, or if no backup within the namespace's limits can be so large. The cluster's root may
    /// restore a namespace from a file of the whole cluster.
    pub fn check_upload_size(self, context: &Context, bytes: u64) -> Result<(), Failure> {
        self.service.disk().ensure_not_low()?;
        let Stats { quota_bytes, used_bytes, .. } = self.core.view().stats();
        let bytes_max = quota_bytes.max(used_bytes).saturating_mul(FILE_QUOTA_FACTOR).saturating_add(FILE_EXTRA_BYTES);
        if bytes <= bytes_max || self.core.table_view().require_access(&context.caller, &Need::Administer).is_ok() {
            return Ok(());
        }
        Err(Rejection::QuotaExceeded { quota_bytes }.into())
    }

    /// Replaces this namespace's data with the backup on all members. In `default`, it replaces that of all namespaces.
    ///
    /// # Errors
    /// `Refused` if a consent is missing. `BadSnapshot` if the backup is incomplete or does not load. A namespace's limits
    /// apply. It also fails if too few voters can take the backup. The outcome is unknown if the leader's answer was lost.
    pub async fn restore(
        self,
        context: &Context,
        upload: Upload,
        RestoreOptions { consents, keep_leases, lost_namespace }: RestoreOptions,
    ) -> Result<Answer<Restored>, RestoreFailure> {
        let lost = self.find_lost_namespace(context, lost_namespace.as_deref()).await?;
        let Upload { import, tasks, _alone } = upload;
        let verified = match run_blocking(&tasks, move || import.verify()).await {
            Ok(verified) => verified,
            Err(problem @ Fault::Corrupt { .. }) => return Err(Rejection::BadSnapshot(problem.to_string()).into()),
            Err(problem) => return Err(fault_to_failure(&problem).into()),
        };
        let consensus = &self.core.parts().consensus;
        let target = lost.map_or(self.core.namespace.id, |(namespace, _)| namespace);
        let namespace = lost_namespace.as_deref().or(self.service.namespace().map(|name| &**name));
        let trial = consensus.restores().load_trial(verified, target).await?;
        self.core.read_barrier(context).await?;
        let keeps_presence = consent::keeps_presence_at(self.core.cluster_view().feature_level());
        let policy = match keep_leases {
            None if keeps_presence => LeasePolicy::KeepData,
            chosen => LeasePolicy::from_keep_flag(chosen.unwrap_or(true)),
        };
        let Inspection { facts, backup_ms, left_out, namespaces, has_presence, fits } =
            self.inspect(&trial, namespace, lost.is_some(), policy);
        self.decide_restore(context, &facts, consents, lost_namespace.as_deref()).await?;
        if has_presence && !keeps_presence && keep_leases.is_none() {
            return Err(RestoreFailure::Refused(Refusal::UpgradeInProgress));
        }
        fits?;

        let staged = consensus.restores().begin(trial, context.timeout).await?;
        let stage_and_activate = async {
            let missing = consensus.restores().stage_on_others(&staged).await?;
            if let Err(failure) = consensus.restores().ensure_enough_staged(&missing) {
                return Err(RestoreFailure::Failed { failure, missing });
            }
            // Check again, because staging may have taken minutes.
            self.find_lost_namespace(context, lost_namespace.as_deref()).await?;
            let approval = self.decide_restore(context, &facts, consents, lost_namespace.as_deref()).await?;
            // The log entry does not name the caller, so apply cannot check the right.
            self.service.auth().require(context, &Need::Administer)?;
            let restored_accounts: Vec<_> = (namespaces.iter())
                .filter(|saved| saved.has_accounts && !approval.keeps_accounts(self.has_been_used(&saved.name)))
                .map(|saved| saved.name.clone())
                .collect();
            let kind = lost.map_or(RestoreKind::Backup, |(_, from)| RestoreKind::Takeover(from));
            let present = Some(approval.present);
            let restore = Restore { digest: staged.digest, leases: policy, kind, present, id: staged.id };
            let activate = Question::Activate { namespace: target, restore };
            let revision = activate.ask_leader(self.core, context.timeout.max(ACTIVATE_TIMEOUT)).await?;
            Ok(Restored { revision, backup_ms, left_out, restored_accounts, kept_rules: Vec::new(), missing })
        };
        let activated = stage_and_activate.await;
        consensus.restores().end(staged).await;
        let mut restored = activated?;
        let revision = restored.revision;
        if lost.is_some() {
            consensus.read_barrier(ACTIVATE_TIMEOUT).await.map_err(mark_outcome_unknown)?;
            return Ok(Answer::new(self.core.header(), restored));
        }
        self.core.wait_for_revision(revision, ACTIVATE_TIMEOUT).await.map_err(mark_outcome_unknown)?;
        for InspectedNamespace { name, rules, .. } in &namespaces {
            let kept = self.view_namespace(name).map(|view| view.list_guards_and_schemas());
            restored.kept_rules.extend(kept.iter().flat_map(|kept| kept_rules::compare(name, rules, kept)));
        }
        if namespace.is_none() {
            self.service.groups().wait_until_rights_applied(context).await?;
        }
        Ok(Answer::new(self.core.header_at(revision), restored))
    }

    async fn find_lost_namespace(
        self,
        context: &Context,
        name: Option<&str>,
    ) -> Result<Option<(NamespaceId, GroupId)>, Failure> {
        let Some(name) = name else { return Ok(None) };
        self.core.read_barrier(context).await?;
        Ok(Some(self.service.groups().find_in_lost_group(name)?))
    }

    /// Compares a backup with the stores that it would replace. `namespace` is the only one of those, if any.
    fn inspect(self, trial: &TrialLoad, namespace: Option<&str>, is_lost: bool, policy: LeasePolicy) -> Inspection {
        let backup = trial.machines();
        let fits = match namespace {
            None => backup.check_replaces_cluster(&self.core.view()),
            // Nobody knows what a lost namespace held, and its limits cannot be raised.
            Some(_) if is_lost => Ok(()),
            Some(name) => backup.check_fits_namespace(name, &self.core.view(), policy),
        };
        let (mut left_out, mut namespaces, mut has_presence) = (LeftOut::default(), Vec::new(), false);
        for (name, saved) in backup.list_restored_stores(namespace) {
            let running = self.view_namespace(&name);
            saved.count_left_out(running.as_ref(), policy, &mut left_out);
            has_presence |= running.is_some_and(|running| {
                !running.is_blank() && (running.has_presence_besides_claims() || saved.has_presence_besides_claims())
            });
            let (has_accounts, rules) = (saved.has_had_accounts(), saved.list_guards_and_schemas());
            namespaces.push(InspectedNamespace { name, has_accounts, rules });
        }
        let (facts, backup_ms) = (BackupFacts::new(trial.meta(), backup), backup.reader().view().time_of_day_ms());
        Inspection { facts, backup_ms, left_out, namespaces, has_presence, fits }
    }

    /// Returns a namespace's state, if it is in this group.
    fn view_namespace(self, name: &str) -> Option<View> {
        let cluster = self.core.cluster_view();
        if name == DEFAULT_NAME {
            return Some(cluster);
        }
        Some(self.core.parts().consensus.readers().get(cluster.find_namespace_id(name)?)?.view())
    }

    /// Whether a namespace is in this group, and has ever had a key or an account.
    fn has_been_used(self, name: &str) -> bool {
        self.view_namespace(name).is_some_and(|view| !view.is_unused())
    }

    /// Decides about a restore by the newest state, after a read barrier.
    async fn decide_restore(
        self,
        context: &Context,
        backup: &BackupFacts,
        consents: Consents,
        lost_namespace: Option<&str>,
    ) -> Result<Approval, RestoreFailure> {
        self.core.read_barrier(context).await?;
        let (view, cluster_id) = (self.core.view(), self.core.header().cluster_id);
        let target = match lost_namespace {
            Some(name) => TargetFacts::for_lost_namespace(cluster_id, name, view.auth_status().0),
            None => TargetFacts {
                cluster_id,
                namespace: self.service.namespace().map(ToString::to_string),
                namespaces: view.namespaces().into_iter().map(|(name, id)| (name.to_string(), id)).collect(),
                has_keys: view.stats().keys > 0,
                accounts: Accounts::new(!view.is_unused(), view.has_users_besides_root()),
                is_auth_enabled: view.auth_status().0,
                is_protected_by_cluster: self.service.auth().is_enforced_by_cluster(),
            },
        };
        let approval = consent::decide(backup, &target, consents).map_err(RestoreFailure::Refused)?;
        if approval.turns_auth_off {
            self.service.auth().ensure_may_turn_off("without_auth")?;
        }
        // Apply would wait for a value that is damaged.
        if target.namespace.is_none() {
            let readers = self.core.parts().consensus.readers().all();
            readers.values().try_for_each(|reader| reader.view().require_kept_values())?;
        } else if lost_namespace.is_none() {
            view.require_kept_values()?;
        }
        Ok(approval)
    }

    pub(super) async fn activate_as_leader(self, namespace: NamespaceId, restore: Restore) -> Result<Bytes, Failure> {
        let parts = self.core.parts();
        let revision = parts.consensus.restores().propose_restore(namespace, restore).await?;
        Ok(codec::encode(&revision)?.into())
    }
}
