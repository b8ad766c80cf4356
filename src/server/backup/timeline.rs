//! Timelines keep apart the histories of stores that have the same cluster id, such as a store and an older copy of its
//! disk. A timeline has a folder for each Raft group.
//!
//! Timeline 1 is the cluster's folder itself, as it was up to 0.3.0. Any other is `timeline-N/` within it. This module
//! must not know how a store notices another history.

use super::catalog::Catalog;
use super::error::BackupError;
use super::idle_notices;
use super::location::Place;
use super::names::cluster_folder;
use std::collections::BTreeSet;
use tenure_env::format_timestamp;
use tenure_model::backup_periods::Period;
use tenure_model::backup_policy::FIRST_TIMELINE;
use tenure_model::group::{GROUP_0, GroupId};

const FOLDER_PREFIX: &str = "timeline-";
/// The object that reserves a timeline's number. It says for people why the timeline began.
const REASON_OBJECT: &str = "reason.txt";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeline {
    pub cluster: u64,
    pub number: u32,
}

impl Timeline {
    pub(super) fn folder(self) -> String {
        let cluster = cluster_folder(self.cluster);
        if self.number == FIRST_TIMELINE { cluster } else { format!("{cluster}/{FOLDER_PREFIX}{}", self.number) }
    }

    pub fn group_folder(self, group: GroupId) -> String {
        format!("{}/{group}", self.folder())
    }

    pub(super) fn idle_folder(self) -> String {
        format!("{}/idle", self.group_folder(GROUP_0))
    }

    /// Returns a group's catalog, which also knows how long the group has been idle.
    pub(super) async fn fetch_catalog(self, place: &Place, group: GroupId) -> Result<Catalog, BackupError> {
        let idle_notice = idle_notices::fetch(place, &self.idle_folder()).await?.1.remove(&group);
        Ok(Catalog { idle_notice, ..Catalog::fetch(place, &self.group_folder(group)).await? })
    }

    /// Returns the newest timeline after this one that a restore can choose.
    pub(super) async fn find_later(self, place: &Place) -> Result<Option<Self>, BackupError> {
        let all = Self::list(place, self.cluster).await?;
        for later in all.into_iter().rev().filter(|other| other.number > self.number) {
            // Groups that notice another history at once each reserve a number, and only one is used.
            if !Catalog::fetch_images(place, &later.group_folder(GROUP_0)).await?.images.is_empty() {
                return Ok(Some(later));
            }
        }
        Ok(None)
    }

    /// Returns the groups other than 0 that have a folder.
    pub(super) async fn list_other_groups(self, place: &Place) -> Result<BTreeSet<GroupId>, BackupError> {
        let folders = place.list_folders(Some(&self.folder())).await?;
        Ok(folders.iter().filter_map(|name| name.parse().ok()).filter(|group| *group != GROUP_0).collect())
    }

    /// Returns a cluster's timelines in order. The first is always among them.
    pub(super) async fn list(place: &Place, cluster: u64) -> Result<Vec<Self>, BackupError> {
        let folders = place.list_folders(Some(&cluster_folder(cluster))).await?;
        let numbers = folders.iter().filter_map(|name| name.strip_prefix(FOLDER_PREFIX)?.parse().ok());
        let numbers: BTreeSet<u32> = numbers.chain([FIRST_TIMELINE]).collect();
        Ok(numbers.into_iter().map(|number| Self { cluster, number }).collect())
    }

    /// Reserves a number that no other store has used.
    pub(super) async fn reserve_next(self, place: &Place, reason: &str) -> Result<Self, BackupError> {
        let listed = Self::list(place, self.cluster).await?;
        let mut next = listed.into_iter().chain([self]).max_by_key(|timeline| timeline.number).unwrap_or(self);
        loop {
            let exhausted = || BackupError::store(&next.folder(), "no timeline can follow this one");
            next.number = next.number.checked_add(1).ok_or_else(exhausted)?;
            let name = format!("{}/{REASON_OBJECT}", next.folder());
            if place.put_if_absent(&name, format!("{reason}\n").into()).await?.is_none() {
                return Ok(next);
            }
        }
    }
}

