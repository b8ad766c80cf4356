//! The leader's source of the two times in each entry. `tenure_model::log::time` explains them.
//!
//! Elapsed time follows the monotonic clock, and goes on from the last applied entry. The time of day is the leader's wall
//! clock, unless most voters disagree with it. They are asked before a term's first entry, whenever the leader's own clock
//! has stepped, and from time to time. A group with one voter, as every new one is, asks the voters of group 0.
//!
//! Below `levels::TWO_CLOCKS` an entry has one time for both, which jumps forward to the voters' at the start of a term.
//!
//! Invariant: elapsed time never goes back within a term, and with two clocks it never passes faster than a monotonic clock.

use std::time::Duration;
use tenure_env::Clock;
use tenure_model::log::time::CLOCK_TOLERANCE_MS;
use tenure_model::{LogTime, to_millis};

/// How often the voters are asked while the leader's clock agrees with theirs.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

/// A wall clock, as its distance from this process's monotonic clock. It changes only when that wall clock steps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClockOffset(i64);

impl ClockOffset {
    pub(crate) fn new(time_of_day_ms: u64, monotonic: Duration) -> Self {
        Self(time_of_day_ms.wrapping_sub(to_millis(monotonic)).cast_signed())
    }

    pub(crate) fn measure(clock: &dyn Clock) -> Self {
        Self::new(clock.wall_ms(), clock.monotonic())
    }

    pub(crate) fn agrees_with(self, other: Self) -> bool {
        self.0.abs_diff(other.0) <= CLOCK_TOLERANCE_MS
    }

    /// Returns the median. Of two in the middle, it takes the one that is closer to the time that the log has had so far.
    pub(crate) fn find_median(mut offsets: Vec<Self>, so_far: Self) -> Option<Self> {
        offsets.sort_unstable();
        let middle = offsets.get(offsets.len().checked_sub(1)? / 2..=offsets.len() / 2)?;
        middle.iter().copied().min_by_key(|offset| offset.0.abs_diff(so_far.0))
    }
}

/// What this member has applied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AppliedTime {
    /// The times of the last entry, plus what has passed here since.
    pub(crate) now: LogTime,
    pub(crate) has_two_clocks: bool,
}

/// The result of asking the voters for their clocks.
#[derive(Debug, Clone, Copy)]
struct Comparison {
    term: u64,
    at: Duration,
    own: ClockOffset,
    agreed: ClockOffset,
}

#[derive(Debug, Default)]
pub(crate) struct LogClock {
    comparison: Option<Comparison>,
    /// It is finer than a millisecond, so that many small advances lose nothing to rounding.
    elapsed: Duration,
    read_at: Duration,
    time_of_day_ms: u64,
}

impl LogClock {
    /// Whether the voters must be asked before an entry of `term` gets its time.
    pub(crate) fn needs_comparison(&self, term: u64, own: ClockOffset) -> bool {
        self.comparison.is_none_or(|last| last.term != term || !last.own.agrees_with(own))
    }

    /// Whether it is time to find out if the other voters' clocks have stepped.
    pub(crate) fn is_comparison_old(&self, monotonic: Duration) -> bool {
        self.comparison
            .is_some_and(|last| !last.own.agrees_with(last.agreed) || monotonic >= last.at + COMPARISON_INTERVAL)
    }

    /// `agreed` is `None` if no quorum has answered. A term then goes on with the time that it had, but none can begin,
    /// and this returns `false`.
    pub(crate) fn record_comparison(
        &mut self,
        term: u64,
        own: ClockOffset,
        agreed: Option<ClockOffset>,
        applied: AppliedTime,
        clock: &dyn Clock,
    ) -> bool {
        let current = self.comparison.filter(|last| last.term == term);
        let Some(agreed) = agreed.or(current.map(|last| last.agreed)) else { return false };
        if self.comparison.is_none_or(|last| last.own.agrees_with(last.agreed)) && !own.agrees_with(agreed) {
            let ahead_ms = own.0.saturating_sub(agreed.0);
            tracing::warn!(ahead_ms, "this member's clock disagrees with most voters, so writes get their time");
        }
        let so_far = ClockOffset::new(applied.now.time_of_day_ms, clock.monotonic());
        let is_new = current.is_none_or(|last| !last.agreed.agrees_with(agreed));
        if is_new && applied.now.elapsed_ms > 0 && !so_far.agrees_with(agreed) {
            let step_ms = agreed.0.saturating_sub(so_far.0);
            tracing::info!(step_ms, "the time of day has stepped, because of a downtime or a change of the clock");
        }
        self.comparison = Some(Comparison { term, at: clock.monotonic(), own, agreed });
        if current.is_none() && applied.has_two_clocks {
            // Other leaders may have seen less time pass. Making up for that would look like a clock that was set back.
            self.elapsed = Duration::ZERO;
        }
        self.advance(applied.now, clock.monotonic());
        if current.is_none() && (!applied.has_two_clocks || applied.now.elapsed_ms == 0) {
            self.elapsed = self.elapsed.max(Duration::from_millis(self.read_agreed_time(clock)));
        }
        true
    }

