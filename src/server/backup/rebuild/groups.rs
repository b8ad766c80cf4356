//! Adds the namespaces of the other Raft groups to a rebuilt state of group 0.
//!
//! A moving namespace's data is not in the log of its new group. Until that group has a newer image, it can be rebuilt
//! only up to the move, and the namespace comes from its old group at that moment. This module must not know how one
//! group is rebuilt.

use super::{GroupState, Rebuilder};
use crate::backup::catalog::{self, Catalog};
use crate::backup::error::BackupError;
use crate::env::format_timestamp;
use crate::model::NamespaceId;
use crate::model::group::{GROUP_0, GroupId, Stage};
use crate::model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use std::collections::BTreeMap;

/// How much earlier than the others a group's backup may end without a warning. The newest writes are always on their
/// way, and the groups' clocks differ.
const END_TOLERANCE_MS: u64 = 10_000;

impl Rebuilder<'_> {
    /// With `only`, it reads no more groups than it needs for that namespace. A namespace that no backup has at that
    /// time stays without a store.
    pub(super) async fn add_other_groups(&self, state: &mut GroupState, only: Option<&str>) -> Result<(), BackupError> {
        let view = state.machines.reader().view();
        let needed = view.namespaces().into_iter().filter(|(name, _)| only.is_none_or(|only| only == &**name));
        let (needed, table): (Vec<NamespaceId>, _) = (needed.map(|(_, id)| id).collect(), view.group_table().clone());
        drop(view);
        let has_needed = |group: GroupId| needed.iter().any(|id| table.group_of_namespace(*id) == group);
        let formed = table.groups.iter().filter(|(_, group)| group.stage == Stage::Formed);
        let mut groups: Vec<GroupId> = formed.map(|(id, _)| *id).collect();
        groups.sort_by_key(|group| !has_needed(*group));
        let is_complete = |state: &GroupState| needed.iter().all(|id| state.machines.has_open_store(*id));

        let mut before_moves = Vec::from_iter(state.stopped_at_ms);
        for &group in &groups {
            if is_complete(state) {
                return Ok(());
            }
            match self.add_group(state, group, self.wanted.at_ms).await {
                Ok(stopped_at_ms) => before_moves.extend(stopped_at_ms),
                Err(BackupError::Wanted(why)) if has_needed(group) => {
                    self.wanted.place.warn(&format!("group {group} cannot be restored: {why}"));
                }
                Err(BackupError::Wanted(_)) => {}
                Err(error) => return Err(error),
            }
        }
        groups.push(GROUP_0);
        for (at_ms, &group) in before_moves.iter().flat_map(|at_ms| groups.iter().map(move |group| (*at_ms, group))) {
            if is_complete(state) {
                break;
            }
            match self.add_group(state, group, Some(at_ms)).await {
                Ok(_) | Err(BackupError::Wanted(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Names the namespaces that are older than the moment that the restore reports. The objects do not tell whether
    /// their group was idle or its backup had stalled.
    pub(super) fn warn_about_early_ends(&self, state: &GroupState, only: Option<&str>) {
        let view = state.machines.reader().view();
        let mut namespaces = BTreeMap::from_iter(view.namespaces());
        namespaces.insert(DEFAULT_NAME.into(), DEFAULT_ID);
        namespaces.retain(|name, id| only.is_none_or(|only| only == &**name) && state.machines.has_open_store(*id));
        for (&group, &end_ms) in &state.ends {
            let in_group = namespaces.iter().filter(|(_, id)| view.group_table().group_of_namespace(**id) == group);
            let names: Vec<&str> = in_group.map(|(name, _)| &**name).collect();
            let early_ms = state.moment.at_ms.saturating_sub(end_ms);
            if !names.is_empty() && early_ms > END_TOLERANCE_MS {
                self.wanted.place.warn(&format!(
                    "the backup of group {group} ends at {}, {} s before the newest restored write. If these namespaces \
                     were written after that, those writes are missing: {}",
                    format_timestamp(end_ms),
                    early_ms / 1_000,
                    names.join(", ")
                ));
            }
        }
    }

    /// Returns the time at which the group's replay had to stop, if any.
    async fn add_group(
        &self,
        state: &mut GroupState,
        group: GroupId,
        at_ms: Option<u64>,
    ) -> Result<Option<u64>, BackupError> {
        let folder = catalog::group_folder(&catalog::cluster_folder(self.cluster), group);
        let catalog = Catalog::fetch(&self.wanted.place, &folder).await?;
        let dir = self.dir.join(format!("group-{group}-{}", at_ms.unwrap_or(u64::MAX)));
        std::fs::create_dir_all(&dir).map_err(|error| BackupError::store(&dir.display().to_string(), error))?;
        let other = Box::pin(self.rebuild_group(group, &catalog, at_ms, &dir)).await?;
        state.moment.at_ms = state.moment.at_ms.max(other.moment.at_ms);
        state.moment.entries += other.moment.entries;
        state.ends.extend(other.ends);
        state.machines.add_stores_of_group(other.machines);
        Ok(other.stopped_at_ms)
    }
}
