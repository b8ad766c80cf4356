//! Applies the commands about Raft groups: in group 0 they change the table, and in another group they change its copy
//! of the cluster's settings, rights and namespaces.
//!
//! Invariants: a group's version rises with every change that the group has to follow; all of a group's replicas
//! descend from one founder. `Machines` creates and deletes the stores themselves. This module must not know which group
//! it runs in.

use super::autopilot::apply_autopilot_command;
use crate::machine::error::MachineError;
use crate::machine::state::root::Root;
use crate::machine::state::scalars::{FEATURE_LEVEL_0_3, FEATURE_LEVEL_0_4};
use crate::machine::writer::Machine;
use crate::model::group::moves::{Move, MoveId, MoveStage};
use crate::model::group::{
    GROUP_0, GROUPS_MAX, GROUPS_PER_MEMBER_MAX, Group, GroupCommand, GroupId, GroupMembership, GroupTable, GroupUpdate,
    Placement, ReplicaId, Stage,
};
use crate::model::limits::LOST_REVISIONS;
use crate::model::log::{NamespaceLimits, Reply};
use crate::model::namespace::{check_hosts, check_name};
use crate::model::{NamespaceId, Rejection};
use std::collections::BTreeSet;

fn invalid(field: &str, problem: String) -> Rejection {
    Rejection::Invalid { field: field.to_owned(), problem }
}

impl Machine {
    pub(super) fn apply_group_command(&mut self, command: GroupCommand) -> Result<Reply, MachineError> {
        let Root { numbers, namespaces, sum, .. } = &mut self.root;
        let id = match command {
            GroupCommand::Follow(update) => return self.follow_cluster(&update),
            _ if numbers.feature_level < FEATURE_LEVEL_0_3 => return Err(Rejection::upgrade_needed().into()),
            GroupCommand::Add { members } => namespaces.change_groups(sum, |table| add_group(table, members))?,
            GroupCommand::SetMembers { group, members } => namespaces.change_groups(sum, |table| {
                table.stop_managing(group);
                set_members(table, group, members)
            })?,
            GroupCommand::Enrol { group, member, replaces } => namespaces.change_groups(sum, |table| {
                let replica = enrol(table, group, member, replaces)?;
                if numbers.feature_level >= FEATURE_LEVEL_0_4 {
                    require_group(table, group)?.start_over_if_stuck(member);
                }
                Ok(replica)
            })?,
            GroupCommand::Reinstate { group, member, replica } => {
                namespaces.change_groups(sum, |table| reinstate(table, group, member, replica))?
            }
            GroupCommand::RecordMembership { group, version, membership } => {
                namespaces.change_groups(sum, |table| record_membership(table, group, version, &membership))?
            }
            GroupCommand::RecordProgress { group: id, version, revision_floor } => {
                namespaces.change_groups(sum, |table| {
                    let group = require_group(table, id)?;
                    group.applied_version = group.applied_version.max(version);
                    group.pending_deletions.retain(|_, deleted_at| *deleted_at > version);
                    table.advance_move();
                    Ok(())
                })?;
                namespaces.raise_revision_floor(revision_floor, sum);
                id
            }
            GroupCommand::CreateNamespace { name, hosts, placement } => {
                check_name(&name).and_then(|()| check_hosts(&hosts))?;
                require_formed(namespaces.groups(), placement.group)?;
                let id = self.root.create_namespace(&name, &hosts)?;
                self.root.namespaces.set_placement(id, placement, &mut self.root.sum);
                id
            }
            GroupCommand::BeginMove { namespace, to, max_pause_ms } => {
                namespaces.find_name(namespace).ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()))?;
                namespaces.change_groups(sum, |table| begin_move(table, namespace, to, max_pause_ms))?
            }
            GroupCommand::Remove { group: id } => {
                let removed = namespaces.change_groups(sum, |table| remove_group(table, id))?;
                // The group has not reported how far the deleted namespaces got.
                if !removed.pending_deletions.is_empty() {
                    namespaces.raise_revision_floor(namespaces.revision_floor().saturating_add(LOST_REVISIONS), sum);
                }
                id
            }
            GroupCommand::SetBackupPolicy(policy) => namespaces.change_groups(sum, |table| {
                table.backup_policy = policy;
                Ok(GROUP_0)
            })?,
            GroupCommand::StartBackupTimeline { from, to } => namespaces.change_groups(sum, |table| {
                if table.backup_timeline() == from {
                    table.later_timeline = Some(to);
                }
                Ok(GROUP_0)
            })?,
            GroupCommand::Autopilot(command) => namespaces.change_groups(sum, |table| {
                apply_autopilot_command(table, command, numbers.feature_level).map(|()| GROUP_0)
            })?,
            GroupCommand::AdvanceTime => namespaces.groups().own_group,
            GroupCommand::FinishMove { id } => namespaces.change_groups(sum, |table| finish_move(table, id))?,
            GroupCommand::UndoMove { id } => namespaces.change_groups(sum, |table| {
                require_move(table, id)?;
                table.end_move();
                Ok(id)
            })?,
        };
        Ok(Reply::TableChanged { id })
    }

    fn follow_cluster(&mut self, update: &GroupUpdate) -> Result<Reply, MachineError> {
        if self.root.namespaces.groups().copied_version != update.from_version {
            return Err(Rejection::ChangeInProgress.into());
        }
        let reply = self.raise_feature_level(update.feature_level)?;
        let root = &mut self.root;
        root.set_max_value_size(update.value_bytes_max);
        root.numbers.txn_limit = update.txn_limit;
        root.auth.copy_root_rights(&update.rights, &mut root.sum);
        root.namespaces.follow_cluster(update, &mut root.sum);
        Ok(reply)
    }
}

