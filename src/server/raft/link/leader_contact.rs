//! Tracks when this member last heard from a leader, whether that leader had a quorum, and whether its stream of appends
//! is still open.
//!
//! A heartbeat does not show a quorum. But a leader that has lost its quorum falls silent for a whole `timeout` before it
//! sends more (`quorum_loss_probe_interval`). So a leader stays confirmed while it is heard without a long pause. At the
//! first contact, and after such a pause, it has to be asked.
//!
//! It must not know who leads, or what follows from a leader's silence.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_env::Clock;
use tenure_model::to_millis;
use tokio::sync::Notify;

/// Heartbeats have their own connection, so a dead leader's last one may be handled this long after its stream closed.
const LAST_HEARTBEAT_DELAY_MAX: Duration = Duration::from_millis(50);

pub(crate) struct LeaderContact {
    pub clock: Arc<dyn Clock>,
    /// The monotonic time of the last contact in ms, plus one. 0 means never.
    last_contact_ms: AtomicU64,
    /// Like `last_contact_ms`, for the last contact with a confirmed leader.
    last_confirmed_ms: AtomicU64,
    unconfirmed_contact: Notify,
    /// A leader that is silent for this long is considered lost.
    pub timeout: Duration,
    stream: Mutex<NewestStream>,
    stream_closed: Notify,
}

#[derive(Default)]
struct NewestStream {
    number: u64,
    closed_at: Option<Duration>,
}

/// A stream of appends that is open. Dropping it records that the stream has closed.
pub(crate) struct OpenStream {
    contact: Arc<LeaderContact>,
    number: u64,
}

impl LeaderContact {
    pub(crate) fn new(clock: Arc<dyn Clock>, timeout: Duration) -> Self {
        let (last_contact_ms, last_confirmed_ms, unconfirmed_contact, stream, stream_closed) = Default::default();
        Self { clock, last_contact_ms, last_confirmed_ms, unconfirmed_contact, timeout, stream, stream_closed }
    }

    pub(crate) fn record(&self) {
        let now_ms = to_millis(self.clock.monotonic()).saturating_add(1);
        self.last_contact_ms.store(now_ms, Ordering::Relaxed);
        let confirmed_ms = self.last_confirmed_ms.load(Ordering::Relaxed);
        if confirmed_ms > 0 && now_ms.saturating_sub(confirmed_ms) <= to_millis(self.timeout / 2) {
            self.last_confirmed_ms.fetch_max(now_ms, Ordering::Relaxed);
        } else {
            self.unconfirmed_contact.notify_one();
        }
    }

    /// Records that the leader has just said that it has a quorum.
    pub(crate) fn confirm(&self) {
        self.last_confirmed_ms.fetch_max(to_millis(self.clock.monotonic()).saturating_add(1), Ordering::Relaxed);
    }

    /// Waits until a leader is heard that has to be asked whether it has a quorum. Only one task may wait.
    pub(crate) async fn wait_for_unconfirmed_leader(&self) {
        loop {
            self.unconfirmed_contact.notified().await;
            if self.elapsed_since_confirmed().is_none_or(|age| age > self.timeout / 2) {
                return;
            }
        }
    }

    /// Returns the time since the last contact with a confirmed leader, or `None` if there was none.
    pub(crate) fn elapsed_since_confirmed(&self) -> Option<Duration> {
        let at_ms = self.last_confirmed_ms.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.clock.monotonic().saturating_sub(Duration::from_millis(at_ms)))
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.elapsed_since_confirmed().is_some_and(|age| age <= self.timeout)
    }

    fn last_contact(&self) -> Option<Duration> {
        self.last_contact_ms.load(Ordering::Relaxed).checked_sub(1).map(Duration::from_millis)
    }

    /// Returns the time since the last contact, or `None` if there was none.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        self.last_contact().map(|at| self.clock.monotonic().saturating_sub(at))
    }

    pub(crate) fn is_recent(&self) -> bool {
        self.elapsed().is_some_and(|age| age <= self.timeout)
    }

    /// Records the leader's new stream. From now on, the end of an older one means nothing.
    pub(crate) fn track_stream(self: &Arc<Self>) -> OpenStream {
        let mut stream = self.stream.lock();
        *stream = NewestStream { number: stream.number + 1, closed_at: None };
        OpenStream { contact: self.clone(), number: stream.number }
    }

    /// Whether the leader's stream has closed, and the leader has not been heard since.
    pub(crate) fn is_disconnected(&self) -> bool {
        self.stream.lock().closed_at.is_some_and(|at| self.last_contact() <= Some(at + LAST_HEARTBEAT_DELAY_MAX))
    }

    /// Only one task may wait.
    pub(crate) async fn wait_until_disconnected(&self) {
        while !self.is_disconnected() {
            self.stream_closed.notified().await;
        }
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut stream = self.contact.stream.lock();
        if stream.number == self.number {
            stream.closed_at = Some(self.contact.clock.monotonic());
            self.contact.stream_closed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::ManualClock;

    #[test]
    fn heartbeats_after_a_long_pause_do_not_confirm_a_leader() {
        let clock = Arc::new(ManualClock::new(0));
        let contact = LeaderContact::new(clock.clone(), Duration::from_secs(2));
        let hear_after = |millis| {
            clock.advance(Duration::from_millis(millis));
            contact.record();
            contact.elapsed_since_confirmed().map(to_millis)
        };
        assert_eq!(hear_after(0), None);
        contact.confirm();
        assert_eq!([900, 900, 1_100, 100].map(hear_after), [0, 0, 1_100, 1_200].map(Some));
        contact.confirm();
        assert_eq!(hear_after(100), Some(0));
    }

    #[test]
    fn leader_is_disconnected_from_the_end_of_its_newest_stream_until_it_is_heard() {
        let clock = Arc::new(ManualClock::new(0));
        let contact = Arc::new(LeaderContact::new(clock.clone(), Duration::from_secs(1)));
        let (old, new) = (contact.track_stream(), contact.track_stream());
        drop(old);
        assert!(!contact.is_disconnected());
        drop(new);
        contact.record();
        assert!(contact.is_disconnected(), "that heartbeat was already on its way");
        clock.advance(2 * LAST_HEARTBEAT_DELAY_MAX);
        contact.record();
        assert!(!contact.is_disconnected());
    }
}
