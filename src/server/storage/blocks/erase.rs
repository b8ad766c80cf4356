//! Removes every dead record from the engines' files, which trimming does only where that saves enough space.
//!
//! Each history first rewrites its blocks that have a dead record. Then a new engine is started, and the others are
//! drained into it. Invariant: the caller keeps that order, because draining copies blocks as they are.
//!
//! This module must not know why a record is dead.

use super::BlockStore;
use super::read::next_place;
use super::state::HistoryHandle;
use super::trim::KeepPredicate;
use std::sync::Arc;
use tenure_model::{Fault, Revision};

/// The result of `BlockStore::erase_in_next_block`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EraseStep {
    More,
    /// The engine has to catch up first.
    Busy,
    Done,
}

impl BlockStore {
    /// Schedules an erasure in all histories that share the engines.
    pub fn begin_erasure(&self) {
        let mut state = self.shared.state.lock();
        for history in state.histories.values_mut() {
            history.erasure_cursor = Some((Revision::MIN, 0));
            // What is left of a damaged block may include dead records, and cannot be rewritten.
            history.gaps.remains.clear();
        }
    }

    /// Rewrites this history's next block without the records up to revision `upto` that `keep` rejects. It ignores
    /// pins, so `keep` must accept all that their holders need.
    pub fn erase_in_next_block(&self, upto: Revision, keep: KeepPredicate<'_>) -> Result<EraseStep, Fault> {
        let _one = self.trim_lock.lock();
        let step = self.rewrite_next_block(upto, keep).inspect_err(|fault| self.shared.mark_failed(fault));
        self.shared.work_available.notify_one();
        step
    }

    fn rewrite_next_block(&self, upto: Revision, keep: KeepPredicate<'_>) -> Result<EraseStep, Fault> {
        let located = {
            let mut state = self.shared.state.lock();
            let mut opened = state.open_history(self.number)?;
            let Some(from) = opened.history.erasure_cursor else { return Ok(EraseStep::Done) };
            // Adopting the offered blocks later could bring erased records back.
            opened.history.offer = None;
            // Apply waits when the queue is full, so leave most of it free.
            if opened.engines.pending_bytes > self.shared.options.pending_bytes_max / 4 {
                return Ok(EraseStep::Busy);
            }
            if opened.history.tail.first().is_some_and(|record| record.main <= upto) {
                opened.seal_tail();
            }
            let HistoryHandle { history, engines, .. } = opened;
            let Some((first, info)) = history.blocks.range(from..).next().filter(|(first, _)| first.0 <= upto) else {
                history.erasure_cursor = None;
                return Ok(EraseStep::Done);
            };
            engines.locate_block((self.number, *first), info)?
        };
        let (mut survivors, mut has_dead_record) = (Vec::new(), false);
        self.shared.load_block(&located)?.for_each(|record| {
            if record.main > upto || keep(record.main, record.sub, &record) {
                survivors.push(Arc::new(record.deep_copy()));
            } else {
                has_dead_record = true;
            }
        })?;
        let mut state = self.shared.state.lock();
        let mut opened = state.open_history(self.number)?;
        opened.history.erasure_cursor = Some(next_place(located.last));
        if has_dead_record {
            opened.remove_block(located.first);
            let rewritten = opened.seal_block(survivors);
            opened.engines.queue.extend(rewritten);
            // All survivors count as live again, so the next trim has to look for those that have died meanwhile.
            opened.history.cursor = opened.history.cursor.min(located.first);
        }
        Ok(EraseStep::More)
    }

    /// Whether every history that `begin_erasure` scheduled has lost its dead records, or has left the engines.
    pub fn has_erased_dead_records(&self) -> bool {
        let state = self.shared.state.lock();
        state.dropped_histories.is_empty() && state.histories.values().all(|history| history.erasure_cursor.is_none())
    }

    /// Has the write-behind thread start a new engine, and drain all others.
    pub fn replace_engines(&self) {
        self.shared.state.lock().engines.is_replacement_wanted = self.shared.options.rotation.is_some();
        self.shared.work_available.notify_one();
    }

    /// Whether blocks are left in an engine from before `replace_engines`.
    pub fn is_replacing_engines(&self) -> Result<bool, Fault> {
        let engines = &self.shared.state.lock().engines;
        engines.check_writable()?;
        Ok(engines.is_replacement_wanted || engines.generations.find_replaced_engine().is_some())
    }

    /// Returns the size of the blocks of all histories that share the engines.
    pub fn shared_content_bytes(&self) -> u64 {
        self.shared.state.lock().engines.content_bytes()
    }
}
