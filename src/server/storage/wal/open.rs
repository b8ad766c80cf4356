//! Opens the log: finds the segments, replays them, makes the end safe to append to, and starts the writer.
//!
//! Apart from finishing a `rewrite`, nothing is written until the whole log has been read and validated.

use super::anchor::{self, Anchor, AnchorFile};
use super::index::Position;
use super::recover::{Replay, SegmentEnd, decode_segment_header, find_nonzero_end};
use super::rewrite::finish_rewrite;
use super::state::{Lifecycle, OpenSegment, State, Tail};
use super::writer::Writer;
use super::{Missing, Recovered, Shared, Threading, Wal, WalError, WalInner, WalOptions, WriterRunner, segment};
use crate::disk::{Disk, DiskFile, read_fully};
use crate::mutant::PlantedBug;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tenure_model::Fault;

pub(super) fn open(disk: Arc<dyn Disk>, options: WalOptions) -> Result<(Wal, Recovered), WalError> {
    let io = |what: &str, error: &io::Error| Fault::io(format!("log: {what} {}", options.dir.display()), error);
    disk.create_dir_all(&options.dir).map_err(|error| io("create", &error))?;
    // A crash could otherwise lose a new directory, and with it every segment that was synced inside it.
    if let Some(parent) = options.dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        disk.sync_dir(parent).map_err(|error| io("sync the directory of", &error))?;
    }

    let anchor = Anchor::read(&*disk, &options.dir)?;
    finish_rewrite(&*disk, &options.dir, anchor.as_ref()).map_err(|error| io("replace the segments in", &error))?;
    let names = disk.list(&options.dir).map_err(|error| io("list", &error))?;
    let found: Vec<u32> = names.iter().filter_map(|name| segment::parse_file_name(name)).collect();
    let log = ReplayedLog::replay_segments(&*disk, &options, &found)?;

    // A log whose end is lost replays without an error, but may lack acknowledged entries and the latest vote.
    let durable_end = anchor.as_ref().map(|anchor| anchor.end).unwrap_or_default();
    let last_segment = durable_end.segment.max(segment::find_last_by_spare(&names).unwrap_or(0));
    match log.last_segment.as_ref().map(|(number, end, _)| Position { segment: *number, offset: end.offset }) {
        Some(end) if end.segment < last_segment => return Err(WalError::MissingEnd { segment: end.segment + 1 }),
        // This would mask the planted bugs that lose the end.
        Some(end) if end < durable_end && options.planted_bug().is_none() => {
            return Err(WalError::DamagedEnd {
                segment: end.segment,
                offset: end.offset,
                durable_offset: durable_end.offset,
            });
        }
        None if durable_end.segment > 0 => return Err(WalError::MissingEnd { segment: last_segment }),
        _ => {}
    }

    if anchor.is_none() && anchor::is_expected(&names) {
        tracing::error!(dir = %options.dir.display(), "found the log's anchor damaged");
        if let Some((number, end, _)) = log.last_segment.as_ref().filter(|(_, end, _)| end.torn_end > end.offset) {
            return Err(WalError::UnexplainedEnd { segment: *number, offset: end.offset });
        }
    }

    let is_leftover = |name: &str| name.ends_with(segment::SPARE_SUFFIX) || name.ends_with(segment::DROPPED_SUFFIX);
    for name in names.iter().filter(|name| is_leftover(name) && (*name != anchor::FILE_NAME || anchor.is_none())) {
        disk.remove(&options.dir.join(name)).map_err(|error| io("remove what is left of segments of", &error))?;
    }
    log.start_wal(disk, options, &found, anchor)
}

const READ_CHUNK_BYTES: usize = 256 << 10;

/// A log that has been read and validated, but not yet modified.
struct ReplayedLog {
    replay: Replay,
    files: BTreeMap<u32, OpenSegment>,
    /// The last segment and its bytes, `None` for a new log.
    last_segment: Option<(u32, SegmentEnd, Vec<u8>)>,
}

/// Reads the first `len` bytes of a file. Trailing zeros are not copied: most of a new segment is zeros, and they take
/// no memory until they are written.
fn read_file_prefix(file: &dyn DiskFile, len: u64) -> io::Result<Vec<u8>> {
    let len = usize::try_from(len).map_err(io::Error::other)?;
    let (mut bytes, mut piece) = (vec![0; len], vec![0; len.min(READ_CHUNK_BYTES)]);
    let mut filled = 0;
    while filled < len {
        let wanted = piece.len().min(len - filled);
        let read = read_fully(file, &mut piece[..wanted], filled as u64)?;
        let written = find_nonzero_end(&piece[..read], 0);
        bytes[filled..filled + written].copy_from_slice(&piece[..written]);
        filled += read;
        if read < wanted {
            break;
        }
    }
    bytes.truncate(filled);
    Ok(bytes)
}

