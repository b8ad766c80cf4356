//! Records whether followed keys are current, and logs each outage once. It must not know what is followed.

use super::http::Error;
use super::time::Instant;
use tokio::sync::watch;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Contact {
    pub(crate) is_connected: bool,
    /// The reader has everything that was written before this moment.
    pub(crate) confirmed_at: Option<Instant>,
    /// The reader has kept an older value, so later confirmations do not count.
    is_rejecting: bool,
    is_in_outage: bool,
    /// False from a reset until `confirm` says that the reader has listed its keys again.
    is_confirmed: bool,
}

impl Contact {
    pub(crate) fn is_current(self) -> bool {
        self.is_connected && !self.is_rejecting && self.is_confirmed
    }
}

/// Subscribers are woken only when `is_connected` or `is_current` changes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Freshness(watch::Sender<Contact>);

impl Freshness {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Contact> {
        self.0.subscribe()
    }

    pub(crate) fn record_attempt(&self, failure: Option<&Error>) {
        let was_in_outage = self.0.borrow().is_in_outage;
        match (failure, was_in_outage) {
            (Some(error), false) => tracing::warn!(%error, "no member responds; keeping the last known values"),
            (None, true) => tracing::info!("the members are responding again"),
            _ => {}
        }
        self.change(|contact| (contact.is_connected, contact.is_in_outage) = (failure.is_none(), failure.is_some()));
    }

    /// Records that the reader's value is invalid until a new listing is confirmed.
    pub(crate) fn record_reset(&self) {
        self.change(|contact| (contact.is_connected, contact.is_confirmed) = (false, false));
    }

    pub(crate) fn confirm(&self, at: Instant) {
        self.change(|contact| {
            contact.is_confirmed = true;
            contact.confirmed_at = contact.confirmed_at.max((!contact.is_rejecting).then_some(at));
        });
    }

    pub(crate) fn set_rejecting(&self, is_rejecting: bool) {
        self.change(|contact| contact.is_rejecting = is_rejecting);
    }

    fn change(&self, change: impl FnOnce(&mut Contact)) {
        self.0.send_if_modified(|contact| {
            let before = (contact.is_connected, contact.is_current());
            change(contact);
            before != (contact.is_connected, contact.is_current())
        });
    }
}
