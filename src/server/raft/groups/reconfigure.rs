//! Brings a group's membership to the wanted replicas, one step at a time: add a learner, change the voters once it has
//! caught up, and remove a learner that is no longer wanted.
//!
//! Invariants: a step depends only on the current membership, so any leader continues where another stopped; a replica
//! takes another's place in one joint change, so the group never depends on the newcomer; a replica counts only for
//! what it has applied. It must not know why a replica is wanted.

use crate::handle::consensus::Consensus;
use crate::protocol::message::{Change, MemberState};
use crate::protocol::types::Member;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use tenure_model::group::ReplicaId;
use tenure_model::{Failure, Why};
use tenure_storage::mutant::PlantedBug;

const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipStep {
    /// Adds a learner, or records a member's new name.
    SetNode(ReplicaId, Member),
    /// Those that leave become learners.
    ChangeVoters {
        leaving: BTreeSet<ReplicaId>,
        joining: BTreeSet<ReplicaId>,
    },
    RemoveLearner(ReplicaId),
}

impl fmt::Display for MembershipStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetNode(id, node) => write!(f, "place replica {id:016x} on {}", node.name),
            Self::ChangeVoters { leaving, joining } => match (leaving.is_empty(), joining.is_empty()) {
                (true, _) => write!(f, "promote replicas {joining:016x?}"),
                (_, true) => write!(f, "demote replicas {leaving:016x?}"),
                _ => write!(f, "replace replicas {leaving:016x?} with {joining:016x?}"),
            },
            Self::RemoveLearner(id) => write!(f, "remove replica {id:016x}"),
        }
    }
}

/// Returns the next step, or `None` if there is nothing to do for now. `size` is how many voters the group should have.
/// `wanted` has fewer entries while a member has no replica yet.
pub fn plan_membership_step(
    states: &[MemberState],
    wanted: &BTreeMap<ReplicaId, Member>,
    size: usize,
) -> Option<MembershipStep> {
    let (voters, learners): (Vec<_>, Vec<_>) = states.iter().partition(|state| state.voter);
    if let Some(unwanted) = learners.iter().find(|learner| !wanted.contains_key(&learner.id)) {
        return Some(MembershipStep::RemoveLearner(unwanted.id));
    }

    let mut unwanted: Vec<_> = voters.iter().copied().filter(|voter| !wanted.contains_key(&voter.id)).collect();
    // An unreachable voter goes first, and the leader last.
    unwanted.sort_by_key(|voter| (voter.in_reach, voter.leads));
    let ready: Vec<_> = learners.iter().copied().filter(|learner| learner.is_caught_up()).collect();
    let change = |(leaving, joining): (usize, usize)| {
        let to_ids = |states: &[&MemberState]| states.iter().map(|state| state.id).collect::<BTreeSet<_>>();
        let (leaving, joining) = (to_ids(unwanted.get(..leaving)?), to_ids(ready.get(..joining)?));
        let reachable = voters.iter().filter(|voter| voter.in_reach && !leaving.contains(&voter.id)).count();
        // Without a reachable majority of the new voters, the group could commit nothing, not even a way back.
        let has_quorum = reachable + joining.len() > (voters.len() + joining.len() - leaving.len()) / 2;
        let is_change = leaving.len() + joining.len() > 0;
        (has_quorum && is_change).then_some(MembershipStep::ChangeVoters { leaving, joining })
    };

    // An unwanted voter leaves without a successor only if the group is too large. Otherwise the group would tolerate
    // fewer failures until the successor has caught up.
    let surplus = (voters.len() + usize::from(PlantedBug::ReplicaRemovedEarly.is_active())).saturating_sub(size);
    let shrink = (surplus.min(unwanted.len()), 0);
    // The only voter needs a second one to which it can pass the leadership.
    let adds_first = voters.len() == 1 || PlantedBug::NewcomerVotesFirst.is_active();
    let replace = if adds_first && !unwanted.is_empty() { (0, 1) } else { (1, 1) };
    // One more voter alone would add a member that the group depends on, but no tolerance.
    let grow = (0, size.saturating_sub(voters.len()).min(1 + voters.len() % 2));
    if let Some(step) = [shrink, replace, grow].into_iter().find_map(change) {
        return Some(step);
    }

    // Only one learner is sent the data at a time.
    let may_add = learners.iter().all(|learner| !learner.in_reach || learner.is_caught_up());
    let is_due = |(id, node): &(&ReplicaId, &Member)| {
        states.iter().find(|state| state.id == **id).map_or(may_add, |state| state.member != **node)
    };
    wanted.iter().find(is_due).map(|(id, node)| MembershipStep::SetNode(*id, node.clone()))
}

