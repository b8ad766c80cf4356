//! Checks that the objects in a timeline hold this store's history, and starts a new timeline if they do not.
//!
//! Another history gets there when a disk is rolled back or cloned. Invariant: an object is judged only after a read
//! barrier, because a leader that has been replaced would take its successor's entries for foreign ones.

use super::{GroupShipper, RETRY_MAX, TermState};
use crate::catalog::{Catalog, Image, Segment};
use crate::error::BackupError;
use crate::segment::HistoryDigest;
use crate::{rebuild, verify};
use std::time::Duration;
use tenure_machine::levels;
use tenure_model::Caller;
use tenure_model::group::GroupCommand;
use tenure_model::log::{Command, Proposal};
use tenure_raft::{has_commands, log_time};
use tenure_storage::mutant::PlantedBug;
use tenure_storage::wal::WalEntry;

const CONSENSUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Whose history an object holds. The greater of two findings counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Own,
    /// The object cannot be read, or this member no longer has that part of the log.
    Unknown,
    Foreign,
}

impl Origin {
    fn from_match(is_same: bool) -> Self {
        if is_same { Self::Own } else { Self::Foreign }
    }
}

impl GroupShipper {
    async fn read_entry(&self, index: u64) -> Result<Option<WalEntry>, BackupError> {
        Ok(self.consensus.storage().read_log(index, 1).await?.into_iter().flatten().next())
    }

    /// Returns the last entry with commands up to `index`, unless it was purged.
    pub(super) async fn find_last_write(&self, index: u64) -> Result<Option<WalEntry>, BackupError> {
        for index in (0..=index).rev() {
            match self.read_entry(index).await? {
                Some(entry) if !has_commands(&entry.bytes) => {}
                found => return Ok(found),
            }
        }
        Ok(None)
    }

    /// Judges the given objects, which must have been listed before the call.
    pub(super) async fn find_origin(
        &self,
        work: &TermState,
        segments: &[&Segment],
        images: &[&Image],
    ) -> Result<Origin, BackupError> {
        let mut origin = Origin::Own;
        if (segments.is_empty() && images.is_empty()) || PlantedBug::BackupSplicesHistories.is_active() {
            return Ok(origin);
        }

        // Without the barrier, a leader that has been replaced would take its successor's objects for foreign ones.
        let confirmed = self.consensus.read_barrier(CONSENSUS_TIMEOUT).await;
        confirmed.map_err(|failure| BackupError::store("comparing the backup with the log", failure))?;
        let progress = *self.consensus.reads().watch_applied().borrow();
        let mut ends = segments.iter().map(|segment| segment.last).chain(images.iter().map(|image| image.index));
        // Only committed entries are backed up, and this member has now applied all that were committed before the
        // listing. So an object that ends later is not from this history.
        if ends.any(|end| !progress.covers(end)) {
            return Ok(Origin::Foreign);
        }

        for segment in segments {
            origin = origin.max(self.find_origin_of_segment(work, segment).await?);
        }
        for image in images {
            origin = origin.max(self.find_origin_of_image(work, image).await?);
        }
        Ok(origin)
    }

    async fn find_origin_of_segment(&self, work: &TermState, segment: &Segment) -> Result<Origin, BackupError> {
        let seal = self.get_or_load_keys(work).await?;
        let content = match rebuild::fetch_segment(&self.place, seal, &work.folder, segment).await {
            Ok(content) => content,
            // A failed request says nothing about the object, so the caller asks again. An unreadable object stays so,
            // and waiting for it would stop the backups for good.
            Err(error @ BackupError::Store { .. }) => return Err(error),
            Err(_) => return Ok(Origin::Unknown),
        };
        let found = match content.find_history_at(segment.last) {
            Some(theirs) => {
                self.find_last_write(segment.last).await?.map(|ours| HistoryDigest::from_entry(&ours) == theirs)
            }
            None => self.read_entry(segment.last).await?.map(|ours| content.entries.last() == Some(&ours)),
        };
        Ok(found.map_or(Origin::Unknown, Origin::from_match))
    }

    async fn find_origin_of_image(&self, work: &TermState, image: &Image) -> Result<Origin, BackupError> {
        let Some(ours) = self.find_last_write(image.index).await? else { return Ok(Origin::Unknown) };
        let seal = self.get_or_load_keys(work).await?;
        Ok(match verify::fetch_history(&self.place, seal, &work.folder, image).await? {
            Some(theirs) => Origin::from_match(HistoryDigest::from_entry(&ours) == theirs),
            // Without a digest, the name has to do. Up to 0.3.0, its time is exact only for an entry with commands.
            None if log_time(std::slice::from_ref(&ours))? == Some(image.at_ms) => Origin::Own,
            None if ours.index == image.index => Origin::Foreign,
            None => Origin::Unknown,
        })
    }

