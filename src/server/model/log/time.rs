//! The two clocks of the log, together called log time, and where in its history a time of day lies.
//!
//! *Elapsed time* counts only time that a member has seen pass. It decides what expires. The *time of day* is what the
//! leader's clock showed. It labels history and backups, and may step in either direction.
//!
//! Invariant: between two steps, the time of day never goes back. This module must not know where steps are stored.

use crate::Revision;
use crate::backup_periods::Period;
use serde::{Deserialize, Serialize};
use std::iter::once;

/// Clocks agree if they differ by no more than this. A greater change of the time of day is a step.
pub const CLOCK_TOLERANCE_MS: u64 = 1_000;
/// A time this far ahead still means the present, because it may come from a client's clock.
const CLIENT_SKEW_MS: u64 = 60_000;

/// A reading of both clocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogTime {
    pub elapsed_ms: u64,
    /// In ms since 1970.
    pub time_of_day_ms: u64,
}

impl LogTime {
    #[must_use]
    pub fn after(self, passed_ms: u64) -> Self {
        Self {
            elapsed_ms: self.elapsed_ms.saturating_add(passed_ms),
            time_of_day_ms: self.time_of_day_ms.saturating_add(passed_ms),
        }
    }

    /// How far the time of day is ahead of elapsed time.
    pub fn offset_ms(self) -> i64 {
        self.time_of_day_ms.wrapping_sub(self.elapsed_ms).cast_signed()
    }

    pub fn agrees_with(self, time_of_day_ms: u64) -> bool {
        self.time_of_day_ms.abs_diff(time_of_day_ms) <= CLOCK_TOLERANCE_MS
    }

    /// Returns the time of day at which a lifetime ends: when the clock shows its end, or when it was seen to pass,
    /// whichever comes first. `ends_ms` is in elapsed time, and `offset_ms` is from when the lifetime began.
    pub fn find_end(self, ends_ms: u64, offset_ms: i64) -> u64 {
        ends_ms.saturating_add_signed(offset_ms.min(self.offset_ms()))
    }
}

/// A jump of the time of day. Time in which the store was down is one too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClockStep {
    /// The first log entry after the step.
    pub index: u64,
    /// The last revision before it. Backups do not record it.
    pub revision: Revision,
    pub from_ms: u64,
    pub to_ms: u64,
    /// Whether it ends the single clock of earlier releases. That one may have skipped any time.
    pub is_upgrade: bool,
}

impl ClockStep {
    /// How far the time of day has moved. It is negative if the clock was set back.
    pub fn distance_ms(&self) -> i64 {
        self.to_ms.wrapping_sub(self.from_ms).cast_signed()
    }
}

/// The part of the log in which to look for a time. If both steps are the same, the answer is the state at that step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Occurrence {
    /// `None` for the beginning of the log.
    pub after: Option<ClockStep>,
    /// `None` for its end.
    pub before: Option<ClockStep>,
}

/// Returns the parts of the log that a time can mean, oldest first. There is at least one. `log` has the times of day at
/// the log's beginning and now.
///
/// If the clock has run through the time, those are the runs that contain it. Otherwise the moment lies between the
/// nearest times that the clock did show, and each of those is a candidate.
pub fn find_occurrences(steps: &[ClockStep], log: Period, at_ms: u64) -> Vec<Occurrence> {
    let bounds = steps.iter().copied().map(Some);
    let runs = once(None).chain(bounds.clone()).zip(bounds.chain([None]));
    let runs = runs.map(|(after, before)| Occurrence { after, before });
    let setbacks_ms = steps.iter().map(|step| step.from_ms.saturating_sub(step.to_ms)).fold(0, u64::saturating_add);
    let first = Occurrence { after: None, before: steps.first().copied() };
    let last = Occurrence { after: steps.last().copied(), before: None };
    let now_ms = log.to_ms.max(last.after.map_or(0, |step| step.to_ms)).saturating_add(CLIENT_SKEW_MS);
    let end = |run: &Occurrence| match run.before {
        // Otherwise a store that was a year ahead would make every time ambiguous for a year.
        Some(step) if step.is_upgrade && at_ms <= now_ms => step.from_ms.min(step.to_ms),
        step => step.map_or(now_ms, |step| step.from_ms),
    };
    let start = |run: &Occurrence| run.after.map_or(log.from_ms.min(end(run)), |step| step.to_ms);

    let mut found: Vec<_> = runs.clone().filter(|run| (start(run)..=end(run)).contains(&at_ms)).collect();
    if found.is_empty() && at_ms > now_ms {
        found.push(last);
    } else if found.is_empty() && at_ms.saturating_add(setbacks_ms) < start(&first) {
        // It is before the log, even if the clock was ahead then.
        found.push(first);
    } else if found.is_empty() {
        let earlier = runs.clone().filter(|run| end(run) < at_ms).max_by_key(end);
        // Without an earlier run, the moment may be before the log.
        found.extend(earlier.map(|run| Occurrence { after: run.before, ..run }).or(Some(first)));
        let later = runs.filter(|run| start(run) > at_ms).min_by_key(start);
        found.extend(later.map(|run| Occurrence { before: run.after.or(run.before), ..run }));
        found.sort_by_key(|occurrence| occurrence.after);
        found.dedup();
    }
    found
}

