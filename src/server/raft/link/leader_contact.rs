//! Tracks when this member last heard from a leader, and whether the leader's stream of appends is still open.
//!
//! It must not know who leads, or what follows from a leader's silence.

use crate::env::Clock;
use crate::model::to_millis;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Heartbeats have their own connection, so a dead leader's last one may be handled this long after its stream closed.
const LAST_HEARTBEAT_DELAY_MAX: Duration = Duration::from_millis(50);

pub(crate) struct LeaderContact {
    pub(crate) clock: Arc<dyn Clock>,
    /// The monotonic time of the last contact in ms, plus one. 0 means never.
    last_contact_ms: AtomicU64,
    /// A leader that is silent for this long is considered lost.
    pub(crate) timeout: Duration,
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
        Self { clock, last_contact_ms: 0.into(), timeout, stream: Mutex::default(), stream_closed: Notify::new() }
    }

    pub(crate) fn record(&self) {
        self.last_contact_ms.store(to_millis(self.clock.monotonic()).saturating_add(1), Ordering::Relaxed);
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
    use crate::env::ManualClock;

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
