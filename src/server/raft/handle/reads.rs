//! What a read waits for: the read barrier (local on the leader, forwarded on a follower) and this member's apply
//! progress.

use crate::handle::replica::Replica;
use crate::link::barrier::Barrier;
use crate::link::read_index::{FollowerReadIndex, Requester};
use crate::proposals::batcher::Log as _;
use crate::proposals::log_clock::ClockOffset;
use crate::proposals::timekeeper::build_empty_proposal;
use crate::state::applier::Progress;
use parking_lot::Mutex;
use std::sync::Arc;
#[cfg(feature = "planted-bugs")]
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_model::{Failure, NamespaceId, Why};
use tenure_storage::mutant::PlantedBug;
use tokio::sync::watch;

/// How long a read barrier waits for a leader, in multiples of the longest election timeout.
const BARRIER_TIMEOUT_FACTOR: u32 = 4;

/// Lets reads wait until they are up to date.
#[derive(Debug)]
pub struct Reads {
    replica: Arc<Replica>,
    /// The barrier used while this member leads. It also serves other members' reads.
    barrier: Barrier,
    /// The barrier used while another member leads.
    remote_barrier: Barrier,
    /// This member's wall clock when `confirm_time` last asked the leader.
    confirmed_clock: Mutex<Option<ClockOffset>>,
    #[cfg(feature = "planted-bugs")]
    lease_until_ms: AtomicU64,
}

impl Reads {
    pub(super) fn start(replica: Arc<Replica>) -> Self {
        let patience = BARRIER_TIMEOUT_FACTOR * replica.options.election_max;
        Self {
            barrier: Barrier::start(replica.link.clone(), patience, &replica.request_tasks),
            remote_barrier: Barrier::start(
                Arc::new(FollowerReadIndex::new(replica.link.clone())),
                patience,
                &replica.request_tasks,
            ),
            replica,
            confirmed_clock: Mutex::default(),
            #[cfg(feature = "planted-bugs")]
            lease_until_ms: AtomicU64::new(0),
        }
    }

    /// Estimates the log's elapsed time, for `View::time_at`.
    pub fn estimate_elapsed_ms(&self) -> u64 {
        self.replica.link.applied_time().now.elapsed_ms
    }

    /// Brings the log's time of day up to date if this member's clock suggests that it has missed a step or a downtime.
    /// That clock may be the wrong one, so the leader is asked only once for each of its settings.
    ///
    /// # Errors
    /// If there is no leader to ask.
    pub async fn confirm_time(&self, timeout: Duration) -> Result<(), Failure> {
        let (clock, log) = (self.replica.clock(), self.replica.link.applied_time().now);
        let own = ClockOffset::new(clock.wall_ms(), clock.monotonic());
        let is_confirmed = self.confirmed_clock.lock().is_some_and(|confirmed| confirmed.agrees_with(own));
        if !is_confirmed && !log.agrees_with(clock.wall_ms()) {
            self.replica.ensure_writable()?;
            self.replica.batcher.propose(&build_empty_proposal(), timeout).await?;
            self.wait_for_barrier(timeout).await?;
            *self.confirmed_clock.lock() = Some(own);
        }
        Ok(())
    }

    pub(super) async fn wait_for_barrier(&self, mut timeout: Duration) -> Result<(), Failure> {
        self.replica.ensure_ready()?;
        // No other member can depose a sole voter, so it has already applied every acknowledged write.
        if self.replica.link.is_leader_and_sole_voter() || PlantedBug::LocalReads.is_active() {
            return Ok(());
        }
        #[cfg(feature = "planted-bugs")]
        if PlantedBug::LeaseReadsOnWallClock.is_active() {
            return self.wait_with_wall_clock_lease(timeout).await;
        }
        #[cfg(feature = "planted-bugs")]
        if PlantedBug::LateAnswersConfirm.is_active() && self.replica.link.is_leader() {
            let confirmed = tokio::time::timeout(timeout, self.replica.link.confirm_by_any_answer()).await;
            return confirmed.unwrap_or(Err(Failure::not_proposed(Why::Timeout)));
        }
        if self.replica.link.is_leader() {
            let began = self.replica.clock().monotonic();
            match self.barrier.wait(timeout).await {
                // This member has stepped down meanwhile, so the read goes on like any other on a follower.
                Err(Failure::Unavailable { why: Why::NoLeader, .. }) if !self.replica.link.is_leader() => {}
                result => return result.map(drop),
            }
            // A stalled disk or a corrupt state also makes a leader step down, and then it must not serve the read.
            self.replica.ensure_ready()?;
            timeout = timeout.saturating_sub(self.replica.clock().monotonic().saturating_sub(began));
        }
        self.remote_barrier.wait(timeout).await.map(drop)
    }

