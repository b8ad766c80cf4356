//! The rules for where the groups run.
//!
//! A replica goes to the zone with the fewest of its group's replicas, and there to a member that holds the fewest.
//! Rendezvous hashing chooses among those. A replica then stays until it has to move, so a member that joins causes no
//! more moves than its share. Invariants: a step replaces at most one member of a group; a group on named members moves
//! only to the successor of a member that lost its disk. It must not know how much data or load a group has.
//!
//! Hashing alone, even with a cap for each member, would also move replicas between old members when a new one joins.

use super::{Action, MEMBERS_MIN, Plan, fit_odd_size, omit_member, replace_member, suggest_more_members};
use crate::autopilot::facts::{ClusterFacts, GroupFacts, MemberFacts, MemberHealth};
use crate::groups::weigh_for_rendezvous;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use tenure_model::group::autopilot::GroupChange;
use tenure_model::group::{GROUPS_MAX, GROUPS_PER_MEMBER_MAX, GroupId};

fn list_managed_groups(facts: &ClusterFacts) -> impl DoubleEndedIterator<Item = (GroupId, &GroupFacts)> {
    facts.groups.iter().filter(|(_, group)| group.is_managed).map(|(id, group)| (*id, group))
}

/// Returns the managed groups that serve, and that need no repair.
fn list_sound_groups(facts: &ClusterFacts) -> impl Iterator<Item = (GroupId, &GroupFacts)> {
    list_managed_groups(facts).filter(|(_, group)| {
        group.is_settled && group.leader.is_some() && group.members.iter().all(|member| facts.is_staying(*member))
    })
}

fn count_replicas_on(facts: &ClusterFacts, member: u64) -> usize {
    facts.groups.values().filter(|group| group.members.contains(&member)).count()
}

/// Returns the number of replicas that a group should have.
fn choose_size(facts: &ClusterFacts) -> usize {
    // The check before a drain counts dead members too, and a drain from before feature level 6 does not say if it was
    // forced.
    let has_drain = facts.members.values().any(MemberFacts::is_drained);
    let is_counted = |member: &&u64| has_drain || facts.is_staying(**member) || facts.holds_anything(**member);
    let count = facts.select_members(|member| !member.is_drained()).iter().filter(is_counted).count();
    // Members may have been removed since that check counted them.
    let is_guarded = facts.members.values().any(|member| member.is_drain_guarded);
    fit_odd_size(facts.settings.replicas, if is_guarded { count.max(MEMBERS_MIN) } else { count })
}

fn can_hold(facts: &ClusterFacts, member: u64, id: GroupId) -> bool {
    facts.list_groups_on(member).filter(|other| *other != id).count() < GROUPS_PER_MEMBER_MAX
}

/// Chooses the member for one more replica of a group that is on `members`.
fn choose_member(facts: &ClusterFacts, id: GroupId, members: &BTreeSet<u64>, health_min: MemberHealth) -> Option<u64> {
    // A single replica stays with a voter, so that the cluster does not depend on two members instead of one.
    let needs_voter = choose_size(facts) == 1;
    let able = facts.select_members(|member| {
        member.is_staying() && member.health >= health_min && member.has_room && (member.is_voter || !needs_voter)
    });
    able.difference(members).copied().filter(|member| can_hold(facts, *member, id)).min_by_key(|member| {
        let weight = weigh_for_rendezvous(id, &facts.name_of(*member));
        (facts.count_zone_mates(*member, members), count_replicas_on(facts, *member), Reverse(weight))
    })
}

/// Adds members until there are `size`. Returns `None` if too few are able.
fn add_members(
    facts: &ClusterFacts,
    id: GroupId,
    mut members: BTreeSet<u64>,
    size: usize,
    health_min: MemberHealth,
) -> Option<BTreeSet<u64>> {
    while members.len() < size {
        members.insert(choose_member(facts, id, &members, health_min)?);
    }
    Some(members)
}

