//! The watchdog for the log's disk. Heartbeats do not touch the disk, so a leader whose disk hangs would otherwise keep
//! leading without ever committing again.
//!
//! `DiskStall` tracks how long the oldest unfinished write or flush of the log has been outstanding. Request handlers
//! check it, so a stalled member refuses requests at once. `watch` does the slower work: it logs the stall, transfers
//! leadership, and finally aborts the process.
//!
//! Invariants: nothing here waits for the disk; a stall ends as soon as the write does; proposals from before the stall
//! keep their own deadlines.

use crate::model::Fault;
use crate::raft::settings::DiskStall;
use crate::storage::Fatal;
use crate::telemetry::metrics::Metrics;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// How many times the watchdog checks the disk within the stall threshold.
const LOOKS: u32 = 8;
/// The shortest interval between two checks.
const TICK_MIN: Duration = Duration::from_millis(10);

/// The Raft operation that the watchdog needs.
pub(crate) trait HandOver: Send + Sync + 'static {
    /// Asks another voter to take over. Returns `false` if this member does not lead or there is no other voter.
    fn hand_over(&self) -> impl Future<Output = bool> + Send;
}

/// The action to take after a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Nothing,
    Begins,
    /// The stall continues, so try again to transfer leadership.
    Urge,
    Ends(Duration),
    Abort(Duration),
}

/// The progress of the current stall.
#[derive(Debug, Default)]
struct Course {
    /// How long the stall had lasted at the last check.
    lasted: Option<Duration>,
    /// How long the stall had lasted at the last attempt to transfer leadership.
    urged: Duration,
}

impl Course {
    fn step(&mut self, stalled: Option<Duration>, again: Duration, abort_after: Option<Duration>) -> Step {
        let before = std::mem::replace(&mut self.lasted, stalled);
        match (before, stalled) {
            (None, None) => Step::Nothing,
            (Some(lasted), None) => Step::Ends(lasted),
            (_, Some(lasted)) if abort_after.is_some_and(|limit| lasted >= limit) => Step::Abort(lasted),
            (None, Some(lasted)) => {
                self.urged = lasted;
                Step::Begins
            }
            (Some(_), Some(lasted)) if lasted >= self.urged.saturating_add(again) => {
                self.urged = lasted;
                Step::Urge
            }
            (Some(_), Some(_)) => Step::Nothing,
        }
    }
}

