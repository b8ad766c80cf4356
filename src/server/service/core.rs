//! What every topic builds on: the parts of one Raft group on this member, one namespace of that group, and the ways to
//! read and to propose.
//!
//! Invariant: a core reads, writes and watches only its own namespace. It must not know any topic.

use super::audit::Audit;
use super::kv::dry_run::DryRun;
use super::leases::lessor::Lessor;
use super::namespaces::member_usage::NamespaceShare;
use super::rules::Purpose;
use super::rules::cache::SchemaCache;
use super::{Answer, Consistency, Context, Header, ReadOptions};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::{Clock, Entropy, TaskSet};
use tenure_machine::{Reader, View};
use tenure_model::group::{GROUP_0, GroupId, GroupTable, ReplicaId};
use tenure_model::log::{Command, Outcome, Proposal, Reply};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Caller, Failure, Idempotency, NamespaceId, Rejection, Revision, Why, to_millis};
use tenure_net::tls::MemberKey;
use tenure_raft::{Consensus, Progress};
use tenure_storage::mutant::PlantedBug;
use tenure_storage::snapshot::SnapshotStore;
use tenure_telemetry::Metrics;
use tenure_watch::{Hub, Hubs};
use tokio_util::sync::CancellationToken;

/// How long a stopping member waits to apply a write that the leader has answered. That normally takes milliseconds.
const APPLY_GRACE: Duration = Duration::from_millis(250);

/// More terms than a group will ever have.
const TERMS_PER_PLACEMENT: u64 = 1_000_000_000;

/// This member's identity, as it appears in answers.
#[derive(Debug, Clone)]
pub struct Member {
    pub cluster_id: u64,
    pub id: u64,
    pub name: Arc<str>,
}

/// The lower layers that `service` uses.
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
    /// This member's key. It signs join tokens.
    pub key: Arc<MemberKey>,
    pub audit: Audit,
}

/// What a replica of a group other than 0 has besides its `Parts`.
#[derive(Debug)]
pub(super) struct GroupReplica {
    pub(super) group: GroupId,
    pub(super) id: ReplicaId,
    /// Group 0.
    pub(super) cluster: Consensus,
}

#[derive(Debug)]
struct Shared {
    parts: Parts,
    member: Member,
    /// `None` in group 0.
    replica: Option<GroupReplica>,
    /// Set in group 0 once this member has run a replica of another group.
    has_other_groups: AtomicBool,
    /// The setting `auto-compact-min-age`. Only group 0 has it.
    compaction_min_age: Mutex<Duration>,
    /// The start time of the last read barrier that `confirm_state` has passed.
    state_confirmed_at: Mutex<Option<Duration>>,
    schema_cache: SchemaCache,
}

#[derive(Debug)]
pub(super) struct Namespace {
    pub(super) id: NamespaceId,
    pub(super) name: Arc<str>,
    pub(super) reader: Reader,
    pub(super) share: Arc<NamespaceShare>,
    /// See `Core::shutdown_token`. Only streams and waits need it.
    pub(super) departure: OnceLock<CancellationToken>,
}

impl Namespace {
    pub(super) fn new(id: NamespaceId, name: &str, reader: Reader, share: Arc<NamespaceShare>) -> Self {
        Self { id, name: name.into(), reader, share, departure: OnceLock::new() }
    }
}

/// One member, as one namespace sees it.
#[derive(Debug)]
pub(super) struct Core {
    shared: Arc<Shared>,
    pub(super) namespace: Namespace,
    /// What the writes of this handle store with their revisions.
    message: Option<Box<str>>,
}

impl Core {
    pub(super) fn new(
        parts: Parts,
        member: Member,
        replica: Option<GroupReplica>,
        namespace: Namespace,
        schema_cache: SchemaCache,
    ) -> Self {
        let shared = Shared {
            parts,
            member,
            replica,
            has_other_groups: false.into(),
            compaction_min_age: Mutex::default(),
            state_confirmed_at: Mutex::default(),
            schema_cache,
        };
        Self { shared: Arc::new(shared), namespace, message: None }
    }

