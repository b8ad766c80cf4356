//! Applies the commands about Raft groups: in group 0 they change the table, and in another group they change its copy
//! of the cluster's settings, rights and namespaces.
//!
//! Invariants: a group's version rises with every change that the group has to follow; all of a group's replicas
//! descend from one founder. `Machines` creates and deletes the stores themselves. This module must not know which group
//! it runs in.

mod autopilot;
mod table;

use crate::error::MachineError;
use crate::levels;
use crate::state::root::Root;
use crate::writer::Machine;
use autopilot::apply_autopilot_command;
use table::{
    add_group, begin_move, enrol, finish_move, record_membership, reinstate, remove_group, require_formed,
    require_group, require_move, set_members,
};
use tenure_model::Rejection;
use tenure_model::group::{GROUP_0, GroupCommand, GroupUpdate};
use tenure_model::limits::LOST_REVISIONS;
use tenure_model::log::Reply;
use tenure_model::namespace::{check_hosts, check_name};

impl Machine {
    pub(super) fn apply_group_command(&mut self, command: GroupCommand) -> Result<Reply, MachineError> {
        let Root { numbers, namespaces, sum, .. } = &mut self.root;
        let id = match command {
            GroupCommand::Follow(update) => return self.follow_cluster(&update),
            _ if numbers.feature_level < levels::GROUPS => return Err(Rejection::upgrade_needed().into()),
            GroupCommand::Add { members } => namespaces.change_groups(sum, |table| add_group(table, members))?,
            GroupCommand::SetMembers { group, members } => namespaces.change_groups(sum, |table| {
                table.stop_managing(group);
                set_members(table, group, members)
            })?,
            GroupCommand::Enrol { group, member, replaces } => namespaces.change_groups(sum, |table| {
                let replica = enrol(table, group, member, replaces)?;
                if numbers.feature_level >= levels::REPLICA_RESTARTS {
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
            GroupCommand::BeginRestore(_) if numbers.feature_level < levels::ANNOUNCED_RESTORES => {
                return Err(Rejection::upgrade_needed().into());
            }
            GroupCommand::BeginRestore(restore) => {
                namespaces.change_groups(sum, |table| Ok(table.restores.begin(restore)))?
            }
            GroupCommand::EndRestore { id } => namespaces.change_groups(sum, |table| {
                table.restores.open.remove(&id);
                Ok(id)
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
