//! Tells the member how far its client port is behind. It must not know what the member makes of that.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub struct Overload {
    backlog: Mutex<Backlog>,
    changed: Notify,
}

/// What has held up requests, whoever has sent them.
#[derive(Debug, Default)]
pub struct Backlog {
    pub longest_wait: Duration,
    /// Whether the port was so full that it turned away even a renewal.
    pub has_refused: bool,
}

impl Overload {
    pub(super) fn record_wait(&self, waited: Duration) {
        let mut backlog = self.backlog.lock();
        backlog.longest_wait = backlog.longest_wait.max(waited);
        self.changed.notify_one();
    }

    pub fn record_refusal(&self) {
        self.backlog.lock().has_refused = true;
        self.changed.notify_one();
    }

    /// Runs `work`, and records a wait once per `interval` until it is done. `to_wait` converts the elapsed time into
    /// the wait to record.
    pub(super) async fn record_while<T>(
        &self,
        work: impl Future<Output = T>,
        interval: Duration,
        to_wait: impl Fn(Duration) -> Duration,
    ) -> T {
        let began = tokio::time::sleep(Duration::ZERO).deadline();
        tokio::pin!(work);
        loop {
            match tokio::time::timeout(interval, &mut work).await {
                Ok(output) => return output,
                Err(_) => self.record_wait(to_wait(began.elapsed())),
            }
        }
    }

    /// Waits until there may be something to take.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Returns what was recorded since the last call.
    pub fn take_backlog(&self) -> Backlog {
        std::mem::take(&mut self.backlog.lock())
    }
}
