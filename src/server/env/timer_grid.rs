//! Lets periodic timers fire together. An idle member spends most of its CPU time on waking up, and each of its Raft
//! groups has timers of its own.
//!
//! Invariant: a deadline or a period only ever grows, by less than one step of the grid. This module must not know what the
//! timers are for.

use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

/// The grid's origin and step. It is global because openraft's timers can be given no state.
static GRID: OnceLock<(Instant, Duration)> = OnceLock::new();

/// Only the first call counts. Until then, deadlines are left as they are.
pub(crate) fn set_timer_grid(step: Duration) {
    GRID.get_or_init(|| (Instant::now(), step));
}

/// Returns the first point of the grid that is at least `delay` from now.
pub(crate) fn align_to_grid(delay: Duration) -> Instant {
    let deadline = Instant::now() + delay;
    GRID.get().map_or(deadline, |(origin, step)| deadline + pad_to_multiple(deadline.duration_since(*origin), *step))
}

/// Returns an interval that ticks on the grid, with `period` rounded up to whole steps. It skips missed ticks.
pub(crate) fn start_aligned_interval(period: Duration) -> tokio::time::Interval {
    let period = GRID.get().map_or(period, |(_, step)| period + pad_to_multiple(period, *step));
    let mut interval = tokio::time::interval_at(align_to_grid(Duration::ZERO), period);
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