fn offer_move(facts: &ClusterFacts, id: GroupId, old: u64, new: u64, reason: String, plan: &mut Plan) {
    let members = replace_member(&facts.groups[&id].members, old, new);
    let text = format!("move group {id} from {} to {}", facts.name_of(old), facts.name_of(new));
    plan.offer(Action::ChangeGroup(GroupChange::Place { group: id, members }), text, reason);
}

fn offer_resize(facts: &ClusterFacts, id: GroupId, members: BTreeSet<u64>, reason: String, plan: &mut Plan) {
    let text = format!("run group {id} on {}", facts.join_names(members.iter().copied()));
    plan.offer(Action::ChangeGroup(GroupChange::Place { group: id, members }), text, reason);
}

/// Returns each copy's group, the member that sends it, and the one that receives it, unless that one is down.
fn list_copies(facts: &ClusterFacts) -> impl Iterator<Item = (GroupId, u64, u64)> {
    let led = facts.groups.iter().filter_map(|(id, group)| Some((*id, group, group.leader?)));
    let copies =
        led.flat_map(|(id, group, from)| group.members.difference(&group.voters).map(move |to| (id, from, *to)));
    copies.filter(|(_, _, to)| can_receive(facts, *to))
}

fn can_receive(facts: &ClusterFacts, member: u64) -> bool {
    facts.is_staying(member) && facts.health_of(member).is_responding()
}

/// Says which replica is being copied. A copy that has stalled holds up no other.
pub(super) fn describe_running_copy(facts: &ClusterFacts) -> Option<String> {
    // A group grows by two voters at once, so one that is down holds up the other.
    let is_running = |group: &GroupFacts| {
        let mut receivers = group.members.difference(&group.voters);
        group.is_formed && receivers.all(|to| can_receive(facts, *to) && !group.cut_off.contains(to))
    };
    let (id, _, to) = list_copies(facts).find(|(id, ..)| is_running(&facts.groups[id]))?;
    Some(format!("group {id} is being copied to {}", facts.name_of(to)))
}

/// Returns whether there are any.
pub(super) fn note_stalled_copies(facts: &ClusterFacts, plan: &mut Plan) -> bool {
    let stalled: Vec<_> = list_copies(facts).filter(|(id, _, to)| facts.groups[id].cut_off.contains(to)).collect();
    for &(id, from, to) in &stalled {
        let (from, to) = (facts.name_of(from), facts.name_of(to));
        plan.wait_for_operator(format!(
            "group {id} cannot be copied to {to}, which does not hear from its leader {from}: check the network between \
             them, or choose another leader with `tenure group leader`"
        ));
    }
    !stalled.is_empty()
}

/// Keeps the plan from saying that there is nothing to wait for.
pub(super) fn note_unready_groups(facts: &ClusterFacts, plan: &mut Plan) {
    for (id, group) in list_managed_groups(facts) {
        if !group.is_formed {
            plan.wait(format!("group {id} is forming"));
        } else if group.leader.is_none() {
            plan.wait(format!("group {id} has no leader"));
        } else if !group.is_settled {
            plan.wait(format!("group {id} is changing its members"));
        }
    }
}

pub(super) fn replace_departing_members(facts: &ClusterFacts, plan: &mut Plan) {
    let mut due: Vec<(GroupId, u64)> = Vec::new();
    for (id, group) in &facts.groups {
        due.extend(group.members.iter().filter(|member| !facts.is_staying(**member)).map(|member| (*id, *member)));
    }
    // Replicas that are gone come before those that still serve.
    due.sort_by_key(|(_, old)| facts.health_of(*old));
    due.into_iter().for_each(|(id, old)| replace_departing_member(facts, id, old, plan));
}

