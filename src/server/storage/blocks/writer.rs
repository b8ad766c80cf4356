//! The write-behind thread, the only thread that writes to an engine. It takes queued blocks in order, encodes them and
//! commits several at once. Between commits it copies blocks between engines, and makes heavily read engines release
//! their cached pages. Readers leave that to this thread because it takes milliseconds, and they may hold the state
//! machine's lock.
//!
//! An I/O error ends nothing. The log has the records, so their blocks are served from memory until a later attempt
//! succeeds or a snapshot takes them over.

use super::file_engine::FileSettings;
use super::generations::{BlockKey, Destination};
use super::state::{Engines, SealedBlock, SealedContent};
use super::{Shared, engine_key};
use crate::engine::{Engine, EngineBatch};
use crate::panic_message;
use crate::record::encode_block;
use bytes::Bytes;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Fault;

/// A commit takes at least one block and stops at this size, because readers wait for the engine during it.
const COMMIT_BYTES: usize = 256 << 10;
/// How long the writer waits for more blocks when the queue is small. Committing one block costs the engine's threads
/// about as much as committing many.
const LINGER: Duration = Duration::from_millis(50);
const LINGERS_MAX: u32 = 4;
/// How often the writer checks whether readers have released an emptied engine.
const RETIRED_POLL: Duration = Duration::from_millis(200);
/// After this long without a write, the newest engine releases the memory of what was written to it.
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// It keeps less than this, because each release makes sled's file grow.
const IDLE_RELEASE_BYTES_MIN: usize = 2 << 20;
/// How often the writer tries again after an I/O error.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// An encoded block on its way to an engine.
pub(super) struct OutgoingBlock {
    pub(super) place: BlockKey,
    pub(super) id: u64,
    pub(super) is_large: bool,
    pub(super) bytes: Bytes,
}

/// Returns whether enough is queued to commit without waiting for more.
pub(super) fn should_commit_now(pending_bytes: usize) -> bool {
    pending_bytes >= COMMIT_BYTES
}

/// Ignores damage and I/O errors that an engine meets during its housekeeping. The next read or commit reports them.
pub(super) fn ignore_disk_faults(result: Result<(), Fault>) -> Result<(), Fault> {
    if matches!(result, Err(Fault::Corrupt { .. } | Fault::Io { .. })) { Ok(()) } else { result }
}

enum Task {
    Write(Vec<Arc<SealedBlock>>),
    Copy,
    /// Only do the housekeeping that follows every task.
    Housekeeping,
    /// Have this engine release its memory.
    Release(Arc<dyn Engine>),
    /// Drop these engines.
    DropEngines(Vec<Arc<dyn Engine>>),
}

impl Engines {
    fn take_write_batch(&mut self) -> Option<Vec<Arc<SealedBlock>>> {
        let mut bytes = 0;
        let mut blocks = Vec::new();
        while bytes < COMMIT_BYTES
            && let Some(sealed) = self.queue.pop_front()
        {
            // A block that was trimmed while it was queued need not be written.
            if self.pending.contains_key(&sealed.id) {
                bytes += sealed.weight;
                blocks.push(sealed);
            }
        }
        if blocks.is_empty() {
            return None;
        }
        self.is_writing = true;
        Some(blocks)
    }

    fn take_unused_engines(&mut self) -> Vec<Arc<dyn Engine>> {
        // No reader can obtain a retired engine, so a reference count of one stays one.
        self.retired.extract_if(.., |engine| Arc::strong_count(engine) == 1).collect()
    }
}

impl Shared {
    /// The thread's main function. A panic, or a fault other than an I/O error, marks the store as failed.
    pub(super) fn run_writer_thread(&self) {
        let outcome = catch_unwind(AssertUnwindSafe(|| self.write_until_closed())).unwrap_or_else(|panic| {
            Err(Fault::Invariant(format!("the write-behind thread panicked: {}", panic_message(&*panic))))
        });
        if let Err(fault) = outcome {
            self.mark_failed(&fault);
        }
    }

