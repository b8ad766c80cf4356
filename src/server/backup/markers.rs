//! The small objects beside the images that say what the log's names cannot. Backups up to 0.3.0 have none.
//!
//! - `INDEX-TIME.break`: that entry cannot be replayed, because it restores a backup or adopts a namespace.
//! - `GROUP-TIME.added` and `GROUP-TIME.removed`, in group 0: when another group got its first namespace, and when it
//!   ended.
//! - `VERSION-TIME.layout`, in group 0: the namespaces of the other groups at that version of the table, as JSON.
//!
//! Invariant: a marker is written before the log entry that it describes. Only a layout has any content.

use super::names::{ENCRYPTED_SUFFIX, parse_name_numbers, strip_encryption_suffix, with_encryption_suffix};
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::backup_periods::Period;
use tenure_model::group::GroupId;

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

pub(super) fn group_added_name(group: GroupId, at_ms: u64) -> String {
    format!("image/{group}-{at_ms:014}.added")
}

pub(super) fn group_removed_name(group: GroupId, at_ms: u64) -> String {
    format!("image/{group}-{at_ms:014}.removed")
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Markers {
    pub(super) breaks: BTreeSet<Break>,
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
        } else if let Some([group, at_ms]) = parse_name_numbers(name, ".added") {
            self.added_ms.entry(group).and_modify(|known| *known = at_ms.min(*known)).or_insert(at_ms);
        } else if let Some([group, at_ms]) = parse_name_numbers(name, ".removed") {
            self.removed_ms.insert(group, at_ms);
        } else if let Some([version, at_ms]) = parse_name_numbers(strip_encryption_suffix(name), ".layout") {
            self.layouts.insert(LayoutObject { version, at_ms, is_sealed: name.ends_with(ENCRYPTED_SUFFIX) });
        }
    }

    pub(super) fn list_lifetimes(&self) -> BTreeMap<GroupId, Period> {
        let end_ms = |group| self.removed_ms.get(group).copied().unwrap_or(u64::MAX);
        self.added_ms.iter().map(|(group, &from_ms)| (*group, Period { from_ms, to_ms: end_ms(group) })).collect()
    }

    /// Returns the stored names of the markers that say nothing about the log after `oldest_index`.
    pub(super) fn list_outdated(&self, oldest_index: u64) -> impl Iterator<Item = String> {
        let breaks = self.breaks.iter().filter(move |marker| marker.index <= oldest_index);
        breaks.map(|marker| marker.object_name()).chain(self.layouts.iter().rev().skip(1).map(|old| old.stored_name()))
    }
}
