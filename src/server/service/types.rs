//! The request and reply types of `service`, besides the model's own.

use super::audit::{self, Trail};
use super::kv::dry_run::DryRun;
use super::observe::certificates::Certificates;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
pub use tenure_model::HistoryPage;
use tenure_model::log::Command;
use tenure_model::{Caller, Failure, Fault, Fence, KeyRange, KeyValue, Outcome, Revision, RevisionEvents};

pub use tenure_messages::cluster::{ClusterInfo, ClusterMember, HashReply, MemberRole, MemberStanding};
pub use tenure_watch::Kinds;

/// The caller, timeout and options that accompany every operation.
#[derive(Debug, Clone)]
pub struct Context {
    pub caller: Caller,
    /// The server-side deadline, from now.
    pub timeout: Duration,
    /// Claims that must be held when a write is applied. Otherwise the write does nothing.
    pub fences: Vec<Fence>,
    /// The request's audit trail, if the audit log or an observer is active.
    pub trail: Option<Arc<Trail>>,
    /// If set, nothing is proposed, and the effects that the writes would have are recorded here.
    pub dry_run: Option<Arc<DryRun>>,
}

impl Context {
    #[must_use]
    pub fn new(caller: Caller, timeout: Duration) -> Self {
        Self { caller, timeout, fences: Vec::new(), trail: None, dry_run: None }
    }

    /// Records a read of these keys in the audit trail.
    pub(super) fn audit_read(&self, range: &KeyRange) {
        if let Some(trail) = &self.trail {
            trail.record_read(range);
        }
    }

    /// Records the user that a request is about in the audit trail.
    pub(super) fn audit_target_user(&self, name: &str) {
        if let Some(trail) = &self.trail {
            trail.record_target("users", name);
        }
    }

    /// Records a member that is about to be changed, and checks that the change can be audited.
    ///
    /// # Errors
    /// The same as for `ensure_auditable`.
    pub(super) fn audit_member_change(&self, name: &str) -> Result<(), Failure> {
        if let Some(trail) = &self.trail {
            trail.add_member_target(name);
        }
        self.ensure_auditable()
    }

    /// Like `ensure_auditable`, for a command. Renewals and reads change nothing, so they always pass.
    pub(super) fn ensure_command_auditable(&self, command: &Command) -> Result<(), Failure> {
        if self.trail.is_some() && audit::is_mutating(command) { self.ensure_auditable() } else { Ok(()) }
    }

    /// Checks that a change can be audited.
    ///
    /// # Errors
    /// `Unaudited`: the audit log is strict and cannot be written.
    pub(super) fn ensure_auditable(&self) -> Result<(), Failure> {
        self.trail.as_ref().map_or(Ok(()), |trail| trail.ensure_auditable())
    }

    /// Returns a context for work done for the same caller after the response has begun.
    #[must_use]
    pub fn for_follow_up(&self, timeout: Duration) -> Self {
        Self { trail: self.trail.clone(), ..Self::new(self.caller.clone(), timeout) }
    }