    fn write_until_closed(&self) -> Result<(), Fault> {
        let mut unreleased_bytes = 0_usize;
        while let Some(task) = self.wait_for_task(unreleased_bytes >= IDLE_RELEASE_BYTES_MIN) {
            match &task {
                Task::Write(blocks) => unreleased_bytes += blocks.iter().map(|block| block.weight).sum::<usize>(),
                Task::Release(_) => unreleased_bytes = 0,
                Task::Copy | Task::Housekeeping | Task::DropEngines(_) => {}
            }
            match self.run_task(task) {
                Err(fault @ Fault::Io { .. }) => self.pause_after_failure(fault),
                done => done?,
            }
            self.evict_one_engine_cache()?;
            self.progress.notify_all();
        }
        Ok(())
    }

    fn run_task(&self, task: Task) -> Result<(), Fault> {
        match task {
            Task::Write(writing) => {
                self.write_blocks(writing)?;
                self.rotate_engine_if_full()?;
                // Copy after every write, so that copying finishes under any load.
                self.copy_next_chunk()?;
            }
            Task::Copy => {
                self.copy_next_chunk()?;
                self.rotate_engine_if_full()?;
            }
            Task::Housekeeping => return Ok(()),
            Task::Release(engine) => return ignore_disk_faults(engine.let_go()),
            Task::DropEngines(engines) => {
                drop(engines);
                return Ok(());
            }
        }
        self.state.lock().engines.write_failure = None;
        Ok(())
    }

    fn pause_after_failure(&self, fault: Fault) {
        let mut state = self.state.lock();
        let Engines { queue, pending, write_failure, .. } = &mut state.engines;
        if write_failure.is_none() {
            tracing::warn!(%fault, "cannot write the history for now, so it stays in memory and in the log");
        }
        *write_failure = Some(fault);
        // The queue would keep the memory of blocks that were trimmed, or taken over by a snapshot.
        if queue.len() > pending.len() {
            queue.retain(|sealed| pending.contains_key(&sealed.id));
        }
        self.progress.notify_all();
        if !state.engines.closed {
            self.work_available.wait_for(&mut state, RETRY_PAUSE);
        }
    }

    /// Waits for something to do; `None` when the store is closed or has failed.
    fn wait_for_task(&self, should_release: bool) -> Option<Task> {
        let mut state = self.state.lock();
        let mut lingered = 0;
        loop {
            if state.engines.check_usable().is_err() {
                return None;
            }
            // Blocks of dropped histories are removed in steps, so that others can take the lock in between.
            if state.release_some_retired_blocks() {
                return Some(Task::Housekeeping);
            }
            let engines = &mut state.engines;
            let outgrown = engines.needs_draining(self.options.rotation.as_ref());
            let may_grow = !engines.queue.is_empty() && !should_commit_now(engines.pending_bytes);
            if may_grow && engines.idle_waiters == 0 && !outgrown && lingered < LINGERS_MAX {
                let wait = self.work_available.wait_for(&mut state, LINGER);
                lingered = if wait.timed_out() { LINGERS_MAX } else { lingered + 1 };
                continue;
            }
            let unused = engines.take_unused_engines();
            if !unused.is_empty() {
                return Some(Task::DropEngines(unused));
            }
            // A full queue must be written too. `append` blocks on it, and `idle_waiters` does not count that caller.
            let is_awaited = engines.idle_waiters > 0
                || engines.pending_bytes >= self.options.pending_bytes_max
                || engines.write_failure.is_some();
            if engines.writes_on_demand && !is_awaited {
                self.work_available.wait_for(&mut state, RETIRED_POLL);
                continue;
            }
            if let Some(writing) = engines.take_write_batch() {
                return Some(Task::Write(writing));
            }
            // The queue is empty, perhaps only because all of it was trimmed.
            self.progress.notify_all();
            if outgrown {
                return Some(Task::Copy);
            }
            engines.write_failure = None;
            if engines.generations.find_engine_to_evict().is_some() {
                return Some(Task::Housekeeping);
            }
            if !engines.retired.is_empty() {
                self.work_available.wait_for(&mut state, RETIRED_POLL);
            } else if !should_release {
                self.work_available.wait(&mut state);
            } else if self.work_available.wait_for(&mut state, IDLE_AFTER).timed_out() {
                return Some(Task::Release(Arc::clone(&state.engines.generations.newest().engine)));
            }
        }
    }

