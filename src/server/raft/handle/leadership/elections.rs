//! Decides when this member stands for election, and when it supports another member's pre-vote.
//!
//! openraft's own timer cannot wait longer after a failed election, and waits out the leader's lease even if the leader
//! is known to be dead. So it runs only on a leader, where it ends a transfer that nobody takes.
//!
//! Invariants: except in a transfer, an election begins with a pre-vote, and each voter judges the leader by its own
//! evidence, so one member deposes nobody. An early election is safe, because reads, renewals and expiries are confirmed
//! by a quorum, and never rely on the leader's lease.
//!
//! With the default settings:
//!
//! - If the leader is silent, a member asks for a pre-vote after 300 to 900 ms, as `link::suspicion` decides. From then
//!   on it also supports one, and after 600 ms at the latest.
//! - If the leader's connection has closed and its port refuses a new one, it does both at once.
//! - After its start, it waits up to 600 ms, until its former leader is down or says that it does not lead.
//! - After a vote, it waits 600 ms for a leader. That doubles with each failed term, up to 2.4 s.

use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::protocol::message::{About, Call};
use crate::protocol::transport::{Lane, Peer, TransportError, to_transport_error};
use crate::protocol::types::{Types, Vote};
use crate::protocol::wire::WireVoteRequest;
use crate::settings::Options;
use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::start_aligned_interval;
use tokio::time::{sleep, timeout};

/// The longest wait for an election to end, in multiples of the longest election timeout. An election takes two
/// flushes, and a disk counts as stalled if one takes half of this.
const ELECTION_WAIT_FACTOR_MAX: u32 = 4;
/// Voters stand one after the other, this many within a heartbeat interval.
const TURNS_PER_HEARTBEAT: u32 = 4;

#[derive(Debug)]
pub(in crate::handle) struct Elections {
    replica: Arc<Replica>,
    roster: Arc<Roster>,
    vote_at_start: Vote,
    /// The highest vote that a candidate has asked this member for.
    requested_vote: Mutex<Option<Vote>>,
    /// This member's vote in the last election that it has stopped waiting for.
    failed_vote: Mutex<Option<Vote>>,
    /// The vote of the leader whose silence this member acts on, and the limit that the silence has reached.
    suspected: Mutex<Option<(Vote, Duration)>>,
    last_pre_vote_granted_at: Mutex<Option<Duration>>,
}

impl Elections {
    pub(in crate::handle) fn new(replica: Arc<Replica>, roster: Arc<Roster>) -> Self {
        let vote_at_start = replica.link.server_metrics.borrow_watched().vote;
        let (requested_vote, failed_vote, suspected, last_pre_vote_granted_at) = Default::default();
        Self { replica, roster, vote_at_start, requested_vote, failed_vote, suspected, last_pre_vote_granted_at }
    }

    /// Starts again whenever this member's vote changes. openraft calls a vote committed once its candidate has won.
    pub(in crate::handle) async fn run(self: Arc<Self>) {
        let (link, election_max) = (&self.replica.link, self.replica.options.election_max);
        let (server, mut changes) = (&link.server_metrics, link.server_changes.clone());
        let election_waits = Backoff::new(election_max, election_max * ELECTION_WAIT_FACTOR_MAX);
        let mut last_led_term = link.term();
        loop {
            let vote = server.borrow_watched().vote;
            if vote.committed {
                last_led_term = vote.leader_id.term;
            }
            let failed_elections = vote.leader_id.term.saturating_sub(last_led_term + 1).try_into().unwrap_or(u32::MAX);
            let act = async {
                if !vote.committed {
                    self.retry_election(vote, election_waits.pause_after(failed_elections)).await
                } else if vote.leader_id.node_id == link.id {
                    self.lead().await
                } else {
                    self.follow(vote).await
                }
            };
            let next_vote = async { changes.wait_for(|()| server.borrow_watched().vote != vote).await.is_err() };
            tokio::select! {
                has_ended = next_vote => if has_ended { return },
                never = act => match never {},
            }
            link.raft.runtime_config().elect(false);
            let has_supported = self.last_pre_vote_granted_at.lock().take().is_some();
            let has_stood = server.borrow_watched().vote.leader_id.node_id == link.id;
            if self.suspected.lock().take().is_some() && (has_supported || has_stood) {
                self.check_deposed_leader(vote.leader_id.node_id);
            }
        }
    }

