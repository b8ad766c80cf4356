//! Judges autopilot's steps by what the simulation knows: each group's own log, and when each host really ran.

use super::{DAY_MS, STABLE_AFTER_MS, ZONES};
use crate::groups::find_replica;
use crate::host::{EPOCH_MS, slot_of};
use crate::world::World;
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::group::GroupId;
use tenure_raft::{Consensus, MemberId};

const OBSERVE_EVERY_US: u64 = 50_000;
/// How old the facts behind a step can be.
const FACTS_AGE_US: u64 = 4_500_000;
/// Higher than any group's id in a run.
const GROUP_IDS: GroupId = 40;

/// A member is listed for each of its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Membership {
    /// There are two during a change, the older first.
    voter_sets: Vec<Vec<MemberId>>,
    members: Vec<MemberId>,
}

impl Membership {
    /// Returns a replica's newest membership.
    fn read(replica: &Consensus, group: GroupId) -> Self {
        let nodes = replica.roster().list();
        let to_member = |id: &u64| if group == 0 { *id } else { u64::try_from(nodes[id].incarnation.0).unwrap() };
        let voter_sets =
            replica.roster().list_voter_sets().iter().map(|set| set.iter().map(to_member).collect()).collect();
        Self { voter_sets, members: nodes.keys().map(to_member).collect() }
    }
}

#[derive(Debug, Default)]
pub(super) struct Checks {
    observed_us: u64,
    /// When each host ran without a break: the start and the end of each such time.
    uptimes: BTreeMap<MemberId, Vec<(u64, u64)>>,
    /// Each group's newest committed voters, with the index of that membership. A member is listed for each replica.
    voters: BTreeMap<GroupId, (u64, Vec<MemberId>)>,
    /// Every membership that a replica has had in its log, committed or not, by group and index.
    memberships: BTreeMap<(GroupId, u64), Membership>,
    /// The members that are joining a group or its voters in the memberships that were seen since the last `take`.
    newcomers: Vec<MemberId>,
    /// Until then, autopilot may take a member that runs for dead.
    network_fault_until_us: u64,
    drained: BTreeSet<MemberId>,
    steps: BTreeSet<(u64, String)>,
}

impl Checks {
    /// A drain may cost group 0 a voter if no learner can take over.
    pub(super) fn excuse_drain(&mut self, member: MemberId) {
        self.drained.insert(member);
    }

    pub(super) fn excuse_network_fault(&mut self, until_us: u64) {
        self.network_fault_until_us = until_us + FACTS_AGE_US + STABLE_AFTER_MS * 1000;
    }

    pub(super) fn take_newcomers(&mut self) -> Vec<MemberId> {
        std::mem::take(&mut self.newcomers)
    }

    pub(super) fn list_voters(&self) -> impl Iterator<Item = (GroupId, &[MemberId])> {
        self.voters.iter().map(|(group, (_, voters))| (*group, &voters[..]))
    }

    pub(super) fn count_steps(&self) -> u64 {
        self.steps.len() as u64
    }

    /// Call it at each tick. A sync takes at least one, so no membership passes unseen.
    pub(super) fn observe(&mut self, world: &World) {
        for member in world.running_members().into_iter().filter_map(|id| world.net().member_handles(id)) {
            let replicas = (0..GROUP_IDS).filter_map(|group| Some((group, find_replica(&member, group)?)));
            replicas.for_each(|(group, replica)| self.check_membership(world, group, &replica));
        }
        let (before_us, now_us) = (self.observed_us, world.now_us());
        if now_us < before_us + OBSERVE_EVERY_US {
            return;
        }
        self.observed_us = now_us;
        for id in world.running_members().into_iter().filter(|id| !world.is_paused(*id)) {
            let times = self.uptimes.entry(id).or_default();
            // A member counts a short pause as an election.
            match times
                .last_mut()
                .filter(|(_, end)| *end == before_us || world.has_run_since(id, *end) && now_us < *end + 4_000_000)
            {
                Some((_, end)) => *end = now_us,
                None => times.push((before_us, now_us)),
            }
        }
        self.check_steps(world);
    }

    fn check_membership(&mut self, world: &World, group: GroupId, replica: &Consensus) {
        let (index, known_index) = (replica.roster().latest_index(), self.voters.get(&group).map(|(index, _)| *index));
        if Some(index) <= known_index {
            return;
        }
        let new = Membership::read(replica, group);
        if let [voters] = &new.voter_sets[..]
            && replica.roster().committed_index() == Some(index)
        {
            self.voters.insert(group, (index, voters.clone()));
        }
        if self.memberships.insert((group, index), new.clone()).as_ref() == Some(&new) {
            return;
        }
        let Some((_, old)) = self.memberships.range((group, 0)..(group, index)).next_back() else { return };
        let (Some(from), Some(to)) = (old.voter_sets.first(), new.voter_sets.last()) else { return };
        // One voter more or less needs no joint membership.
        let previous = if new.voter_sets.len() == 2 { new.voter_sets.first() } else { old.voter_sets.last() };
        if let Some(previous) = previous.filter(|previous| *previous != to) {
            self.check_change(world, group, previous, to);
        }
        let learners = new.members.iter().filter(|id| !old.members.contains(id));
        self.newcomers.extend(learners.chain(to.iter().filter(|id| !from.contains(id))));
    }

