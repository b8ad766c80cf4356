//! Rate-limits log lines about refused peers. Each message is logged once and repeated only after a while, however
//! often and in however many variations it occurs.
//!
//! Invariants: memory is bounded; at most one line a second is logged in total.

use crate::env::{Clock, SystemClock};
use crate::model::limits;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The minimum time before the same message is logged again.
const AGAIN: Duration = Duration::from_secs(300);
/// The minimum time between any two lines.
const BETWEEN: Duration = Duration::from_secs(1);

pub struct Quiet {
    clock: Arc<dyn Clock>,
    said: Mutex<Said>,
}

#[derive(Debug, Default)]
struct Said {
    last: Option<Duration>,
    when: BTreeMap<String, Duration>,
}

impl fmt::Debug for Quiet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Quiet").field("said", &self.said).finish_non_exhaustive()
    }
}

impl Default for Quiet {
    fn default() -> Self {
        Self::new(Arc::new(SystemClock::new()))
    }
}

impl Quiet {
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, said: Mutex::default() }
    }

    /// Returns whether `what` may be logged now, and if so records it as logged.
    pub fn may_say(&self, what: &str) -> bool {
        let now = self.clock.monotonic();
        let mut said = self.said.lock();
        said.when.retain(|_, at| now.saturating_sub(*at) < AGAIN);
        let at_once = said.last.is_some_and(|last| now.saturating_sub(last) < BETWEEN);
        // Once the table is full, more variations would add nothing to the log.
        if at_once || said.when.contains_key(what) || said.when.len() >= limits::REFUSALS_REMEMBERED {
            return false;
        }
        said.last = Some(now);
        said.when.insert(what.to_owned(), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::ManualClock;

    #[test]
    fn each_thing_is_said_once_in_a_while() {
        let clock = Arc::new(ManualClock::new(0));
        let quiet = Quiet::new(clock.clone());
        assert!(quiet.may_say("a"));
        assert!(!quiet.may_say("b"), "one line a second");
        clock.advance(BETWEEN);
        assert!(!quiet.may_say("a"));
        assert!(quiet.may_say("b"), "what was not said is said at the next try");
        clock.advance(AGAIN);
        assert!(quiet.may_say("a"), "it goes on");
    }

    #[test]
    fn ever_new_shapes_are_soon_said_no_more() {
        let clock = Arc::new(ManualClock::new(0));
        let quiet = Quiet::new(clock.clone());
        let mut said = 0;
        for shape in 0..200 {
            said += usize::from(quiet.may_say(&shape.to_string()));
            clock.advance(BETWEEN);
        }
        assert_eq!(said, limits::REFUSALS_REMEMBERED);
    }
}
