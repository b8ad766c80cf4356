//! The catalog of one Raft group's backup, built from the object names alone.
//!
//! - `image/INDEX-TERM-REVISION-TIME.snap` is the state after that log entry.
//! - `….proof` next to an image says that it was read back and verified.
//! - `….key.age` next to an image is a copy of the key object (`encryption`).
//! - `….upload` marks an upload in progress (`location`).
//! - `markers` lists the other small objects in `image/`.
//! - `log/FIRST-LAST-TERM-TIME.log` is a segment: a range of log entries.
//!
//! TIME is the time of day of the object's last entry, in milliseconds since 1970. An encrypted object has the suffix
//! `.age`. All numbers are zero-padded, so that names sort in numeric order.
//!
//! If the clock was set back, times do not ascend with the log. So they are compared only after `order_time`.

use super::error::BackupError;
use super::location::{MARKER_SUFFIX, Place};
use super::markers::Markers;
use super::names::{
    ENCRYPTED_SUFFIX, cluster_folder, parse_name_numbers, strip_encryption_suffix, with_encryption_suffix,
};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_model::backup_periods::{GroupCoverage, IdleNotice, Period};
use tenure_model::log::time::{ClockStep, Occurrence, find_by_age, find_occurrences};
use tenure_model::{Revision, to_millis};

/// A run of small segments is merged once it has this many, or reaches half of `MERGED_BYTES_MAX`. Without merging
/// there would be hundreds of thousands after a day.
const MERGE_SEGMENTS_MIN: usize = 60;
const MERGE_SEGMENTS_MAX: usize = 1_000;
const MERGED_BYTES_MAX: u64 = 16 << 20;
const SMALL_SEGMENT_BYTES: u64 = 2 << 20;
/// How far before an image the search for the segment that continues it begins.
const TAIL_SEARCH_ENTRIES: u64 = 4_096;
pub(super) const KEY_SUFFIX: &str = ".key.age";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Image {
    pub index: u64,
    pub term: u64,
    pub revision: Revision,
    pub at_ms: u64,
    pub bytes: u64,
    pub is_sealed: bool,
    /// Whether the image was read back and verified.
    pub is_proved: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    pub first: u64,
    pub last: u64,
    pub term: u64,
    pub at_ms: u64,
    pub bytes: u64,
    pub is_sealed: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Catalog {
    /// The images, oldest first.
    pub images: Vec<Image>,
    /// The segments, ordered by first entry. They may overlap where the leader changed.
    pub segments: Vec<Segment>,
    /// Segments that are redundant, because they were merged into one of `segments`.
    pub(super) redundant_segments: Vec<Segment>,
    /// The names of the key object's copies, oldest first.
    pub(super) key_copies: Vec<String>,
    /// The names of the upload markers.
    pub(super) upload_markers: Vec<String>,
    pub(super) markers: Markers,
    /// Set only by those who need to know the newest restorable time, because it takes further requests.
    pub(super) idle_notice: Option<IdleNotice>,
    /// The moment that a restore looks for, if it has chosen one.
    pub(super) target: Option<Target>,
}

/// A time of day, and the part of the log in which it is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) at_ms: u64,
    pub(super) within: Occurrence,
}

impl Target {
    pub(super) fn is_after_entry(self, index: u64) -> bool {
        self.within.after.is_some_and(|step| index < step.index)
    }

    pub(super) fn is_before_entry(self, index: u64) -> bool {
        self.within.before.is_some_and(|step| index >= step.index)
    }
}

/// The ids of the clusters that have a folder in `place`.
///
/// # Errors
/// If the store does not answer.
pub async fn list_cluster_ids(place: &Place) -> Result<Vec<u64>, BackupError> {
    let parse = |name: String| u64::from_str_radix(&name, 16).ok().filter(|id| cluster_folder(*id) == name);
    Ok(place.list_folders(None).await?.into_iter().filter_map(parse).collect())
}

impl Image {
    /// Returns the object's name without the suffix for encryption.
    pub(super) fn object_name(&self) -> String {
        let Self { index, term, revision, at_ms, .. } = self;
        format!("image/{index:020}-{term:010}-{revision:016}-{at_ms:014}.snap")
    }

    pub(super) fn key_object_name(&self) -> String {
        format!("{}{KEY_SUFFIX}", self.object_name().trim_end_matches(".snap"))
    }

