//! Gives `service` access to the backup location: it lists the backups, and rebuilds a moment for a dry run.
//!
//! Invariant: nothing here writes to the location. It must not know requests or rights.

use super::backup_diff::compare_keys;
use crate::backup::{
    BackupError, Catalog, Image, Place, RebuildRequest, Rebuilt, cluster_folder, group_folder, rebuild_groups,
    remove_scratch_dir, uncovered_time_error,
};
use crate::env::{TaskSet, format_timestamp};
use crate::machine::Machines;
use crate::model::group::{GROUP_0, GroupId};
use crate::model::namespace::DEFAULT_NAME;
use crate::model::{Failure, Why};
use crate::node::config::KEYS;
use crate::node::config::settings::Settings;
use crate::service::backup::continuous::{
    BackupCoverage, BackupImage, BackupListing, BackupReader, BackupSettings, RestoreDryRun, RestoreDryRunError,
    RestoreDryRunJob,
};
use futures_util::future::BoxFuture;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Subdirectory of the data directory for a dry run's files.
const SCRATCH_DIR: &str = "backup-dry-run";
const RETENTION_SETTINGS: [&str; 3] = ["backup-keep", "backup-images", "backup-every"];
const IMAGES_SHOWN_MAX: usize = 20;
const LIST_TIMEOUT: Duration = Duration::from_secs(4);
/// How far after the end of the backups a moment may be. The newest writes are always on their way, and clocks differ.
const END_TOLERANCE_MS: u64 = 10_000;

#[derive(Debug)]
pub(in crate::node) struct PlaceReader {
    place: Place,
    key_file: Option<PathBuf>,
    cluster_id: u64,
    scratch: PathBuf,
    settings: BackupSettings,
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

impl PlaceReader {
    /// Also removes the files that a crash during a dry run left behind.
    pub(in crate::node) fn new(place: Place, cluster_id: u64, config: &Settings) -> Self {
        let key_file = config.backup.as_ref().and_then(|backup| backup.key_file.clone());
        let scratch = config.data_dir.join(SCRATCH_DIR);
        drop(ScratchGuard(&scratch));
        let shown_key_file = key_file
            .as_ref()
            .map(|file| std::path::absolute(file).unwrap_or_else(|_| file.clone()).display().to_string());
        let retention = KEYS.iter().filter(|key| RETENTION_SETTINGS.contains(&key.name));
        let changed = retention.filter(|key| config.setting_text(key.name) != key.default);
        let retention_flags = changed.map(|key| (key.name, config.setting_text(key.name).to_owned())).collect();
        let settings = BackupSettings { location: place.public_name(), key_file: shown_key_file, retention_flags };
        Self { place, key_file, cluster_id, scratch, settings }
    }

    fn folder_of(&self, group: GroupId) -> String {
        group_folder(&cluster_folder(self.cluster_id), group)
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

    /// Fetches the images and the last segment. The whole log is listed only to date an image that has no successor
    /// yet, which is soon after the cluster was created.
    async fn fetch_overview(&self, applied: u64) -> Result<Catalog, BackupError> {
        let mut catalog =
            Catalog::fetch_images_and_last_segment(&self.place, &self.folder_of(GROUP_0), applied).await?;
        if catalog.images.last().is_some_and(|image| image.at_ms == 0) {
            return Catalog::fetch(&self.place, &self.folder_of(GROUP_0)).await.map(date_untimed_images);
        }
        catalog.images.retain(|image| image.at_ms > 0);
        Ok(catalog)
    }

    /// Returns the time that was asked of the backup, and the state at that time.
    async fn rebuild_moment(&self, job: &RestoreDryRunJob) -> Result<(u64, Rebuilt), RestoreDryRunError> {
        let failed = |error: BackupError| self.to_dry_run_error(&error);
        // Connections end with this runtime, so they must not get into the pool that the shipper uses.
        let place = Place::open(self.place.display_name()).map_err(failed)?;
        let catalog = Catalog::fetch(&place, &self.folder_of(job.group)).await.map_err(failed)?;
        let mut at_ms = choose_time(&date_untimed_images(catalog), job)?;
        if job.group != GROUP_0 {
            // Group 0 is rebuilt too, and its backups may begin after this group's last write.
            at_ms = job.at_ms.unwrap_or(job.now_ms);
            let catalog = Catalog::fetch(&place, &self.folder_of(GROUP_0)).await.map_err(failed)?;
            ensure_small_enough(&catalog, find_image(&catalog, Some(at_ms))?, at_ms, job)?;
        }
        std::fs::create_dir_all(&self.scratch)
            .map_err(|error| RestoreDryRunError::Unreachable(format!("{}: {error}", self.scratch.display())))?;
        let wanted = RebuildRequest {
            place,
            key_file: self.key_file.clone(),
            cluster: Some(self.cluster_id),
            at_ms: Some(at_ms),
            namespace: None,
        };
        let only = job.namespace.as_deref().or(Some(DEFAULT_NAME));
        let rebuilt = rebuild_groups(&wanted, only, &self.scratch, &TaskSet::new()).await.map_err(failed)?;
        Ok((at_ms, rebuilt))
    }
}

impl BackupReader for PlaceReader {
    fn settings(&self) -> &BackupSettings {
        &self.settings
    }

