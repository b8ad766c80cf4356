//! Reads what is left of a log that may be damaged.
//!
//! A damaged stretch may have held a truncation and the entries that replaced the truncated ones. So the entries before
//! and after it never count as one run, even if their indexes fit.
//!
//! Invariants: each run was at some time a part of the log. The log had no acknowledged entry beyond `end`. This module
//! must not write, nor know which entries are needed.

use super::anchor::{self, Anchor, LogEnd};
use super::index::{EntryLocation, Position};
use super::log_files::{self, LogFiles};
use super::payload::ENTRY_HEAD_BYTES;
use super::record::{self, Checkpoint, Kind};
use super::recover::{decode_segment_header, find_later_durable_record, find_nonzero_end, saturating_offset};
use super::state::OpenSegment;
use super::{WalError, read, segment};
use crate::disk::{Disk, DiskFile, is_host_error, is_host_fault, read_fully};
use crate::encryption::Keyring;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use tenure_model::Fault;

/// A shorter stretch of damage has held no entry.
const ENTRY_BYTES_MIN: usize = record::HEADER_BYTES + ENTRY_HEAD_BYTES.next_multiple_of(record::ALIGNMENT);
/// A read error costs this much.
const BLOCK_BYTES: usize = 4096;

/// Consecutive entries.
#[derive(Debug)]
struct Run {
    first_index: u64,
    locations: Vec<EntryLocation>,
    /// Whether damage came after it, so that no later entry may continue it.
    is_cut_off: bool,
}

impl Run {
    fn indexes(&self) -> Range<u64> {
        self.first_index..self.first_index + self.locations.len() as u64
    }
}

#[derive(Debug, Default)]
pub struct Remains {
    /// The newest vote and purge that the segments still show.
    pub vote: Option<Bytes>,
    pub purged: Option<(u64, Bytes)>,
    /// `None` if damage hides where the log ended.
    pub end: Option<LogEnd>,
    pub has_read_errors: bool,
    pub(super) anchor: Option<Anchor>,
    /// The last segment that is known to have existed.
    pub(super) last_segment: u32,
    runs: Vec<Run>,
    files: BTreeMap<u32, OpenSegment>,
    keys: Keyring,
}

impl Remains {
    /// # Errors
    /// If a file cannot be opened, or is not damaged but belongs to another log or release.
    pub fn read(disk: &dyn Disk, dir: &Path, keys: &Keyring) -> Result<Self, WalError> {
        let (names, anchor) = (list_names(disk, dir)?, Anchor::read(disk, dir)?);
        let segments = log_files::list_current_segments(&names, anchor.as_ref());
        let (last_segment, lacks_anchor) =
            (segment::find_last_by_spare(&names), anchor::is_expected(&names) && anchor.is_none());
        Self::read_files(disk, dir, keys, LogFiles { segments, last_segment, anchor, lacks_anchor })
    }

    /// Reads the logs that this one has replaced and that are still set aside, newest first.
    ///
    /// # Errors
    /// The same as `read`.
    pub fn read_set_aside(&self, disk: &dyn Disk, dir: &Path) -> Result<Vec<Self>, Fault> {
        let names = list_names(disk, dir)?;
        let mut logs = Vec::new();
        for files in log_files::list_set_aside(disk, dir, &names, self.first_segment())? {
            match Self::read_files(disk, dir, &self.keys, files) {
                Ok(log) => logs.push(log),
                Err(WalError::Io(fault)) if is_host_fault(&fault) => return Err(fault),
                // It has nothing to give, and nobody knows where it ended.
                Err(_) => logs.push(Self::default()),
            }
        }
        Ok(logs)
    }

    pub(super) fn first_segment(&self) -> u32 {
        self.files.keys().next().copied().unwrap_or(self.last_segment)
    }