    pub(super) fn proof_object_name(&self) -> String {
        let name = self.object_name();
        format!("{}.proof", name.trim_end_matches(".snap"))
    }
}

impl Segment {
    fn from_object_name(name: &str, bytes: u64) -> Option<Self> {
        let (bare, is_sealed) = (strip_encryption_suffix(name), name.ends_with(ENCRYPTED_SUFFIX));
        parse_name_numbers(bare, ".log").map(|[first, last, term, at_ms]| Self {
            first,
            last,
            term,
            at_ms,
            bytes,
            is_sealed,
        })
    }

    pub(super) fn object_name(&self) -> String {
        let Self { first, last, term, at_ms, .. } = self;
        format!("log/{first:020}-{last:020}-{term:010}-{at_ms:014}.log")
    }
}

/// Builds a catalog name by name, because a long list of names takes far more memory.
#[derive(Default, Clone)]
struct CatalogBuilder {
    catalog: Catalog,
    proofs: BTreeSet<(u64, u64)>,
}

impl CatalogBuilder {
    async fn list_and_add_images(&mut self, place: &Place, group: &str) -> Result<(), BackupError> {
        place.list(&format!("{group}/image"), None, |name, bytes| self.add_image(name, bytes)).await
    }

    fn add_image(&mut self, name: &str, bytes: u64) {
        let (bare, is_sealed) = (strip_encryption_suffix(name), name.ends_with(ENCRYPTED_SUFFIX));
        if let Some([index, term, revision, at_ms]) = parse_name_numbers(bare, ".snap") {
            let revision = Revision::try_from(revision).unwrap_or(Revision::MAX);
            self.catalog.images.push(Image { index, term, revision, at_ms, bytes, is_sealed, is_proved: false });
        } else if let Some([index, term, ..]) = parse_name_numbers::<4>(bare, ".proof") {
            self.proofs.insert((index, term));
        } else if parse_name_numbers::<4>(name, KEY_SUFFIX).is_some() {
            self.catalog.key_copies.push(format!("image/{name}"));
        } else if name.ends_with(MARKER_SUFFIX) {
            self.catalog.upload_markers.push(format!("image/{name}"));
        } else {
            self.catalog.markers.add(name);
        }
    }

    fn add_segment(&mut self, name: &str, bytes: u64) {
        self.catalog.segments.extend(Segment::from_object_name(name, bytes));
    }

    fn finish(self) -> Catalog {
        let Self { mut catalog, proofs } = self;
        catalog.key_copies.sort();
        catalog.images.iter_mut().for_each(|image| image.is_proved = proofs.contains(&(image.index, image.term)));
        catalog.images.sort();
        // Among segments with the same first entry, the longest comes first.
        catalog.segments.sort_by_key(|segment| (segment.first, Reverse(segment.last), segment.term));
        let mut reached = None;
        catalog.redundant_segments = catalog
            .segments
            .extract_if(.., |segment| {
                let is_merged = reached.is_some_and(|reached| segment.last <= reached);
                reached = reached.max(Some(segment.last));
                is_merged
            })
            .collect();
        catalog
    }
}

/// Searches backwards from `applied` in growing steps, so that the cost does not depend on the number of segments.
async fn find_last_segment(place: &Place, group: &str, applied: u64) -> Result<Option<Segment>, BackupError> {
    let mut distance = 256_u64;
    loop {
        let (from, mut found) = (applied.saturating_sub(distance), None::<Segment>);
        let keep_last = |name: &str, bytes: u64| {
            let candidates = found.take().into_iter().chain(Segment::from_object_name(name, bytes));
            found = candidates.max_by_key(|segment| segment.last);
        };
        place.list(&format!("{group}/log"), Some(&format!("{from:020}")), keep_last).await?;
        if found.is_some() || from == 0 {
            return Ok(found);
        }
        distance = distance.saturating_mul(4);
    }
}

impl Catalog {
    /// Lists a group's objects. Unknown names are ignored.
    pub async fn fetch(place: &Place, group: &str) -> Result<Self, BackupError> {
        let mut listing = CatalogBuilder::default();
        listing.list_and_add_images(place, group).await?;
        place.list(&format!("{group}/log"), None, |name, bytes| listing.add_segment(name, bytes)).await?;
        Ok(listing.finish())
    }

