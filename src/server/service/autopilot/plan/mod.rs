//! The decision: a pure function from the cluster's facts to the next step. `voters` has the rules for group 0, and
//! `replicas` and `leaders` those for the other groups.
//!
//! Invariants: a vote or a replica goes only to a healthy member; no step lowers the number of further failures that a
//! group survives, unless an operator's drain or setting asks for it. It must not know how a step is taken.

mod leaders;
mod replicas;
#[cfg(test)]
mod tests;
mod voters;

use super::facts::{ClusterFacts, MemberHealth};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use tenure_model::group::GroupId;
use tenure_model::group::autopilot::{Departure, GroupChange};

/// With fewer members, no group survives a failure. Only a forced drain takes a group below this number.
pub(super) const MEMBERS_MIN: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// Changes the voters of group 0. Those that lose their vote become learners.
    SetVoters(BTreeSet<u64>),
    RemoveMember(u64),
    ChangeGroup(GroupChange),
    MoveLeader {
        group: GroupId,
        to: u64,
    },
}

impl Action {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::SetVoters(_) => "set-voters",
            Self::RemoveMember(_) => "remove-member",
            Self::ChangeGroup(GroupChange::Add { .. }) => "add-group",
            Self::ChangeGroup(GroupChange::Place { .. }) => "place-group",
            Self::ChangeGroup(GroupChange::Remove { .. }) => "remove-group",
            Self::MoveLeader { .. } => "move-leader",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) action: Action,
    pub(super) text: String,
    pub(super) reason: String,
}

/// Something that holds up a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    pub text: String,
    /// Whether it lasts until an operator acts.
    pub needs_operator: bool,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) next: Option<Step>,
    pub(super) waits: Vec<Wait>,
}

impl Plan {
    /// Makes this the next step, unless an earlier rule has found one.
    fn offer(&mut self, action: Action, text: String, reason: String) {
        self.next.get_or_insert(Step { action, text, reason });
    }

    fn wait(&mut self, text: String) {
        self.add_wait(Wait { text, needs_operator: false });
    }

    fn wait_for_operator(&mut self, text: String) {
        self.add_wait(Wait { text, needs_operator: true });
    }

    fn add_wait(&mut self, wait: Wait) {
        if !self.waits.contains(&wait) {
            self.waits.push(wait);
        }
    }
}

/// The rules run in the order of their urgency. It ignores whether autopilot is on.
pub(super) fn plan_next_step(facts: &ClusterFacts) -> Plan {
    let mut plan = Plan::default();
    if let Some(wait) = find_reason_to_stop(facts) {
        plan.add_wait(wait);
        return plan;
    }

    let unstable = facts.select_members(|member| member.is_staying() && member.health != MemberHealth::Stable);
    // A member that was added but never started holds up nothing.
    let matters = |member: &u64| facts.health_of(*member).is_responding() || facts.holds_anything(*member);
    let unstable: Vec<u64> = unstable.into_iter().filter(matters).collect();
    unstable.iter().for_each(|member| plan.wait(describe_unstable_member(facts, *member)));
    for ends in facts.list_broken_links() {
        plan.wait(format!("the network has recently failed between these members: {}", facts.join_names(ends)));
    }

    leaders::move_off_departing_members(facts, &mut plan);
    voters::replace_and_promote(facts, &mut plan);
    remove_departed_members(facts, &mut plan);
    replicas::remove_unwanted_groups(facts, &mut plan);
    let has_stalled_copy = replicas::note_stalled_copies(facts, &mut plan);
    // Most of the rules below can start a copy, and only one should run at a time.
    if let Some(text) = replicas::describe_running_copy(facts) {
        plan.wait(text);
        return plan;
    }
    replicas::replace_departing_members(facts, &mut plan);
    replicas::add_groups(facts, &mut plan);
    // Waiting for all members keeps a replica from moving twice when several join, or while they restart in turn.
    // After a copy has stalled, more moves that nothing forces would likely stall too.
    if unstable.is_empty() && !has_stalled_copy {
        voters::spread_over_zones(facts, &mut plan);
        replicas::resize_groups(facts, &mut plan);
        replicas::rebalance(facts, &mut plan);
    }
    leaders::spread(facts, &mut plan);
    replicas::note_unready_groups(facts, &mut plan);
    plan
}

