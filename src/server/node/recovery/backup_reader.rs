//! Gives `service` access to the backup location: it lists the backups, and rebuilds a moment for a dry run.
//!
//! Invariant: nothing here writes to the location. It must not know requests or rights.

use super::backup_diff::compare_keys;
use crate::config::KEYS;
use crate::config::settings::Settings;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_backup::rebuild::RestoreRequest;
use tenure_backup::survey::Survey;
use tenure_backup::timeline::{Timeline, TimelineChoice};
use tenure_backup::{
    BackupError, Catalog, Image, OccurrenceChoice, Place, Rebuilt, rebuild_groups, remove_scratch_dir,
    uncovered_time_error,
};
use tenure_env::{TaskSet, format_timestamp};
use tenure_machine::Machines;
use tenure_model::group::GROUP_0;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Failure, Why};
use tenure_service::backup::continuous::{
    BackupImage, BackupListing, BackupReader, BackupSettings, RestoreDryRun, RestoreDryRunError, RestoreDryRunJob,
};

/// Subdirectory of the data directory for a dry run's files.
pub(crate) const SCRATCH_DIR: &str = "backup-dry-run";
const RETENTION_SETTINGS: [&str; 3] = ["backup-keep", "backup-images", "backup-every"];
const IMAGES_SHOWN_MAX: usize = 20;
/// How often the whole log is listed. In between, only the log since each newest image is.
const FULL_LISTING_INTERVAL: Duration = Duration::from_secs(60);
/// How far after the end of the backups a moment may be. The newest writes are always on their way, and clocks differ.
const END_TOLERANCE_MS: u64 = 10_000;

#[derive(Debug)]
pub(crate) struct LocationReader {
    place: Place,
    key_file: Option<PathBuf>,
    key_id: OnceLock<String>,
    cluster_id: u64,
    scratch: PathBuf,
    settings: BackupSettings,
    /// The last survey, and when its last full listing was.
    survey: Mutex<Option<(Arc<Survey>, Duration)>>,
}

/// Returns the settings for images and retention that are not at their defaults, with their values.
pub(crate) fn list_retention_flags(config: &Settings) -> Vec<(&'static str, String)> {
    let retention = KEYS.iter().filter(|key| RETENTION_SETTINGS.contains(&key.name));
    let changed = retention.filter(|key| config.setting_text(key.name) != key.default);
    changed.map(|key| (key.name, config.setting_text(key.name).to_owned())).collect()
}

/// Removes a scratch directory when dropped.
struct ScratchGuard<'a>(&'a Path);

impl Drop for ScratchGuard<'_> {
    fn drop(&mut self) {
        if let Err(error) = remove_scratch_dir(self.0) {
            tracing::warn!(%error, dir = %self.0.display(), "failed to remove the files of a dry run");
        }
    }
}

