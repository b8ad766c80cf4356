//! The leader's backup work: it ships the log as it is applied, adds images periodically, and deletes objects that are
//! no longer needed.
//!
//! A new leader continues where the last one stopped, once it has checked that this is its own history (`history`). A
//! new image starts a new chain wherever a restore cannot get past an entry: either the log was purged here while the
//! store was unreachable, or the entry's data is not in the log.

mod alarm;
mod audit;
mod cleanup;
mod delete_order;
mod history;
mod idle;
mod images;
mod keys;
mod lag;
mod layout;
mod sharing;

use self::alarm::{AlarmState, FailureStreak};
use self::audit::Listing;
use self::history::Origin;
use self::lag::{Lag, ShippedRange};
use super::catalog::{Catalog, Segment};
use super::encryption::Seal;
use super::error::BackupError;
use super::location::Place;
use super::markers::{Break, Markers, step_name};
use super::names;
use super::rebuild;
use super::segment::{HistoryDigest, SegmentContent};
use super::timeline::Timeline;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::{Clock, TaskSet, block_in_place_if};
use tenure_model::backup_periods::IdleNotices;
use tenure_model::backup_policy::{BackupAlarm, ListedEnd};
use tenure_model::group::GroupId;
use tenure_model::log::time::ClockStep;
use tenure_raft::{Consensus, is_restore, log_time};
use tenure_storage::mutant::PlantedBug;
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::WalEntry;
use tenure_telemetry::Metrics;
use tokio::sync::{Notify, OnceCell, watch};

/// The interval between segments while there is no backlog, so that a busy cluster does not write thousands of small
/// ones.
const SEGMENT_INTERVAL: Duration = Duration::from_millis(400);
const SEGMENT_BYTES: usize = 4 << 20;
/// The segment size after a failure, in case the link is slow.
const SEGMENT_BYTES_AFTER_FAILURE: usize = 256 << 10;
/// Encoding a segment larger than this takes milliseconds.
const SLOW_ENCODING_BYTES: usize = 256 << 10;
/// How long sending a segment may take before it is retried.
const SEND_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(2);
const TIMELINE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How much backup history is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Every moment within this period can be restored.
    pub age: Duration,
    /// The minimum number of verified images to keep.
    pub images: usize,
    /// A new image is due when the newest one is this old.
    pub image_every: Duration,
}

/// Ships the backups of one group whenever this member leads it.
pub struct GroupShipper {
    pub group: GroupId,
    /// This member's replica of group 0.
    pub cluster: Consensus,
    pub place: Place,
    pub key_file: Option<PathBuf>,
    pub cluster_id: u64,
    pub retention: Retention,
    /// A scratch directory for images that are being verified.
    pub scratch: PathBuf,
    /// This member's replica of the group.
    pub consensus: Consensus,
    pub snapshots: SnapshotStore,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub tasks: TaskSet,
    /// Gets the current backup alarm, or `None` if there is none.
    pub on_alarm: Box<dyn Fn(Option<BackupAlarm>) + Send + Sync>,
    /// Gets the time since which the group's backup has no gap.
    pub on_chain_start: Box<dyn Fn(u64) + Send + Sync>,
    /// Gets the result of each of group 0's audits.
    pub on_listing: Box<dyn Fn(Option<ListedEnd>) + Send + Sync>,
    /// Returns what `on_listing` last got on group 0's leader, if that member answers.
    pub fetch_listed_end: Box<dyn Fn() -> BoxFuture<'static, Option<ListedEnd>> + Send + Sync>,
    /// The idle notices of the groups that have uploaded their whole log. Only group 0 uploads them.
    pub idle_notices: watch::Receiver<IdleNotices>,
    pub audit: AuditState,
}

/// What this member has found out about the backup. It outlasts leadership terms.
#[derive(Default)]
pub struct AuditState {
    alarms: Mutex<AlarmState>,
    lag: Mutex<Lag>,
    /// Whether it is up to this member to watch the backup.
    is_responsible: watch::Sender<bool>,
    listings: watch::Sender<Option<Arc<Listing>>>,
    wakeup: Notify,
}

