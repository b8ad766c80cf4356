//! The write-ahead log. It makes Raft's entries, vote and committed position durable before they are acknowledged.
//!
//! Segments are preallocated files. Each starts with a checkpoint, so that old ones can be deleted whole. A single
//! writer makes everything durable in call order, with one write and one fdatasync for many records (`writer`). A
//! record gets its position on disk when it is queued (`state`).
//!
//! Invariants:
//! - Whatever a callback has acknowledged survives any crash.
//! - After a crash, the log reflects a prefix of the calls.
//! - Entries have no gaps.
//! - A torn tail is truncated, but damage to data that had been durable is an error (`recover`, `anchor`). The
//!   caller can then make a new log from what is left (`remains`, `rewrite`).
//! - The first failed write or sync ends the process.
//!
//! It must not know what the bytes mean, nor any clock.

mod anchor;
mod index;
mod record;
mod recover;
mod segment;
mod small_file;
mod state;
mod writer;

mod check;
mod cut;
mod error;
mod log_files;
mod open;
mod payload;
mod read;
mod remains;
mod rewrite;

pub use anchor::LogEnd;
pub use error::Damage;
pub(crate) use error::Missing;
pub use error::WalError;
pub use payload::{ENTRY_HEAD_BYTES, has_only_entries_with_key};
pub use recover::fuzz_recover;
pub use remains::Remains;
pub use rewrite::NewLog;

use super::disk::Disk;
use super::encryption::Keyring;
use super::mutant::PlantedBug;
use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use payload::PreparedEntry;
use state::{Lifecycle, State};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tenure_model::{Fault, limits};
use writer::Writer;

const MEMBERS_FILE: &str = "MEMBERS";
/// A log takes about two segments more disk than its entries, so it begins with short ones. Each segment takes a file
/// descriptor, so a log that has many goes on with the full size.
const SHORT_SEGMENT_BYTES: u32 = 16 << 20;
const SHORT_SEGMENTS_MAX: usize = 32;

/// One entry; its bytes are opaque to the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalEntry {
    pub index: u64,
    pub bytes: Bytes,
}

/// A completion callback. It is called once, on the writer's thread, when its operation is durable or has failed. It
/// must be quick, must not block, and must not wait for the log.
pub type CompletionCallback = Box<dyn FnOnce(Result<(), Fault>) + Send>;

/// Ends the process. Called once, before any callback gets its error.
pub type Fatal = Arc<dyn Fn(&Fault) + Send + Sync>;

/// Observes each disk operation of the writer, for metrics and for a watchdog that detects a hung disk. Operations do
/// not overlap. One that fails is never reported as finished.
pub trait Observer: fmt::Debug + Send + Sync {
    /// Called when a write begins, or the creation or deletion of segments.
    fn started(&self) {}
    /// Called when the bytes are written and the sync begins.
    fn syncing(&self) {}
    /// Called when `bytes` are durable. It is 0 if segments were only created or deleted.
    fn finished(&self, _bytes: usize) {}
}

/// An observer that does nothing.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NoopObserver;

impl Observer for NoopObserver {}

/// How the writer is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threading {
    /// On its own thread.
    Own,
    /// Only inside `Wal::run_writer_inline`. This is for simulation, where the grouping of writes must not depend on
    /// timing.
    Pumped,
}

#[derive(Clone)]
pub struct WalOptions {
    pub dir: PathBuf,
    /// The largest size of a segment.
    pub segment_bytes: u64,
    /// Maximum bytes of the newest entries kept in memory.
    pub cache_bytes: usize,
    /// Maximum bytes queued. At the limit, `append` waits for the disk.
    pub queue_bytes: usize,
    /// After this much idle time, the writer marks the end of the log as durable, so that later damage there is not
    /// mistaken for a torn write. With `None` it only does so at `close`.
    pub idle_mark: Option<Duration>,
    pub threading: Threading,
    pub keys: Keyring,
    pub observer: Arc<dyn Observer>,
    pub fatal: Fatal,
    /// A planted bug; `mutant::PlantedBug::find_selected()` unless a test sets it.
    pub mutant: Option<PlantedBug>,
}

