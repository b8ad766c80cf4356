//! The small objects beside the images that say what the log's names cannot. Backups up to 0.3.0 have none.
//!
//! - `INDEX-TIME.break`: that entry cannot be replayed, because it restores a backup or adopts a namespace.
//! - `INDEX-FROM-TO.step`: the time of day stepped just before that entry. `.upgrade` is a `ClockStep::is_upgrade`.
//! - `GROUP-TIME.added` and `GROUP-TIME.removed`, in group 0: when another group got its first namespace, and when it
//!   ended.
//! - `VERSION-TIME.layout`, in group 0: the namespaces of the other groups at that version of the table, as JSON.
//!
//! Invariant: a marker is written before the log entry that it describes. Only a layout has any content.

use super::names::{ENCRYPTED_SUFFIX, parse_name_numbers, strip_encryption_suffix, with_encryption_suffix};
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::backup_periods::Period;
use tenure_model::group::GroupId;
use tenure_model::log::time::ClockStep;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Break {
    pub(super) index: u64,
    pub(super) at_ms: u64,
}

impl Break {
    pub(super) fn object_name(self) -> String {
        format!("image/{:020}-{:014}.break", self.index, self.at_ms)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LayoutObject {
    pub(super) version: u64,
    pub(super) at_ms: u64,
    pub(super) is_sealed: bool,
}

impl LayoutObject {
    pub(super) fn stored_name(self) -> String {
        with_encryption_suffix(format!("image/{:020}-{:014}.layout", self.version, self.at_ms), self.is_sealed)
    }
}

pub(super) fn step_name(&ClockStep { index, from_ms, to_ms, is_upgrade, .. }: &ClockStep) -> String {
    format!("image/{index:020}-{from_ms:014}-{to_ms:014}.{}", if is_upgrade { "upgrade" } else { "step" })
}

fn parse_step(name: &str) -> Option<ClockStep> {
    let is_upgrade = name.ends_with(".upgrade");
    let [index, from_ms, to_ms] = parse_name_numbers(name, if is_upgrade { ".upgrade" } else { ".step" })?;
    Some(ClockStep { index, revision: 0, from_ms, to_ms, is_upgrade })
}

pub(super) fn group_added_name(group: GroupId, at_ms: u64) -> String {
    format!("image/{group}-{at_ms:014}.added")
}

pub(super) fn group_removed_name(group: GroupId, at_ms: u64) -> String {
    format!("image/{group}-{at_ms:014}.removed")
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Markers {
    pub(super) breaks: BTreeSet<Break>,
    /// By log index.
    pub(super) steps: BTreeMap<u64, ClockStep>,
    /// The earliest time at which each group is said to be added.
    pub(super) added_ms: BTreeMap<GroupId, u64>,
    pub(super) removed_ms: BTreeMap<GroupId, u64>,
    pub(super) layouts: BTreeSet<LayoutObject>,
}

impl Markers {
    /// Adds the marker with this name within `image/`. Ignores other names.
    pub(super) fn add(&mut self, name: &str) {
        if let Some([index, at_ms]) = parse_name_numbers(name, ".break") {
            self.breaks.insert(Break { index, at_ms });
        } else if let Some(step) = parse_step(name) {
            self.steps.insert(step.index, step);
        } else if let Some([group, at_ms]) = parse_name_numbers(name, ".added") {
            self.added_ms.entry(group).and_modify(|known| *known = at_ms.min(*known)).or_insert(at_ms);
        } else if let Some([group, at_ms]) = parse_name_numbers(name, ".removed") {
            self.removed_ms.insert(group, at_ms);
        } else if let Some([version, at_ms]) = parse_name_numbers(strip_encryption_suffix(name), ".layout") {
            self.layouts.insert(LayoutObject { version, at_ms, is_sealed: name.ends_with(ENCRYPTED_SUFFIX) });
        }
    }

    /// `newest_ms` is the time at the end of the backup.
    pub(super) fn list_lifetimes(&self, newest_ms: u64) -> BTreeMap<GroupId, Period> {
        // A group that seems to be removed in the future was removed before the clock was set back.
        let correct = |&at_ms: &u64| {
            let setback = self.steps.values().rfind(|step| (step.to_ms..=step.from_ms).contains(&at_ms));
            setback.filter(|_| at_ms > newest_ms).map_or(at_ms, |step| step.to_ms)
        };
        let end_ms = |group| self.removed_ms.get(group).map_or(u64::MAX, correct);
        self.added_ms.iter().map(|(group, &from_ms)| (*group, Period { from_ms, to_ms: end_ms(group) })).collect()
    }

    /// Returns the stored names of the markers that say nothing about the log after `oldest_index`.
    pub(super) fn list_outdated(&self, oldest_index: u64) -> impl Iterator<Item = String> {
        let breaks = self.breaks.iter().filter(move |marker| marker.index <= oldest_index);
        let steps = self.steps.range(..=oldest_index).map(|(_, step)| step_name(step));
        let layouts = self.layouts.iter().rev().skip(1).map(|old| old.stored_name());
        breaks.map(|marker| marker.object_name()).chain(steps).chain(layouts)
    }
}