    /// Judges the newest object of the backup.
    pub(super) async fn find_origin_of_end(&self, work: &TermState, found: &Catalog) -> Result<Origin, BackupError> {
        let segment = found.segments.last();
        let image = found.images.last().filter(|image| segment.is_none_or(|segment| segment.last < image.index));
        self.find_origin(work, segment.as_slice(), image.as_slice()).await
    }

    /// Follows the audits, and returns once they show an object of another history after the entry `checked`.
    pub(super) async fn wait_for_other_writer(&self, work: &TermState, checked: Option<u64>) {
        let mut listings = self.audit.listings.subscribe();
        while listings.changed().await.is_ok() {
            let listing = listings.borrow_and_update().clone().filter(|listing| listing.timeline == work.timeline);
            let Some(listing) = listing else { continue };
            let Catalog { segments, images, .. } = &listing.catalog;
            let is_new = |index, at_ms| Some(index) > checked && !work.own_objects.lock().contains(&(index, at_ms));
            let segments: Vec<_> = segments.iter().filter(|segment| is_new(segment.last, segment.at_ms)).collect();
            let images: Vec<_> = images.iter().filter(|image| is_new(image.index, image.at_ms)).collect();

            // After an error, the next audit brings the same objects again.
            let Ok(origin) = self.find_origin(work, &segments, &images).await else { continue };
            match origin {
                Origin::Foreign => return,
                // A restore from a newer image does not depend on the objects that could not be judged.
                Origin::Unknown => work.request_image(),
                Origin::Own => {}
            }

            let mut own = work.own_objects.lock();
            own.extend(segments.iter().map(|segment| (segment.last, segment.at_ms)));
            own.extend(images.iter().map(|image| (image.index, image.at_ms)));
            let image_index = listing.catalog.newest_verified_image().map_or(0, |image| image.index);
            // Older images stay in the listing. Judging one again would fail once the log is purged.
            let listed_images = &listing.catalog.images;
            own.retain(|(index, _)| *index >= image_index || listed_images.iter().any(|image| image.index == *index));
            drop(own);

            // Something that was shipped cannot be restored, and only a new image repairs that.
            if self.audit.lag.lock().restorable_index() < Some(work.shipped_index()) {
                work.image_check_wakeup.notify_one();
            }
        }
        // Returning would tell the caller that there is another writer, and make it leave the timeline.
        std::future::pending().await
    }

    /// Switches the whole cluster to a new timeline. Returns once this member sees that it has left the term's.
    pub(super) async fn leave_timeline(&self, work: &TermState) {
        let (from, place) = (work.timeline.number, self.place.display_name());
        let reason = format!(
            "timeline {from} of {place} holds another history of group {}: a data directory was restored from a copy, \
             or a copy of this cluster writes there",
            self.group
        );
        self.audit.alarms.lock().foreign_history = Some(reason.clone());

        let mut reserved = None;
        while self.read_timeline() == work.timeline {
            let switch = async {
                // The shipper starts before the level is raised, so that a new cluster's first image precedes its first write.
                if self.cluster.reader().view().feature_level() < levels::BASELINE {
                    return Err(BackupError::Wanted(format!(
                        "{reason}. A new timeline starts once the feature level is raised"
                    )));
                }
                // A retry reuses the number. Otherwise each failed proposal would leave an empty timeline behind.
                if reserved.is_none() {
                    let to = work.timeline.reserve_next(&self.place, &reason).await?.number;
                    tracing::warn!("{reason}. The backups continue in timeline {to}, with a new full image");
                    reserved = Some(to);
                }
                let command = Command::Group(GroupCommand::StartBackupTimeline { from, to: reserved.unwrap_or(from) });
                let proposal = Proposal::new(Caller::System, command);
                let proposed = self.cluster.submit(&proposal, CONSENSUS_TIMEOUT).await;
                proposed.map(drop).map_err(|failure| BackupError::store("starting a new timeline", failure))
            };
            let switched = switch.await;
            self.record_attempt(&mut self.audit.alarms.lock().log, switched.as_ref().err());
            tokio::time::sleep(RETRY_MAX).await;
        }
    }
}
