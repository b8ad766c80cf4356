//! What group 0's table records about autopilot, and the commands that change it. All of it needs feature level 5.
//!
//! Invariant: every change raises `version`, so a step that was planned before it is refused. This module must not know
//! how steps are chosen.

use super::{GROUPS_MAX, GroupId};
use crate::Rejection;
use crate::codec::Since;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How many steps the table remembers.
pub const RECENT_STEPS_MAX: usize = 50;
const DELAY_MS_MIN: u64 = 1_000;
const DELAY_MS_MAX: u64 = 30 * 24 * 3_600_000;
/// At a lower rate, the pause between two pieces of a snapshot could exceed the receiver's timeout.
const BANDWIDTH_MIN: u64 = 1 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotTable {
    pub version: u64,
    pub settings: AutopilotSettings,
    /// The groups that autopilot places. All others are on members that an operator has named.
    pub groups: BTreeSet<GroupId>,
    /// The zone that each member last reported, so that it is known while the member is down.
    pub zones: BTreeMap<u64, String>,
    pub departures: BTreeMap<u64, Departure>,
    /// Newest first.
    pub recent_steps: VecDeque<StepRecord>,
    /// Whether autopilot has been turned on or off since feature level 6. Changing other settings does not count.
    #[serde(with = "Since::<6>")]
    pub has_chosen_mode: bool,
    /// The departing members that are drained without force.
    #[serde(with = "Since::<6>")]
    pub guarded_drains: BTreeSet<u64>,
    /// What the latest change of group 0's voters does with those that lose their vote.
    #[serde(with = "Since::<6>")]
    pub former_voters: Option<FormerVoters>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutopilotMode {
    #[default]
    Off,
    On,
    Paused,
}

impl AutopilotMode {
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::On => "on",
            Self::Paused => "paused",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotSettings {
    pub mode: AutopilotMode,
    /// Learners are promoted up to this many voters in group 0.
    pub voters: u64,
    /// How many groups autopilot places, and how many replicas each has.
    pub groups: u64,
    pub replicas: u64,
    pub dead_after_ms: u64,
    pub stable_after_ms: u64,
    /// The bytes per second that are sent to a new replica, or 0 for no limit.
    pub bandwidth: u64,
}

impl Default for AutopilotSettings {
    fn default() -> Self {
        Self {
            mode: AutopilotMode::Off,
            voters: 5,
            // Their 18 replicas spread evenly over 3, 6 or 9 members.
            groups: 6,
            replicas: 3,
            dead_after_ms: 600_000,
            stable_after_ms: 60_000,
            bandwidth: 64 << 20,
        }
    }
}

/// The settings to change. Those that are `None` keep their values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotPatch {
    pub mode: Option<AutopilotMode>,
    pub voters: Option<u64>,
    pub groups: Option<u64>,
    pub replicas: Option<u64>,
    pub dead_after_ms: Option<u64>,
    pub stable_after_ms: Option<u64>,
    pub bandwidth: Option<u64>,
}

impl AutopilotSettings {
    /// Returns the command that turns autopilot on with these options, unless all settings are the defaults.
    pub fn format_command(self) -> Option<String> {
        let list = |of: Self| {
            [
                format!(" --voters {}", of.voters),
                format!(" --groups {}", of.groups),
                format!(" --replicas {}", of.replicas),
                format!(" --dead-after {}ms", of.dead_after_ms),
                format!(" --stable-after {}ms", of.stable_after_ms),
                format!(" --bandwidth {}", of.bandwidth),
            ]
        };
        let defaults = list(Self::default());
        let options: String = list(self).into_iter().filter(|option| !defaults.contains(option)).collect();
        (self != Self::default()).then(|| format!("tenure autopilot on{options}"))
    }

    pub fn with_patch(self, patch: AutopilotPatch) -> Result<Self, Rejection> {
        let new = Self {
            mode: patch.mode.unwrap_or(self.mode),
            voters: patch.voters.unwrap_or(self.voters),
            groups: patch.groups.unwrap_or(self.groups),
            replicas: patch.replicas.unwrap_or(self.replicas),
            dead_after_ms: patch.dead_after_ms.unwrap_or(self.dead_after_ms),
            stable_after_ms: patch.stable_after_ms.unwrap_or(self.stable_after_ms),
            bandwidth: patch.bandwidth.unwrap_or(self.bandwidth),
        };
        let is_delay = |ms| (DELAY_MS_MIN..=DELAY_MS_MAX).contains(&ms);
        let (field, problem) = if ![3, 5].contains(&new.voters) {
            ("voters", "expected 3 or 5".to_owned())
        } else if ![3, 5].contains(&new.replicas) {
            ("replicas", "expected 3 or 5".to_owned())
        } else if new.groups > GROUPS_MAX as u64 {
            ("groups", format!("expected 0 to {GROUPS_MAX}"))
        } else if !is_delay(new.dead_after_ms) {
            ("dead_after", "expected 1 second to 30 days".to_owned())
        } else if !is_delay(new.stable_after_ms) {
            ("stable_after", "expected 1 second to 30 days".to_owned())
        } else if (1..BANDWIDTH_MIN).contains(&new.bandwidth) {
            ("bandwidth", "expected at least 1 MiB per second, or 0 for no limit".to_owned())
        } else if (self.mode, new.mode) == (AutopilotMode::Off, AutopilotMode::Paused) {
            ("state", "autopilot is off, so there is nothing to pause".to_owned())
        } else {
            return Ok(new);
        };
        Err(Rejection::invalid(field, problem))
    }
}

/// Why a member hands everything over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Departure {
    /// An operator drains it.
    Draining,
    /// An operator drains it, and it is removed once it has stopped.
    Leaving,
    /// It has lost its disk, and a new member has joined under its name.
    Replaced { name: String },
}