    pub(super) fn with_namespace(&self, namespace: Namespace) -> Self {
        Self { shared: Arc::clone(&self.shared), namespace, message: None }
    }

    pub(super) fn with_message(&self, message: &str) -> Self {
        let Namespace { id, name, reader, share, .. } = &self.namespace;
        let namespace = Namespace::new(*id, name, reader.clone(), Arc::clone(share));
        Self { message: Some(message.into()), ..self.with_namespace(namespace) }
    }

    pub(super) fn parts(&self) -> &Parts {
        &self.shared.parts
    }

    pub(super) fn schema_cache(&self) -> &SchemaCache {
        &self.shared.schema_cache
    }

    pub(super) fn member(&self) -> &Member {
        &self.shared.member
    }

    pub(super) fn is_default(&self) -> bool {
        self.namespace.id == DEFAULT_ID
    }

    pub(super) fn group_id(&self) -> GroupId {
        self.shared.replica.as_ref().map_or(GROUP_0, |replica| replica.group)
    }

    /// This member's node id in the group's Raft.
    pub(super) fn raft_id(&self) -> u64 {
        self.shared.replica.as_ref().map_or(self.member().id, |replica| replica.id)
    }

    /// Returns group 0, which knows the cluster's members.
    pub(super) fn cluster(&self) -> &Consensus {
        self.shared.replica.as_ref().map_or(&self.parts().consensus, |replica| &replica.cluster)
    }

    /// Returns the cluster's accounts, feature level and namespaces as this group knows them. In group 0 that is the
    /// newest state of `default`. Another group has a copy that lists only the roots, and its own namespaces and guests.
    pub(super) fn cluster_view(&self) -> View {
        self.parts().consensus.reader().view()
    }

    /// Returns the newest state of `default`, which has the tables of all namespaces and groups. A read barrier in
    /// another group does not bring it up to date.
    pub(super) fn table_view(&self) -> View {
        self.cluster().reader().view()
    }

    pub(super) fn group_table(&self) -> Arc<GroupTable> {
        Arc::clone(self.table_view().group_table())
    }

    /// Answers a read with what `read` finds in the view.
    pub(super) async fn read<T, E: Into<Failure>>(
        &self,
        context: &Context,
        options: ReadOptions,
        read: impl Fn(&View) -> Result<T, E>,
    ) -> Result<Answer<T>, Failure> {
        let (header, view) = self.read_view(context, options).await?;
        Ok(Answer::new(header, self.read_despite_damage(context, || read(&view).map_err(Into::into)).await?))
    }

    /// Calls `read`, which reads a view. If that meets a damaged value, it waits a little for the repair.
    pub(super) async fn read_despite_damage<T>(
        &self,
        context: &Context,
        read: impl Fn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match read() {
            Err(failure) if failure.is_repair_pending() => {}
            settled => return settled,
        }
        Box::pin(self.parts().consensus.retry_after_repair(context.timeout, read)).await
    }

    /// Returns the newest state applied here. Installing a snapshot replaces it, so each request takes a new view.
    pub(super) fn view(&self) -> View {
        self.namespace.reader.view()
    }

    /// Returns the header that an answer would carry now. Does not wait for a barrier.
    pub(super) fn header(&self) -> Header {
        self.header_at(self.view().revision())
    }

    pub(super) fn header_at(&self, revision: Revision) -> Header {
        self.header_in_placement(revision, self.placement_version())
    }

    fn header_in_placement(&self, revision: Revision, placement_version: u64) -> Header {
        let (term, leader) = self.parts().consensus.leader().term_and_leader();
        let leader_name = if leader == Some(self.raft_id()) {
            Some(Arc::clone(&self.member().name))
        } else {
            self.parts().consensus.leader().name()
        };
        Header {
            cluster_id: self.member().cluster_id,
            member_id: self.member().id,
            member_name: Arc::clone(&self.member().name),
            leader_name,
            term: to_term_in_placement(placement_version, term),
            revision,
            staleness_ms: None,
        }
    }

