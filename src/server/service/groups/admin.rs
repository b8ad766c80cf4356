//! An operator's changes to groups: adding or removing one, choosing its members, and moving its leader.
//!
//! Invariant: a change is one entry in group 0's log, and waiting for its effect is optional. The API layer has checked
//! the caller's rights. It must not know how a group carries a change out.

use super::GroupInfo;
use crate::{Answer, Context, Groups, mark_outcome_unknown};
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_model::group::autopilot::AutopilotCommand;
use tenure_model::group::{GROUP_0, Group, GroupCommand, GroupId, GroupTable};
use tenure_model::log::{Command, Reply};
use tenure_model::{Failure, Rejection, Why};
use tenure_raft::Change;

fn invalid(field: &str, problem: String) -> Failure {
    Rejection::invalid(field, problem).into()
}

impl Groups<'_> {
    /// Adds a group on these members, which are given by name or id. Waits at most `wait` until it is ready.
    ///
    /// # Errors
    /// `MemberNotFound`, or `Invalid` unless there are 1, 3 or 5 different members.
    pub async fn add(
        self,
        context: &Context,
        members: &[String],
        wait: Duration,
    ) -> Result<Answer<GroupInfo>, Failure> {
        let members = self.find_members(context, members).await?;
        self.change_and_describe(context, GroupCommand::Add { members }, wait).await
    }

    /// Changes a group's members. Waits at most `wait` until it runs on exactly these. Autopilot no longer places it.
    ///
    /// # Errors
    /// The same as for `add`, or `Invalid` for group 0 or an unknown group.
    pub async fn set_members(
        self,
        context: &Context,
        group: GroupId,
        members: &[String],
        wait: Duration,
    ) -> Result<Answer<GroupInfo>, Failure> {
        if group == GROUP_0 {
            return Err(invalid("id", "group 0 runs on all members: change those with `tenure member`".to_owned()));
        }
        let members = self.find_members(context, members).await?;
        self.change_and_describe(context, GroupCommand::SetMembers { group, members }, wait).await
    }

    /// Removes a group that has no namespaces. Its replicas delete their files.
    ///
    /// # Errors
    /// `Invalid` for group 0, an unknown group, or one with namespaces.
    pub async fn remove(self, context: &Context, id: GroupId) -> Result<Answer<()>, Failure> {
        if id == GROUP_0 {
            return Err(invalid("id", "group 0 cannot be removed".to_owned()));
        }
        self.core.cluster().read_barrier(context.timeout).await?;
        self.core.group_table().require_group(id)?;
        // The group must have stopped serving its deleted namespaces before their names are free.
        let is_idle = |group: &Group| group.pending_deletions.is_empty() || self.is_lost(group);
        self.wait_for_table(context.timeout, |table| table.groups.get(&id).is_none_or(is_idle)).await?;
        self.propose(&GroupCommand::Remove { group: id }, context.timeout).await?;
        Ok(Answer::new(self.core.header(), ()))
    }

    async fn find_members(self, context: &Context, names: &[String]) -> Result<BTreeSet<u64>, Failure> {
        self.core.read_barrier(context).await?;
        if ![1, 3, 5].contains(&names.len()) {
            return Err(invalid("members", format!("a group has 1, 3 or 5 members, not {}", names.len())));
        }
        let mut members = BTreeSet::new();
        for name in names {
            context.audit_member_change(name)?;
            let (member, _) = self.service.roster().find(name)?;
            if !members.insert(member) {
                return Err(invalid("members", format!("{name} is listed twice: name each member once")));
            }
        }
        Ok(members)
    }

    async fn change_and_describe(
        self,
        context: &Context,
        command: GroupCommand,
        wait: Duration,
    ) -> Result<Answer<GroupInfo>, Failure> {
        let id = self.propose(&command, context.timeout).await?;
        self.core.cluster().read_barrier(context.timeout).await.map_err(mark_outcome_unknown)?;
        // A timeout is not an error: the change is committed, and the group's `state` shows that it has not finished.
        self.wait_for_table(wait, |table| table.groups.get(&id).is_some_and(Group::is_settled)).await.ok();
        self.describe(id).await
    }

    /// Proposes a command in group 0. Returns the id that it concerned.
    pub(crate) async fn propose(self, command: &GroupCommand, timeout: Duration) -> Result<u64, Failure> {
        let cluster = self.service.default_namespace_handle();
        match cluster.core.propose(&Context::system(timeout), Command::Group(command.clone()), None).await?.body {
            Reply::TableChanged { id } => Ok(id),
            other => Err(Failure::Fault(format!("a change of groups was answered with {other:?}"))),
        }
    }

    /// Moves the leadership of a group other than 0 to the member `to`, or else to the most up-to-date one. Returns the
    /// new leader's name.
    ///
    /// # Errors
    /// If the group does not run on this member, `to` does not vote in it, or does not take over in time.
    pub async fn transfer_leadership(
        self,
        context: &Context,
        id: GroupId,
        to: Option<&str>,
    ) -> Result<Answer<String>, Failure> {
        to.map_or(Ok(()), |name| context.audit_member_change(name))?;
        self.try_catch_up().await;
        let group = self.core.group_table().require_group(id)?.clone();
        let find_voter = |name: &str| -> Result<u64, Failure> {
            let (member, _) = self.service.roster().find(name)?;
            let replica = group.replicas.get(&member).filter(|replica| group.voters.contains(replica));
            replica.copied().ok_or_else(|| Rejection::NotAVoter(name.to_owned()).into())
        };
        let to = to.map(find_voter).transpose()?;
        let running = self.find_running(id).ok_or(Failure::not_proposed(Why::NotReady))?;
        let consensus = &running.core.parts().consensus;
        let leader = consensus.membership().change(Change::Lead { to }, context.timeout).await?;
        let name = consensus.roster().get(leader).map_or_else(|| format!("{leader:x}"), |node| node.name);
        Ok(Answer::new(self.core.header(), name))
    }
}