impl WalOptions {
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>, fatal: Fatal) -> Self {
        Self {
            dir: dir.into(),
            segment_bytes: limits::WAL_SEGMENT_BYTES,
            cache_bytes: limits::LOG_CACHE_BYTES,
            queue_bytes: limits::WAL_QUEUE_BYTES_MAX,
            idle_mark: Some(Duration::from_millis(limits::WAL_IDLE_MARK_MS)),
            threading: Threading::Own,
            keys: Keyring::default(),
            observer: Arc::new(NoopObserver),
            fatal,
            mutant: super::mutant::PlantedBug::find_selected(),
        }
    }

    /// Clamps the segment size so that offsets fit in 32 bits, with room for one record past the segment's end.
    fn segment_bytes_clamped(&self) -> u32 {
        u32::try_from(self.segment_bytes.clamp(1 << 10, 1 << 30)).unwrap_or(1 << 30)
    }

    /// Returns the size of the next segment of a log that already has `segments` files.
    fn choose_segment_bytes(&self, segments: usize) -> u32 {
        let bytes = self.segment_bytes_clamped();
        if segments < SHORT_SEGMENTS_MAX { bytes.min(SHORT_SEGMENT_BYTES) } else { bytes }
    }

    #[cfg(any(test, feature = "planted-bugs"))]
    fn planted_bug(&self) -> Option<PlantedBug> {
        self.mutant
    }

    #[cfg(not(any(test, feature = "planted-bugs")))]
    #[expect(clippy::unused_self, reason = "the same call in both builds")]
    const fn planted_bug(&self) -> Option<PlantedBug> {
        None
    }
}

impl fmt::Debug for WalOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WalOptions")
            .field("dir", &self.dir)
            .field("segment_bytes", &self.segment_bytes)
            .field("cache_bytes", &self.cache_bytes)
            .finish_non_exhaustive()
    }
}

/// The state that `open` recovered. All of it is durable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    pub vote: Option<Bytes>,
    pub committed: Option<Bytes>,
    /// The newest purge: its index and that index's opaque position.
    pub purged: Option<(u64, Bytes)>,
    /// `None` if the log holds no entry.
    pub first_index: Option<u64>,
    pub last_index: Option<u64>,
    /// Bytes of a torn write that were cut off the end.
    pub torn_bytes: u64,
}

impl Recovered {
    /// Returns true if the log holds entries, or has purged some.
    #[must_use]
    pub fn has_log(&self) -> bool {
        self.last_index.is_some() || self.purged.is_some()
    }
}

#[derive(Debug)]
pub(crate) struct Shared {
    state: Mutex<State>,
    anchor: Mutex<anchor::AnchorFile>,
    /// Wakes the writer when something was queued or the log is closing.
    work_available: Condvar,
    /// Notified when the queue has shrunk or the log has failed.
    room_available: Condvar,
}

impl Shared {
    /// Marks the log as failed. Calls `fatal` if this is the first fault, then fails all waiting callbacks.
    fn mark_failed(&self, fault: &Fault, fatal: &(dyn Fn(&Fault) + Send + Sync), mut waiting: Vec<CompletionCallback>) {
        let first = {
            let mut state = self.state.lock();
            let first = !matches!(state.life, Lifecycle::Failed(_));
            if first {
                state.life = Lifecycle::Failed(fault.clone());
            }
            waiting.extend(std::mem::take(&mut state.pieces).into_iter().flat_map(|piece| piece.done));
            first
        };
        if first {
            fatal(fault);
        }
        self.room_available.notify_all();
        self.work_available.notify_all();
        for done in waiting {
            done(Err(fault.clone()));
        }
    }
}

#[derive(Debug)]
enum WriterRunner {
    Thread(Mutex<Option<JoinHandle<()>>>),
    Pumped(Box<Mutex<Writer>>),
}

/// Closes the log when the last handle is dropped.
struct WalInner {
    shared: Arc<Shared>,
    runner: WriterRunner,
    disk: Arc<dyn Disk>,
    options: WalOptions,
}

/// A cheap handle; clones share the log.
#[derive(Clone)]
pub struct Wal {
    inner: Arc<WalInner>,
}

impl fmt::Debug for Wal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wal").field("dir", &self.inner.options.dir).finish_non_exhaustive()
    }
}

fn closed_fault() -> Fault {
    Fault::Invariant("the log is closed".into())
}

impl Wal {
    /// Opens or creates the log in `options.dir`, truncates a torn tail, and makes the recovered state durable.
    ///
    /// # Errors
    /// If the log is damaged, incomplete or of another format, in which case nothing is changed, or if the disk fails.
    pub fn open(disk: Arc<dyn Disk>, options: WalOptions) -> Result<(Self, Recovered), WalError> {
        open::open(disk, options)
    }

