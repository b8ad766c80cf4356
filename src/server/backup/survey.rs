//! Finds out from the objects in the location what can be restored, with the same catalogs that a rebuild plans with.
//!
//! Invariant: nothing here writes to the location.

use super::catalog::{Catalog, Image, list_cluster_ids};
use super::encryption::Seal;
use super::error::BackupError;
use super::idle_notices;
use super::inspect::{ImageDetails, inspect_images_in};
use super::location::Place;
use super::rebuild::summary::RestoreSummary;
use super::timeline::{Timeline, fetch_timelines};
use std::collections::BTreeMap;
use std::path::Path;
use tenure_model::backup_periods::{Layout, Period, Restorable, TimelineCoverage};
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::log::time::ClockStep;
use tenure_storage::mutant::PlantedBug;

/// The catalogs of all groups in one timeline.
#[derive(Debug, Clone)]
pub struct Survey {
    pub timeline: Timeline,
    pub group_0: Catalog,
    others: BTreeMap<GroupId, Catalog>,
}

impl Survey {
    pub async fn fetch(place: &Place, timeline: Timeline) -> Result<Self, BackupError> {
        let group_0 = Catalog::fetch(place, &timeline.group_folder(GROUP_0)).await?;
        Self::add_other_groups(place, timeline, group_0, &BTreeMap::new()).await
    }

    /// `known` has earlier catalogs of the other groups.
    async fn add_other_groups(
        place: &Place,
        timeline: Timeline,
        mut group_0: Catalog,
        known: &BTreeMap<GroupId, Catalog>,
    ) -> Result<Self, BackupError> {
        let mut others = fetch_other_catalogs(place, timeline, known).await?;
        if !others.is_empty() {
            let (_, notices) = idle_notices::fetch(place, &timeline.idle_folder()).await?;
            for (group, catalog) in others.iter_mut().chain([(&GROUP_0, &mut group_0)]) {
                catalog.idle_notice = notices.get(group).copied();
            }
        }
        Ok(Self { timeline, group_0, others })
    }

    /// Like `fetch`, but it keeps what it knows of the log before each group's newest image.
    pub async fn refresh(&self, place: &Place) -> Result<Self, BackupError> {
        let group_0 = self.group_0.refresh(place, &self.timeline.group_folder(GROUP_0)).await?;
        if self.others.is_empty() && group_0.markers.layouts.is_empty() {
            return Ok(Self { timeline: self.timeline, group_0, others: BTreeMap::new() });
        }
        Self::add_other_groups(place, self.timeline, group_0, &self.others).await
    }

    fn list_catalogs(&self) -> impl Iterator<Item = (GroupId, &Catalog)> {
        std::iter::once((GROUP_0, &self.group_0)).chain(self.others.iter().map(|(group, catalog)| (*group, catalog)))
    }

    pub fn find_coverage(&self) -> TimelineCoverage {
        let groups = self.list_catalogs().filter_map(|(group, catalog)| Some((group, catalog.find_coverage()?)));
        let mut groups: BTreeMap<_, _> = groups.collect();
        if PlantedBug::BackupHidesStalledGroup.is_active() {
            let newest_ms = self.list_catalogs().map(|(_, catalog)| catalog.newest_log_time_ms()).max().unwrap_or(0);
            groups.values_mut().for_each(|coverage| coverage.extend_if_current(0, newest_ms));
        }
        let lifetimes = self.group_0.markers.list_lifetimes(self.group_0.newest_log_time_ms());
        TimelineCoverage { timeline: self.timeline.number, groups, lifetimes }
    }

    /// Returns the version of the table that the newest layout shows, and its time.
    pub fn find_layout_time(&self) -> Option<(u64, u64)> {
        self.group_0.markers.layouts.last().map(|layout| (layout.version, layout.at_ms))
    }