/// Returns the timelines of a cluster that have any objects, each with the catalog of group 0.
pub(super) async fn fetch_timelines(place: &Place, cluster: u64) -> Result<Vec<(Timeline, Catalog)>, BackupError> {
    let mut found = Vec::new();
    for timeline in Timeline::list(place, cluster).await? {
        let catalog = timeline.fetch_catalog(place, GROUP_0).await?;
        if !catalog.images.is_empty() || !catalog.segments.is_empty() {
            found.push((timeline, catalog));
        }
    }
    Ok(found)
}

/// Which timeline a restore follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TimelineChoice {
    /// The one that has the moment. It is an error if several do.
    #[default]
    Obvious,
    /// Like `Obvious`, but this timeline of this cluster wins if it had begun by that moment.
    Prefer {
        cluster: u64,
        timeline: u32,
    },
    Exactly(u32),
}

/// Returns the position of the chosen timeline among `spans`, which are in order. `at_ms` is the moment to restore.
pub(super) fn choose(spans: &[(u32, Period)], choice: TimelineChoice, at_ms: Option<u64>) -> Result<usize, String> {
    let describe = || {
        let each = spans.iter().map(|(number, span)| {
            format!("{number} (from {} until {})", format_timestamp(span.from_ms), format_timestamp(span.to_ms))
        });
        each.collect::<Vec<_>>().join(", ")
    };
    let position = |wanted: u32| spans.iter().position(|(number, _)| *number == wanted);
    let has_begun = |at: &usize| at_ms.is_none_or(|at_ms| spans[*at].1.from_ms <= at_ms);
    match choice {
        TimelineChoice::Exactly(number) => {
            return position(number)
                .ok_or_else(|| format!("timeline {number} has no full image; choose one of these: {}", describe()));
        }
        TimelineChoice::Prefer { timeline, .. } => {
            if let Some(at) = position(timeline).filter(has_begun) {
                return Ok(at);
            }
        }
        TimelineChoice::Obvious => {}
    }
    let begun: Vec<usize> = (0..spans.len()).filter(has_begun).collect();
    let Some(latest) = begun.iter().copied().max_by_key(|at| spans[*at].1.from_ms) else { return Ok(0) };
    // A timeline that went on after the latest one began was written by another store.
    if begun.iter().any(|at| *at != latest && spans[*at].1.to_ms > spans[latest].1.from_ms) {
        return Err(format!("several stores wrote backups at that time; choose with --timeline: {}", describe()));
    }
    Ok(latest)
}

#[cfg(test)]
mod tests {
    use super::TimelineChoice::{Exactly, Obvious, Prefer};
    use super::*;

    #[test]
    fn a_restore_asks_only_if_timelines_overlap() {
        let spans = |first_end| [(1, Period { from_ms: 10, to_ms: first_end }), (3, Period { from_ms: 50, to_ms: 90 })];
        let moments = [Some(5), Some(20), Some(45), Some(55), None];
        let pick = |first_end, choice| moments.map(|at_ms| choose(&spans(first_end), choice, at_ms).ok());
        assert_eq!(pick(40, Obvious), [0, 0, 0, 1, 1].map(Some), "a disk that was rolled back");
        assert_eq!(pick(70, Obvious), [Some(0), Some(0), Some(0), None, None], "a clone");
        assert_eq!(pick(70, Prefer { cluster: 7, timeline: 3 }), [0, 0, 0, 1, 1].map(Some));
        assert_eq!(pick(40, Prefer { cluster: 7, timeline: 1 }), [Some(0); 5]);
        assert_eq!((pick(70, Exactly(3)), pick(70, Exactly(2))), ([Some(1); 5], [None; 5]));
    }
}