    /// Records whether others have a copy of the log. The entries say so too, but they may be what is damaged.
    pub fn set_replicated(&self, is_replicated: bool) {
        self.enqueue_change(Box::new(drop), |state| {
            state.set_replicated(is_replicated);
            Ok(())
        });
    }

    /// Stores who has the other copies, for when that is in no entry and no snapshot any more. The bytes are opaque.
    pub fn save_members(&self, members: &Bytes) -> Result<(), Fault> {
        if self.read_members().as_ref() != Some(members) {
            small_file::replace(&*self.inner.disk, &self.inner.options.dir, MEMBERS_FILE, members)
                .map_err(|error| Fault::io(format!("log: write {MEMBERS_FILE}"), &error))?;
        }
        Ok(())
    }

    pub fn read_members(&self) -> Option<Bytes> {
        small_file::read(&*self.inner.disk, &self.inner.options.dir.join(MEMBERS_FILE)).ok()?
    }

    /// Returns whether so much is queued that `append` would wait.
    #[must_use]
    pub fn is_queue_full(&self) -> bool {
        self.has_full_queue(&self.inner.shared.state.lock())
    }

    fn has_full_queue(&self, state: &State) -> bool {
        state.queued_bytes >= self.inner.options.queue_bytes
    }

    /// Queues entries, which must follow the last one without a gap. They are readable when this returns. Blocks while
    /// the queue is full.
    pub fn append(&self, entries: Vec<WalEntry>, done: CompletionCallback) {
        let prepare = |entry: WalEntry| PreparedEntry::new(&self.inner.options.keys, entry.index, entry.bytes);
        let entries: Vec<_> = entries.into_iter().map(prepare).collect();
        let mut state = self.inner.shared.state.lock();
        // A pumped writer runs only when the caller runs it, so waiting for it here would never end.
        if self.inner.options.threading == Threading::Own {
            while self.has_full_queue(&state) && matches!(state.life, Lifecycle::Open) {
                self.inner.shared.room_available.wait(&mut state);
            }
        }
        drop(state);

        self.enqueue_change(done, |state| {
            // All entries are checked before any is queued. A gap that reached the disk would make recovery refuse the
            // whole log.
            let mut next = state.index.next_index();
            for entry in &entries {
                let too_long = entry.bytes.len() > limits::WAL_RECORD_BYTES_MAX;
                if entry.index == u64::MAX || next.is_some_and(|next| next != entry.index) || too_long {
                    let found = (entry.index, entry.bytes.len());
                    return Err(Fault::Invariant(format!("log: entry {found:?} can't follow, next is {next:?}")));
                }
                next = Some(entry.index + 1);
            }
            entries.into_iter().for_each(|entry| state.append(entry));
            Ok(())
        });
    }

    pub fn save_vote(&self, vote: Bytes, done: CompletionCallback) {
        self.enqueue_change(done, |state| {
            state.save_vote(vote);
            Ok(())
        });
    }

    /// Saves the committed position with the next write. It never triggers a write itself.
    pub fn save_committed(&self, committed: Bytes) {
        let mut state = self.inner.shared.state.lock();
        state.committed_unsaved |= state.committed.as_ref() != Some(&committed);
        state.committed = Some(committed);
    }

    /// Drops all entries after `last`, or all entries if it is `None`.
    pub fn truncate_after(&self, last: impl Into<Option<u64>>, done: CompletionCallback) {
        let from = last.into().map_or(0, |last| last.saturating_add(1));
        self.enqueue_change(done, |state| {
            state.truncate(from);
            Ok(())
        });
    }

    /// Drops entries up to and including `index`. If the log ends before that, the next entry must have `index + 1`.
    /// `position` is stored with the index. The purge point never moves backwards.
    pub fn purge(&self, index: u64, position: Bytes, done: CompletionCallback) {
        self.enqueue_change(done, |state| {
            if index == u64::MAX {
                return Err(Fault::Invariant("log: purge of the greatest index".into()));
            }
            state.purge(index, position);
            Ok(())
        });
    }

