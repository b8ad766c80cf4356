//! The leader's backup work: it ships the log as it is applied, adds images periodically, and deletes objects that are
//! no longer needed.
//!
//! A new leader continues where the last one stopped, going by the object names. A new image starts a new chain
//! wherever the log has a gap: either it was purged here while the store was unreachable, or a restore replaced the
//! state. A new leader looks for such a restore in the log that earlier leaders have shipped.

mod alarm;
mod cleanup;
mod delete_order;
mod images;

use self::alarm::{AlarmState, FailureStreak};
use super::catalog::{self, Catalog, Segment};
use super::encryption::{self, Seal};
use super::error::BackupError;
use super::location::Place;
use super::rebuild;
use super::segment::SegmentContent;
use crate::env::{Clock, TaskSet, block_in_place_if};
use crate::model::group::{GROUP_0, GroupId};
use crate::raft::{Consensus, Progress, is_restore, log_time};
use crate::storage::snapshot::SnapshotStore;
use crate::storage::wal::WalEntry;
use crate::telemetry::Metrics;
use parking_lot::Mutex;
use std::fmt;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, OnceCell};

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
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long the alarm for a missing key object lasts: if the object could be restored, and if it could not.
const KEY_RESTORED_ALARM: Duration = Duration::from_secs(60);
const KEY_LOST_ALARM: Duration = Duration::from_secs(3600);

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

/// A callback that gets the current backup alarm, or `None` if there is none.
pub type AlarmCallback = Arc<dyn Fn(Option<String>) + Send + Sync>;

pub struct Shipper {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    pub cluster_id: u64,
    pub retention: Retention,
    /// A scratch directory for images that are being verified.
    pub scratch: PathBuf,
    pub consensus: Consensus,
    pub snapshots: SnapshotStore,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub tasks: TaskSet,
    /// Receives the current backup alarm.
    pub told: AlarmCallback,
}

impl fmt::Debug for Shipper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shipper").field("place", &self.place).finish_non_exhaustive()
    }
}

/// The state that the backup tasks of one leadership term share.
#[derive(Default)]
struct TermState {
    term: u64,
    seal: OnceCell<Seal>,
    alarms: Mutex<AlarmState>,
    /// The index of the newest entry that is known to be in the backup.
    shipped_index: AtomicU64,
    /// The newest entry that a restore cannot replay. The backup needs an image at or after it.
    unreplayable_index: AtomicU64,
    has_logged_retention: AtomicBool,
    wants_image: AtomicBool,
    image_check_wakeup: Notify,
}

impl TermState {
    fn request_image(&self) {
        self.wants_image.store(true, Ordering::Relaxed);
        self.image_check_wakeup.notify_one();
    }

    /// Records the entries that restore a backup or adopt a moving namespace. Their data is not in the log.
    fn record_restores(&self, entries: &[WalEntry]) {
        if let Some(restore) = entries.iter().rfind(|entry| is_restore(&entry.bytes)) {
            self.require_image_from(restore.index);
        }
    }

    fn require_image_from(&self, index: u64) {
        self.unreplayable_index.fetch_max(index, Ordering::Relaxed);
        self.request_image();
    }
}

fn missing_key_error() -> BackupError {
    BackupError::Wanted(
        "this member leads without --backup-key-file, but the backups are encrypted, so it uploads nothing. To stop \
         encrypting, give all members a new --backup-to"
            .to_owned(),
    )
}

struct ShipOutcome {
    /// The last index that no longer needs to be sent.
    last: u64,
    has_more: bool,
}

impl Shipper {
    /// Ships the backups of group 0 whenever this member leads, until it stops.
    pub async fn run(self) {
        self.run_for_group(GROUP_0, Box::new(|| false)).await;
    }