/// The state that the backup tasks share for one leadership term, or until the timeline changes.
struct TermState {
    term: u64,
    timeline: Timeline,
    /// The group's folder in the timeline.
    folder: String,
    /// The keys, and the id of the key file that they were loaded with.
    seal: OnceCell<(Seal, Option<String>)>,
    /// The index of the newest entry that is known to be in the backup.
    shipped_index: AtomicU64,
    /// The last index and the time of each recent object that is known to hold this store's history.
    own_objects: Mutex<BTreeSet<(u64, u64)>>,
    /// What the backup says about the other groups. The lock is held while that is brought up to date.
    markers: tokio::sync::Mutex<Markers>,
    has_logged_retention: AtomicBool,
    has_seen_image: AtomicBool,
    wants_image: AtomicBool,
    image_check_wakeup: Notify,
}

impl TermState {
    fn new(term: u64, timeline: Timeline, group: GroupId) -> Self {
        Self {
            term,
            timeline,
            folder: timeline.group_folder(group),
            seal: OnceCell::new(),
            shipped_index: AtomicU64::new(0),
            own_objects: Mutex::default(),
            markers: tokio::sync::Mutex::default(),
            has_logged_retention: AtomicBool::new(false),
            has_seen_image: AtomicBool::new(false),
            wants_image: AtomicBool::new(false),
            image_check_wakeup: Notify::new(),
        }
    }

    fn full_object_name(&self, bare: &str, is_sealed: bool) -> String {
        names::with_encryption_suffix(format!("{}/{bare}", self.folder), is_sealed)
    }

    fn shipped_index(&self) -> u64 {
        self.shipped_index.load(Ordering::Relaxed)
    }

    fn request_image(&self) {
        self.wants_image.store(true, Ordering::Relaxed);
        self.image_check_wakeup.notify_one();
    }
}

struct ShipOutcome {
    /// The last index that no longer needs to be sent.
    last: u64,
    has_more: bool,
}

impl Drop for GroupShipper {
    /// A replica may stop while its member runs on.
    fn drop(&mut self) {
        (self.on_alarm)(None);
    }
}

impl GroupShipper {
    /// Runs until the replica stops.
    pub async fn run(self) {
        tokio::select! {
            () = Box::pin(self.ship_while_leading()) => {}
            () = Box::pin(self.audit_location()) => {}
            () = Box::pin(self.check_location_is_shared()) => {}
            () = self.report_lag_and_alarm() => {}
        }
    }

    async fn ship_while_leading(&self) {
        let mut leading = self.consensus.leader().watch_term();
        loop {
            let Ok(Some(term)) = leading.wait_for(Option::is_some).await.map(|term| *term) else { return };
            let work = TermState::new(term, self.read_timeline(), self.group);
            // No entry counts as shipped until the end of the backup is known.
            self.consensus.storage().backup_work().set_next_entry(Some(0));
            self.audit.is_responsible.send_replace(true);
            self.audit.wakeup.notify_one();

            let timeline_changes = async {
                while self.read_timeline() == work.timeline {
                    tokio::time::sleep(TIMELINE_CHECK_INTERVAL).await;
                }
            };
            tokio::select! {
                () = async { drop(leading.wait_for(|now| *now != Some(term)).await) } => {}
                () = timeline_changes => {}
                () = Box::pin(self.continue_timeline(&work)) => {}
            }

            self.consensus.storage().backup_work().set_next_entry(None);
            self.audit.alarms.lock().end_term();
        }
    }

    /// Returns only after it has found another history, and the cluster has left the timeline.
    async fn continue_timeline(&self, work: &TermState) {
        let (found, origin) = self.fetch_end_of_backup(work).await;
        // Nothing is added to another history, because a restore would replay this log on top of that state.
        if origin != Origin::Foreign {
            let end = found.newest_index();
            let mut next = end.map_or_else(|| self.consensus.storage().first_log_index(), |end| end.saturating_add(1));
            if origin == Origin::Unknown {
                // Leave one entry out, so that no restore joins two histories.
                next = next.saturating_add(1);
                work.request_image();
            } else if let Some(end) = end.filter(|_| found.newest_verified_image().is_some()) {
                self.audit.lag.lock().estimate_end(end);
            }
            work.shipped_index.store(end.unwrap_or(0), Ordering::Relaxed);
            work.markers.lock().await.clone_from(&found.markers);

            let ships = async {
                tokio::join!(
                    Box::pin(self.ship_log(work, next)),
                    self.find_breaks_in_shipped_log(work, &found),
                    Box::pin(self.run_image_loop(work)),
                    self.keep_key_object_present(work),
                    Box::pin(self.ship_idle_notices(work))
                )
            };
            tokio::select! {
                _ = Box::pin(ships) => {}
                () = Box::pin(self.wait_for_other_writer(work, end)) => {}
            }
        }
        self.leave_timeline(work).await;
    }

