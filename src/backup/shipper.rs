//! The leader's backup work: it ships the log as it is applied, adds images periodically, and deletes objects that are
//! no longer needed.
//!
//! A new leader continues where the last one stopped, going by the object names. A new image starts a new chain
//! wherever the log has a gap: either it was purged here while the store was unreachable, or a restore replaced the
//! state.

mod alarm;
mod images;
mod tidy;

use self::alarm::{Streak, Troubles};
use super::catalog::{self, Segment};
use super::error::BackupError;
use super::place::Place;
use super::rebuild;
use super::seal::{self, Seal};
use super::segment::Content;
use crate::env::{Clock, TaskSet, unhurried};
use crate::raft::{Consensus, Progress, is_restore, log_time};
use crate::storage::snapshot::SnapshotStore;
use crate::telemetry::Metrics;
use parking_lot::Mutex;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, OnceCell};

/// The interval between segments while there is no backlog, so that a busy cluster does not write thousands of small
/// ones.
const GATHER: Duration = Duration::from_millis(400);
const SEGMENT_BYTES: usize = 4 << 20;
/// The segment size after a failure, in case the link is slow.
const SEGMENT_BYTES_CAREFUL: usize = 256 << 10;
/// Encoding a segment larger than this takes milliseconds.
const LONG_BYTES: usize = 256 << 10;
/// How long sending a segment may take before it is retried.
const SENT: Duration = Duration::from_secs(20);
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(2);
const MEASURE: Duration = Duration::from_millis(500);
const KEY_CHECK: Duration = Duration::from_secs(10);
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
pub type Told = Arc<dyn Fn(Option<String>) + Send + Sync>;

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
    pub told: Told,
}

impl fmt::Debug for Shipper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shipper").field("place", &self.place).finish_non_exhaustive()
    }
}

/// The state that the backup tasks of one leadership term share.
#[derive(Default)]
struct Term {
    term: u64,
    seal: OnceCell<Seal>,
    troubles: Mutex<Troubles>,
    /// The index of the newest entry that is known to be in the backup.
    shipped: AtomicU64,
    has_logged_retention: AtomicBool,
    wants_image: AtomicBool,
    look: Notify,
}

impl Term {
    fn want_image(&self) {
        self.wants_image.store(true, Ordering::Relaxed);
        self.look.notify_one();
    }
}

struct Shipped {
    /// The last index that no longer needs to be sent.
    last: u64,
    has_more: bool,
}

impl Shipper {
    /// Ships backups whenever this member leads, until it stops.
    pub async fn run(self) {
        let mut leading = self.consensus.leader().watch_term();
        loop {
            let Ok(Some(term)) = leading.wait_for(Option::is_some).await.map(|term| *term) else { return };
            let work = Term { term, ..Term::default() };
            let leads = async { drop(leading.wait_for(|now| *now != Some(term)).await) };
            let ships = async {
                let next = self.find_next(&work).await;
                tokio::join!(self.ship_log(&work, next), Box::pin(self.keep_images(&work)), self.watch_key(&work))
            };
            let works = Box::pin(async { tokio::join!(ships, self.measure(&work)) });
            tokio::select! {
                () = leads => {}
                _ = works => {}
            }
            self.metrics.backup_lag.set(0.0);
            (self.told)(None);
        }
    }

    fn group(&self) -> String {
        catalog::group(&catalog::cluster(self.cluster_id))
    }

    fn name_object(&self, bare: &str, is_sealed: bool) -> String {
        catalog::stored_name(format!("{}/{bare}", self.group()), is_sealed)
    }

