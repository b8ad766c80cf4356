//! Applies the commands about autopilot to group 0's table.
//!
//! Invariant: a step that changes a group is recorded in the same entry. It must not know why a step was chosen.

use super::groups::{add_group, remove_group, set_members};
use crate::machine::state::scalars::FEATURE_LEVEL_0_5;
use crate::model::Rejection;
use crate::model::group::GroupTable;
use crate::model::group::autopilot::{AutopilotCommand, AutopilotMode, AutopilotTable, GroupChange, RECENT_STEPS_MAX};

pub(super) fn apply_autopilot_command(
    table: &mut GroupTable,
    command: AutopilotCommand,
    feature_level: u32,
) -> Result<(), Rejection> {
    let mut autopilot = table.autopilot.take().unwrap_or_default();
    match command {
        AutopilotCommand::RecordMembers { version, .. } | AutopilotCommand::ChangeGroup { version, .. }
            if version != autopilot.version =>
        {
            return Err(Rejection::ChangeInProgress);
        }
        AutopilotCommand::Configure(patch) => {
            autopilot.settings = autopilot.settings.with_patch(patch)?;
            autopilot.has_chosen_mode |= patch.mode.is_some() && feature_level >= FEATURE_LEVEL_0_5;
        }
        AutopilotCommand::TurnOnUnlessChosen if feature_level < FEATURE_LEVEL_0_5 => {
            return Err(Rejection::upgrade_needed());
        }
        AutopilotCommand::TurnOnUnlessChosen => {
            if !autopilot.has_chosen_mode && autopilot.settings.mode == AutopilotMode::Off {
                autopilot.settings.mode = AutopilotMode::On;
            }
            autopilot.has_chosen_mode = true;
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::state::scalars::FEATURE_LEVEL_0_4;
    use crate::model::codec;
    use crate::model::group::autopilot::AutopilotPatch;
    use AutopilotCommand::TurnOnUnlessChosen;
    use AutopilotMode::{Off, On, Paused};

    fn configure(mode: Option<AutopilotMode>) -> AutopilotCommand {
        AutopilotCommand::Configure(AutopilotPatch { mode, groups: Some(2), ..AutopilotPatch::default() })
    }

    #[test]
    fn only_a_chosen_mode_keeps_autopilot_from_being_turned_on() {
        for (commands, expected) in [
            (vec![TurnOnUnlessChosen], On),
            (vec![configure(None), TurnOnUnlessChosen], On),
            (vec![configure(Some(Off)), configure(None), TurnOnUnlessChosen], Off),
            (vec![configure(Some(On)), configure(Some(Paused)), TurnOnUnlessChosen], Paused),
            (vec![TurnOnUnlessChosen, configure(Some(Off)), TurnOnUnlessChosen], Off),
        ] {
            let mut table = GroupTable::default();
            for command in commands.clone() {
                apply_autopilot_command(&mut table, command, FEATURE_LEVEL_0_5).unwrap();
                table = codec::decode("the table", &codec::encode(&table).unwrap()).unwrap();
            }
            assert_eq!(table.autopilot_mode(), expected, "{commands:?}");
        }
    }

    #[test]
    fn table_keeps_the_format_of_level_5_at_that_level() {
        let mut table = GroupTable::default();
        apply_autopilot_command(&mut table, configure(Some(Off)), FEATURE_LEVEL_0_4).unwrap();
        assert_eq!(codec::encode(&table).unwrap()[0], 5);
        assert!(apply_autopilot_command(&mut table, TurnOnUnlessChosen, FEATURE_LEVEL_0_4).is_err());
    }
}
