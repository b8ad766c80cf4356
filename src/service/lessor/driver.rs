//! The lessor's only task. It wakes at the earliest deadline, expires due leases, and checkpoints long ones.
//!
//! Invariants: before an expiry is proposed, leadership is confirmed by a round that began after the deadlines passed,
//! so a member that was stalled rechecks first; a proposal carries the term, and each lease's generation from a view
//! whose changes the lessor has all seen, so apply skips leases that were restarted; proposals go one at a time per
//! namespace and have a bounded size, so a storm of expiries blocks nothing else.

use super::core::{Core, Due};
use super::{CHUNK, Cores, Lessor, Told, count};
use crate::machine::{Outcome, View};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{
    Caller, Command, Failure, LeaseId, LeaseRemaining, LeaseStart, NamespaceId, Outcome as Fate, Proposal, Rejection,
    Reply, Why, limits,
};
use crate::raft::Consensus;
use crate::service::audit::Audit;
use crate::storage::mutant::{self, Mutant};
use crate::telemetry::Metrics;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;

/// Leases with a longer TTL are checkpointed. After a leader change, a lease may outlive its deadline by up to this
/// much, which covers `SWEEP` plus `WORTH_MS`.
const CHECKPOINT_TTL_MS: u64 = 60_000;
const SWEEP: Duration = Duration::from_secs(20);
const WORTH_MS: u64 = 30_000;
/// How long a proposal or a leadership check may take before it is retried.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The number of namespaces that are processed concurrently.
const NAMESPACES_TOGETHER: usize = 64;
/// How long to sleep when there are no leases.
const IDLE: Duration = Duration::from_secs(3600);

