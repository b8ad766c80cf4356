//! The log's only writer. It takes a group, writes it, syncs it, and then runs the callbacks.
//!
//! The first failed write or sync is final. The writer calls the fatal handler, fails every waiting callback, and never
//! writes or acknowledges anything again.

use super::anchor::LogEnd;
use super::state::{Lifecycle, OpenSegment, SegmentWrite};
use super::{CompletionCallback, Fatal, Shared, Threading, WalOptions, read, segment};
use crate::disk::{Disk, DiskFile, is_disk_full};
use crate::mutant::PlantedBug;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use tenure_model::Fault;
use tenure_model::limits::IDLE_CACHE_BYTES;

/// A buffer larger than this is not kept for the next group.
const RECYCLED_BYTES_MAX: usize = 4 << 20;
/// A dropped segment is freed in this many steps. Freeing one at once was measured at 20 ms.
const FREE_STEPS: u64 = 8;
/// How often the writer tries to create the spare segment while the current one fills, if the disk had no room for it.
const SPARE_ATTEMPTS: u32 = 8;
/// Zeros are written this far ahead of the log's end. In space that is only preallocated, each sync needs an extra
/// write to record which blocks are now in use. On ext4 that took one to two fifths of a sync's time.
const ZERO_AHEAD_BYTES: usize = 256 << 10;
static ZEROS: [u8; ZERO_AHEAD_BYTES] = [0; ZERO_AHEAD_BYTES];
/// No zeros are written while the recent groups average more than this. Zeros double the bytes that reach the disk, and
/// for large groups that costs more than it saves.
const ZERO_AHEAD_GROUP_BYTES_MAX: usize = 24 << 10;
/// The newest group makes up one part in this many of that average.
const AVERAGE_GROUPS: usize = 16;

pub(super) struct Writer {
    shared: Arc<Shared>,
    disk: Arc<dyn Disk>,
    options: WalOptions,
    active_segment: Option<(u32, Arc<dyn DiskFile>)>,
    /// The offset up to which the active segment has been written, including zeros.
    written_to: u64,
    average_group_bytes: usize,
    spare: Option<Arc<dyn DiskFile>>,
    /// Dropped segments. Their space is freed in steps, one after each group, because freeing much at once would delay
    /// the next group.
    dropped_segments: Vec<(u32, Arc<dyn DiskFile>)>,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer")
            .field("active", &self.active_segment)
            .field("spare", &self.spare)
            .finish_non_exhaustive()
    }
}

/// Fails the log if the writer's thread panics, so that callers do not wait forever.
struct PanicGuard {
    shared: Arc<Shared>,
    fatal: Fatal,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let fault = Fault::Invariant("the log's writer, or a callback on it, panicked".into());
            self.shared.mark_failed(&fault, &*self.fatal, Vec::new());
        }
    }
}

impl Writer {
    pub(super) fn new(
        shared: Arc<Shared>,
        disk: Arc<dyn Disk>,
        options: WalOptions,
        active: Option<(u32, Arc<dyn DiskFile>)>,
    ) -> Self {
        Self {
            shared,
            disk,
            options,
            active_segment: active,
            written_to: 0,
            average_group_bytes: 0,
            spare: None,
            dropped_segments: Vec::new(),
        }
    }

    /// Runs until the log is closed or has failed.
    pub(super) fn run(mut self) {
        let _guard = PanicGuard { shared: self.shared.clone(), fatal: self.options.fatal.clone() };
        while let Some(group) = self.next_group(true) {
            if !self.write_group(group) {
                return;
            }
        }
        self.anchor_end_if_closed();
    }

    /// Writes everything that is queued. Returns false if a write fails.
    pub(super) fn write_all_queued(&mut self) -> bool {
        while let Some(group) = self.next_group(false) {
            if !self.write_group(group) {
                return false;
            }
        }
        self.anchor_end_if_closed();
        true
    }

    /// Records which entry is the last, so that the next start knows exactly what damage has cost.
    fn anchor_end_if_closed(&self) {
        let state = self.shared.state.lock();
        let Lifecycle::Closing = state.life else { return };
        let next = state.index.next_index().unwrap_or(0);
        drop(state);

        let last = read::read_entries(&self.shared, &self.options.keys, next.saturating_sub(1), next, 0)
            .unwrap_or_default()
            .pop();
        let end = LogEnd::new(next, last.as_ref().map(|last| &last.bytes[..]));
        let mut anchor = self.shared.anchor.lock();
        if anchor.content.closed_at.replace(end).is_none()
            && let Err(fault) = anchor.write_and_sync()
        {
            self.fail_log(fault, Vec::new());
        }
    }

