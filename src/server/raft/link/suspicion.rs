//! Decides how long the leader may be silent before this member suspects it, by what is normal on their link.
//!
//! Like an accrual failure detector, it learns from the gaps between heartbeats. It is patient until it has learnt, and
//! after it has helped to depose a leader that was alive. Invariant: only how soon a leader is replaced depends on these
//! times, and never safety. This module must not know a clock, or what follows from a suspicion.

use crate::settings::Options;
use std::time::Duration;

/// The leader is suspected after this many times the worst recent gap.
const GAP_FACTOR: u32 = 3;
/// A gap is remembered for between one and two of these.
const GAP_WINDOW: Duration = Duration::from_secs(5 * 60);
/// How many heartbeats of a leader it takes to know the link to it.
const HEARTBEATS_TO_LEARN: u32 = 15;
/// For how long a false suspicion makes this member patient. That doubles with each further one, and only a restart
/// resets it.
const CAUTION_MIN: Duration = Duration::from_secs(3600);
const CAUTION_MAX: Duration = Duration::from_secs(24 * 3600);

/// Moments are monotonic.
#[derive(Debug)]
pub(crate) struct Suspicion {
    shortest: Duration,
    longest: Duration,
    /// The term and the moment of the last heartbeat.
    last_heartbeat: Option<(u64, Duration)>,
    /// The same for the leader before that one.
    former_heartbeat: Option<(u64, Duration)>,
    heartbeats: u32,
    /// The worst gap in the window that began at `window_began`, and in the one before it.
    worst_gaps: [Duration; 2],
    window_began: Duration,
    caution: Duration,
    cautious_until: Duration,
}

impl Suspicion {
    pub(crate) fn new(options: &Options) -> Self {
        let longest = options.election_min + options.election_max;
        Self {
            // A user who has raised the timeout has asked for patience.
            shortest: if options.has_raised_election_timeout() { longest } else { options.election_min },
            longest,
            last_heartbeat: None,
            former_heartbeat: None,
            heartbeats: 0,
            worst_gaps: [Duration::ZERO; 2],
            window_began: Duration::ZERO,
            caution: Duration::ZERO,
            cautious_until: Duration::ZERO,
        }
    }

    pub(crate) fn record_heartbeat(&mut self, term: u64, now: Duration) {
        if now >= self.window_began + GAP_WINDOW {
            (self.worst_gaps, self.window_began) = ([Duration::ZERO, self.worst_gaps[0]], now);
        }
        match self.last_heartbeat.replace((term, now)) {
            Some((last_term, at)) if last_term == term => {
                self.worst_gaps[0] = self.worst_gaps[0].max(now.saturating_sub(at));
                self.heartbeats = self.heartbeats.saturating_add(1);
            }
            // The time of an election says nothing about the link.
            former => (self.former_heartbeat, self.heartbeats) = (former, 0),
        }
    }

    /// Returns when the last heartbeat of this term's leader came, if that is still known.
    pub(crate) fn find_last_heartbeat(&self, term: u64) -> Option<Duration> {
        [self.last_heartbeat, self.former_heartbeat]
            .into_iter()
            .flatten()
            .find(|last| last.0 == term)
            .map(|last| last.1)
    }

    /// A leader that hands over sends no more heartbeats, and its successor needs time for two flushes.
    pub(crate) fn record_transfer(&mut self) {
        self.heartbeats = 0;
    }

    /// Makes this member patient with both leaders and its own disk. Returns for how long, unless it always is.
    pub(crate) fn record_false_suspicion(&mut self, now: Duration) -> Option<Duration> {
        self.caution = (self.caution * 2).clamp(CAUTION_MIN, CAUTION_MAX);
        self.cautious_until = now + self.caution;
        (self.shortest < self.longest).then_some(self.caution)
    }

    /// Returns the shortest time after which anything may be suspected, or `None` if this member must be patient.
    pub(crate) fn find_early_limit(&self, now: Duration) -> Option<Duration> {
        (self.shortest < self.longest && now >= self.cautious_until).then_some(self.shortest)
    }

    /// Returns the silence that would be unusual on this link.
    pub(crate) fn find_unusual_silence(&self, now: Duration) -> Duration {
        let unusual = self.worst_gaps[0].max(self.worst_gaps[1]).saturating_mul(GAP_FACTOR);
        self.find_early_limit(now).map_or(self.longest, |shortest| unusual.clamp(shortest, self.longest))
    }

    /// Returns the silence after which the present leader is suspected. A leader whose connection has closed is either
    /// dead, which shows at once, or needs time to connect again.
    pub(crate) fn find_silence_limit(&self, now: Duration, is_disconnected: bool) -> Duration {
        if is_disconnected || self.heartbeats < HEARTBEATS_TO_LEARN {
            self.longest
        } else {
            self.find_unusual_silence(now)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::to_millis;

    struct Link {
        suspicion: Suspicion,
        now: Duration,
    }

    impl Link {
        fn new(options: &Options) -> Self {
            Self { suspicion: Suspicion::new(options), now: Duration::ZERO }
        }

        /// Returns the limit in milliseconds after these heartbeats.
        fn beat(&mut self, term: u64, gap_ms: u64, count: u32) -> u64 {
            for _ in 0..count {
                self.now += Duration::from_millis(gap_ms);
                self.suspicion.record_heartbeat(term, self.now);
            }
            to_millis(self.suspicion.find_silence_limit(self.now, false))
        }
    }

    #[test]
    fn limit_follows_the_worst_recent_gap_once_the_link_is_known() {
        let mut link = Link::new(&Options::new(1));
        assert_eq!([link.beat(1, 90, 5), link.beat(1, 90, 20), link.beat(1, 200, 1)], [900, 300, 600]);
        assert_eq!([link.beat(1, 100, 2_900), link.beat(1, 100, 3_100)], [600, 300]);
        assert_eq!(to_millis(link.suspicion.find_silence_limit(link.now, true)), 900);
        assert_eq!([link.beat(2, 5_000, 1), link.beat(2, 100, 20), link.beat(2, 5_000, 1)], [900, 300, 900]);
    }

    #[test]
    fn each_false_suspicion_doubles_the_time_of_patience() {
        let mut link = Link::new(&Options::new(1));
        for hours in [1, 2, 4] {
            link.suspicion.record_false_suspicion(link.now);
            assert_eq!([link.beat(1, 100, hours * 36_000 - 1), link.beat(1, 100, 1)], [900, 300]);
        }
    }

    #[test]
    fn raised_timeout_brings_no_early_election() {
        let mut link = Link::new(&Options { election_max: Duration::from_millis(700), ..Options::new(1) });
        assert_eq!((link.beat(1, 100, 100), link.suspicion.find_early_limit(link.now)), (1_000, None));
    }
}
