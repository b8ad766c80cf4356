//! The read barrier (ReadIndex). Once it returns, this member's applied state reflects every write that any member
//! acknowledged before the barrier was requested.
//!
//! Only one round is in flight at a time, and readers that arrive meanwhile share the next. So any number of readers
//! costs one request to a majority or, on a follower, one to the leader. If a round would be smaller than the previous
//! one, it first yields to other tasks a few times, because readers that were just answered often read again.
//!
//! Invariants: a round's leadership check begins after all of its waiters have arrived; a waiter returns only once the
//! commit index that the round found is applied.

use parking_lot::Mutex;
use std::future::Future;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::{Failure, Why};
use tokio::sync::Notify;

/// The pause before a round is retried while a leader is being elected.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// How many times a small round yields before it starts. Of 0, 4, 16, 64 and 256, 16 used the least CPU time per read
/// under load, 10 % less than 0. On an idle member, the yields take on the order of ten microseconds.
const BATCHING_YIELDS: usize = 16;

/// The Raft operations that a barrier needs.
pub(crate) trait ReadIndex: Send + Sync + 'static {
    /// Confirms leadership with a quorum's responses that are newer than this call. Then waits until everything that
    /// was committed at the time of the call is applied here, and returns that index.
    fn confirm_and_wait_applied(&self) -> impl Future<Output = Result<u64, Failure>> + Send;
    /// Whether a round that found no leader is worth retrying.
    fn should_retry(&self) -> bool;
}

#[derive(Debug, Default)]
struct Round {
    result: OnceLock<Result<u64, Failure>>,
    done: Notify,
}

impl Round {
    fn complete(&self, result: Result<u64, Failure>) {
        // Only the task that runs the rounds calls this, once per round.
        drop(self.result.set(result));
        self.done.notify_waiters();
    }

    async fn wait(&self) -> Result<u64, Failure> {
        let done = self.done.notified();
        tokio::pin!(done);
        // Register before checking the result, so that a result that arrives in between still wakes us.
        done.as_mut().enable();
        if let Some(result) = self.result.get() {
            return result.clone();
        }
        done.await;
        self.result.get().cloned().unwrap_or(Err(shutdown_error()))
    }
}

/// A handle to the barrier that is cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Barrier(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    next: Mutex<PendingRound>,
    round_requested: Notify,
    /// The longest wait, unless the process is paused: for the round in flight, and then for the waiter's own.
    wait_max: Duration,
}

/// The next round, which has not started yet. New waiters join it.
#[derive(Debug, Default)]
struct PendingRound {
    round: Option<Arc<Round>>,
    waiters: usize,
    /// Whether the barrier has shut down.
    is_shut_down: bool,
}

impl Barrier {
    /// Starts the task that runs the rounds. `patience` limits how long a round is retried while no leader is
    /// confirmed.
    pub(crate) fn start(raft: Arc<impl ReadIndex>, patience: Duration, tasks: &TaskSet) -> Self {
        let shared =
            Arc::new(Shared { next: Mutex::default(), round_requested: Notify::new(), wait_max: 2 * patience });
        let rounds = RoundRunner { shared: shared.clone(), current: None };
        tasks.spawn_until_stop("read barrier", rounds.run(raft, patience));
        Self(shared)
    }