/// Returns the newest run of consecutive segment numbers. Older segments before a gap are leftovers of an interrupted
/// purge, provided that the run turns out to be complete.
fn newest_consecutive_segments(found: &[u32]) -> &[u32] {
    let start = (1..found.len()).rev().find(|at| found[*at] != found[at - 1].wrapping_add(1)).unwrap_or(0);
    &found[start..]
}

impl ReplayedLog {
    fn replay_segments(disk: &dyn Disk, options: &WalOptions, found: &[u32]) -> Result<Self, WalError> {
        let cut_damage = options.planted_bug() == Some(PlantedBug::DamagedMiddleCut);
        let mut log = Self {
            replay: Replay::new(options.cache_bytes, cut_damage, options.keys.clone()),
            files: BTreeMap::new(),
            last_segment: None,
        };
        let run = newest_consecutive_segments(found);
        let Some(oldest) = run.first().copied() else { return Ok(log) };

        // The headers are read first, because a segment's end is checked against the header of the next one.
        let mut headers = Vec::with_capacity(run.len());
        for number in run {
            let (header, open) = open_segment(disk, options, *number)?;
            headers.push(header);
            log.files.insert(*number, open);
        }

        for (at, number) in run.iter().enumerate() {
            // Keep only one segment's bytes in memory at a time.
            log.last_segment = None;
            let bytes = log.read_segment(*number)?;
            let end = log.replay.replay_segment(*number, &bytes, headers.get(at + 1))?;
            log.last_segment = Some((*number, end, bytes));
        }

        match log.replay.check_no_entries_missing(oldest) {
            Err(WalError::MissingSegment { before, .. }) if run.len() < found.len() => {
                Err(WalError::MissingSegment { before, missing: Missing::Between })
            }
            other => other.map(|()| log),
        }
    }

    fn read_segment(&self, number: u32) -> Result<Vec<u8>, WalError> {
        let fault = |error: &io::Error| Fault::io(format!("log: read {}", segment::file_name(number)), error);
        let open = self.files.get(&number).ok_or_else(|| Fault::Invariant("log: segment not open".into()))?;
        let len = open.file.len().map_err(|error| fault(&error))?;
        if len > u64::from(u32::MAX) {
            return Err(WalError::Inconsistent { segment: number, offset: 0, detail: "a file beyond 4 GiB" });
        }
        Ok(read_file_prefix(&*open.file, len).map_err(|error| fault(&error))?)
    }

    fn start_wal(
        self,
        disk: Arc<dyn Disk>,
        options: WalOptions,
        found: &[u32],
        anchor: Option<Anchor>,
    ) -> Result<(Wal, Recovered), WalError> {
        let index = self.replay.index;
        let mut recovered = Recovered {
            vote: self.replay.vote.clone(),
            committed: self.replay.committed.clone(),
            purged: index.last_purge().cloned(),
            first_index: index.last_index().and(index.first_index()),
            last_index: index.last_index(),
            torn_bytes: 0,
        };

        let mut tail = Tail::default();
        let mut active = None;
        let mut marked = false;
        if let Some((number, end, bytes)) = &self.last_segment
            && let Some(open) = self.files.get(number)
        {
            recovered.torn_bytes = u64::from(end.torn_end - end.offset);
            marked = end.marked && recovered.torn_bytes == 0;
            // Raft will treat all recovered entries as durable, but only a mark at the very end proves that they are.
            if !marked {
                repair_and_sync_tail(&*disk, &options, &*open.file, end, bytes)?;
            }
            let SegmentEnd { offset, allocated: limit, seed, last_crc, .. } = *end;
            tail = Tail { segment: *number, offset, limit, seed, last_crc };
            active = Some((*number, open.file.clone()));
        }

        let mut state = State::new(index, tail, &options, self.files);
        state.segment_bytes = options.choose_segment_bytes(state.files.len());
        (state.vote, state.committed) = (self.replay.vote, self.replay.committed);
        // Its vote stays, because it may be the newer one.
        let anchor = anchor.unwrap_or_else(|| Anchor { vote: state.vote.clone(), ..Anchor::default() });
        let anchor = Anchor { end: tail.position(), closed_at: None, ..anchor };
        state.is_replicated = anchor.is_replicated;
        if active.is_none() {
            state.begin_segment();
        }
        // Without a mark, the next start would take damage in the last recovered group for a torn write, and drop it.
        let first_group = if marked { Vec::new() } else { state.take_group_with_durable_mark() };
        state.marked = true;
        let needed = state.index.oldest_segment().unwrap_or(state.tail.segment);

        let shared = Arc::new(Shared {
            state: Mutex::new(state),
            anchor: Mutex::new(AnchorFile::new(anchor, options.dir.clone())),
            work_available: Condvar::new(),
            room_available: Condvar::new(),
        });
        shared.anchor.lock().attach(&*disk)?;
        let mut writer = Writer::new(shared.clone(), disk.clone(), options.clone(), active);
        finish_open(&mut writer, &shared, first_group)?;

        // A crash may have interrupted a purge before it deleted its segments.
        remove_leftover_segments(&*disk, &options, newest_consecutive_segments(found), found)?;
        writer.drop_segments_before(needed)?;

        let runner = start_writer(writer, options.threading)?;
        Ok((Wal { inner: Arc::new(WalInner { shared, runner, disk, options }) }, recovered))
    }
}