    /// Returns the stored entries with `from <= index < to`, stopping after the one that brings the total to
    /// `max_bytes`. Returns at least one entry if there is any.
    ///
    /// # Errors
    /// If the disk fails or returns different bytes than were written.
    pub fn read(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<WalEntry>, Fault> {
        read::read_entries(&self.inner.shared, &self.inner.options.keys, from, to, max_bytes)
    }

    /// Returns the latest vote passed to `save_vote`.
    #[must_use]
    pub fn vote(&self) -> Option<Bytes> {
        self.inner.shared.state.lock().vote.clone()
    }

    /// Returns the vote's second copy. After a crash, either copy may be the newer one.
    pub fn anchored_vote(&self) -> Option<Bytes> {
        self.inner.shared.anchor.lock().content.vote.clone()
    }

    /// Returns the latest position passed to `save_committed`.
    #[must_use]
    pub fn committed(&self) -> Option<Bytes> {
        self.inner.shared.state.lock().committed.clone()
    }

    /// Returns the index and position of the latest purge.
    #[must_use]
    pub fn purged(&self) -> Option<(u64, Bytes)> {
        self.inner.shared.state.lock().index.last_purge().cloned()
    }

    #[must_use]
    pub fn first_index(&self) -> Option<u64> {
        let state = self.inner.shared.state.lock();
        state.index.last_index().and(state.index.first_index())
    }

    #[must_use]
    pub fn last_index(&self) -> Option<u64> {
        self.inner.shared.state.lock().index.last_index()
    }

    /// Returns how many bytes can be logged without allocating more disk space.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn preallocated_free_bytes(&self) -> u64 {
        let state = self.inner.shared.state.lock();
        let left = u64::from(state.tail.limit.saturating_sub(state.tail.offset));
        left + if state.spare_ready { u64::from(state.segment_bytes) } else { 0 }
    }

    /// Returns the approximate size of all segments, including reserved space.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        let state = self.inner.shared.state.lock();
        let spare = state.spare_ready.then_some(state.segment_bytes);
        state.files.values().map(|open| open.allocated).chain(spare).map(u64::from).sum()
    }

    /// Runs the writer on this thread until the queue is empty. Does nothing without `Threading::Pumped`.
    pub fn run_writer_inline(&self) {
        if let WriterRunner::Pumped(writer) = &self.inner.runner {
            writer.lock().write_all_queued();
        }
    }

    /// Makes everything queued durable and stops the writer. Later calls fail.
    pub fn close(&self) {
        self.inner.close();
    }

    /// Stops the writer without writing what is queued, to simulate a killed process.
    #[cfg(test)]
    pub(crate) fn close_without_flushing(&self) {
        let fault = Fault::Invariant("the log was abandoned".into());
        self.inner.shared.mark_failed(&fault, &|_| {}, Vec::new());
        self.inner.close();
    }

    /// Runs `change`, and calls `done` when it is durable. A call that breaks the log's rules is a bug in the caller,
    /// and ends the process like a disk failure.
    fn enqueue_change(&self, done: CompletionCallback, change: impl FnOnce(&mut State) -> Result<(), Fault>) {
        let shared = &self.inner.shared;
        let mut state = shared.state.lock();
        let refusal = match &state.life {
            Lifecycle::Open => None,
            Lifecycle::Closing => Some(closed_fault()),
            Lifecycle::Failed(fault) => Some(fault.clone()),
        };
        if let Some(fault) = refusal {
            drop(state);
            done(Err(fault));
            return;
        }

        if let Err(fault) = change(&mut state) {
            drop(state);
            shared.mark_failed(&fault, &*self.inner.options.fatal, vec![done]);
            return;
        }

        state.call_when_durable(done);
        let wake = state.writer_waits;
        drop(state);
        if wake {
            shared.work_available.notify_one();
        }
    }
}

impl WalInner {
    fn close(&self) {
        {
            let mut state = self.shared.state.lock();
            if matches!(state.life, Lifecycle::Open) {
                state.life = Lifecycle::Closing;
            }
        }
        self.shared.work_available.notify_one();
        self.shared.room_available.notify_all();
        match &self.runner {
            WriterRunner::Pumped(writer) => {
                // The lock is already held if a callback is closing the log.
                if let Some(mut writer) = writer.try_lock() {
                    writer.write_all_queued();
                }
            }
            WriterRunner::Thread(thread) => {
                let thread = thread.lock().take();
                // The last handle may be dropped in a callback, on the writer thread, which cannot join itself.
                if let Some(thread) = thread
                    && thread.thread().id() != std::thread::current().id()
                {
                    drop(thread.join());
                }
            }
        }
    }
}

impl Drop for WalInner {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests;
