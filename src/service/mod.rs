//! The command core (rank 4): the meaning of every operation, for any client. REST and etcd are
//! translators onto it; it is designed for an ideal client and shaped by neither.
//!
//! It validates, admits by bytes, authorises early (apply decides), proposes with a deadline, and
//! reads behind a barrier. Invariants: every write carries a `Caller` and a deadline; every failure
//! says whether the write may have happened. It must not know HTTP, JSON field names or protobuf.

mod admission;
pub mod audit;
pub mod auth;
mod certificates;
pub mod claims;
mod cluster;
pub mod compactor;
pub(crate) mod disk_room;
mod invitations;
pub mod leader;
mod leases;
pub mod lessor;
mod namespace_ports;
mod namespaces;
mod past;
mod queue_orders;
mod queues;
mod ratelimits;
mod reads;
mod renewals;
mod replacement;
pub mod replicated;
mod restore;
mod shares;
mod snapshot;
#[cfg(test)]
mod tests;
pub mod top;
mod trial;
pub mod types;
mod validate;
mod watch;
mod watchers;

pub(crate) use crate::machine::{Coverage, Demand, Holdings, NarrowRight};
pub use crate::machine::{KeyInfo, UserInfo};
pub use crate::watch::{Slow, Watched};
pub use admission::Admission;
pub use auth::{Admits, AuthStatus, KeyHolder, Password, RoleInfo, Shown, Token, Verdict};
pub use certificates::{CERTIFICATE, CertificateEnd, Certificates};
pub use invitations::Invitation;
pub use leases::{KeyTtl, LeaseGrant, LeaseList, LeasePage, LeaseState};
pub use lessor::Lessor;
pub use namespaces::{NamespaceInfo, NamespaceSettings, NamespaceUsage};
pub use past::{Point, RevertOp, RevertPlan, RevertReply};
pub use queues::{QueueEntry, QueueObserver, QueueRequest};
pub use ratelimits::RateState;
pub use restore::Upload;
pub(crate) use restore::{RestoreFailure, RestoreOptions};
pub use top::{PrefixSize, Top};
pub use trial::{DryRun, KeyChange, Tried, TriedKey};
pub use types::*;
pub use watch::{WatchGroup, WatchStream};
pub use watchers::Watchers;

use crate::env::{Clock, Entropy, TaskSet};
use crate::machine::View;
use crate::model::{Command, Failure, Fault, Idempotency, Op, Outcome, Proposal, Reply, Revision, Txn, Why, limits};
use crate::net::tls::MemberKey;
use crate::raft::{Consensus, Standing};
use crate::storage::mutant::{self, Mutant};
use crate::storage::snapshot::SnapshotStore;
use crate::telemetry::Metrics;
use crate::watch::Hubs;
use admission::Budget;
use audit::Audit;
use namespaces::Space;
use parking_lot::Mutex;
use shares::{Share, Shares};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// The newest feature level that this release knows: the cluster's rises to it once all members do.
pub const FEATURE_LEVEL_MAX: u32 = crate::machine::FEATURE_LEVEL_MAX;

/// The alarm of a member that serves, but whose log grows: it cannot write a snapshot.
pub const SNAPSHOT_FAILED: &str = "snapshot-failed";

/// The alarm of a member whose log's disk does not answer.
pub const SLOW_DISK: &str = "slow-disk";

/// The alarm of a cluster whose backups do not go on.
pub const BACKUP: &str = "backup-behind";
/// The alarm of a cluster in one of whose namespaces something was found broken: it is only read.
pub const NAMESPACE_STOPPED: &str = "namespace-stopped";
/// The alarm of a cluster that has found a second one made from the same restore.
pub(crate) const SPLIT_RESTORE: &str = "split-restore";
/// The alarm of a member whose disk is nearly full, while enough others have room.
pub(crate) const DISK_LOW: &str = "disk-low";
/// The alarm of a store that runs where another cluster expects one of its members.
pub(crate) const WRONG_CLUSTER: &str = "wrong-cluster";

