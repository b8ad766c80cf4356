//! Rate-limits log lines about refused peers. Each message is logged once and repeated only after a while, however
//! often and in however many variations it occurs.
//!
//! Invariants: memory is bounded; at most one line a second is logged in total.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, SystemClock};
use tenure_model::limits;

/// The minimum time before the same message is logged again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(300);
/// The minimum time between any two lines.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

pub struct LogThrottle {
    clock: Arc<dyn Clock>,
    history: Mutex<LogHistory>,
}

#[derive(Debug, Default)]
struct LogHistory {
    last_line_at: Option<Duration>,
    logged_at: BTreeMap<String, Duration>,
}

impl fmt::Debug for LogThrottle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Quiet").field("said", &self.history).finish_non_exhaustive()
    }
}

impl Default for LogThrottle {
    fn default() -> Self {
        Self::new(Arc::new(SystemClock::new()))
    }
}

impl LogThrottle {
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, history: Mutex::default() }
    }

    /// Returns whether `what` may be logged now, and if so records it as logged.
    pub fn should_log(&self, what: &str) -> bool {
        let now = self.clock.monotonic();
        let mut said = self.history.lock();
        said.logged_at.retain(|_, at| now.saturating_sub(*at) < REPEAT_INTERVAL);
        let at_once = said.last_line_at.is_some_and(|last| now.saturating_sub(last) < LINE_INTERVAL);
        // Once the table is full, more variations would add nothing to the log.
        if at_once || said.logged_at.contains_key(what) || said.logged_at.len() >= limits::REJECTIONS_LOGGED_MAX {
            return false;
        }
        said.last_line_at = Some(now);
        said.logged_at.insert(what.to_owned(), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::ManualClock;

    #[test]
    fn repeated_messages_are_rate_limited() {
        let clock = Arc::new(ManualClock::new(0));
        let quiet = LogThrottle::new(clock.clone());
        assert!(quiet.should_log("a"));
        assert!(!quiet.should_log("b"), "one line a second");
        clock.advance(LINE_INTERVAL);
        assert!(!quiet.should_log("a"));
        assert!(quiet.should_log("b"), "what was not said is said at the next try");
        clock.advance(REPEAT_INTERVAL);
        assert!(quiet.should_log("a"), "it goes on");
    }

    #[test]
    fn distinct_messages_are_suppressed_once_the_table_is_full() {
        let clock = Arc::new(ManualClock::new(0));
        let quiet = LogThrottle::new(clock.clone());
        let mut said = 0;
        for shape in 0..200 {
            said += usize::from(quiet.should_log(&shape.to_string()));
            clock.advance(LINE_INTERVAL);
        }
        assert_eq!(said, limits::REJECTIONS_LOGGED_MAX);
    }
}