/// Finds a moment that was given as an age, if the steps make it more certain than its time of day `at_ms`. Returns its
/// run, and what the clock showed then. A clock that has been set back since was further ahead.
pub fn find_by_age(steps: &[ClockStep], at_ms: u64) -> Option<(Occurrence, u64)> {
    let (mut run, mut ahead_ms) = (Occurrence::default(), 0_u64);
    for step in steps.iter().rev() {
        if at_ms.saturating_add(ahead_ms) >= step.to_ms {
            run.after = Some(*step);
            break;
        } else if step.is_upgrade {
            return None;
        }
        (run.before, ahead_ms) = (Some(*step), ahead_ms.saturating_sub_signed(step.distance_ms()));
    }
    (ahead_ms > 0 || run.before.is_none()).then_some((run, at_ms.saturating_add(ahead_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Takes hours. Returns each occurrence as the numbers of its two steps, with 0 for none.
    fn find(steps: &[(u64, u64)], is_upgrade: bool, (from, to): (u64, u64), at: u64) -> Vec<(u64, u64)> {
        let to_step = |(index, (from, to)): (u64, &(u64, u64))| ClockStep {
            index,
            revision: 0,
            from_ms: from * HOUR,
            to_ms: to * HOUR,
            is_upgrade: is_upgrade && index == 1,
        };
        let steps: Vec<_> = (1..).zip(steps).map(to_step).collect();
        let number = |step: Option<ClockStep>| step.map_or(0, |step| step.index);
        let found = find_occurrences(&steps, Period { from_ms: from * HOUR, to_ms: to * HOUR }, at * HOUR);
        found.into_iter().map(|found| (number(found.after), number(found.before))).collect()
    }

    #[test]
    fn time_is_found_where_the_clock_showed_it() {
        let year_ahead = |at| find(&[(20, 9000), (9002, 30), (40, 50)], false, (10, 60), at);
        assert_eq!([5, 15].map(year_ahead), [[(0, 1)]; 2]);
        assert_eq!(find(&[(40, 20), (21, 41)], false, (35, 60), 10), [(0, 1)]);
        assert_eq!([9001, 35, 45, 55, 70].map(year_ahead), [[(1, 2)], [(2, 3)], [(3, 3)], [(3, 0)], [(3, 0)]]);
        assert_eq!(year_ahead(25), [(1, 1), (2, 2)], "the writes with the wrong date may have been before it");

        let set_back = |at| find(&[(20, 16)], false, (10, 18), at);
        assert_eq!([15, 19].map(set_back), [[(0, 1)]; 2]);
        assert_eq!(set_back(17), [(0, 1), (1, 0)]);
        assert_eq!(find(&[(9002, 30)], false, (9000, 60), 29), [(0, 1), (1, 1)], "it may be before the log");
    }

    #[test]
    fn age_reaches_across_a_setback() {
        let step = |index, from_ms, to_ms| ClockStep { index, revision: 0, from_ms, to_ms, is_upgrade: false };
        let find = |steps: &[ClockStep], at_ms| {
            find_by_age(steps, at_ms).map(|(run, at_ms)| (run.before.map(|it| it.index), at_ms))
        };
        assert_eq!(
            [121, 119].map(|at_ms| find(&[step(1, 140, 120)], at_ms)),
            [Some((None, 121)), Some((Some(1), 139))]
        );
        let wrong_start = [step(1, 100, 9_000), step(2, 9_010, 120)];
        assert_eq!([115, 90].map(|at_ms| find(&wrong_start, at_ms)), [Some((Some(2), 9_005)), None]);
    }

    #[test]
    fn upgrade_ends_the_claim_of_a_clock_that_was_ahead() {
        let upgraded = |at| find(&[(9000, 30), (40, 50)], true, (10, 60), at);
        assert_eq!([15, 35, 45, 55, 8999].map(upgraded), [[(0, 1)], [(1, 2)], [(2, 2)], [(2, 0)], [(0, 1)]]);
    }
}
