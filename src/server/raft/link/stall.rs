//! The watchdog for the disk. Heartbeats do not touch the disk, so a leader whose disk hangs would otherwise keep
//! leading without ever committing again.
//!
//! `DiskStall` tracks how long the oldest unfinished write or flush of the log, or a hanging call to the history's
//! engine, has been outstanding. Request handlers check it, so a stalled member refuses requests at once. `run_watchdog`
//! does the slower work: it logs the stall, transfers leadership, and finally aborts the process.
//!
//! Invariants: nothing here waits for the disk; a stall ends as soon as the write does; proposals from before the stall
//! keep their own deadlines.

use crate::settings::DiskStall;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::start_aligned_interval;
use tenure_model::{Fault, to_millis};
use tenure_storage::Fatal;
use tenure_telemetry::metrics::Metrics;

/// How many times the watchdog checks the disk within the stall threshold. By default, that is at each heartbeat.
const CHECKS_PER_THRESHOLD: u32 = 12;
/// The shortest interval between two checks.
const TICK_MIN: Duration = Duration::from_millis(10);

/// The Raft operation that the watchdog needs.
pub(crate) trait TransferLeadership: Send + Sync + 'static {
    /// Asks another voter to take over. Returns `false` if this member does not lead or there is no other voter.
    fn request_transfer(&self) -> impl Future<Output = bool> + Send;
}

/// The action to take after a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Nothing,
    ReportStart,
    /// The stall continues, so try again to transfer leadership.
    RetryTransfer,
    ReportEnd(Duration),
    Abort(Duration),
}

/// The progress of the current stall.
#[derive(Debug, Default)]
struct StallTracker {
    /// How long the stall had lasted at the last check.
    lasted: Option<Duration>,
    /// How long the stall had lasted at the last attempt to transfer leadership.
    last_transfer_at: Duration,
}

impl StallTracker {
    fn next_action(&mut self, stalled: Option<Duration>, again: Duration, abort_after: Option<Duration>) -> Action {
        let before = std::mem::replace(&mut self.lasted, stalled);
        match (before, stalled) {
            (None, None) => Action::Nothing,
            (Some(lasted), None) => Action::ReportEnd(lasted),
            (_, Some(lasted)) if abort_after.is_some_and(|limit| lasted >= limit) => Action::Abort(lasted),
            (None, Some(lasted)) => {
                self.last_transfer_at = lasted;
                Action::ReportStart
            }
            (Some(_), Some(lasted)) if lasted >= self.last_transfer_at.saturating_add(again) => {
                self.last_transfer_at = lasted;
                Action::RetryTransfer
            }
            (Some(_), Some(_)) => Action::Nothing,
        }
    }
}

