//! The changes to the table of groups that operators' commands and autopilot's steps are made of. This module must not
//! know who asked for a change.

use std::collections::BTreeSet;
use tenure_model::group::moves::{Move, MoveId, MoveStage};
use tenure_model::group::{
    GROUP_0, GROUPS_MAX, GROUPS_PER_MEMBER_MAX, Group, GroupId, GroupMembership, GroupTable, Placement, ReplicaId,
    Stage,
};
use tenure_model::log::NamespaceLimits;
use tenure_model::{NamespaceId, Rejection};

pub(super) fn require_group(table: &mut GroupTable, id: GroupId) -> Result<&mut Group, Rejection> {
    table.groups.get_mut(&id).ok_or_else(|| Rejection::group_not_found(id))
}

pub(super) fn require_formed(table: &GroupTable, id: GroupId) -> Result<(), Rejection> {
    let problem = match table.groups.get(&id) {
        Some(group) if group.stage == Stage::Formed => return Ok(()),
        Some(_) => format!("group {id} is still forming: start all of its members, and wait until it is ready"),
        None => format!("there is no group {id}: `tenure group ls` lists the groups"),
    };
    Err(Rejection::invalid("group", problem))
}

pub(super) fn add_group(table: &mut GroupTable, members: BTreeSet<u64>) -> Result<GroupId, Rejection> {
    if table.groups.len() >= GROUPS_MAX {
        return Err(Rejection::invalid("members", format!("the cluster has {GROUPS_MAX} groups, which is the limit")));
    }
    table.last_group += 1;
    let id = table.last_group;
    table.groups.insert(id, Group::default());
    set_members(table, id, members)
}

pub(super) fn remove_group(table: &mut GroupTable, id: GroupId) -> Result<Group, Rejection> {
    let count = table.list_namespaces_in(id).count();
    if count > 0 {
        return Err(Rejection::invalid(
            "id",
            format!("group {id} still has namespaces ({count}): move or delete them first"),
        ));
    }
    if table.current_move.is_some_and(|current| current.to == id) {
        return Err(Rejection::ChangeInProgress);
    }
    table.stop_managing(id);
    table.groups.remove(&id).ok_or_else(|| Rejection::group_not_found(id))
}

pub(super) fn set_members(table: &mut GroupTable, id: GroupId, members: BTreeSet<u64>) -> Result<GroupId, Rejection> {
    if ![1, 3, 5].contains(&members.len()) {
        return Err(Rejection::invalid("members", format!("a group has 1, 3 or 5 members, not {}", members.len())));
    }
    let count_others = |member: u64| table.list_groups_on(member).filter(|(other, _)| *other != id).count();
    if let Some(full) = members.iter().find(|member| count_others(**member) >= GROUPS_PER_MEMBER_MAX) {
        let problem = format!("member {full:016x} holds {GROUPS_PER_MEMBER_MAX} groups already: choose another");
        return Err(Rejection::invalid("members", problem));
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

pub(super) fn enrol(
    table: &mut GroupTable,
    id: GroupId,
    member: u64,
    former: Option<ReplicaId>,
) -> Result<ReplicaId, Rejection> {
    table.replicas_issued += 1;
    let replica = table.last_replica_id();
    let group = require_group(table, id)?;
    if !group.members.contains(&member) || group.replicas.insert(member, replica) != former {
        return Err(Rejection::ChangeInProgress);
    }
    table.mark_changed(id);
    Ok(replica)
}

pub(super) fn reinstate(
    table: &mut GroupTable,
    id: GroupId,
    member: u64,
    replica: ReplicaId,
) -> Result<ReplicaId, Rejection> {
    let group = require_group(table, id)?;
    if !group.is_missing_voter(replica) {
        return Err(Rejection::ChangeInProgress);
    }
    group.replicas.insert(member, replica);
    table.mark_changed(id);
    Ok(replica)
}

pub(super) fn record_membership(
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

pub(super) fn begin_move(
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

pub(super) fn require_move(table: &GroupTable, id: MoveId) -> Result<Move, Rejection> {
    table.current_move.filter(|current| current.id == id).ok_or(Rejection::ChangeInProgress)
}

pub(super) fn finish_move(table: &mut GroupTable, id: MoveId) -> Result<MoveId, Rejection> {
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
