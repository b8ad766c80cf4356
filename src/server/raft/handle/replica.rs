//! The core that all components of the handle share: this member's Raft, its snapshots, and whether it can serve.
//!
//! It must not know any of those components.

use crate::handle::backup_work::BackupWork;
use crate::link::{LeaderStatus, Link, time_since_quorum_ack};
use crate::proposals::batcher::Batcher;
use crate::protocol::types::{Member, MemberId};
use crate::settings::{DiskStall, Options};
use crate::snapshots::Snapshots;
use crate::snapshots::space::SpaceUse;
use crate::state::health::SharedHealth;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_model::{Failure, Outcome, Why, to_millis};
use tenure_telemetry::metrics::Metrics;
use tokio::sync::watch;

/// One measurement of the member's disk.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SpaceReport {
    pub(super) used: SpaceUse,
    /// The free space beyond the member's reserve.
    pub(super) headroom_bytes: u64,
    pub(super) free_bytes: u64,
}

/// This member's role and progress in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct State {
    pub id: MemberId,
    pub term: u64,
    /// The leader, if a quorum has confirmed it recently.
    pub leader: Option<MemberId>,
    pub leader_member: Option<Member>,
    pub is_leader: bool,
    /// A learner neither votes nor leads.
    pub is_learner: bool,
    pub last_log: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    pub snapshot: Option<u64>,
    pub purged: Option<u64>,
    /// On a leader, the time since a quorum last confirmed it. `is_leader` is not enough, because an isolated leader
    /// still believes that it leads.
    pub millis_since_quorum_ack: Option<u64>,
    /// The time since this member last heard from a leader that had a quorum or, if it leads, from a quorum.
    pub millis_since_leader_heard: Option<u64>,
    /// Whether everything that this member had durably logged before it started is committed and applied.
    pub recovered: bool,
}

impl State {
    /// Whether this member leads and is in contact with a quorum.
    #[must_use]
    pub fn is_confirmed_leader(&self) -> bool {
        self.leader == Some(self.id)
    }
}

pub(super) struct Replica {
    pub(super) options: Options,
    pub(super) link: Arc<Link>,
    pub(super) snapshots: Arc<Snapshots>,
    pub(super) batcher: Batcher,
    pub(super) backup_work: BackupWork,
    /// The log up to this index is erased, damaged or in the way, so it must go even if another member still needs it.
    pub(super) unwanted_index: AtomicU64,
    /// The member's free disk space beyond its reserve, and how this replica uses the disk.
    pub(super) space: watch::Sender<SpaceReport>,
    /// The committed entry that apply has been waiting at for too long, if any.
    pub(super) stalled_entry: Mutex<Option<u64>>,
    /// See `Leadership::last_term_length`.
    pub(super) last_term_length: Mutex<Option<Duration>>,
    /// When this member lost contact with its leader. `None` if it had contact at the last heartbeat interval.
    pub(super) leaderless_since: watch::Sender<Option<Duration>>,
    pub(super) recovered: watch::Receiver<bool>,
    /// See `Consensus::is_state_known`.
    pub(super) is_state_known: AtomicBool,
    /// Set at shutdown. From then on it is not a fault if Raft ends.
    pub(super) shutting_down: AtomicBool,
    pub(super) health: SharedHealth,
    pub(super) metrics: Metrics,
    pub(super) tasks: TaskSet,
    /// Runs the batcher, the barriers and the elections. Requests are answered until the end, so it outlasts `tasks`.
    pub(super) request_tasks: TaskSet,
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").finish_non_exhaustive()
    }
}

impl Replica {
    pub(super) fn clock(&self) -> &Arc<dyn Clock> {
        &self.link.leader_contact.clock
    }

    pub(super) fn is_shutting_down(&self) -> bool {
        self.shutting_down.load(Ordering::SeqCst)
    }

    /// Whether this member still answers votes, heartbeats and appends.
    pub(super) fn takes_part_in_raft(&self) -> bool {
        !self.is_shutting_down() && !self.health.get().is_rolled_back()
    }

    /// Like `ensure_ready`, but also refuses while any divergence is suspected.
    pub(super) fn ensure_writable(&self) -> Result<(), Failure> {
        self.ensure_ready()?;
        match self.health.get().is_state_trusted() {
            true => Ok(()),
            false => Err(Failure::not_proposed(Why::Diverged)),
        }
    }

    /// Refuses unless this member has recovered, can apply its log, may serve its state, and has a disk that responds.
    /// Nothing that needs the log starts without this check.
    pub(super) fn ensure_ready(&self) -> Result<(), Failure> {
        if !*self.recovered.borrow() {
            return Err(Failure::not_proposed(Why::NotReady));
        }
        self.health.get().check_serving().map_err(Failure::not_proposed)?;
        match self.is_disk_stalled() {
            true => Err(Failure::not_proposed(Why::DiskStalled)),
            false => Ok(()),
        }
    }

    pub(super) fn is_disk_stalled(&self) -> bool {
        self.options.disk.as_ref().and_then(DiskStall::stalled_for).is_some()
    }

    pub(super) fn state(&self) -> State {
        let metrics = self.link.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let quorum_acked = time_since_quorum_ack(&metrics);
        let leads = metrics.state == ServerState::Leader;
        let LeaderStatus { confirmed: leader, silence } = self.link.find_leader(&metrics);
        State {
            id: metrics.id,
            term: metrics.current_term,
            leader,
            leader_member: leader.and_then(|leader| membership.get_node(&leader).cloned()),
            is_leader: leads,
            is_learner: metrics.state == ServerState::Learner,
            last_log: metrics.last_log_index,
            committed: metrics.local_committed.map(|id| id.index),
            applied: self.link.applier.progress().applied.map(|at| at.index),
            snapshot: metrics.snapshot.map(|id| id.index),
            purged: metrics.purged.map(|id| id.index),
            millis_since_quorum_ack: quorum_acked.map(to_millis),
            millis_since_leader_heard: silence.map(to_millis),
            recovered: *self.recovered.borrow(),
        }
    }
}

/// Repeats `attempt` for as long as it reaches no leader, until `timeout`.
pub(super) async fn retry_until_leader<T, F: Future<Output = Result<T, Failure>>>(
    timeout: Duration,
    pause: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, Failure> {
    let retrying = async {
        loop {
            // An attempt with an unknown outcome may have taken effect, so it must not be repeated.
            match attempt().await {
                Err(Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::NotProposed }) => {}
                settled => return settled,
            }
            tokio::time::sleep(pause).await;
        }
    };
    let settled = tokio::time::timeout(timeout, retrying).await;
    // The timeout may have interrupted an attempt that the leader has already received.
    settled.unwrap_or(Err(Failure::Unavailable { why: Why::Timeout, outcome: Outcome::Unknown }))
}
