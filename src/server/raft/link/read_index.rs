//! Finds the log index to apply before a read, and confirms that the leader still leads.
//!
//! This is the read index protocol from section 6.4 of Ongaro's dissertation, asking only as many members as a quorum
//! needs, where openraft's own would ask all. Invariant: every member that counts towards the quorum reported its latest
//! term after the read arrived. It must not know who reads, or which reads share a round.

use crate::link::barrier::ReadIndex;
use crate::link::{Link, no_leader_error};
use crate::proposals::batcher::Route;
use crate::protocol::message::Call;
use crate::protocol::transport::{Lane, Peer, TransportError};
use crate::protocol::types::{MemberId, Membership, StoredMembership, to_position};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::ServerState;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Failure, LogPosition, Why, to_millis};

/// How long the leader may take to confirm a read index for this member.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the members that were asked first before also asking the rest.
const HEDGE_DELAY: Duration = Duration::from_millis(5);
/// A member that asks the leader for a read index, and the latest term it had seen when it asked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Requester {
    pub id: MemberId,
    pub term: u64,
}

/// This member's term, commit index and membership while it leads.
struct LeaderState {
    term: u64,
    committed: u64,
    membership: Arc<StoredMembership>,
}

impl Link {
    /// Returns the commit index at the time of the call, once a quorum has confirmed that this member still leads.
    pub(super) async fn confirm_read_index(&self) -> Result<u64, Failure> {
        let LeaderState { term, committed, membership } = self.require_leader_state().await?;
        match self.confirm_term_with_quorum(term, membership.membership()).await {
            true => Ok(committed),
            false => Err(no_leader_error()),
        }
    }

    /// Like `confirm_read_index`, if `asker` and this member form a quorum. Otherwise returns `None`, and other members
    /// have to be asked.
    pub(crate) async fn confirm_read_index_with_follower(&self, asker: Requester) -> Result<Option<u64>, Failure> {
        let LeaderState { term, committed, membership } = self.require_leader_state().await?;
        let agreed = BTreeSet::from([self.id, asker.id]);
        // The follower read its term after its readers arrived, so that term counts as its confirmation. If either
        // member has seen a later term, another leader may have committed writes that `committed` lacks.
        let is_sure = asker.term.max(self.log.vote_term()) <= term && is_quorum(membership.membership(), &agreed);
        Ok(is_sure.then_some(committed))
    }

    /// A planted bug: takes the next response of any member for a confirmation, however old its request is.
    #[cfg(feature = "planted-bugs")]
    pub(crate) async fn confirm_by_any_answer(&self) -> Result<(), Failure> {
        let LeaderState { committed, .. } = self.require_leader_state().await?;
        self.acceptances.subscribe().changed().await.map_err(|_| no_leader_error())?;
        self.wait_until_applied(committed).await.map(drop)
    }

    async fn require_leader_state(&self) -> Result<LeaderState, Failure> {
        // Ask Raft directly: its metrics may lag behind what it is about to send to other members.
        let state = self.raft.with_raft_state(|state| {
            let leads = state.server_state == ServerState::Leader;
            let (term, committed) = (state.vote_ref().leader_id.term, state.cluster_committed().map(to_position));
            leads.then(|| (term, committed, state.membership_state.effective().clone()))
        });
        let Ok(state) = state.await else { return Err(Failure::not_proposed(Why::ShuttingDown)) };
        let Some((term, committed, membership)) = state else { return Err(no_leader_error()) };

        // A leader does not know what earlier leaders committed until an entry of its own term is committed. If it
        // restarted and continues its term, everything that was in its log at startup must be committed too.
        let recovered = self.log.startup_last_index_in_term(term);
        let knows_all = |at: &LogPosition| at.term == term && recovered.is_none_or(|last| at.index >= last);
        let Some(committed) = committed.filter(knows_all) else { return Err(no_leader_error()) };
        Ok(LeaderState { term, committed: committed.index, membership })
    }

