//! Writes a new log from the remains of a damaged one.
//!
//! The new segments get higher numbers and a temporary suffix. Replacing the anchor then commits them, and `open` gives
//! them their names. Invariants: a crash leaves the old log or the new one. The old log is only set aside, with a copy of
//! its anchor, because a read error may pass and it may have the last copy of an entry. This module must not know which
//! entries are needed.

use super::anchor::Anchor;
use super::index::LogIndex;
use super::log_files::{NEW_SUFFIX, OLD_ANCHOR_SUFFIX, SetAside, list_current_segments};
use super::payload::PreparedEntry;
use super::remains::Remains;
use super::state::{SegmentWrite, State, Tail};
use super::{Wal, WalOptions, segment, small_file};
use crate::disk::Disk;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use tenure_model::Fault;

/// What the new log holds.
#[derive(Debug)]
pub struct NewLog {
    pub vote: Option<Bytes>,
    pub purged: Option<(u64, Bytes)>,
    pub entries: Range<u64>,
}

impl Remains {
    /// Writes the log that the next `Wal::open` with these options finds in place of this one. Its entries come from
    /// `source`, which is this log or one that was set aside.
    pub fn rewrite(&self, source: &Self, disk: &dyn Disk, options: &WalOptions, log: NewLog) -> Result<(), Fault> {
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
            state.append(PreparedEntry::new(&options.keys, index, source.read_entry(index)?));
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
    pub fn remove_damaged_segments(&self) -> Result<bool, Fault> {
        let (disk, dir) = (&self.inner.disk, &self.inner.options.dir);
        let to_fault = |error| Fault::io(format!("log: remove the damaged files in {}", dir.display()), &error);
        let mut names = disk.list(dir).map_err(to_fault)?;
        names.retain(|name| name.ends_with(segment::DAMAGED_SUFFIX));
        names.iter().try_for_each(|name| disk.remove(&dir.join(name))).map_err(to_fault)?;
        Ok(!names.is_empty())
    }
}
