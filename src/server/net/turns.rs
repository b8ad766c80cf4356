//! Keeps the tasks that serve clients from crowding out the member's own.
//!
//! Tokio runs tasks in the order in which they were woken. When thousands of clients retry at once, each step of a
//! heartbeat would wait for all of them, and the cluster would lose its leader. So a worker thread admits only a batch
//! of client tasks in each pass of its scheduler, and the others wait here in order.
//! This module must not know what the tasks do.

use hyper::rt::Executor;
use hyper_util::rt::TokioExecutor;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use tokio::sync::Semaphore;

const TURNS_PER_BATCH: usize = 128;

struct Turns {
    free: Semaphore,
    taken: AtomicUsize,
}

thread_local! {
    static TURNS: Arc<Turns> = Arc::new(Turns { free: Semaphore::new(TURNS_PER_BATCH), taken: AtomicUsize::new(0) });
}

/// Admits the next batch when it is dropped, so that a cancelled task cannot block the others.
struct LastTurn<'a>(&'a Turns);

impl Drop for LastTurn<'_> {
    fn drop(&mut self) {
        self.0.free.add_permits(TURNS_PER_BATCH);
    }
}

async fn wait_for_turn() {
    let turns = TURNS.with(Arc::clone);
    let Ok(turn) = turns.free.acquire().await else { return };
    turn.forget();
    if turns.taken.fetch_add(1, Ordering::Relaxed) % TURNS_PER_BATCH == TURNS_PER_BATCH - 1 {
        let _last = LastTurn(&turns);
        // Meanwhile, the scheduler checks its sockets and timers, and runs the tasks that do not take turns.
        tokio::task::yield_now().await;
    }
}

/// Runs `task`, and waits for a turn each time that it is woken. No wake-up is lost, because a poll follows each wait.
///
/// The result must be spawned as a task of its own. If it got a turn and were not polled, its batch would never end.
pub(crate) async fn run_in_turns(mut task: Pin<Box<dyn Future<Output = ()> + Send>>) {
    loop {
        wait_for_turn().await;
        let mut was_polled = false;
        let has_ended = poll_fn(|cx| {
            // A second call means that the task was woken.
            if was_polled {
                return Poll::Ready(false);
            }
            was_polled = true;
            task.as_mut().poll(cx).map(|()| true)
        });
        if has_ended.await {
            return;
        }
    }
}

/// Spawns the task of each HTTP/2 stream.
#[derive(Debug, Clone, Copy)]
pub(super) struct StreamExecutor {
    /// False on the peer port, whose streams also carry Raft's messages.
    pub(super) takes_turns: bool,
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, task: F) {
        let task: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(task);
        match self.takes_turns {
            true => TokioExecutor::new().execute(run_in_turns(task)),
            false => TokioExecutor::new().execute(task),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TaskSet;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn other_task_overtakes_a_crowd_of_clients_and_all_are_served() {
        const CLIENTS: usize = 10_000;
        const PAUSE: Duration = Duration::from_secs(1);
        let (tasks, served) = (TaskSet::new(), Arc::new(AtomicUsize::new(0)));
        for _ in 0..CLIENTS {
            let served = Arc::clone(&served);
            let client = async move {
                tokio::time::sleep(PAUSE).await;
                served.fetch_add(1, Ordering::Relaxed);
            };
            tasks.spawn("client", run_in_turns(Box::pin(client)));
        }
        tokio::time::sleep(PAUSE).await;
        let (sender, served_first) = tokio::sync::oneshot::channel();
        let count = Arc::clone(&served);
        tasks.spawn("heartbeat", async move { sender.send(count.load(Ordering::Relaxed)).unwrap() });
        assert!(served_first.await.unwrap() <= 2 * TURNS_PER_BATCH);
        assert!(tasks.stop(PAUSE).await);
        assert_eq!(served.load(Ordering::Relaxed), CLIENTS);
    }
}