    /// Returns the next group. Returns `None` once the log is closed or has failed, or if nothing is queued and `wait`
    /// is false.
    fn next_group(&self, wait: bool) -> Option<Vec<SegmentWrite>> {
        let idle_mark = if wait { self.options.idle_mark } else { None };
        let mut state = self.shared.state.lock();
        loop {
            if matches!(state.life, Lifecycle::Failed(_)) {
                return None;
            }
            if !state.pieces.is_empty() {
                return Some(state.take_write_group());
            }
            if matches!(state.life, Lifecycle::Closing) {
                // Without a final mark, the next start would take damage in the last group for a torn write, and drop
                // acknowledged records.
                let done = state.marked && !state.committed_unsaved;
                return if done { None } else { Some(state.take_group_with_durable_mark()) };
            }
            if self.find_freeable_segment().is_some() {
                // An empty group makes `write_group` free more of the segment, so an idle log also gets its space back.
                return Some(Vec::new());
            }
            if !wait {
                return None;
            }

            state.writer_waits = true;
            let idle = match idle_mark {
                Some(idle) if !state.marked => self.shared.work_available.wait_for(&mut state, idle).timed_out(),
                _ => {
                    self.shared.work_available.wait(&mut state);
                    false
                }
            };
            state.writer_waits = false;
            // The lock was released during the wait. A mark proves nothing about records that share its write.
            if idle && state.pieces.is_empty() && matches!(state.life, Lifecycle::Open) {
                // The burst is over. A follower that still lags reads from the segments.
                let written = state.written;
                state.index.evict_cached(written, IDLE_CACHE_BYTES);
                return Some(state.take_group_with_durable_mark());
            }
        }
    }

    /// Makes a group durable and runs its callbacks, piece by piece. Returns false on failure.
    pub(super) fn write_group(&mut self, group: Vec<SegmentWrite>) -> bool {
        let mut is_spare_due = false;
        let mut pieces = group.into_iter();
        while let Some(mut piece) = pieces.next() {
            let step = self.options.choose_segment_bytes(0) / SPARE_ATTEMPTS;
            is_spare_due |= piece.begins_segment() || piece.start / step != piece.end_position().offset / step;
            let result = self.write_piece(&piece);
            let done = std::mem::take(&mut piece.done);
            if let Err(fault) = result {
                // There is no retry, because a second sync can succeed although the kernel has dropped the data.
                self.fail_log(fault, done.into_iter().chain(pieces.flat_map(|piece| piece.done)).collect());
                return false;
            }

            let delete_before = piece.delete_before;
            self.advance_written_position(piece);
            for done in done {
                done(Ok(()));
            }

            // Old segments go only now that the purge or checkpoint that replaces them is durable.
            if let Err(fault) = self.drop_segments_before(delete_before) {
                self.fail_log(fault, pieces.flat_map(|piece| piece.done).collect());
                return false;
            }
        }

        // On a full disk, trying after every group would add a failed allocation to each write.
        if is_spare_due && let Err(fault) = self.ensure_spare_segment() {
            self.fail_log(fault, Vec::new());
            return false;
        }
        if let Err(fault) = self.shrink_dropped_segment() {
            self.fail_log(fault, Vec::new());
            return false;
        }
        true
    }

    fn write_piece(&mut self, piece: &SegmentWrite) -> Result<(), Fault> {
        // Such a piece has only callbacks, and everything that was queued before them is already durable.
        if piece.bytes.is_empty() && piece.is_replicated.is_none() {
            return Ok(());
        }
        self.options.observer.started();
        if piece.vote.is_some() || piece.is_replicated.is_some() {
            self.sync_segment_and_anchor(piece)?;
        } else {
            self.write_and_sync_segment(piece)?;
        }
        // A mark alone acknowledges nothing, so its loss is no damage.
        if !piece.done.is_empty() || piece.begins_segment() {
            let mut anchor = self.shared.anchor.lock();
            anchor.content.end = piece.end_position();
            anchor.write()?;
        }
        self.options.observer.finished(piece.bytes.len());
        Ok(())
    }

    /// Flushes both files at the same time, because an election waits for them.
    fn sync_segment_and_anchor(&mut self, piece: &SegmentWrite) -> Result<(), Fault> {
        let (shared, SegmentWrite { vote, is_replicated, .. }) = (self.shared.clone(), piece);
        let sync_anchor = || {
            let mut anchor = shared.anchor.lock();
            anchor.content.vote = vote.clone().or(anchor.content.vote.take());
            anchor.content.is_replicated = is_replicated.unwrap_or(anchor.content.is_replicated);
            anchor.write_and_sync()
        };
        std::thread::scope(|scope| {
            let spawn = || std::thread::Builder::new().name("wal-anchor".into()).spawn_scoped(scope, sync_anchor).ok();
            let thread = (self.options.threading == Threading::Own).then(spawn).flatten();
            self.write_and_sync_segment(piece)?;
            thread.and_then(|thread| thread.join().ok()).unwrap_or_else(sync_anchor)
        })
    }

