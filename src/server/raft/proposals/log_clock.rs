//! Log time: the only clock that replicated decisions use.
//!
//! It advances with the leader's monotonic clock and is slewed towards wall time by at most 10 %. It never jumps within
//! a term, so a wrong wall clock cannot expire anything suddenly.
//!
//! At the start of a term it may jump forward to the median of a quorum's wall clocks. So time spent without a leader
//! counts, and one member's wrong clock does not. The exception is a quorum of two: the clock that is behind wins, and
//! the next term may jump. That is why requests do not age by jumps (`machine::state::idempotency`). A term issues no
//! timestamp until a quorum's clocks are known. Otherwise history and tokens stamped too early would age by the whole
//! of the next term's jump. A group with one voter, as every new one is, asks a quorum of group 0.
//!
//! Invariants: log time never goes back, within or across terms; between two timestamps of one term it advances by 90
//! to 110 % of the elapsed time.

use std::time::Duration;

/// Differences below the wall clock's own resolution are not corrected.
const DEAD_BAND_US: i128 = 1_000;
const SLEW_DIVISOR: i128 = 10;

#[derive(Debug, Default)]
pub(crate) struct LogClock {
    term: Option<u64>,
    /// The latest log time. It is kept in microseconds so that many small steps lose nothing to rounding.
    now_us: i128,
    read_at: Duration,
}

impl LogClock {
    /// Whether `term` has no timestamp yet.
    pub(crate) fn is_new_term(&self, term: u64) -> bool {
        self.term != Some(term)
    }

    /// Returns the log time in ms for an entry of `term`, given the clock readings `monotonic` and `wall_ms`. It is
    /// never below `applied_ms`, the time of the newest applied entry.
    pub(crate) fn next_timestamp(&mut self, term: u64, applied_ms: u64, monotonic: Duration, wall_ms: u64) -> u64 {
        let wall_us = i128::from(wall_ms) * 1_000;
        let applied_us = i128::from(applied_ms) * 1_000;
        if self.term == Some(term) {
            // Within a term, only slew towards the wall clock. If it were stepped forward, following it would expire
            // things suddenly.
            let passed = to_micros(monotonic.saturating_sub(self.read_at));
            let behind = wall_us - (self.now_us + passed);
            let slew_max = passed / SLEW_DIVISOR;
            let slew = if behind.abs() < DEAD_BAND_US { 0 } else { behind.clamp(-slew_max, slew_max) };
            self.now_us += passed + slew;
        } else {
            // A new term jumps forward, so that the time without a leader counts.
            self.term = Some(term);
            self.now_us = self.now_us.max(wall_us);
        }

        self.read_at = self.read_at.max(monotonic);
        // An earlier leader's entry that was applied in the meantime may be ahead of this clock.
        self.now_us = self.now_us.max(applied_us);
        u64::try_from(self.now_us / 1_000).unwrap_or(u64::MAX)
    }
}

/// Returns the median of a quorum's wall clocks. For an even count it takes the lower middle value, because log time
/// can catch up later but can never go back.
pub(crate) fn median(mut walls_ms: Vec<u64>) -> Option<u64> {
    walls_ms.sort_unstable();
    walls_ms.get(walls_ms.len().checked_sub(1)? / 2).copied()
}

fn to_micros(duration: Duration) -> i128 {
    i128::try_from(duration.as_micros()).unwrap_or(i128::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tenure_env::{Clock, ManualClock};

    fn take_timestamp(log: &mut LogClock, clock: &ManualClock, term: u64, applied_ms: u64) -> u64 {
        log.next_timestamp(term, applied_ms, clock.monotonic(), clock.wall_ms())
    }

    #[test]
    fn a_term_starts_at_the_wall_clock_but_never_before_the_applied_time() {
        let clock = ManualClock::new(1_000_000);
        let mut log = LogClock::default();
        assert_eq!(take_timestamp(&mut log, &clock, 1, 5_000), 1_000_000);
        let mut log = LogClock::default();
        assert_eq!(take_timestamp(&mut log, &clock, 1, 9_000_000), 9_000_000);
    }

    #[test]
    fn median_ignores_one_wrong_clock_of_three() {
        assert_eq!(median(vec![3_600_000, 1_000, 1_002]), Some(1_002));
        assert_eq!(median(vec![1_001, 3_600_000]), Some(1_001));
        assert_eq!(median(vec![5]), Some(5));
        assert_eq!(median(vec![]), None);
    }

    #[test]
    fn log_time_slews_ten_percent_towards_a_stepped_wall_clock() {
        let clock = ManualClock::new(1_000_000);
        let mut log = LogClock::default();
        take_timestamp(&mut log, &clock, 1, 0);
        clock.step_wall(4_600_000);
        clock.advance(Duration::from_secs(10));
        assert_eq!(take_timestamp(&mut log, &clock, 1, 0), 1_011_000);
        clock.step_wall(500_000);
        clock.advance(Duration::from_secs(10));
        assert_eq!(take_timestamp(&mut log, &clock, 1, 0), 1_020_000);
    }

    #[test]
    fn a_new_term_steps_forward_and_not_back() {
        let clock = ManualClock::new(1_000_000);
        let mut log = LogClock::default();
        take_timestamp(&mut log, &clock, 1, 0);
        clock.step_wall(7_000_000);
        assert_eq!(take_timestamp(&mut log, &clock, 2, 0), 7_000_000);
        clock.step_wall(1_000);
        assert_eq!(take_timestamp(&mut log, &clock, 3, 0), 7_000_000);
    }

    #[test]
    fn many_small_steps_lose_no_time_to_rounding() {
        let clock = ManualClock::new(1_000_000);
        let mut log = LogClock::default();
        take_timestamp(&mut log, &clock, 1, 0);
        clock.step_wall(1_001_500);
        for _ in 0..100_000 {
            clock.advance(Duration::from_micros(300));
        }
        // ManualClock's wall clock moves in whole ms, so steps of 300 us do not advance it. This checks that the log
        // clock slows down by 10 % and no more.
        let before = take_timestamp(&mut log, &clock, 1, 0);
        for _ in 0..10_000 {
            clock.advance(Duration::from_micros(300));
            take_timestamp(&mut log, &clock, 1, 0);
        }
        let passed = take_timestamp(&mut log, &clock, 1, 0) - before;
        assert!((2_699..=3_001).contains(&passed), "{passed} ms in 3000");
    }

    proptest! {
        #[test]
        fn log_time_is_monotonic_and_slews_at_most_ten_percent(
            steps in proptest::collection::vec((0u64..5_000_000, any::<u32>(), 0u64..3, 0u64..100_000), 1..200)
        ) {
            let mut log = LogClock::default();
            let (mut monotonic, mut term, mut last) = (Duration::ZERO, 1, 0);
            for (passed_us, wall_ms, new_term, applied) in steps {
                monotonic += Duration::from_micros(passed_us);
                let same_term = new_term > 0 && last > 0;
                if new_term == 0 {
                    term += 1;
                }
                let now = log.next_timestamp(term, applied, monotonic, u64::from(wall_ms));
                prop_assert!(now >= last);
                prop_assert!(now >= applied);
                if same_term && now > applied {
                    let moved = now - last;
                    prop_assert!(moved <= passed_us * 11 / 10_000 + 1, "{} ms in {} us", moved, passed_us);
                    prop_assert!(moved + 1 >= passed_us * 9 / 10_000, "{} ms in {} us", moved, passed_us);
                }
                last = now;
            }
        }
    }
}
