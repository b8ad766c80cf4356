//! Gives the leader's entries their time, and keeps the log's time of day right while nothing is written.
//!
//! Invariant: an idle leader proposes nothing unless the clock has stepped, or the group was down. This module must not
//! know what an entry holds.

use super::batcher::{Batcher, Log, Route};
use super::log_clock::{AppliedTime, ClockOffset, LogClock};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, start_aligned_interval};
use tenure_model::log::{Command, Proposal, Txn};
use tenure_model::{Caller, LogTime};
use tenure_storage::mutant::PlantedBug;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a proposal that only brings the log's clocks up to date.
pub(crate) fn build_empty_proposal() -> Proposal {
    Proposal::new(Caller::System, Command::Txn(Txn::default()))
}

#[derive(Debug)]
pub(crate) struct Timekeeper {
    clock: Arc<dyn Clock>,
    log_clock: Mutex<LogClock>,
}

impl Timekeeper {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, log_clock: Mutex::default() }
    }

    /// Asks the voters for their clocks if that is necessary. Returns whether an entry of `term` can get its time.
    pub(crate) async fn prepare(&self, log: &impl Log, term: u64) -> bool {
        let is_needed = self.log_clock.lock().needs_comparison(term, ClockOffset::measure(&*self.clock));
        !is_needed || self.compare_clocks(log, term).await
    }

    async fn compare_clocks(&self, log: &impl Log, term: u64) -> bool {
        let own = ClockOffset::measure(&*self.clock);
        // Elapsed time goes on from the log's last entry. If apply is stuck, a time that is a little off must do.
        let caught_up = tokio::time::timeout(CATCH_UP_TIMEOUT, log.wait_for_earlier_terms(term));
        let (agreed, _) = tokio::join!(log.fetch_agreed_clock(own), caught_up);
        let applied = log.applied_time();
        let unasked = ClockOffset::new(applied.now.time_of_day_ms, self.clock.monotonic());
        let agreed = agreed.or(PlantedBug::TermBeginsUnasked.is_active().then_some(unasked));
        self.log_clock.lock().record_comparison(term, own, agreed, applied, &*self.clock)
    }

    /// Returns the times for the next entry. `prepare` must have succeeded for its term.
    pub(crate) fn read(&self, applied: AppliedTime) -> LogTime {
        self.log_clock.lock().read(applied, &*self.clock)
    }

    /// Has each step of the clock recorded when it happens. The next write could not tell when that was, and until then
    /// tokens would go by the old time.
    pub(crate) async fn record_steps(&self, log: &impl Log, batcher: &Batcher, can_write: impl Fn() -> bool) {
        let mut ticks = start_aligned_interval(CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            let Route::Here { term } = log.route() else { continue };
            let is_old = self.log_clock.lock().is_comparison_old(self.clock.monotonic());
            let is_ready = if is_old { self.compare_clocks(log, term).await } else { self.prepare(log, term).await };
            let applied = log.applied_time();
            if !is_ready || !applied.has_two_clocks || applied.now.elapsed_ms == 0 || !can_write() {
                continue;
            }
            // This is apply's own test, so it does not depend on how long an entry takes to commit.
            let next = self.read(applied);
            let expected = applied.now.after(next.elapsed_ms.saturating_sub(applied.now.elapsed_ms));
            if !expected.agrees_with(next.time_of_day_ms) {
                // If this fails, the next round finds the same difference.
                drop(batcher.propose(&build_empty_proposal(), PROPOSE_TIMEOUT).await);
            }
        }
    }
}
