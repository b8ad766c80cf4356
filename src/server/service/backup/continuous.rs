//! Shows the continuous backups, and tries a restore from them as a dry run.
//!
//! Every member reads the backup location itself, through the `BackupReader` that `node` provides. Only the alarms come
//! from other members. Invariants: a dry run changes nothing, and a member runs at most one. It must not know how backups
//! are stored.

use super::idle_groups::GroupProgress;
use crate::questions::Question;
use crate::{Answer, Context, ContinuousBackup, Point, ReadOptions};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::fmt::Debug;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_machine::View;
use tenure_model::backup_periods::{IdleNotices, Restorable, TimelineCoverage};
use tenure_model::backup_policy::ListedEnd;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::{Failure, KeyRange, NamespaceId, Rejection, Revision, Why, to_millis};
use tokio::sync::{Mutex, Semaphore, oneshot, watch};
use tokio_util::sync::CancellationToken;

/// How long a listing is reused, so that the number of clients does not affect the requests to a bucket.
const LISTING_TTL: Duration = Duration::from_secs(5);
/// How long a request waits for a listing. The listing goes on after that, and a later request gets it.
const LISTING_TIMEOUT: Duration = Duration::from_secs(4);
const ALARM_TIMEOUT: Duration = Duration::from_secs(2);
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(120);
/// The most image and log bytes that are rebuilt beside the live store. The log after an image grows to 64 MiB before
/// the next image is due, so this always covers a store whose image is no larger than that.
const REBUILD_BYTES_MAX: u64 = 128 << 20;
/// A rebuild may read this fraction of the free disk space. It keeps an encrypted image twice, and writes history.
const FREE_SPACE_DIVISOR: u64 = 4;

/// Access to the backup location.
pub trait BackupReader: Debug + Send + Sync {
    fn settings(&self) -> &BackupSettings;

    /// Returns a name for this member's key that does not reveal it, once the key file can be read.
    fn key_id(&self) -> Option<String>;

    /// Removes credentials from a message that may name the location.
    fn redact(&self, message: &str) -> String;

    /// Lists a timeline of the backups. `now` is the monotonic time.
    fn list(&self, timeline: u32, now: Duration) -> BoxFuture<'_, Result<BackupListing, String>>;

    /// Blocks until the dry run is done or cancelled, and its files are removed.
    fn run_dry_run(&self, job: &RestoreDryRunJob) -> Result<RestoreDryRun, RestoreDryRunError>;
}

