//! Tracks how long the log's disk has not responded. Request handlers check it, so a stalled member refuses requests at
//! once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::Clock;
use tenure_model::to_millis;

/// The engine's watchdog repeats its report every second.
const ENGINE_REPORT_TTL: Duration = Duration::from_millis(1_500);

/// Detects a stalled disk. It is cheap to clone, and is shared with the observer of the log's writes.
#[derive(Debug, Clone)]
pub struct DiskStall(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    clock: Arc<dyn Clock>,
    /// When the outstanding write began, in nanoseconds (at least 1), or 0 if there is none.
    write_began_ns: AtomicU64,
    last_write_ns: AtomicU64,
    /// When a hanging call to the engine was last reported (0 if never), and for how long it had hung, in nanoseconds.
    engine_reported_ns: AtomicU64,
    engine_hung_ns: AtomicU64,
    threshold: Duration,
    /// How long a stall may last before the process aborts. 0 means never.
    abort_after_ms: Arc<AtomicU64>,
}

impl DiskStall {
    /// A write that is outstanding for `after` counts as a stall. One that is outstanding for `abort_after` ends the
    /// process.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, after: Duration, abort_after: Option<Duration>) -> Self {
        let stall = Self(Arc::new(Inner {
            clock,
            write_began_ns: AtomicU64::new(0),
            last_write_ns: AtomicU64::new(0),
            engine_reported_ns: AtomicU64::new(0),
            engine_hung_ns: AtomicU64::new(0),
            threshold: after,
            abort_after_ms: Arc::default(),
        }));
        stall.set_abort_after(abort_after);
        stall
    }

    /// Returns a detector for another log. It shares the abort limit.
    pub fn for_another_log(&self) -> Self {
        let Inner { clock, threshold, abort_after_ms, .. } = &*self.0;
        let (clock, abort_after_ms) = (Arc::clone(clock), Arc::clone(abort_after_ms));
        let (write_began_ns, last_write_ns, engine_reported_ns, engine_hung_ns) = Default::default();
        Self(Arc::new(Inner {
            clock,
            write_began_ns,
            last_write_ns,
            engine_reported_ns,
            engine_hung_ns,
            threshold: *threshold,
            abort_after_ms,
        }))
    }

    /// Changes the abort limit. It also applies to a stall that is in progress.
    pub fn set_abort_after(&self, abort_after: Option<Duration>) {
        let millis = abort_after.map_or(0, |after| to_millis(after).max(1));
        self.0.abort_after_ms.store(millis, Ordering::Relaxed);
    }

    pub(crate) fn abort_after(&self) -> Option<Duration> {
        match self.0.abort_after_ms.load(Ordering::Relaxed) {
            0 => None,
            millis => Some(Duration::from_millis(millis)),
        }
    }

    /// Records the start of a write to the log's disk. Writes never overlap.
    pub fn write_began(&self) {
        self.0.write_began_ns.store(self.now_ns().max(1), Ordering::Relaxed);
    }

    /// Records that the write has completed.
    pub fn write_ended(&self) {
        let began_ns = self.0.write_began_ns.swap(0, Ordering::Relaxed);
        self.0.last_write_ns.store(self.now_ns().saturating_sub(began_ns), Ordering::Relaxed);
    }

    /// Records that a call to the history's engine hangs, which is a stall too. Returns whether the process must end.
    pub fn report_engine_hang(&self, hung_for: Duration) -> bool {
        self.0.engine_hung_ns.store(u64::try_from(hung_for.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
        self.0.engine_reported_ns.store(self.now_ns().max(1), Ordering::Release);
        self.abort_after().is_some_and(|limit| hung_for >= limit)
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.0.clock.monotonic().as_nanos()).unwrap_or(u64::MAX)
    }

    /// How long the last completed write took.
    pub(crate) fn last_write_time(&self) -> Duration {
        Duration::from_nanos(self.0.last_write_ns.load(Ordering::Relaxed))
    }

    /// A write outstanding for this long is a stall.
    pub(crate) fn threshold(&self) -> Duration {
        self.0.threshold
    }

    /// Returns how long the current write has been outstanding, if that is long enough to be a stall.
    #[must_use]
    pub fn stalled_for(&self) -> Option<Duration> {
        let age = |at_ns| (at_ns > 0).then(|| self.0.clock.monotonic().saturating_sub(Duration::from_nanos(at_ns)));
        let log = age(self.0.write_began_ns.load(Ordering::Relaxed));
        let engine = age(self.0.engine_reported_ns.load(Ordering::Acquire)).filter(|age| *age <= ENGINE_REPORT_TTL);
        let engine = engine.map(|_| Duration::from_nanos(self.0.engine_hung_ns.load(Ordering::Relaxed)));
        log.max(engine).filter(|outstanding| *outstanding >= self.0.threshold)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::ManualClock;

    #[test]
    fn hanging_engine_is_a_stall_that_ends_the_process_only_at_the_limit() {
        let (clock, seconds) = (Arc::new(ManualClock::new(0)), Duration::from_secs);
        let stall = DiskStall::new(clock.clone(), seconds(1), Some(seconds(60)));
        assert!(!stall.report_engine_hang(seconds(59)));
        assert_eq!(stall.stalled_for(), Some(seconds(59)));
        clock.advance(seconds(2));
        assert_eq!(stall.stalled_for(), None);
        assert!(stall.report_engine_hang(seconds(60)));
        stall.set_abort_after(None);
        assert!(!stall.report_engine_hang(seconds(3_600)));
    }
}