    /// If the leader answers soon, it was only held up, as by a CPU quota. A pre-vote cannot prevent that mistake, because
    /// all followers make it together.
    fn check_deposed_leader(&self, id: u64) {
        let (Some(member), link) = (self.roster.get(id), self.replica.link.clone()) else { return };
        let Options { heartbeat, election_min, election_max, .. } = self.replica.options;
        let (leader, patience) = (Peer { id, member }, election_min + election_max);
        self.replica.tasks.spawn_until_stop("deposed leader", async move {
            let answered = async {
                while link.call::<u64>(leader.clone(), Lane::Control, &Call::WallClock, patience).await.is_err() {
                    sleep(heartbeat).await;
                }
            };
            if timeout(patience, answered).await.is_ok() {
                link.record_false_suspicion(&format!("the suspected leader {} was slow, not dead", leader.member.name));
            }
        });
    }

    /// Lets openraft stand again after a failed transfer, unless this member gave up the leadership for a stalled disk.
    async fn lead(&self) -> Infallible {
        let config = self.replica.link.raft.runtime_config();
        let mut ticks = start_aligned_interval(self.replica.options.heartbeat);
        loop {
            let may_stand = !self.replica.is_disk_stalled();
            if config.is_elect_enabled() != may_stand {
                config.elect(may_stand);
            }
            ticks.tick().await;
        }
    }

    async fn follow(&self, vote: Vote) -> Infallible {
        loop {
            let is_dead = tokio::select! {
                limit = self.wait_for_silence() => {
                    *self.suspected.lock() = Some((vote, limit));
                    false
                }
                () = self.wait_for_death(vote) => true,
            };
            self.wait_for_turn(vote).await;
            // A leader without a quorum is silent for only `quorum_loss_probe_interval` at a time. The silence, the turn
            // and the pre-vote must fit into that, so there is no time to wait for another candidate.
            if is_dead {
                self.wait_for_supported_candidate(vote).await;
            }
            self.campaign(vote).await;
            // With another vote, `run` is about to see that the leader was deposed.
            if self.read_vote().await == Some(vote) {
                *self.suspected.lock() = None;
            }
        }
    }

    /// Gives the election of `vote` time to end, and then starts another.
    async fn retry_election(&self, vote: Vote, wait: Duration) -> Infallible {
        // A vote that nobody asked for was copied from a peer's refusal, and its election may be long over.
        let takes_part = vote.leader_id.node_id == self.replica.link.id || *self.requested_vote.lock() == Some(vote);
        if vote == self.vote_at_start {
            drop(timeout(wait, self.wait_until_former_leader_is_gone()).await);
        } else if takes_part {
            sleep(wait).await;
        }
        *self.failed_vote.lock() = Some(vote);
        self.wait_for_turn(vote).await;
        self.wait_for_supported_candidate(vote).await;
        self.campaign(vote).await;
        // The campaign only ends with a new vote, which `run` is about to see.
        std::future::pending().await
    }

    /// Waits until the member that this one followed before its start is down, or says that it does not lead. If it still
    /// leads, its heartbeat must get the chance to show that this member's disk was rolled back.
    async fn wait_until_former_leader_is_gone(&self) {
        let (link, id) = (&self.replica.link, self.vote_at_start.leader_id.node_id);
        let Some(leader) = self.roster.other_members().find(|peer| peer.id == id) else { return };
        loop {
            let about =
                link.call::<About>(leader.clone(), Lane::Control, &Call::About, self.replica.options.election_max);
            let is_gone = match about.await {
                Ok(about) => !about.leads,
                Err(_) => link.transport.is_port_closed(leader.clone()).await,
            };
            if is_gone {
                return;
            }
            sleep(self.turn_length()).await;
        }
    }