    fn read_files(disk: &dyn Disk, dir: &Path, keys: &Keyring, files: LogFiles<'_>) -> Result<Self, WalError> {
        let mut remains = Self { anchor: files.anchor, keys: keys.clone(), ..Self::default() };
        let mut segments = BTreeMap::new();
        for (number, name) in files.segments {
            let file = disk.open_read(&dir.join(name));
            segments.insert(number, file.map_err(|error| Fault::io(format!("log: open {name}"), &error))?);
        }
        let named = segments.keys().copied().chain(files.last_segment);
        remains.last_segment = named.fold(remains.durable_end().segment, u32::max);

        for (&number, file) in &segments {
            let (bytes, unreadable_end) = read_despite_errors(&**file)?;
            remains.has_read_errors |= unreadable_end > 0;
            let seed = match decode_segment_header(number, &bytes) {
                Err(WalError::DamagedHeader { .. }) => record::find_seed(&bytes).unwrap_or_default(),
                header => header?.1,
            };
            let allocated = saturating_offset(bytes.len());
            remains.files.insert(number, OpenSegment { file: file.clone(), seed, previous_end: 0, allocated });
            let (end, last_crc) = remains.read_records(number, &bytes, seed);

            let is_end_intact = if number == remains.last_segment {
                let lacks_entries = Position::new(number, end + ENTRY_BYTES_MIN) <= remains.durable_end();
                let is_whole = read_header(&**file).is_some_and(|header| bytes.len() >= header.allocated as usize);
                let is_torn = find_nonzero_end(&bytes, end) > end;
                let is_unexplained = is_torn && files.lacks_anchor;
                // In a file that was cut short, half a record may be followed by more. Only zeros show the end.
                let shows_end = is_whole || !is_torn && bytes.len() >= end + ENTRY_BYTES_MIN;
                !lacks_entries && !is_unexplained && unreadable_end <= end && shows_end
            } else if let Some(next) = segments.get(&(number + 1)).and_then(|next| read_header(&**next)) {
                let offset = saturating_offset(end);
                if offset > next.previous_end || offset == next.previous_end && last_crc != next.previous_crc {
                    let detail = "the next file continues another log";
                    return Err(WalError::Inconsistent { segment: number, offset, detail });
                }
                end + ENTRY_BYTES_MIN > next.previous_end as usize
            } else if let Some(next) = segments.get(&(number + 1)) {
                // The seed is the checksum of the lost header, which said where this segment ends.
                drop(bytes);
                let (next, _) = read_despite_errors(&**next)?;
                let [allocated, previous_end] = [next.len(), end].map(saturating_offset);
                let header = segment::Header { segment: number + 1, allocated, previous_end, previous_crc: last_crc };
                record::find_seed(&next) == Some(header.encode().1)
            } else {
                false
            };
            if !is_end_intact {
                remains.skip_damage();
            }
        }

        remains.end = remains.anchor.clone().and_then(|anchor| anchor.closed_at).or(remains.end);
        Ok(remains)
    }

    /// Returns the second copy of the vote, or `None` if the anchor is lost. The inner `None` means that there was no vote.
    pub fn anchored_vote(&self) -> Option<Option<&Bytes>> {
        self.anchor.as_ref().map(|anchor| anchor.vote.as_ref())
    }

    /// See `Wal::set_replicated`.
    pub fn is_replicated(&self) -> bool {
        self.anchor.as_ref().is_some_and(|anchor| anchor.is_replicated)
    }

    /// Returns the indexes of the last run that begins at or before `index`. It may have entries that were purged.
    pub fn find_run(&self, index: u64) -> Option<Range<u64>> {
        self.runs.iter().map(Run::indexes).rfind(|run| run.start <= index)
    }

    pub fn read_entry(&self, index: u64) -> Result<Bytes, Fault> {
        let locate = |run: &Run| run.locations.get(usize::try_from(index.checked_sub(run.first_index)?).ok()?).copied();
        let location = self.runs.iter().find_map(locate);
        let found = location.and_then(|location| Some((self.files.get(&location.at.segment)?, location)));
        let (open, location) = found.ok_or_else(|| Fault::Invariant(format!("log: entry {index} is in no run")))?;
        read::read_entry(open, &self.keys, index, location)
    }

    fn durable_end(&self) -> Position {
        self.anchor.as_ref().map(|anchor| anchor.end).unwrap_or_default()
    }

    /// Reads a segment up to its end or a torn write. Returns the end and the checksum of its last record.
    fn read_records(&mut self, number: u32, bytes: &[u8], seed: u32) -> (usize, u32) {
        let data_end = find_nonzero_end(bytes, 0);
        let decode_header = |at: usize| Some((at, record::decode_header(&bytes[at..], seed, saturating_offset(at))?));
        let (mut end, mut last_crc) = (segment::HEADER_BYTES, seed);
        while let Some((at, header)) = (end..data_end).step_by(record::ALIGNMENT).find_map(decode_header) {
            let payload = record::decode_record(&bytes[at..], seed, saturating_offset(at)).map(|(_, payload)| payload);
            let was_durable = || {
                number < self.last_segment
                    || Position::new(number, end) < self.durable_end()
                    || find_later_durable_record(bytes, seed, end, data_end).is_some()
            };
            if (at > end || payload.is_none()) && !was_durable() {
                break;
            }
            if at >= end + ENTRY_BYTES_MIN {
                self.skip_damage();
            }
            self.add_record(Position::new(number, at), &header, payload);
            (end, last_crc) = (at + record::size_on_disk(header.len as usize), header.crc);
        }
        (end, last_crc)
    }