    fn redact(&self, message: &str) -> String {
        self.place.redact(message)
    }

    fn list(&self, applied: u64) -> BoxFuture<'_, Result<BackupListing, String>> {
        Box::pin(async move {
            let fetched = tokio::time::timeout(LIST_TIMEOUT, self.fetch_overview(applied)).await;
            let catalog = fetched
                .unwrap_or_else(|_| Err(self.place.timeout_error()))
                .map_err(|error| format!("the backups cannot be listed: {error}"))?;
            let images = catalog.images.iter().rev().take(IMAGES_SHOWN_MAX).map(|image| BackupImage {
                at_ms: image.at_ms,
                bytes: image.bytes,
                is_verified: image.is_proved,
            });
            let images = images.collect();
            Ok(BackupListing { images, coverage: find_coverage(&catalog) })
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
        let changes = compare_keys(&job.current, &backup, &job.range, &job.cancelled)?;
        Ok(RestoreDryRun { target_ms, at_ms: rebuilt.moment.at_ms, revision: backup.revision(), ..changes })
    }
}

/// Gives each image the time at which its period begins, or leaves it out while it has none.
fn date_untimed_images(catalog: Catalog) -> Catalog {
    let date = |image: &Image| Some(Image { at_ms: catalog.first_restorable_ms(image)?, ..image.clone() });
    let images = catalog.images.iter().filter_map(date).collect();
    let mut dated = catalog;
    dated.images = images;
    dated
}

fn find_coverage(catalog: &Catalog) -> Option<BackupCoverage> {
    Some(BackupCoverage {
        from_ms: catalog.images.first()?.at_ms,
        to_ms: catalog.newest_log_time_ms(),
        last_index: catalog.newest_index()?,
    })
}

/// Returns the log time to rebuild, if the backups cover it and the state is small enough.
fn choose_time(catalog: &Catalog, job: &RestoreDryRunJob) -> Result<u64, RestoreDryRunError> {
    let coverage = find_coverage(catalog).ok_or(RestoreDryRunError::NoImage)?;
    let end_ms = coverage.extend_if_current(job.applied, job.now_ms).to_ms;
    if job.at_ms.is_some_and(|at_ms| at_ms > end_ms.saturating_add(END_TOLERANCE_MS)) {
        return Err(RestoreDryRunError::NotCovered(format!("the backups end at {}", format_timestamp(end_ms))));
    }
    let wanted_ms = job.at_ms.map(|at_ms| at_ms.min(coverage.to_ms));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::Segment;

    fn find_start_ms(image_ms: u64, segment_times: &[u64]) -> Option<u64> {
        let mut catalog = Catalog::default();
        let image =
            Image { index: 1, term: 1, revision: 1, at_ms: image_ms, bytes: 1, is_sealed: false, is_proved: true };
        catalog.images.push(image);
        for (index, &at_ms) in (2..).zip(segment_times) {
            catalog.segments.push(Segment { first: index, last: index, term: 1, at_ms, bytes: 1, is_sealed: false });
        }
        find_coverage(&date_untimed_images(catalog)).map(|coverage| coverage.from_ms)
    }

    #[test]
    fn an_image_from_before_the_first_write_does_not_cover_the_time_since_1970() {
        assert_eq!(find_start_ms(0, &[0, 5_000, 6_000]), Some(5_000));
        assert_eq!(find_start_ms(0, &[0]), None);
        assert_eq!(find_start_ms(5_500, &[5_000, 6_000]), Some(5_500));
    }
}
