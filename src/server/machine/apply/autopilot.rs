//! Applies the commands about autopilot to group 0's table.
//!
//! Invariant: a step that changes a group is recorded in the same entry. It must not know why a step was chosen.

use super::groups::{add_group, remove_group, set_members};
use crate::model::Rejection;
use crate::model::group::GroupTable;
use crate::model::group::autopilot::{AutopilotCommand, AutopilotTable, GroupChange, RECENT_STEPS_MAX};

pub(super) fn apply_autopilot_command(table: &mut GroupTable, command: AutopilotCommand) -> Result<(), Rejection> {
    let mut autopilot = table.autopilot.take().unwrap_or_default();
    match command {
        AutopilotCommand::RecordMembers { version, .. } | AutopilotCommand::ChangeGroup { version, .. }
            if version != autopilot.version =>
        {
            return Err(Rejection::ChangeInProgress);
        }
        AutopilotCommand::Configure(patch) => autopilot.settings = autopilot.settings.with_patch(patch)?,
        AutopilotCommand::SetDeparture { member, departure: Some(departure) } => {
            autopilot.departures.insert(member, departure);
        }
        AutopilotCommand::SetDeparture { member, departure: None } => drop(autopilot.departures.remove(&member)),
        AutopilotCommand::RecordMembers { zones, .. } => {
            autopilot.departures.retain(|member, _| zones.contains_key(member));
            autopilot.zones = zones;
        }
        AutopilotCommand::ChangeGroup { change, record, .. } => {
            change_group(table, &mut autopilot, change)?;
            autopilot.recent_steps.push_front(record);
        }
        AutopilotCommand::RecordStep(record) => autopilot.recent_steps.push_front(record),
        AutopilotCommand::HandOver { group, members } => drop(set_members(table, group, members)?),
    }
    autopilot.recent_steps.truncate(RECENT_STEPS_MAX);
    autopilot.version += 1;
    table.autopilot = Some(autopilot);
    Ok(())
}

fn change_group(table: &mut GroupTable, autopilot: &mut AutopilotTable, change: GroupChange) -> Result<(), Rejection> {
    match change {
        GroupChange::Add { members } => drop(autopilot.groups.insert(add_group(table, members)?)),
        GroupChange::Place { group, members } => drop(set_members(table, group, members)?),
        GroupChange::Remove { group } => {
            // The group may still be serving a deleted namespace.
            if !remove_group(table, group)?.pending_deletions.is_empty() {
                return Err(Rejection::ChangeInProgress);
            }
            autopilot.groups.remove(&group);
        }
    }
    Ok(())
}
