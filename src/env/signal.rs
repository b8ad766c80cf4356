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
    given: AtomicBool,
    waiter: AtomicWaker,
}

impl Signal {
    pub fn give(&self) {
        // A plain store would hide an earlier notifier's writes from the waiter.
        self.given.swap(true, Ordering::Release);
        self.waiter.wake();
    }

    /// Waits for the signal. Cancel-safe: dropping the future does not lose a notification.
    pub async fn heard(&self) {
        poll_fn(|cx| {
            if self.take() {
                return Poll::Ready(());
            }
            self.waiter.register(cx.waker());
            // The signal may have been given before the waker was registered.
            if self.take() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    fn take(&self) -> bool {
        self.given.load(Ordering::Relaxed) && self.given.swap(false, Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use std::sync::Arc;

    #[tokio::test]
    async fn what_was_given_before_is_heard_once() {
        let signal = Signal::default();
        assert_eq!(signal.heard().now_or_never(), None);
        signal.give();
        signal.give();
        assert_eq!(signal.heard().now_or_never(), Some(()));
        assert_eq!(signal.heard().now_or_never(), None);
    }

    #[test]
    fn no_signal_is_lost_between_threads() {
        let (signal, back) = (Arc::new(Signal::default()), Arc::new(Signal::default()));
        let wait = |signal: &Signal| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            runtime.block_on(async {
                tokio::time::timeout(std::time::Duration::from_secs(10), signal.heard()).await.unwrap();
            });
        };
        let (theirs, ours) = (signal.clone(), back.clone());
        let other = std::thread::spawn(move || {
            for _ in 0..20_000 {
                wait(&theirs);
                ours.give();
            }
        });
        for _ in 0..20_000 {
            signal.give();
            wait(&back);
        }
        other.join().unwrap();
    }
}