    fn write_blocks(&self, sealed: Vec<Arc<SealedBlock>>) -> Result<(), Fault> {
        let mut blocks = Vec::with_capacity(sealed.len());
        for sealed in &sealed {
            let bytes = match &sealed.content {
                SealedContent::Records(records) => encode_block(records)?,
                SealedContent::Encoded(bytes) => bytes.clone(),
            };
            blocks.push(OutgoingBlock { place: sealed.place, id: sealed.id, is_large: sealed.is_large, bytes });
        }
        let stored = self.store_blocks(blocks);
        let engines = &mut self.state.lock().engines;
        engines.is_writing = false;
        if stored.is_err() {
            // Those that were stored are no longer pending, so they are not written twice.
            sealed.into_iter().rev().for_each(|sealed| engines.queue.push_front(sealed));
        }
        stored
    }

    /// Writes large blocks to the open value file if the store uses such files, and all others to the newest engine.
    pub(super) fn store_blocks(&self, mut blocks: Vec<OutgoingBlock>) -> Result<(), Fault> {
        if blocks.is_empty() {
            return Ok(());
        }
        self.ensure_spare_space()?;
        let settings = self.state.lock().engines.file_settings.clone();
        if let Some(FileSettings { files, .. }) = settings.filter(|_| blocks.iter().any(|block| block.is_large)) {
            let large: Vec<_> = blocks.extract_if(.., |block| block.is_large).collect();
            self.store_in_engine(&self.open_value_file(&files)?, &large)?;
        }
        if blocks.is_empty() {
            return Ok(());
        }
        if self.state.lock().engines.has_newest_failed {
            self.abandon_newest_engine()?;
        }
        let store = || {
            let newest = self.state.lock().engines.generations.newest().to_destination();
            self.store_in_engine(&newest, &blocks).inspect_err(|_| self.state.lock().engines.has_newest_failed = true)
        };
        match store() {
            Err(fault @ Fault::Corrupt { .. }) if self.abandon_newest_engine()? => {
                tracing::error!(%fault, "the engine's file is damaged, so a new one takes over");
                store()
            }
            stored => stored,
        }
    }

    fn store_in_engine(&self, to: &Destination, blocks: &[OutgoingBlock]) -> Result<(), Fault> {
        let batch = blocks.iter().map(|block| (engine_key(block.id), block.bytes.clone())).collect();
        self.commit_to_engine(&*to.engine, batch)?;
        let mut state = self.state.lock();
        blocks.iter().for_each(|block| state.move_block(block.place, block.id, to.number));
        Ok(())
    }

    /// Makes one heavily read engine release its cached pages. One per turn keeps writes going under a heavy read load.
    fn evict_one_engine_cache(&self) -> Result<(), Fault> {
        let crowded = self.state.lock().engines.generations.find_engine_to_evict();
        crowded.map_or(Ok(()), |engine| ignore_disk_faults(engine.let_go()))
    }

    fn commit_to_engine(&self, engine: &dyn Engine, batch: EngineBatch) -> Result<(), Fault> {
        let mut batch = Some(batch);
        let mut outcome = Ok(());
        (self.options.around_commit)(&mut || {
            if let Some(batch) = batch.take() {
                outcome = engine.commit(batch);
            }
        });
        if batch.is_some() {
            return Err(Fault::Invariant("the commit's probe did not run the commit".into()));
        }
        outcome
    }
}
