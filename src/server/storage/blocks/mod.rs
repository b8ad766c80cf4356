//! Block stores. Each holds all records of one history, packed into blocks of about 14 KiB, in engines that many
//! histories share.
//!
//! Writes collect in an in-memory tail. A full tail is sealed into a block, and a write-behind thread commits blocks to
//! the newest engine, several at a time. The tail and unwritten blocks are served from memory. An in-memory map records
//! where each block is and how much of it is still live. Blocks never change. The space of a block that has left the
//! map is freed when its whole engine is dropped (`generations`). Blocks with large values may be kept in value files
//! instead (`large`), which a snapshot can refer to (`export`). A large store reads the other blocks from its newest
//! snapshot (`adopt`). A block that cannot be read fails that read and is queued for repair (`damage`). Its records
//! count as missing until they are put back (`gaps`).
//!
//! Invariants:
//! - Records arrive in ascending order, and a batch becomes visible atomically.
//! - Until a trim or an adopted snapshot removes a record, a read returns it or fails. It is never silently absent.
//! - Only the write-behind thread writes to an engine. A write that fails is tried again, and its blocks stay in memory.
//!   Once they fill the queue, `append` fails, except after `allow_overfull_queue`.
//!
//! Nothing here is durable until an export makes it so. It must not know keys, leases, the rules of compaction or which
//! engine is used.

mod adopt;
mod cache;
mod damage;
mod erase;
mod export;
mod file_engine;
mod gaps;
mod generations;
mod large;
mod missing;
mod read;
mod rotate;
mod space;
mod state;
mod trim;
mod writer;

pub use damage::CheckCursor;
pub use erase::EraseStep;
pub use export::{BlockExport, LargeBlock};
pub use generations::Rotation;
pub use missing::{MissingRecord, Remains, Salvage, Search};
pub use read::{WalkedBlock, WalkedContent, next_place};
pub use space::BlockSizes;
pub use state::{CopiedHistory, CopiedSpan, EncodedBlock};

use super::Fatal;
use super::engine::Engine;
use super::record::Record;
use cache::BlockCache;
use parking_lot::{Condvar, Mutex, MutexGuard};
use state::{HistoryHandle, State};
use std::fmt::{self, Debug};
use std::sync::Arc;
use std::thread::JoinHandle;
use tenure_model::{Fault, Revision, limits};

/// A wrapper that runs an engine commit, for example to time it.
pub type CommitWrapper = Arc<dyn Fn(&mut dyn FnMut()) + Send + Sync>;

#[derive(Clone)]
pub struct BlockOptions {
    /// Called when an invariant is violated. The process should end soon afterwards.
    pub fatal: Fatal,
    /// Wraps every engine commit. It must call its argument exactly once.
    pub around_commit: CommitWrapper,
    /// When to start a new engine. `None` means never.
    pub rotation: Option<Rotation>,
    /// Maximum bytes sealed but not yet written to the engine. At the limit, `append` waits.
    pub pending_bytes_max: usize,
    /// Returns the free disk space that the log does not need. It is called before every commit.
    pub measure_spare_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl BlockOptions {
    /// Returns options with a single engine and no commit timing.
    #[must_use]
    pub fn new(fatal: Fatal) -> Self {
        Self {
            fatal,
            around_commit: Arc::new(|commit| commit()),
            rotation: None,
            pending_bytes_max: limits::WRITE_BEHIND_BYTES_MAX,
            measure_spare_bytes: Arc::new(|| u64::MAX),
        }
    }
}

impl Debug for BlockOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockOptions")
            .field("rotation", &self.rotation)
            .field("pending_bytes_max", &self.pending_bytes_max)
            .finish_non_exhaustive()
    }
}

/// Counts of blocks and records. Bytes are those of the records as encoded, without the engine's own overhead.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BlockStats {
    pub blocks: u64,
    /// The records in sealed blocks. The `live_` fields count what is still needed, and are estimates between trims.
    pub records: u64,
    pub live_records: u64,
    pub bytes: u64,
    pub live_bytes: u64,
    pub tail_records: u64,
    pub tail_bytes: u64,
    /// Bytes sealed but not yet written to the engine.
    pub pending_bytes: u64,
    pub pins: u64,
    /// The number of engines in use, and the number created since startup.
    pub engines: u64,
    pub engines_begun: u64,
}