    fn advance(&mut self, applied: LogTime, monotonic: Duration) {
        if !self.elapsed.is_zero() {
            self.elapsed = self.elapsed.saturating_add(monotonic.saturating_sub(self.read_at));
        }
        self.read_at = monotonic;
        // An earlier leader's entry may have been applied in the meantime.
        self.elapsed = self.elapsed.max(Duration::from_millis(applied.elapsed_ms));
    }

    /// Returns this member's wall clock if it agrees with the voters', because it is exact and theirs is a measurement.
    fn read_agreed_time(&self, clock: &dyn Clock) -> u64 {
        let (wall_ms, monotonic) = (clock.wall_ms(), clock.monotonic());
        let agreed = self.comparison.map(|last| last.agreed);
        let others = agreed.filter(|agreed| !agreed.agrees_with(ClockOffset::new(wall_ms, monotonic)));
        others.map_or(wall_ms, |agreed| to_millis(monotonic).saturating_add_signed(agreed.0))
    }

    /// Returns the times for the next entry. With one clock, its elapsed time is 0.
    pub(crate) fn read(&mut self, applied: AppliedTime, clock: &dyn Clock) -> LogTime {
        self.advance(applied.now, clock.monotonic());
        let elapsed_ms = to_millis(self.elapsed);
        if !applied.has_two_clocks {
            return LogTime { elapsed_ms: 0, time_of_day_ms: elapsed_ms };
        }
        // A small correction backwards is waited out, so that it makes no time ambiguous.
        let agreed_ms = self.read_agreed_time(clock);
        if !(agreed_ms..=agreed_ms + CLOCK_TOLERANCE_MS).contains(&self.time_of_day_ms) {
            self.time_of_day_ms = agreed_ms;
        }
        LogTime { elapsed_ms, time_of_day_ms: self.time_of_day_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::ManualClock;

    const HOUR: u64 = 3_600_000;

    fn applied_at(at_ms: u64, has_two_clocks: bool) -> AppliedTime {
        AppliedTime { now: LogTime { elapsed_ms: at_ms, time_of_day_ms: at_ms }, has_two_clocks }
    }

    /// Reads the clock as a sole voter does.
    fn read(log: &mut LogClock, clock: &ManualClock, term: u64, applied: AppliedTime) -> (u64, u64) {
        let own = ClockOffset::measure(clock);
        if log.needs_comparison(term, own) {
            assert!(log.record_comparison(term, own, Some(own), applied, clock));
        }
        let time = log.read(applied, clock);
        (time.elapsed_ms, time.time_of_day_ms)
    }

    #[test]
    fn only_the_time_of_day_follows_a_step() {
        let (clock, mut log, applied) = (ManualClock::new(9 * HOUR), LogClock::default(), applied_at(HOUR, true));
        assert_eq!(read(&mut log, &clock, 1, applied), (HOUR, 9 * HOUR));
        for (term, wall_ms) in [(1, 20 * HOUR), (1, 2 * HOUR), (2, 30 * HOUR)] {
            clock.step_wall(wall_ms);
            assert_eq!(read(&mut log, &clock, term, applied), (HOUR, wall_ms));
        }
        clock.step_wall(30 * HOUR - 900);
        assert_eq!(read(&mut log, &clock, 2, applied), (HOUR, 30 * HOUR));
        for _ in 0..10_000 {
            clock.advance(Duration::from_micros(300));
            read(&mut log, &clock, 2, applied);
        }
        assert_eq!(read(&mut log, &clock, 2, applied).0, HOUR + 3_000);
    }

    #[test]
    fn single_clock_jumps_forward_at_the_start_of_a_term_and_never_back() {
        let (clock, mut log, applied) = (ManualClock::new(9 * HOUR), LogClock::default(), applied_at(HOUR, false));
        assert_eq!(read(&mut log, &clock, 1, applied), (0, 9 * HOUR));
        for (term, wall_ms, expected_ms) in [(1, 20 * HOUR, 9 * HOUR), (2, 20 * HOUR, 20 * HOUR), (3, HOUR, 20 * HOUR)]
        {
            clock.step_wall(wall_ms);
            assert_eq!(read(&mut log, &clock, term, applied), (0, expected_ms));
        }
        assert_eq!(read(&mut log, &clock, 3, applied_at(HOUR, true)), (20 * HOUR, HOUR));
    }

    #[test]
    fn leader_with_a_wrong_clock_uses_that_of_the_others() {
        let (clock, mut log, applied) = (ManualClock::new(9 * HOUR), LogClock::default(), applied_at(HOUR, true));
        let (own, right) = (ClockOffset::measure(&clock), ClockOffset::new(2 * HOUR, clock.monotonic()));
        assert!(!log.record_comparison(1, own, None, applied, &clock));
        for agreed in [ClockOffset::find_median(vec![own, right, right], own), None] {
            assert!(log.record_comparison(1, own, agreed, applied, &clock));
            assert_eq!(log.read(applied, &clock).time_of_day_ms, 2 * HOUR);
            assert!(log.is_comparison_old(clock.monotonic()));
        }
        assert_eq!(
            [own, right].map(|so_far| ClockOffset::find_median(vec![own, right], so_far)),
            [own, right].map(Some)
        );
    }
}