    /// Like `run`, for the group that `consensus` is a replica of. Without a key, it uploads nothing while
    /// `must_encrypt` returns true.
    pub(crate) async fn run_for_group(self, group: GroupId, must_encrypt: Box<dyn Fn() -> bool + Send + Sync>) {
        GroupShipper { shipper: self, group, must_encrypt }.run().await;
    }
}

/// `Shipper` is a released type, so it cannot get more fields.
struct GroupShipper {
    shipper: Shipper,
    group: GroupId,
    must_encrypt: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Deref for GroupShipper {
    type Target = Shipper;

    fn deref(&self) -> &Shipper {
        &self.shipper
    }
}

impl GroupShipper {
    async fn run(self) {
        let mut leading = self.consensus.leader().watch_term();
        loop {
            let Ok(Some(term)) = leading.wait_for(Option::is_some).await.map(|term| *term) else { return };
            let work = TermState { term, ..TermState::default() };
            let leads = async { drop(leading.wait_for(|now| *now != Some(term)).await) };
            let ships = async {
                let found = self.fetch_end_of_backup(&work).await;
                let first = || self.consensus.storage().first_log_index();
                let next = found.newest_index().map_or_else(first, |end| end.saturating_add(1));
                tokio::join!(
                    self.ship_log(&work, next),
                    self.find_restores_in_shipped_log(&work, &found),
                    Box::pin(self.run_image_loop(&work)),
                    self.keep_key_object_present(&work)
                )
            };
            let works = Box::pin(async { tokio::join!(ships, self.report_lag_and_alarm(&work)) });
            tokio::select! {
                () = leads => {}
                _ = works => {}
            }
            self.metrics.backup_lag.set(0.0);
            (self.told)(None);
        }
    }

    fn group_folder(&self) -> String {
        catalog::group_folder(&catalog::cluster_folder(self.cluster_id), self.group)
    }

    fn full_object_name(&self, bare: &str, is_sealed: bool) -> String {
        catalog::with_encryption_suffix(format!("{}/{bare}", self.group_folder()), is_sealed)
    }

