//! What a replica does to bring its group in line with group 0's table: it has the group apply the table's changes,
//! changes the group's membership, and reports both back to the table.
//!
//! Invariants: every step can be repeated, and starts from committed state only; the membership is changed only after a
//! barrier in group 0, and only once the table has recorded the previous change. It must not know who changed the table.

use crate::{Context, Groups};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::group::{Group, GroupCommand, GroupTable};
use tenure_model::log::Command;
use tenure_model::{Failure, Why};
use tenure_raft::{MembershipStep, build_replica_node, plan_membership_step, take_membership_step};
use tokio::sync::watch;

const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the leader looks at the membership while it is changing, and the pause after a failure.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
/// How often the leader checks a settled group for renamed or removed members.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a follower leaves a change of the table to the leader, which may be cut off from group 0.
const FOLLOWER_DELAY: Duration = Duration::from_millis(500);

pub(super) type TableWatch = watch::Receiver<Arc<GroupTable>>;

/// These methods are called on the handle of a group other than 0.
impl Groups<'_> {
    /// Runs until the table's sender is gone.
    pub(super) async fn follow_table(self, mut table: TableWatch) {
        let id = self.core.group_id();
        let is_behind = |group: &Group| group.applied_version < group.version;
        while table.wait_for(|table| table.groups.get(&id).is_some_and(is_behind)).await.is_ok() {
            // A follower gives the leader time, and then acts itself, because the leader may be cut off from group 0.
            if !self.core.is_leader() {
                tokio::time::sleep(FOLLOWER_DELAY).await;
            }
            if self.find_own_group().as_ref().is_some_and(is_behind)
                && let Err(failure) = self.apply_table().await
            {
                tracing::debug!(group = id, %failure, "failed to apply the table of groups, will retry");
            }
            tokio::time::timeout(BUSY_INTERVAL, table.changed()).await.ok();
        }
    }

    /// Returns the table's entry for this group, unless it no longer lists this replica.
    fn find_own_group(self) -> Option<Group> {
        let table = self.core.group_table();
        table.groups.get(&self.core.group_id()).filter(|group| group.has_replica(self.core.raft_id())).cloned()
    }

    async fn apply_table(self) -> Result<(), Failure> {
        let (group, context) = (self.core.group_id(), Context::system(STEP_TIMEOUT));
        self.core.read_barrier(&context).await?;
        let update = self.core.parts().consensus.readers().plan_group_update(group, &self.core.table_view());
        if let Some(update) = update {
            self.core.propose(&context, Command::Group(GroupCommand::Follow(update)), None).await?;
            self.core.read_barrier(&context).await?;
        }

        // The progress is reported even without an update, because an earlier attempt may have failed before this step.
        let view = self.core.view();
        let (version, revision_floor) = (view.group_table().copied_version, view.revision_floor());
        drop(view);
        self.propose(&GroupCommand::RecordProgress { group, version, revision_floor }, STEP_TIMEOUT).await.map(drop)
    }

    /// Runs until the table's sender is gone.
    pub(super) async fn reconcile_membership(self, mut table: TableWatch) {
        let mut next_loss_check = Duration::ZERO;
        loop {
            if self.plan_membership_work().is_some()
                && let Err(failure) = self.do_membership_work().await
            {
                tracing::debug!(group = self.core.group_id(), %failure, "failed to change a group's membership, will retry");
            }

            let is_settled = self.find_own_group().is_some_and(|group| group.is_settled());
            let now = self.core.parts().clock.monotonic();
            // A group that is lost during a change has no leader left to report its new voters, so every replica
            // checks.
            if !is_settled && now >= next_loss_check {
                next_loss_check = now + IDLE_INTERVAL;
                if let Err(failure) = self.report_if_lost(STEP_TIMEOUT).await {
                    tracing::debug!(group = self.core.group_id(), %failure, "failed to report a lost group, will retry");
                }
            }

            let pause = if is_settled { IDLE_INTERVAL } else { BUSY_INTERVAL };
            if let Ok(Err(_)) = tokio::time::timeout(pause, table.changed()).await {
                return;
            }
        }
    }

    /// Catches up with this group's log and with group 0's, then reports the membership or makes one change to it.
    async fn do_membership_work(self) -> Result<(), Failure> {
        // The leader must have applied any adoption before it removes the replicas that have the image.
        self.core.read_barrier(&Context::system(STEP_TIMEOUT)).await?;
        self.core.cluster().read_barrier(STEP_TIMEOUT).await?;
        match self.plan_membership_work() {
            Some(Work::Report(report)) => self.propose(&report, STEP_TIMEOUT).await.map(drop),
            Some(Work::Change(step)) => {
                let taken = take_membership_step(&self.core.parts().consensus, step.clone(), STEP_TIMEOUT);
                tokio::time::timeout(STEP_TIMEOUT, taken).await.unwrap_or(Err(Failure::not_proposed(Why::Timeout)))?;
                tracing::info!(group = self.core.group_id(), %step, "changed the group's membership");
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Returns `None` on a follower.
    fn plan_membership_work(self) -> Option<Work> {
        let roster = self.core.parts().consensus.roster();
        let (states, membership) = (roster.local_states()?, roster.settled_membership()?);
        let group = self.find_own_group()?;
        // The table must record each change before the next one is made, because requests are routed by its voters.
        let mut recorded = group.clone();
        recorded.record_membership(&membership);
        if recorded != group {
            let report =
                GroupCommand::RecordMembership { group: self.core.group_id(), version: group.version, membership };
            return Some(Work::Report(report));
        }

        let wanted = group.replicas.iter().filter(|(member, _)| group.members.contains(member));
        let wanted = wanted.filter_map(|(member, replica)| {
            Some((*replica, build_replica_node(*member, self.core.cluster().roster().get(*member)?.name)))
        });
        plan_membership_step(&states, &wanted.collect::<BTreeMap<_, _>>(), group.members.len()).map(Work::Change)
    }
}

enum Work {
    Report(GroupCommand),
    Change(MembershipStep),
}