    /// Like `fetch`, but skips the log segments.
    pub(super) async fn fetch_images(place: &Place, group: &str) -> Result<Self, BackupError> {
        let mut listing = CatalogBuilder::default();
        listing.list_and_add_images(place, group).await?;
        Ok(listing.finish())
    }

    /// Like `fetch`, but finds only the last segment. That usually takes two requests, however long the log is. The
    /// search starts at the log index `applied`.
    pub(super) async fn fetch_images_and_last_segment(
        place: &Place,
        group: &str,
        applied: u64,
    ) -> Result<Self, BackupError> {
        let mut catalog = Self::fetch_images(place, group).await?;
        catalog.segments.extend(find_last_segment(place, group, applied).await?);
        Ok(catalog)
    }

    /// Returns whether any object ends at or after this log index. That usually takes one request if so.
    pub(super) async fn reaches_index(place: &Place, group: &str, index: u64) -> Result<bool, BackupError> {
        Ok(find_last_segment(place, group, index).await?.is_some_and(|segment| segment.last >= index)
            || Self::fetch_images(place, group).await?.newest_index() >= Some(index))
    }

    /// Like `fetch`, but lists the log only from the newest verified image on. The older segments are taken from
    /// `self`.
    pub(super) async fn fetch_newest(&self, place: &Place, group: &str) -> Result<Self, BackupError> {
        let mut images = CatalogBuilder::default();
        images.list_and_add_images(place, group).await?;
        let index = images.clone().finish().newest_verified_image().map_or(0, |image| image.index);
        let reaches_image = |segment: &Segment| segment.first <= index.saturating_add(1);
        let known = self.segments.iter().rfind(|segment| reaches_image(segment));
        let mut from = known.map_or(index.saturating_sub(TAIL_SEARCH_ENTRIES), |segment| segment.first);
        loop {
            let (mut listing, after) = (images.clone(), format!("{from:020}"));
            place.list(&format!("{group}/log"), Some(&after), |name, bytes| listing.add_segment(name, bytes)).await?;
            if from == 0 || listing.catalog.segments.iter().any(reaches_image) {
                listing.catalog.segments.extend(self.segments.iter().filter(|segment| segment.first < from).cloned());
                return Ok(listing.finish());
            }
            from = from.saturating_sub(index.saturating_sub(from).max(TAIL_SEARCH_ENTRIES).saturating_mul(16));
        }
    }

    /// Brings a catalog up to date with few requests. It lists everything if the log seems to have become shorter,
    /// because a merge during the listing looks like that.
    pub(super) async fn refresh(&self, place: &Place, group: &str) -> Result<Self, BackupError> {
        let fresh = self.fetch_newest(place, group).await?;
        if fresh.newest_restorable_index() < self.newest_restorable_index() {
            return Self::fetch(place, group).await;
        }
        Ok(fresh)
    }

    /// Returns the parts of the log that a time can mean, oldest first. `now_ms` is the current time of day.
    pub fn list_occurrences(&self, at_ms: u64, now_ms: u64) -> Vec<Occurrence> {
        let (index, from_ms) = self.images.first().map_or((0, 0), |oldest| (oldest.index, oldest.at_ms));
        let steps: Vec<ClockStep> = self.list_steps_after(index).copied().collect();
        find_occurrences(&steps, Period { from_ms, to_ms: self.newest_log_time_ms().max(now_ms) }, at_ms)
    }

    /// Like `time::find_by_age`.
    pub(super) fn find_by_age(&self, at_ms: u64) -> Option<Target> {
        let steps: Vec<ClockStep> = self.list_steps_after(self.images.first()?.index).copied().collect();
        find_by_age(&steps, at_ms).map(|(within, at_ms)| Target { at_ms, within })
    }

    fn list_steps_after(&self, index: u64) -> impl Iterator<Item = &ClockStep> {
        self.markers.steps.range(index.saturating_add(1)..).map(|(_, step)| step)
    }

    /// Ranks an occurrence by how often the clock was set back after it, which tells the same one in other groups. The
    /// state at such a step ranks between the runs on either side.
    pub(super) fn rank_occurrence(&self, Occurrence { after, before }: Occurrence) -> usize {
        let is_setback = |step: &&ClockStep| step.distance_ms() < 0;
        let index = after.map_or(self.images.first().map_or(0, |oldest| oldest.index), |step| step.index);
        let is_at_setback = after == before && after.iter().any(|step| is_setback(&step));
        2 * self.list_steps_after(index).filter(is_setback).count() + usize::from(is_at_setback)
    }