    fn write_and_sync_segment(&mut self, piece: &SegmentWrite) -> Result<(), Fault> {
        if piece.bytes.is_empty() {
            return Ok(());
        }
        self.average_group_bytes =
            (self.average_group_bytes * (AVERAGE_GROUPS - 1) + piece.bytes.len()) / AVERAGE_GROUPS;
        if piece.begins_segment() {
            self.begin_segment(piece)?;
        } else {
            let (_, file) = self
                .active_segment
                .as_ref()
                .filter(|(segment, _)| *segment == piece.segment)
                .ok_or_else(|| Fault::Invariant(format!("segment {} is not being written", piece.segment)))?;
            file.write_at(&piece.bytes, u64::from(piece.start))
                .map_err(|e| self.segment_io_fault("write", piece.segment, &e))?;
            self.written_to = self.write_zeros_ahead(&**file, piece)?;
            self.options.observer.syncing();
            if self.must_sync(piece) {
                self.check_sync_result(file.sync_data(), piece.segment)?;
            }
        }
        Ok(())
    }

    fn segment_io_fault(&self, what: &str, segment: u32, error: &io::Error) -> Fault {
        let path = self.options.dir.join(segment::file_name(segment));
        Fault::io(format!("log: {what} {}", path.display()), error)
    }

    fn must_sync(&self, piece: &SegmentWrite) -> bool {
        match self.options.planted_bug() {
            Some(PlantedBug::NoFsyncOnAppend) => piece.vote.is_some(),
            Some(PlantedBug::NoFsyncOnVote) => piece.entries || piece.vote.is_none(),
            _ => true,
        }
    }

    fn check_sync_result(&self, outcome: io::Result<()>, segment: u32) -> Result<(), Fault> {
        match outcome {
            Err(_) if self.options.planted_bug() == Some(PlantedBug::FsyncErrorIgnored) => Ok(()),
            other => other.map_err(|error| self.segment_io_fault("sync", segment, &error)),
        }
    }

    /// Writes the first piece of a new segment. The file gets its name only once its header and first records are
    /// durable, so a named segment without a valid header is damaged, not torn.
    fn begin_segment(&mut self, piece: &SegmentWrite) -> Result<(), Fault> {
        // Whatever has removed the active segment may have removed the spare too.
        let is_gone = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
        let reserved =
            self.spare.take().filter(|_| !self.disk.open_read(&self.spare_path(piece.segment)).is_err_and(is_gone));
        self.written_to = 0;
        let fault = |what: &str, error: &io::Error| self.segment_io_fault(what, piece.segment, error);
        let file = match reserved {
            Some(file) => file,
            None => self.allocate_spare_segment(piece.segment).map_err(|error| fault("allocate", &error))?,
        };

        let dir = &self.options.dir;
        file.write_at(&piece.bytes, 0).map_err(|error| fault("write", &error))?;
        let written_to = self.write_zeros_ahead(&*file, piece)?;
        self.options.observer.syncing();
        self.check_sync_result(file.sync_data(), piece.segment)?;

        let path = dir.join(segment::file_name(piece.segment));
        self.disk.rename(&self.spare_path(piece.segment), &path).map_err(|error| fault("name", &error))?;
        // If a crash undid the rename, the next start would delete the file as a spare, with its acknowledged records.
        self.check_sync_result(self.disk.sync_dir(dir), piece.segment)?;

        self.active_segment = Some((piece.segment, file.clone()));
        self.written_to = written_to;
        let mut state = self.shared.state.lock();
        state.spare_ready = false;
        let (previous_end, allocated) = (state.written.offset, state.segment_bytes);
        state.files.insert(piece.segment, OpenSegment { file, seed: piece.seed, previous_end, allocated });
        Ok(())
    }

    /// Writes zeros after a piece that ends in unwritten space, and returns the new `written_to`. That space reads as
    /// zeros anyway, so it does not matter how many of them survive a crash.
    fn write_zeros_ahead(&self, file: &dyn DiskFile, piece: &SegmentWrite) -> Result<u64, Fault> {
        let end = u64::from(piece.start) + piece.bytes.len() as u64;
        if end <= self.written_to || self.average_group_bytes > ZERO_AHEAD_GROUP_BYTES_MAX {
            return Ok(self.written_to.max(end));
        }
        let reserved = file.len().map_err(|error| self.segment_io_fault("measure", piece.segment, &error))?;
        let room = usize::try_from(reserved.saturating_sub(end)).unwrap_or(usize::MAX);
        let zeros = &ZEROS[..room.min(ZERO_AHEAD_BYTES)];
        if !zeros.is_empty() {
            file.write_at(zeros, end).map_err(|error| self.segment_io_fault("write", piece.segment, &error))?;
        }
        Ok(end + zeros.len() as u64)
    }