    /// Waits until the leader has been silent for so long that it is suspected, and returns that time.
    async fn wait_for_silence(&self) -> Duration {
        let (options, contact) = (&self.replica.options, &self.replica.link.leader_contact);
        let (mut ticks, mut silence) = (start_aligned_interval(options.heartbeat), Duration::ZERO);
        loop {
            let limit = self.replica.link.find_silence_limit();
            if silence >= limit {
                return limit;
            }
            // Count in steps. If this process was paused, the leader's messages may be waiting unread.
            let step = options.heartbeat.min(limit - silence);
            if step < options.heartbeat {
                sleep(step).await;
            } else {
                ticks.tick().await;
            }
            silence = contact.elapsed().unwrap_or(limit).min(silence + step);
        }
    }

    async fn wait_for_death(&self, vote: Vote) {
        let contact = &self.replica.link.leader_contact;
        loop {
            contact.wait_until_disconnected().await;
            // A dying process may close its connections before its port, and a living one reconnects at once.
            sleep(self.turn_length() / 2).await;
            if self.is_leader_dead(vote).await {
                return;
            }
            sleep(self.turn_length()).await;
        }
    }

    /// Whether the leader has closed its connection, and its host refuses a new one. A firewall or a proxy can cause
    /// either sign alone.
    async fn is_leader_dead(&self, vote: Vote) -> bool {
        let (link, id) = (&self.replica.link, vote.leader_id.node_id);
        let Some(member) = self.roster.get(id) else { return false };
        if !link.leader_contact.is_disconnected() {
            return false;
        }
        let is_refused = timeout(self.replica.options.election_min, link.transport.is_port_closed(Peer { id, member }));
        is_refused.await.unwrap_or(false) && link.leader_contact.is_disconnected()
    }

    /// Whether this member no longer expects anything of the leader or candidate that `vote` names.
    async fn has_given_up_on(&self, vote: Vote) -> bool {
        if !vote.committed {
            return *self.failed_vote.lock() == Some(vote);
        }
        // Raft's own time is used, because `leader_contact` knows of a new leader only once the vote is flushed.
        let last_heard = self.replica.link.raft.with_raft_state(|state| state.vote_last_modified()).await;
        // Only `wait_for_silence` can tell a silent leader from a pause of this process, so use the limit that it reached.
        let reached = self.suspected.lock().filter(|(suspected, _)| *suspected == vote).map(|(_, limit)| limit);
        let limit = reached.unwrap_or(Duration::MAX).min(self.replica.options.election_max);
        let is_silent = last_heard.ok().flatten().is_none_or(|at| at.elapsed() >= limit);
        is_silent || self.is_leader_dead(vote).await
    }

    /// Asks for pre-votes until the vote changes, or its leader is heard again.
    async fn campaign(&self, vote: Vote) {
        let (options, raft) = (&self.replica.options, &self.replica.link.raft);
        let mut pauses = Backoff::new(options.heartbeat / 2, options.election_min);
        while self.has_given_up_on(vote).await && self.read_vote().await == Some(vote) {
            self.disable_leader_lease(vote).await;
            if self.replica.health.get().may_lead() {
                let with_pre_vote = true;
                drop(raft.trigger().elect(with_pre_vote).await);
            }
            sleep(pauses.next_pause()).await;
        }
    }

