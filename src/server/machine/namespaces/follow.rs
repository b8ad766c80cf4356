//! Keeps the stores of a Raft group in line with group 0's table: plans an update, and carries it out once applied.
//!
//! Invariant: an update is the difference between two committed states, so any replica may plan it, however far behind
//! it is in group 0. This module must not know who proposes the update.

use super::{Machines, Readers};
use crate::read::View;
use crate::writer::Machine;
use tenure_model::group::{GroupId, GroupUpdate, HostedNamespace};
use tenure_model::{Fault, NamespaceId};

impl Readers {
    /// Returns what brings this group up to `cluster`, a view of group 0. `None` if the group is not behind that view.
    pub fn plan_group_update(&self, group: GroupId, cluster: &View) -> Option<GroupUpdate> {
        let (own, wanted) = (self.default_reader().view(), &cluster.root.namespaces);
        let (from_version, to_version) =
            (own.group_table().copied_version, wanted.groups().groups.get(&group)?.version);
        if to_version <= from_version {
            return None;
        }
        let deleted = own.root.namespaces.iter().filter(|(_, id)| wanted.groups().group_of_namespace(*id) != group);
        let hosted = wanted.groups().list_namespaces_in(group).filter_map(|(id, limits)| {
            let is_current = own.root.namespaces.is_hosted(id)
                && self.get(id).is_some_and(|reader| reader.view().namespace_limits() == limits);
            (!is_current).then_some(HostedNamespace { id, name: wanted.find_name(id)?.to_string(), limits })
        });
        let is_hosted =
            |name: &str| wanted.find_id(name).is_some_and(|id| wanted.groups().group_of_namespace(id) == group);
        Some(GroupUpdate {
            group,
            from_version,
            to_version,
            feature_level: cluster.feature_level(),
            value_bytes_max: cluster.value_bytes_max(),
            txn_limit: cluster.root.numbers.txn_limit,
            revision_floor: wanted.revision_floor(),
            rights: cluster.root.auth.to_root_rights(is_hosted),
            deleted: deleted.map(|(_, id)| id).collect(),
            hosted: hosted.collect(),
            current_move: wanted.groups().current_move.filter(|current| [current.from, current.to].contains(&group)),
        })
    }
}

impl Machines {
    /// Deletes, creates and changes stores as the update says.
    pub(super) fn update_hosted_stores(
        &mut self,
        update: &GroupUpdate,
        retired: &mut Vec<(NamespaceId, Machine)>,
    ) -> Result<(), Fault> {
        // Deleting comes first, so that a namespace that is created again starts above its old revision.
        update.deleted.iter().for_each(|id| self.retire_store(*id, retired));
        for HostedNamespace { id, limits, .. } in &update.hosted {
            match self.get(*id) {
                Some(_) => self.set_store_limits(*id, *limits),
                None => self.add_empty_store(*id, *limits)?,
            }
        }
        self.copy_settings_to_stores();
        Ok(())
    }
}
