//! Connects the batcher and the read barrier to Raft and the state machine, on this member or on the leader.

pub(super) mod agreement;
pub(super) mod barrier;
pub(super) mod commit_demand;
pub(super) mod commit_notices;
mod install;
pub(super) mod leader_contact;
pub(super) mod network;
pub(super) mod read_index;
mod replaced_leader;
pub(super) mod send_snapshot;
pub(super) mod server_changes;
pub(super) mod stall;
pub(super) mod suspicion;
pub(super) mod transfer;

use crate::link::agreement::Agreement;
use crate::link::commit_demand::CommitDemand;
use crate::link::commit_notices::CommitNotices;
use crate::link::leader_contact::LeaderContact;
use crate::link::stall::TransferLeadership;
use crate::link::suspicion::Suspicion;
use crate::log::store::LogStore;
use crate::proposals::answer::ProposalResult;
use crate::proposals::batcher::{self, Route};
use crate::proposals::log_clock::{AppliedTime, ClockOffset};
use crate::proposals::queue::InFlightGuard;
use crate::protocol::message::{Call, Forwarded};
use crate::protocol::transport::{Lane, Peer, Transport, TransportError, to_transport_error};
use crate::protocol::types::{Callback, LogBatch, MemberId, Membership, Types};
use crate::snapshots::state_machine::RaftNode;
use crate::state::applier::Applier;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use openraft::raft::ClientWriteResult;
use openraft::{Instant, ServerState};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_model::log::Proposal;
use tenure_model::{Failure, Outcome, Why, codec};

/// The timeout for asking a member for its wall clock, after which all members are asked again. The first batch of a
/// term waits for these responses.
const WALL_CLOCK_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Link {
    pub id: MemberId,
    pub raft: RaftNode,
    /// Raft's server metrics, which every request reads. The receiver is shared, because creating one per request would
    /// make all threads contend on one counter.
    pub(crate) server_metrics: WatchReceiverOf<Types, RaftServerMetrics<Types>>,
    /// Signals a new vote, role, leader or membership in `server_metrics`. Its other fields change without a signal.
    pub(crate) server_changes: tokio::sync::watch::Receiver<()>,
    pub(crate) applier: Arc<Applier>,
    pub log: LogStore,
    pub transport: Arc<dyn Transport>,
    pub(crate) leader_contact: Arc<LeaderContact>,
    pub(crate) suspicion: Mutex<Suspicion>,
    pub election_min: Duration,
    pub election_max: Duration,
    /// Set while this member leads but is not a confirmed leader. Responses read this, because `find_leader` costs more.
    pub(crate) has_lost_quorum: AtomicBool,
    /// The last term that this member has won, and when. Its votes were a quorum's first confirmation.
    pub(crate) elected: Mutex<Option<(u64, Duration)>>,
    /// Set in a group other than 0.
    pub(crate) cluster_clocks: OnceLock<ClusterClocks>,
    pub(crate) outages: Mutex<Outages>,
    pub(crate) agreement: Agreement,
    pub(crate) commit_notices: CommitNotices,
    pub(crate) commit_demand: CommitDemand,
    /// The members that most recently confirmed this member's leadership.
    pub(crate) confirmed_by: Mutex<BTreeSet<MemberId>>,
    #[cfg(feature = "planted-bugs")]
    pub(crate) acceptances: tokio::sync::watch::Sender<()>,
}

/// What a replica knows of its leader.
pub(crate) struct LeaderStatus {
    /// The leader, if a quorum has confirmed it within `LeaderContact::timeout`.
    pub(crate) confirmed: Option<MemberId>,
    /// The time since this member has heard from a confirmed leader or, if it leads, from a quorum.
    pub silence: Option<Duration>,
}

/// Group 0, whose clocks a group with a single voter asks for the time.
pub(crate) struct ClusterClocks {
    pub(crate) link: Arc<Link>,
    /// Whether the group is meant to have one replica. It must then serve even if no other member answers.
    pub(crate) is_alone_for_good: Box<dyn Fn() -> bool + Send + Sync>,
}

/// Times in which leases could not be renewed, such as when this member was paused or led without being able to serve.
/// Moments are monotonic.
#[derive(Debug, Clone, Copy, Default)]
pub struct Outages {
    checked_at: Option<Duration>,
    /// When this member last resumed after a pause.
    pub resumed_at: Option<Duration>,
    pub last_end: Duration,
    pub total: Duration,
}