    /// Asks a quorum whether `term` is still the latest. If so, no member has led in a later term before this call.
    async fn confirm_term_with_quorum(&self, term: u64, membership: &Membership) -> bool {
        // This member counts towards the quorum below, so it must pass the same check as the others.
        if self.log.vote_term() > term {
            return false;
        }

        let mut agreed = BTreeSet::from([self.id]);
        let mut hoped = agreed.clone();
        let mut others = self.other_voters(membership);
        // Peers are popped from the end, so those that responded last time are asked first.
        let confirmed_by = self.confirmed_by.lock().clone();
        others.sort_by_key(|peer| confirmed_by.contains(&peer.id));
        let mut asked = FuturesUnordered::new();
        let hedge = tokio::time::sleep(HEDGE_DELAY);
        tokio::pin!(hedge);

        while !is_quorum(membership, &agreed) {
            // `hoped` has the members that have agreed or still may. Ask just enough for a quorum, and the rest after
            // the delay, so that one hanging member does not hold up reads until its call times out.
            while (!is_quorum(membership, &hoped) || hedge.is_elapsed())
                && let Some(peer) = others.pop()
            {
                hoped.insert(peer.id);
                asked.push(self.confirm_term_with_peer(peer, term));
            }
            tokio::select! {
                biased;
                answer = asked.next() => match answer {
                    Some((id, Ok(true))) => drop(agreed.insert(id)),
                    // A member has seen a later term, so another may lead by now, or nobody is left to ask.
                    Some((_, Ok(false))) | None => return false,
                    Some((id, Err(_))) => drop(hoped.remove(&id)),
                },
                () = &mut hedge, if !others.is_empty() => {}
            }
        }

        *self.confirmed_by.lock() = agreed;
        true
    }

    async fn confirm_term_with_peer(&self, peer: Peer, term: u64) -> (MemberId, Result<bool, TransportError>) {
        (peer.id, self.call(peer, Lane::Control, &Call::IsLatestTerm(term), self.election_max).await)
    }
}

fn is_quorum(membership: &Membership, agreed: &BTreeSet<MemberId>) -> bool {
    // A joint membership needs a majority of each voter set, because the next leader may be elected by either set
    // alone.
    membership.get_joint_config().iter().all(|voters| voters.intersection(agreed).count() * 2 > voters.len())
}

impl ReadIndex for Link {
    async fn confirm_and_wait_applied(&self) -> Result<u64, Failure> {
        let index = self.confirm_read_index().await?;
        self.wait_until_applied(index).await
    }

    fn should_retry(&self) -> bool {
        self.is_leader()
    }
}

/// The read barrier of a member that does not lead.
pub(crate) struct FollowerReadIndex {
    link: Arc<Link>,
}

impl FollowerReadIndex {
    pub(crate) fn new(link: Arc<Link>) -> Self {
        Self { link }
    }

    /// Asks the leader for a read index. A lost request has no effect, so it can be retried with whichever member leads
    /// then.
    async fn request_read_index(&self, leader: Peer) -> Result<u64, Failure> {
        let (remaining_ms, term) = (to_millis(READ_INDEX_TIMEOUT), self.link.log.vote_term());
        let question = Call::ReadIndexFor { id: self.link.id, term, remaining_ms };
        let call = self.link.call::<Result<u64, Failure>>(leader, Lane::Control, &question, READ_INDEX_TIMEOUT);
        let answer = self.link.run_until_leader_is_replaced(call).await.ok_or_else(no_leader_error)?;
        // Report every failure as `NoLeader` so that it is retried. The leader may recover or hand over a moment later.
        let index = answer.ok().and_then(Result::ok).ok_or_else(no_leader_error)?;
        self.link.leader_contact.confirm();
        Ok(index)
    }
}

impl ReadIndex for FollowerReadIndex {
    async fn confirm_and_wait_applied(&self) -> Result<u64, Failure> {
        let index = match self.link.route_to_leader() {
            // This member has become the leader since the read arrived.
            Route::Here { .. } => self.link.confirm_read_index().await?,
            Route::To(leader) => self.request_read_index(leader).await?,
            Route::Nowhere => return Err(no_leader_error()),
        };
        self.link.wait_until_applied(index).await
    }

    fn should_retry(&self) -> bool {
        true
    }
}
