//! Moves the leadership to the voter that has working links to the most members.
//!
//! Raft keeps a leader for as long as it reaches a majority. But a member serves its clients only if it can call the
//! leader, and the leader can call it. So one broken link, or a firewall that drops incoming connections, would stop a
//! member that another leader could serve.
//!
//! Invariants: a link works only if both ends can call each other; the leadership moves only to a voter with strictly
//! better links, so a member that is down or reaches nobody deposes no leader; a link counts as broken only if the
//! leader's probes fail before, while and after another voter's succeed, so neither does a member that stalls.

use crate::handle::leadership::Leadership;
use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::protocol::message::Call;
use crate::protocol::transport::{Lane, Peer, TransportError};
use crate::protocol::types::{Member, MemberId};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::start_aligned_interval;
use tenure_storage::mutant::PlantedBug;
use tokio::time::sleep;

/// How often the leader probes its links while nothing is written, and while clients write.
const IDLE_LOOK_INTERVAL: Duration = Duration::from_secs(1);
const BUSY_LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// For how long a link must fail, in multiples of the longest election timeout. A member or a proxy that has restarted
/// is dialled again within that time.
const BROKEN_AFTER_FACTOR: u32 = 3;
/// How many more probes a link must pass before the leadership moves for its sake.
const LINK_RECHECKS: u32 = 4;
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);
/// The least time between this member's hand-overs. It doubles with each one, until there is none for `COOL_DOWN_RESET`.
const COOL_DOWN: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(160));
const COOL_DOWN_RESET: Duration = Duration::from_secs(300);

type LinksByVoter = BTreeMap<MemberId, BTreeSet<MemberId>>;

/// Checks the links between this member and the others.
#[derive(Debug)]
pub struct Reachability {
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
    /// Whether the leader has links to no majority, so that most members cannot serve.
    is_cut_off: bool,
}

/// Keeps links that fail in turn from moving the leadership back and forth.
#[derive(Debug, Default)]
struct CoolDown {
    hand_overs: u32,
    last_at: Duration,
}

impl CoolDown {
    fn is_over(&self, now: Duration) -> bool {
        self.hand_overs == 0 || now >= self.last_at + COOL_DOWN.pause_after(self.hand_overs - 1)
    }

    fn record_hand_over(&mut self, now: Duration) {
        let earlier = if now < self.last_at + COOL_DOWN_RESET { self.hand_overs } else { 0 };
        *self = Self { hand_overs: earlier.saturating_add(1), last_at: now };
    }
}

impl Reachability {
    pub(in crate::handle) fn new(replica: Arc<Replica>, roster: Arc<Roster>, leadership: Arc<Leadership>) -> Self {
        Self { replica, roster, leadership, broken_links: Mutex::default() }
    }

    /// Returns the members that others could reach while this member led, and that it has not reached since.
    pub fn list_broken_links(&self) -> Vec<Peer> {
        let broken = self.broken_links.lock().clone();
        self.roster.other_members().filter(|peer| broken.contains(&peer.id)).collect()
    }