impl Outages {
    /// A gap of more than `timeout` between two checks means that the process was paused.
    pub(crate) fn record_check(&mut self, now: Duration, is_unable: bool, timeout: Duration) {
        let gap = now.saturating_sub(self.checked_at.replace(now).unwrap_or(now));
        if gap > timeout {
            self.resumed_at = Some(now);
        }
        if is_unable || gap > timeout {
            self.add(now, gap);
        }
    }

    pub fn add(&mut self, end: Duration, length: Duration) {
        (self.last_end, self.total) = (self.last_end.max(end), self.total + length);
    }
}

/// Every read asks this, and openraft's `voter_ids` would copy the sets.
fn is_sole_voter(membership: &Membership, id: MemberId) -> bool {
    let sets = membership.get_joint_config();
    sets.iter().all(|voters| voters.iter().all(|voter| *voter == id)) && sets.iter().any(|voters| !voters.is_empty())
}

impl Link {
    /// Whether this member leads as the only voter. Then no other member can lead, or has led since this one recovered.
    /// Every acknowledged write is already applied here, so a read needs no barrier.
    ///
    /// This cannot return a stale `true` while another member leads. Raft publishes a membership that it appends before
    /// it can learn that the entry reached any other member. And another member can only lead after a joint membership
    /// is committed, which needs this member's vote.
    pub(crate) fn is_leader_and_sole_voter(&self) -> bool {
        let server = self.server_metrics.borrow_watched();
        server.state == ServerState::Leader && is_sole_voter(server.membership_config.membership(), self.id)
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.server_metrics.borrow_watched().state == ServerState::Leader
    }

    /// Decides whether this member has a leader, for the APIs, the metrics and the status.
    pub(crate) fn find_leader(&self, metrics: &RaftMetrics<Types>) -> LeaderStatus {
        let contact = &self.leader_contact;
        let since_election = || {
            let (_, at) = self.elected.lock().filter(|(term, _)| *term == metrics.current_term)?;
            Some(contact.clock.monotonic().saturating_sub(at))
        };
        let silence = match metrics.state {
            ServerState::Leader => time_since_quorum_ack(metrics).or_else(since_election),
            _ => contact.elapsed_since_confirmed(),
        };
        let is_recent = silence.is_some_and(|age| age <= contact.timeout);
        LeaderStatus { confirmed: metrics.current_leader.filter(|_| is_recent), silence }
    }

    pub(crate) fn route_to_leader(&self) -> Route {
        let server = self.server_metrics.borrow_watched();
        if server.state == ServerState::Leader {
            return Route::Here { term: server.vote.leader_id.term };
        }
        let Some(id) = server.current_leader.filter(|leader| *leader != self.id) else { return Route::Nowhere };
        // Don't send to a silent leader. If it hangs or is partitioned, the outcome of the request would be unknown.
        if !self.leader_contact.is_recent() {
            return Route::Nowhere;
        }
        match server.membership_config.membership().get_node(&id) {
            Some(member) => Route::To(Peer { id, member: member.clone() }),
            None => Route::Nowhere,
        }
    }

    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        peer: Peer,
        lane: Lane,
        question: &Call,
        timeout: Duration,
    ) -> Result<T, TransportError> {
        let question = codec::encode(question).map_err(to_transport_error)?;
        let answer = self.transport.call(peer, lane, question.into(), timeout).await?;
        codec::decode("peer's answer", &answer).map_err(to_transport_error)
    }

    pub(crate) fn record_false_suspicion(&self, finding: &str) {
        if let Some(period) = self.suspicion.lock().record_false_suspicion(self.leader_contact.clock.monotonic()) {
            tracing::info!(for_s = period.as_secs(), "{finding}: early failover is off for a while");
        }
    }

    /// Returns the silence after which the present leader is suspected.
    pub(crate) fn find_silence_limit(&self) -> Duration {
        let contact = &self.leader_contact;
        let is_disconnected = contact.is_disconnected();
        self.suspicion.lock().find_silence_limit(contact.clock.monotonic(), is_disconnected)
    }

    /// Like `call`, but a call that was never sent fails as not proposed, and one whose response was lost as unknown.
    pub(crate) async fn call_leader<T: DeserializeOwned>(
        &self,
        leader: Peer,
        lane: Lane,
        call: &Call,
        timeout: Duration,
    ) -> Result<T, Failure> {
        match self.call(leader, lane, call, timeout).await {
            Ok(answer) => answer,
            Err(TransportError::Unreachable(_)) => Err(no_leader_error()),
            // The leader may have acted on the call, so a retry could make it take effect twice.
            Err(TransportError::Failed(_)) => {
                Err(Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::Unknown })
            }
        }
    }
}