    /// Voters stand in the order of falling ids, because the highest id wins if several stand in one term. One with a
    /// slow disk lets the others go first.
    async fn wait_for_turn(&self, vote: Vote) {
        let is_ahead = |id: &u64| *id > self.replica.link.id && *id != vote.leader_id.node_id;
        let rank = u32::try_from(self.roster.voters().into_iter().filter(is_ahead).count()).unwrap_or(0);
        let Options { disk, heartbeat, .. } = &self.replica.options;
        let is_slow = disk.as_ref().is_some_and(|disk| disk.last_write_time() > *heartbeat);
        sleep(self.turn_length() * (rank + if is_slow { TURNS_PER_HEARTBEAT } else { 0 })).await;
    }

    /// A candidate asks for votes only after it has flushed its own, so this member gives it time. It waits only once,
    /// so that a candidate that cannot win does not delay it for ever.
    async fn wait_for_supported_candidate(&self, vote: Vote) {
        let Some(granted_at) = *self.last_pre_vote_granted_at.lock() else { return };
        sleep((granted_at + self.replica.options.election_max).saturating_sub(self.replica.clock().monotonic())).await;
        self.wait_for_turn(vote).await;
    }

    fn turn_length(&self) -> Duration {
        self.replica.options.heartbeat / TURNS_PER_HEARTBEAT
    }

    /// Asks Raft directly, because its metrics show a vote only once that is flushed. `None` if Raft has stopped.
    async fn read_vote(&self) -> Option<Vote> {
        self.replica.link.raft.with_raft_state(|state| *state.vote_ref()).await.ok()
    }

    /// Lets openraft vote although the leader's lease has not run out. It offers that only as part of a transfer, so
    /// this announces one from the leader to itself. The lease then stays off for the rest of the term, and
    /// `answer_pre_vote` protects the leader in its place. On the leader itself, the transfer would start an election.
    async fn disable_leader_lease(&self, vote: Vote) {
        if vote.committed {
            let transfer = TransferLeaderRequest::new(vote, vote.leader_id.node_id, None);
            drop(self.replica.link.raft.handle_transfer_leader(transfer).await);
        }
    }

    pub(in crate::handle) async fn answer_vote(
        &self,
        request: WireVoteRequest,
    ) -> Result<VoteResponse<Types>, TransportError> {
        let request = request.into_request(self.read_vote().await);
        if !self.replica.health.get().may_vote_for(request.last_log_id) {
            return Err(to_transport_error("the candidate lacks entries that this member has lost to damage"));
        }
        {
            let mut highest = self.requested_vote.lock();
            if highest.is_none_or(|vote| vote.leader_id < request.vote.leader_id) {
                *highest = Some(request.vote);
            }
        }
        self.replica.link.raft.vote(request).await.map_err(to_transport_error)
    }

    /// Grants a pre-vote if Raft does, and this member has given up on its own leader or candidate.
    pub(in crate::handle) async fn answer_pre_vote(
        &self,
        request: VoteRequest<Types>,
    ) -> Result<VoteResponse<Types>, TransportError> {
        let link = &self.replica.link;
        let vote = self.read_vote().await.ok_or_else(|| to_transport_error("this member shuts down"))?;
        let leader = vote.committed.then_some(vote.leader_id.node_id);
        if leader == Some(link.id) {
            // Raft refuses for as long as a quorum follows this member.
            return link.raft.pre_vote(request).await.map_err(to_transport_error);
        }

        // A leader that stands again has restarted, or its transfer has failed.
        let candidate = request.vote.leader_id;
        let has_leader_resigned = leader == Some(candidate.node_id) && candidate.term > vote.leader_id.term;
        let wants_election = has_leader_resigned || self.has_given_up_on(vote).await;
        if wants_election {
            self.disable_leader_lease(vote).await;
        }

        let may_vote = self.replica.health.get().may_vote_for(request.last_log_id);
        let mut response = link.raft.pre_vote(request).await.map_err(to_transport_error)?;
        // The vote may have changed while the leader was dialled.
        response.vote_granted &= wants_election && may_vote && response.vote == vote;
        if response.vote_granted {
            *self.last_pre_vote_granted_at.lock() = Some(self.replica.clock().monotonic());
        }
        Ok(response)
    }
}