fn open_segment(
    disk: &dyn Disk,
    options: &WalOptions,
    number: u32,
) -> Result<(segment::Header, OpenSegment), WalError> {
    let name = segment::file_name(number);
    let fault = |error: &io::Error| Fault::io(format!("log: open {name}"), error);
    let file = disk.open(&options.dir.join(&name)).map_err(|error| fault(&error))?;
    let head = read_file_prefix(&*file, segment::HEADER_BYTES as u64).map_err(|error| fault(&error))?;
    let (header, seed) = decode_segment_header(number, &head)?;
    Ok((header, OpenSegment { file, seed, previous_end: header.previous_end, allocated: header.allocated }))
}

/// Makes the end of the log durable and zeroes the torn bytes after it.
///
/// Bytes that are not proven durable are written again. After a failed sync in an earlier process, they may exist only
/// as clean pages in the page cache, which a sync alone would not write.
fn repair_and_sync_tail(
    disk: &dyn Disk,
    options: &WalOptions,
    file: &dyn DiskFile,
    end: &SegmentEnd,
    bytes: &[u8],
) -> Result<(), Fault> {
    let fault = |error: &io::Error| Fault::io("log: secure the end".to_owned(), error);
    let unproven = bytes.get(end.group as usize..end.offset as usize).unwrap_or_default();
    let mut rewritten = unproven.to_vec();
    rewritten.resize(rewritten.len() + (end.torn_end - end.offset) as usize, 0);
    file.write_at(&rewritten, u64::from(end.group)).map_err(|error| fault(&error))?;
    file.sync_data().map_err(|error| fault(&error))?;
    disk.sync_dir(&options.dir).map_err(|error| fault(&error))
}

/// Writes the first group and reserves the next segment before the log accepts calls. A failure here fails `open`.
fn finish_open(writer: &mut Writer, shared: &Shared, group: Vec<super::state::SegmentWrite>) -> Result<(), Fault> {
    if !writer.write_group(group) {
        let state = shared.state.lock();
        return Err(match &state.life {
            Lifecycle::Failed(fault) => fault.clone(),
            Lifecycle::Open | Lifecycle::Closing => super::closed_fault(),
        });
    }
    writer.ensure_spare_segment()
}

fn remove_leftover_segments(disk: &dyn Disk, options: &WalOptions, run: &[u32], found: &[u32]) -> Result<(), Fault> {
    for number in found.iter().filter(|number| !run.contains(number)) {
        let path = options.dir.join(segment::file_name(*number));
        disk.remove(&path).map_err(|error| Fault::io(format!("log: remove {}", path.display()), &error))?;
    }
    Ok(())
}

fn start_writer(writer: Writer, threading: Threading) -> Result<WriterRunner, Fault> {
    match threading {
        Threading::Pumped => Ok(WriterRunner::Pumped(Box::new(Mutex::new(writer)))),
        Threading::Own => {
            let thread = std::thread::Builder::new().name("wal-writer".into()).spawn(|| writer.run());
            let thread = thread.map_err(|error| Fault::io("log: start the writer", &error))?;
            Ok(WriterRunner::Thread(Mutex::new(Some(thread))))
        }
    }
}