fn require_group(table: &mut GroupTable, id: GroupId) -> Result<&mut Group, Rejection> {
    table.groups.get_mut(&id).ok_or_else(|| Rejection::group_not_found(id))
}

fn require_formed(table: &GroupTable, id: GroupId) -> Result<(), Rejection> {
    let problem = match table.groups.get(&id) {
        Some(group) if group.stage == Stage::Formed => return Ok(()),
        Some(_) => format!("group {id} is still forming: start all of its members, and wait until it is ready"),
        None => format!("there is no group {id}: `tenure group ls` lists the groups"),
    };
    Err(invalid("group", problem))
}

pub(super) fn add_group(table: &mut GroupTable, members: BTreeSet<u64>) -> Result<GroupId, Rejection> {
    if table.groups.len() >= GROUPS_MAX {
        return Err(invalid("members", format!("the cluster has {GROUPS_MAX} groups, which is the limit")));
    }
    table.last_group += 1;
    let id = table.last_group;
    table.groups.insert(id, Group::default());
    set_members(table, id, members)
}

pub(super) fn remove_group(table: &mut GroupTable, id: GroupId) -> Result<Group, Rejection> {
    let count = table.list_namespaces_in(id).count();
    if count > 0 {
        return Err(invalid("id", format!("group {id} still has namespaces ({count}): move or delete them first")));
    }
    if table.current_move.is_some_and(|current| current.to == id) {
        return Err(Rejection::ChangeInProgress);
    }
    table.stop_managing(id);
    table.groups.remove(&id).ok_or_else(|| Rejection::group_not_found(id))
}

pub(super) fn set_members(table: &mut GroupTable, id: GroupId, members: BTreeSet<u64>) -> Result<GroupId, Rejection> {
    if ![1, 3, 5].contains(&members.len()) {
        return Err(invalid("members", format!("a group has 1, 3 or 5 members, not {}", members.len())));
    }
    let count_others = |member: u64| table.list_groups_on(member).filter(|(other, _)| *other != id).count();
    if let Some(full) = members.iter().find(|member| count_others(**member) >= GROUPS_PER_MEMBER_MAX) {
        let problem = format!("member {full:016x} holds {GROUPS_PER_MEMBER_MAX} groups already: choose another");
        return Err(invalid("members", problem));
    }
    let group = require_group(table, id)?;
    if group.stage == Stage::New {
        // There is no leader yet that could report these replicas as removed.
        group.replicas.retain(|member, _| members.contains(member));
    }
    group.members = members;
    table.mark_changed(id);
    Ok(id)
}

fn enrol(table: &mut GroupTable, id: GroupId, member: u64, former: Option<ReplicaId>) -> Result<ReplicaId, Rejection> {
    table.replicas_issued += 1;
    let replica = table.last_replica_id();
    let group = require_group(table, id)?;
    if !group.members.contains(&member) || group.replicas.insert(member, replica) != former {
        return Err(Rejection::ChangeInProgress);
    }
    table.mark_changed(id);
    Ok(replica)
}

fn reinstate(table: &mut GroupTable, id: GroupId, member: u64, replica: ReplicaId) -> Result<ReplicaId, Rejection> {
    let group = require_group(table, id)?;
    if !group.is_missing_voter(replica) {
        return Err(Rejection::ChangeInProgress);
    }
    group.replicas.insert(member, replica);
    table.mark_changed(id);
    Ok(replica)
}

fn record_membership(
    table: &mut GroupTable,
    id: GroupId,
    version: u64,
    membership: &GroupMembership,
) -> Result<GroupId, Rejection> {
    let group = require_group(table, id)?;
    let is_from_another_founder = group.founder().is_some_and(|founder| membership.voters != [founder].into());
    if version != group.version || membership.index < group.voters_index || is_from_another_founder {
        return Err(Rejection::ChangeInProgress);
    }
    group.record_membership(membership);
    Ok(id)
}

fn begin_move(
    table: &mut GroupTable,
    namespace: NamespaceId,
    to: GroupId,
    max_pause_ms: u64,
) -> Result<MoveId, Rejection> {
    if to != GROUP_0 {
        require_formed(table, to)?;
    }
    let from = table.group_of_namespace(namespace);
    if table.current_move.is_some() || from == to {
        return Err(Rejection::ChangeInProgress);
    }
    table.last_version += 1;
    let id = table.last_version;
    table.current_move = Some(Move { id, namespace, from, to, stage: MoveStage::Preparing, max_pause_ms });
    table.mark_changed(to);
    table.advance_move();
    Ok(id)
}

fn require_move(table: &GroupTable, id: MoveId) -> Result<Move, Rejection> {
    table.current_move.filter(|current| current.id == id).ok_or(Rejection::ChangeInProgress)
}

fn finish_move(table: &mut GroupTable, id: MoveId) -> Result<MoveId, Rejection> {
    let Move { namespace, to, stage: MoveStage::Copying, .. } = require_move(table, id)? else {
        return Err(Rejection::ChangeInProgress);
    };
    // For a namespace that leaves group 0, `Machines` fills in the limits from its store.
    let limits = table.placements.remove(&namespace).map_or(NamespaceLimits::default(), |placement| placement.limits);
    if to != GROUP_0 {
        table.placements.insert(namespace, Placement { group: to, limits });
    }
    table.end_move();
    Ok(id)
}