    /// A planted bug: a leader lease that is measured by the wall clock.
    #[cfg(feature = "planted-bugs")]
    async fn wait_with_wall_clock_lease(&self, timeout: Duration) -> Result<(), Failure> {
        let wall_ms = self.replica.clock().wall_ms();
        let (leads, until_ms) = (self.replica.link.is_leader(), self.lease_until_ms.load(Ordering::SeqCst));
        if leads && wall_ms < until_ms {
            return Ok(());
        }
        let barrier = if leads { &self.barrier } else { &self.remote_barrier };
        barrier.wait(timeout).await?;
        let lease_ms = if leads { tenure_model::to_millis(self.replica.options.election_max) } else { 0 };
        self.lease_until_ms.store(wall_ms + lease_ms, Ordering::SeqCst);
        Ok(())
    }

    /// A read barrier that also proves that this member has led at some time since the call. It is never forwarded, so
    /// it suits decisions that rest on the leader's own clock. It does not wait for a namespace that is behind.
    ///
    /// # Errors
    /// If this member does not lead.
    pub async fn confirm_leadership(&self, timeout: Duration) -> Result<(), Failure> {
        self.get_read_index(timeout).await.map(drop)
    }

    /// The leader's part of a read barrier.
    async fn get_read_index(&self, timeout: Duration) -> Result<u64, Failure> {
        self.replica.ensure_ready()?;
        if !self.replica.link.is_leader() {
            return Err(Failure::not_proposed(Why::NoLeader));
        }
        if self.replica.link.is_leader_and_sole_voter() {
            // Every acknowledged write is applied here.
            let applied = self.replica.link.applier.progress().applied;
            return applied.map(|at| at.index).ok_or(Failure::not_proposed(Why::NotReady));
        }
        self.barrier.wait(timeout).await
    }

    /// Like `get_read_index`, for a follower that reports the latest term it has seen.
    pub(super) async fn get_read_index_for_follower(
        &self,
        asker: Requester,
        timeout: Duration,
    ) -> Result<u64, Failure> {
        self.replica.ensure_ready()?;
        match self.replica.link.confirm_read_index_with_follower(asker).await? {
            Some(index) => Ok(index),
            None => self.get_read_index(timeout).await,
        }
    }

    /// Whether a namespace is applying a long command, which its reader may not show yet.
    pub fn is_applying_long_command(&self, namespace: NamespaceId) -> bool {
        self.replica.link.applier.is_applying_long_command(namespace)
    }

    /// Waits until a namespace has applied everything that this member has. It may lag while it runs a long command.
    ///
    /// # Errors
    /// `Timeout`.
    pub async fn wait_for_namespace(&self, namespace: NamespaceId, timeout: Duration) -> Result<(), Failure> {
        let applier = &self.replica.link.applier;
        if self.is_applying_long_command(namespace) {
            let back = tokio::time::timeout(timeout, applier.wait_for_long_command_in(namespace)).await;
            back.map_err(|_| Failure::not_proposed(Why::Timeout))?;
        }
        // Raft counts a skipped entry as applied.
        applier.blockage.skips_through().map_or(Ok(()), |_| Err(Failure::not_proposed(Why::NotReady)))
    }

    /// Call this before a read or a wait that has no barrier. It fetches a commit whose notice this follower has declined,
    /// and asks for the next notices. It gives up when a heartbeat would have brought that commit, so it needs no leader.
    pub async fn catch_up(&self) {
        let Replica { link, options, .. } = &*self.replica;
        let commit_demand = &link.commit_demand;
        commit_demand.record_read();
        if let Some(index) = commit_demand.find_declined().filter(|index| !link.applier.progress().covers(*index)) {
            Box::pin(self.wait_for_barrier(options.heartbeat)).await.ok();
            commit_demand.forget_declined(index);
        }
    }

    /// Watches how far this member has applied the log. A follower gets each commit at once while such a receiver exists.
    #[must_use]
    pub fn watch_applied(&self) -> watch::Receiver<Progress> {
        self.replica.link.applier.watch_progress()
    }

    /// Signals that accounts, namespaces or groups may have changed. Transactions cause no signal.
    #[must_use]
    pub fn watch_administration(&self) -> watch::Receiver<()> {
        self.replica.link.applier.administration.subscribe()
    }
}