fn replace_departing_member(facts: &ClusterFacts, id: GroupId, old: u64, plan: &mut Plan) {
    let (group, reason) = (&facts.groups[&id], facts.explain_departure(old));
    let successor = facts.find_successor(old).filter(|new| !group.members.contains(new) && can_hold(facts, *new, id));

    // Only a group's leader can change its voters, so a new placement would have no effect.
    if group.leader.is_none() {
        let may_return = |voter: &&u64| facts.health_of(**voter).is_responding() || facts.is_staying(**voter);
        return match group.voters.iter().filter(may_return).count() > group.voters.len() / 2 {
            true => plan.wait(format!("group {id} has no leader")),
            false => plan.wait_for_operator(format!("group {id} has lost its quorum: run `tenure doctor`")),
        };
    }
    if !group.is_managed && successor.is_none() {
        return plan.wait_for_operator(format!(
            "{reason}, but group {id} is pinned to specific members: use `tenure group set`"
        ));
    }

    // The previous change ends first, unless its new replica is the one that has to go.
    let is_changing = group.members.iter().any(|member| !group.voters.contains(member) && facts.is_staying(*member));
    // A departing leader first passes on the leadership, in `leaders::move_off_departing_members`.
    let can_pass_leadership = group.leader == Some(old) && group.voters.iter().any(|voter| facts.is_staying(*voter));
    let must_wait = (is_changing && group.voters.contains(&old)) || can_pass_leadership;
    if must_wait {
        return;
    }

    // A member that has rejoined after losing its disk gets its own replicas back, so no other member is considered. It
    // need not be stable yet, because the group lacks a replica until then.
    if let Some(successor) = successor {
        if facts.health_of(successor).is_healthy() {
            offer_move(facts, id, old, successor, reason, plan);
        }
        return;
    }

    let rest = omit_member(&group.members, old);
    let best = choose_member(facts, id, &rest, MemberHealth::Unready);
    // While the old replica serves, there is time to wait for the best member.
    let is_urgent = !facts.health_of(old).is_responding();
    let stable = choose_member(facts, id, &rest, MemberHealth::Stable).filter(|new| is_urgent || Some(*new) == best);
    // Without a replacement, only an operator's drain may shrink the group. A dead member keeps its place, because it
    // may return.
    if let Some(new) = stable {
        offer_move(facts, id, old, new, reason, plan);
    } else if facts.members.get(&old).is_some_and(|old| old.is_drained()) && choose_size(facts) < group.members.len() {
        shrink_group(facts, id, reason, plan);
    } else if best.is_none() && !facts.select_members(|member| member.is_voter && member.is_staying()).is_empty() {
        // A single replica needs a voter. While no voter stays, `voters::hand_over_vote` first has to promote a
        // learner, so asking for more members would be premature.
        plan.wait_for_operator(format!(
            "{reason}, and no member can take its replicas: {}",
            suggest_more_members(facts)
        ));
    }
}

/// Keeps the best members. They must all be healthy, so that the smaller group has a majority.
fn shrink_group(facts: &ClusterFacts, id: GroupId, reason: String, plan: &mut Plan) {
    let (group, size) = (&facts.groups[&id], choose_size(facts));
    let mut members = group.members.clone();
    members.retain(|member| facts.is_staying(*member) && facts.health_of(*member).is_healthy());
    let rank = |member: u64, members: &_| (facts.count_zone_mates(member, members), count_replicas_on(facts, member));
    while members.len() > size
        && let Some(worst) = members.iter().copied().max_by_key(|member| rank(*member, &members))
    {
        members.remove(&worst);
    }
    if members.len() == size {
        offer_resize(facts, id, members, reason, plan);
    }
}

pub(super) fn add_groups(facts: &ClusterFacts, plan: &mut Plan) {
    let (count, wanted, id) = (list_managed_groups(facts).count() as u64, facts.settings.groups, facts.next_group);
    if count >= wanted {
        return;
    }
    let reason = format!("autopilot manages too few groups (current: {count}, target: {wanted})");
    let choose = |health_min| add_members(facts, id, BTreeSet::new(), choose_size(facts), health_min);
    if facts.groups.len() >= GROUPS_MAX {
        plan.wait_for_operator(format!("{reason}, but a cluster has at most {GROUPS_MAX}: lower --groups"));
    } else if let Some(members) = choose(MemberHealth::Starting) {
        // An empty group costs nothing to move, so it does not wait for stable members.
        let text = format!("add Raft group {id} on {}", facts.join_names(members.iter().copied()));
        plan.offer(Action::ChangeGroup(GroupChange::Add { members }), text, reason);
    } else if facts.select_members(|member| member.is_staying() && !member.health.is_healthy()).is_empty() {
        // An unhealthy member may recover and take the group, so an operator is called only if there is none.
        plan.wait_for_operator(format!(
            "{reason}, but too few members have room for another (each holds at most {GROUPS_PER_MEMBER_MAX}): start \
             more members, or lower --groups"
        ));
    }
}

