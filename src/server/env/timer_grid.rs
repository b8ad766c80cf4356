//! Lets periodic timers fire together. An idle member spends most of its CPU time on waking up, and each of its Raft
//! groups has timers of its own.
//!
//! Invariant: a period only ever grows, by less than one step of the grid. This module must not know what the timers
//! are for.

use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

/// A start time and a step. The timers of all Raft groups fire a whole number of steps after that time.
static GRID: OnceLock<(Instant, Duration)> = OnceLock::new();

/// Sets the step for the whole process. Later calls are ignored, and intervals that started earlier are not aligned.
pub fn set_timer_grid(step: Duration) {
    GRID.get_or_init(|| (Instant::now(), step));
}

/// Returns an interval that ticks on the grid, with `period` rounded up to whole steps. It skips missed ticks.
pub fn start_aligned_interval(period: Duration) -> tokio::time::Interval {
    let now = Instant::now();
    let (origin, step) = GRID.get().copied().unwrap_or((now, period));
    let start = now + pad_to_multiple(now.duration_since(origin), step);
    let mut interval = tokio::time::interval_at(start, period + pad_to_multiple(period, step));
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    interval
}

fn pad_to_multiple(elapsed: Duration, step: Duration) -> Duration {
    let padded = elapsed.as_nanos().checked_next_multiple_of(step.as_nanos()).unwrap_or(elapsed.as_nanos());
    Duration::from_nanos(u64::try_from(padded - elapsed.as_nanos()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_is_delayed_by_less_than_one_step() {
        let pad = |ms, step| pad_to_multiple(Duration::from_millis(ms), Duration::from_millis(step)).as_millis();
        assert_eq!([pad(0, 20), pad(1, 20), pad(39, 20), pad(40, 20), pad(7, 0)], [0, 19, 1, 0, 0]);
    }
}