    /// `payload` is `None` if only the record's header is intact.
    fn add_record(&mut self, at: Position, header: &record::Header, payload: Option<&[u8]>) {
        let index = header.index;
        match (header.kind, payload) {
            (Kind::Entry | Kind::EncryptedEntry, _) => {
                self.truncate(index);
                if payload.is_some() {
                    self.add_entry(index, EntryLocation { at, len: header.len });
                }
                self.end = Some(LogEnd::new(index.saturating_add(1), payload));
            }
            (Kind::Truncate, _) => self.truncate(index),
            (Kind::Vote, Some(vote)) => self.vote = Some(Bytes::copy_from_slice(vote)),
            (Kind::Purge, Some(position)) => {
                self.purged = self.purged.take().max(Some((index, Bytes::copy_from_slice(position))));
            }
            (Kind::Checkpoint, Some(payload)) => {
                let Some(Checkpoint { vote, purged, live, .. }) = Checkpoint::decode(payload) else { return };
                (self.vote, self.purged) = (vote, purged);
                self.truncate(live.map_or(0, |(_, next)| next));
            }
            _ => {}
        }
    }

    fn add_entry(&mut self, index: u64, location: EntryLocation) {
        match self.runs.last_mut().filter(|run| !run.is_cut_off && run.indexes().end == index) {
            Some(run) => run.locations.push(location),
            None => self.runs.push(Run { first_index: index, locations: vec![location], is_cut_off: false }),
        }
    }

    /// Records that the log had no entries from `from` on.
    fn truncate(&mut self, from: u64) {
        self.runs.truncate(self.runs.partition_point(|run| run.first_index < from));
        if let Some(run) = self.runs.last_mut() {
            run.locations.truncate(usize::try_from(from - run.first_index).unwrap_or(usize::MAX));
        }
        if self.end.as_ref().is_none_or(|end| end.next_index != from) {
            let is_last_known = self.runs.last().is_some_and(|run| !run.is_cut_off && run.indexes().end == from);
            let last = is_last_known.then(|| self.read_entry(from - 1).ok()).flatten();
            self.end = Some(LogEnd::new(from, last.as_deref()));
        }
    }

    fn skip_damage(&mut self) {
        self.runs.iter_mut().rev().take_while(|run| !run.is_cut_off).for_each(|run| run.is_cut_off = true);
        self.end = None;
    }
}

fn list_names(disk: &dyn Disk, dir: &Path) -> Result<Vec<String>, Fault> {
    disk.list(dir).map_err(|error| Fault::io(format!("log: list {}", dir.display()), &error))
}

fn read_header(file: &dyn DiskFile) -> Option<segment::Header> {
    let mut bytes = [0; segment::HEADER_BYTES];
    read_fully(file, &mut bytes, 0).ok()?;
    segment::Header::decode(&bytes).ok().map(|(header, _)| header)
}

/// Returns a file's bytes, with zeros for the blocks that cannot be read, and the end of the last such block.
fn read_despite_errors(file: &dyn DiskFile) -> Result<(Vec<u8>, usize), Fault> {
    let len = file.len().map_err(|error| Fault::io("log: measure a file", &error))?;
    let (mut bytes, mut unreadable_end) = (vec![0; u32::try_from(len).unwrap_or(u32::MAX) as usize], 0);
    let mut buffer = [0; BLOCK_BYTES];
    for (at, block) in (0_usize..).step_by(BLOCK_BYTES).zip(bytes.chunks_mut(BLOCK_BYTES)) {
        match read_fully(file, &mut buffer[..block.len()], at as u64) {
            Ok(filled) => {
                // Zeros take no memory until they are written.
                let used = find_nonzero_end(&buffer[..filled], 0);
                block[..used].copy_from_slice(&buffer[..used]);
            }
            Err(error) if is_host_error(&error) => return Err(Fault::io("log: read a file", &error)),
            Err(_) => unreadable_end = at + block.len(),
        }
    }
    Ok((bytes, unreadable_end))
}
