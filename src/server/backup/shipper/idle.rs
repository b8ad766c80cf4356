//! Keeps the cost of idle groups low: they look at the location rarely, and group 0 uploads one object for all of them.
//!
//! This module must not know how the groups' progress is collected.

use super::{GroupShipper, RETRY_MAX, TermState};
use crate::error::BackupError;
use crate::idle_notices;
use std::time::Duration;
use tenure_model::backup_periods::IdleNotices;
use tenure_model::group::GROUP_0;

/// A group is idle once it has applied nothing for this long, and its backup has everything.
const IDLE_AFTER: Duration = Duration::from_secs(120);
/// How often an idle group checks that its objects are still there. A bucket charges for each request.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(600);

impl GroupShipper {
    /// Waits for `pause`, and longer while the group stays idle.
    pub(super) async fn pause_between_checks(&self, pause: Duration) {
        tokio::time::sleep(pause).await;
        let Some(index) = self.audit.lag.lock().find_settled_index(self.clock.monotonic(), IDLE_AFTER) else { return };
        let mut applied = self.consensus.reads().watch_applied();
        let next_entry = applied.wait_for(|applied| applied.covers(index.saturating_add(1)));
        drop(tokio::time::timeout(IDLE_CHECK_INTERVAL.saturating_sub(pause), next_entry).await);
    }

    pub(super) async fn ship_idle_notices(&self, work: &TermState) {
        let (mut collected, mut stored) = (self.idle_notices.clone(), None);
        collected.mark_changed();
        while self.group == GROUP_0 && collected.changed().await.is_ok() {
            let notices = collected.borrow_and_update().clone();
            if notices.is_empty() {
                continue;
            }
            let uploaded = self.upload_idle_notices(work, stored.take(), notices).await;
            self.record_attempt(&mut self.audit.alarms.lock().idle_notices, uploaded.as_ref().err());
            stored = uploaded.ok().flatten();
            // The upload failed, or an earlier leader took the number. Retry without waiting for the notices to change.
            if stored.is_none() {
                tokio::time::sleep(RETRY_MAX).await;
                collected.mark_changed();
            }
        }
    }

    /// `stored` is the number and the content of the newest object, if this leader knows them. Returns the same.
    async fn upload_idle_notices(
        &self,
        work: &TermState,
        stored: Option<(u64, IdleNotices)>,
        notices: IdleNotices,
    ) -> Result<Option<(u64, IdleNotices)>, BackupError> {
        let (number, before) = match stored {
            Some(stored) => stored,
            None => idle_notices::fetch(&self.place, &work.timeline.idle_folder()).await?,
        };
        // A group that has stalled keeps its last notice, so that no moment ceases to be restorable.
        let mut all = before.clone();
        for (group, notice) in notices {
            if all.get(&group).is_none_or(|known| notice.is_newer_than(*known)) {
                all.insert(group, notice);
            }
        }
        if all == before {
            return Ok(Some((number, all)));
        }
        let number = number.saturating_add(1);
        Ok(idle_notices::put(&self.place, &work.timeline.idle_folder(), number, &all).await?.then_some((number, all)))
    }

    pub(super) async fn delete_old_idle_notices(&self, work: &TermState) {
        if self.group != GROUP_0 || self.idle_notices.borrow().is_empty() {
            return;
        }
        let Ok(mut numbers) = idle_notices::list_numbers(&self.place, &work.timeline.idle_folder()).await else {
            return;
        };
        // The newest object stays. Without it, the backups of idle groups would seem to end at their last write.
        numbers.pop_last();
        let to_name = |number: &u64| idle_notices::object_name(&work.timeline.idle_folder(), *number);
        self.delete_objects(work, &Vec::from_iter(numbers), to_name).await;
    }
}