    fn spare_path(&self, segment: u32) -> PathBuf {
        self.options.dir.join(segment::spare_file_name(segment))
    }

    fn allocate_spare_segment(&self, segment: u32) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.spare_path(segment);
        let file = self.disk.create(&path)?;
        let bytes = self.shared.state.lock().segment_bytes;
        if let Err(error) = file.allocate(u64::from(bytes)) {
            // Free the name for the next attempt. If this removal fails, that attempt fails too.
            drop(self.disk.remove(&path));
            return Err(error);
        }
        Ok(file)
    }

    /// Preallocates the next segment. A full disk is not an error here: the space already reserved can still be used,
    /// and this is retried as it fills and when segments are deleted.
    pub(super) fn ensure_spare_segment(&mut self) -> Result<(), Fault> {
        let Some((active, _)) = self.active_segment.as_ref().filter(|_| self.spare.is_none()) else { return Ok(()) };
        let next = active.saturating_add(1);
        {
            let mut state = self.shared.state.lock();
            if state.tail.segment == *active {
                state.segment_bytes = self.options.choose_segment_bytes(state.files.len());
            }
        }
        self.options.observer.started();
        let made = self.allocate_spare_segment(next);
        self.options.observer.finished(0);
        match made {
            Ok(file) => self.spare = Some(file),
            Err(error) if is_disk_full(&error) => return Ok(()),
            Err(error) => return Err(Fault::io(format!("log: allocate {}", self.spare_path(next).display()), &error)),
        }
        self.shared.state.lock().spare_ready = true;
        Ok(())
    }

    /// Drops the segments below `needed`, none of which has a live entry.
    pub(super) fn drop_segments_before(&mut self, needed: u32) -> Result<(), Fault> {
        let dropped = {
            let mut state = self.shared.state.lock();
            let kept = state.files.split_off(&needed);
            std::mem::replace(&mut state.files, kept)
        };
        if dropped.is_empty() {
            return Ok(());
        }

        self.options.observer.started();
        for (segment, open) in dropped {
            let path = self.options.dir.join(segment::file_name(segment));
            match self.disk.rename(&path, &self.options.dir.join(segment::dropped_file_name(segment))) {
                Ok(()) => self.dropped_segments.push((segment, open.file)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(self.segment_io_fault("drop", segment, &error)),
            }
        }
        // Sync the renames before truncating, so that a segment that reappears after a crash is complete.
        self.disk
            .sync_dir(&self.options.dir)
            .map_err(|error| self.segment_io_fault("sync the directory of", needed, &error))?;
        self.options.observer.finished(0);
        Ok(())
    }

    /// Returns the index in `dropped_segments` of a segment that has no readers left.
    fn find_freeable_segment(&self) -> Option<usize> {
        // A read that began before the purge may still hold the file, and would report it as corrupt if it shrank.
        self.dropped_segments.iter().position(|(_, file)| Arc::strong_count(file) == 1)
    }

    fn shrink_dropped_segment(&mut self) -> Result<(), Fault> {
        let Some(at) = self.find_freeable_segment() else { return Ok(()) };
        self.options.observer.started();
        let (segment, file) = &self.dropped_segments[at];
        let path = self.options.dir.join(segment::dropped_file_name(*segment));
        let part = u64::from(self.options.segment_bytes_clamped()).div_ceil(FREE_STEPS);
        let left = file.len().map(|len| len.checked_sub(part).filter(|left| *left > 0));
        let freed = left.and_then(|left| match left {
            Some(left) => file.set_len(left).map(|()| false),
            None => self.disk.remove(&path).map(|()| true),
        });
        let gone = freed.map_err(|error| Fault::io(format!("log: free {}", path.display()), &error))?;
        self.options.observer.finished(0);
        if gone {
            self.dropped_segments.swap_remove(at);
            // The spare may be missing because the disk was full, and there may be room for it now.
            return self.ensure_spare_segment();
        }
        Ok(())
    }

    fn advance_written_position(&self, piece: SegmentWrite) {
        let end = piece.end_position();
        let mut bytes = piece.bytes;
        let mut state = self.shared.state.lock();
        state.written = state.written.max(end);
        state.queued_bytes -= bytes.len();
        let written = state.written;
        state.index.evict_cached(written, self.options.cache_bytes);
        if bytes.capacity() <= RECYCLED_BYTES_MAX && bytes.capacity() > state.recycled.capacity() {
            bytes.clear();
            state.recycled = bytes;
        }
        drop(state);
        self.shared.room_available.notify_all();
    }

    fn fail_log(&self, fault: Fault, waiting: Vec<CompletionCallback>) {
        self.shared.mark_failed(&fault, &*self.options.fatal, waiting);
    }
}
