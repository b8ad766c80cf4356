//! Brings a group's membership to the wanted replicas, one step at a time: add a learner, promote it once it has caught
//! up, and remove a voter that is no longer wanted.
//!
//! Invariants: a step depends only on the current membership, so any leader continues where another stopped; a voter is
//! removed only while the group has more voters than it should; a replica counts only for what it has applied. It
//! must not know why a replica is wanted.

use crate::model::group::ReplicaId;
use crate::model::{Failure, Why};
use crate::raft::handle::consensus::Consensus;
use crate::raft::handle::membership::LAG_MAX;
use crate::raft::protocol::message::{Change, MemberState};
use crate::raft::protocol::types::Member;
use crate::storage::mutant::LaterMutant;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MembershipStep {
    /// Adds a learner, or records a member's new name.
    SetNode(ReplicaId, Member),
    Promote(ReplicaId),
    Remove(ReplicaId),
}

impl fmt::Display for MembershipStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetNode(id, node) => write!(f, "place replica {id:016x} on {}", node.name),
            Self::Promote(id) => write!(f, "promote replica {id:016x}"),
            Self::Remove(id) => write!(f, "remove replica {id:016x}"),
        }
    }
}

/// Returns the next step, or `None` if there is nothing to do for now. `size` is how many voters the group should have.
/// `wanted` has fewer entries while a member has no replica yet.
pub(crate) fn plan_membership_step(
    states: &[MemberState],
    wanted: &BTreeMap<ReplicaId, Member>,
    size: usize,
) -> Option<MembershipStep> {
    let (voters, learners): (Vec<_>, Vec<_>) = states.iter().partition(|state| state.voter);
    let is_unwanted = |state: &&&MemberState| !wanted.contains_key(&state.id);
    let leaves_quorum = |leaving: &&&MemberState| {
        let reachable = voters.iter().filter(|voter| voter.id != leaving.id && voter.in_reach).count();
        let is_surplus = voters.len() > size || (voters.len() == size && LaterMutant::ReplicaRemovedEarly.is_active());
        is_surplus && reachable > (voters.len() - 1) / 2
    };
    // An unreachable voter goes first, and the leader last.
    let surplus =
        voters.iter().filter(is_unwanted).filter(leaves_quorum).min_by_key(|voter| (voter.in_reach, voter.leads));
    if let Some(leaving) = learners.iter().find(is_unwanted).or(surplus) {
        return Some(MembershipStep::Remove(leaving.id));
    }
    if let Some(learner) = learners.iter().find(|learner| learner.is_caught_up()) {
        return Some(MembershipStep::Promote(learner.id));
    }
    // Only one learner is sent the data at a time.
    let may_add = !learners.iter().any(|learner| learner.in_reach);
    let is_due = |(id, node): &(&ReplicaId, &Member)| {
        states.iter().find(|state| state.id == **id).map_or(may_add, |state| state.member != **node)
    };
    wanted.iter().find(is_due).map(|(id, node)| MembershipStep::SetNode(*id, node.clone()))
}

/// Takes a step on the group's leader. A leader that is to be removed hands over instead, and fails with `NoLeader`.
pub(crate) async fn take_membership_step(
    consensus: &Consensus,
    step: MembershipStep,
    timeout: Duration,
) -> Result<(), Failure> {
    let change = match step {
        MembershipStep::SetNode(id, node) => return consensus.membership().set_node(id, node).await,
        MembershipStep::Promote(id) => {
            wait_until_majority_applied(consensus, &[id].into(), timeout).await?;
            Change::Promote { id, max_lag: LAG_MAX, wait_ms: 0 }
        }
        MembershipStep::Remove(id) => {
            let mut voters = consensus.roster().voters();
            if voters.remove(&id) {
                wait_until_majority_applied(consensus, &voters, timeout).await?;
            }
            Change::Remove { id, force: false }
        }
    };
    consensus.membership().change_as_leader(change, timeout).await.map(drop)
}

/// Waits until a majority of `replicas` has applied as much as this one has now. A matching log is not enough: a few
/// entries can hold much data, and the entry of a move or a restore only names a file, which a replica fetches later.
async fn wait_until_majority_applied(
    consensus: &Consensus,
    replicas: &BTreeSet<ReplicaId>,
    timeout: Duration,
) -> Result<(), Failure> {
    let index = consensus.state().applied;
    let wait = async {
        loop {
            let reports = consensus.roster().describe_all(REPORT_TIMEOUT).await;
            let done = reports.iter().filter(|(id, report)| replicas.contains(id) && report.applied >= index);
            if done.count() > replicas.len() / 2 {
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
    use super::MembershipStep::{Promote, Remove, SetNode};
    use super::*;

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

    #[test]
    fn replacing_all_voters_never_leaves_fewer_than_three() {
        let (mut states, mut steps) = (vec![voter(1), voter(2), voter(3)], Vec::new());
        while let Some(step) = plan(&states, &[4, 5, 6], 3) {
            match &step {
                SetNode(id, _) => states.push(learner(*id)),
                Promote(id) => states.iter_mut().for_each(|state| state.voter |= state.id == *id),
                Remove(id) => states.retain(|state| state.id != *id),
            }
            assert!((3..=4).contains(&states.iter().filter(|state| state.voter).count()), "after {step:?}");
            steps.push(step);
        }
        assert_eq!(states, [voter(4), voter(5), voter(6)]);
        assert_eq!(steps.last(), Some(&Remove(1)), "the leader leaves last");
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
        assert_eq!(plan(&[voter(1), voter(2), down(voter(3)), voter(4)], &[1, 4, 5], 3), Some(Remove(3)));
        assert_eq!(plan(&[voter(1), down(voter(2)), down(voter(3))], &[3], 1), None);
    }

    #[test]
    fn learner_that_is_down_holds_up_no_other() {
        assert_eq!(plan(&[voter(1), down(learner(2))], &[1, 2, 3], 3), Some(SetNode(3, node(3))));
        assert_eq!(plan(&[voter(1), down(learner(2))], &[1], 1), Some(Remove(2)));
    }

    #[test]
    fn renamed_member_is_recorded() {
        let renamed = MemberState { member: build_replica_node(1, "old".to_owned()), ..voter(1) };
        assert_eq!(plan(&[renamed], &[1], 1), Some(SetNode(1, node(1))));
    }
}