/// What `tenure restore` needs to find this member's backups. It holds no credentials.
#[derive(Debug)]
pub struct BackupSettings {
    pub location: String,
    /// The path of the key file, if backups are encrypted.
    pub key_file: Option<String>,
    /// The settings for images and retention that are not at their defaults, with their values.
    pub retention_flags: Vec<(&'static str, String)>,
}

#[derive(Debug, Clone)]
pub struct BackupImage {
    pub at_ms: u64,
    pub bytes: u64,
    pub is_verified: bool,
}

#[derive(Debug, Clone, Default)]
pub struct BackupListing {
    /// The newest images, newest first.
    pub images: Vec<BackupImage>,
    pub coverage: TimelineCoverage,
    /// The version of the table of groups that the backups last recorded, and the time of that.
    pub layout_time: Option<(u64, u64)>,
}

#[derive(Debug)]
pub struct BackupStatus {
    pub images: Vec<BackupImage>,
    pub restorable: Restorable,
    /// The leader's alarm, or another member's, or else why the location could not be listed.
    pub warning: Option<String>,
}

#[derive(Debug)]
pub struct RestoreDryRunJob {
    /// The moment to rebuild. `None` selects the newest state.
    pub at_ms: Option<u64>,
    pub range: KeyRange,
    /// `None` for `default`.
    pub namespace: Option<Arc<str>>,
    pub namespace_id: NamespaceId,
    /// The namespace's group. `applied` is an index of its log.
    pub group: GroupId,
    pub timeline: u32,
    /// The namespace's current keys.
    pub current: View,
    pub applied: u64,
    pub now_ms: u64,
    pub bytes_max: u64,
    pub cancelled: CancellationToken,
}

/// What a restore of keys would change.
#[derive(Debug, Default)]
pub struct RestoreDryRun {
    /// The time with which a real restore gets the same state.
    pub target_ms: u64,
    /// The time of the last entry in the rebuilt state.
    pub at_ms: u64,
    pub revision: Revision,
    pub written: u64,
    pub deleted: u64,
    pub unchanged: u64,
    pub skipped_leased: u64,
    pub skipped_secrets: u64,
    /// The first changes, in key order.
    pub changes: Vec<RestoredKey>,
    pub has_more: bool,
}

#[derive(Debug)]
pub struct RestoredKey {
    pub key: Bytes,
    /// `None` if the key would be deleted.
    pub restored: Option<Bytes>,
    /// `None` if the key does not exist now.
    pub current: Option<Bytes>,
    pub is_truncated: bool,
    /// It may be secret only in the backup.
    pub is_secret: bool,
}

#[derive(Debug)]
pub enum RestoreDryRunError {
    /// This member has no backup location.
    NotSetUp,
    NoImage,
    /// Another dry run is running on this member.
    Busy,
    /// The backups do not cover the moment.
    NotCovered(String),
    /// The backup location or the scratch directory failed.
    Unreachable(String),
    /// This member cannot rebuild the state: it is too large, damaged, or encrypted with another key.
    CannotRebuild(String),
    Failed(Failure),
}

impl From<Failure> for RestoreDryRunError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

#[derive(Debug)]
struct CachedListing {
    expires: Duration,
    timeline: u32,
    outcome: Result<BackupListing, String>,
}

#[derive(Debug)]
pub(crate) struct ContinuousBackupState {
    reader: OnceLock<Arc<dyn BackupReader>>,
    /// The lock is held during a listing, so that concurrent requests share it.
    listing: Arc<Mutex<Option<CachedListing>>>,
    dry_run_permit: Arc<Semaphore>,
    /// The latest time at which the backup of a group that this member has led began anew.
    pub(super) chain_start_ms: AtomicU64,
    pub(super) idle_notices: watch::Sender<IdleNotices>,
    /// What this member last found in its location, and the monotonic time at which that was recorded.
    pub(super) listed_end: parking_lot::Mutex<Option<(ListedEnd, Duration)>>,
}

impl Default for ContinuousBackupState {
    fn default() -> Self {
        Self {
            reader: OnceLock::new(),
            listing: Arc::default(),
            dry_run_permit: Arc::new(Semaphore::new(1)),
            chain_start_ms: AtomicU64::new(0),
            idle_notices: watch::Sender::default(),
            listed_end: parking_lot::Mutex::default(),
        }
    }
}

impl<'a> ContinuousBackup<'a> {
    /// Only the first call counts.
    pub fn set_reader(self, reader: Arc<dyn BackupReader>) {
        self.state.reader.get_or_init(|| reader);
    }

    /// Returns `None` if this member has no backup location.
    pub fn settings(self) -> Option<&'a BackupSettings> {
        self.state.reader.get().map(|reader| reader.settings())
    }

    pub(super) fn key_id(self) -> Option<String> {
        self.state.reader.get()?.key_id()
    }

    /// Returns `None` if this member has no backup location. `others` is what the other members report: an alarm, and the
    /// progress of the groups that they lead.
    pub(super) async fn read_status(
        self,
        others: impl Future<Output = (Option<String>, Vec<GroupProgress>)>,
    ) -> Option<BackupStatus> {
        let reader = self.state.reader.get()?;
        // Whatever was written by this time is in the progress that is read after it.
        let now_ms = self.core.parts().clock.wall_ms();
        let ask_leader = Question::BackupAlarm.ask_leader::<Option<String>>(self.core, ALARM_TIMEOUT);
        let (listed, alarm, (other_alarm, progress)) = tokio::join!(self.list_cached(reader), ask_leader, others);
        // The listing is still useful without a leader, or with one that is too old to know the question.
        let has_leader = alarm.is_ok();
        let warning = alarm.ok().flatten().or(other_alarm).or_else(|| listed.as_ref().err().cloned());
        // The cluster may have left the listed timeline meanwhile.
        let (view, listed) = (self.core.view(), listed.ok());
        let listed = listed.filter(|listed| listed.coverage.timeline == view.group_table().backup_timeline());
        let BackupListing { images, mut coverage, layout_time } = listed.unwrap_or_default();
        let others = progress.iter().filter(|of| of.group != GROUP_0).map(|of| (of.group, of.applied));
        for (group, applied) in others.chain(has_leader.then(|| (GROUP_0, self.applied_index()))) {
            coverage.groups.get_mut(&group).into_iter().for_each(|of| of.extend_if_current(applied, now_ms));
        }
        let (table, mut layout) = (view.group_table(), view.describe_layout());
        if let Some((_, at_ms)) = layout_time.filter(|(version, _)| *version == table.last_version) {
            layout.at_ms = at_ms;
        }
        let restorable = Restorable { timeline: table.backup_timeline(), ..coverage.find_restorable(&layout) };
        Some(BackupStatus { images, restorable, warning: warning.map(|text| reader.redact(&text)) })
    }

