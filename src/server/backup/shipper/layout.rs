//! Records in group 0's backup which other groups exist, and which namespaces they have. Without that, the objects
//! could not show that a group's backup is missing.

use super::{GroupShipper, TermState};
use crate::error::BackupError;
use crate::markers::{self, LayoutObject};
use bytes::Bytes;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_raft::log_time;

impl GroupShipper {
    /// Writes the markers that the table needs now. It must run before an object that may hold a change of the table.
    pub(super) async fn record_layout(&self, work: &TermState) -> Result<(), BackupError> {
        if self.group != GROUP_0 {
            return Ok(());
        }
        let mut known = work.markers.lock().await;
        let (table, layout) = {
            let view = self.consensus.reader().view();
            // The cluster has never had another group. Checking `groups` instead would miss the removal of the last
            // one.
            if view.group_table().last_group == GROUP_0 {
                return Ok(());
            }
            (view.group_table().clone(), view.describe_layout())
        };

        // No restore needs an empty group. Recording it would show a gap until its first image.
        let is_needed = |id: GroupId| {
            table.placements.values().any(|placement| placement.group == id)
                || table.current_move.is_some_and(|moving| moving.to == id)
        };
        let is_new = |id: &GroupId| is_needed(*id) && !known.added_ms.contains_key(id);
        for group in table.groups.keys().copied().filter(is_new).collect::<Vec<_>>() {
            let at_ms = self.find_first_unshipped_time(work).await?.unwrap_or(layout.at_ms);
            self.put_marker(work, &markers::group_added_name(group, at_ms), Bytes::new()).await?;
            known.added_ms.insert(group, at_ms);
        }

        let is_gone = |id: &GroupId| !table.groups.contains_key(id) && !known.removed_ms.contains_key(id);
        for group in known.added_ms.keys().copied().filter(is_gone).collect::<Vec<_>>() {
            self.put_marker(work, &markers::group_removed_name(group, layout.at_ms), Bytes::new()).await?;
            known.removed_ms.insert(group, layout.at_ms);
        }

        if known.layouts.last().is_none_or(|newest| newest.version < table.last_version) {
            let seal = self.get_or_load_keys(work).await?;
            let object = LayoutObject {
                version: table.last_version,
                at_ms: layout.at_ms,
                is_sealed: seal.is_encryption_enabled(),
            };
            let text = serde_json::to_vec(&layout.namespaces).map_err(|error| BackupError::store("a layout", error))?;
            self.put_marker(work, &object.stored_name(), seal.encrypt(text)?).await?;
            known.layouts = [object].into();
        }
        Ok(())
    }

    /// Returns the earliest time at which something can have happened that the backup lacks.
    async fn find_first_unshipped_time(&self, work: &TermState) -> Result<Option<u64>, BackupError> {
        for index in work.shipped_index().saturating_add(1).. {
            let entries = self.consensus.storage().read_log(index, 1).await?.unwrap_or_default();
            let Some(first) = entries.get(..1) else { break };
            if let Some(at_ms) = log_time(first)? {
                return Ok(Some(at_ms));
            }
        }
        Ok(None)
    }

    pub(super) async fn put_marker(&self, work: &TermState, name: &str, bytes: Bytes) -> Result<(), BackupError> {
        self.place.put_if_absent(&work.full_object_name(name, false), bytes).await.map(drop)
    }
}