/// Takes a step on the group's leader. A leader that is to be removed hands over instead, and fails with `NoLeader`.
pub async fn take_membership_step(
    consensus: &Consensus,
    step: MembershipStep,
    timeout: Duration,
) -> Result<(), Failure> {
    let (leaving, joining) = match step {
        MembershipStep::SetNode(id, node) => return consensus.membership().set_node(id, node).await,
        MembershipStep::RemoveLearner(id) => {
            return consensus
                .membership()
                .change_as_leader(Change::Remove { id, force: false }, timeout)
                .await
                .map(drop);
        }
        MembershipStep::ChangeVoters { leaving, joining } => (leaving, joining),
    };

    let old = consensus.roster().voters();
    let new = &(&old - &leaving) | &joining;
    wait_until_applied(consensus, &new, &joining, timeout).await?;
    if !new.contains(&consensus.state().id) {
        // Choose a voter that stays, or the next leader would have to hand over too.
        let states = consensus.roster().local_states().unwrap_or_default();
        let heir = states.iter().find(|state| state.voter && state.is_caught_up() && new.contains(&state.id));
        consensus.membership().change_as_leader(Change::Lead { to: heir.map(|heir| heir.id) }, timeout).await?;
        return Err(Failure::not_proposed(Why::NoLeader));
    }
    consensus.membership().set_voters(old, new).await
}

