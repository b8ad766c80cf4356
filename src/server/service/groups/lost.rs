//! Tells the table that a group was lost during a change of its voters. The group's leader reports each change, so the
//! table would otherwise count the earlier voters for good.
//!
//! Invariant: a group is reported only if none of its replicas can ever be elected. This module must not know how a lost
//! group is restored.

use crate::Groups;
use crate::questions::Question;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_model::Failure;
use tenure_model::group::{GroupCommand, GroupId, GroupMembership, ReplicaId};
use tenure_raft::member_of_replica;

/// Voters of which a leader needs a majority, each with its member.
type VoterSet = BTreeMap<ReplicaId, u64>;

impl Groups<'_> {
    /// Answers `Question::Voters`.
    pub(crate) fn list_voter_sets(self, group: GroupId) -> Option<Vec<VoterSet>> {
        let running = self.find_running(group)?;
        let roster = running.core.parts().consensus.roster();
        let add_members = |voters: BTreeSet<ReplicaId>| {
            voters.into_iter().map(|id| Some((id, member_of_replica(&roster.get(id)?)))).collect()
        };
        roster.list_voter_sets().into_iter().map(add_members).collect()
    }

    /// Returns a set of which half or more have been removed from the cluster.
    fn find_lost_set(self, sets: Vec<VoterSet>) -> Option<VoterSet> {
        sets.into_iter().find(|set| !set.is_empty() && self.has_lost_majority(set.values().copied(), set.len()))
    }

    /// Call it on the handle of a group other than 0. It asks no other member unless the group seems lost.
    pub(super) async fn report_if_lost(self, timeout: Duration) -> Result<(), Failure> {
        let (id, roster) = (self.core.group_id(), self.core.parts().consensus.roster());
        let find_unreported = || {
            let lost = self.find_lost_set(self.list_voter_sets(id)?)?;
            Some((self.core.group_table().groups.get(&id).filter(|group| !self.is_lost(group))?.clone(), lost))
        };
        let Some((group, _)) = find_unreported() else { return Ok(()) };

        // A replica with an older log may have voters that are still there.
        let (question, survivors) = (Question::Voters { group: id }, group.replicas.keys());
        let answers = survivors.filter(|member| self.is_member(**member)).map(|at| self.ask_member(*at, &question));
        let answers = join_all(answers).await;

        // A member that has just joined must not be taken for one that was removed.
        self.core.cluster().read_barrier(timeout).await?;
        // A survivor that does not answer might still be elected, so it prevents the report.
        let is_lost_for_all = answers.into_iter().all(|sets| sets.and_then(|sets| self.find_lost_set(sets)).is_some());
        // The answers count only if the group has not changed in the table while they were collected.
        let Some((_, lost)) = find_unreported().filter(|(now, _)| *now == group && is_lost_for_all) else {
            return Ok(());
        };

        let voters: BTreeSet<ReplicaId> = lost.into_keys().collect();
        let learners = roster.list().into_keys().filter(|replica| !voters.contains(replica)).collect();
        let membership = GroupMembership { index: roster.latest_index(), voters, learners };
        let report = GroupCommand::RecordMembership { group: id, version: group.version, membership };
        self.propose(&report, timeout).await.map(drop)
    }
}