fn find_reason_to_stop(facts: &ClusterFacts) -> Option<Wait> {
    let voters = facts.select_members(|member| member.is_voter);
    let healthy = voters.iter().filter(|voter| facts.health_of(**voter).is_healthy()).count();
    if healthy <= voters.len() / 2 {
        let text = format!("only {healthy} of {} voters are healthy, which is not a majority", voters.len());
        return Some(Wait { text, needs_operator: false });
    }

    let staying = facts.members.values().filter(|member| member.is_staying());
    let versions: BTreeSet<&str> = staying.filter_map(|member| member.version.as_deref()).collect();
    if versions.len() > 1 {
        let text = format!("an upgrade is under way: members run {}", Vec::from_iter(versions).join(" and "));
        return Some(Wait { text, needs_operator: false });
    }

    // So many failures suggest a fault of the network or of a zone, which copying data would make worse.
    let mut counted = facts.select_members(|member| member.departure.is_none());
    counted.retain(|member| facts.holds_anything(*member) || facts.health_of(*member).is_responding());
    let failed: Vec<u64> = counted.iter().copied().filter(|member| !facts.health_of(*member).is_responding()).collect();
    (failed.len() >= 2 && failed.len() * 3 >= counted.len()).then(|| Wait {
        text: format!(
            "{} of {} members are down ({}), which is too many to replace automatically: start them, or replace them \
             with `tenure member drain`",
            failed.len(),
            counted.len(),
            facts.join_names(failed.iter().copied())
        ),
        needs_operator: failed.iter().any(|member| facts.health_of(*member) == MemberHealth::Dead),
    })
}

fn describe_unstable_member(facts: &ClusterFacts, member: u64) -> String {
    let (name, settings) = (facts.name_of(member), facts.settings);
    let format_ms = |ms| humantime::format_duration(std::time::Duration::from_millis(ms));
    match facts.health_of(member) {
        MemberHealth::Starting => {
            format!("{name} has been healthy for less than {}", format_ms(settings.stable_after_ms))
        }
        MemberHealth::Unready => format!("{name} is catching up or not ready to serve"),
        _ => format!("{name} is down, and is considered dead after {} of downtime", format_ms(settings.dead_after_ms)),
    }
}

fn remove_departed_members(facts: &ClusterFacts, plan: &mut Plan) {
    for (id, member) in facts.members.iter().filter(|(id, _)| !facts.holds_anything(**id)) {
        let reason = match &member.departure {
            Some(Departure::Replaced { .. }) => facts.explain_departure(*id),
            // A member that still runs would exit when it is removed, so this waits until the operator has stopped it.
            Some(Departure::Leaving) if !member.health.is_responding() => "it was drained and has stopped".to_owned(),
            _ => continue,
        };
        plan.offer(Action::RemoveMember(*id), format!("remove {} from the cluster", member.name), reason);
    }
}

fn suggest_more_members(facts: &ClusterFacts) -> &'static str {
    match facts.members.values().any(|member| member.is_drained() && member.health.is_responding()) {
        true => "start another member, or cancel a drain",
        false => "start another member",
    }
}

/// Returns the largest odd number up to both `wanted` and `available`, and at least 1.
fn fit_odd_size(wanted: u64, available: usize) -> usize {
    usize::try_from(wanted).unwrap_or(usize::MAX).min(available).saturating_sub(1) / 2 * 2 + 1
}

fn replace_member(members: &BTreeSet<u64>, old: u64, new: u64) -> BTreeSet<u64> {
    members.iter().map(|member| if *member == old { new } else { *member }).collect()
}

fn omit_member(members: &BTreeSet<u64>, old: u64) -> BTreeSet<u64> {
    members.iter().copied().filter(|member| *member != old).collect()
}