    /// Returns the time of the entry at `index`, moved so that it compares with the target as their places in the log do.
    /// Without a target, an entry counts as no later than any time to which the clock was set afterwards.
    pub(super) fn order_time(&self, index: u64, at_ms: u64) -> u64 {
        match self.target {
            Some(target) if target.is_after_entry(index) => at_ms.min(target.at_ms.saturating_sub(1)),
            Some(target) if target.is_before_entry(index) => at_ms.max(target.at_ms.saturating_add(1)),
            Some(_) => at_ms,
            None => self.list_steps_after(index).map(|step| step.to_ms).fold(at_ms, u64::min),
        }
    }

    /// Returns the index of the newest log entry in any object.
    pub(super) fn newest_index(&self) -> Option<u64> {
        self.segments.iter().map(|segment| segment.last).chain(self.images.last().map(|image| image.index)).max()
    }

    /// Returns the index of the newest log entry that a restore reaches from a verified image.
    pub(super) fn newest_restorable_index(&self) -> Option<u64> {
        self.newest_verified_image().map(|image| self.last_restorable_entry(image).0)
    }

    /// Returns what the verified images and the log after them can restore.
    pub fn find_coverage(&self) -> Option<GroupCoverage> {
        let last_index = self.newest_restorable_index()?;
        let chains = self.images.iter().filter(|image| image.is_proved).filter_map(|image| {
            let (index, to_ms) = self.last_restorable_entry(image);
            Some((index, Period { from_ms: self.first_restorable_ms(image)?, to_ms }))
        });
        let chains: Vec<(u64, Period)> = chains.collect();
        let unbroken_since_ms = chains.iter().find(|(index, _)| *index == last_index)?.1.from_ms;
        let periods = chains.into_iter().map(|(_, period)| period).collect();
        Some(GroupCoverage { periods, unbroken_since_ms, last_index })
    }

    pub(super) fn count_log_bytes_after(&self, image: &Image) -> u64 {
        let (last, _) = self.last_restorable_entry(image);
        let chain = self.contiguous_segments_after(image.index).into_iter();
        chain.filter(|segment| segment.first <= last).map(|segment| segment.bytes).sum()
    }

    /// Returns the size of an image plus that of the log that leads from it to the time `at_ms`.
    pub fn count_bytes_to_rebuild(&self, image: &Image, at_ms: u64) -> u64 {
        let chain = self.contiguous_segments_after(image.index);
        // The first segment that ends later may still begin with entries that are needed.
        let needed =
            chain.iter().take_while(|segment| self.order_time(segment.last, segment.at_ms) <= at_ms).count() + 1;
        chain.iter().take(needed).map(|segment| segment.bytes).fold(image.bytes, u64::saturating_add)
    }

    pub(super) fn newest_verified_image(&self) -> Option<&Image> {
        self.images.iter().rfind(|image| image.is_proved)
    }

    /// Returns the segments that continue the log after entry `after` without a gap. Skips segments that add no new
    /// entries.
    pub(super) fn contiguous_segments_after(&self, after: u64) -> Vec<&Segment> {
        let mut reached = after;
        let mut chain = Vec::new();
        for segment in &self.segments {
            if segment.first <= reached.saturating_add(1) && segment.last > reached {
                reached = segment.last;
                chain.push(segment);
            }
        }
        chain
    }

    /// Returns the first time that can be restored from this image, if there is one yet. Up to 0.3.0, an image from
    /// before the first write was dated 1970. Its period begins with the earliest time in the backup.
    pub fn first_restorable_ms(&self, image: &Image) -> Option<u64> {
        let times = self.images.iter().map(|image| image.at_ms).chain(self.segments.iter().map(|part| part.at_ms));
        let at_ms = if image.at_ms > 0 { image.at_ms } else { times.filter(|at_ms| *at_ms > 0).min()? };
        Some(self.order_time(image.index, at_ms))
    }

