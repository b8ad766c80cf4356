//! A clock that keeps running while the machine is suspended, as the cluster's leases do. tokio's clock stops then.
//!
//! This module must not know what is timed.

use std::ops::{Add, AddAssign, Sub};
use std::time::Duration;

/// Timers stop during a suspension too, so a sleep looks at the clock this often.
const WAKE_INTERVAL: Duration = Duration::from_millis(250);

/// Returns between half and one and a half of `pause`, so that clients which lose a member together do not return
/// together.
#[must_use]
pub fn add_jitter(pause: Duration) -> Duration {
    getrandom::u32().map_or(pause, |random| pause.mul_f64(0.5 + f64::from(random) / f64::from(u32::MAX)))
}

/// tokio's time, plus all the time that this process has spent suspended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(tokio::time::Instant);

impl Instant {
    pub(crate) fn now() -> Self {
        let now = tokio::time::Instant::now() + measure_suspension();
        #[cfg(test)]
        let now = now + SIMULATED_SUSPENSION.get();
        Self(now)
    }

    pub(crate) fn elapsed(self) -> Duration {
        Self::now().saturating_duration_since(self)
    }

    pub(crate) fn saturating_duration_since(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }

    pub(crate) fn checked_add(self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

pub(crate) async fn sleep_until(at: Instant) {
    while Instant::now() < at {
        tokio::time::sleep(at.saturating_duration_since(Instant::now()).min(WAKE_INTERVAL)).await;
    }
}

pub(crate) struct TimedOut;

pub(crate) async fn timeout_at<T>(at: Instant, work: impl Future<Output = T>) -> Result<T, TimedOut> {
    tokio::select! {
        biased;
        done = work => Ok(done),
        () = sleep_until(at) => Err(TimedOut),
    }
}

#[cfg(unix)]
#[expect(clippy::disallowed_methods, reason = "it compares two real clocks")]
fn measure_suspension() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[cfg(target_os = "linux")]
    const RUNNING_CLOCK: ClockId = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    const RUNNING_CLOCK: ClockId = ClockId::Monotonic;
    fn read_running_clock() -> Duration {
        clock_gettime(RUNNING_CLOCK).try_into().unwrap_or_default()
    }
    static START: LazyLock<(std::time::Instant, Duration)> =
        LazyLock::new(|| (std::time::Instant::now(), read_running_clock()));
    static LARGEST_MS: AtomicU64 = AtomicU64::new(0);

    // A pause between two readings makes the result too small and never too large, so the largest one is the best.
    let (awake_start, running_start) = *START;
    let suspended = read_running_clock().saturating_sub(running_start).saturating_sub(awake_start.elapsed());
    let ms = u64::try_from(suspended.as_millis()).unwrap_or_default();
    Duration::from_millis(LARGEST_MS.fetch_max(ms, Ordering::Relaxed).max(ms))
}

/// On Windows, the usual clock keeps running.
#[cfg(not(unix))]
fn measure_suspension() -> Duration {
    Duration::ZERO
}

#[cfg(test)]
thread_local! {
    pub(crate) static SIMULATED_SUSPENSION: std::cell::Cell<Duration> = const { std::cell::Cell::new(Duration::ZERO) };
}