    fn read_timeline(&self) -> Timeline {
        Timeline { cluster: self.cluster_id, number: self.cluster.reader().view().group_table().backup_timeline() }
    }

    /// Records the result of one attempt. `None` means success.
    fn record_attempt(&self, streak: &mut FailureStreak, error: Option<&BackupError>) {
        if error.is_some() {
            self.metrics.backup_failures.inc();
        }
        streak.record_attempt(self.group, error, self.clock.monotonic());
    }

    /// Returns the backup's images and its last segment, and whose they are. Retries until the store responds.
    async fn fetch_end_of_backup(&self, work: &TermState) -> (Catalog, Origin) {
        let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
        loop {
            let applied = self.consensus.reads().watch_applied().borrow().applied.map_or(0, |at| at.index);
            let fetch = async {
                let found = Catalog::fetch_images_and_last_segment(&self.place, &work.folder, applied).await?;
                let origin = self.find_origin_of_end(work, &found).await?;
                Ok((found, origin))
            };
            let found: Result<_, BackupError> = Box::pin(fetch).await;
            self.record_attempt(&mut self.audit.alarms.lock().log, found.as_ref().err());
            if let Ok(found) = found {
                return found;
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Marks the entries that restore a backup or adopt a moving namespace, and asks for the image that they need.
    /// Their data is not in the log. Returns their indexes.
    async fn mark_breaks(&self, work: &TermState, entries: &[WalEntry]) -> Result<Vec<u64>, BackupError> {
        let mut indexes = Vec::new();
        for entry in entries.iter().filter(|entry| is_restore(&entry.bytes)) {
            work.request_image();
            if !PlantedBug::BackupForgetsMove.is_active() {
                let marker = Break { index: entry.index, at_ms: log_time(std::slice::from_ref(entry))?.unwrap_or(0) };
                self.put_marker(work, &marker.object_name(), bytes::Bytes::new()).await?;
                indexes.push(entry.index);
            }
        }
        Ok(indexes)
    }

    /// Marks the steps of the clock in the part of the log that is not shipped yet.
    async fn mark_clock_steps(&self, work: &TermState) -> Result<(), BackupError> {
        let mut known = work.markers.lock().await;
        let is_new = |step: &&ClockStep| step.index > work.shipped_index() && !known.steps.contains_key(&step.index);
        let steps: Vec<ClockStep> =
            self.consensus.reader().view().clock_steps().iter().filter(is_new).copied().collect();
        for step in steps {
            self.put_marker(work, &step_name(&step), bytes::Bytes::new()).await?;
            known.steps.insert(step.index, step);
        }
        Ok(())
    }

    /// Reads the entries between the newest verified image and the end of the backup. A leader of 0.3.0 may have
    /// shipped them, which marks no breaks. If this member no longer has them all, it assumes that there is one.
    async fn find_breaks_in_shipped_log(&self, work: &TermState, found: &Catalog) {
        let (Some(image), Some(end)) = (found.newest_verified_image(), found.newest_index()) else { return };
        let mut last = image.index;
        while last < end && !PlantedBug::BackupForgetsMove.is_active() {
            let entries = self.consensus.storage().read_log(last + 1, SEGMENT_BYTES).await.ok().flatten();
            let entries = entries.unwrap_or_default();
            let Some(newest) = entries.last() else { return work.request_image() };
            if self.mark_breaks(work, &entries).await.is_ok() {
                last = newest.index;
            } else {
                tokio::time::sleep(RETRY_MAX).await;
            }
        }
    }

    async fn ship_log(&self, work: &TermState, mut next: u64) {
        let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
        let mut applied = self.consensus.reads().watch_applied();
        loop {
            self.consensus.storage().backup_work().set_next_entry(Some(next));
            if applied.wait_for(|applied| applied.covers(next)).await.is_err() {
                return;
            }
            let begun = self.clock.monotonic();
            // A full segment may never get through a slow link within the timeout, so retries send less.
            let bytes_max = if backoff.has_failed() { SEGMENT_BYTES_AFTER_FAILURE } else { SEGMENT_BYTES };
            let sent = tokio::time::timeout(SEND_TIMEOUT, self.ship_segment(work, next, bytes_max)).await;
            let sent = sent.unwrap_or_else(|_| Err(self.place.timeout_error()));
            self.record_attempt(&mut self.audit.alarms.lock().log, sent.as_ref().err());
            match sent {
                Ok(ShipOutcome { last, has_more }) => {
                    next = last.saturating_add(1);
                    backoff.reset();
                    if !has_more {
                        let took = self.clock.monotonic().saturating_sub(begun);
                        tokio::time::sleep(SEGMENT_INTERVAL.saturating_sub(took)).await;
                    }
                }
                Err(_) => tokio::time::sleep(backoff.next_pause()).await,
            }
        }
    }

    /// Sends one segment of entries, starting at `next`.
    async fn ship_segment(&self, work: &TermState, next: u64, bytes_max: usize) -> Result<ShipOutcome, BackupError> {
        // The position and the revision of `default` always match, even while it applies a long command.
        let (applied, revision, now_ms) = {
            let view = self.consensus.reader().view();
            (view.applied().map_or(0, |at| at.index), view.revision(), view.time_of_day_ms())
        };
        let Some(mut entries) = self.consensus.storage().read_log(next, bytes_max).await? else {
            // The log was purged before it could be sent. No retry can fill the gap, and a restore gets past it only
            // from a newer image.
            let first = self.consensus.storage().first_log_index();
            tracing::warn!(group = self.group, next, first, "the backup's log has a gap; requesting a new full image");
            work.request_image();
            return Ok(ShipOutcome { last: first.saturating_sub(1), has_more: true });
        };

        // The revision is only known for index `applied`, so stop there.
        entries.retain(|entry| entry.index <= applied);
        let Some(last) = entries.last().map(|last| last.index) else {
            return Ok(ShipOutcome { last: next.saturating_sub(1), has_more: false });
        };

        // This member may have only now caught up with a change of the timeline. The entries then belong in the new
        // one, because the old one may hold another history.
        if self.read_timeline() != work.timeline {
            return Ok(ShipOutcome { last: next.saturating_sub(1), has_more: false });
        }

        let seal = self.get_or_load_keys(work).await?;
        // The markers go before the segment. If this leader stopped in between, the backup would otherwise seem
        // restorable past an entry that cannot be replayed, or without a group that it needs.
        let breaks = self.mark_breaks(work, &entries).await?;
        self.mark_clock_steps(work).await?;
        self.record_layout(work).await?;

        let before = match next.checked_sub(1) {
            Some(index) => self.find_last_write(index).await?,
            None => None,
        };
        let at_ms = log_time(&entries)?.unwrap_or(now_ms);
        let segment = Segment { first: next, last, term: work.term, at_ms, bytes: 0, is_sealed: false };
        let (continues, revision) = (before.as_ref().map(HistoryDigest::from_entry), Some(revision));
        let content = SegmentContent { continues, entries, revision: revision.filter(|_| last == applied) };

        self.upload_segment(work, seal, &segment, &content).await?;
        self.audit.lag.lock().record_upload(ShippedRange { first: next, last, breaks });
        work.shipped_index.store(last, Ordering::Relaxed);
        Ok(ShipOutcome { last, has_more: applied > last })
    }

    async fn upload_segment(
        &self,
        work: &TermState,
        seal: &Seal,
        segment: &Segment,
        content: &SegmentContent,
    ) -> Result<(), BackupError> {
        let name = work.full_object_name(&segment.object_name(), seal.is_encryption_enabled());
        let is_long = content.entries.iter().map(|entry| entry.bytes.len()).sum::<usize>() > SLOW_ENCODING_BYTES;
        let bytes = block_in_place_if(is_long, || seal.encrypt(content.encode()))?;

        // This comes first, because an audit may list the object before the upload returns, or after it has timed out.
        work.own_objects.lock().insert((segment.last, segment.at_ms));
        let Some(existing) = self.place.put_if_absent(&name, bytes).await? else { return Ok(()) };

        // The object may be from an earlier attempt whose response was lost, or from a copy of this cluster. Compare
        // the decrypted entries, because two encryptions of the same data differ.
        if block_in_place_if(is_long, || rebuild::decrypt_and_decode_segment(seal, &name, existing))?.entries
            != content.entries
        {
            // The audit skips this member's own objects, and must see this one to notice the other writer.
            work.own_objects.lock().remove(&(segment.last, segment.at_ms));
            self.audit.alarms.lock().has_foreign_segment = true;
            return Err(BackupError::damaged(
                &name,
                "its entries differ from this member's log. Check whether a copy of this cluster writes there",
            ));
        }
        Ok(())
    }
}
