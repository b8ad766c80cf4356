//! The lessor's only task. It wakes at the earliest deadline, expires due leases, and logs checkpoints.
//!
//! Invariants: before an expiry is proposed, leadership is confirmed by a round that began after the deadlines passed,
//! so a member that was stalled rechecks first; a proposal carries the term, and each lease's generation from a view
//! whose changes the lessor has all seen, so apply skips leases that were restarted; proposals go one at a time per
//! namespace and have a bounded size, so a storm of expiries blocks nothing else.

use super::checkpoints::CheckpointPlan;
use super::core::{Deadlines, DueLease};
use super::mass_expiry::{Burst, WINDOW};
use super::{CHUNK_LEASES, DeadlinesByNamespace, Lessor, LessorReply, count_leases};
use crate::audit::Audit;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_machine::View;
use tenure_model::log::{Command, Outcome, Proposal, Reply};
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{
    Caller, Failure, LeaseId, LeaseRemaining, LeaseStart, NamespaceId, Outcome as Fate, Rejection, Why, limits,
};
use tenure_raft::Consensus;
use tenure_storage::mutant::PlantedBug;
use tenure_telemetry::Metrics;

/// How long a proposal or a leadership check may take before it is retried.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// The number of namespaces that are processed concurrently.
const CONCURRENT_NAMESPACES: usize = 64;
/// How long to sleep when there are no leases.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);

