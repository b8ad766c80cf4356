//! The list of members, how far each has replicated, and what each reports about itself. It never changes the
//! membership.
//!
//! Damage can cost the log its newest membership. Until the lost entries are back, the members are those that were saved
//! beside the log. They do not say who votes.

use crate::handle::replica::Replica;
use crate::proposals::batcher::Route;
use crate::protocol::message::{About, Call, MemberState};
use crate::protocol::transport::{Lane, Peer, TransportError};
use crate::protocol::types::{Member, MemberId, Types};
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_model::group::GroupMembership;
use tenure_model::{Failure, Why, to_millis};

/// A peer counts as reachable if it was heard from within this many of the longest election timeouts.
pub(super) const REACHABLE_WINDOW_FACTOR: u32 = 2;
/// How often a member without a leader asks whether it was removed.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A read-only view of the cluster's members.
#[derive(Debug)]
pub struct Roster {
    replica: Arc<Replica>,
    /// Set if this replica has started without some of its entries.
    saved_members: Option<BTreeMap<MemberId, Member>>,
    db_bytes: AtomicU64,
}

impl Roster {
    pub(super) fn new(replica: Arc<Replica>) -> Self {
        let saved_members = replica.health.get().lost_up_to().and_then(|_| replica.link.log.read_saved_members());
        Self { replica, saved_members, db_bytes: AtomicU64::new(0) }
    }

    fn find_saved_members(&self) -> Option<&BTreeMap<MemberId, Member>> {
        self.saved_members.as_ref().filter(|_| self.replica.health.get().lost_up_to().is_some())
    }

    #[must_use]
    pub fn list(&self) -> BTreeMap<MemberId, Member> {
        if let Some(saved) = self.find_saved_members() {
            return saved.clone();
        }
        let metrics = self.replica.link.server_metrics.borrow_watched();
        metrics.membership_config.nodes().map(|(id, member)| (*id, member.clone())).collect()
    }

    /// Every member but this one.
    pub fn other_members(&self) -> impl Iterator<Item = Peer> {
        let peers = self.list().into_iter().map(|(id, member)| Peer { id, member });
        peers.filter(|peer| peer.id != self.replica.link.id)
    }

    #[must_use]
    pub fn voters(&self) -> BTreeSet<MemberId> {
        self.replica.link.server_metrics.borrow_watched().membership_config.voter_ids().collect()
    }

    /// Returns each set of voters of which a leader needs a majority. There are two during a change.
    pub fn list_voter_sets(&self) -> Vec<BTreeSet<MemberId>> {
        self.replica.link.server_metrics.borrow_watched().membership_config.membership().get_joint_config().clone()
    }