/// Runs the watchdog until it is stopped.
pub(crate) async fn run_watchdog(stall: DiskStall, raft: Arc<impl TransferLeadership>, metrics: Metrics, fatal: Fatal) {
    let after = stall.threshold();
    let mut ticks = start_aligned_interval((after / CHECKS_PER_THRESHOLD).max(TICK_MIN));
    let mut course = StallTracker::default();
    loop {
        ticks.tick().await;
        let stalled = stall.stalled_for();
        metrics.wal_stall.set(stalled.unwrap_or_default().as_secs_f64());
        let step = course.next_action(stalled, after, stall.abort_after());
        match step {
            Action::Nothing => {}
            Action::ReportStart => {
                metrics.wal_stalls.inc();
                tracing::warn!(
                    outstanding_ms = to_millis(stalled.unwrap_or_default()),
                    "the log's disk is stalled: writes and linearizable reads are rejected until it responds"
                );
            }
            Action::RetryTransfer => {}
            Action::ReportEnd(lasted) => {
                tracing::warn!(lasted_ms = to_millis(lasted), "the log's disk is responding again: resuming service");
            }
            Action::Abort(lasted) => {
                let message = format!("the disk has not responded for {} s (disk-stall-abort)", lasted.as_secs());
                fatal(&Fault::Io { context: "log".into(), message, errno: None });
            }
        }

        if matches!(step, Action::ReportStart | Action::RetryTransfer) {
            // Raft itself may be blocked on the disk, so the watchdog must not wait for it indefinitely.
            let handed_over = tokio::time::timeout(after, raft.request_transfer()).await;
            if handed_over == Ok(true) && step == Action::ReportStart {
                tracing::info!("asked another member to take over leadership");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use prometheus_client::registry::Registry;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tenure_env::{ManualClock, TaskSet};

    const THRESHOLD: Duration = Duration::from_millis(1200);
    const ABORT_LIMIT: Duration = Duration::from_secs(60);

    fn new_detector_with_manual_clock(abort_after: Option<Duration>) -> (Arc<ManualClock>, DiskStall) {
        let clock = Arc::new(ManualClock::new(0));
        (clock.clone(), DiskStall::new(clock, THRESHOLD, abort_after))
    }

    #[test]
    fn only_a_write_that_is_still_outstanding_is_a_stall() {
        let (clock, stall) = new_detector_with_manual_clock(None);
        clock.advance(ABORT_LIMIT);
        assert_eq!(stall.stalled_for(), None, "nothing is being written");
        stall.write_began();
        clock.advance(THRESHOLD - Duration::from_millis(1));
        assert_eq!(stall.stalled_for(), None);
        clock.advance(Duration::from_millis(1));
        assert_eq!(stall.stalled_for(), Some(THRESHOLD));
        stall.write_ended();
        assert_eq!(stall.stalled_for(), None);
        stall.write_began();
        assert_eq!(stall.stalled_for(), None, "another write is not the old one");
    }

    #[test]
    fn write_started_at_time_zero_can_stall() {
        let (clock, stall) = new_detector_with_manual_clock(None);
        stall.write_began();
        clock.advance(THRESHOLD * 2);
        assert!(stall.stalled_for().is_some());
    }

    #[test]
    fn stall_is_reported_once_and_transfer_is_retried_periodically() {
        let mut course = StallTracker::default();
        let mut step =
            |millis: Option<u64>| course.next_action(millis.map(Duration::from_millis), THRESHOLD, Some(ABORT_LIMIT));
        assert_eq!(step(None), Action::Nothing);
        assert_eq!(step(Some(1200)), Action::ReportStart);
        assert_eq!(step(Some(1350)), Action::Nothing);
        assert_eq!(step(Some(2400)), Action::RetryTransfer);
        assert_eq!(step(Some(3500)), Action::Nothing);
        assert_eq!(step(Some(3600)), Action::RetryTransfer);
        assert_eq!(step(None), Action::ReportEnd(Duration::from_millis(3600)));
        assert_eq!(step(None), Action::Nothing);
        assert_eq!(step(Some(1200)), Action::ReportStart, "the next one is told again");
    }

    #[test]
    fn stall_aborts_only_when_a_limit_is_set_and_reached() {
        let long = Some(ABORT_LIMIT);
        assert_eq!(StallTracker::default().next_action(long, THRESHOLD, Some(ABORT_LIMIT)), Action::Abort(ABORT_LIMIT));
        assert_eq!(StallTracker::default().next_action(long, THRESHOLD, None), Action::ReportStart);
        let (clock, stall) = new_detector_with_manual_clock(Some(ABORT_LIMIT));
        stall.write_began();
        clock.advance(ABORT_LIMIT);
        assert_eq!(stall.abort_after(), Some(ABORT_LIMIT));
        stall.set_abort_after(None);
        assert_eq!(stall.abort_after(), None);
        stall.set_abort_after(Some(Duration::ZERO));
        assert!(stall.abort_after().is_some(), "a limit of nothing is still a limit");
    }

    #[derive(Debug, Default)]
    struct TransferCounter(AtomicUsize);

    impl TransferLeadership for TransferCounter {
        async fn request_transfer(&self) -> bool {
            self.0.fetch_add(1, Ordering::SeqCst);
            true
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_stall_logs_one_warning_and_its_end() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish();
        // With a single subscriber, tracing lets a test on another thread disable the call sites for this one.
        let _second = tracing::Dispatch::new(tracing_subscriber::registry());
        let _guard = tracing::subscriber::set_default(subscriber);
        let ((clock, stall), tasks) = (new_detector_with_manual_clock(None), TaskSet::new());
        let (raft, metrics) = (Arc::new(TransferCounter::default()), Metrics::new(&mut Registry::default()));
        tasks.spawn_until_stop("stall watch", run_watchdog(stall.clone(), raft, metrics, Arc::new(|_: &Fault| {})));
        stall.write_began();
        for _ in 0..50 {
            clock.advance(THRESHOLD);
            tokio::time::sleep(THRESHOLD).await;
        }
        stall.write_ended();
        tokio::time::sleep(THRESHOLD).await;
        let log = std::fs::read_to_string(log.path()).unwrap();
        assert_eq!((log.matches("WARN").count(), log.lines().count()), (2, 3), "{log}");
        assert!(tasks.stop(ABORT_LIMIT).await);
    }

    #[tokio::test(start_paused = true)]
    async fn watchdog_transfers_leadership_counts_stalls_and_aborts() {
        let (clock, stall) = new_detector_with_manual_clock(Some(ABORT_LIMIT));
        let (raft, metrics) = (Arc::new(TransferCounter::default()), Metrics::new(&mut Registry::default()));
        let (tasks, faults) = (TaskSet::new(), Arc::new(Mutex::new(Vec::new())));
        let seen = faults.clone();
        let fatal: Fatal = Arc::new(move |fault: &Fault| seen.lock().push(fault.to_string()));
        tasks.spawn_until_stop("stall watch", run_watchdog(stall.clone(), raft.clone(), metrics.clone(), fatal));
        let pass = async |time: Duration| {
            clock.advance(time);
            tokio::time::sleep(THRESHOLD).await;
        };
        pass(ABORT_LIMIT).await;
        assert_eq!(raft.0.load(Ordering::SeqCst), 0);
        stall.write_began();
        pass(THRESHOLD).await;
        assert_eq!((raft.0.load(Ordering::SeqCst), metrics.wal_stalls.get()), (1, 1));
        pass(THRESHOLD).await;
        assert_eq!((raft.0.load(Ordering::SeqCst), metrics.wal_stalls.get()), (2, 1), "urged again, counted once");
        assert!(metrics.wal_stall.get() >= THRESHOLD.as_secs_f64());
        stall.write_ended();
        pass(THRESHOLD).await;
        assert!(metrics.wal_stall.get().abs() < f64::EPSILON);
        assert_eq!(*faults.lock(), Vec::<String>::new());
        stall.write_began();
        pass(ABORT_LIMIT).await;
        assert!(faults.lock()[0].contains("disk-stall-abort"), "{faults:?}");
        assert!(tasks.stop(ABORT_LIMIT).await);
    }
}