/// The store of one history. Other stores may share its engines and its write-behind thread.
#[derive(Debug)]
pub struct BlockStore {
    shared: Arc<Shared>,
    writer: Arc<Writer>,
    number: u64,
    /// Ensures that only one trim runs at a time.
    trim_lock: Mutex<()>,
}

/// The write-behind thread. It stops when the last store that shares it is dropped.
#[derive(Debug)]
struct Writer {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    options: BlockOptions,
    state: Mutex<State>,
    /// Wakes the writer when something was queued or the store is closing.
    work_available: Condvar,
    /// Notified when blocks have reached the engine, or the store has failed or closed.
    progress: Condvar,
    cache: BlockCache,
}

impl BlockStore {
    /// Takes an empty engine and starts the write-behind thread.
    ///
    /// # Errors
    /// A fault if the thread cannot be started.
    pub fn new(engine: Arc<dyn Engine>, options: BlockOptions) -> Result<Self, Fault> {
        let shared = Arc::new(Shared {
            options,
            state: Mutex::new(State::new(engine)),
            work_available: Condvar::new(),
            progress: Condvar::new(),
            cache: BlockCache::default(),
        });
        let of_writer = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("write-behind".into())
            .spawn(move || of_writer.run_writer_thread())
            .map_err(|error| Fault::io("start the write-behind thread", &error))?;
        let writer = Arc::new(Writer { shared: Arc::clone(&shared), thread: Mutex::new(Some(thread)) });
        Ok(Self { shared, writer, number: 1, trim_lock: Mutex::new(()) })
    }

    /// Creates another, empty history that shares this store's engines.
    #[must_use]
    pub fn new_sibling(&self) -> Self {
        let number = self.shared.state.lock().create_history();
        Self { shared: Arc::clone(&self.shared), writer: Arc::clone(&self.writer), number, trim_lock: Mutex::new(()) }
    }

    /// Appends the records of one applied batch. They must be in ascending order and come after all earlier records.
    /// They are readable on return. Waits while too many bytes are queued for the engine.
    ///
    /// # Errors
    /// A fault if the order is violated, the store has failed or is closed, or the queue is full and cannot be written.
    pub fn append(&self, records: Vec<Arc<Record>>) -> Result<(), Fault> {
        if records.is_empty() { Ok(()) } else { self.append_with_backpressure(|mut opened| opened.append(records)) }
    }

    /// Adds a read-only engine that already holds blocks. Register those blocks afterwards with `append_encoded`.
    ///
    /// # Errors
    /// A fault if the engine fails, or if this store is not new.
    pub fn adopt_engine(&self, engine: Arc<dyn Engine>) -> Result<(), Fault> {
        let file_bytes = engine.disk_bytes()?;
        self.shared.state.lock().engines.adopt_engine(engine, file_bytes)
    }

    /// Like `append`, but takes whole encoded blocks from a snapshot image.
    ///
    /// # Errors
    /// Same as `append`.
    pub fn append_encoded(&self, blocks: Vec<EncodedBlock>) -> Result<(), Fault> {
        if blocks.is_empty() {
            Ok(())
        } else {
            self.append_with_backpressure(|mut opened| opened.append_encoded(blocks))
        }
    }