/// Removes an empty group that is not wanted, or that cannot elect a leader any more.
pub(super) fn remove_unwanted_groups(facts: &ClusterFacts, plan: &mut Plan) {
    let (count, wanted) = (list_managed_groups(facts).count() as u64, facts.settings.groups);
    for (id, group) in list_managed_groups(facts).rev().filter(|(_, group)| !group.is_in_use) {
        let gone = group
            .members
            .iter()
            .filter(|member| !facts.is_staying(**member) && !facts.health_of(**member).is_responding());
        // A group that is still forming may depend on any one member, because its founder starts it alone.
        let gone_max = if group.is_formed { group.members.len() / 2 } else { 0 };
        let reason = if count > wanted {
            format!("the target number of groups is {wanted}, and the cluster has {count}")
        } else if group.leader.is_none() && gone.count() > gone_max {
            "it has no namespaces, and too few of its members are left".to_owned()
        } else {
            continue;
        };
        return plan.offer(
            Action::ChangeGroup(GroupChange::Remove { group: id }),
            format!("remove group {id}"),
            reason,
        );
    }
    if count > wanted {
        plan.wait(format!("cannot reduce the number of groups from {count} to {wanted}: none is empty"));
    }
}

pub(super) fn resize_groups(facts: &ClusterFacts, plan: &mut Plan) {
    let (size, wanted) = (choose_size(facts), facts.settings.replicas);
    for (id, group) in list_sound_groups(facts) {
        let reason = format!("its replica count is {}, and the target is {wanted}", group.members.len());
        // `size` is rounded down to an odd number that the members can fill. Shrinking to it would drop working
        // replicas that the operator has asked for.
        if group.members.len() as u64 > wanted {
            shrink_group(facts, id, reason, plan);
        } else if group.members.len() < size {
            match add_members(facts, id, group.members.clone(), size, MemberHealth::Stable) {
                Some(members) => offer_resize(facts, id, members, reason, plan),
                None => plan.wait(format!("too few members have room to give each group {size} replicas")),
            }
        }
    }
}

/// Makes the move that does most for the spread over zones, or else for equal shares. Each move improves one of the
/// two and does not harm the zones, so the placement settles.
pub(super) fn rebalance(facts: &ClusterFacts, plan: &mut Plan) {
    let replicas = list_sound_groups(facts).flat_map(|(id, group)| group.members.iter().map(move |old| (id, *old)));
    let moves = replicas.filter_map(|(id, old)| {
        let rest = omit_member(&facts.groups[&id].members, old);
        let new = choose_member(facts, id, &rest, MemberHealth::Stable)?;
        let zone_gain = facts.count_zone_mates(old, &rest).checked_sub(facts.count_zone_mates(new, &rest))?;
        let (held, new_held) = (count_replicas_on(facts, old), count_replicas_on(facts, new));
        let rank = (zone_gain, held, Reverse(new_held), weigh_for_rendezvous(id, &facts.name_of(new)));
        // With a difference of only one, the two members would swap their counts and the replica could move back.
        (zone_gain > 0 || held > new_held + 1).then_some((rank, id, old, new))
    });
    let Some(((zone_gain, held, Reverse(new_held), _), id, old, new)) = moves.max() else { return };
    let reason = match zone_gain {
        0 => format!("{} holds {held} replicas, and {} holds {new_held}", facts.name_of(old), facts.name_of(new)),
        _ => format!("{} is in the same zone as another replica of the group", facts.name_of(old)),
    };
    offer_move(facts, id, old, new, reason, plan);
}