    async fn get_or_load_keys<'a>(&self, work: &'a TermState) -> Result<&'a Seal, BackupError> {
        if self.key_file.is_none() && (self.must_encrypt)() {
            return Err(missing_key_error());
        }
        work.seal.get_or_try_init(|| self.load_encryption_keys(work)).await
    }

    async fn load_encryption_keys(&self, work: &TermState) -> Result<Seal, BackupError> {
        let (key_file, cluster) = (self.key_file.as_deref(), catalog::cluster_folder(self.cluster_id));
        if key_file.is_none() {
            // The cluster's record may be missing or out of date, as it is during an upgrade or a restart.
            let found = Catalog::fetch_images(&self.place, &catalog::group_folder(&cluster, GROUP_0)).await?;
            if found.images.last().is_some_and(|newest| newest.is_sealed) {
                return Err(missing_key_error());
            }
        }
        let seal = Seal::load_keys_for_image(None, key_file, &self.place, &cluster, self.group, true).await?;
        if let Some(weakness) = &seal.weak_key_warning {
            tracing::warn!("{weakness}");
            work.alarms.lock().weak_key = Some(weakness.clone());
        }
        if seal.replaces_lost_key {
            let outcome = "so the passphrase does not open the earlier backups. They begin again with a new key";
            self.report_missing_key(work, outcome, KEY_LOST_ALARM);
        }
        Ok(seal)
    }

    /// Restores the key object if it goes missing.
    async fn keep_key_object_present(&self, work: &TermState) {
        let name = encryption::key_object_path(&catalog::cluster_folder(self.cluster_id));
        loop {
            tokio::time::sleep(KEY_CHECK_INTERVAL).await;
            let Some(seal) = work.seal.get() else { continue };
            let was_missing = seal.ensure_key_object(&self.place, &name).await;
            self.record_attempt(&mut work.alarms.lock().key, was_missing.as_ref().err());
            if matches!(was_missing, Ok(true)) {
                self.report_missing_key(work, "and has been written again", KEY_RESTORED_ALARM);
                // Whatever deleted it may have deleted other objects too, so check the images now.
                work.image_check_wakeup.notify_one();
            }
        }
    }

    fn report_missing_key(&self, work: &TermState, outcome: &str, alarm: Duration) {
        let name = encryption::key_object_path(&catalog::cluster_folder(self.cluster_id));
        let text = format!(
            "the key object {name} was missing, {outcome}. Check the lifecycle rules of {}",
            self.place.display_name()
        );
        tracing::warn!("{text}");
        work.alarms.lock().key_event = Some((text, self.clock.monotonic() + alarm));
    }

    /// Records the result of one attempt. `None` means success.
    fn record_attempt(&self, streak: &mut FailureStreak, error: Option<&BackupError>) {
        if error.is_some() {
            self.metrics.backup_failures.inc();
        }
        streak.record_attempt(error, self.clock.monotonic());
    }

    /// Periodically reports the backup's lag and its current alarm.
    async fn report_lag_and_alarm(&self, work: &TermState) {
        let (mut ticks, timeout) = (tokio::time::interval(REPORT_INTERVAL), self.place.timeout_error());
        loop {
            ticks.tick().await;
            let (now, troubles) = (self.clock.monotonic(), work.alarms.lock());
            self.metrics.backup_lag.set(troubles.backup_lag(now).as_secs_f64());
            (self.told)(troubles.most_urgent_alarm(now, &timeout));
        }
    }

    /// Returns the backup's images and its last segment. Retries until the store responds.
    async fn fetch_end_of_backup(&self, work: &TermState) -> Catalog {
        work.alarms.lock().behind_since = Some(self.clock.monotonic());
        let mut pause = RETRY_MIN;
        loop {
            let applied = self.consensus.reads().watch_applied().borrow().applied.map_or(0, |at| at.index);
            let found = Catalog::fetch_images_and_last_segment(&self.place, &self.group_folder(), applied).await;
            self.record_attempt(&mut work.alarms.lock().log, found.as_ref().err());
            if let Ok(found) = found {
                let end = found.newest_index();
                work.shipped_index.store(end.unwrap_or(0), Ordering::Relaxed);
                if let Some(end) = end.filter(|end| *end > applied) {
                    // Nothing is sent until this member has applied that far. If that takes long, the alarm needs a
                    // cause.
                    let why = format!(
                        "it has entries up to {end}, beyond this member's log. If the data directory was restored \
                         from a copy, choose a new --backup-to"
                    );
                    work.alarms
                        .lock()
                        .log
                        .set_likely_cause(BackupError::store(self.place.display_name(), why), self.clock.monotonic());
                }
                return found;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    /// Reads the entries between the newest verified image and the end of the backup. An earlier leader shipped them,
    /// and may have stopped before it added the image that one of them needs. If this member no longer has them all, it
    /// assumes so.
    async fn find_restores_in_shipped_log(&self, work: &TermState, found: &Catalog) {
        let (Some(image), Some(end)) = (found.newest_verified_image(), found.newest_index()) else { return };
        if self.consensus.reads().watch_applied().wait_for(|applied| applied.covers(end)).await.is_err() {
            return;
        }
        let mut last = image.index;
        while last < end {
            let entries = self.consensus.storage().read_log(last + 1, SEGMENT_BYTES).await.ok().flatten();
            let entries = entries.unwrap_or_default();
            let Some(newest) = entries.last() else { return work.require_image_from(end) };
            work.record_restores(&entries);
            last = newest.index;
        }
    }

    async fn ship_log(&self, work: &TermState, mut next: u64) {
        let mut pause = RETRY_MIN;
        let mut applied = self.consensus.reads().watch_applied();
        loop {
            if applied.wait_for(|applied| applied.covers(next)).await.is_err() {
                return;
            }
            let begun = self.clock.monotonic();
            work.alarms.lock().behind_since.get_or_insert(begun);
            let bytes_max = if pause == RETRY_MIN { SEGMENT_BYTES } else { SEGMENT_BYTES_AFTER_FAILURE };
            let sent = tokio::time::timeout(SEND_TIMEOUT, self.ship_segment(work, next, bytes_max)).await;
            let sent = sent.unwrap_or_else(|_| Err(self.place.timeout_error()));
            self.record_attempt(&mut work.alarms.lock().log, sent.as_ref().err());
            match sent {
                Ok(ShipOutcome { last, has_more }) => {
                    let has_moved = last >= next;
                    next = last.saturating_add(1);
                    pause = RETRY_MIN;

                    // Entries that were applied meanwhile are no older than the start of this segment's upload.
                    let is_behind = applied.borrow().covers(next);
                    if has_moved || !is_behind {
                        work.alarms.lock().behind_since = is_behind.then_some(begun);
                    }
                    if !has_more {
                        let took = self.clock.monotonic().saturating_sub(begun);
                        tokio::time::sleep(SEGMENT_INTERVAL.saturating_sub(took)).await;
                    }
                }
                Err(_) => {
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(RETRY_MAX);
                }
            }
        }
    }

    /// Sends one segment of entries, starting at `next`.
    async fn ship_segment(&self, work: &TermState, next: u64, bytes_max: usize) -> Result<ShipOutcome, BackupError> {
        let progress = self.measure_default_namespace_progress();
        let applied = progress.applied.map_or(0, |at| at.index);
        let Some(mut entries) = self.consensus.storage().read_log(next, bytes_max).await? else {
            // The log was purged before it could be sent, or another cluster with the same id wrote to this place.
            let first = self.consensus.storage().first_log_index();
            tracing::warn!(next, first, "the backup's log has a gap; requesting a new full image");
            work.request_image();
            return Ok(ShipOutcome { last: first.saturating_sub(1), has_more: true });
        };
        // The revision is only known for index `applied`, so stop there.
        entries.retain(|entry| entry.index <= applied);
        let Some(last) = entries.last().map(|last| last.index) else {
            return Ok(ShipOutcome { last: next.saturating_sub(1), has_more: false });
        };
        work.record_restores(&entries);
        let at_ms = log_time(&entries)?.unwrap_or(progress.now_ms);
        let segment = Segment { first: next, last, term: work.term, at_ms, bytes: 0, is_sealed: false };
        let content = SegmentContent { entries, revision: (last == applied).then_some(progress.revision) };
        self.upload_segment(self.get_or_load_keys(work).await?, &segment, &content).await?;
        work.shipped_index.store(last, Ordering::Relaxed);
        Ok(ShipOutcome { last, has_more: applied > last })
    }

    /// Returns the progress of `default`. Its position and revision always match, even while it applies a long command.
    fn measure_default_namespace_progress(&self) -> Progress {
        let view = self.consensus.reader().view();
        Progress { applied: view.applied(), revision: view.revision(), now_ms: view.now_ms() }
    }

    async fn upload_segment(
        &self,
        seal: &Seal,
        segment: &Segment,
        content: &SegmentContent,
    ) -> Result<(), BackupError> {
        let name = self.full_object_name(&segment.object_name(), seal.is_encryption_enabled());
        let is_long = content.entries.iter().map(|entry| entry.bytes.len()).sum::<usize>() > SLOW_ENCODING_BYTES;
        let bytes = block_in_place_if(is_long, || seal.encrypt(content.encode()))?;
        let Some(existing) = self.place.put_if_absent(&name, bytes).await? else { return Ok(()) };
        // Compare the decrypted entries, because two encryptions of the same data differ.
        if block_in_place_if(is_long, || rebuild::decrypt_and_decode_segment(seal, &name, existing))?.entries
            != content.entries
        {
            return Err(BackupError::damaged(
                &name,
                "its entries differ from this member's log. Check whether a copy of this cluster writes there",
            ));
        }
        Ok(())
    }
}
