//! The rules for the voters of group 0.
//!
//! Invariant: a healthy voter that stays loses its vote only to a member in a better zone. It must not know the other
//! groups.

use super::{Action, MEMBERS_MIN, Plan, fit_odd_size, omit_member, replace_member, suggest_more_members};
use crate::autopilot::facts::{ClusterFacts, MemberHealth};
use std::collections::BTreeSet;

pub(super) fn replace_and_promote(facts: &ClusterFacts, plan: &mut Plan) {
    let voters = facts.select_members(|member| member.is_voter);
    let mut departing: Vec<u64> = voters.iter().copied().filter(|voter| !facts.is_staying(*voter)).collect();
    // The first offer wins. A voter that is down goes first, because it already counts against the quorum.
    departing.sort_by_key(|voter| facts.health_of(*voter));
    for old in &departing {
        hand_over_vote(facts, &voters, *old, plan);
    }
    if departing.is_empty() {
        let size = fit_odd_size(facts.settings.voters, voters.len() + list_stable_learners(facts).len());
        promote_learners(
            facts,
            &voters,
            size,
            &format!("the cluster has enough stable members for {size} voters"),
            plan,
        );
    }
}

fn hand_over_vote(facts: &ClusterFacts, voters: &BTreeSet<u64>, old: u64, plan: &mut Plan) {
    let (rest, name, reason) = (omit_member(voters, old), facts.name_of(old), facts.explain_departure(old));
    if old == facts.leader {
        // A leader cannot take away its own vote. It first passes on the leadership, which needs a voter that stays.
        if !rest.iter().any(|voter| facts.is_staying(*voter)) {
            promote_learners(facts, voters, voters.len() + 1, &reason, plan);
        }
        return;
    }

    // A voter beyond the configured number needs no replacement.
    let is_surplus = voters.len() as u64 > facts.settings.voters;
    let successor = facts.find_successor(old).filter(|successor| !voters.contains(successor));
    let new = match successor {
        // A member that has rejoined after losing its disk gets its own vote back. It need not be stable yet, because
        // the cluster tolerates one failure fewer until then.
        Some(successor) => Some(successor).filter(|successor| facts.health_of(*successor).is_healthy()),
        None => choose_learner(facts, &rest).filter(|_| !is_surplus),
    };
    if let Some(new) = new {
        let text = format!("replace voter {name} with {}", facts.name_of(new));
        return plan.offer(Action::SetVoters(replace_member(voters, old, new)), text, reason);
    }

    // A successor or a responding learner may soon be able to take the vote. Until then, it is too early to shrink the
    // cluster or to call an operator.
    let coming =
        facts.select_members(|member| !member.is_voter && member.is_staying() && member.health.is_responding());
    let expects_replacement = successor.is_some() || (!coming.is_empty() && !is_surplus);
    if expects_replacement {
        return;
    }

    // Fewer than `MEMBERS_MIN` voters survive no failure, so only a forced drain goes below that, and only if too few
    // members remain to fill the votes. Dead members count as remaining, so that an outage does not cause it.
    let remaining = facts.select_members(|member| !member.is_drained());
    let is_forced_out = facts.members.get(&old).is_some_and(|old| old.is_drained() && !old.is_drain_guarded);
    let may_shrink = voters.len() > MEMBERS_MIN || (is_forced_out && remaining.len() < voters.len());
    if !may_shrink {
        plan.wait_for_operator(format!(
            "{reason}, and no member can replace it as a voter: {}",
            suggest_more_members(facts)
        ));
    } else if rest.iter().filter(|voter| facts.health_of(**voter).is_healthy()).count() > rest.len() / 2 {
        // Without a healthy majority of the remaining voters, group 0 might be unable to commit anything.
        plan.offer(Action::SetVoters(rest), format!("make {name} a learner"), reason);
    }
}

/// Promotes learners in one change, if there are enough to reach `size` voters.
fn promote_learners(facts: &ClusterFacts, voters: &BTreeSet<u64>, size: usize, reason: &str, plan: &mut Plan) {
    let mut grown = voters.clone();
    while grown.len() < size {
        let Some(learner) = choose_learner(facts, &grown) else { return };
        grown.insert(learner);
    }
    if grown != *voters {
        let text = format!("promote {}", facts.join_names(grown.difference(voters).copied()));
        plan.offer(Action::SetVoters(grown), text, reason.to_owned());
    }
}

pub(super) fn spread_over_zones(facts: &ClusterFacts, plan: &mut Plan) {
    let voters = facts.select_members(|member| member.is_voter);
    // The leader is skipped, because it cannot take away its own vote.
    for old in omit_member(&voters, facts.leader) {
        let rest = omit_member(&voters, old);
        let is_better = |new: &u64| facts.count_zone_mates(*new, &rest) < facts.count_zone_mates(old, &rest);
        if let Some(new) = choose_learner(facts, &rest).filter(is_better) {
            let (name, new_name) = (facts.name_of(old), facts.name_of(new));
            let (text, reason) = (
                format!("replace voter {name} with {new_name}"),
                format!("{name} is in the same zone as another voter"),
            );
            return plan.offer(Action::SetVoters(replace_member(&voters, old, new)), text, reason);
        }
    }
}

fn list_stable_learners(facts: &ClusterFacts) -> BTreeSet<u64> {
    facts.select_members(|member| !member.is_voter && member.is_staying() && member.health == MemberHealth::Stable)
}

/// Chooses the learner whose zone has the fewest of `voters`.
fn choose_learner(facts: &ClusterFacts, voters: &BTreeSet<u64>) -> Option<u64> {
    let learners = list_stable_learners(facts);
    let rank = |learner: &u64| (facts.count_zone_mates(*learner, voters), facts.name_of(*learner));
    learners.difference(voters).copied().min_by_key(rank)
}