/// Runs until stopped.
pub async fn run(lessor: Arc<Lessor>, consensus: Consensus, metrics: Metrics, audit: Audit) {
    let mut leading = consensus.leader().watch_term();
    let driver = Driver { lessor, consensus, metrics, audit };
    loop {
        let Some(term) = *leading.borrow_and_update() else {
            driver.lessor.sleep();
            if leading.changed().await.is_err() {
                return;
            }
            continue;
        };
        tokio::select! {
            () = driver.lead(term) => {}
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
    async fn lead(&self, term: u64) {
        loop {
            self.lessor.begin_gathering();
            let cores = self.gathered();
            tracing::debug!(term, leases = count(&cores), "loaded lease deadlines");
            if self.lessor.finish_gathering(term, cores) {
                break;
            }
            tokio::task::yield_now().await;
        }
        let mut sweep_at = self.now() + SWEEP;
        let mut pause = PAUSE_MIN;
        loop {
            self.sleep_until(sweep_at).await;
            let ended = match self.end_due(term).await {
                Ok(()) if self.now() >= sweep_at => {
                    sweep_at = self.now() + SWEEP;
                    self.sweep(term).await
                }
                ended => ended,
            };
            match ended {
                Ok(()) => pause = PAUSE_MIN,
                Err(failure) => {
                    tracing::debug!(%failure, "failed to expire or checkpoint leases, will retry");
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(PAUSE_MAX);
                }
            }
        }
    }

    fn gathered(&self) -> Cores {
        let readers = self.consensus.readers();
        let gather = |id| Some((id, self.lessor.gather(&readers.of(id)?.view())));
        let has_leases = |(id, core): &(NamespaceId, Core)| *id == DEFAULT_ID || core.len() > 0;
        readers.ids().into_iter().filter_map(gather).filter(has_leases).collect()
    }

    fn now(&self) -> Duration {
        self.lessor.clock.monotonic()
    }

    async fn sleep_until(&self, sweep_at: Duration) {
        loop {
            let now = self.now();
            let next = self.lessor.next_ms().map_or(now + IDLE, Duration::from_millis).min(sweep_at);
            let Some(left) = next.checked_sub(now).filter(|left| !left.is_zero()) else { return };
            tokio::select! {
                () = tokio::time::sleep(left) => {}
                () = self.lessor.wake.notified() => {}
            }
        }
    }

    /// Confirms leadership, and returns a view whose changes the lessor has all seen. `None` if the namespace was
    /// deleted.
    async fn noted_view(&self, namespace: NamespaceId) -> Result<Option<View>, Failure> {
        if !mutant::is_active(Mutant::FormerLeaderExpires) {
            self.consensus.reads().confirm_leadership(PATIENCE).await?;
        }
        let Some(reader) = self.consensus.readers().of(namespace) else { return Ok(None) };
        let view = reader.view();
        let index = view.applied().map_or(0, |at| at.index);
        let mut applied = self.consensus.reads().watch_applied();
        match tokio::time::timeout(PATIENCE, applied.wait_for(|applied| applied.covers(index))).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => return Err(Failure::not_proposed(Why::ShuttingDown)),
            Err(_) => return Err(Failure::not_proposed(Why::Timeout)),
        }
        self.consensus.reads().wait_for_namespace(namespace, PATIENCE).await.map(|()| Some(view))
    }

    async fn end_due(&self, term: u64) -> Result<(), Failure> {
        loop {
            let due = self.lessor.due(NAMESPACES_TOGETHER);
            if due.is_empty() {
                return Ok(());
            }
            let ended = join_all(due.into_iter().map(|namespace| self.end_due_in(term, namespace))).await;
            ended.into_iter().collect::<Result<(), Failure>>()?;
        }
    }

    async fn end_due_in(&self, term: u64, namespace: NamespaceId) -> Result<(), Failure> {
        let Some(view) = self.noted_view(namespace).await? else { return Ok(()) };
        let mut due = self.lessor.take_due(term, namespace, limits::LEASE_BATCH_MAX);
        // Leases beyond the key limit become due again immediately.
        let later = due.split_off(within_keys(&view, &due));
        self.lessor.settle(namespace, &later);
        if due.is_empty() { Ok(()) } else { self.end(term, namespace, &view, &due).await }
    }

    /// Proposes the expiry of these leases. A proposal that may be in the log can still take effect until a later one
    /// is answered. Until then the leases must not be renewed, even if this task is cancelled because leadership was
    /// lost.
    async fn end(&self, term: u64, namespace: NamespaceId, view: &View, due: &[Due]) -> Result<(), Failure> {
        let leases: Vec<LeaseStart> = due.iter().filter_map(|due| start_of(view, due.id)).collect();
        let command = Command::LeaseExpire { term, leases };
        let mut pause = PAUSE_MIN;
        let mut in_log = false;
        loop {
            match self.propose(namespace, command.clone()).await {
                Ok(outcome) => {
                    self.lessor.settle(namespace, due);
                    self.count(&outcome, due);
                    if self.audit.is_on() {
                        self.tell(namespace, view, due);
                    }
                    return Ok(());
                }
                Err(failure @ Failure::Unavailable { outcome: Fate::NotProposed, .. }) if !in_log => {
                    self.lessor.settle(namespace, due);
                    return Err(failure);
                }
                Err(failure) => {
                    in_log = true;
                    tracing::debug!(%failure, "the outcome of a lease expiry is unknown, will retry");
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(PAUSE_MAX);
                }
            }
        }
    }

    fn count(&self, outcome: &Outcome, due: &[Due]) {
        let Ok(Reply::LeasesExpired { leases, .. }) = outcome.result else { return };
        self.metrics.leases_expired.inc_by(leases);
        let now = self.now();
        for due in due {
            let late = now.saturating_sub(Duration::from_millis(due.deadline_ms));
            self.metrics.lease_lateness.observe(late.as_secs_f64());
        }
    }

    /// Writes audit lines for the leases that have ended since `before`, with their keys.
    fn tell(&self, namespace: NamespaceId, before: &View, due: &[Due]) {
        let Some(reader) = self.consensus.readers().of(namespace) else { return };
        let now = reader.view();
        let name = self.consensus.reader().view().name_of_namespace(namespace);
        for id in due.iter().map(|due| due.id).filter(|id| before.lease(*id).is_some() && now.lease(*id).is_none()) {
            let keys = before.lease_keys(&Caller::System, id, usize::MAX);
            self.audit.expired(name.as_ref(), id, before.lease_owner(id), keys, now.revision());
        }
    }

    /// Checkpoints the remaining time of long leases for which the log records far more.
    async fn sweep(&self, term: u64) -> Result<(), Failure> {
        // Run them concurrently, so that they share the rounds that confirm leadership.
        for together in self.lessor.namespaces().chunks(NAMESPACES_TOGETHER) {
            let swept = join_all(together.iter().map(|namespace| self.sweep_in(term, *namespace))).await;
            swept.into_iter().collect::<Result<(), Failure>>()?;
        }
        Ok(())
    }

    async fn sweep_in(&self, term: u64, namespace: NamespaceId) -> Result<(), Failure> {
        let mut from: LeaseId = 0;
        loop {
            let Some(view) = self.noted_view(namespace).await? else { return Ok(()) };
            let chunk = view.leases(from, CHUNK.min(limits::LEASE_BATCH_MAX));
            let Some(next) = chunk.last().and_then(|last| last.id.checked_add(1)) else { return Ok(()) };
            from = next;
            let told = self.lessor.with_core(namespace, |core, now| {
                let long = chunk.iter().filter(|lease| lease.ttl_ms > CHECKPOINT_TTL_MS);
                let checkpoints = long.filter_map(|lease| {
                    let logged_ms = lease.checkpoint_ms.unwrap_or(lease.ttl_ms);
                    let remaining_ms = core.checkpoint(lease.id, logged_ms, WORTH_MS, now)?;
                    let start = LeaseStart { id: lease.id, generation: lease.generation };
                    Some(LeaseRemaining { start, remaining_ms })
                });
                checkpoints.collect::<Vec<_>>()
            });
            let Told::Known(leases) = told else { return Ok(()) };
            if !leases.is_empty() {
                self.propose(namespace, Command::LeaseCheckpoint { term, leases }).await?;
            }
        }
    }

    /// Proposes a command. `StaleTerm` means that another member leads, which the watch on the term will report.
    async fn propose(&self, namespace: NamespaceId, command: Command) -> Result<Outcome, Failure> {
        let command = command.within(namespace);
        let proposal = Proposal { caller: Caller::System, idempotency: None, command };
        let outcome = self.consensus.propose(&proposal, PATIENCE).await?;
        match outcome.result {
            Err(Rejection::StaleTerm { .. }) => Err(Failure::not_proposed(Why::NoLeader)),
            _ => Ok(outcome),
        }
    }
}

fn start_of(view: &View, id: LeaseId) -> Option<LeaseStart> {
    view.lease(id).map(|lease| LeaseStart { id, generation: lease.generation })
}

/// Returns how many of the first leases fit the limit on keys per batch, and at least one.
fn within_keys(view: &View, due: &[Due]) -> usize {
    let mut left = limits::LEASE_BATCH_KEYS_MAX;
    for (count, due) in due.iter().enumerate() {
        let keys = view.attached_count(due.id, left + 1);
        if keys > left {
            return count.max(1);
        }
        left -= keys;
    }
    due.len()
}
