//! What locks, leaderships and registrations have in common: a deadline that renewals extend, and a background task.
//!
//! Invariant: a deadline that has passed stays passed. It is read from the clock each time, so it passes even if the
//! background task does not get to run. It must not know what is held.

use crate::internal::time::{Instant, timeout_at};
use crate::{Error, Result};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::watch;

/// The moment until which something counts as held. `None` once it has ended.
#[derive(Debug, Clone)]
pub(crate) struct Deadline(watch::Sender<Option<Instant>>);

/// Returns the deadline for a lease that may expire at `safe_until`. The last tenth of the TTL is for the work to stop,
/// and for clocks that run at different speeds.
pub(crate) fn before_expiry(safe_until: Instant, ttl: Duration) -> Instant {
    safe_until - ttl / 10
}

impl Deadline {
    pub(crate) fn new(at: Instant) -> Self {
        Self(watch::Sender::new(Some(at)))
    }

    pub(crate) fn has_passed(&self) -> bool {
        // The clock is read while the value is locked, so `extend` cannot undo the answer.
        let at = self.0.borrow();
        at.is_none_or(|at| at <= Instant::now())
    }

    /// Moves the deadline forward. Returns false if it has passed already.
    pub(crate) fn extend(&self, to: Instant) -> bool {
        self.0.send_if_modified(|at| {
            *at = at.filter(|at| *at > Instant::now()).map(|at| at.max(to));
            at.is_some()
        })
    }

    pub(crate) fn end(&self) {
        self.0.send_replace(None);
    }

    pub(crate) async fn passed(&self) {
        let mut changes = self.0.subscribe();
        loop {
            let Some(at) = *changes.borrow_and_update() else { return };
            if self.has_passed() {
                return;
            }
            timeout_at(at, changes.changed()).await.ok();
        }
    }

    /// Polls `work` only before the deadline, and drops it then.
    pub(crate) async fn run<T>(&self, work: impl IntoFuture<Output = T>) -> Result<T> {
        let (mut work, mut passed) = (pin!(work.into_future()), pin!(self.passed()));
        poll_fn(|context| {
            // After a pause of the process, the timer may not have fired yet.
            if self.has_passed() || passed.as_mut().poll(context).is_ready() {
                return Poll::Ready(Err(Error::Fenced));
            }
            work.as_mut().poll(context).map(Ok)
        })
        .await
    }
}

/// Starts a background task. Each one ends by itself when the value that it serves is dropped.
#[expect(clippy::disallowed_methods, reason = "a library has no task set of its own")]
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(task);
}

/// The error for a background task that ended without a result.
pub(crate) fn runtime_gone<E>(_: E) -> Error {
    Error::other("the tokio runtime of the client's background task has shut down")
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn work_runs_while_the_deadline_is_extended_and_no_longer() {
        let began = Instant::now();
        let deadline = Deadline::new(began + 2 * SECOND);
        let work = async {
            sleep(SECOND).await;
            assert!(deadline.extend(began + 5 * SECOND));
            std::future::pending::<()>().await;
        };
        assert!(matches!(deadline.run(work).await, Err(Error::Fenced)));
        assert_eq!(began.elapsed().as_secs(), 5);
        assert!(!deadline.extend(began + 9 * SECOND) && deadline.has_passed());
    }

    #[tokio::test(start_paused = true)]
    async fn time_in_suspension_counts() {
        let deadline = Deadline::new(Instant::now() + 60 * SECOND);
        let work = async {
            crate::internal::time::SIMULATED_SUSPENSION.set(60 * SECOND);
            assert!(deadline.has_passed());
            std::future::pending::<()>().await;
        };
        assert!(matches!(tokio::time::timeout(SECOND, deadline.run(work)).await, Ok(Err(Error::Fenced))));
    }

    #[tokio::test(start_paused = true)]
    async fn work_is_not_polled_after_the_end() {
        let deadline = Deadline::new(Instant::now() + SECOND);
        assert_eq!(deadline.run(async { 7 }).await.unwrap(), 7);
        deadline.end();
        assert!(deadline.run(async { unreachable!() }).await.is_err());
    }
}