/// Who this member is, as answers tell it.
#[derive(Debug, Clone)]
pub struct Member {
    pub cluster_id: u64,
    pub id: u64,
    pub name: Arc<str>,
}

#[derive(Debug, Clone)]
pub struct Options {
    pub member: Member,
    pub admission_bytes: u64,
    /// How long a token counts after its last use.
    pub token_ttl: Duration,
    pub signed: auth::Signed,
}

/// What `service` stands on.
#[derive(Debug)]
pub struct Parts {
    pub consensus: Consensus,
    pub snapshots: SnapshotStore,
    pub hubs: Hubs,
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn Entropy>,
    pub lessor: Arc<Lessor>,
    pub tasks: TaskSet,
    pub metrics: Metrics,
    /// This member's, for what it says to future ones.
    pub key: Arc<MemberKey>,
    pub audit: Audit,
}

/// A cheap handle on one member's command core, as one namespace sees it.
#[derive(Debug, Clone)]
pub struct Service {
    inner: Arc<Inner>,
    /// `None`: the default one.
    space: Option<Arc<Space>>,
}

#[derive(Debug)]
struct Inner {
    parts: Parts,
    member: Member,
    admission: Arc<Budget>,
    auth: auth::Auth,
    /// What watch streams have handed over and their readers have not taken.
    watch_buffers: Arc<Budget>,
    /// The default namespace's, and those of others.
    share: Share,
    shares: Shares,
    /// One backup is taken in at a time.
    restoring: Arc<Semaphore>,
    /// One namespace's backup is written at a time.
    imaging: Arc<Semaphore>,
    renewals: renewals::Renewals,
    started: Duration,
    disk_low: AtomicBool,
    room_reports: disk_room::Reports,
    namespace_ports: namespace_ports::Ports,
    /// Another cluster expects one of its members at this address.
    is_misplaced: AtomicBool,
    /// Why this member serves no data any more.
    out_of_service: OnceLock<String>,
    backup_trouble: Mutex<Option<String>>,
    is_split: AtomicBool,
    /// Voters that cannot be reached, while there is no quorum.
    missing: Mutex<Vec<String>>,
    disk_bytes: AtomicU64,
    disk_space: Mutex<Option<DiskSpace>>,
    /// By port.
    certificates: Mutex<BTreeMap<&'static str, Certificates>>,
    sums: top::Sums,
}

/// A handle that does not keep the service.
#[derive(Debug)]
struct Weak(std::sync::Weak<Inner>);

impl Weak {
    fn upgrade(&self) -> Option<Service> {
        self.0.upgrade().map(|inner| Service { inner, space: None })
    }
}

impl Service {
    #[must_use]
    pub fn new(parts: Parts, options: Options) -> Self {
        let started = parts.clock.monotonic();
        let auth = auth::Auth::new(&parts, options.token_ttl, options.signed);
        let inner = Inner {
            auth,
            parts,
            member: options.member,
            admission: Arc::new(Budget::new(options.admission_bytes)),
            watch_buffers: Arc::new(Budget::new(limits::WATCH_BUFFERED_BYTES_MAX)),
            share: Share::default(),
            shares: Shares::default(),
            restoring: Arc::new(Semaphore::new(1)),
            imaging: Arc::new(Semaphore::new(1)),
            renewals: renewals::Renewals::default(),
            started,
            disk_low: AtomicBool::new(false),
            room_reports: disk_room::Reports::default(),
            namespace_ports: namespace_ports::Ports::default(),
            is_misplaced: AtomicBool::new(false),
            out_of_service: OnceLock::new(),
            backup_trouble: Mutex::new(None),
            is_split: AtomicBool::new(false),
            missing: Mutex::default(),
            disk_bytes: AtomicU64::new(0),
            disk_space: Mutex::default(),
            certificates: Mutex::default(),
            sums: top::Sums::default(),
        };
        let service = Self { inner: Arc::new(inner), space: None };
        service.answer_as_leader();
        service
    }

