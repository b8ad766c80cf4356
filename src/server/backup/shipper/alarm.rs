//! Collects backup failures, and decides when they raise an alarm.

use crate::error::BackupError;
use std::time::Duration;
use tenure_model::backup_policy::{BackupAlarm, BackupTrouble};
use tenure_model::group::GroupId;

/// How long a write may be unrestorable, or the upload of an image part may keep failing, before it raises an alarm.
const ALARM_DELAY: Duration = Duration::from_secs(10);
/// How long adding an image may keep failing before it raises an alarm. It leaves time for a second attempt.
const IMAGE_ALARM_DELAY: Duration = Duration::from_secs(20);

/// The consecutive failures of one kind of work.
#[derive(Default)]
pub(super) struct FailureStreak(Option<Failures>);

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

impl FailureStreak {
    /// Records the result of one attempt. `None` means success. A failure is logged unless it repeats the previous one.
    pub(super) fn record_attempt(&mut self, group: GroupId, error: Option<&BackupError>, now: Duration) {
        let (before, Some(error)) = (self.0.take(), error) else { return };
        if before.as_ref().is_none_or(|before| describe_cause(&before.error) != describe_cause(error)) {
            // This is normal at startup. If it lasts, it raises the alarm like any other failure.
            if error.is_not_ready() {
                tracing::info!(group, "the backup is waiting until this member is ready");
            } else {
                tracing::warn!(group, "the backup is failing: {error}");
            }
        }
        self.0 = Some(Failures { first: before.map_or(now, |before| before.first), last: now, error: error.clone() });
    }

    fn persistent_failures(&self) -> Option<&Failures> {
        self.0.as_ref().filter(|failures| failures.last.saturating_sub(failures.first) >= ALARM_DELAY)
    }
}

#[derive(Default)]
pub(super) struct AlarmState {
    pub(super) listing: FailureStreak,
    /// Why the timeline cannot be continued.
    pub(super) foreign_history: Option<String>,
    /// Whether a segment that this member uploads already exists with other entries.
    pub(super) has_foreign_segment: bool,
    /// Says that a restore may prefer the timeline of another store.
    pub(super) later_timeline: Option<String>,
    /// Says that this member's location is not the leader's. It is the only alarm of a follower.
    pub(super) separate_location: Option<String>,
    /// Whether the backup needs an image that is being written.
    pub(super) is_adding_image: bool,
    pub(super) log: FailureStreak,
    pub(super) image: FailureStreak,
    pub(super) part: FailureStreak,
    pub(super) key: FailureStreak,
    pub(super) idle_notices: FailureStreak,
    /// What happened to the key object, and when the alarm for it ends.
    pub(super) key_event: Option<(String, Duration)>,
    pub(super) weak_key: Option<String>,
    /// Whether the last attempt to load the keys found the key file missing, unusable or wrong.
    pub(super) is_key_refused: bool,
}

impl AlarmState {
    /// Forgets what concerned the term that has ended.
    pub(super) fn end_term(&mut self) {
        *self = Self { listing: std::mem::take(&mut self.listing), ..Self::default() };
    }

    /// Returns the most urgent alarm. `timeout` is the cause if nothing else explains the lag.
    pub(super) fn most_urgent_alarm(
        &self,
        now: Duration,
        lag: Duration,
        is_leader: bool,
        timeout: &BackupError,
    ) -> Option<BackupAlarm> {
        if lag >= ALARM_DELAY {
            // Lag is about the log, so its failure explains the most. A failed listing may only hide what was uploaded.
            let streaks = [&self.log, &self.part, &self.image, &self.listing];
            let why = match streaks.into_iter().find_map(|streak| streak.0.as_ref()) {
                Some(failures) => failures.error.to_string(),
                // A follower measures lag only while there is no leader. A timeout would wrongly blame the location.
                None if !is_leader => "the group has no leader to upload them".to_owned(),
                None if self.is_adding_image => "they need a full image, which is not finished yet".to_owned(),
                None => timeout.to_string(),
            };
            let text = format!("writes from the last {} seconds are not in the backup. Cause: {why}", lag.as_secs());
            return Some(self.classify_failed_upload().with_text(text));
        }
        // Even without lag, a restore could return the data of a copy of this cluster.
        if let Some(reason) = self.foreign_history.as_ref().or(self.later_timeline.as_ref()) {
            return Some(BackupTrouble::Timeline.with_text(reason.clone()));
        }
        let image = self.image.0.as_ref().filter(|failures| now.saturating_sub(failures.first) >= IMAGE_ALARM_DELAY);
        if let Some(failures) = self.part.persistent_failures().or(image) {
            let text = format!("cannot upload a full image: {}", failures.error);
            return Some(self.classify_failed_upload().with_text(text));
        }
        if let Some(failures) = self.key.persistent_failures() {
            let text = format!("the key object is missing or cannot be read: {}", failures.error);
            return Some(BackupTrouble::Key.with_text(text));
        }
        if let Some(failures) = self.idle_notices.persistent_failures() {
            let text = format!("the backups of idle groups seem to end early: {}", failures.error);
            return Some(self.classify_failed_upload().with_text(text));
        }
        // No later success clears the alarm for a key object that went missing, so it has to expire.
        let event = self.key_event.as_ref().filter(|(_, until)| now < *until);
        event.map(|(text, _)| text).or(self.weak_key.as_ref()).map(|text| BackupTrouble::Key.with_text(text.clone()))
    }

    fn classify_failed_upload(&self) -> BackupTrouble {
        if self.is_key_refused {
            BackupTrouble::Key
        } else if self.foreign_history.is_some() || self.has_foreign_segment {
            BackupTrouble::Timeline
        } else {
            BackupTrouble::Upload
        }
    }
}