    /// Returns the index and time of the last entry that can be restored from this image and the log after it.
    #[must_use]
    pub fn last_restorable_entry(&self, image: &Image) -> (u64, u64) {
        let (index, at_ms) = self.last_contiguous_entry(image);
        match self.markers.breaks.iter().find(|marker| marker.index > image.index) {
            Some(marker) if marker.index - 1 <= index => {
                (marker.index - 1, self.order_time(marker.index, marker.at_ms).saturating_sub(1))
            }
            _ => (index, at_ms),
        }
    }

    /// Like `last_restorable_entry`, but goes on past entries that cannot be replayed.
    pub(super) fn last_contiguous_entry(&self, image: &Image) -> (u64, u64) {
        let chain = self.contiguous_segments_after(image.index);
        let (index, at_ms) = chain.last().map_or((image.index, image.at_ms), |last| (last.last, last.at_ms));
        (index, self.order_time(index, at_ms).max(self.find_idle_time_ms(index)))
    }

    /// Returns a time up to which the group is known to have no entry after `index`, or 0.
    fn find_idle_time_ms(&self, index: u64) -> u64 {
        let is_current =
            |notice: &IdleNotice| notice.index <= index && self.list_steps_after(notice.index).next().is_none();
        self.idle_notice.filter(is_current).map_or(0, |notice| notice.until_ms)
    }

    /// Returns the newest image from which the state at `at_ms` can be built, or the latest state if that is `None`.
    /// Prefers verified images.
    #[must_use]
    pub fn find_image_for_time(&self, at_ms: Option<u64>) -> Option<&Image> {
        let proved = self.images.iter().rev().filter(|image| image.is_proved);
        let all = self.images.iter().rev();
        let fits = |image: &&Image| {
            at_ms.is_none_or(|at_ms| self.first_restorable_ms(image).is_some_and(|first_ms| first_ms <= at_ms))
        };
        // A time after the end of the backup is fine if this image reaches that end.
        let reaches = |(_, reached_ms): (u64, u64)| {
            at_ms.is_none_or(|at_ms| reached_ms >= at_ms || reached_ms == self.newest_log_time_ms())
        };
        // An unverified image is better than none. So is one whose replay stops early, which the rebuild reports.
        let mut candidates = proved.chain(all).filter(fits);
        let exact = candidates.clone().find(|image| reaches(self.last_restorable_entry(image)));
        exact.or_else(|| candidates.find(|image| reaches(self.last_contiguous_entry(image))))
    }

    /// Returns the time of the newest image or segment.
    #[must_use]
    pub(crate) fn newest_log_time_ms(&self) -> u64 {
        let image = self.images.last().map(|image| (image.index, image.at_ms));
        let newest = image.max(self.segments.last().map(|segment| (segment.last, segment.at_ms)));
        newest.map_or(0, |(index, at_ms)| self.order_time(index, at_ms).max(self.find_idle_time_ms(index)))
    }

    /// Returns the runs of adjacent segments that should each be merged into one. No run crosses an image, because the
    /// key may change there.
    pub(super) fn find_mergeable_segment_runs(&self) -> Vec<&[Segment]> {
        let mut runs = Vec::new();
        let mut rest = &self.segments[..];
        while let Some(first) = rest.first() {
            let (mut next, mut bytes) = (first.first, 0);
            let image = self.images.get(self.images.partition_point(|image| image.index < first.first));
            let goes_on = |segment: &&Segment| {
                let fits = segment.bytes <= SMALL_SEGMENT_BYTES && bytes + segment.bytes <= MERGED_BYTES_MAX;
                let fits = fits && segment.first == next && image.is_none_or(|image| segment.first <= image.index);
                if fits {
                    (next, bytes) = (segment.last.saturating_add(1), bytes + segment.bytes);
                }
                fits
            };
            let run = rest.iter().take(MERGE_SEGMENTS_MAX).take_while(goes_on).count();
            if run >= MERGE_SEGMENTS_MIN || bytes >= MERGED_BYTES_MAX / 2 {
                runs.push(&rest[..run]);
            }
            rest = &rest[run.max(1)..];
        }
        runs
    }