/// What happens to the members that lose their vote in a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FormerVoters {
    Leave,
    BecomeLearners,
}

/// A step that autopilot has taken. Its texts are for people, and apply does not read them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRecord {
    pub wall_ms: u64,
    pub action: String,
    pub text: String,
    pub reason: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupChange {
    Add { members: BTreeSet<u64> },
    Place { group: GroupId, members: BTreeSet<u64> },
    Remove { group: GroupId },
}

/// New variants must be appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AutopilotCommand {
    Configure(AutopilotPatch),
    SetDeparture {
        member: u64,
        departure: Option<Departure>,
    },
    /// Records the zones of all members, and forgets all other members. It is refused unless the table is at `version`.
    RecordMembers {
        version: u64,
        zones: BTreeMap<u64, String>,
    },
    /// Takes a step and records it. It is refused unless the table is at `version`.
    ChangeGroup {
        version: u64,
        change: GroupChange,
        record: StepRecord,
    },
    /// Records a step that was taken outside the table.
    RecordStep(StepRecord),
    /// Like `GroupCommand::SetMembers`, but autopilot goes on placing the group.
    HandOver {
        group: GroupId,
        members: BTreeSet<u64>,
    },
    /// Turns autopilot on, unless its mode has been chosen already. It needs feature level 6.
    TurnOnUnlessChosen,
    /// Like `SetDeparture`, for a drain without force. It needs feature level 6.
    StartGuardedDrain {
        member: u64,
        departure: Departure,
    },
    /// Precedes a change of group 0's voters, so that any leader can finish it. It needs feature level 6.
    AnnounceVoterChange(FormerVoters),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_setting_is_named() {
        let none = AutopilotPatch::default();
        let cases = [
            (AutopilotPatch { voters: Some(4), ..none }, "voters"),
            (AutopilotPatch { replicas: Some(1), ..none }, "replicas"),
            (AutopilotPatch { groups: Some(65), ..none }, "groups"),
            (AutopilotPatch { dead_after_ms: Some(u64::MAX), ..none }, "dead_after"),
            (AutopilotPatch { stable_after_ms: Some(0), ..none }, "stable_after"),
            (AutopilotPatch { bandwidth: Some(1_000), ..none }, "bandwidth"),
            (AutopilotPatch { mode: Some(AutopilotMode::Paused), ..none }, "state"),
        ];
        for (patch, name) in cases {
            let refused = AutopilotSettings::default().with_patch(patch);
            assert!(matches!(&refused, Err(Rejection::Invalid { field, .. }) if field == name), "{refused:?}");
        }
    }
}