    async fn seal<'a>(&self, work: &'a Term) -> Result<&'a Seal, BackupError> {
        work.seal.get_or_try_init(|| self.open_seal(work)).await
    }

    async fn open_seal(&self, work: &Term) -> Result<Seal, BackupError> {
        let seal = Seal::open(self.key_file.as_deref(), &self.place, &catalog::cluster(self.cluster_id), true).await?;
        if let Some(weakness) = &seal.weakness {
            tracing::warn!("{weakness}");
            work.troubles.lock().weak_key = Some(weakness.clone());
        }
        if seal.replaces_lost_key {
            let outcome = "so the passphrase does not open the earlier backups. They begin again with a new key";
            self.report_missing_key(work, outcome, KEY_LOST_ALARM);
        }
        Ok(seal)
    }

    /// Restores the key object if it goes missing.
    async fn watch_key(&self, work: &Term) {
        let name = seal::name_key_object(&catalog::cluster(self.cluster_id));
        loop {
            tokio::time::sleep(KEY_CHECK).await;
            let Some(seal) = work.seal.get() else { continue };
            let was_missing = seal.ensure_key_object(&self.place, &name).await;
            self.note(&mut work.troubles.lock().key, was_missing.as_ref().err());
            if matches!(was_missing, Ok(true)) {
                self.report_missing_key(work, "and has been written again", KEY_RESTORED_ALARM);
                // Whatever deleted it may have deleted other objects too, so check the images now.
                work.look.notify_one();
            }
        }
    }

    fn report_missing_key(&self, work: &Term, outcome: &str, alarm: Duration) {
        let name = seal::name_key_object(&catalog::cluster(self.cluster_id));
        let text = format!(
            "the key object {name} was missing, {outcome}. Check the lifecycle rules of {}",
            self.place.shown()
        );
        tracing::warn!("{text}");
        work.troubles.lock().key_event = Some((text, self.clock.monotonic() + alarm));
    }

    /// Records the result of one attempt. `None` means success.
    fn note(&self, streak: &mut Streak, error: Option<&BackupError>) {
        if error.is_some() {
            self.metrics.backup_failures.inc();
        }
        streak.note(error, self.clock.monotonic());
    }

    /// Periodically reports the backup's lag and its current alarm.
    async fn measure(&self, work: &Term) {
        let (mut ticks, timeout) = (tokio::time::interval(MEASURE), self.place.timed_out());
        loop {
            ticks.tick().await;
            let (now, troubles) = (self.clock.monotonic(), work.troubles.lock());
            self.metrics.backup_lag.set(troubles.measure_lag(now).as_secs_f64());
            (self.told)(troubles.find_alarm(now, &timeout));
        }
    }

    /// Returns the index of the first entry to send. Retries until the store responds.
    async fn find_next(&self, work: &Term) -> u64 {
        work.troubles.lock().behind_since = Some(self.clock.monotonic());
        let mut pause = RETRY_MIN;
        loop {
            let applied = self.consensus.reads().watch_applied().borrow().applied.map_or(0, |at| at.index);
            let end = catalog::find_end(&self.place, &self.group(), applied).await;
            self.note(&mut work.troubles.lock().log, end.as_ref().err());
            if let Ok(end) = end {
                work.shipped.store(end.unwrap_or(0), Ordering::Relaxed);
                if let Some(end) = end.filter(|end| *end > applied) {
                    // Nothing is sent until this member has applied that far. If that takes long, the alarm needs a
                    // cause.
                    let why = format!(
                        "it has entries up to {end}, beyond this member's log. If the data was put back from a copy, choose a new --backup-to"
                    );
                    work.troubles
                        .lock()
                        .log
                        .set_likely_cause(BackupError::store(self.place.shown(), why), self.clock.monotonic());
                }
                return end.map_or_else(|| self.consensus.storage().first_log_index(), |end| end.saturating_add(1));
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
    }

    async fn ship_log(&self, work: &Term, mut next: u64) {
        let mut pause = RETRY_MIN;
        let mut applied = self.consensus.reads().watch_applied();
        loop {
            if applied.wait_for(|applied| applied.covers(next)).await.is_err() {
                return;
            }
            let begun = self.clock.monotonic();
            work.troubles.lock().behind_since.get_or_insert(begun);
            let bytes_max = if pause == RETRY_MIN { SEGMENT_BYTES } else { SEGMENT_BYTES_CAREFUL };
            let sent = tokio::time::timeout(SENT, self.ship(work, next, bytes_max)).await;
            let sent = sent.unwrap_or_else(|_| Err(self.place.timed_out()));
            self.note(&mut work.troubles.lock().log, sent.as_ref().err());
            match sent {
                Ok(Shipped { last, has_more }) => {
                    let has_moved = last >= next;
                    next = last.saturating_add(1);
                    pause = RETRY_MIN;

                    // Entries that were applied meanwhile are no older than the start of this segment's upload.
                    let is_behind = applied.borrow().covers(next);
                    if has_moved || !is_behind {
                        work.troubles.lock().behind_since = is_behind.then_some(begun);
                    }
                    if !has_more {
                        let took = self.clock.monotonic().saturating_sub(begun);
                        tokio::time::sleep(GATHER.saturating_sub(took)).await;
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
    async fn ship(&self, work: &Term, next: u64, bytes_max: usize) -> Result<Shipped, BackupError> {
        let progress = self.measure_progress();
        let applied = progress.applied.map_or(0, |at| at.index);
        let Some(mut entries) = self.consensus.storage().read_log(next, bytes_max).await? else {
            // The log was purged before it could be sent, or another cluster with the same id wrote to this place.
            let first = self.consensus.storage().first_log_index();
            tracing::warn!(next, first, "the backup's log has a gap; requesting a new full image");
            work.want_image();
            return Ok(Shipped { last: first.saturating_sub(1), has_more: true });
        };
        // The revision is only known for index `applied`, so stop there.
        entries.retain(|entry| entry.index <= applied);
        let Some(last) = entries.last().map(|last| last.index) else {
            return Ok(Shipped { last: next.saturating_sub(1), has_more: false });
        };
        if entries.iter().any(|entry| is_restore(&entry.bytes)) {
            work.want_image();
        }
        let at_ms = log_time(&entries)?.unwrap_or(progress.now_ms);
        let segment = Segment { first: next, last, term: work.term, at_ms, bytes: 0, is_sealed: false };
        let content = Content { entries, revision: (last == applied).then_some(progress.revision) };
        self.put_segment(self.seal(work).await?, &segment, &content).await?;
        work.shipped.store(last, Ordering::Relaxed);
        Ok(Shipped { last, has_more: applied > last })
    }

    /// Returns the progress of `default`. Its position and revision always match, even while it applies a long command.
    fn measure_progress(&self) -> Progress {
        let view = self.consensus.reader().view();
        Progress { applied: view.applied(), revision: view.revision(), now_ms: view.now_ms() }
    }

    async fn put_segment(&self, seal: &Seal, segment: &Segment, content: &Content) -> Result<(), BackupError> {
        let name = self.name_object(&segment.name(), seal.is_on());
        let is_long = content.entries.iter().map(|entry| entry.bytes.len()).sum::<usize>() > LONG_BYTES;
        let bytes = unhurried(is_long, || seal.close(content.encode()))?;
        let Some(existing) = self.place.put(&name, bytes).await? else { return Ok(()) };
        // Compare the decrypted entries, because two encryptions of the same data differ.
        if unhurried(is_long, || rebuild::open_segment(seal, &name, existing))?.entries != content.entries {
            return Err(BackupError::damaged(
                &name,
                "it holds other entries than this member's log. Does a copy of this cluster write there?",
            ));
        }
        Ok(())
    }
}
