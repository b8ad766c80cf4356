//! The channel over which openraft publishes its latest progress and metrics, several times for each write.
//!
//! It behaves like `tokio::sync::watch`, but sending is cheaper. Tokio spreads the waiting receivers over eight lists, and
//! locks each list for every change. openraft has few receivers, so one list is enough.
//! This module must not know what is sent.

use openraft::rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::{OptionalSend, OptionalSync};
use parking_lot::{RwLock, RwLockReadGuard};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use tokio::sync::Notify;
use tokio::task::coop::cooperative;

pub(crate) struct WatchChannel;

struct Shared<T> {
    value: RwLock<T>,
    /// Changes only while `value` is locked for writing.
    version: AtomicU64,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    changed_or_closed: Notify,
}

impl Watch for WatchChannel {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(value: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender(Arc::new(Shared {
            value: RwLock::new(value),
            version: AtomicU64::new(0),
            senders: AtomicUsize::new(1),
            receivers: AtomicUsize::new(0),
            changed_or_closed: Notify::new(),
        }));
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

pub(crate) struct Sender<T>(Arc<Shared<T>>);

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, SeqCst);
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, SeqCst) == 1 {
            self.0.changed_or_closed.notify_waiters();
        }
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<WatchChannel, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        // The old value is dropped outside the lock.
        self.send_if_modified(|current| {
            std::mem::swap(current, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.0.value.write();
        if !modify(&mut value) {
            return false;
        }
        self.0.version.fetch_add(1, SeqCst);
        drop(value);
        self.0.changed_or_closed.notify_waiters();
        true
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver::new(&self.0, self.0.version.load(SeqCst))
    }
}

pub(crate) struct Receiver<T> {
    shared: Arc<Shared<T>>,
    seen_version: u64,
}

impl<T> Receiver<T> {
    fn new(shared: &Arc<Shared<T>>, seen_version: u64) -> Self {
        shared.receivers.fetch_add(1, SeqCst);
        Self { shared: Arc::clone(shared), seen_version }
    }

    async fn wait_for_change(&mut self) -> Result<(), RecvError> {
        loop {
            // `notified` sees all notifications from its creation on, so none is lost between the checks and the wait.
            let notified = self.shared.changed_or_closed.notified();
            // Count the senders before reading the version, so that the last value is reported before the end.
            let is_closed = self.shared.senders.load(SeqCst) == 0;
            let version = self.shared.version.load(SeqCst);
            if version != self.seen_version {
                self.seen_version = version;
                return Ok(());
            }
            if is_closed {
                return Err(RecvError(()));
            }
            notified.await;
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self::new(&self.shared, self.seen_version)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, SeqCst);
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<WatchChannel, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        // Without `cooperative`, a task that always finds a change would never let the others run.
        cooperative(self.wait_for_change())
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared.value.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.shared.value.read();
        self.seen_version = self.shared.version.load(SeqCst);
        value
    }
}

#[cfg(test)]
mod tests {
    use super::super::runtime::Runtime;
    use super::*;
    use crate::env::TaskSet;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn passes_the_tests_of_openraft() {
        type Suite = openraft::testing::runtime::Suite<Runtime>;
        Suite::test_watch_init_value().await;
        Suite::test_watch_overwrite_init_value().await;
        Suite::test_watch_send_error_no_receiver().await;
        Suite::test_watch_send_if_modified().await;
        Suite::test_watch_wait_until_ge().await;
        Suite::test_watch_wait_until().await;
        Suite::test_watch_changed_marks_as_seen().await;
        Suite::test_watch_borrow_and_update_marks_seen().await;
        Suite::test_watch_changed_returns_immediately_when_unseen().await;
        Suite::test_watch_changed_reports_final_value_before_close().await;
        Suite::test_watch_multiple_borrow_then_changed().await;
        Suite::test_watch_wait_loop_pattern().await;
        Suite::test_watch_multiple_receivers().await;
        Suite::test_watch_subscribe().await;
        Suite::test_watch_send_if_different().await;
        Suite::test_watch_send_if_greater().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn receiver_on_another_thread_misses_neither_a_change_nor_the_end() {
        let ((ask, mut asked), (answer, mut answered)) = (WatchChannel::channel(0), WatchChannel::channel(0));
        let tasks = TaskSet::new();
        tasks.spawn("echo", async move {
            while asked.changed().await.is_ok() {
                answer.send(*asked.borrow_and_update()).unwrap();
            }
        });
        let exchange = async {
            for number in 1..=2_000 {
                // Dropping one of two senders must not close the channel.
                ask.clone().send(number).unwrap();
                answered.changed().await.unwrap();
                assert_eq!(*answered.borrow_watched(), number);
            }
            drop(ask);
            assert!(answered.changed().await.is_err());
        };
        tokio::time::timeout(Duration::from_secs(60), exchange).await.unwrap();
    }
}
