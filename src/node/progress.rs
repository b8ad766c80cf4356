//! Logs what a member waits for while its cluster forms: when the reason changes, and every few seconds.

use super::asker::Asker;
use std::time::Duration;

const SAY_EVERY: Duration = Duration::from_secs(5);

pub(super) struct Progress<'a> {
    asker: &'a Asker,
    said: Option<Duration>,
    last: String,
}

impl<'a> Progress<'a> {
    pub(super) fn new(asker: &'a Asker) -> Self {
        Self { asker, said: None, last: String::new() }
    }

    pub(super) fn say(&mut self, what: String) {
        let now = self.asker.clock.monotonic();
        let due = self.said.is_none_or(|said| now.saturating_sub(said) >= SAY_EVERY);
        if due || what != self.last {
            tracing::info!("{what}");
            (self.said, self.last) = (Some(now), what);
        }
    }
}