impl LocationReader {
    /// Also removes the files that a crash during a dry run left behind.
    pub(crate) fn new(
        place: Place,
        key_file: Option<PathBuf>,
        retention_flags: Vec<(&'static str, String)>,
        cluster_id: u64,
        data_dir: &Path,
    ) -> Self {
        let scratch = data_dir.join(SCRATCH_DIR);
        drop(ScratchGuard(&scratch));
        let shown_key_file = key_file
            .as_ref()
            .map(|file| std::path::absolute(file).unwrap_or_else(|_| file.clone()).display().to_string());
        let settings = BackupSettings { location: place.public_name(), key_file: shown_key_file, retention_flags };
        Self { place, key_file, key_id: OnceLock::new(), cluster_id, scratch, settings, survey: Mutex::new(None) }
    }

    fn to_dry_run_error(&self, error: &BackupError) -> RestoreDryRunError {
        let why = self.place.redact(&error.to_string());
        match error {
            BackupError::Store { .. } | BackupError::Gone(_) => RestoreDryRunError::Unreachable(why),
            BackupError::Wanted(_) | BackupError::Damaged { .. } | BackupError::Fault(_) => {
                RestoreDryRunError::CannotRebuild(why)
            }
        }
    }

    async fn update_survey(&self, timeline: Timeline, now: Duration) -> Result<Arc<Survey>, BackupError> {
        let known = self.survey.lock().clone();
        let (survey, listed_at) = match known {
            Some((known, at)) if known.timeline == timeline && now < at + FULL_LISTING_INTERVAL => {
                (Arc::new(known.refresh(&self.place).await?), at)
            }
            _ => (Arc::new(Survey::fetch(&self.place, timeline).await?), now),
        };
        *self.survey.lock() = Some((Arc::clone(&survey), listed_at));
        Ok(survey)
    }

    /// Returns the time that was asked of the backup, and the state at that time.
    async fn rebuild_moment(&self, job: &RestoreDryRunJob) -> Result<(u64, Rebuilt), RestoreDryRunError> {
        let failed = |error: BackupError| self.to_dry_run_error(&error);
        // Connections end with this runtime, so they must not get into the pool that the shipper uses.
        let place = Place::open(self.place.display_name()).map_err(failed)?;
        let timeline = Timeline { cluster: self.cluster_id, number: job.timeline };
        let catalog = Catalog::fetch(&place, &timeline.group_folder(job.group)).await.map_err(failed)?;
        let mut at_ms = choose_time(&catalog, job)?;
        if job.group != GROUP_0 {
            // Group 0 is rebuilt too, and its backups may begin after this group's last write.
            at_ms = job.at_ms.unwrap_or(job.now_ms);
            let catalog = Catalog::fetch(&place, &timeline.group_folder(GROUP_0)).await.map_err(failed)?;
            ensure_small_enough(&catalog, find_image(&catalog, Some(at_ms))?, at_ms, job)?;
        }
        std::fs::create_dir_all(&self.scratch)
            .map_err(|error| RestoreDryRunError::Unreachable(format!("{}: {error}", self.scratch.display())))?;
        let only = job.namespace.as_deref().or(Some(DEFAULT_NAME));
        // The time of the newest write stands for a later one, even if the clock has shown it before.
        let is_clear = |wanted_ms| wanted_ms > at_ms && catalog.list_occurrences(wanted_ms, job.now_ms).len() == 1;
        let (at_ms, occurrence) = match job.at_ms {
            Some(wanted_ms) if !is_clear(wanted_ms) => (wanted_ms, OccurrenceChoice::Obvious),
            _ => (at_ms, OccurrenceChoice::Last),
        };
        let request = RestoreRequest {
            cluster: Some(self.cluster_id),
            at_ms: Some(at_ms),
            occurrence,
            now_ms: job.now_ms,
            timeline: TimelineChoice::Exactly(job.timeline),
            ..RestoreRequest::new(place, self.key_file.clone())
        };
        let (rebuilt, _) = rebuild_groups(&request, only, &self.scratch, &TaskSet::new()).await.map_err(failed)?;
        Ok((at_ms, rebuilt))
    }
}

impl BackupReader for LocationReader {
    fn settings(&self) -> &BackupSettings {
        &self.settings
    }

    fn key_id(&self) -> Option<String> {
        if let Some(known) = self.key_id.get() {
            return Some(known.clone());
        }
        let read = tenure_backup::read_key_id(self.key_file.as_deref()?)?;
        Some(self.key_id.get_or_init(|| read).clone())
    }

    fn redact(&self, message: &str) -> String {
        self.place.redact(message)
    }

    fn list(&self, timeline: u32, now: Duration) -> BoxFuture<'_, Result<BackupListing, String>> {
        Box::pin(async move {
            let survey = self.update_survey(Timeline { cluster: self.cluster_id, number: timeline }, now).await;
            let survey = survey.map_err(|error| format!("the backups cannot be listed: {error}"))?;
            let images = survey.group_0.images.iter().rev().filter_map(|image| {
                let at_ms = survey.group_0.first_restorable_ms(image)?;
                Some(BackupImage { at_ms, bytes: image.bytes, is_verified: image.is_proved })
            });
            let images = images.take(IMAGES_SHOWN_MAX).collect();
            Ok(BackupListing { images, coverage: survey.find_coverage(), layout_time: survey.find_layout_time() })
        })
    }

