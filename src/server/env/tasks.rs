//! The only place that spawns tasks. Every background task has a name, is owned here, and ends when the set is stopped.

use super::background_priority::lower_priority;
use super::simulation::{is_simulated, run_between_tasks};
use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A cheap handle on the tasks of one node. `stop` ends them all.
#[derive(Debug, Clone, Default)]
pub struct TaskSet {
    tracker: TaskTracker,
    stopping: CancellationToken,
}

impl TaskSet {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a set that begins to stop when this one does, and can also be stopped alone. This set does not wait for
    /// its tasks.
    pub fn new_child(&self) -> Self {
        Self { tracker: TaskTracker::new(), stopping: self.stopping.child_token() }
    }

    /// Returns the token that is cancelled when shutdown begins. Streams, waits and loops select on it.
    #[must_use]
    pub fn stopping(&self) -> &CancellationToken {
        &self.stopping
    }

    /// Runs `task` to completion. A long-running task must watch `stopping` itself.
    pub fn spawn<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_boxed(name, Box::pin(task));
    }

    /// Not generic, so that the runtime's code for a task is compiled once. An `async` block inside a generic function
    /// is a new type for each caller, even if it only holds a box.
    fn spawn_boxed(&self, name: &'static str, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.tracker.spawn(async move {
            task.await;
            tracing::trace!(task = name, "task ended");
        });
    }

    /// Runs `task` until it ends or the set is stopped, whichever is first.
    pub fn spawn_until_stop<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let stopping = self.stopping.clone();
        self.spawn(name, async move {
            stopping.run_until_cancelled(task).await;
        });
    }

    /// Runs blocking work on the blocking pool and waits for it; `None` if it panicked.
    pub async fn run_blocking<T, F>(&self, work: F) -> Option<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        // The result is boxed for the same reason as in `spawn_boxed`.
        let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
        let result = match is_simulated() {
            true => self.tracker.spawn(run_between_tasks(work)).await.ok()?,
            false => self.tracker.spawn_blocking(work).await.ok()?,
        };
        result.downcast().ok().map(|result| *result)
    }

    /// Like `run_blocking`, but runs `work` on a new low-priority thread. Threads that it starts keep that priority for
    /// life. `work` should call `yield_if_background` often.
    pub async fn run_low_priority<T, F>(&self, name: &'static str, work: F) -> Option<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        // A simulation stands still during the work, so a low priority would only make it slow on a busy machine.
        if is_simulated() {
            return self.run_blocking(work).await;
        }
        let outcome = self.run_blocking(move || {
            let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
                lower_priority();
                work()
            });
            match thread {
                Ok(thread) => thread.join().ok(),
                Err(error) => {
                    tracing::warn!(%error, name, "failed to start a background thread");
                    None
                }
            }
        });
        outcome.await.flatten()
    }

    /// Signals every task to stop and waits for at most `within`. Returns true if all of them ended.
    pub async fn stop(&self, within: Duration) -> bool {
        self.stopping.cancel();
        self.tracker.close();
        tokio::time::timeout(within, self.tracker.wait()).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    #[cfg(target_os = "linux")]
    use crate::background_priority::BACKGROUND_NICE;

    #[tokio::test]
    async fn background_work_has_low_priority_and_stop_waits_for_it() {
        let tasks = TaskSet::new();
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();
        let within = tasks.run_low_priority("low", nice).await;
        #[cfg(target_os = "linux")]
        assert_eq!(within, Some(before.max(BACKGROUND_NICE)));
        assert_eq!((nice(), within.is_some()), (before, true), "nobody else does");
        assert_eq!(tasks.run_low_priority("panics", || panic!("for the test")).await, None::<()>);
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let given_up =
            tokio::time::timeout(Duration::from_millis(20), tasks.run_low_priority("slow", move || wait.recv()));
        assert!(given_up.await.is_err());
        assert!(!tasks.stop(Duration::from_millis(50)).await, "it is still at work");
        go.send(()).unwrap();
        assert!(tasks.stop(Duration::from_secs(10)).await);
    }
}