    fn check_change(&self, world: &World, group: GroupId, old: &[MemberId], new: &[MemberId]) {
        let is_drain = group == 0 && old.iter().any(|id| self.drained.contains(id) && !new.contains(id));
        let is_health_known = self.observed_us > self.network_fault_until_us;
        if old.len() < 3 {
            return;
        }
        if new.len() < 3 || (is_health_known && !is_drain && self.lowers_tolerance(old, new)) {
            world.record_violation(format!("tolerance: the voters of group {group} go from {old:?} to {new:?}"));
        }
        if is_health_known && self.depends_on_newcomer(old, new) {
            world.record_violation(format!("newcomer: group {group} needs one when it goes from {old:?} to {new:?}"));
        }
    }

    /// Whether the group would be lost with one of its new voters, although it keeps every old one that runs.
    fn depends_on_newcomer(&self, old: &[MemberId], new: &[MemberId]) -> bool {
        let is_up = |id: &&MemberId| {
            let last = self.uptimes.get(id).and_then(|times| times.last());
            last.is_some_and(|(_, end)| end + FACTS_AGE_US >= self.observed_us)
        };
        let is_quorum = |voters: &[MemberId], failed| {
            voters.iter().filter(|id| Some(**id) != failed).filter(is_up).count() > voters.len() / 2
        };
        let keeps_all = is_quorum(old, None) && old.iter().filter(is_up).all(|id| new.contains(id));
        keeps_all && new.iter().any(|id| !old.contains(id) && !is_quorum(new, Some(*id)))
    }

    /// Whether the group survives fewer further failures. A host that has just failed or returned gets the benefit of
    /// the doubt.
    fn lowers_tolerance(&self, old: &[MemberId], new: &[MemberId]) -> bool {
        let since_us = self.observed_us.saturating_sub(FACTS_AGE_US + STABLE_AFTER_MS * 1000);
        let is_up = |id: &&MemberId| {
            let last = self.uptimes.get(id).and_then(|times| times.last());
            last.is_some_and(|(start, end)| {
                if new.contains(id) { *end >= since_us } else { *start <= since_us && *end == self.observed_us }
            })
        };
        old.iter().filter(is_up).count() + new.len() / 2 > new.iter().filter(is_up).count() + old.len() / 2
    }

    fn check_steps(&mut self, world: &World) {
        let Some(leader) = world.leader().and_then(|id| world.net().member_handles(id)) else { return };
        let view = leader.consensus.reader().view();
        for step in view.group_table().autopilot.iter().flat_map(|autopilot| &autopilot.recent_steps).rev() {
            let step = (step.wall_ms, format!("{}, because {}", step.text, step.reason));
            if !self.steps.insert(step.clone()) {
                continue;
            }
            let (wall_ms, text) = step;
            // The leader's clock may be wrong by a day.
            let at_us = (wall_ms + DAY_MS.unsigned_abs() - EPOCH_MS) % DAY_MS.unsigned_abs() * 1000;
            world.trace().record(format!("{} ms: {text}", at_us / 1000));
            let slot = text.strip_prefix("make m").and_then(|rest| rest.split_once(" the leader")?.0.parse().ok());
            if slot.is_some_and(|slot| !self.was_stable(slot, at_us)) {
                world.record_violation(format!("early leader: {text}, although it has only just started"));
            }
        }
    }

    fn was_stable(&self, slot: u64, at_us: u64) -> bool {
        let mut times = self.uptimes.iter().filter(|(id, _)| slot_of(**id) == slot).flat_map(|(_, times)| times);
        times.any(|(start, end)| {
            start + STABLE_AFTER_MS * 1000 <= at_us.min(*end) + OBSERVE_EVERY_US && end + FACTS_AGE_US >= at_us
        })
    }

    /// Checks that each group has one replica in each zone, and that the members of a zone hold equal shares.
    pub(super) fn check_placement(&self, world: &World, groups: u64) {
        let members = world.unremoved_members();
        let placed = (1..GROUP_IDS).filter(|group| world.count_replica_disks(*group) > 0);
        let placed: Vec<&Vec<MemberId>> = placed.filter_map(|group| Some(&self.voters.get(&group)?.1)).collect();
        let is_spread = |voters: &&Vec<MemberId>| {
            let zones: BTreeSet<u64> =
                voters.iter().filter(|id| members.contains(id)).map(|id| slot_of(*id) % ZONES).collect();
            voters.len() == 3 && zones.len() == 3
        };
        let is_even = |zone| {
            let mates = members.iter().filter(|id| slot_of(**id) % ZONES == zone);
            let shares: BTreeSet<usize> =
                mates.map(|id| placed.iter().filter(|voters| voters.contains(id)).count()).collect();
            shares.last().unwrap() - shares.first().unwrap() <= 1
        };
        if !world.has_violations()
            && (placed.len() as u64 != groups || !placed.iter().all(is_spread) || !(0..ZONES).all(is_even))
        {
            world.record_violation(format!("placement: {members:?} hold {placed:?}"));
        }
    }
}