    /// Does not keep the service: for what is registered below it.
    fn downgrade(&self) -> Weak {
        Weak(Arc::downgrade(&self.inner))
    }

    /// Changes the budget of `admit`; what is in flight stays.
    pub fn set_admission(&self, bytes: u64) {
        self.inner.admission.resize(bytes);
    }

    /// Proposes a transaction (a single put, delete, add… is one of one operation).
    pub async fn txn(
        &self,
        context: &Context,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        if validate::grows(&txn) {
            self.ensure_disk_room()?;
        }
        // What is remembered, tried out, or bound to a claim is decided where it is applied.
        let may_be_read = idempotency.is_none() && context.fences.is_empty() && context.dry_run.is_none();
        let command = Command::Txn(txn);
        if may_be_read && let Some(answer) = self.read_txn(context, &command).await? {
            return Ok(answer);
        }
        self.propose(context, command, idempotency).await
    }

    /// One operation, unconditionally: `txn` with only that one in `success`.
    pub async fn operation(
        &self,
        context: &Context,
        op: Op,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        self.txn(context, Txn { success: vec![op], ..Txn::default() }, idempotency).await
    }

    pub async fn compact(&self, context: &Context, target: CompactTarget) -> Result<Answer<Revision>, Failure> {
        let view = self.newest();
        let (current, compacted) = (view.revision(), view.compacted_revision());
        let revision = match target {
            CompactTarget::Revision(revision) => revision,
            CompactTarget::KeepRevisions(keep) => current.saturating_sub(keep),
            CompactTarget::KeepAge(age) => {
                view.surely_reached(view.now_ms().saturating_sub(millis(age))).unwrap_or(compacted)
            }
        };
        // Keeping more than there is asks for nothing; only an explicit revision can be wrong.
        if revision <= compacted && !matches!(target, CompactTarget::Revision(_)) {
            view.allows(&context.caller, &Command::Compact { revision })?;
            return Ok(self.answer(self.header_at(current), compacted, false));
        }
        let answer = self.propose(context, Command::Compact { revision }, None).await?;
        match answer.body {
            Reply::Compact { compacted_revision, .. } => Ok(self.answer(answer.header, compacted_revision, false)),
            other => Err(Failure::Fault(format!("a compaction was answered with {other:?}"))),
        }
    }

    async fn propose(
        &self,
        context: &Context,
        command: Command,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        let command = match context.fences.is_empty() {
            true => command,
            false => Command::Fenced { fences: context.fences.clone(), command: Box::new(command) },
        };
        // A dry run is of the namespace's own state, and everything else of the log that all share.
        let command = if context.dry_run.is_some() { command } else { command.within(self.namespace_id()) };
        crate::machine::validate(&command)?;
        let idempotency = idempotency.filter(|_| !mutant::is_active(Mutant::RequestIdForgotten));
        let proposal = Proposal { caller: context.caller.clone(), idempotency, command };
        if let Some(dry_run) = &context.dry_run {
            return self.try_out(context, &proposal, dry_run).await;
        }
        context.may_propose(&proposal.command)?;
        let outcome = self.inner.parts.consensus.propose(&proposal, context.timeout).await;
        let revision = |reply: &Reply| reply_revision(reply).unwrap_or_else(|| self.newest().revision());
        if let Some(trail) = &context.trail {
            let reply = outcome.as_ref().ok().and_then(|outcome| outcome.result.as_ref().ok());
            trail.proposed(&proposal.command, reply.map(|reply| (reply, revision(reply))));
        }
        let outcome = outcome?;
        let reply = outcome.result?;
        let revision = revision(&reply);
        Ok(self.answer(self.header_at(revision), reply, outcome.replayed))
    }

