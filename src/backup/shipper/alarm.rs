//! Collects backup failures, and decides when they raise an alarm.

use crate::backup::error::BackupError;
use std::time::Duration;

/// How long the log may lag, or the upload of an image part may keep failing, before it raises an alarm.
const LATE: Duration = Duration::from_secs(10);
/// How long adding an image may keep failing before it raises an alarm. It leaves time for a second attempt.
const IMAGE_LATE: Duration = Duration::from_secs(20);

/// The consecutive failures of one kind of work.
#[derive(Default)]
pub(super) struct Streak(Option<Failures>);

struct Failures {
    first: Duration,
    last: Duration,
    error: BackupError,
}

/// Describes an error without the object's name, which changes with each attempt.
fn describe_cause(error: &BackupError) -> String {
    match error {
        BackupError::Store { why, .. } => why.clone(),
        other => other.to_string(),
    }
}

impl Streak {
    /// Records the result of one attempt. `None` means success. A failure is logged unless it repeats the previous one.
    pub(super) fn note(&mut self, error: Option<&BackupError>, now: Duration) {
        let (before, Some(error)) = (self.0.take(), error) else { return };
        if before.as_ref().is_none_or(|before| describe_cause(&before.error) != describe_cause(error)) {
            tracing::warn!("the backup does not go on: {error}");
        }
        self.0 = Some(Failures { first: before.map_or(now, |before| before.first), last: now, error: error.clone() });
    }

    /// Sets the cause to report if the work turns out to be late.
    pub(super) fn set_likely_cause(&mut self, error: BackupError, now: Duration) {
        self.0 = Some(Failures { first: now, last: now, error });
    }

    fn find_lasting(&self) -> Option<&Failures> {
        self.0.as_ref().filter(|failures| failures.last.saturating_sub(failures.first) >= LATE)
    }
}

#[derive(Default)]
pub(super) struct Troubles {
    /// Since when there have been applied entries that are not in the backup.
    pub(super) behind_since: Option<Duration>,
    pub(super) log: Streak,
    pub(super) image: Streak,
    pub(super) part: Streak,
    pub(super) key: Streak,
    /// What happened to the key object, and when the alarm for it ends.
    pub(super) key_event: Option<(String, Duration)>,
    pub(super) weak_key: Option<String>,
}

impl Troubles {
    pub(super) fn measure_lag(&self, now: Duration) -> Duration {
        self.behind_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns the most urgent alarm. `timeout` is the cause if the log is late without an error.
    pub(super) fn find_alarm(&self, now: Duration, timeout: &BackupError) -> Option<String> {
        let lag = self.measure_lag(now);
        if lag >= LATE {
            let why = self.log.0.as_ref().map_or(timeout, |failures| &failures.error);
            return Some(format!("the newest {} s are not in the backup: {why}", lag.as_secs()));
        }
        let image = self.image.0.as_ref().filter(|failures| now.saturating_sub(failures.first) >= IMAGE_LATE);
        if let Some(failures) = self.part.find_lasting().or(image) {
            return Some(format!("no whole image can be added: {}", failures.error));
        }
        if let Some(failures) = self.key.find_lasting() {
            return Some(format!("the key object is missing or cannot be read: {}", failures.error));
        }
        let event = self.key_event.as_ref().filter(|(_, until)| now < *until);
        event.map(|(text, _)| text).or(self.weak_key.as_ref()).cloned()
    }
}
