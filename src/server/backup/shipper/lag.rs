//! Measures how far the restorable end of a group's backup is behind what this member has applied.
//!
//! Invariant: the end comes from a listing of the location. Uploads move it on only until the next listing. This
//! outlives leadership terms, so a change of leader does not reset the lag. It must not know how objects are named.

use std::collections::VecDeque;
use std::time::Duration;

const SAMPLES_MAX: usize = 256;

/// A segment that the store has acknowledged.
#[derive(Debug, Clone)]
pub(super) struct ShippedRange {
    pub(super) first: u64,
    pub(super) last: u64,
    /// The entries that cannot be replayed, in order.
    pub(super) breaks: Vec<u64>,
}

impl ShippedRange {
    fn extend(&self, end: u64) -> u64 {
        if self.first > end.saturating_add(1) {
            return end;
        }
        self.breaks.iter().find(|index| **index > end).map_or(self.last, |index| index - 1).max(end)
    }
}

#[derive(Debug, Clone, Copy, Default)]
enum End {
    /// Another member watches the backup.
    #[default]
    Unwatched,
    /// The location has not been listed since this time.
    UnknownSince(Duration),
    NoImage,
    At(u64),
}

#[derive(Debug, Default)]
pub(super) struct Lag {
    end: End,
    /// Log indexes, each with the time at which it was first seen applied. Older ones are further apart.
    applied: VecDeque<(u64, Duration)>,
    /// What was shipped since the running listing began. That listing may miss it.
    shipped: Vec<ShippedRange>,
}

impl Lag {
    pub(super) fn record_applied(&mut self, index: u64, now: Duration) {
        if self.applied.back().is_some_and(|(known, _)| *known >= index) {
            return;
        }
        if self.applied.len() == SAMPLES_MAX {
            let mut position = 0;
            self.applied.retain(|_| {
                position += 1;
                position % 2 == 1 || position > SAMPLES_MAX / 2
            });
        }
        self.applied.push_back((index, now));
    }

    pub(super) fn begin_listing(&mut self, now: Duration) {
        self.shipped.clear();
        if matches!(self.end, End::Unwatched) {
            self.end = End::UnknownSince(now);
        }
    }

    /// `end` is the newest entry that the listed objects can restore.
    pub(super) fn finish_listing(&mut self, end: Option<u64>) {
        self.end = end.map_or(End::NoImage, |end| End::At(self.shipped.iter().fold(end, |end, part| part.extend(end))));
    }

    /// Sets the end from a quick look at the location, unless a listing has been finished. Listing a long log takes a
    /// while.
    pub(super) fn estimate_end(&mut self, end: u64) {
        if matches!(self.end, End::Unwatched | End::UnknownSince(_)) {
            self.end = End::At(end);
        }
    }

    pub(super) fn record_upload(&mut self, range: ShippedRange) {
        if let End::At(end) = &mut self.end {
            *end = range.extend(*end);
        }
        self.shipped.push(range);
    }

    /// Forgets the end. The time of an unanswered listing stays, because a leader that keeps changing would never reach
    /// it.
    pub(super) fn stop_watching(&mut self) {
        if !self.is_end_unknown() {
            self.end = End::Unwatched;
        }
    }

    pub(super) fn is_end_unknown(&self) -> bool {
        matches!(self.end, End::UnknownSince(_))
    }

    /// Returns the newest restorable entry, if one is known.
    pub(super) fn restorable_index(&self) -> Option<u64> {
        if let End::At(end) = self.end { Some(end) } else { None }
    }

    /// Returns the newest applied entry, if it is restorable and at least as old as `age`.
    pub(super) fn find_settled_index(&self, now: Duration, age: Duration) -> Option<u64> {
        let &(index, at) = self.applied.back()?;
        (now.saturating_sub(at) >= age && self.restorable_index() >= Some(index)).then_some(index)
    }

    /// Returns the age of the oldest entry that cannot be restored.
    pub(super) fn measure(&self, now: Duration) -> Duration {
        let since = match self.end {
            End::Unwatched => None,
            End::UnknownSince(since) => Some(since),
            End::NoImage => self.applied.front().map(|(_, at)| *at),
            End::At(end) => self.applied.iter().find(|(index, _)| *index > end).map(|(_, at)| *at),
        };
        since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_behind_a_break_or_a_lost_object_do_not_count() {
        let mut lag = Lag::default();
        (1..=1_000).for_each(|index| lag.record_applied(index, Duration::from_secs(index)));
        let measure = |lag: &Lag| lag.measure(Duration::from_secs(1_000)).as_secs();
        lag.begin_listing(Duration::from_secs(997));
        assert_eq!(measure(&lag), 3);
        lag.record_upload(ShippedRange { first: 901, last: 950, breaks: Vec::new() });
        lag.finish_listing(Some(900));
        assert_eq!(measure(&lag), 49, "the listing missed an upload");
        lag.record_upload(ShippedRange { first: 951, last: 960, breaks: vec![955] });
        lag.record_upload(ShippedRange { first: 961, last: 1_000, breaks: Vec::new() });
        assert_eq!(measure(&lag), 45);
        lag.finish_listing(Some(957));
        assert_eq!(measure(&lag), 0, "an image has closed the gap");
        lag.begin_listing(Duration::from_secs(1_000));
        lag.finish_listing(Some(0));
        assert_eq!((measure(&lag), lag.applied.len() <= SAMPLES_MAX), (999, true));
    }
}
