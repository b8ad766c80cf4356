//! Moves the leadership to the voter that has working links to the most members.
//!
//! Raft keeps a leader for as long as it reaches a majority. But a member serves its clients only if it can call the
//! leader, and the leader can call it. So one broken link, or a firewall that drops incoming connections, would stop a
//! member that another leader could serve.
//!
//! Invariants: a link works only if both ends can call each other; the leadership moves only to a voter with strictly
//! better links, so a member that is down or reaches nobody deposes no leader.

use crate::env::start_aligned_interval;
use crate::machine::FEATURE_LEVEL_0_5;
use crate::raft::handle::leadership::Leadership;
use crate::raft::handle::replica::Replica;
use crate::raft::handle::roster::Roster;
use crate::raft::protocol::message::Call;
use crate::raft::protocol::transport::{Lane, Peer, TransportError};
use crate::raft::protocol::types::{Member, MemberId};
use crate::storage::mutant::PlantedBug;
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Checks the links between this member and the others.
#[derive(Debug)]
pub(crate) struct Reachability {
    replica: Arc<Replica>,
    roster: Arc<Roster>,
    leadership: Arc<Leadership>,
    broken_links: Mutex<BTreeSet<MemberId>>,
}

/// What the leader has found in one look.
#[derive(Debug, Default)]
struct Survey {
    /// The members that another voter has a link to, and the leader has not.
    broken: BTreeSet<MemberId>,
    better_leader: Option<MemberId>,
}

impl Reachability {
    pub(super) fn new(replica: Arc<Replica>, roster: Arc<Roster>, leadership: Arc<Leadership>) -> Self {
        Self { replica, roster, leadership, broken_links: Mutex::default() }
    }

    /// Returns the members that others could reach while this member led, and that it has not reached since.
    pub(crate) fn list_broken_links(&self) -> Vec<Peer> {
        let broken = self.broken_links.lock().clone();
        self.roster.other_members().filter(|peer| broken.contains(&peer.id)).collect()
    }

    pub(super) async fn run(self: Arc<Self>) {
        let (link, mut looks) = (&self.replica.link, start_aligned_interval(LOOK_INTERVAL));
        let mut previous = Survey::default();
        loop {
            looks.tick().await;
            let is_due = link.is_leader() && link.applier.feature_level() >= FEATURE_LEVEL_0_5;
            let (survey, mended) = tokio::join!(
                async { if is_due { self.survey_links().await } else { Survey::default() } },
                self.select_linked(self.list_broken_links()),
            );
            // A member that has just started reaches some peers sooner than others, so everything must be seen twice.
            let broken = &survey.broken & &previous.broken;
            let heir = survey.better_leader.filter(|_| previous.better_leader.is_some() && !broken.is_empty());
            previous = survey;
            self.record_links(&mended, broken);
            if let Some(heir) = heir.filter(|_| !PlantedBug::LeaderIgnoresBrokenLinks.is_active()) {
                self.hand_over_to(heir).await;
                previous = Survey::default();
            }
        }
    }

    fn record_links(&self, mended: &BTreeSet<MemberId>, broken: BTreeSet<MemberId>) {
        let mut known = self.broken_links.lock();
        known.retain(|id| !mended.contains(id) && self.roster.get(*id).is_some());
        known.extend(broken);
    }

    async fn hand_over_to(&self, heir: MemberId) {
        let missed = Vec::from_iter(self.list_broken_links().into_iter().map(|peer| peer.member.name)).join(", ");
        let to = self.leadership.display_name(heir);
        tracing::warn!(
            broken_links = missed,
            new_leader = to,
            "handing over the leadership to a voter with more working links"
        );
        if let Err(failure) = self.leadership.transfer_to(heir, LOOK_INTERVAL).await {
            tracing::info!(to, %failure, "failed to hand over the leadership, will retry");
        }
    }

    async fn survey_links(&self) -> Survey {
        let (link, others) = (&self.replica.link, Vec::from_iter(self.roster.other_members()));
        let own = self.select_linked(others.clone()).await;
        let missed: BTreeSet<MemberId> = others.iter().map(|peer| peer.id).filter(|id| !own.contains(id)).collect();
        if missed.is_empty() {
            return Survey::default();
        }
        let (call, candidates) = (Call::ListLinks { missed: missed.clone() }, link.transfer_candidates());
        let ask = async |voter: Peer| {
            let (id, timeout) = (voter.id, self.replica.options.election_max * 3);
            Some((id, link.call(voter, Lane::Control, &call, timeout).await.ok()?))
        };
        let answers = join_all(others.into_iter().filter(|peer| candidates.contains(&peer.id)).map(ask)).await;
        let links: BTreeMap<MemberId, BTreeSet<MemberId>> = answers.into_iter().flatten().collect();
        let voters = self.roster.voters();
        let rank = |linked: &BTreeSet<MemberId>| (linked.intersection(&voters).count(), linked.len());
        let best = links.iter().max_by_key(|(_, linked)| rank(linked));
        Survey {
            broken: links.values().flat_map(|linked| linked & &missed).collect(),
            better_leader: best.filter(|(_, linked)| rank(linked) > rank(&own)).map(|(id, _)| *id),
        }
    }

    /// Answers `Call::ListLinks`. Usually the members in `missed` are down, and then no others need to be called.
    pub(super) async fn list_links(&self, missed: &BTreeSet<MemberId>) -> BTreeSet<MemberId> {
        let (first, rest) = self.roster.other_members().partition(|peer| missed.contains(&peer.id));
        let gained = self.select_linked(first).await;
        if gained.is_empty() { gained } else { &gained | &self.select_linked(rest).await }
    }

    /// Calls each of `peers`, and returns those that call back.
    async fn select_linked(&self, peers: Vec<Peer>) -> BTreeSet<MemberId> {
        let link = &self.replica.link;
        let Some(member) = self.roster.get(link.id).filter(|_| !peers.is_empty()) else { return BTreeSet::new() };
        let call = Call::ProbeLink { id: link.id, member };
        let probe = async |peer: Peer| {
            let id = peer.id;
            link.call(peer, Lane::Control, &call, self.replica.options.election_max)
                .await
                .unwrap_or(false)
                .then_some(id)
        };
        join_all(peers.into_iter().map(probe)).await.into_iter().flatten().collect()
    }

    /// Answers `Call::ProbeLink`. A new learner does not know the caller yet, so the call describes it.
    pub(super) async fn call_back(&self, id: MemberId, member: Member) -> bool {
        let caller = Peer { id, member: self.roster.get(id).unwrap_or(member) };
        let timeout = self.replica.options.election_max / 2;
        let call = |lane| self.replica.link.call::<u64>(caller.clone(), lane, &Call::WallClock, timeout);
        // Reads and writes use different connections. A call behind large writes may be slow, so it need only be sent.
        let (read, write) = tokio::join!(call(Lane::Control), call(Lane::Append));
        read.is_ok() && !matches!(write, Err(TransportError::Unreachable(_)))
    }
}