/// What changes to the cluster's members mean for groups.
impl Groups<'_> {
    pub(crate) fn ensure_holds_no_replica(self, member: u64) -> Result<(), Rejection> {
        let groups: Vec<String> =
            self.core.group_table().list_groups_on(member).map(|(id, _)| format!("group {id}")).collect();
        if groups.is_empty() {
            return Ok(());
        }
        let (name, groups) = (self.display_name(member), groups.join(" and "));
        Err(Rejection::MemberHoldsReplica(format!("{name} holds a replica of {groups}")))
    }

    pub(crate) fn ensure_not_sole_member(self, member: u64) -> Result<(), Rejection> {
        let table = self.core.group_table();
        match table
            .list_groups_on(member)
            .find(|(_, group)| group.members == [member].into() || group.list_holders().eq([member]))
        {
            Some((id, _)) => Err(Rejection::MemberHoldsReplica(format!(
                "{} holds the only replica of group {id}",
                self.display_name(member)
            ))),
            None => Ok(()),
        }
    }

    /// Puts `new` in the place of `old` in every group. Returns whether `old` is still in any.
    pub(crate) async fn hand_over_replicas(self, context: &Context, old: u64, new: u64) -> Result<bool, Failure> {
        let table = self.core.group_table();
        // Such a group would end up with one member fewer. All groups are checked first, so that a refusal changes
        // none.
        let has_both = |(_, group): &(GroupId, &Group)| group.members.contains(&old) && group.members.contains(&new);
        if let Some((id, _)) = table.list_groups_on(old).find(has_both) {
            let problem = format!("{} and its successor are both in group {id}", self.display_name(old));
            return Err(Rejection::MemberHoldsReplica(problem).into());
        }
        for (group, Group { members, .. }) in
            table.list_groups_on(old).filter(|(_, group)| group.members.contains(&old))
        {
            let members = members.iter().map(|member| if *member == old { new } else { *member }).collect();
            // `SetMembers` would pin the group, and autopilot would stop placing it.
            let command = match table.is_managed(group) {
                true => GroupCommand::Autopilot(AutopilotCommand::HandOver { group, members }),
                false => GroupCommand::SetMembers { group, members },
            };
            self.propose(&command, context.timeout).await?;
        }
        Ok(table.list_groups_on(old).next().is_some())
    }

    /// Waits until a member is in no group. It leaves one once its successor has caught up.
    pub(crate) async fn wait_until_member_left(self, member: u64, wait: Duration) -> Result<(), Failure> {
        let has_left = |table: &GroupTable| table.list_groups_on(member).next().is_none();
        match self.wait_for_table(wait, has_left).await {
            Err(Failure::Unavailable { why: Why::Timeout, .. }) => Err(Rejection::ChangeInProgress.into()),
            left => left,
        }
    }
}
