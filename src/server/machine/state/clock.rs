//! How a store's elapsed time (`Numbers::now_ms`) relates to the time of day and to the log, and the steps of the time of
//! day. `tenure_model::log::time` explains the two clocks.
//!
//! A store counts elapsed time on its own scale, because it may move to a group whose log has seen more or less of it.
//!
//! Invariants: below `levels::TWO_CLOCKS` this keeps its default, in which all three times are the same. Elapsed time
//! never goes back. This module must not know what expires.

use super::hash::{ItemHasher, ItemKind};
use crate::levels;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tenure_model::log::Batch;
use tenure_model::log::time::ClockStep;
use tenure_model::{LogPosition, LogTime, Revision};

/// Every downtime is a step, so there is a limit.
const STEPS_MAX: usize = 256;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clock {
    /// How far the time of day is ahead of the store's elapsed time.
    offset_ms: i64,
    /// How far the log's elapsed time is ahead of the store's.
    log_offset_ms: i64,
    /// The term of the last entry, once there has been one with two clocks.
    term: Option<u64>,
    /// The sum of the forward steps at which a term began.
    downtime_ms: u64,
    steps: Arc<Vec<ClockStep>>,
    steps_hash: u128,
}

impl Clock {
    pub(crate) fn is_unused(&self) -> bool {
        self.term.is_none() && self.log_offset_ms == 0
    }

    /// Returns the clock for a new store beside this one.
    pub(crate) fn without_steps(&self) -> Self {
        Self { steps: Arc::default(), steps_hash: 0, ..*self }
    }

    pub(crate) fn steps(&self) -> &[ClockStep] {
        &self.steps
    }

    pub(crate) fn downtime_ms(&self) -> u64 {
        self.downtime_ms
    }

    pub(crate) fn read(&self, now_ms: u64) -> LogTime {
        LogTime { elapsed_ms: now_ms, time_of_day_ms: now_ms.saturating_add_signed(self.offset_ms) }
    }

    /// Like `read`, but with the log's elapsed time.
    pub(crate) fn read_for_log(&self, now_ms: u64) -> LogTime {
        LogTime { elapsed_ms: now_ms.saturating_add_signed(self.log_offset_ms), ..self.read(now_ms) }
    }

    /// Returns how far the log's elapsed time `elapsed_ms` is ahead of the store.
    pub(crate) fn measure_passed_ms(&self, now_ms: u64, elapsed_ms: u64) -> u64 {
        elapsed_ms.saturating_sub(self.read_for_log(now_ms).elapsed_ms)
    }

    /// Makes the store continue in a log whose elapsed time is `elapsed_ms`.
    pub(crate) fn join_log(&mut self, now_ms: u64, elapsed_ms: u64) {
        self.log_offset_ms = elapsed_ms.wrapping_sub(now_ms).cast_signed();
    }

    /// A store that was idle has missed the beginning of the log's current term, which was no downtime.
    pub(crate) fn copy_term(&mut self, log: &Self) {
        self.term = self.term.and(log.term.or(self.term));
    }

    fn has_two_clocks(&self, batch: &Batch, level: u32) -> bool {
        self.term.is_some() || level >= levels::TWO_CLOCKS && batch.elapsed_ms != 0
    }

    /// Whether the time of day steps with this entry, or is the first that is separate from elapsed time.
    pub(crate) fn is_changed_by(&self, now_ms: u64, batch: &Batch, level: u32) -> bool {
        let expected = || self.read(now_ms).after(self.measure_passed_ms(now_ms, batch.elapsed_ms));
        self.has_two_clocks(batch, level)
            && batch.proposed_at_ms != 0
            && (self.term.is_none() || !expected().agrees_with(batch.proposed_at_ms))
    }

    /// Advances to the time of an entry, and returns the time that has elapsed.
    pub(crate) fn advance(&mut self, now_ms: u64, at: LogPosition, batch: &Batch, store: StoreFacts) -> u64 {
        if batch.proposed_at_ms == 0 || !self.has_two_clocks(batch, store.feature_level) {
            return self.measure_passed_ms(now_ms, batch.proposed_at_ms);
        }
        let (last, passed_ms) = (self.read(now_ms), self.measure_passed_ms(now_ms, batch.elapsed_ms));
        let (expected, to_ms, is_upgrade) = (last.after(passed_ms), batch.proposed_at_ms, self.term.is_none());
        let time_of_day_ms = if expected.agrees_with(to_ms) { to_ms.max(last.time_of_day_ms) } else { to_ms };
        if !expected.agrees_with(to_ms) && now_ms > 0 {
            let from_ms = expected.time_of_day_ms;
            let step = ClockStep { index: at.index, revision: store.revision, from_ms, to_ms, is_upgrade };
            self.record_step(step, store.compacted);
            if self.term != Some(at.term) {
                self.downtime_ms = self.downtime_ms.saturating_add(to_ms.saturating_sub(from_ms));
            }
        }
        if is_upgrade {
            self.join_log(expected.elapsed_ms, batch.elapsed_ms);
        }
        (self.offset_ms, self.term) = (LogTime { time_of_day_ms, ..expected }.offset_ms(), Some(at.term));
        passed_ms
    }

    /// Sets the time of day without a record, for a store that is thrown away afterwards.
    pub(crate) fn assume(&mut self, time: LogTime) {
        self.offset_ms = time.offset_ms();
    }

    fn record_step(&mut self, step: ClockStep, compacted: Revision) {
        let steps = Arc::make_mut(&mut self.steps);
        // Without a step forward, the time that it skipped counts as shown. That can only make a time ambiguous.
        let importance =
            |step: &ClockStep| (step.revision > compacted, step.distance_ms() < 0, step.from_ms.abs_diff(step.to_ms));
        if steps.len() >= STEPS_MAX
            && let Some(least) = (0..steps.len()).min_by_key(|at| importance(&steps[*at]))
        {
            steps.remove(least);
        }
        steps.push(step);
        let add = |hasher: ItemHasher, &ClockStep { index, revision, from_ms, to_ms, is_upgrade }| {
            let numbers = [index, revision.cast_unsigned(), from_ms, to_ms, u64::from(is_upgrade)];
            numbers.into_iter().map(u64::cast_signed).fold(hasher, ItemHasher::add_number)
        };
        self.steps_hash = steps.iter().fold(ItemHasher::new(ItemKind::Clock), add).finish();
    }

    /// Returns 0 while it is unused, so that earlier states keep their hash.
    pub(crate) fn hash(&self) -> u128 {
        if self.is_unused() {
            return 0;
        }
        let term = self.term.map_or(-1, u64::cast_signed);
        let numbers = [self.offset_ms, self.log_offset_ms, term, self.downtime_ms.cast_signed()];
        let hasher = numbers.into_iter().fold(ItemHasher::new(ItemKind::Clock), ItemHasher::add_number);
        hasher.finish().wrapping_add(self.steps_hash)
    }
}

/// What `Clock::advance` needs to know about its store.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StoreFacts {
    pub(crate) feature_level: u32,
    pub(crate) revision: Revision,
    pub(crate) compacted: Revision,
}