    /// Where doors tell who did what.
    #[must_use]
    pub fn audit(&self) -> &Audit {
        &self.inner.parts.audit
    }

    /// The header an answer would carry now, without any barrier.
    #[must_use]
    pub fn header(&self) -> Header {
        self.header_at(self.newest().revision())
    }

    /// The cluster, this member and the term: what of a header costs next to nothing.
    #[must_use]
    pub fn origin(&self) -> (u64, u64, u64) {
        let (term, _) = self.inner.parts.consensus.leadership();
        (self.inner.member.cluster_id, self.inner.member.id, term)
    }

    fn header_at(&self, revision: Revision) -> Header {
        let (term, leader) = self.inner.parts.consensus.leadership();
        let leader_name = if leader == Some(self.inner.member.id) {
            Some(Arc::clone(&self.inner.member.name))
        } else {
            self.inner.parts.consensus.leader_name()
        };
        Header {
            cluster_id: self.inner.member.cluster_id,
            member_id: self.inner.member.id,
            member_name: Arc::clone(&self.inner.member.name),
            leader_name,
            term,
            revision,
            staleness_ms: None,
        }
    }

    #[expect(clippy::unused_self, reason = "reads as a method beside the others")]
    fn answer<T>(&self, header: Header, body: T, replayed: bool) -> Answer<T> {
        Answer { header, body, replayed }
    }

    /// This member's facts, without any barrier.
    #[must_use]
    pub fn status(&self) -> Status {
        let parts = &self.inner.parts;
        let (state, view) = (parts.consensus.state(), self.newest());
        let stats = view.stats();
        Status {
            name: Arc::clone(&self.inner.member.name),
            id: self.inner.member.id,
            cluster_id: self.inner.member.cluster_id,
            leader: state.leader.and(self.header().leader_name),
            is_leader: state.is_followed(),
            learner: state.is_learner,
            term: state.term,
            raft_index: state.last_log.unwrap_or_default(),
            applied_index: state.applied.unwrap_or_default(),
            revision: view.revision(),
            compacted_revision: view.compacted_revision(),
            disk_space: *self.inner.disk_space.lock(),
            db_bytes: self.inner.disk_bytes.load(Ordering::Relaxed),
            db_bytes_in_use: stats.used_bytes,
            quota_bytes: stats.quota_bytes,
            feature_level: view.feature_level(),
            keys: stats.keys,
            leases: stats.leases,
            watchers: u64::try_from(self.open_watches()).unwrap_or(u64::MAX),
            uptime_ms: millis(parts.clock.monotonic().saturating_sub(self.inner.started)),
            alarms: self.alarms(),
            snapshot_failure: parts.consensus.snapshot_failure(),
            missing: self.missing(),
            certificates: self.certificates(),
        }
    }

    /// Brings the metrics up to date that say what the store holds; for each scrape.
    pub fn note_sizes(&self) {
        let (view, metrics) = (self.newest(), &self.inner.parts.metrics);
        let stats = view.stats();
        let gauge = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        metrics.revision.set(view.revision());
        metrics.compacted_revision.set(view.compacted_revision());
        metrics.keys.set(gauge(stats.keys));
        metrics.logical_bytes.set(gauge(stats.used_bytes));
    }

    /// The default namespace's are all that this member has.
    fn open_watches(&self) -> usize {
        let hubs = &self.inner.parts.hubs;
        if self.space.is_some() { hubs.streams_of(self.namespace_id()) } else { hubs.streams() }
    }

