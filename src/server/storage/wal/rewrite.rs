//! Writes a new log from the remains of a damaged one.
//!
//! The new segments get higher numbers and a temporary suffix. Replacing the anchor then commits them, and `open` gives
//! them their names. Invariants: a crash leaves the old log or the new one. The old log is only set aside, with a copy of
//! its anchor, because a read error may pass and it may have the last copy of an entry. This module must not know which
//! entries are needed.

use super::anchor::Anchor;
use super::index::LogIndex;
use super::remains::{LogFiles, Remains};
use super::state::{SegmentWrite, State, Tail};
use super::{Wal, WalOptions, record, segment, small_file};
use crate::model::Fault;
use crate::storage::disk::Disk;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

const NEW_SUFFIX: &str = ".new";
/// The suffix of the anchor of a log that was set aside. The name is that of the log's last segment.
const OLD_ANCHOR_SUFFIX: &str = ".anchor.damaged";

/// What is stored under `OLD_ANCHOR_SUFFIX` about a log that was set aside.
#[derive(Default, Serialize, Deserialize)]
struct SetAside {
    first_segment: u32,
    anchor: Option<Anchor>,
}

/// What the new log holds.
#[derive(Debug)]
pub(crate) struct NewLog {
    pub(crate) vote: Option<Bytes>,
    pub(crate) purged: Option<(u64, Bytes)>,
    pub(crate) entries: Range<u64>,
}

impl Remains {
    /// Writes the log that the next `Wal::open` with these options finds in place of this one. Its entries come from
    /// `source`, which is this log or one that was set aside.
    pub(crate) fn rewrite(
        &self,
        source: &Self,
        disk: &dyn Disk,
        options: &WalOptions,
        log: NewLog,
    ) -> Result<(), Fault> {
        let (dir, mut index) = (&options.dir, LogIndex::default());
        let to_fault = |error| Fault::io(format!("log: write a new log in {}", dir.display()), &error);
        log.purged.into_iter().for_each(|(last, position)| index.purge(last, position));
        let tail = Tail { segment: self.last_segment + 1, ..Tail::default() };
        let mut state = State::new(index, tail, options, BTreeMap::new());
        state.vote = log.vote;
        state.begin_segment();

        disk.create_dir_all(dir).map_err(to_fault)?;
        let write_queued = |state: &mut State| {
            state.queued_bytes = 0;
            state.index.evict_cached(state.tail.position(), 0);
            state.take_write_group().iter().try_for_each(|piece| write_piece(disk, options, piece)).map_err(to_fault)
        };
        for index in log.entries {
            let bytes = source.read_entry(index)?;
            state.append(index, bytes.clone(), record::payload_crc(&bytes));
            if state.queued_bytes >= options.queue_bytes {
                write_queued(&mut state)?;
            }
        }
        write_queued(&mut state)?;

        // Without its anchor, nobody could tell later whether the old log's end is whole.
        let old_anchor = segment::file_name(self.last_segment) + OLD_ANCHOR_SUFFIX;
        let set_aside = SetAside { first_segment: self.first_segment(), anchor: self.anchor.clone() };
        small_file::replace(disk, dir, &old_anchor, &set_aside).map_err(to_fault)?;
        let (end, is_replicated) = (state.tail.position(), self.is_replicated());
        let anchor = Anchor { end, vote: state.vote, is_replicated, closed_at: None };
        anchor.replace_file(disk, dir).map(drop).map_err(to_fault)
    }
}

fn write_piece(disk: &dyn Disk, options: &WalOptions, piece: &SegmentWrite) -> io::Result<()> {
    let path = options.dir.join(segment::file_name(piece.segment) + NEW_SUFFIX);
    if piece.begins_segment() {
        disk.create(&path)?.allocate(options.segment_bytes_clamped().into())?;
    }
    let file = disk.open(&path)?;
    file.write_at(&piece.bytes, piece.start.into())?;
    file.sync_data()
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

/// Completes a rewrite that was committed, and undoes one that was not.
pub(super) fn finish_rewrite(disk: &dyn Disk, dir: &Path, anchor: Option<&Anchor>) -> io::Result<()> {
    let names = disk.list(dir)?;
    let current = list_current_segments(&names, anchor);
    for name in names.iter().filter(|name| current.values().all(|current| current != name)) {
        if name.ends_with(NEW_SUFFIX) {
            disk.remove(&dir.join(name))?;
        } else if segment::parse_file_name(name).is_some() {
            disk.rename(&dir.join(name), &dir.join(name.clone() + segment::DAMAGED_SUFFIX))?;
            disk.sync_dir(dir)?;
        }
    }
    for (number, name) in current.iter().rev().filter(|(_, name)| name.ends_with(NEW_SUFFIX)) {
        disk.rename(&dir.join(name), &dir.join(segment::file_name(*number)))?;
        disk.sync_dir(dir)?;
    }
    Ok(())
}

impl Wal {
    /// Deletes the files that a rewrite has set aside. Returns whether there were any.
    pub(crate) fn remove_damaged_segments(&self) -> Result<bool, Fault> {
        let (disk, dir) = (&self.inner.disk, &self.inner.options.dir);
        let to_fault = |error| Fault::io(format!("log: remove the damaged files in {}", dir.display()), &error);
        let mut names = disk.list(dir).map_err(to_fault)?;
        names.retain(|name| name.ends_with(segment::DAMAGED_SUFFIX));
        names.iter().try_for_each(|name| disk.remove(&dir.join(name))).map_err(to_fault)?;
        Ok(!names.is_empty())
    }
}
