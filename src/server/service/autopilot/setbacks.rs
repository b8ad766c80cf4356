//! Remembers what has held autopilot up from round to round, and decides when an operator is told. It must not know what
//! a wait or a failure means.

use super::plan::Wait;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::group::autopilot::AutopilotSettings;

/// After this many failures in a row, an operator is told.
const FAILURES_MAX: u32 = 10;
/// How much longer than the settings explain a wait may last. Copying a large group takes a part of that.
const WAIT_MAX: Duration = Duration::from_secs(3600);

#[derive(Debug, Default)]
pub(super) struct Setbacks {
    failures: u32,
    last_failure: String,
    /// The text of each current wait, and when that wait began.
    waiting_since: BTreeMap<String, Duration>,
    lasting_waits: Vec<String>,
}

impl Setbacks {
    pub(super) fn record_outcome(&mut self, failure: Option<&String>) {
        let Some(failure) = failure else {
            self.failures = 0;
            return;
        };
        tracing::info!("autopilot will retry, after failing to {failure}");
        (self.failures, self.last_failure) = (self.failures.saturating_add(1), failure.clone());
    }

    pub(super) fn record_waits(&mut self, waits: Vec<Wait>, settings: AutopilotSettings, now: Duration) {
        let patience = WAIT_MAX + Duration::from_millis(settings.dead_after_ms + settings.stable_after_ms);
        let earlier = std::mem::take(&mut self.waiting_since);
        self.lasting_waits.clear();
        for Wait { text, needs_operator } in waits {
            let since = earlier.get(&text).copied().unwrap_or(now);
            self.lasting_waits.extend((needs_operator || now > since + patience).then(|| text.clone()));
            self.waiting_since.insert(text, since);
        }
    }

    pub(super) fn list_blockers(&self) -> Vec<String> {
        let failing = (self.failures >= FAILURES_MAX).then(|| format!("it keeps failing to {}", self.last_failure));
        self.lasting_waits.iter().cloned().chain(failing).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_that_lasts_and_failure_that_repeats_become_blockers_until_they_end() {
        let mut setbacks = Setbacks::default();
        let mut wait_until = |text: &str, minutes: u64| {
            let waits = vec![Wait { text: text.to_owned(), needs_operator: false }];
            setbacks.record_waits(waits, AutopilotSettings::default(), Duration::from_secs(minutes * 60));
            setbacks.list_blockers()
        };
        assert!(wait_until("a", 0).is_empty() && wait_until("a", 71).is_empty());
        assert_eq!(wait_until("a", 72), ["a"]);
        assert!(wait_until("b", 73).is_empty());
        for _ in 0..FAILURES_MAX {
            assert!(setbacks.list_blockers().is_empty());
            setbacks.record_outcome(Some(&"move: no".to_owned()));
        }
        assert_eq!(setbacks.list_blockers(), ["it keeps failing to move: no"]);
        setbacks.record_outcome(None);
        assert!(setbacks.list_blockers().is_empty());
    }
}