    fn append_with_backpressure(
        &self,
        append: impl FnOnce(HistoryHandle<'_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut state = self.shared.lock_when_queue_has_room();
        if state.engines.pending_bytes >= self.shared.options.pending_bytes_max && !state.engines.may_overfill_queue {
            state.engines.check_writable()?;
        }
        let (idle, before) = (state.engines.queue.is_empty(), state.engines.pending_bytes);
        let appended = append(state.open_history(self.number)?);
        let added = state.engines.pending_bytes - before;
        let wake = idle && added > 0 || writer::should_commit_now(before + added) && !writer::should_commit_now(before);
        drop(state);
        if wake {
            self.shared.work_available.notify_one();
        }
        appended.inspect_err(|fault| self.shared.mark_failed(fault))
    }

    /// Reports that a record is no longer needed, except by holders of a pin. Call it once per record, from the thread
    /// that trims, and only once the `keep` function of trims rejects the record too. A block whose records have all
    /// been reported dead is dropped without being read. A wrong report causes an extra examination, but never loses a
    /// record.
    pub fn note_dead(&self, main: Revision, sub: u32) {
        if let Some(history) = self.shared.state.lock().history_mut(self.number) {
            history.mark_record_dead((main, sub));
        }
    }

    /// Prevents trims from removing records up to revision `main` until the pin is dropped.
    #[must_use]
    pub fn pin(&self, main: Revision) -> Pin {
        if let Some(history) = self.shared.state.lock().history_mut(self.number) {
            *history.pins.entry(main).or_insert(0) += 1;
        }
        Pin { shared: Arc::clone(&self.shared), number: self.number, main }
    }

    /// Returns this history's statistics. The pending bytes and engine counts cover all histories.
    #[must_use]
    pub fn stats(&self) -> BlockStats {
        self.shared.state.lock().stats(self.number)
    }

    /// Returns whether the queue for the engine is so long that `append` may soon have to wait.
    pub fn is_queue_long(&self) -> bool {
        self.shared.state.lock().engines.pending_bytes > self.shared.options.pending_bytes_max / 2
    }

    /// Waits until every sealed block is in the engine and no copying between engines is left to do.
    ///
    /// # Errors
    /// A fault if the store has failed or is closed, or cannot write for now.
    pub fn wait_until_idle(&self) -> Result<(), Fault> {
        let mut state = self.shared.state.lock();
        state.engines.idle_waiters += 1;
        let rotation = self.shared.options.rotation.as_ref();
        let has_work = |state: &State| !state.is_idle() || state.engines.needs_draining(rotation);
        // A simulation calls this after every task, so do not wake the thread for nothing.
        if has_work(&state) {
            self.shared.work_available.notify_one();
        }
        while state.engines.check_writable().is_ok() && has_work(&state) {
            self.shared.progress.wait(&mut state);
        }
        state.engines.idle_waiters -= 1;
        state.engines.check_writable()
    }

    /// From now on, `append` succeeds even if the queue is full and cannot be written. This is only for a member's live
    /// state: it must apply the deletes that empty a full disk, and its snapshots take the queued blocks over.
    pub fn allow_overfull_queue(&self) {
        self.shared.state.lock().engines.may_overfill_queue = true;
    }

    /// From now on, the thread writes only while a caller waits for it, or the queue is full. For simulations.
    pub fn write_on_demand(&self) {
        self.shared.state.lock().engines.writes_on_demand = true;
    }

    /// Stops the write-behind thread and waits for it. Unwritten blocks are dropped, which loses nothing because the
    /// log has their content. Later calls fail, on every history that shares the thread.
    pub fn close(&self) {
        self.writer.close();
    }
}

impl Drop for BlockStore {
    fn drop(&mut self) {
        self.shared.state.lock().retire_history(self.number);
        self.shared.work_available.notify_one();
    }
}

impl Writer {
    fn close(&self) {
        self.shared.state.lock().engines.closed = true;
        self.shared.work_available.notify_all();
        self.shared.progress.notify_all();
        if let Some(thread) = self.thread.lock().take() {
            // The thread turns its own panics into faults, so joining cannot fail.
            drop(thread.join());
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    /// Does not wait while blocks cannot be written, so the queue may still be full.
    fn lock_when_queue_has_room(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        while state.engines.pending_bytes >= self.options.pending_bytes_max && state.engines.check_writable().is_ok() {
            self.progress.wait(&mut state);
        }
        state
    }

    /// Marks the store as failed, so that every later call is refused, and calls `fatal` to end the process. A damaged
    /// value does neither.
    fn mark_failed(&self, fault: &Fault) {
        if fault.is_value_damaged() {
            return;
        }
        let first = {
            let mut state = self.state.lock();
            // Errors after a failure or close are only its consequences, so they are not reported.
            let first = state.engines.check_usable().is_ok();
            if first {
                state.engines.failed = Some(fault.clone());
            }
            first
        };
        self.progress.notify_all();
        if first {
            (self.options.fatal)(fault);
        }
    }
}

/// Keeps the records up to its revision from being trimmed.
#[derive(Debug)]
pub struct Pin {
    shared: Arc<Shared>,
    number: u64,
    main: Revision,
}

impl Pin {
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.main
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        let Some(history) = state.history_mut(self.number) else { return };
        if let Some(count) = history.pins.get_mut(&self.main) {
            *count -= 1;
            if *count == 0 {
                history.pins.remove(&self.main);
            }
        }
    }
}

/// Returns a block's key in the engine. Keys sort in the order of the ids.
fn engine_key(id: u64) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(&id.to_be_bytes())
}

fn parse_engine_key(key: &[u8]) -> Result<u64, Fault> {
    key.try_into().map(u64::from_be_bytes).map_err(|_| Fault::Invariant("an engine key is not a block id".into()))
}

#[cfg(test)]
mod tests;