/// Runs the watchdog until it is stopped.
pub(crate) async fn watch(stall: DiskStall, raft: Arc<impl HandOver>, metrics: Metrics, fatal: Fatal) {
    let after = stall.after();
    let mut ticks = tokio::time::interval((after / LOOKS).max(TICK_MIN));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut course = Course::default();
    loop {
        ticks.tick().await;
        let stalled = stall.stalled();
        metrics.wal_stall.set(stalled.unwrap_or_default().as_secs_f64());
        let step = course.step(stalled, after, stall.abort_after());
        match step {
            Step::Nothing => {}
            Step::Begins => {
                metrics.wal_stalls.inc();
                tracing::warn!(
                    outstanding_ms = millis(stalled.unwrap_or_default()),
                    "the log's disk is stalled: writes and linearizable reads are rejected until it responds"
                );
            }
            Step::Urge => {}
            Step::Ends(lasted) => {
                tracing::warn!(lasted_ms = millis(lasted), "the log's disk answers again: resuming service");
            }
            Step::Abort(lasted) => {
                let message = format!("the disk has not answered for {} s (disk-stall-abort)", lasted.as_secs());
                fatal(&Fault::Io { context: "log".into(), message });
            }
        }
        if matches!(step, Step::Begins | Step::Urge) {
            // Raft itself may be blocked on the disk, so the watchdog must not wait for it indefinitely.
            let handed_over = tokio::time::timeout(after, raft.hand_over()).await;
            if handed_over == Ok(true) && step == Step::Begins {
                tracing::info!("asked another member to take over leadership");
            }
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::{ManualClock, TaskSet};
    use parking_lot::Mutex;
    use prometheus_client::registry::Registry;
    use std::sync::atomic::{AtomicUsize, Ordering};

    const AFTER: Duration = Duration::from_millis(1200);
    const LIMIT: Duration = Duration::from_secs(60);

    fn manual(abort_after: Option<Duration>) -> (Arc<ManualClock>, DiskStall) {
        let clock = Arc::new(ManualClock::new(0));
        (clock.clone(), DiskStall::new(clock, AFTER, abort_after))
    }

    #[test]
    fn only_a_write_that_is_still_outstanding_is_a_stall() {
        let (clock, stall) = manual(None);
        clock.advance(LIMIT);
        assert_eq!(stall.stalled(), None, "nothing is being written");
        stall.write_began();
        clock.advance(AFTER - Duration::from_millis(1));
        assert_eq!(stall.stalled(), None);
        clock.advance(Duration::from_millis(1));
        assert_eq!(stall.stalled(), Some(AFTER));
        stall.write_ended();
        assert_eq!(stall.stalled(), None);
        stall.write_began();
        assert_eq!(stall.stalled(), None, "another write is not the old one");
    }

    #[test]
    fn a_write_at_the_clock_s_very_start_counts() {
        let (clock, stall) = manual(None);
        stall.write_began();
        clock.advance(AFTER * 2);
        assert!(stall.stalled().is_some());
    }

    #[test]
    fn a_stall_begins_urges_and_ends_once_each() {
        let mut course = Course::default();
        let mut step = |millis: Option<u64>| course.step(millis.map(Duration::from_millis), AFTER, Some(LIMIT));
        assert_eq!(step(None), Step::Nothing);
        assert_eq!(step(Some(1200)), Step::Begins);
        assert_eq!(step(Some(1350)), Step::Nothing);
        assert_eq!(step(Some(2400)), Step::Urge);
        assert_eq!(step(Some(3500)), Step::Nothing);
        assert_eq!(step(Some(3600)), Step::Urge);
        assert_eq!(step(None), Step::Ends(Duration::from_millis(3600)));
        assert_eq!(step(None), Step::Nothing);
        assert_eq!(step(Some(1200)), Step::Begins, "the next one is told again");
    }

    #[test]
    fn it_aborts_at_its_limit_and_never_without_one() {
        let long = Some(LIMIT);
        assert_eq!(Course::default().step(long, AFTER, Some(LIMIT)), Step::Abort(LIMIT));
        assert_eq!(Course::default().step(long, AFTER, None), Step::Begins);
        let (clock, stall) = manual(Some(LIMIT));
        stall.write_began();
        clock.advance(LIMIT);
        assert_eq!(stall.abort_after(), Some(LIMIT));
        stall.set_abort_after(None);
        assert_eq!(stall.abort_after(), None);
        stall.set_abort_after(Some(Duration::ZERO));
        assert!(stall.abort_after().is_some(), "a limit of nothing is still a limit");
    }

    #[derive(Debug, Default)]
    struct Heirs(AtomicUsize);

    impl HandOver for Heirs {
        async fn hand_over(&self) -> bool {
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
        let ((clock, stall), tasks) = (manual(None), TaskSet::new());
        let (raft, metrics) = (Arc::new(Heirs::default()), Metrics::new(&mut Registry::default()));
        tasks.spawn_until_stop("stall watch", watch(stall.clone(), raft, metrics, Arc::new(|_: &Fault| {})));
        stall.write_began();
        for _ in 0..50 {
            clock.advance(AFTER);
            tokio::time::sleep(AFTER).await;
        }
        stall.write_ended();
        tokio::time::sleep(AFTER).await;
        let log = std::fs::read_to_string(log.path()).unwrap();
        assert_eq!((log.matches("WARN").count(), log.lines().count()), (2, 3), "{log}");
        assert!(tasks.stop(LIMIT).await);
    }

    #[tokio::test(start_paused = true)]
    async fn the_watch_hands_over_counts_and_gives_up() {
        let (clock, stall) = manual(Some(LIMIT));
        let (raft, metrics) = (Arc::new(Heirs::default()), Metrics::new(&mut Registry::default()));
        let (tasks, faults) = (TaskSet::new(), Arc::new(Mutex::new(Vec::new())));
        let seen = faults.clone();
        let fatal: Fatal = Arc::new(move |fault: &Fault| seen.lock().push(fault.to_string()));
        tasks.spawn_until_stop("stall watch", watch(stall.clone(), raft.clone(), metrics.clone(), fatal));
        let pass = async |time: Duration| {
            clock.advance(time);
            tokio::time::sleep(AFTER).await;
        };
        pass(LIMIT).await;
        assert_eq!(raft.0.load(Ordering::SeqCst), 0);
        stall.write_began();
        pass(AFTER).await;
        assert_eq!((raft.0.load(Ordering::SeqCst), metrics.wal_stalls.get()), (1, 1));
        pass(AFTER).await;
        assert_eq!((raft.0.load(Ordering::SeqCst), metrics.wal_stalls.get()), (2, 1), "urged again, counted once");
        assert!(metrics.wal_stall.get() >= AFTER.as_secs_f64());
        stall.write_ended();
        pass(AFTER).await;
        assert!(metrics.wal_stall.get().abs() < f64::EPSILON);
        assert_eq!(*faults.lock(), Vec::<String>::new());
        stall.write_began();
        pass(LIMIT).await;
        assert!(faults.lock()[0].contains("disk-stall-abort"), "{faults:?}");
        assert!(tasks.stop(LIMIT).await);
    }
}
