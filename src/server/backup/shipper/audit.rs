//! Lists the location regularly, and raises the alarm from what a restore would find there.
//!
//! A group's leader does this. While there is none, every replica does, because the last writes may never have been
//! shipped.

use super::GroupShipper;
use crate::catalog::Catalog;
use crate::error::BackupError;
use crate::timeline::Timeline;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::backup_policy::{BackupTrouble, ListedEnd};
use tenure_model::group::GROUP_0;

/// With the delay of a listing, this must stay below the 30 s in which a busy group notices a lost object.
const AUDIT_INTERVAL: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a group may lack a leader before its replicas look at the backup themselves.
const LEADERLESS_DELAY: Duration = Duration::from_secs(5);

/// The newest objects of a group. Older segments may be missing.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) timeline: Timeline,
    pub(super) catalog: Catalog,
}

impl GroupShipper {
    pub(super) async fn audit_location(&self) {
        let mut is_responsible = self.audit.is_responsible.subscribe();
        loop {
            // A failed first listing is retried even if this member is no longer responsible. Otherwise the lag would
            // keep counting from that attempt, and raise a false alarm once it is responsible again.
            if !self.audit.lag.lock().is_end_unknown() && is_responsible.wait_for(|is| *is).await.is_err() {
                return;
            }
            let listed = self.list_newest_objects().await;
            self.record_attempt(&mut self.audit.alarms.lock().listing, listed.as_ref().err());
            tokio::select! {
                () = self.pause_between_checks(AUDIT_INTERVAL), if listed.is_ok() => {}
                () = tokio::time::sleep(RETRY_PAUSE), if listed.is_err() => {}
                () = self.audit.wakeup.notified() => {}
            }
        }
    }

    async fn list_newest_objects(&self) -> Result<(), BackupError> {
        let (timeline, previous) = (self.read_timeline(), self.audit.listings.borrow().clone());
        let (previous, empty) = (previous.filter(|previous| previous.timeline == timeline), Catalog::default());
        let begun = self.clock.monotonic();
        self.audit.lag.lock().begin_listing(begun);
        let known = previous.as_ref().map_or(&empty, |previous| &previous.catalog);
        let mut catalog = known.refresh(&self.place, &timeline.group_folder(self.group)).await?;
        let image_index = catalog.newest_verified_image().map_or(0, |image| image.index);
        catalog.segments.retain(|segment| segment.last >= image_index);
        self.audit.lag.lock().finish_listing(catalog.newest_restorable_index());
        let (end, age) = (catalog.newest_index(), self.clock.monotonic().saturating_sub(begun));
        self.audit.listings.send_replace(Some(Arc::new(Listing { timeline, catalog })));
        if self.group != GROUP_0 {
            return Ok(());
        }
        (self.on_listing)(end.map(|index| ListedEnd { timeline: timeline.number, index, age }));
        self.report_later_timeline(timeline).await
    }

    /// A restore takes the timeline that began last. If that is a clone's, nothing in this store's own timeline shows
    /// it. Starting another one would not help, because the clone would do the same.
    async fn report_later_timeline(&self, own: Timeline) -> Result<(), BackupError> {
        // If the cluster has changed its timeline during the request, the later one may be its own.
        let later = own.find_later(&self.place).await?.filter(|_| self.read_timeline() == own);
        self.audit.alarms.lock().later_timeline = later.map(|later| {
            format!(
                "a copy of this cluster has written timeline {} of {}, and a restore without `--timeline {}` may return \
                 the copy's data. Give the copy its own --backup-to, and then delete {}",
                later.number,
                self.place.display_name(),
                own.number,
                later.folder()
            )
        });
        Ok(())
    }

    pub(super) async fn report_lag_and_alarm(&self) {
        let (mut ticks, timeout) = (tokio::time::interval(REPORT_INTERVAL), self.place.timeout_error());
        let (leadership, mut led_at) = (self.consensus.leader(), self.clock.monotonic());
        loop {
            ticks.tick().await;
            let (now, is_leader) = (self.clock.monotonic(), leadership.watch_term().borrow().is_some());
            if is_leader || leadership.name().is_some() {
                led_at = now;
            }
            // Without a leader, the last writes may never be shipped, and no alarm would say so unless the replicas
            // check.
            let is_responsible = is_leader || now.saturating_sub(led_at) >= LEADERLESS_DELAY;
            // The audit may still be in a long pause, and no lag shows until it lists the location. A new leader wakes
            // it in `ship_while_leading`.
            if !self.audit.is_responsible.send_replace(is_responsible) && is_responsible && !is_leader {
                self.audit.wakeup.notify_one();
            }

            let (progress, mut lag) = (*self.consensus.reads().watch_applied().borrow(), self.audit.lag.lock());
            // There is nothing to back up before the first command.
            if let Some(applied) = progress.applied.filter(|_| progress.time.elapsed_ms > 0) {
                lag.record_applied(applied.index, now);
            }
            // Another member's uploads do not advance the end that is known here, so they would later count as lag.
            if !is_responsible {
                lag.stop_watching();
            }
            let behind = if is_responsible { lag.measure(now) } else { Duration::ZERO };
            drop(lag);

            let alarm = self.audit.alarms.lock().most_urgent_alarm(now, behind, is_leader, &timeout);
            self.metrics.backup_lag.set(behind.as_secs_f64());
            let separate = self.audit.alarms.lock().separate_location.clone().filter(|_| !is_leader);
            let separate = separate.map(|text| BackupTrouble::Location.with_text(text));
            (self.on_alarm)(alarm.filter(|_| is_responsible).or(separate));
        }
    }
}