    pub(super) fn to_client_term(&self, raft_term: u64) -> u64 {
        to_term_in_placement(self.placement_version(), raft_term)
    }

    fn placement_version(&self) -> u64 {
        if self.is_default() { 0 } else { self.view().placement_version() }
    }

    /// Estimates the log's elapsed time, which stands still while nothing is written.
    pub(super) fn estimate_elapsed_ms(&self) -> u64 {
        self.parts().consensus.reads().estimate_elapsed_ms()
    }

    pub(super) fn estimate_time_of_day_ms(&self) -> u64 {
        self.view().time_at(self.estimate_elapsed_ms()).time_of_day_ms
    }

    /// Waits until this member has applied everything that a linearizable read must see.
    pub(super) async fn read_barrier(&self, context: &Context) -> Result<(), Failure> {
        self.parts().consensus.read_barrier_in(self.namespace.id, context.timeout).await?;
        self.wait_until_open(context.timeout).await
    }

    /// Returns the view to answer a read from, and the header that goes with it.
    pub(super) async fn read_view(&self, context: &Context, read: ReadOptions) -> Result<(Header, View), Failure> {
        let staleness_ms = match read.consistency {
            Consistency::Linearizable => {
                self.read_barrier(context).await?;
                self.ensure_exists()?;
                None
            }
            Consistency::Stale { max_staleness } => self.check_staleness(context, max_staleness).await?,
        };
        if let Some(revision) = read.min_revision {
            self.wait_for_revision(revision, context.timeout).await?;
        }
        if read.consistency != Consistency::Linearizable {
            self.ensure_rights_are_usable(context).await?;
        }
        let view = self.view();
        let header = Header { staleness_ms, ..self.header_at(view.revision()) };
        Ok((header, view))
    }

    /// Returns how old this member's state may be. If that exceeds `bound`, the leader has to confirm the state.
    async fn check_staleness(&self, context: &Context, bound: Option<Duration>) -> Result<Option<u64>, Failure> {
        self.parts().consensus.reads().catch_up().await;
        let state = self.parts().consensus.state();
        if !state.recovered {
            // State that clients read here before a restart may not have been reapplied yet.
            return Err(Failure::not_proposed(Why::NotReady));
        }
        self.ensure_not_diverged()?;
        let age = state.millis_since_leader_heard.filter(|_| self.keeps_up());
        match bound {
            Some(bound) if age.is_none_or(|age| age > to_millis(bound)) => match self.read_barrier(context).await {
                Ok(()) => Ok(Some(0)),
                Err(failure) => Err(self.explain_unconfirmed(failure)),
            },
            _ => Ok(age),
        }
    }

    /// Call this before answering without a leader. An intact state holds both the data and the rights of one moment, so
    /// it reveals nothing that the caller could not read then. For any other state, a leader must confirm the rights.
    ///
    /// # Errors
    /// `TooStale` if authentication is on, the state is not intact, and no leader confirms it.
    pub(super) async fn ensure_rights_are_usable(&self, context: &Context) -> Result<(), Failure> {
        if context.caller == Caller::System || !self.view().auth_status().0 {
            return Ok(());
        }
        let consensus = &self.parts().consensus;
        if consensus.state().recovered && self.keeps_up() && consensus.integrity().divergence_status().may_serve() {
            return Ok(());
        }
        self.confirm_state(context).await.map_err(|failure| self.explain_unconfirmed(failure))
    }

    /// A closed store may be older than its group's leader, because another group may be serving the namespace. So may a
    /// store that waits for a damaged value.
    fn keeps_up(&self) -> bool {
        self.is_open() && !self.parts().consensus.repairs().is_apply_blocked()
    }

    /// Call this when a read has waited in vain. A member that was cut off meanwhile cannot say that nothing has changed.
    pub(super) async fn confirm_after_wait(&self, context: &Context, read: ReadOptions) -> Result<(), Failure> {
        if read.consistency == Consistency::Linearizable { Box::pin(self.confirm_state(context)).await } else { Ok(()) }
    }