    fn run_dry_run(&self, job: &RestoreDryRunJob) -> Result<RestoreDryRun, RestoreDryRunError> {
        let _scratch = ScratchGuard(&self.scratch);
        // The threads of a runtime of its own inherit this thread's low priority. Dropping it waits for them, so nothing
        // writes to the scratch directory after a cancellation.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| RestoreDryRunError::CannotRebuild(error.to_string()))?;
        let outcome = runtime.block_on(job.cancelled.run_until_cancelled(self.rebuild_moment(job)));
        drop(runtime);
        let (target_ms, rebuilt) = outcome.ok_or(Failure::not_proposed(Why::ShuttingDown))??;
        let machines = select_namespace(rebuilt.machines, job)?;
        let backup = machines.reader().view();
        let settled = job.current.find_revisions_at(job.now_ms.saturating_sub(END_TOLERANCE_MS), job.now_ms);
        if job.at_ms.is_none() && settled.is_ok_and(|revisions| revisions.last() > Some(&backup.revision())) {
            return Err(RestoreDryRunError::NotCovered(format!(
                "this member's backups end at {}, but the namespace was written after that",
                format_timestamp(rebuilt.moment.at_ms)
            )));
        }
        let changes = compare_keys(&job.current, &backup, &job.range, &job.cancelled)?;
        Ok(RestoreDryRun { target_ms, at_ms: rebuilt.moment.at_ms, revision: backup.revision(), ..changes })
    }
}

/// Returns the time to rebuild, if the backups cover it and the state is small enough.
fn choose_time(catalog: &Catalog, job: &RestoreDryRunJob) -> Result<u64, RestoreDryRunError> {
    let mut coverage = catalog.find_coverage().ok_or(RestoreDryRunError::NoImage)?;
    let last_write_ms = coverage.periods.span().map_or(0, |span| span.to_ms);
    coverage.extend_if_current(job.applied, job.now_ms);
    let end_ms = coverage.periods.span().map_or(0, |span| span.to_ms);
    if job.at_ms.is_some_and(|at_ms| at_ms > end_ms.saturating_add(END_TOLERANCE_MS)) {
        return Err(RestoreDryRunError::NotCovered(format!("the backups end at {}", format_timestamp(end_ms))));
    }
    let wanted_ms = job.at_ms.map(|at_ms| at_ms.min(last_write_ms));
    let image = find_image(catalog, wanted_ms)?;
    let at_ms = wanted_ms.unwrap_or_else(|| catalog.last_restorable_entry(image).1);
    ensure_small_enough(catalog, image, at_ms, job).map(|()| at_ms)
}

fn find_image(catalog: &Catalog, at_ms: Option<u64>) -> Result<&Image, RestoreDryRunError> {
    let uncovered = || RestoreDryRunError::NotCovered(uncovered_time_error(catalog, at_ms).to_string());
    catalog.find_image_for_time(at_ms).ok_or_else(uncovered)
}

fn ensure_small_enough(
    catalog: &Catalog,
    image: &Image,
    at_ms: u64,
    job: &RestoreDryRunJob,
) -> Result<(), RestoreDryRunError> {
    let bytes = catalog.count_bytes_to_rebuild(image, at_ms);
    if bytes > job.bytes_max {
        return Err(RestoreDryRunError::CannotRebuild(format!(
            "the backup is too large to rebuild beside the live store: it has {} MiB, and the limit here is {} MiB",
            bytes.div_ceil(1 << 20),
            job.bytes_max >> 20
        )));
    }
    Ok(())
}

/// Returns the store of the job's namespace. The id must match as well as the name: `extract_namespace` alone could
/// return `default`, or an earlier namespace of that name, and the caller has no right to either.
fn select_namespace(machines: Machines, job: &RestoreDryRunJob) -> Result<Machines, RestoreDryRunError> {
    let Some(name) = &job.namespace else { return Ok(machines) };
    if machines.reader().view().find_namespace_id(name) != Some(job.namespace_id) {
        return Err(RestoreDryRunError::NotCovered(format!("the namespace {name} did not exist at that time")));
    }
    machines.extract_namespace(name).map_err(|rejection| RestoreDryRunError::CannotRebuild(rejection.to_string()))
}
