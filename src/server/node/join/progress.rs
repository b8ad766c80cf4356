//! Logs what a member waits for while its cluster forms: when the reason changes, and every few seconds.

use super::client::FormingClient;
use std::time::Duration;

const LOG_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct WaitLogger<'a> {
    asker: &'a FormingClient,
    logged_at: Option<Duration>,
    last_message: String,
}

impl<'a> WaitLogger<'a> {
    pub(crate) fn new(asker: &'a FormingClient) -> Self {
        Self { asker, logged_at: None, last_message: String::new() }
    }

    pub(crate) fn log_reason(&mut self, what: String) {
        let now = self.asker.clock.monotonic();
        let due = self.logged_at.is_none_or(|said| now.saturating_sub(said) >= LOG_INTERVAL);
        if due || what != self.last_message {
            tracing::info!("{what}");
            (self.logged_at, self.last_message) = (Some(now), what);
        }
    }
}
