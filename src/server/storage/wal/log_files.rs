//! Tells which files in the log's directory belong to which log: the current one, or one that a rewrite has set aside.
//! This module must not write, nor read a segment.

use super::anchor::Anchor;
use super::{segment, small_file};
use crate::disk::Disk;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use tenure_model::Fault;

/// The suffix of a segment that a rewrite has written and not yet renamed.
pub(super) const NEW_SUFFIX: &str = ".new";
/// When a log is set aside, its anchor is saved under the name of its last segment, with this suffix.
pub(super) const OLD_ANCHOR_SUFFIX: &str = ".anchor.damaged";

/// What is stored under `OLD_ANCHOR_SUFFIX` about a log that was set aside.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct SetAside {
    pub(super) first_segment: u32,
    pub(super) anchor: Option<Anchor>,
}

/// The files of one log.
pub(super) struct LogFiles<'a> {
    pub(super) segments: BTreeMap<u32, &'a str>,
    /// The last segment, if another file's name shows it.
    pub(super) last_segment: Option<u32>,
    pub(super) anchor: Option<Anchor>,
    /// Whether the log had an anchor, which is lost.
    pub(super) lacks_anchor: bool,
}

/// Returns the files that make up the log, by their numbers, even if a rewrite was interrupted.
pub(super) fn list_current_segments<'a>(names: &'a [String], anchor: Option<&Anchor>) -> BTreeMap<u32, &'a str> {
    let list = |suffix| {
        names.iter().filter_map(move |name| Some((segment::parse_file_name(name.strip_suffix(suffix)?)?, &name[..])))
    };
    // Without the anchor, a rewrite shows that it was committed by having set the old segments aside.
    let is_committed = |number| match anchor {
        Some(anchor) => number <= anchor.end.segment,
        None => list("").all(|(other, _)| other > number) && list(segment::DAMAGED_SUFFIX).next().is_some(),
    };
    let mut current: BTreeMap<_, _> = list(NEW_SUFFIX).filter(|(number, _)| is_committed(*number)).collect();
    let first = current.keys().next().copied().unwrap_or(0);
    current.extend(list("").filter(|(number, _)| *number >= first));
    current
}

/// Returns the files of each log that was set aside before the segment `first_current`, newest first.
pub(super) fn list_set_aside<'a>(
    disk: &dyn Disk,
    dir: &Path,
    names: &'a [String],
    first_current: u32,
) -> Result<Vec<LogFiles<'a>>, Fault> {
    // The anchor of a rewrite that was not committed has a later number.
    let list = |suffix| {
        let parse = move |name: &'a String| Some((segment::parse_file_name(name.strip_suffix(suffix)?)?, &name[..]));
        names.iter().filter_map(parse).filter(move |(number, _)| *number < first_current)
    };
    // An interrupted rewrite has yet to rename some of the old segments.
    let mut segments: BTreeMap<_, _> = list(segment::DAMAGED_SUFFIX).chain(list("")).collect();
    // 0.6.0 set segments aside without an anchor.
    let to_unanchored = |segments: BTreeMap<_, _>| {
        (!segments.is_empty()).then_some(LogFiles { segments, last_segment: None, anchor: None, lacks_anchor: true })
    };
    let mut logs = Vec::new();
    for (last, name) in list(OLD_ANCHOR_SUFFIX).collect::<BTreeMap<_, _>>() {
        let SetAside { first_segment, anchor } = small_file::read(disk, &dir.join(name))?.unwrap_or_default();
        logs.extend(to_unanchored(segments.extract_if(..first_segment, |_, _| true).collect()));
        let own = segments.extract_if(..=last, |_, _| true).collect();
        logs.push(LogFiles { segments: own, last_segment: Some(last), lacks_anchor: anchor.is_none(), anchor });
    }
    logs.extend(to_unanchored(segments));
    logs.reverse();
    Ok(logs)
}
