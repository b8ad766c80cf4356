//! Judges autopilot's steps by what the simulation knows: each group's own log, and when each host really ran.

use super::{STABLE_AFTER_MS, ZONES};
use crate::groups::find_replica;
use crate::host::{EPOCH_MS, slot_of};
use crate::world::World;
use std::collections::{BTreeMap, BTreeSet};
use tenure::model::group::GroupId;
use tenure::raft::MemberId;

const OBSERVE_EVERY_US: u64 = 50_000;
/// How old the facts behind a step can be.
const FACTS_AGE_US: u64 = 4_500_000;
/// Higher than any group's id in a run.
const GROUP_IDS: GroupId = 40;

#[derive(Debug, Default)]
pub(super) struct Checks {
    observed_us: u64,
    /// When each host ran without a break: the start and the end of each such time.
    uptimes: BTreeMap<MemberId, Vec<(u64, u64)>>,
    /// Each group's newest committed voters, with the index of that membership. A member is listed for each replica.
    voters: BTreeMap<GroupId, (u64, Vec<MemberId>)>,
    drained: BTreeSet<MemberId>,
    steps: BTreeSet<(u64, String)>,
}

impl Checks {
    /// A drain may cost group 0 a voter if no learner can take over.
    pub(super) fn excuse_drain(&mut self, member: MemberId) {
        self.drained.insert(member);
    }

    pub(super) fn count_steps(&self) -> u64 {
        self.steps.len() as u64
    }

    pub(super) fn observe(&mut self, world: &World) {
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
        (0..GROUP_IDS).for_each(|group| self.check_voters(world, group));
        self.check_steps(world);
    }

    fn check_voters(&mut self, world: &World, group: GroupId) {
        for member in world.running_members().into_iter().filter_map(|id| world.net().member_handles(id)) {
            let Some(replica) = find_replica(&member, group) else { continue };
            let (roster, (known_index, old)) = (replica.roster(), self.voters.entry(group).or_default().clone());
            let Some(index) =
                roster.committed_index().filter(|index| *index > known_index && *index == roster.latest_index())
            else {
                continue;
            };
            let to_member =
                |id| if group == 0 { id } else { u64::try_from(roster.get(id).unwrap().incarnation.0).unwrap() };
            let new: Vec<MemberId> = roster.voters().into_iter().map(to_member).collect();
            let is_excused =
                group == 0 && new.len() >= 3 && old.iter().any(|id| self.drained.contains(id) && !new.contains(id));
            if old.len() >= 3 && !is_excused && (new.len() < 3 || self.lowers_tolerance(&old, &new)) {
                world.record_violation(format!("tolerance: the voters of group {group} went from {old:?} to {new:?}"));
            }
            self.voters.insert(group, (index, new));
        }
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
        for step in tenure::internal::autopilot::list_steps(&leader.consensus).into_iter().rev() {
            if !self.steps.insert(step.clone()) {
                continue;
            }
            let (wall_ms, text) = step;
            let at_us = (wall_ms - EPOCH_MS) * 1000;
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