/// Waits until all of `joining`, and a majority of `voters`, have applied as much as this replica has now. A matching
/// log is not enough: a few entries can hold much data, and the entry of a move or a restore only names a file, which a
/// replica fetches later.
async fn wait_until_applied(
    consensus: &Consensus,
    voters: &BTreeSet<ReplicaId>,
    joining: &BTreeSet<ReplicaId>,
    timeout: Duration,
) -> Result<(), Failure> {
    let index = consensus.state().applied;
    let wait = async {
        loop {
            let reports = consensus.roster().describe_all(REPORT_TIMEOUT).await;
            let is_done = |id: &ReplicaId| reports.get(id).is_some_and(|report| report.applied >= index);
            if joining.iter().all(is_done) && voters.iter().filter(|id| is_done(id)).count() > voters.len() / 2 {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(timeout, wait).await.map_err(|_| Failure::not_proposed(Why::Timeout))
}

#[cfg(test)]
mod tests {
    use super::super::build_replica_node;
    use super::MembershipStep::{ChangeVoters, RemoveLearner, SetNode};
    use super::*;
    use crate::handle::membership::LAG_MAX;

    fn node(id: ReplicaId) -> Member {
        build_replica_node(id, format!("n{id}"))
    }

    /// Replica 1 leads.
    fn voter(id: ReplicaId) -> MemberState {
        let (matched, last_contact_ms) = (Some(9), Some(0));
        MemberState {
            id,
            member: node(id),
            voter: true,
            leads: id == 1,
            matched,
            lag: 0,
            last_contact_ms,
            in_reach: true,
        }
    }

    fn learner(id: ReplicaId) -> MemberState {
        MemberState { voter: false, ..voter(id) }
    }

    fn down(state: MemberState) -> MemberState {
        MemberState { in_reach: false, ..state }
    }

    fn plan(states: &[MemberState], wanted: &[ReplicaId], size: usize) -> Option<MembershipStep> {
        plan_membership_step(states, &wanted.iter().map(|id| (*id, node(*id))).collect(), size)
    }

    fn change(leaving: &[ReplicaId], joining: &[ReplicaId]) -> MembershipStep {
        ChangeVoters { leaving: leaving.iter().copied().collect(), joining: joining.iter().copied().collect() }
    }

    /// Takes steps until there is none. Returns each set of voters that the group has.
    fn settle(mut states: Vec<MemberState>, wanted: &[ReplicaId]) -> Vec<Vec<ReplicaId>> {
        let list_voters = |states: &[MemberState]| states.iter().filter(|at| at.voter).map(|at| at.id).collect();
        let mut passed: Vec<Vec<ReplicaId>> = vec![list_voters(&states)];
        while let Some(step) = plan(&states, wanted, wanted.len()) {
            match step {
                SetNode(id, _) => states.push(learner(id)),
                RemoveLearner(id) => states.retain(|state| state.id != id),
                ChangeVoters { leaving, joining } => {
                    states.iter_mut().for_each(|at| at.voter ^= leaving.contains(&at.id) || joining.contains(&at.id));
                    passed.push(list_voters(&states));
                }
            }
        }
        assert_eq!(states.iter().map(|state| state.id).collect::<Vec<_>>(), wanted);
        passed
    }

    #[test]
    fn voters_are_replaced_in_place_and_the_leader_last() {
        let passed = settle(vec![voter(1), voter(2), down(voter(3))], &[4, 5, 6]);
        assert_eq!(passed, [[1, 2, 3], [1, 2, 4], [1, 4, 5], [4, 5, 6]]);
        assert_eq!(settle(vec![voter(1)], &[2]), [vec![1], vec![1, 2], vec![2]]);
    }

    #[test]
    fn group_grows_and_shrinks_through_odd_sizes() {
        assert_eq!(settle(vec![voter(1)], &[1, 2, 3, 4, 5]), [vec![1], vec![1, 2, 3], vec![1, 2, 3, 4, 5]]);
        assert_eq!(settle((1..=5).map(voter).collect(), &[1, 2, 3]), [vec![1, 2, 3, 4, 5], vec![1, 2, 3]]);
        assert_eq!(settle(vec![voter(1)], &[1, 2]), [vec![1], vec![1, 2]], "unless an operator asks for another");
    }

    #[test]
    fn voter_stays_until_its_successor_votes() {
        assert_eq!(plan(&[voter(1), voter(2), voter(3)], &[1, 2], 3), None);
        assert_eq!(plan(&[voter(1), voter(2), voter(3), down(learner(4))], &[1, 2, 4], 3), None);
        let behind = MemberState { lag: LAG_MAX + 1, ..learner(4) };
        assert_eq!(plan(&[voter(1), voter(2), voter(3), behind], &[1, 4, 5], 3), None);
    }

    #[test]
    fn removal_keeps_a_reachable_majority() {
        assert_eq!(plan(&[voter(1), voter(2), down(voter(3)), voter(4)], &[1, 4, 5], 3), Some(change(&[3], &[])));
        assert_eq!(plan(&[voter(1), down(voter(2)), down(voter(3))], &[3], 1), None);
    }

    #[test]
    fn learner_that_is_down_holds_up_no_other() {
        assert_eq!(plan(&[voter(1), down(learner(2))], &[1, 2, 3], 3), Some(SetNode(3, node(3))));
        assert_eq!(plan(&[voter(1), down(learner(2))], &[1], 1), Some(RemoveLearner(2)));
    }

    #[test]
    fn renamed_member_is_recorded() {
        let renamed = MemberState { member: build_replica_node(1, "old".to_owned()), ..voter(1) };
        assert_eq!(plan(&[renamed], &[1], 1), Some(SetNode(1, node(1))));
    }
}
