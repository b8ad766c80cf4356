//! Adds the namespaces of the other Raft groups to a rebuilt state of group 0.
//!
//! A moving namespace's data is not in the log of its new group. Until that group has a newer image, it can be rebuilt
//! only up to the move, and the namespace comes from its old group at that moment. This module must not know how one
//! group is rebuilt.

use super::summary::{Ending, GroupMoment};
use super::{GroupState, Rebuilder};
use crate::error::BackupError;
use tenure_model::NamespaceId;
use tenure_model::group::{GROUP_0, GroupId, Stage};

/// Returns the last moment before a namespace moved in, if the group's replay had to stop there.
fn find_time_before_move(moment: GroupMoment) -> Option<u64> {
    (moment.ending == Ending::Move).then_some(moment.as_of_ms)
}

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

        let mut before_moves = Vec::from_iter(find_time_before_move(state.own));
        for &group in &groups {
            if is_complete(state) {
                return Ok(());
            }
            match self.add_group(state, group, self.request.at_ms).await {
                Ok(moment) => before_moves.extend(find_time_before_move(moment)),
                Err(BackupError::Wanted(why)) if has_needed(group) => {
                    self.request.place.warn(&format!("group {group} cannot be restored: {why}"));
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

    /// Returns how far the group was rebuilt.
    async fn add_group(
        &self,
        state: &mut GroupState,
        group: GroupId,
        at_ms: Option<u64>,
    ) -> Result<GroupMoment, BackupError> {
        let catalog = self.timeline.fetch_catalog(&self.request.place, group).await?;
        let dir = self.dir.join(format!("group-{group}-{}", at_ms.unwrap_or(u64::MAX)));
        std::fs::create_dir_all(&dir).map_err(|error| BackupError::store(&dir.display().to_string(), error))?;
        let other = Box::pin(self.rebuild_group(group, &catalog, at_ms, &dir)).await?;
        state.moment.at_ms = state.moment.at_ms.max(other.moment.at_ms);
        state.moment.entries += other.moment.entries;
        state.reached_ms = state.reached_ms.max(other.reached_ms);
        let taken = state.machines.add_stores_of_group(other.machines);
        state.added.extend(taken.into_iter().map(|id| (id, other.own)));
        Ok(other.own)
    }
}