    pub(in crate::handle) async fn run(self: Arc<Self>) {
        let (link, clock) = (&self.replica.link, self.replica.clock());
        let (mut idle_looks, mut busy_looks) =
            (start_aligned_interval(IDLE_LOOK_INTERVAL), start_aligned_interval(BUSY_LOOK_INTERVAL));
        let (mut cool_down, mut applied, mut busy_until) = (CoolDown::default(), None, Duration::ZERO);
        loop {
            let is_idle_look = tokio::select! {
                _ = idle_looks.tick() => true,
                _ = busy_looks.tick() => false,
            };
            let now_applied = link.applier.progress().applied;
            if now_applied != applied && link.is_leader() {
                (applied, busy_until) = (now_applied, clock.monotonic() + IDLE_LOOK_INTERVAL);
            }
            if !is_idle_look && clock.monotonic() >= busy_until {
                continue;
            }

            let is_due = link.is_leader();
            let (survey, mended) = tokio::join!(
                async { if is_due { self.survey_links().await } else { Survey::default() } },
                self.select_linked(self.list_broken_links()),
            );
            self.record_links(&mended, survey.broken);
            if let Some(heir) = survey.better_leader
                && link.is_leader()
                && (survey.is_cut_off || cool_down.is_over(clock.monotonic()))
                && !PlantedBug::LeaderIgnoresBrokenLinks.is_active()
            {
                self.hand_over_to(heir).await;
                if !link.is_leader() {
                    cool_down.record_hand_over(clock.monotonic());
                }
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
        if let Err(failure) = self.leadership.transfer_to(heir, HAND_OVER_TIMEOUT).await {
            tracing::info!(to, %failure, "failed to hand over the leadership, will retry");
        }
    }

    async fn survey_links(&self) -> Survey {
        let (clock, election_max) = (self.replica.clock(), self.replica.options.election_max);
        let (began, others) = (clock.monotonic(), Vec::from_iter(self.roster.other_members()));
        let mut own = self.select_linked(others.clone()).await;
        let missed = Vec::from_iter(others.into_iter().filter(|peer| !own.contains(&peer.id)));
        if missed.is_empty() {
            return Survey::default();
        }
        let voters = self.roster.voters();
        // The leader is not in `linked`, and makes a majority with half of the voters.
        let is_minority = |linked: &BTreeSet<MemberId>| linked.intersection(&voters).count() < voters.len() / 2;

        // A leader whose packets are dropped is replaced as quickly as a silent one. Probes that failed at once were
        // refused, as by a proxy that restarts.
        let probe_time = clock.monotonic().saturating_sub(began);
        let is_urgent = is_minority(&own) && probe_time >= self.call_back_timeout();
        let ask_voters = async {
            if is_urgent {
                return tokio::join!(self.fetch_links(&missed), sleep(election_max)).0;
            }
            let window = sleep((election_max * BROKEN_AFTER_FACTOR).saturating_sub(probe_time));
            let links = self.fetch_links(&missed).await;
            // Another voter may have been the first to dial a member that has just come back.
            let redial = sleep(election_max * 3 / 2);
            tokio::join!(self.keep_steady_links(links, &missed), window, redial).0
        };
        let mut probes: FuturesUnordered<_> = missed.iter().map(|peer| self.probe_until_linked(peer)).collect();
        let mut ask_voters = std::pin::pin!(ask_voters);
        let links = loop {
            tokio::select! {
                biased;
                linked = probes.next() => match linked {
                    Some(id) => drop(own.insert(id)),
                    None => return Survey::default(),
                },
                links = &mut ask_voters => break links,
            }
        };
        let is_cut_off = is_minority(&own);
        if is_urgent && !is_cut_off {
            // The next look gives the remaining links their full time.
            return Survey::default();
        }

        let still_missed = BTreeSet::from_iter(missed.iter().map(|peer| peer.id).filter(|id| !own.contains(id)));
        let broken: BTreeSet<MemberId> = links.values().flat_map(|linked| linked & &still_missed).collect();
        let rank = |linked: &BTreeSet<MemberId>| (linked.intersection(&voters).count(), linked.len());
        let best = links.iter().max_by_key(|(_, linked)| rank(linked));
        let better_leader =
            best.filter(|(_, linked)| !broken.is_empty() && rank(linked) > rank(&own)).map(|(id, _)| *id);
        Survey { broken, better_leader, is_cut_off }
    }

    /// Asks the voters that could take over which links they have.
    async fn fetch_links(&self, missed: &[Peer]) -> LinksByVoter {
        let link = &self.replica.link;
        let call = Call::ListLinks { missed: missed.iter().map(|peer| peer.id).collect() };
        let ask = async |voter: Peer| {
            let (id, timeout) = (voter.id, self.replica.options.election_max * 3);
            // A voter that cannot be reached would hold up the others' answers.
            link.call::<u64>(voter.clone(), Lane::Control, &Call::WallClock, self.replica.options.election_max)
                .await
                .ok()?;
            Some((id, link.call(voter, Lane::Control, &call, timeout).await.ok()?))
        };
        let candidates = link.transfer_candidates();
        let answers = join_all(self.roster.other_members().filter(|peer| candidates.contains(&peer.id)).map(ask)).await;
        answers.into_iter().flatten().collect()
    }

    /// Asks the voters again, and drops their links to `missed` that fail even once. If a member loses packets, some
    /// voter's single probe usually gets through, and the leadership would go round. A voter that does not answer keeps
    /// its links, because it may be this leader that loses packets.
    async fn keep_steady_links(&self, mut links: LinksByVoter, missed: &[Peer]) -> LinksByVoter {
        if links.values().all(BTreeSet::is_empty) {
            return links;
        }
        let ask_again = async |round| {
            sleep(self.replica.options.election_max / 2 * round / LINK_RECHECKS).await;
            self.fetch_links(missed).await
        };
        for (voter, again) in join_all((1..=LINK_RECHECKS).map(ask_again)).await.into_iter().flatten() {
            let is_steady = |id: &MemberId| again.contains(id) || missed.iter().all(|peer| peer.id != *id);
            links.entry(voter).and_modify(|linked| linked.retain(is_steady));
        }
        links
    }

    /// A probe that times out is followed by the next at once, so a stalled member finds one whenever it runs.
    async fn probe_until_linked(&self, peer: &Peer) -> MemberId {
        loop {
            let pause = sleep(self.replica.options.heartbeat);
            if !self.select_linked(vec![peer.clone()]).await.is_empty() {
                return peer.id;
            }
            pause.await;
        }
    }

    fn call_back_timeout(&self) -> Duration {
        self.replica.options.election_max / 2
    }

    /// Answers `Call::ListLinks`. Usually the members in `missed` are down, and then no others need to be called.
    pub(in crate::handle) async fn list_links(&self, missed: &BTreeSet<MemberId>) -> BTreeSet<MemberId> {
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
    pub(in crate::handle) async fn call_back(&self, id: MemberId, member: Member) -> bool {
        let caller = Peer { id, member: self.roster.get(id).unwrap_or(member) };
        let timeout = self.call_back_timeout();
        let call = |lane| self.replica.link.call::<u64>(caller.clone(), lane, &Call::WallClock, timeout);
        // Reads and writes use different connections. A call behind large writes may be slow, so it need only be sent.
        let (read, write) = tokio::join!(call(Lane::Control), call(Lane::Append));
        read.is_ok() && !matches!(write, Err(TransportError::Unreachable(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hand_overs_become_rarer_until_the_links_are_calm() {
        let mut cool_down = CoolDown::default();
        let mut list_hand_overs = |seconds: std::ops::Range<u64>| {
            let mut hand_overs = Vec::new();
            for now in seconds.map(Duration::from_secs) {
                if cool_down.is_over(now) {
                    cool_down.record_hand_over(now);
                    hand_overs.push(now.as_secs());
                }
            }
            hand_overs
        };
        assert_eq!(list_hand_overs(0..500), [0, 5, 15, 35, 75, 155, 315, 475]);
        assert_eq!(list_hand_overs(800..810), [800, 805]);
    }
}