    fn alarms(&self) -> Vec<&'static str> {
        let mut alarms = Vec::new();
        if self.inner.is_misplaced.load(Ordering::Relaxed) || self.why_out_of_service().is_some() {
            alarms.push(WRONG_CLUSTER);
        }
        if self.inner.is_split.load(Ordering::Relaxed) {
            alarms.push(SPLIT_RESTORE);
        }
        if self.newest().stats().is_full || self.ensure_disk_room().is_err() {
            alarms.push("storage-full");
        } else if self.is_disk_low() {
            alarms.push(DISK_LOW);
        }
        if self.inner.parts.consensus.standing() != Standing::Sound {
            alarms.push("corrupt");
        }
        if self.inner.parts.consensus.disk_stalled().is_some() {
            alarms.push(SLOW_DISK);
        }
        if self.inner.parts.consensus.snapshot_failure().is_some() {
            alarms.push(SNAPSHOT_FAILED);
        }
        if self.certificate_trouble().is_some() {
            alarms.push(CERTIFICATE);
        }
        if self.inner.backup_trouble.lock().is_some() {
            alarms.push(BACKUP);
        }
        let is_stopped = if self.space.is_some() { self.newest().is_stopped() } else { self.is_any_stopped() };
        if is_stopped {
            alarms.push(NAMESPACE_STOPPED);
        }
        alarms
    }

    /// Told while there is no quorum, and when there is one again: who is missing.
    pub fn note_missing(&self, names: Vec<String>) {
        *self.inner.missing.lock() = names;
    }

    /// The voters without whom there is no quorum; none if there is one, or nobody knows yet.
    #[must_use]
    pub fn missing(&self) -> Vec<String> {
        self.inner.missing.lock().clone()
    }

    pub(crate) fn set_wrong_cluster_alarm(&self, is_on: bool) {
        self.inner.is_misplaced.store(is_on, Ordering::Relaxed);
    }

    /// Has the APIs refuse all requests for data until this process ends.
    pub(crate) fn take_out_of_service(&self, why: String) {
        self.inner.out_of_service.get_or_init(|| why);
    }

    pub(crate) fn why_out_of_service(&self) -> Option<&str> {
        self.inner.out_of_service.get().map(String::as_str)
    }

    pub(crate) fn set_split_alarm(&self, is_split: bool) {
        self.inner.is_split.store(is_split, Ordering::Relaxed);
    }

    /// Told by who looks after the backups: what is wrong with them.
    pub fn note_backup(&self, trouble: Option<String>) {
        let mut known = self.inner.backup_trouble.lock();
        if known.is_some() && trouble.is_none() {
            tracing::info!("the backup is up to date again");
        }
        *known = trouble;
    }

    /// Told by the disk watch: whether growth is to be refused, what room there is, and what the data directory holds.
    pub fn note_disk(&self, low: bool, space: DiskSpace, used_bytes: u64) {
        *self.inner.disk_space.lock() = Some(space);
        let was = self.inner.disk_low.swap(low, Ordering::Relaxed);
        self.inner.disk_bytes.store(used_bytes, Ordering::Relaxed);
        self.inner.parts.consensus.note_db_bytes(used_bytes);
        if low && !was {
            tracing::warn!(
                "the disk is nearly full: writes that grow the store are refused unless a majority of the voters has room"
            );
        } else if was && !low {
            tracing::info!("the disk has room again");
        }
    }

    /// The checks behind `/readyz` and `/health`, in a fixed order.
    pub async fn readiness(&self, timeout: Duration) -> Vec<Check> {
        let state = self.inner.parts.consensus.state();
        let leader = state.leader.map(|_| ()).ok_or_else(|| "no leader is known".to_owned());
        // A probe does not wait for a restarted member to find its leader.
        let context = Context::system(if state.recovered { timeout } else { Duration::ZERO });
        let barrier = self.barrier(&context).await.map_err(|failure| failure.to_string());
        let disk = match self.inner.parts.consensus.disk_stalled() {
            Some(stalled) => Err(format!("a write to the log has been outstanding for {} ms", millis(stalled))),
            None => Ok(()),
        };
        let running = if self.stopping().is_cancelled() { Err("shutting down".to_owned()) } else { Ok(()) };
        let vital = |name, result| Check { name, result, vital: true };
        let snapshot = self.inner.parts.consensus.snapshot_failure().map_or(Ok(()), Err);
        vec![
            vital("running", running),
            vital("leader", leader),
            vital("linearizable-read", barrier),
            vital("disk", disk),
            vital("no-corrupt-alarm", corrupt(self.inner.parts.consensus.standing())),
            // It serves as before, and its log is whole.
            Check { name: "snapshot", result: snapshot, vital: false },
            Check { name: "certificate", result: self.certificate_trouble().map_or(Ok(()), Err), vital: false },
            Check {
                name: "backup",
                result: self.inner.backup_trouble.lock().clone().map_or(Ok(()), Err),
                vital: false,
            },
        ]
    }

    /// What is applied here now. A snapshot install replaces the machine, so each request asks anew.
    fn newest(&self) -> View {
        match &self.space {
            None => self.inner.parts.consensus.reader().view(),
            Some(space) => space.reader.view(),
        }
    }

    /// The oldest revision whose state can still be read here.
    #[must_use]
    pub fn compacted_revision(&self) -> Revision {
        self.newest().compacted_revision()
    }

    /// Cancelled when shutdown begins: streams and waits end on it.
    #[must_use]
    pub fn stopping(&self) -> &CancellationToken {
        self.inner.parts.tasks.stopping()
    }

    /// Confirms that what this member has applied is what a linearizable read would see.
    pub async fn confirm(&self, context: &Context) -> Result<(), Failure> {
        self.barrier(context).await
    }

    /// Who leads, as far as this member knows.
    #[must_use]
    pub fn leader_id(&self) -> Option<u64> {
        self.inner.parts.consensus.state().leader
    }

    async fn barrier(&self, context: &Context) -> Result<(), Failure> {
        let consensus = &self.inner.parts.consensus;
        consensus.read_barrier(context.timeout).await?;
        consensus.back(self.namespace_id(), context.timeout).await
    }
}

