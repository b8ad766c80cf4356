//! Backups of a cluster with several Raft groups. Such a backup is the state of group 0, together with the stores of the
//! namespaces that its table places in other groups. It may list a placed namespace without having its store.
//!
//! Invariant: only a backup has the store of a placed namespace, and a restore turns it into one of group 0. This module
//! must not know where the stores come from.

use super::{Images, Machines};
use crate::image::{Image, NAMESPACE, encode_image_block};
use crate::read::View;
use crate::state::namespaces::Namespaces;
use crate::writer::Machine;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use tenure_model::group::{GroupId, GroupTable, Placement};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, NamespaceId, Rejection};

impl Machines {
    /// Takes the stores of this state's namespaces from another group of the same cluster. A namespace that was moving
    /// may be in both, and the store that has got further is kept. Returns the namespaces that it took.
    pub fn add_stores_of_group(&mut self, mut group: Self) -> Vec<NamespaceId> {
        let mut taken = Vec::new();
        let progress = |machine: &Machine| (machine.root.numbers.revision, !machine.root.is_closed);
        for (_, id) in Arc::clone(&self.cluster).namespaces.iter() {
            let Some(theirs) = group.remove_store(id) else { continue };
            if self.get(id).is_none_or(|ours| progress(ours) < progress(&theirs)) {
                self.remove_store(id);
                self.insert_store(id, theirs);
                taken.push(id);
            }
        }
        self.publish_readers();
        taken
    }

    /// Returns the namespaces that this backup lists without their data.
    pub fn list_missing_namespaces(&self) -> Vec<String> {
        let missing = self.cluster.namespaces.iter().filter(|(_, id)| self.get(*id).is_none());
        missing.map(|(name, _)| name.to_string()).collect()
    }

    /// Whether this has a namespace's store, and not one that is frozen or adopted for a move.
    pub fn has_open_store(&self, id: NamespaceId) -> bool {
        self.get(id).is_some_and(|machine| !machine.root.is_closed)
    }

    /// Whether this is the state of a group other than 0, which lacks `default` and the cluster's users.
    pub fn is_single_group(&self) -> bool {
        self.cluster.namespaces.is_group_copy()
    }

    /// Takes a namespace's data out of this backup, as a standalone store. The backup then lists it as in `group`.
    pub fn split_off_namespace(&mut self, name: &str, group: GroupId) -> Option<Self> {
        let id = self.cluster.namespaces.find_id(name)?;
        let machine = self.remove_store(id)?;
        let placement = Placement { group, limits: machine.root.limits_with_quota() };
        self.update_store(DEFAULT_ID, |default| {
            default.root.namespaces.set_placement(id, placement, &mut default.root.sum);
            default.publish();
        });
        self.reload_cluster_state();
        self.publish_readers();
        Some(Self::from_store_alone(machine))
    }

    /// Checks that one entry of group 0 can replace the running cluster with this backup.
    pub fn check_replaces_cluster(&self, running: &View) -> Result<(), Rejection> {
        self.check_replaces_table(&running.root.namespaces)
    }

    pub(super) fn check_replaces_table(&self, running: &Namespaces) -> Result<(), Rejection> {
        if self.is_single_group() {
            return Err(Rejection::BadSnapshot(SINGLE_GROUP.to_owned()));
        }
        for (name, id) in running.iter() {
            let Some(listed) = self.cluster.namespaces.find_id(name) else { continue };
            let problem = match (running.groups().placements.get(&id), self.get(listed)) {
                (Some(Placement { group, .. }), Some(_)) => format!(
                    "it has the namespace {name}, which is in group {group}: restore it with `tenure snapshot restore`, \
                     which sends each group its part"
                ),
                (None, None) => {
                    format!("it lacks the data of the namespace {name}: delete that, or move it out of group 0")
                }
                _ => continue,
            };
            return Err(Rejection::BadSnapshot(problem));
        }
        Ok(())
    }

    /// Turns a backup into the state of a cluster without other groups. A namespace without a store is removed from the
    /// table, unless `is_kept`.
    pub(super) fn forget_groups(&mut self, is_kept: impl Fn(&str) -> bool) {
        let cluster = Arc::clone(&self.cluster);
        let mut missing = Vec::new();
        for (name, id) in cluster.namespaces.iter() {
            let reset = |Machine { root, .. }: &mut Machine| {
                root.set_closed(false);
                root.numbers.placement_version = 0;
            };
            if self.update_store(id, reset).is_none() && !is_kept(name) {
                missing.push(id);
            }
            if let Some(placement) = cluster.namespaces.groups().placements.get(&id) {
                self.set_store_limits(id, placement.limits);
            }
        }
        self.update_store(DEFAULT_ID, |Machine { root, .. }| {
            root.namespaces.set_groups(GroupTable::default(), &mut root.sum);
            missing.into_iter().for_each(|id| drop(root.namespaces.delete(id, &mut root.sum)));
        });
        self.reload_cluster_state();
    }
}

/// Why the state of one group cannot replace a cluster.
pub const SINGLE_GROUP: &str = "it has only the namespaces of one group: restore it with --lost-group or --ns";

impl Images {
    /// Returns the namespaces that are in other groups.
    pub fn list_placed(&self) -> Vec<NamespaceId> {
        let tables = self.default_image().into_iter().map(Image::group_table);
        tables.flat_map(|table| table.placements.keys().copied()).collect()
    }

    /// Like `write_to`, but for each placed namespace it emits the blocks that `read_placed` has, if any.
    pub fn write_with_placed<Blocks: Iterator<Item = Result<Bytes, Fault>>>(
        &self,
        read_placed: impl Fn(NamespaceId) -> Result<Option<Blocks>, Fault>,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let ids: BTreeSet<NamespaceId> = self.0.keys().copied().chain(self.list_placed()).collect();
        for id in ids {
            let (placed, own) = (read_placed(id)?, self.0.get(&id));
            if id != DEFAULT_ID && (placed.is_some() || own.is_some()) {
                emit(&encode_image_block(NAMESPACE, &id)?)?;
            }
            match (placed, own) {
                (Some(mut blocks), _) => blocks.try_for_each(|block| go_on().and_then(|()| emit(&block?)))?,
                (None, Some(image)) => image.write_to(go_on, emit)?,
                (None, None) => {}
            }
        }
        Ok(())
    }
}