    /// Passes a read barrier, unless one was passed within the last election timeout.
    pub(super) async fn confirm_state(&self, context: &Context) -> Result<(), Failure> {
        self.confirm_state_within(context, self.parts().consensus.election_max()).await.map(drop)
    }

    /// Passes a read barrier, unless one began at most `age_max` ago. Returns when the barrier began.
    pub(super) async fn confirm_state_within(&self, context: &Context, age_max: Duration) -> Result<Duration, Failure> {
        let (began, confirmed) = (self.parts().clock.monotonic(), &self.shared.state_confirmed_at);
        if let Some(at) = confirmed.lock().filter(|at| began.saturating_sub(*at) <= age_max) {
            return Ok(at);
        }
        self.read_barrier(context).await?;
        let mut confirmed = confirmed.lock();
        *confirmed = (*confirmed).max(Some(began));
        Ok(began)
    }

    /// Returns the error of a stale read whose barrier has failed.
    fn explain_unconfirmed(&self, failure: Failure) -> Failure {
        if self.has_moved() { failure } else { Failure::not_proposed(Why::TooStale) }
    }

    /// Refuses even stale reads if the state is known to be wrong.
    pub(super) fn ensure_not_diverged(&self) -> Result<(), Failure> {
        self.ensure_exists()?;
        match self.parts().consensus.integrity().divergence_status().may_serve() {
            true => Ok(()),
            false => Err(Failure::not_proposed(Why::Diverged)),
        }
    }

    pub(super) async fn wait_for_revision(&self, revision: Revision, within: Duration) -> Result<(), Failure> {
        self.wait_for_revision_until(revision, within, self.shutdown_token().cancelled()).await
    }

    /// Waits for the revision at which a request has just written or renewed. Giving up makes the request's outcome
    /// unknown, so this goes on briefly during a shutdown.
    pub(super) async fn wait_for_own_write(&self, revision: Revision, within: Duration) -> Result<(), Failure> {
        let stopped = async {
            self.shutdown_token().cancelled().await;
            // A move cancels the same token, but the old store then applies nothing more.
            if !self.has_moved() {
                tokio::time::sleep(APPLY_GRACE).await;
            }
        };
        self.wait_for_revision_until(revision, within, stopped).await
    }