fn reply_revision(reply: &Reply) -> Option<Revision> {
    match reply {
        Reply::Txn(txn) => Some(txn.revision),
        Reply::Compact { revision, .. }
        | Reply::LeaseGranted { revision, .. }
        | Reply::LeaseRevoked { revision, .. }
        | Reply::LeasesExpired { revision, .. }
        | Reply::LeaseRenewed { revision, .. }
        | Reply::Ttl { revision, .. }
        | Reply::Restored { revision }
        | Reply::Auth { revision, .. }
        | Reply::Reverted { revision, .. }
        | Reply::Outcome { revision, .. } => Some(*revision),
        Reply::FeatureLevel { .. }
        | Reply::Namespace { .. }
        | Reply::Limits
        | Reply::Quota { .. }
        | Reply::ValueLimit { .. }
        | Reply::LeasesCheckpointed { .. } => None,
    }
}

fn corrupt(standing: Standing) -> Result<(), String> {
    let why = match standing {
        Standing::Sound => return Ok(()),
        Standing::Undecided => "members have different states, and none has a majority: writes are refused",
        Standing::Outvoted => "this member's state is not the majority's: it is being rebuilt from a peer's",
        Standing::Rebuilt => "this member's state was rebuilt and is not confirmed yet",
    };
    Err(why.to_owned())
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A read that failed: a rejection is the caller's, anything else a fault of this member.
fn fault(fault: &Fault) -> Failure {
    Failure::Fault(fault.to_string())
}

/// A wait that ended with nothing done.
fn timed_out(why: Why) -> Failure {
    Failure::Unavailable { why, outcome: Outcome::NotProposed }
}

/// A wait that ended after a write was done: whoever asked does not learn what became of it.
fn unknown_since(failure: Failure) -> Failure {
    match failure {
        Failure::Unavailable { why, .. } => Failure::Unavailable { why, outcome: Outcome::Unknown },
        other => other,
    }
}
