//! The rules for which members lead.
//!
//! Invariant: leadership goes only to a stable member. It must not know how much load a group has.

use super::{Action, Plan};
use crate::PlantedBug;
use crate::autopilot::facts::{ClusterFacts, MemberHealth};
use std::collections::BTreeSet;
use tenure_model::group::{GROUP_0, GroupId};

fn count_leads(facts: &ClusterFacts, member: u64) -> usize {
    facts.list_groups_led_by(member).count()
}

/// Chooses the voter that leads the fewest groups.
fn choose_leader(facts: &ClusterFacts, voters: &BTreeSet<u64>) -> Option<u64> {
    let health_min =
        if PlantedBug::LeaderSentToStartingMember.is_active() { MemberHealth::Starting } else { MemberHealth::Stable };
    let able = voters.iter().copied().filter(|voter| facts.is_staying(*voter) && facts.health_of(*voter) >= health_min);
    // A leader at the end of a broken link would hand over again at once.
    let has_broken_link = |voter: &u64| {
        facts.list_broken_links().any(|ends| ends.contains(voter) && ends.iter().all(|end| voters.contains(end)))
    };
    able.filter(|voter| !has_broken_link(voter)).min_by_key(|voter| count_leads(facts, *voter))
}

fn offer_transfer(facts: &ClusterFacts, group: GroupId, to: u64, reason: String, plan: &mut Plan) {
    let text = format!("make {} the leader of group {group}", facts.name_of(to));
    plan.offer(Action::MoveLeader { group, to }, text, reason);
}

pub(super) fn move_off_departing_members(facts: &ClusterFacts, plan: &mut Plan) {
    let voters = facts.select_members(|member| member.is_voter);
    let others = facts.groups.iter().filter_map(|(id, group)| Some((*id, group.leader?, &group.voters)));
    for (group, leader, voters) in std::iter::once((GROUP_0, facts.leader, &voters)).chain(others) {
        if let Some(to) = choose_leader(facts, voters).filter(|_| !facts.is_staying(leader)) {
            return offer_transfer(facts, group, to, facts.explain_departure(leader), plan);
        }
    }
}

/// Leaves group 0 and the groups on named members alone, but counts their leaders.
pub(super) fn spread(facts: &ClusterFacts, plan: &mut Plan) {
    let groups = facts.groups.iter().filter(|(_, group)| group.is_managed && group.is_settled);
    let transfers = groups.filter_map(|(id, group)| {
        let (from, to) = (group.leader?, choose_leader(facts, &group.voters)?);
        let surplus = count_leads(facts, from).saturating_sub(count_leads(facts, to));
        (surplus > 1).then_some((surplus, *id, from, to))
    });
    if let Some((_, group, from, to)) = transfers.max() {
        let [(from, led), (name, to_led)] =
            [from, to].map(|member| (facts.name_of(member), count_leads(facts, member)));
        offer_transfer(facts, group, to, format!("{from} leads {led} groups, and {name} leads {to_led}"), plan);
    }
}