    pub(crate) async fn wait(&self, timeout: Duration) -> Result<u64, Failure> {
        let round = {
            let mut next = self.0.next.lock();
            // No task is left to complete a round, and a waiter may have no timer of its own.
            if next.is_shut_down {
                return Err(shutdown_error());
            }
            next.waiters += 1;
            next.round.get_or_insert_default().clone()
        };
        self.0.round_requested.notify_one();

        // The rounds have their own timeout, so most waiters need no timer.
        if timeout > self.0.wait_max {
            return round.wait().await;
        }
        match tokio::time::timeout(timeout, round.wait()).await {
            Ok(result) => result,
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }
}

fn shutdown_error() -> Failure {
    Failure::not_proposed(Why::ShuttingDown)
}

/// The task that runs the rounds. When it is dropped, all waiters fail with `ShuttingDown`.
struct RoundRunner {
    shared: Arc<Shared>,
    current: Option<Arc<Round>>,
}

impl RoundRunner {
    async fn run(mut self, raft: Arc<impl ReadIndex>, patience: Duration) {
        let mut last = 0;
        loop {
            self.shared.round_requested.notified().await;
            // Readers that were just answered often read again. Let them join, or they would need a round of their own.
            for _ in 0..BATCHING_YIELDS {
                if self.shared.next.lock().waiters >= last {
                    break;
                }
                tokio::task::yield_now().await;
            }

            // Close the round before its leadership check begins. A reader that joined later could miss a write that
            // was acknowledged after the check.
            let next = std::mem::take(&mut *self.shared.next.lock());
            let Some(round) = next.round else { continue };
            last = next.waiters;
            // Keep the round where `drop` finds it, so that its waiters are failed if this task is stopped.
            self.current = Some(round);
            let result = confirm_with_retries(&*raft, patience).await;
            if let Some(round) = self.current.take() {
                round.complete(result);
            }
        }
    }
}

impl Drop for RoundRunner {
    fn drop(&mut self) {
        let next = std::mem::replace(
            &mut *self.shared.next.lock(),
            PendingRound { is_shut_down: true, ..PendingRound::default() },
        );
        for round in self.current.take().into_iter().chain(next.round) {
            round.complete(Err(shutdown_error()));
        }
    }
}

async fn confirm_with_retries(raft: &impl ReadIndex, patience: Duration) -> Result<u64, Failure> {
    let retries = async {
        loop {
            match raft.confirm_and_wait_applied().await {
                // The leader's barrier never asks another leader for the index. If it kept retrying after this member
                // has stepped down, its readers would wait out `patience` instead of trying the new leader.
                Err(Failure::Unavailable { why: Why::NoLeader, .. }) if raft.should_retry() => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                settled => return settled,
            }
        }
    };
    match tokio::time::timeout(patience, retries).await {
        Ok(result) => result,
        Err(_) => Err(Failure::not_proposed(Why::NoLeader)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::sync::Semaphore;

    struct GatedReadIndex {
        rounds_started: AtomicUsize,
        permits: Semaphore,
        rejections_left: AtomicUsize,
    }

    impl GatedReadIndex {
        fn new(refuse: usize) -> Arc<Self> {
            Arc::new(Self {
                rounds_started: AtomicUsize::new(0),
                permits: Semaphore::new(0),
                rejections_left: AtomicUsize::new(refuse),
            })
        }
    }

    impl ReadIndex for GatedReadIndex {
        async fn confirm_and_wait_applied(&self) -> Result<u64, Failure> {
            self.rounds_started.fetch_add(1, Ordering::SeqCst);
            self.permits.acquire().await.unwrap().forget();
            if self.rejections_left.load(Ordering::SeqCst) > 0 {
                self.rejections_left.fetch_sub(1, Ordering::SeqCst);
                return Err(Failure::not_proposed(Why::NoLeader));
            }
            Ok(7)
        }

        fn should_retry(&self) -> bool {
            true
        }
    }

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn readers_arriving_during_a_round_share_the_next_one() {
        let (gate, tasks) = (GatedReadIndex::new(0), TaskSet::new());
        let barrier = Barrier::start(gate.clone(), LONG, &tasks);
        let first = barrier.wait(LONG);
        tokio::pin!(first);
        assert!(futures_util::poll!(&mut first).is_pending());
        while gate.rounds_started.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        let late: Vec<_> = (0..50).map(|_| Box::pin(barrier.wait(LONG))).collect();
        let late = futures_util::future::join_all(late);
        tokio::pin!(late);
        assert!(futures_util::poll!(&mut late).is_pending());
        gate.permits.add_permits(1);
        assert!(first.await.is_ok());
        assert!(futures_util::poll!(&mut late).is_pending(), "they came after the first round began");
        gate.permits.add_permits(1);
        assert!(late.await.iter().all(Result::is_ok));
        assert_eq!(gate.rounds_started.load(Ordering::SeqCst), 2);
        assert!(tasks.stop(LONG).await);
    }

    #[tokio::test(start_paused = true)]
    async fn readers_that_return_quickly_share_a_round() {
        const TIMES: usize = 5;
        let (gate, tasks) = (GatedReadIndex::new(0), TaskSet::new());
        gate.permits.add_permits(100);
        let barrier = Barrier::start(gate.clone(), LONG, &tasks);
        let readers = (0..20).map(|at| {
            let barrier = &barrier;
            async move {
                for _ in 0..TIMES {
                    barrier.wait(LONG).await.unwrap();
                    for _ in 0..at % 5 {
                        tokio::task::yield_now().await;
                    }
                }
            }
        });
        futures_util::future::join_all(readers).await;
        assert_eq!(gate.rounds_started.load(Ordering::SeqCst), TIMES);
        // A lone reader after a large round is not kept waiting for more readers.
        assert!(barrier.wait(LONG).await.is_ok());
        assert!(tasks.stop(LONG).await);
    }

    #[tokio::test(start_paused = true)]
    async fn round_is_retried_while_there_is_no_leader() {
        let (gate, tasks) = (GatedReadIndex::new(3), TaskSet::new());
        gate.permits.add_permits(100);
        let barrier = Barrier::start(gate.clone(), LONG, &tasks);
        assert!(barrier.wait(LONG).await.is_ok());
        assert_eq!(gate.rounds_started.load(Ordering::SeqCst), 4);
        assert!(tasks.stop(LONG).await);
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_fails_current_and_later_waiters() {
        let (gate, tasks) = (GatedReadIndex::new(0), TaskSet::new());
        let barrier = Barrier::start(gate.clone(), LONG, &tasks);
        let told = |answer| matches!(answer, Err(Failure::Unavailable { why: Why::ShuttingDown, .. }));
        let (first, second) = (barrier.wait(LONG), barrier.wait(LONG));
        tokio::pin!(first, second);
        assert!(futures_util::poll!(&mut first).is_pending());
        while gate.rounds_started.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        assert!(futures_util::poll!(&mut second).is_pending(), "its round has not begun");
        assert!(tasks.stop(LONG).await);
        for waiting in [first, second] {
            assert!(waiting.now_or_never().is_some_and(told));
        }
        assert!(barrier.wait(LONG).now_or_never().is_some_and(told));
    }

    #[tokio::test(start_paused = true)]
    async fn waiter_times_out_when_its_round_is_stuck() {
        let (gate, tasks) = (GatedReadIndex::new(0), TaskSet::new());
        let barrier = Barrier::start(gate, LONG, &tasks);
        let result = barrier.wait(Duration::from_millis(10)).await;
        assert!(matches!(result, Err(Failure::Unavailable { why: Why::Timeout, .. })));
        assert!(tasks.stop(LONG).await);
    }
}