/// Runs until stopped.
pub async fn run(lessor: Arc<Lessor>, consensus: Consensus, metrics: Metrics, audit: Audit) {
    let mut leading = consensus.leader().watch_term();
    let driver = Driver { lessor, consensus, metrics, audit };
    loop {
        let Some(term) = *leading.borrow_and_update() else {
            driver.lessor.step_down();
            if leading.changed().await.is_err() {
                return;
            }
            continue;
        };
        tokio::select! {
            () = driver.run_as_leader(term) => {}
            changed = leading.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

struct Driver {
    lessor: Arc<Lessor>,
    consensus: Consensus,
    metrics: Metrics,
    audit: Audit,
}

impl Driver {
    /// Tracks and expires leases for one term. Never returns.
    async fn run_as_leader(&self, term: u64) {
        let leases = loop {
            self.lessor.begin_loading();
            let cores = self.load_all_deadlines();
            let leases = count_leases(&cores);
            tracing::debug!(term, leases, "loaded lease deadlines");
            if self.lessor.finish_loading(term, cores) {
                break leases;
            }
            tokio::task::yield_now().await;
        };
        let mut plan = CheckpointPlan::new(self.now(), self.consensus.leader().last_term_length(), leases);
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            self.sleep_until_next_deadline(plan.next_sweep).await;
            let ended = match self.expire_due_leases(term).await {
                Ok(()) if self.now() >= plan.next_sweep => {
                    plan.begin_sweep(self.now());
                    self.checkpoint_leases(term, &plan).await
                }
                ended => ended,
            };
            match ended {
                Ok(()) => backoff.reset(),
                Err(failure) => {
                    tracing::debug!(%failure, "failed to expire or checkpoint leases, will retry");
                    tokio::time::sleep(backoff.next_pause()).await;
                }
            }
        }
    }

    fn load_all_deadlines(&self) -> DeadlinesByNamespace {
        let readers = self.consensus.readers();
        // The leases of a closed store all start again when it opens.
        let open_view = |id| Some(readers.get(id)?.view()).filter(|view| !view.is_closed());
        let gather = |id| Some((id, self.lessor.load_deadlines(&open_view(id)?)));
        let has_leases = |(id, core): &(NamespaceId, Deadlines)| *id == DEFAULT_ID || core.len() > 0;
        readers.ids().into_iter().filter_map(gather).filter(has_leases).collect()
    }

    fn now(&self) -> Duration {
        self.lessor.clock.monotonic()
    }

    async fn sleep_until_next_deadline(&self, sweep_at: Duration) {
        loop {
            let now = self.now();
            let next = self.lessor.next_deadline_ms().map_or(now + IDLE_SLEEP, Duration::from_millis).min(sweep_at);
            let Some(left) = next.checked_sub(now).filter(|left| !left.is_zero()) else { return };
            tokio::select! {
                () = tokio::time::sleep(left) => {}
                () = self.lessor.wake.notified() => {}
            }
        }
    }

    /// Confirms leadership, and returns a view whose changes the lessor has all seen. `None` if the namespace was
    /// deleted. Afterwards, the deadlines make up for any time in which nobody could renew.
    async fn take_confirmed_view(&self, namespace: NamespaceId) -> Result<Option<View>, Failure> {
        if !PlantedBug::FormerLeaderExpires.is_active() {
            self.consensus.reads().confirm_leadership(ATTEMPT_TIMEOUT).await?;
        }
        let Some(reader) = self.consensus.readers().get(namespace) else { return Ok(None) };
        let view = reader.view();
        let index = view.applied().map_or(0, |at| at.index);
        let mut applied = self.consensus.reads().watch_applied();
        match tokio::time::timeout(ATTEMPT_TIMEOUT, applied.wait_for(|applied| applied.covers(index))).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => return Err(Failure::not_proposed(Why::ShuttingDown)),
            Err(_) => return Err(Failure::not_proposed(Why::Timeout)),
        }
        self.consensus.reads().wait_for_namespace(namespace, ATTEMPT_TIMEOUT).await?;
        self.lessor.extend_after_outage(namespace, &view, self.consensus.leader().check_outages());
        Ok(Some(view))
    }

    async fn expire_due_leases(&self, term: u64) -> Result<(), Failure> {
        loop {
            let due = self.lessor.list_namespaces_with_due_leases(CONCURRENT_NAMESPACES);
            if due.is_empty() {
                return Ok(());
            }
            let ended = join_all(due.into_iter().map(|namespace| self.expire_due_in_namespace(term, namespace))).await;
            ended.into_iter().collect::<Result<(), Failure>>()?;
        }
    }

    async fn expire_due_in_namespace(&self, term: u64, namespace: NamespaceId) -> Result<(), Failure> {
        let Some(view) = self.take_confirmed_view(namespace).await? else { return Ok(()) };
        let mut due = self.lessor.take_due(term, namespace, limits::LEASE_BATCH_MAX);
        // Leases beyond the key limit become due again immediately.
        let later = due.split_off(count_leases_within_key_limit(&view, &due));
        self.lessor.finish_expiry(namespace, &later);
        if due.is_empty() { Ok(()) } else { self.propose_expiry(term, namespace, &view, &due).await }
    }

    /// Proposes the expiry of these leases. A proposal that may be in the log can still take effect until a later one
    /// is answered. Until then the leases must not be renewed, even if this task is cancelled because leadership was
    /// lost.
    async fn propose_expiry(
        &self,
        term: u64,
        namespace: NamespaceId,
        view: &View,
        due: &[DueLease],
    ) -> Result<(), Failure> {
        let leases: Vec<LeaseStart> = due.iter().filter_map(|due| find_lease_generation(view, due.id)).collect();
        let command = Command::LeaseExpire { term, leases };
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        let mut in_log = false;
        loop {
            match self.propose(namespace, command.clone()).await {
                Ok(outcome) => {
                    self.lessor.finish_expiry(namespace, due);
                    self.record_expiry_metrics(&outcome, due);
                    self.warn_of_mass_expiry(namespace, view, due);
                    if self.audit.is_on() {
                        self.audit_expired_leases(namespace, view, due);
                    }
                    return Ok(());
                }
                Err(failure @ Failure::Unavailable { outcome: Fate::NotProposed, .. }) if !in_log => {
                    self.lessor.finish_expiry(namespace, due);
                    return Err(failure);
                }
                Err(failure) => {
                    in_log = true;
                    tracing::debug!(%failure, "the outcome of a lease expiry is unknown, will retry");
                    tokio::time::sleep(backoff.next_pause()).await;
                }
            }
        }
    }

    fn record_expiry_metrics(&self, outcome: &Outcome, due: &[DueLease]) {
        let Ok(Reply::LeasesExpired { leases, .. }) = outcome.result else { return };
        self.metrics.leases_expired.inc_by(leases);
        let now = self.now();
        for due in due {
            let late = now.saturating_sub(Duration::from_millis(due.deadline_ms));
            self.metrics.lease_lateness.observe(late.as_secs_f64());
        }
    }

    fn warn_of_mass_expiry(&self, namespace: NamespaceId, before: &View, due: &[DueLease]) {
        // A key whose TTL nobody has renewed is meant to expire.
        let is_plain_ttl = |id| before.lease(id).is_none_or(|lease| lease.implicit && lease.label.is_none());
        let held = due.iter().filter(|due| due.was_renewed || !is_plain_ttl(due.id)).count() as u64;
        if held == 0 {
            return;
        }
        let burst = self.lessor.mass_expiries.lock().record(namespace, held, before.stats().leases, self.now());
        if let Some(Burst { expired, leases_before, .. }) = burst {
            let name = self.consensus.reader().view().name_of_namespace(namespace);
            tracing::warn!(
                namespace = name.as_deref().unwrap_or(DEFAULT_NAME),
                "many leases have expired at once: so far {expired} of {leases_before}, within {} s. Check whether \
                 their holders can reach the cluster and log in",
                WINDOW.as_secs()
            );
        }
    }

    /// Writes audit lines for the leases that have ended since `before`, with their keys.
    fn audit_expired_leases(&self, namespace: NamespaceId, before: &View, due: &[DueLease]) {
        let Some(reader) = self.consensus.readers().get(namespace) else { return };
        let now = reader.view();
        let name = self.consensus.reader().view().name_of_namespace(namespace);
        for id in due.iter().map(|due| due.id).filter(|id| before.lease(*id).is_some() && now.lease(*id).is_none()) {
            let keys = before.lease_keys(&Caller::System, id, usize::MAX);
            self.audit.log_lease_expiry(name.as_ref(), id, before.lease_owner(id), keys, now.revision());
        }
    }

    async fn checkpoint_leases(&self, term: u64, plan: &CheckpointPlan) -> Result<(), Failure> {
        // Run them concurrently, so that they share the rounds that confirm leadership.
        for together in self.lessor.list_namespaces().chunks(CONCURRENT_NAMESPACES) {
            let swept =
                join_all(together.iter().map(|namespace| self.checkpoint_namespace(term, *namespace, plan))).await;
            swept.into_iter().collect::<Result<(), Failure>>()?;
        }
        Ok(())
    }

    async fn checkpoint_namespace(
        &self,
        term: u64,
        namespace: NamespaceId,
        plan: &CheckpointPlan,
    ) -> Result<(), Failure> {
        let mut from: LeaseId = 0;
        loop {
            let Some(view) = self.take_confirmed_view(namespace).await? else { return Ok(()) };
            let chunk = view.leases(from, CHUNK_LEASES.min(limits::LEASE_BATCH_MAX));
            let Some(next) = chunk.last().and_then(|last| last.id.checked_add(1)) else { return Ok(()) };
            from = next;
            let told = self.lessor.with_deadlines(namespace, |core, now| {
                let checkpoints = chunk.iter().filter_map(|lease| {
                    let remaining_ms = plan.checkpoint_lease(core, lease, now)?;
                    let start = LeaseStart { id: lease.id, generation: lease.generation };
                    Some(LeaseRemaining { start, remaining_ms })
                });
                checkpoints.collect::<Vec<_>>()
            });
            let LessorReply::Known(leases) = told else { return Ok(()) };
            if !leases.is_empty() {
                self.propose(namespace, Command::LeaseCheckpoint { term, leases }).await?;
            }
        }
    }

    /// Proposes a command. `StaleTerm` means that another member leads, which the watch on the term will report.
    async fn propose(&self, namespace: NamespaceId, command: Command) -> Result<Outcome, Failure> {
        let proposal = Proposal::new(Caller::System, command).in_namespace(namespace);
        let outcome = self.consensus.submit(&proposal, ATTEMPT_TIMEOUT).await?;
        match outcome.result {
            Err(Rejection::StaleTerm { .. }) => Err(Failure::not_proposed(Why::NoLeader)),
            _ => Ok(outcome),
        }
    }
}

fn find_lease_generation(view: &View, id: LeaseId) -> Option<LeaseStart> {
    view.lease(id).map(|lease| LeaseStart { id, generation: lease.generation })
}

/// Returns how many of the first leases fit the limit on keys per batch, and at least one.
fn count_leases_within_key_limit(view: &View, due: &[DueLease]) -> usize {
    let mut left = limits::LEASE_BATCH_KEYS_MAX;
    for (count, due) in due.iter().enumerate() {
        let keys = view.count_attached_keys(due.id, left + 1);
        if keys > left {
            return count.max(1);
        }
        left -= keys;
    }
    due.len()
}