    async fn wait_for_revision_until(
        &self,
        revision: Revision,
        within: Duration,
        stopped: impl Future<Output = ()>,
    ) -> Result<(), Failure> {
        let mut applied = self.parts().consensus.reads().watch_applied();
        let is_reached = |progress: &Progress| {
            // An entry is visible in a view a moment before watchers are notified of it.
            let view = self.view();
            revision <= view.revision() && view.applied().is_none_or(|at| progress.covers(at.index))
        };
        if is_reached(&applied.borrow_and_update()) {
            return Ok(());
        }
        let reached = async {
            self.parts().consensus.reads().catch_up().await;
            applied.wait_for(is_reached).await.map(drop)
        };
        tokio::select! {
            waited = tokio::time::timeout(within, reached) => match waited {
                Ok(Ok(())) => Ok(()),
                Ok(Err(_)) => Err(Failure::not_proposed(Why::ShuttingDown)),
                Err(_) => Err(Failure::not_proposed(Why::RevisionNotReached)),
            },
            () = stopped => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }

    pub(super) async fn propose(
        &self,
        context: &Context,
        command: Command,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        let proposal = Proposal {
            caller: context.caller.clone(),
            idempotency: idempotency.filter(|_| !PlantedBug::RequestIdForgotten.is_active()),
            // A dry run uses the namespace's own state. Everything else goes into the group's log.
            namespace: if context.dry_run.is_some() { DEFAULT_ID } else { self.namespace.id },
            check: None,
            message: self.message.as_deref().filter(|_| command.can_carry_message()).map(str::to_owned),
            fences: context.fences.clone(),
            command,
        };
        tenure_machine::validate_envelope(&proposal)?;
        self.validate_command(&proposal.command)?;
        if let Some(dry_run) = &context.dry_run {
            return self.simulate_proposal(context, &proposal, dry_run).await;
        }
        context.ensure_command_auditable(&proposal.command)?;
        let outcome = self.propose_if_valid(context, &proposal).await;
        // This attempt has left no trace, and another one follows.
        if let Ok(Outcome { result: Err(over @ Rejection::ReplyOverLimit(_)), .. }) = &outcome {
            return Err(over.clone().into());
        }
        let revision = |reply: &Reply| reply_revision(reply).unwrap_or_else(|| self.view().revision());
        let is_rejected = outcome.as_ref().is_ok_and(|outcome| outcome.result.is_err());
        if let Some(trail) = context.trail.as_ref().filter(|trail| !(is_rejected && trail.has_ended())) {
            let reply = outcome.as_ref().ok().and_then(|outcome| outcome.result.as_ref().ok());
            let is_replayed = outcome.as_ref().is_ok_and(|outcome| outcome.replayed);
            trail.record_proposal(&proposal.command, reply, reply.map(revision), is_replayed);
        }
        let outcome = outcome?;
        let reply = outcome.result?;
        let revision = revision(&reply);
        // A member that is behind may not know that the namespace has left its group and come back.
        let header = self.header_in_placement(revision, self.placement_version().max(outcome.placement_version));
        Ok(Answer { header, body: reply, replayed: outcome.replayed })
    }

    async fn simulate_proposal(
        &self,
        context: &Context,
        proposal: &Proposal,
        dry_run: &DryRun,
    ) -> Result<Answer<Reply>, Failure> {
        if let Some(trail) = &context.trail {
            trail.record_trial(&proposal.command);
        }
        self.read_barrier(context).await?;
        let view = self.view();
        let (trial, seen) = if self.needs_validation(&view, &proposal.command) {
            let valid = Box::pin(self.simulate_and_validate(context, proposal, Purpose::DryRun)).await?;
            (valid.result, valid.seen)
        } else {
            (view.simulate(proposal, self.estimate_elapsed_ms())?, view.revision())
        };
        if let Err(over @ Rejection::ReplyOverLimit(_)) = &trial.outcome.result {
            return Err(over.clone().into());
        }
        dry_run.record_effects(&trial);
        dry_run.check_total_growth(&trial, &view)?;
        let reply = trial.outcome.result?;
        Ok(Answer { header: self.header_at(seen), body: reply, replayed: trial.outcome.replayed })
    }

    pub(super) fn validate_command(&self, command: &Command) -> Result<(), Rejection> {
        // Most commands are within the default limit, and so need no look at the state.
        tenure_machine::validate_command(command)
            .or_else(|_| tenure_machine::validate_within_limit(command, self.view().txn_ops_max()))
    }

    pub(super) fn watch_hub(&self) -> Result<Hub, Failure> {
        self.ensure_exists()?;
        let Parts { hubs, consensus, .. } = self.parts();
        let hub = hubs.get_or_create(self.namespace.id, consensus.readers());
        hub.map_err(|missing| self.ensure_exists().err().unwrap_or_else(|| missing.into()))
    }

    /// Whether other namespaces compete with this one for the member's budgets.
    pub(super) fn has_other_namespaces(&self) -> bool {
        self.parts().consensus.readers().has_multiple_namespaces()
            || self.shared.has_other_groups.load(Ordering::Relaxed)
    }

    pub(super) fn compaction_min_age(&self) -> &Mutex<Duration> {
        &self.shared.compaction_min_age
    }

    pub(super) fn record_other_group(&self) {
        self.shared.has_other_groups.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_leader(&self) -> bool {
        self.parts().consensus.state().is_leader
    }
}

/// Returns the term that clients see, which rises with each move. The new group's own term may be lower than the old
/// one's, and some clients treat a member whose term has fallen as stale.
fn to_term_in_placement(placement_version: u64, raft_term: u64) -> u64 {
    placement_version.saturating_mul(TERMS_PER_PLACEMENT).saturating_add(raft_term)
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
        | Reply::TableChanged { .. }
        | Reply::Limits
        | Reply::Quota { .. }
        | Reply::ValueLimit { .. }
        | Reply::LeasesCheckpointed { .. } => None,
    }
}