/// Returns the time since a quorum last acknowledged this member as its leader.
pub(crate) fn time_since_quorum_ack(metrics: &RaftMetrics<Types>) -> Option<Duration> {
    // A sole voter is its own quorum, so it needs no acknowledgement.
    let alone = metrics.state == ServerState::Leader && metrics.membership_config.voter_ids().count() == 1;
    if alone { Some(Duration::ZERO) } else { metrics.last_quorum_acked.as_ref().map(|at| at.elapsed()) }
}

impl TransferLeadership for Link {
    async fn request_transfer(&self) -> bool {
        let Some(heir) = self.transfer_candidates().first().copied() else { return false };
        self.raft.trigger().transfer_leader(heir).await.is_ok()
    }
}

impl batcher::Log for Link {
    async fn write(&self, batch: LogBatch, answer: Callback<ClientWriteResult<Types>>) {
        // If Raft has stopped, the callback is dropped, and dropping the tickets fails its proposals.
        drop(self.raft.client_write_ff(batch, Some(answer)).await);
    }

    fn applied_time(&self) -> AppliedTime {
        let progress = self.applier.progress();
        AppliedTime {
            now: progress.estimate_time(self.applier.clock.monotonic()),
            has_two_clocks: progress.has_two_clocks,
        }
    }

    async fn wait_for_earlier_terms(&self, term: u64) {
        let mut progress = self.applier.watch_progress();
        drop(progress.wait_for(|progress| progress.applied.is_some_and(|at| at.term >= term)).await);
    }

    fn is_long_command(&self, proposal: &Proposal) -> bool {
        self.applier.readers().is_long_command(proposal)
    }

    async fn fetch_agreed_clock(&self, own: ClockOffset) -> Option<ClockOffset> {
        // A group begins with its founder as the only voter.
        match self.cluster_clocks.get().filter(|_| self.is_leader_and_sole_voter()) {
            Some(cluster) => {
                cluster.link.compare_clocks(own).await.or_else(|| (cluster.is_alone_for_good)().then_some(own))
            }
            None => self.compare_clocks(own).await,
        }
    }

    fn route(&self) -> Route {
        self.route_to_leader()
    }

    async fn forward(
        &self,
        to: Peer,
        batch: Vec<Forwarded>,
        timeout: Duration,
        flight: &mut InFlightGuard,
    ) -> Result<Vec<ProposalResult>, TransportError> {
        self.forward_until_leader_is_replaced(to, batch, timeout, flight).await
    }
}

impl Link {
    /// Returns the median of the voters' wall clocks, if a quorum answers.
    async fn compare_clocks(&self, own: ClockOffset) -> Option<ClockOffset> {
        let others = self.other_voters(self.server_metrics.borrow_watched().membership_config.membership());
        let (quorum, clock) = (others.len().div_ceil(2) + 1, &self.applier.clock);
        let asked_at = clock.monotonic();
        let asked =
            others.into_iter().map(|peer| self.call::<u64>(peer, Lane::Control, &Call::WallClock, WALL_CLOCK_TIMEOUT));
        let mut asked: FuturesUnordered<_> = asked.collect();

        // Stop once a quorum agrees, so that a member that is down does not delay the first write of the term.
        let mut offsets = vec![own];
        while offsets.iter().filter(|offset| offset.agrees_with(own)).count() < quorum {
            let Some(answer) = asked.next().await else {
                let so_far = ClockOffset::new(batcher::Log::applied_time(self).now.time_of_day_ms, clock.monotonic());
                return (offsets.len() >= quorum).then(|| ClockOffset::find_median(offsets, so_far))?;
            };
            // The clock was read at some moment of the call. A slow answer must not look like a clock that is behind.
            let measure =
                |wall_ms| own.clamp(ClockOffset::new(wall_ms, clock.monotonic()), ClockOffset::new(wall_ms, asked_at));
            offsets.extend(answer.ok().map(measure));
        }
        Some(own)
    }

    fn other_voters(&self, membership: &Membership) -> Vec<Peer> {
        let voters = membership.voter_ids().filter(|id| *id != self.id);
        voters.filter_map(|id| Some(Peer { id, member: membership.get_node(&id)?.clone() })).collect()
    }

    pub(crate) async fn wait_until_applied(&self, index: u64) -> Result<u64, Failure> {
        if self.applier.progress().covers(index) {
            return Ok(index);
        }
        let mut progress = self.applier.watch_progress();
        match progress.wait_for(|progress| progress.covers(index)).await {
            Ok(_) => Ok(index),
            Err(_) => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }
}

fn no_leader_error() -> Failure {
    Failure::not_proposed(Why::NoLeader)
}