    /// Returns the stored names of the objects that can be deleted: those that are needed neither to restore a moment
    /// within `keep` nor for the newest `count` images. `steps` are those up to `now_ms` that the store knows. No step
    /// counts towards an age.
    pub(super) fn list_expired_objects(
        &self,
        now_ms: u64,
        steps: &[ClockStep],
        keep: Duration,
        count: usize,
    ) -> Vec<String> {
        let mut all_steps = self.markers.steps.clone();
        all_steps.extend(steps.iter().map(|step| (step.index, *step)));
        let is_old = |image: &&Image| {
            let later = all_steps.range(image.index.saturating_add(1)..);
            let at_ms = later.fold(image.at_ms, |at_ms, (_, step)| at_ms.saturating_add_signed(step.distance_ms()));
            at_ms.saturating_add(to_millis(keep)) <= now_ms
        };
        let proved: Vec<&Image> = self.images.iter().filter(|image| image.is_proved).collect();
        // Keep the newest image that is old enough to restore every moment within `keep`, and at least `count` images.
        let by_age = proved.iter().rposition(is_old);
        let by_count = proved.len().checked_sub(count.max(1));
        let (Some(by_age), Some(by_count)) = (by_age, by_count) else { return Vec::new() };
        let oldest = proved[by_age.min(by_count)];
        let images = self.images.iter().filter(|image| *image < oldest);
        let images = images.flat_map(|image| {
            let proof = image.is_proved.then(|| image.proof_object_name());
            proof.into_iter().chain([image.object_name()]).map(|name| with_encryption_suffix(name, image.is_sealed))
        });
        let segments = self.segments.iter().filter(|segment| segment.last <= oldest.index);
        // A copy of the key is deleted only after its image, which may be under retention.
        let first_key = self.images.first().map(Image::key_object_name);
        let keys = self.key_copies.iter().filter(|name| Some(*name) < first_key.as_ref()).cloned();
        keys.chain(images)
            .chain(self.markers.list_outdated(oldest.index))
            .chain(segments.map(|segment| with_encryption_suffix(segment.object_name(), segment.is_sealed)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make_image(index: u64, at_ms: u64, is_proved: bool) -> Image {
        Image { index, term: 1, revision: 5, at_ms, bytes: 10, is_sealed: false, is_proved }
    }

    fn make_segment(first: u64, last: u64, at_ms: u64) -> Segment {
        Segment { first, last, term: 1, at_ms, bytes: 1, is_sealed: true }
    }

    fn list_object_names(catalog: &Catalog) -> Vec<(String, u64)> {
        let images = catalog.images.iter().flat_map(|image| {
            let proof = image.is_proved.then(|| (image.proof_object_name(), 1));
            proof.into_iter().chain([(image.object_name(), image.bytes)])
        });
        let segments = catalog.segments.iter().map(|segment| (format!("{}.age", segment.object_name()), segment.bytes));
        images.chain(segments).collect()
    }

    fn catalog_from_names(names: &[(String, u64)]) -> Catalog {
        let mut listing = CatalogBuilder::default();
        for (name, bytes) in names {
            match name.strip_prefix("log/") {
                Some(name) => listing.add_segment(name, *bytes),
                None => listing.add_image(name.trim_start_matches("image/"), *bytes),
            }
        }
        listing.finish()
    }

    fn sample_catalog() -> Catalog {
        Catalog {
            images: vec![make_image(10, 1_000, true), make_image(50, 5_000, true), make_image(90, 9_000, false)],
            segments: vec![
                make_segment(11, 20, 2_000),
                make_segment(15, 40, 4_000),
                make_segment(41, 60, 6_000),
                // Entries 61 to 69 are missing.
                make_segment(70, 95, 9_500),
            ],
            ..Catalog::default()
        }
    }

    #[test]
    fn catalog_is_rebuilt_from_object_names_alone() {
        let catalog = sample_catalog();
        let mut names = list_object_names(&catalog);
        names.extend([("key.age".to_owned(), 1), ("image/x-1.snap".to_owned(), 1), ("log/1-2.log".to_owned(), 1)]);
        names.reverse();
        assert_eq!(catalog_from_names(&names), catalog);
    }

    #[test]
    fn restore_picks_an_image_whose_log_has_no_gap() {
        let catalog = sample_catalog();
        let [first, second, third] = &catalog.images[..] else { panic!() };
        assert_eq!(
            [first, second, third].map(|image| catalog.last_restorable_entry(image)),
            [(60, 6_000), (60, 6_000), (95, 9_500)]
        );
        assert_eq!(
            catalog.contiguous_segments_after(20).iter().map(|segment| segment.first).collect::<Vec<_>>(),
            [15, 41]
        );

        let at = |at_ms| catalog.find_image_for_time(at_ms).map(|image| image.index);
        assert_eq!(at(None), Some(50), "the newest that was proved");
        assert_eq!([Some(999), Some(1_000), Some(4_999), Some(5_000)].map(at), [None, Some(10), Some(10), Some(50)]);
        assert_eq!([Some(6_001), Some(9_000), Some(9_501)].map(at), [None, Some(90), Some(90)]);
    }

    #[test]
    fn coverage_has_a_gap_from_a_break_until_the_next_verified_image() {
        let mut catalog = sample_catalog();
        catalog.markers.add("00000000000000000030-00000000003000.break");
        let coverage = catalog.find_coverage().unwrap();
        let periods = [(1_000, 2_999), (5_000, 6_000)].map(|(from_ms, to_ms)| Period { from_ms, to_ms });
        assert_eq!(coverage.periods, periods.into_iter().collect());
        assert_eq!((coverage.unbroken_since_ms, coverage.last_index), (5_000, 60));
    }

    #[test]
    fn image_from_before_the_first_write_does_not_cover_the_time_since_1970() {
        let mut catalog = Catalog { images: vec![make_image(1, 0, true)], ..Catalog::default() };
        let covers =
            |catalog: &Catalog| [None, Some(4_999), Some(5_000)].map(|at| catalog.find_image_for_time(at).is_some());
        assert_eq!(covers(&catalog), [true, false, false]);
        catalog.segments = vec![make_segment(0, 1, 0), make_segment(2, 3, 5_000)];
        assert_eq!(covers(&catalog), [true, false, true]);
    }

    #[test]
    fn rebuild_size_counts_only_the_log_up_to_the_moment() {
        let catalog = sample_catalog();
        let bytes = |at_ms| catalog.count_bytes_to_rebuild(&catalog.images[0], at_ms);
        assert_eq!([1_000, 2_000, 3_999, 4_000, 9_500].map(bytes), [11, 12, 12, 13, 13]);
        assert_eq!((catalog.newest_index(), Catalog::default().newest_index()), (Some(95), None));
    }

    #[test]
    fn small_segments_are_merged_and_then_become_redundant() {
        let of = |segments| Catalog { segments, ..Catalog::default() };
        let run =
            |catalog: &Catalog| catalog.find_mergeable_segment_runs().first().map(|run| (run[0].first, run.len()));
        let mut catalog = of((0..200).map(|at| make_segment(at, at, at)).collect());
        assert_eq!(run(&catalog), Some((0, 200)));
        assert_eq!(run(&Catalog { images: vec![make_image(99, 0, true)], ..catalog.clone() }), Some((0, 100)));
        catalog.segments[70].bytes = SMALL_SEGMENT_BYTES + 1;
        assert_eq!(run(&catalog), Some((0, 70)));
        catalog.segments.remove(50);
        assert_eq!(run(&catalog), Some((71, 129)), "none over a gap");
        let large = (0..30).map(|at| Segment { bytes: SMALL_SEGMENT_BYTES, ..make_segment(at, at, at) });
        assert_eq!(run(&of(large.collect())), Some((0, 8)));
        catalog.segments.push(make_segment(71, 199, 199));
        let catalog = catalog_from_names(&list_object_names(&catalog));
        assert_eq!((catalog.redundant_segments.len(), run(&catalog)), (129, None));
        assert_eq!(catalog.contiguous_segments_after(60).len(), 11, "ten, and the merged one");
    }

    #[test]
    fn retention_keeps_every_object_needed_within_its_window() {
        let catalog = sample_catalog();
        let gone = |now_ms, keep_ms, count| {
            catalog.list_expired_objects(now_ms, &[], Duration::from_millis(keep_ms), count).len()
        };
        assert_eq!(gone(10_000, 4_000, 1), 4, "the first image, its proof, and two segments");
        assert_eq!(gone(10_000, 5_001, 1), 0, "the moments before the second are still wanted");
        assert_eq!(gone(10_000, 4_000, 2), 0, "two are to be kept");
        assert_eq!(gone(u64::MAX, 0, 0), 4, "one that is not proved lets none go");
        assert_eq!(Catalog::default().list_expired_objects(1, &[], Duration::ZERO, 0), [""; 0]);
    }
}
