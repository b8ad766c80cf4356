//! Cleans up the backup: aborts abandoned uploads, merges small log segments, and deletes objects that are no longer
//! needed.
//!
//! A failure here loses nothing, so it raises no alarm. Deleting objects under retention is retried on each pass.

use super::delete_order::DeleteOrder;
use super::{GroupShipper, TermState};
use crate::catalog::{Catalog, Segment};
use crate::encryption::Seal;
use crate::error::BackupError;
use crate::rebuild;
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time limit for each kind of work in one pass, so that a backlog does not delay the next image.
const TIME_BUDGET: Duration = Duration::from_secs(30);

impl GroupShipper {
    /// Aborts abandoned uploads. It must not run during this member's own upload.
    pub(super) async fn abort_abandoned_uploads(&self, work: &TermState, catalog: &Catalog) {
        // There is no such directory before the first image.
        drop(self.place.remove_unfinished_files(&work.full_object_name("image", false)).await);
        for marker in catalog.upload_markers.iter().map(|name| work.full_object_name(name, false)) {
            match self.place.abort_upload(&marker).await {
                // The marker is deleted only after the abort, because the next pass needs it to find the upload.
                Ok(()) => self.delete_objects(work, &[marker], String::clone).await,
                Err(error) => {
                    tracing::warn!(group = self.group, "cannot abort an unfinished upload; its parts remain: {error}")
                }
            }
        }
    }

    pub(super) async fn merge_and_delete_objects(&self, work: &TermState, seal: &Seal, catalog: &Catalog) {
        let (now_ms, steps) = {
            let view = self.consensus.reader().view();
            (view.time_of_day_ms(), view.clock_steps().to_vec())
        };
        let merged = self.merge_small_segments(work, seal, catalog).await;
        let superfluous = catalog.list_expired_objects(now_ms, &steps, self.retention.age, self.retention.images);
        self.delete_objects(work, &superfluous, |name| work.full_object_name(name, false)).await;
        let to_name = |segment: &Segment| work.full_object_name(&segment.object_name(), segment.is_sealed);
        self.delete_objects(work, &catalog.redundant_segments, to_name).await;
        self.delete_objects(work, &merged, to_name).await;
        self.delete_old_idle_notices(work).await;
    }

    fn has_time_left(&self, work: &TermState, begun: Duration) -> bool {
        // Images are added by the task that cleans up, and writes may be unrestorable until a requested one is there.
        self.clock.monotonic() < begun + TIME_BUDGET && !work.wants_image.load(Ordering::Relaxed)
    }

    /// Merges runs of small segments, starting with the newest, which a restore is most likely to need. Returns the
    /// segments that were merged.
    async fn merge_small_segments(&self, work: &TermState, seal: &Seal, catalog: &Catalog) -> Vec<Segment> {
        let (begun, mut runs, mut merged) = (self.clock.monotonic(), catalog.find_mergeable_segment_runs(), Vec::new());
        let image_index = catalog.newest_verified_image().map_or(0, |image| image.index);
        while let Some(parts) = runs.pop().filter(|_| self.has_time_left(work, begun)) {
            match self.merge_segment_run(work, seal, parts).await {
                // The caller deletes these, so they are listed only once the merged segment is stored.
                Ok(()) => merged.extend_from_slice(parts),
                Err(error @ BackupError::Store { .. }) => {
                    tracing::warn!(
                        group = self.group,
                        "cannot merge the backup's small log segments; will retry: {error}"
                    );
                    break;
                }
                // A restore from the newest image needs these segments, so it cannot reach the latest writes.
                Err(error) if parts.iter().all(|part| part.first > image_index) => {
                    tracing::warn!(
                        group = self.group,
                        "cannot read the backup's log; requesting a new full image: {error}"
                    );
                    work.request_image();
                }
                Err(error) => tracing::debug!(%error, "cannot merge the backup's older log segments"),
            }
        }
        merged
    }

    async fn merge_segment_run(&self, work: &TermState, seal: &Seal, parts: &[Segment]) -> Result<(), BackupError> {
        let [first, .., last] = parts else { return Err(BackupError::Wanted("there is nothing to merge".to_owned())) };
        let mut fetched = rebuild::fetch_segments(&self.place, seal, &work.folder, parts);
        let mut all = fetched.try_next().await?.unwrap_or_default();
        while let Some(part) = fetched.try_next().await? {
            let end = all.entries.last().map_or(0, |entry| entry.index);
            // A merged segment keeps only the first part's link to the log before it, so a restore could no longer see
            // that the history changes here.
            if part.departs_from(all.find_history_at(end), end) {
                return Err(BackupError::damaged(&first.object_name(), "the log after it is of another history"));
            }
            all.entries.extend(part.entries);
            all.revision = part.revision;
        }

        self.upload_segment(
            work,
            seal,
            &Segment { first: first.first, term: work.term, bytes: 0, ..last.clone() },
            &all,
        )
        .await
    }

    /// Deletes objects, which must come oldest first. `to_name` returns an object's full name.
    pub(super) async fn delete_objects<T: Sync>(
        &self,
        work: &TermState,
        objects: &[T],
        to_name: impl Fn(&T) -> String + Sync,
    ) {
        let (begun, mut order) = (self.clock.monotonic(), DeleteOrder::new(objects.len()));
        while let Some(batch) = order.next_batch().filter(|_| self.has_time_left(work, begun)) {
            let names: Vec<String> = objects[batch.clone()].iter().map(&to_name).collect();
            let results = join_all(names.iter().map(|name| self.place.delete(name))).await;
            if let Some(Err(error)) = results.iter().find(|result| result.is_err())
                && !work.has_logged_retention.swap(true, Ordering::Relaxed)
            {
                tracing::info!(group = self.group, "cannot delete old backup objects yet; will retry: {error}");
            }
            order.record_result(batch, results.iter().any(Result::is_ok));
        }
    }
}