    /// Returns a context for work that the member does on its own.
    #[must_use]
    pub fn system(timeout: Duration) -> Self {
        Self::new(Caller::System, timeout)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Consistency {
    #[default]
    Linearizable,
    /// Reads this member's applied state. If that is older than the bound, the leader has to confirm it first.
    Stale { max_staleness: Option<Duration> },
}

#[derive(Debug, Clone, Copy, Default)]
pub struct ReadOptions {
    pub consistency: Consistency,
    /// Wait, within the timeout, until this member has applied this revision.
    pub min_revision: Option<Revision>,
}

/// The member that answered, and the state that the answer reflects.
#[derive(Debug, Clone)]
pub struct Header {
    pub cluster_id: u64,
    pub member_id: u64,
    pub member_name: Arc<str>,
    pub leader_name: Option<Arc<str>>,
    pub term: u64,
    /// The store's revision that the answer reflects.
    pub revision: Revision,
    /// For stale reads: how long ago this member last knew that it was up to date.
    pub staleness_ms: Option<u64>,
}

#[derive(Debug, Clone)]
pub struct Answer<T> {
    pub header: Header,
    pub body: T,
    /// This is the stored answer of an earlier request with the same idempotency key.
    pub replayed: bool,
}

impl<T> Answer<T> {
    /// An answer that is not a replay.
    pub(super) fn new(header: Header, body: T) -> Self {
        Self { header, body, replayed: false }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompactTarget {
    Revision(Revision),
    KeepRevisions(i64),
    KeepAge(Duration),
}

#[derive(Debug, Clone)]
pub struct WaitOp {
    pub key: Bytes,
    pub known: Option<Revision>,
    pub wait: Duration,
}

/// The ranges and options of a watch.
#[derive(Debug, Clone)]
pub struct WatchRequest {
    /// 1 to `limits::WATCH_TARGETS_MAX` ranges, which may overlap.
    pub targets: Vec<KeyRange>,
    pub start: WatchStart,
    /// First lists the state of all targets at one revision, unless `start` names a revision to resume from.
    pub initial: bool,
    /// What to do if the stream's next events have been compacted.
    pub on_compacted: OnCompacted,
    pub kinds: Kinds,
    /// Includes the state before each event, unless it has been compacted.
    pub prev: bool,
    /// Omits the values of listed entries. Events always include theirs.
    pub keys_only: bool,
    /// The interval of progress notifications.
    pub progress_every: Option<Duration>,
    /// Wait, within the timeout, until this member has applied this revision.
    pub min_revision: Option<Revision>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchStart {
    Now,
    /// Starts after this revision, for a client that knows the state at it. Refused if it has been compacted.
    After(Revision),
    /// Starts with the events of this revision. Those of the compacted revision itself are still available.
    At(Revision),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnCompacted {
    Fail,
    /// Sends a reset and the whole state again, and continues from there.
    Resync,
}

/// One message of a watch stream.
#[derive(Debug, Clone)]
pub enum WatchStep {
    /// A part of the state at one revision, in key order.
    Listed(Vec<KeyValue>),
    /// The state at this revision is complete. Changes to it follow.
    Synced(Revision),
    /// Whole revisions, in order; never empty.
    Changes(Vec<Change>),
    /// Everything up to this revision has been sent.
    Progress(Revision),
    /// The client must discard what it has received. The state at this revision follows, up to `Synced`.
    Reset(Revision),
    /// The stream has failed and ends here. At shutdown it ends with `None` instead.
    Failed(Failure),
}

/// The events of one revision.
#[derive(Debug, Clone)]
pub struct Change {
    pub events: RevisionEvents,
    /// The state before each event, if it was requested, exists and has not been compacted.
    pub previous: Vec<Option<KeyValue>>,
}

/// The bytes of a snapshot, with its revision and length.
#[derive(Debug)]
pub struct SnapshotStream {
    pub revision: Revision,
    pub length: u64,
    pub chunks: tokio::sync::mpsc::Receiver<Result<Bytes, tenure_model::Fault>>,
}

#[derive(Debug, Clone)]
pub struct Check {
    pub name: &'static str,
    /// The outcome. `Err` describes the problem.
    pub result: Result<(), String>,
    /// Whether the member cannot serve if this check fails. Other checks are only reported.
    pub vital: bool,
}

/// The free and total bytes of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// The bytes available to an unprivileged writer.
    pub free: u64,
    pub total: u64,
}

#[derive(Debug, Clone)]
pub struct Status {
    pub name: Arc<str>,
    pub id: u64,
    pub cluster_id: u64,
    pub leader: Option<Arc<str>>,
    pub is_leader: bool,
    pub learner: bool,
    pub term: u64,
    pub raft_index: u64,
    pub applied_index: u64,
    pub revision: Revision,
    pub compacted_revision: Revision,
    /// The space on the data directory's disk, once it has been measured.
    pub disk_space: Option<DiskSpace>,
    /// Bytes of the data directory's files.
    pub db_bytes: u64,
    /// Logical bytes of live and retained data, as the quota counts them.
    pub db_bytes_in_use: u64,
    pub quota_bytes: u64,
    /// The feature level of the replicated state, which all members support.
    pub feature_level: u32,
    /// The highest feature level that this member supports.
    pub feature_level_max: u32,
    pub keys: u64,
    pub leases: u64,
    pub watchers: u64,
    pub uptime_ms: u64,
    pub alarms: Vec<&'static str>,
    /// Voters that cannot be reached, while there is no quorum.
    pub missing: Vec<String>,
    /// Why the last snapshot could not be written.
    pub snapshot_failure: Option<String>,
    /// The committed log entry that this member cannot get past, with the reason.
    pub apply_stall: Option<String>,
    pub certificates: Certificates,
}

/// A member as recorded in the membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownMember {
    pub id: u64,
    pub name: String,
    pub role: MemberRole,
    pub peer_url: String,
    pub client_url: String,
}

/// A member to be added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewMember {
    /// A random id chosen by the caller. It must never have been used before.
    pub id: u64,
    pub name: String,
    pub peer_url: String,
    pub client_url: String,
    /// Promotes the member as soon as it has caught up. Otherwise it stays a learner until it is promoted explicitly.
    pub to_vote: bool,
}

/// Changes to a member. `None` keeps the current value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberPatch {
    pub name: Option<String>,
    pub peer_url: Option<String>,
    pub client_url: Option<String>,
}

/// Reports a fault of this member to the caller.
pub(super) fn fault_to_failure(fault: &Fault) -> Failure {
    fault.clone().into()
}

/// Marks a failure that came after a write, so that the caller is not told that nothing happened.
pub fn mark_outcome_unknown(failure: Failure) -> Failure {
    match failure {
        Failure::Unavailable { why, .. } => Failure::Unavailable { why, outcome: Outcome::Unknown },
        other => other,
    }
}
