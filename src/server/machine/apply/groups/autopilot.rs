//! Applies the commands about autopilot to group 0's table.
//!
//! Invariant: a step that changes a group is recorded in the same entry. It must not know why a step was chosen.

use super::table::{add_group, remove_group, set_members};
use crate::levels;
use tenure_model::Rejection;
use tenure_model::group::GroupTable;
use tenure_model::group::autopilot::{AutopilotCommand, AutopilotMode, AutopilotTable, GroupChange, RECENT_STEPS_MAX};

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
            autopilot.has_chosen_mode |= patch.mode.is_some() && feature_level >= levels::AUTOPILOT_RECORDS;
        }
        AutopilotCommand::TurnOnUnlessChosen
        | AutopilotCommand::StartGuardedDrain { .. }
        | AutopilotCommand::AnnounceVoterChange(_)
            if feature_level < levels::AUTOPILOT_RECORDS =>
        {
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
            autopilot.guarded_drains.remove(&member);
        }
        AutopilotCommand::StartGuardedDrain { member, departure } => {
            // Repeating a forced drain without force, as to wait for it again, changes nothing.
            if autopilot.departures.insert(member, departure).is_none() {
                autopilot.guarded_drains.insert(member);
            }
        }
        AutopilotCommand::AnnounceVoterChange(former_voters) => autopilot.former_voters = Some(former_voters),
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
    autopilot.guarded_drains.retain(|member| autopilot.departures.contains_key(member));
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
    use AutopilotCommand::TurnOnUnlessChosen;
    use AutopilotMode::{Off, On, Paused};
    use tenure_model::codec;
    use tenure_model::group::autopilot::{AutopilotPatch, Departure};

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
                apply_autopilot_command(&mut table, command, 6).unwrap();
                table = codec::decode("the table", &codec::encode(&table).unwrap()).unwrap();
            }
            assert_eq!(table.autopilot_mode(), expected, "{commands:?}");
        }
    }

    #[test]
    fn drain_is_guarded_until_it_is_forced_or_over() {
        let guarded = AutopilotCommand::StartGuardedDrain { member: 7, departure: Departure::Draining };
        let set = |departure| AutopilotCommand::SetDeparture { member: 7, departure };
        let (forced, mut table) = (set(Some(Departure::Leaving)), GroupTable::default());
        let steps = [(&guarded, true), (&guarded, true), (&forced, false), (&guarded, false), (&set(None), false)];
        for (command, is_guarded) in steps.into_iter().chain([(&guarded, true), (&set(None), false)]) {
            apply_autopilot_command(&mut table, command.clone(), 6).unwrap();
            assert_eq!(table.autopilot.as_ref().unwrap().guarded_drains.contains(&7), is_guarded, "{command:?}");
        }
    }

    #[test]
    fn table_keeps_the_format_of_level_5_at_that_level() {
        let mut table = GroupTable::default();
        apply_autopilot_command(&mut table, configure(Some(Off)), 5).unwrap();
        assert_eq!(codec::encode(&table).unwrap()[0], 5);
        assert!(apply_autopilot_command(&mut table, TurnOnUnlessChosen, 5).is_err());
    }
}
