//! A notification for a single waiter. It is lock-free because every event of every watch passes through it. It must
//! not know what the notification is about.
//!
//! Invariant: the woken waiter sees everything that any notifier did before notifying, not only the last notifier.

use futures_util::task::AtomicWaker;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

/// A notification that is kept until someone waits for it. Several notifications merge into one. It supports one waiter
/// at a time: a second would replace the first.
#[derive(Debug, Default)]
pub struct Signal {
    is_notified: AtomicBool,
    waiter: AtomicWaker,
}

impl Signal {
    pub fn notify(&self) {
        // A plain store would hide an earlier notifier's writes from the waiter.
        self.is_notified.swap(true, Ordering::Release);
        self.waiter.wake();
    }

    /// Waits for the signal. Cancel-safe: dropping the future does not lose a notification.
    pub async fn wait(&self) {
        poll_fn(|cx| {
            if self.take_notification() {
                return Poll::Ready(());
            }
            self.waiter.register(cx.waker());
            // The signal may have been given before the waker was registered.
            if self.take_notification() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    fn take_notification(&self) -> bool {
        self.is_notified.load(Ordering::Relaxed) && self.is_notified.swap(false, Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use std::sync::Arc;

    #[tokio::test]
    async fn earlier_notifications_merge_into_one_wakeup() {
        let signal = Signal::default();
        assert_eq!(signal.wait().now_or_never(), None);
        signal.notify();
        signal.notify();
        assert_eq!(signal.wait().now_or_never(), Some(()));
        assert_eq!(signal.wait().now_or_never(), None);
    }

    #[test]
    fn no_signal_is_lost_between_threads() {
        let (signal, back) = (Arc::new(Signal::default()), Arc::new(Signal::default()));
        let wait = |signal: &Signal| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            runtime.block_on(async {
                tokio::time::timeout(std::time::Duration::from_secs(10), signal.wait()).await.unwrap();
            });
        };
        let (theirs, ours) = (signal.clone(), back.clone());
        let other = std::thread::spawn(move || {
            for _ in 0..20_000 {
                wait(&theirs);
                ours.notify();
            }
        });
        for _ in 0..20_000 {
            signal.notify();
            wait(&back);
        }
        other.join().unwrap();
    }
}