    #[must_use]
    pub fn get(&self, id: MemberId) -> Option<Member> {
        if let Some(member) = self.find_saved_members().and_then(|saved| saved.get(&id)) {
            return Some(member.clone());
        }
        let metrics = self.replica.link.server_metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).cloned()
    }

    /// Finds a member by name, or else by hexadecimal id.
    #[must_use]
    pub fn find(&self, id_or_name: &str) -> Option<(MemberId, Member)> {
        let members = self.list();
        let number = MemberId::from_str_radix(id_or_name, 16).ok();
        let by_name = members.iter().find(|(_, member)| member.name == id_or_name);
        let found = by_name.or_else(|| members.iter().find(|(id, _)| Some(**id) == number));
        found.map(|(id, member)| (*id, member.clone()))
    }

    /// The log index of the newest committed membership, if there is one.
    #[must_use]
    pub fn committed_index(&self) -> Option<u64> {
        self.replica.link.server_metrics.borrow_watched().committed_membership_config.log_id().map(|at| at.index)
    }

    /// Returns the membership, unless a change of it is under way.
    pub fn settled_membership(&self) -> Option<GroupMembership> {
        let server = self.replica.link.server_metrics.borrow_watched();
        let (latest, committed) = (&server.membership_config, &server.committed_membership_config);
        let membership = latest.membership();
        let [voters] = membership.get_joint_config().as_slice() else { return None };
        let index = latest.log_id().filter(|at| Some(*at) == *committed.log_id())?.index;
        Some(GroupMembership { index, voters: voters.clone(), learners: membership.non_write_voter_ids().collect() })
    }

    /// The log index of the membership that `list` returns.
    #[must_use]
    pub fn latest_index(&self) -> u64 {
        self.replica.link.server_metrics.borrow_watched().membership_config.log_id().map_or(0, |at| at.index)
    }

    /// Calls `visit` with the members now, and again whenever they change. It returns only when Raft stops.
    pub async fn follow<F: Future<Output = ()>>(&self, visit: impl Fn(BTreeMap<MemberId, Member>) -> F) {
        let (server, mut changes) = (&self.replica.link.server_metrics, self.replica.link.server_changes.clone());
        loop {
            let seen = *server.borrow_watched().membership_config.log_id();
            visit(self.list()).await;
            if changes.wait_for(|()| *server.borrow_watched().membership_config.log_id() != seen).await.is_err() {
                return;
            }
        }
    }

    /// Whether `id` is a member. Only a leader in contact with a quorum knows for sure; all others return `None`.
    #[must_use]
    pub fn contains(&self, id: MemberId) -> Option<bool> {
        if !self.replica.state().is_confirmed_leader() {
            return None;
        }
        let server = self.replica.link.server_metrics.borrow_watched();
        let known = |nodes: &openraft::alias::StoredMembershipOf<Types>| nodes.get_node(&id).is_some();
        // A member shuts down when it is told `false`, and a removal that is not committed may still be undone.
        Some(known(&server.membership_config) || known(&server.committed_membership_config))
    }

    /// The replication state of all members, or `None` if this member does not lead.
    #[must_use]
    pub fn local_states(&self) -> Option<Vec<MemberState>> {
        let metrics = self.replica.link.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state != ServerState::Leader {
            return None;
        }
        let in_reach = self.replica.options.election_max * REACHABLE_WINDOW_FACTOR;
        let voters: BTreeSet<MemberId> = metrics.membership_config.voter_ids().collect();
        let state = |(&id, member): (&MemberId, &Member)| {
            let own = id == metrics.id;
            let matched = match metrics.replication.as_ref() {
                _ if own => metrics.last_log_index,
                Some(replication) => replication.get(&id).and_then(|at| at.as_ref().map(|at| at.index)),
                None => None,
            };
            let heard = metrics.heartbeat.as_ref().and_then(|heard| heard.get(&id)?.as_ref().map(|at| at.elapsed()));
            let heard = if own { Some(Duration::ZERO) } else { heard };
            MemberState {
                id,
                member: member.clone(),
                voter: voters.contains(&id),
                leads: own,
                matched,
                lag: metrics.last_log_index.map_or(0, |last| last + 1).saturating_sub(matched.map_or(0, |at| at + 1)),
                last_contact_ms: heard.map(to_millis),
                in_reach: heard.is_some_and(|heard| heard <= in_reach),
            }
        };
        Some(metrics.membership_config.nodes().map(state).collect())
    }

    /// The replication state of all members, as the leader knows it.
    ///
    /// # Errors
    /// If no leader could be asked.
    pub async fn fetch_states(&self, timeout: Duration) -> Result<Vec<MemberState>, Failure> {
        if let Some(states) = self.local_states() {
            return Ok(states);
        }
        let no_leader = || Failure::not_proposed(Why::NoLeader);
        let Route::To(leader) = self.replica.link.route_to_leader() else { return Err(no_leader()) };
        let answer: Option<Vec<MemberState>> =
            self.replica.link.call(leader, Lane::Control, &Call::Members, timeout).await.map_err(|_| no_leader())?;
        answer.ok_or_else(no_leader)
    }

    /// What this member reports about itself.
    #[must_use]
    pub(crate) fn describe_self(&self) -> About {
        let state = self.replica.state();
        About {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            leads: state.is_confirmed_leader(),
            applied: self.replica.link.applier.progress().applied.map(|at| at.index),
            db_bytes: self.db_bytes.load(Ordering::Relaxed),
        }
    }

    /// Asks all members for their reports at the same time. Members that do not answer are left out.
    pub async fn describe_all(&self, timeout: Duration) -> BTreeMap<MemberId, About> {
        self.describe_all_on(Lane::Control, timeout).await
    }

    /// Returns the release of each member that answers. It asks on the snapshot lane, where every release answers.
    pub async fn fetch_versions(&self, timeout: Duration) -> BTreeMap<MemberId, String> {
        self.describe_all_on(Lane::Snapshot, timeout).await.into_iter().map(|(id, about)| (id, about.version)).collect()
    }

    async fn describe_all_on(&self, lane: Lane, timeout: Duration) -> BTreeMap<MemberId, About> {
        let asked = self.list().into_iter().map(|(id, member)| async move {
            let about = if id == self.replica.link.id {
                self.describe_self()
            } else {
                self.replica.link.call(Peer { id, member }, lane, &Call::About, timeout).await.ok()?
            };
            Some((id, about))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Records the size of the data directory for `describe_self`.
    pub fn set_db_bytes(&self, bytes: u64) {
        self.db_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Waits until a leader says that this member was removed. A removed member gets no more messages, so it has to ask
    /// when it hears from no leader.
    pub async fn wait_until_removed(&self) {
        let own = self.replica.link.id;
        loop {
            tokio::time::sleep(REMOVAL_CHECK_INTERVAL).await;
            let members = self.list();
            if members.len() <= 1 || (self.replica.state().leader.is_some() && members.contains_key(&own)) {
                continue;
            }
            let others = members.into_iter().filter(|(id, _)| *id != own);
            let asked = others.map(|(id, member)| {
                let peer = Peer { id, member };
                async move {
                    self.replica.link.call(peer, Lane::Control, &Call::IsMember(own), REMOVAL_CHECK_INTERVAL).await
                }
            });
            let told: Vec<Result<Option<bool>, TransportError>> = join_all(asked).await;
            if told.into_iter().any(|told| matches!(told, Ok(Some(false)))) || self.replica.link.transport.was_removed()
            {
                return;
            }
        }
    }
}