    async fn list_cached(self, reader: &Arc<dyn BackupReader>) -> Result<BackupListing, String> {
        let (parts, timeline) = (self.core.parts(), self.core.group_table().backup_timeline());
        let list = async {
            let mut cached = Arc::clone(&self.state.listing).lock_owned().await;
            let is_fresh =
                |known: &&CachedListing| parts.clock.monotonic() < known.expires && known.timeline == timeline;
            if let Some(fresh) = cached.as_ref().filter(is_fresh) {
                return Some(fresh.outcome.clone());
            }
            let (reader, clock, (done, listed)) = (Arc::clone(reader), Arc::clone(&parts.clock), oneshot::channel());
            parts.tasks.spawn_until_stop("backup listing", async move {
                let outcome = reader.list(timeline, clock.monotonic()).await;
                *cached = Some(CachedListing {
                    expires: clock.monotonic() + LISTING_TTL,
                    timeline,
                    outcome: outcome.clone(),
                });
                drop(done.send(outcome));
            });
            listed.await.ok()
        };
        let listed = tokio::time::timeout(LISTING_TIMEOUT, list).await.ok().flatten();
        listed.unwrap_or_else(|| {
            Err(format!("the backups cannot be listed: {} is slow to respond", reader.settings().location))
        })
    }

    fn applied_index(self) -> u64 {
        self.core.parts().consensus.reads().watch_applied().borrow().applied.map_or(0, |at| at.index)
    }

    /// Converts a time or an age to milliseconds since 1970.
    ///
    /// # Errors
    /// If the point is a revision, because backups are searched by time.
    pub fn resolve_time(self, point: Point) -> Result<u64, Rejection> {
        match point {
            Point::At(at_ms) => Ok(at_ms),
            Point::Ago(ago) => Ok(self.core.parts().clock.wall_ms().saturating_sub(to_millis(ago))),
            Point::Revision(_) => {
                Err(Rejection::invalid("at", "give a time like 2026-12-17T09:00Z, or a duration before now, like 2h"))
            }
        }
    }

    /// Rebuilds a moment from the backups, and compares its keys in `range` with the current ones. The caller must have
    /// been admitted to take backups, which reveal every key. Dropping the future cancels the work.
    pub async fn dry_run_restore(
        self,
        context: &Context,
        at_ms: Option<u64>,
        range: KeyRange,
    ) -> Result<Answer<RestoreDryRun>, RestoreDryRunError> {
        let reader = Arc::clone(self.state.reader.get().ok_or(RestoreDryRunError::NotSetUp)?);
        self.service.disk().ensure_local_space().map_err(Failure::from)?;
        let (header, current) = self.core.read_view(context, ReadOptions::default()).await?;
        let permit = Arc::clone(&self.state.dry_run_permit).try_acquire_owned();
        let permit = permit.map_err(|_| RestoreDryRunError::Busy)?;
        context.audit_read(&range);
        let free_bytes = self.service.disk().space().map_or(u64::MAX, |space| space.free);
        let stopping = self.core.shutdown_token();
        let job = RestoreDryRunJob {
            at_ms,
            range,
            namespace: self.service.namespace().cloned(),
            namespace_id: self.core.namespace.id,
            group: self.core.group_id(),
            timeline: self.core.group_table().backup_timeline(),
            current,
            now_ms: self.core.parts().clock.wall_ms(),
            applied: self.applied_index(),
            bytes_max: REBUILD_BYTES_MAX.min(free_bytes / FREE_SPACE_DIVISOR),
            cancelled: stopping.child_token(),
        };
        let _cancel_on_drop = job.cancelled.clone().drop_guard();
        let work = self.core.parts().tasks.run_low_priority("dry run", move || {
            // The thread outlives a cancelled request, and the next dry run must wait for its files to be gone.
            let _permit = permit;
            reader.run_dry_run(&job)
        });
        match stopping.run_until_cancelled(tokio::time::timeout(DRY_RUN_TIMEOUT, work)).await {
            Some(Ok(Some(outcome))) => Ok(Answer::new(header, outcome?)),
            Some(Ok(None)) => Err(RestoreDryRunError::CannotRebuild("the dry run failed unexpectedly".to_owned())),
            Some(Err(_)) => {
                let why = format!("the dry run did not finish within {} s", DRY_RUN_TIMEOUT.as_secs());
                Err(RestoreDryRunError::CannotRebuild(why))
            }
            None => Err(Failure::not_proposed(Why::ShuttingDown).into()),
        }
    }
}