    /// Reads the newest layout. If it cannot, the groups are listed without their namespaces.
    async fn fetch_layout(&self, place: &Place, key_file: Option<&Path>) -> Layout {
        let markers = &self.group_0.markers;
        let Some(object) = markers.layouts.last() else { return Layout::default() };
        let read = async {
            let key_file = key_file.filter(|_| object.is_sealed);
            let seal = Seal::load_keys_for_image(None, key_file, place, self.timeline, GROUP_0, false).await.ok()?;
            let name = format!("{}/{}", self.timeline.group_folder(GROUP_0), object.stored_name());
            let bytes = place.get(&name).await.ok()??;
            serde_json::from_reader(seal.decrypting_reader(&name, object.is_sealed, &*bytes).ok()?).ok()
        };
        let current = markers.added_ms.keys().filter(|group| !markers.removed_ms.contains_key(group));
        let namespaces = read.await.unwrap_or_else(|| current.map(|group| (*group, Vec::new())).collect());
        Layout { at_ms: object.at_ms, namespaces }
    }
}

async fn fetch_other_catalogs(
    place: &Place,
    timeline: Timeline,
    known: &BTreeMap<GroupId, Catalog>,
) -> Result<BTreeMap<GroupId, Catalog>, BackupError> {
    let mut found = BTreeMap::new();
    for group in timeline.list_other_groups(place).await? {
        let folder = timeline.group_folder(group);
        let catalog = match known.get(&group) {
            Some(known) => known.refresh(place, &folder).await?,
            None => Catalog::fetch(place, &folder).await?,
        };
        found.insert(group, catalog);
    }
    Ok(found)
}

/// What `backup status` shows of one timeline.
#[derive(Debug, Clone)]
pub struct TimelineStatus {
    pub cluster: u64,
    pub restorable: Restorable,
    pub images: Vec<ImageStatus>,
    /// Those of group 0.
    pub clock_steps: Vec<ClockStep>,
}

#[derive(Debug, Clone)]
pub struct ImageStatus {
    pub group: GroupId,
    pub image: Image,
    /// What this image and the log after it can restore of its group.
    pub period: Period,
    pub log_bytes: u64,
    pub details: ImageDetails,
}

/// Describes every timeline of every cluster in the location. Problems that would affect a restore are reported as
/// warnings.
///
/// # Errors
/// If the store does not respond.
pub async fn describe_location(place: &Place, key_file: Option<&Path>) -> Result<Vec<TimelineStatus>, BackupError> {
    let mut all = Vec::new();
    for cluster in list_cluster_ids(place).await? {
        for (timeline, group_0) in fetch_timelines(place, cluster).await? {
            let survey = Survey::add_other_groups(place, timeline, group_0, &BTreeMap::new()).await?;
            let mut images = Vec::new();
            for (group, catalog) in survey.list_catalogs() {
                let details = inspect_images_in(place, key_file, timeline, group, catalog).await;
                images.extend(catalog.images.iter().zip(details).map(|(image, details)| ImageStatus {
                    group,
                    image: image.clone(),
                    period: Period {
                        from_ms: catalog.first_restorable_ms(image).unwrap_or(image.at_ms),
                        to_ms: catalog.last_restorable_entry(image).1,
                    },
                    log_bytes: catalog.count_log_bytes_after(image),
                    details,
                }));
            }
            let restorable = survey.find_coverage().find_restorable(&survey.fetch_layout(place, key_file).await);
            let clock_steps = survey.group_0.markers.steps.values().copied().collect();
            all.push(TimelineStatus { cluster, restorable, images, clock_steps });
        }
    }
    Ok(all)
}

/// Returns the newest restorable time of each group, in the timeline that a restore used.
///
/// # Errors
/// If the store does not respond.
pub async fn fetch_group_ends(place: &Place, restored: &RestoreSummary) -> Result<BTreeMap<GroupId, u64>, BackupError> {
    let survey = Survey::fetch(place, Timeline { cluster: restored.cluster, number: restored.timeline }).await?;
    let groups = survey.find_coverage().groups.into_iter();
    Ok(groups.filter_map(|(group, coverage)| Some((group, coverage.periods.span()?.to_ms))).collect())
}
