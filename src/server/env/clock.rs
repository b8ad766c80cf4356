//! Two clocks: a monotonic one for durations, and a wall clock for timestamps that people read.

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::fmt::Debug;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub trait Clock: Debug + Send + Sync + 'static {
    /// Returns the time since some fixed point. It never goes backwards.
    fn monotonic(&self) -> Duration;
    /// Returns milliseconds since 1970 by the host's clock, which can jump at any time.
    fn wall_ms(&self) -> u64;
}

#[derive(Debug)]
pub struct SystemClock {
    origin: Instant,
}

impl SystemClock {
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "the one home of the real clock")]
    pub fn new() -> Self {
        Self { origin: Instant::now() }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn monotonic(&self) -> Duration {
        self.origin.elapsed()
    }

    #[expect(clippy::disallowed_methods, reason = "the one home of the real clock")]
    fn wall_ms(&self) -> u64 {
        // A host clock before 1970 reads as 0. An entry with that time keeps the time of its predecessor.
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Returns the monotonic time that all processes on this host share. It keeps running during a suspension.
#[must_use]
pub fn host_time() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    let clock = ClockId::Monotonic;
    clock_gettime(clock).try_into().unwrap_or_default()
}

/// Returns a deadline for a library that reads the real clock itself.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the one home of the real clock")]
pub fn instant_after(wait: Duration) -> Instant {
    Instant::now() + wait
}

/// A clock for tests, which only moves when it is advanced explicitly.
#[derive(Debug)]
pub struct ManualClock {
    now: Mutex<(Duration, u64)>,
}

impl ManualClock {
    #[must_use]
    pub fn new(wall_ms: u64) -> Self {
        Self { now: Mutex::new((Duration::ZERO, wall_ms)) }
    }

    pub fn advance(&self, by: Duration) {
        let mut now = self.now.lock();
        now.0 += by;
        now.1 += u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
    }

    pub fn step_wall(&self, wall_ms: u64) {
        self.now.lock().1 = wall_ms;
    }
}

impl Clock for ManualClock {
    fn monotonic(&self) -> Duration {
        self.now.lock().0
    }

    fn wall_ms(&self) -> u64 {
        self.now.lock().1
    }
}

/// The end of the year 9999, in milliseconds since 1970. Neither RFC 3339 nor X.509 can express a later time.
pub const TIMESTAMP_MAX_MS: u64 = 253_402_300_799_999;

/// Formats a wall-clock time, given in milliseconds since 1970, as an RFC 3339 timestamp. A time after the year 9999 is
/// shown as the end of that year.
#[must_use]
pub fn format_timestamp(ms: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms.min(TIMESTAMP_MAX_MS))).to_string()
}

/// Parses an RFC 3339 timestamp into milliseconds since 1970. It may omit the seconds or have an offset. A date without
/// a time means midnight UTC.
#[must_use]
pub fn parse_timestamp(text: &str) -> Option<u64> {
    let at = text.parse::<jiff::Timestamp>().ok().or_else(|| {
        let day: jiff::civil::Date = text.parse().ok().filter(|_| text.len() == "2026-12-17".len())?;
        Some(day.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp())
    })?;
    u64::try_from(at.as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_after_the_year_9999_is_shown_as_its_end() {
        assert_eq!(format_timestamp(TIMESTAMP_MAX_MS - 1), "9999-12-31T23:59:59.998Z");
        for ms in [TIMESTAMP_MAX_MS, TIMESTAMP_MAX_MS + 1, u64::MAX] {
            assert_eq!(format_timestamp(ms), "9999-12-31T23:59:59.999Z");
        }
    }

    #[test]
    fn timestamps_parse_in_common_formats() {
        let nine = 1_765_962_000_000;
        assert_eq!(format_timestamp(nine), "2025-12-17T09:00:00.000Z");
        for text in ["2025-12-17T09:00:00.000Z", "2025-12-17T09:00Z", "2025-12-17 09:00:00Z", "2025-12-17T10:00+01:00"]
        {
            assert_eq!(parse_timestamp(text), Some(nine), "{text}");
        }
        assert_eq!(parse_timestamp("2025-12-17"), Some(nine - 9 * 3_600_000));
        for text in ["", "2025-12-17T09:00", "2025-13-17", "1969-01-01T00:00Z", "9h", "now"] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
    }
}
