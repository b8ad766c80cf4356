//! The table of namespaces: their names, ids and host names, and the Raft groups that hold them. In a group other
//! than 0 it lists only that group's namespaces.
//!
//! Invariants: an id is never reused. A table that never had a namespace adds nothing to the hash, so such states match
//! those of releases without namespaces. This module must not know the contents of a namespace.

use super::hash::{HashSum, ItemHasher, ItemKind};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use tenure_model::codec::Since;
use tenure_model::group::{GroupTable, GroupUpdate, HostedNamespace, Placement};
use tenure_model::log::NamespaceLimits;
use tenure_model::namespace::NamespaceColor;
use tenure_model::{NamespaceId, Rejection, Revision, codec, failure::TooMany, limits};

#[derive(Debug, Clone, Default)]
pub(crate) struct Namespaces {
    by_name: OrdMap<Arc<str>, NamespaceId>,
    /// The namespace of each host name. A host name belongs to only one.
    by_host: OrdMap<Arc<str>, NamespaceId>,
    /// The reverse of `by_name` and `by_host`.
    names: OrdMap<NamespaceId, Arc<str>>,
    hosts: OrdMap<NamespaceId, BTreeSet<Arc<str>>>,
    colors: OrdMap<NamespaceId, NamespaceColor>,
    /// The most recently assigned id.
    last_id: NamespaceId,
    /// The highest revision of any deleted namespace, or 0. New namespaces start above it.
    revision_floor: Revision,
    /// It is small and changes rarely, so a change copies and hashes all of it.
    groups: Arc<GroupTable>,
}

/// The image format of the table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PortableNamespaces {
    last: NamespaceId,
    names: Vec<(Arc<str>, NamespaceId)>,
    hosts: Vec<(Arc<str>, NamespaceId)>,
    #[serde(with = "Since::<5>")]
    colors: Vec<(NamespaceId, NamespaceColor)>,
}

fn hash_name(name: &str, id: NamespaceId) -> u128 {
    ItemHasher::new(ItemKind::Namespace).add_number(id.cast_signed()).add_bytes(name.as_bytes()).finish()
}

fn hash_host(host: &str, id: NamespaceId) -> u128 {
    ItemHasher::new(ItemKind::Namespace).add_number(id.cast_signed()).add_bytes(b"").add_bytes(host.as_bytes()).finish()
}

fn hash_color(id: NamespaceId, color: NamespaceColor) -> u128 {
    ItemHasher::new(ItemKind::Color).add_number(id.cast_signed()).add_bytes(color.name().as_bytes()).finish()
}

/// Hashes the most recently assigned id.
fn hash_last_id(last: NamespaceId) -> u128 {
    if last == 0 { 0 } else { hash_name("", last) }
}

fn hash_revision_floor(floor: Revision) -> u128 {
    if floor == 0 { 0 } else { ItemHasher::new(ItemKind::Namespace).add_number(floor).finish() }
}

fn hash_groups(table: &GroupTable) -> u128 {
    if *table == GroupTable::default() {
        return 0;
    }
    // Plain data always encodes.
    ItemHasher::new(ItemKind::Groups).add_bytes(&codec::encode(table).unwrap_or_default()).finish()
}

impl Namespaces {
    pub(crate) fn revision_floor(&self) -> Revision {
        self.revision_floor
    }

    pub(crate) fn raise_revision_floor(&mut self, revision: Revision, sum: &mut HashSum) {
        sum.remove(hash_revision_floor(self.revision_floor));
        self.revision_floor = self.revision_floor.max(revision);
        sum.add(hash_revision_floor(self.revision_floor));
    }

    pub(crate) fn find_id(&self, name: &str) -> Option<NamespaceId> {
        self.by_name.get(name).copied()
    }

    pub(crate) fn find_name(&self, id: NamespaceId) -> Option<&Arc<str>> {
        self.names.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, NamespaceId)> {
        self.by_name.iter().map(|(name, id)| (name, *id))
    }

    pub(crate) fn find_by_host(&self, host: &str) -> Option<NamespaceId> {
        self.by_host.get(host).copied()
    }

    pub(crate) fn has_hosts(&self) -> bool {
        !self.by_host.is_empty()
    }

    pub(crate) fn list_hosts(&self, id: NamespaceId) -> impl Iterator<Item = &Arc<str>> {
        self.hosts.get(&id).into_iter().flatten()
    }

    pub(crate) fn create(&mut self, name: &str, hosts: &[String], sum: &mut HashSum) -> Result<NamespaceId, Rejection> {
        self.require_unused_hosts(hosts, None)?;
        if self.by_name.contains_key(name) {
            return Err(Rejection::NamespaceExists(name.to_owned()));
        }
        if self.by_name.len() >= limits::NAMESPACES_MAX {
            let limit = u64::try_from(limits::NAMESPACES_MAX).unwrap_or(u64::MAX);
            return Err(Rejection::LimitReached { what: TooMany::Namespaces, limit });
        }
        self.set_last_id(self.last_id + 1, sum);
        self.put(name.into(), self.last_id, sum);
        self.set_hosts(self.last_id, hosts, sum)?;
        Ok(self.last_id)
    }

    fn require_unused_hosts(&self, hosts: &[String], of: Option<NamespaceId>) -> Result<(), Rejection> {
        let taken = hosts.iter().find_map(|host| Some((host, self.find_by_host(host).filter(|id| Some(*id) != of)?)));
        let Some((host, id)) = taken else { return Ok(()) };
        let name = self.find_name(id).map_or("", |name| name);
        let problem = format!("{host} leads to the namespace {name} already");
        Err(Rejection::invalid("hosts", problem))
    }

    pub(crate) fn set_hosts(&mut self, id: NamespaceId, hosts: &[String], sum: &mut HashSum) -> Result<(), Rejection> {
        self.require_unused_hosts(hosts, Some(id))?;
        self.remove_hosts(id, sum);
        hosts.iter().for_each(|host| self.put_host(host.as_str().into(), id, sum));
        Ok(())
    }

    fn put_host(&mut self, host: Arc<str>, id: NamespaceId, sum: &mut HashSum) {
        let hash = hash_host(&host, id);
        self.hosts.entry(id).or_default().insert(Arc::clone(&host));
        if self.by_host.insert(host, id).is_none() {
            sum.add(hash);
        }
    }

    fn remove_hosts(&mut self, id: NamespaceId, sum: &mut HashSum) {
        for host in self.hosts.remove(&id).unwrap_or_default() {
            self.by_host.remove(&host);
            sum.remove(hash_host(&host, id));
        }
    }

    pub(crate) fn find_color(&self, id: NamespaceId) -> Option<NamespaceColor> {
        self.colors.get(&id).copied()
    }

    pub(crate) fn set_color(&mut self, id: NamespaceId, color: Option<NamespaceColor>, sum: &mut HashSum) {
        if let Some(former) = self.colors.remove(&id) {
            sum.remove(hash_color(id, former));
        }
        if let Some(color) = color {
            sum.add(hash_color(id, color));
            self.colors.insert(id, color);
        }
    }

    pub(crate) fn delete(&mut self, id: NamespaceId, sum: &mut HashSum) -> Result<(), Rejection> {
        let name = self.names.remove(&id).ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()))?;
        self.by_name.remove(&name);
        sum.remove(hash_name(&name, id));
        self.remove_hosts(id, sum);
        self.set_color(id, None, sum);
        if self.groups.current_move.is_some_and(|current| current.namespace == id) {
            self.end_move(sum);
        }
        if self.groups.placements.contains_key(&id) {
            self.remove_placement(id, &name, sum);
        }
        Ok(())
    }

    fn put(&mut self, name: Arc<str>, id: NamespaceId, sum: &mut HashSum) {
        sum.add(hash_name(&name, id));
        self.names.insert(id, Arc::clone(&name));
        self.by_name.insert(name, id);
    }

    /// Sets the most recently assigned id.
    fn set_last_id(&mut self, last: NamespaceId, sum: &mut HashSum) {
        sum.remove(hash_last_id(self.last_id));
        self.last_id = last;
        sum.add(hash_last_id(self.last_id));
    }

    /// Returns the table in its image format, or `None` if no namespace was ever created.
    pub(crate) fn to_portable(&self) -> Option<PortableNamespaces> {
        let names = || self.iter().map(|(name, id)| (Arc::clone(name), id)).collect();
        let hosts = || self.by_host.iter().map(|(host, id)| (Arc::clone(host), *id)).collect();
        let colors = || self.colors.iter().map(|(id, color)| (*id, *color)).collect();
        (self.last_id != 0).then(|| PortableNamespaces {
            last: self.last_id,
            names: names(),
            hosts: hosts(),
            colors: colors(),
        })
    }

    pub(crate) fn restore(&mut self, portable: PortableNamespaces, sum: &mut HashSum) -> Result<(), &'static str> {
        let PortableNamespaces { last, names, hosts, colors } = portable;
        let is_known = |id: NamespaceId| id != 0 && id <= last;
        if self.last_id != 0 || last == 0 || !names.iter().all(|(_, id)| is_known(*id)) {
            return Err("namespaces twice, or with numbers that were not given");
        }
        let numbers: BTreeSet<NamespaceId> = names.iter().map(|(_, id)| *id).collect();
        if numbers.len() < names.len() {
            return Err("a number of a namespace twice");
        }
        self.set_last_id(last, sum);
        for (name, id) in names {
            if self.by_name.contains_key(&name) {
                return Err("a namespace twice");
            }
            self.put(name, id, sum);
        }
        for (host, id) in hosts {
            if self.by_host.contains_key(&host) || !numbers.contains(&id) {
                return Err("a host name twice, or of no namespace");
            }
            self.put_host(host, id, sum);
        }
        colors.into_iter().for_each(|(id, color)| self.set_color(id, Some(color), sum));
        Ok(())
    }

    /// Takes over the names of a backup. A namespace that exists here keeps its id, host names and colour. The others get new
    /// ids, and those of their host names that are free.
    pub(crate) fn replace_with_backup(&mut self, backup: &Self, sum: &mut HashSum) {
        let former = std::mem::take(&mut self.by_name);
        self.names.clear();
        former.iter().for_each(|(name, id)| sum.remove(hash_name(name, *id)));
        let ended: Vec<_> =
            former.iter().filter(|(name, _)| backup.find_id(name).is_none()).map(|(_, id)| *id).collect();
        for id in ended {
            self.remove_hosts(id, sum);
            self.set_color(id, None, sum);
        }
        for (name, of_backup) in backup.iter() {
            let id = former.get(name).copied().unwrap_or_else(|| {
                self.set_last_id(self.last_id + 1, sum);
                let free: Vec<_> =
                    backup.list_hosts(of_backup).filter(|host| self.find_by_host(host).is_none()).cloned().collect();
                free.into_iter().for_each(|host| self.put_host(host, self.last_id, sum));
                self.set_color(self.last_id, backup.find_color(of_backup), sum);
                self.last_id
            });
            self.put(Arc::clone(name), id, sum);
        }
    }

    /// The table's part of the state's hash.
    pub(crate) fn hash(&self) -> u128 {
        let names = self.iter().map(|(name, id)| hash_name(name, id));
        let hosts = self.by_host.iter().map(|(host, id)| hash_host(host, *id));
        names
            .chain(hosts)
            .chain(self.colors.iter().map(|(id, color)| hash_color(*id, *color)))
            .chain([hash_revision_floor(self.revision_floor), hash_groups(&self.groups)])
            .fold(hash_last_id(self.last_id), u128::wrapping_add)
    }
}

/// Raft groups.
impl Namespaces {
    pub(crate) fn groups(&self) -> &Arc<GroupTable> {
        &self.groups
    }

    pub(crate) fn set_groups(&mut self, table: GroupTable, sum: &mut HashSum) {
        sum.remove(hash_groups(&self.groups));
        sum.add(hash_groups(&table));
        self.groups = Arc::new(table);
    }

    /// Changes the table of groups. A rejected change leaves no trace.
    pub(crate) fn change_groups<T>(
        &mut self,
        sum: &mut HashSum,
        change: impl FnOnce(&mut GroupTable) -> Result<T, Rejection>,
    ) -> Result<T, Rejection> {
        let mut table = GroupTable::clone(&self.groups);
        let result = change(&mut table)?;
        self.set_groups(table, sum);
        Ok(result)
    }

    /// Whether this is the table of a group other than 0.
    pub(crate) fn is_group_copy(&self) -> bool {
        self.groups.copied_version != 0
    }

    /// Whether a namespace is assigned to the group with this table. One that is still moving to that group is not.
    pub(crate) fn is_hosted(&self, id: NamespaceId) -> bool {
        self.names.contains_key(&id) && !self.groups.placements.contains_key(&id)
    }

    fn end_move(&mut self, sum: &mut HashSum) {
        let mut table = GroupTable::clone(&self.groups);
        table.end_move();
        self.set_groups(table, sum);
    }

    pub(crate) fn set_placement(&mut self, id: NamespaceId, placement: Placement, sum: &mut HashSum) {
        let mut table = GroupTable::clone(&self.groups);
        table.placements.insert(id, placement);
        table.mark_changed(placement.group);
        self.set_groups(table, sum);
    }

    fn remove_placement(&mut self, id: NamespaceId, name: &str, sum: &mut HashSum) {
        let mut table = GroupTable::clone(&self.groups);
        let Some(Placement { group, .. }) = table.placements.remove(&id) else { return };
        table.mark_changed(group);
        if let Some(group) = table.groups.get_mut(&group) {
            group.pending_deletions.insert(name.to_owned(), group.version);
        }
        self.set_groups(table, sum);
    }

    /// Records a namespace's limits if it is in another group. In group 0, its store has them.
    pub(crate) fn set_placed_limits(&mut self, id: NamespaceId, limits: NamespaceLimits, sum: &mut HashSum) {
        if let Some(placement) = self.groups.placements.get(&id).copied() {
            self.set_placement(id, Placement { limits, ..placement }, sum);
        }
    }

    /// Gives every group a new version to follow. Does nothing while there are no groups.
    pub(crate) fn mark_all_groups_changed(&mut self, has_changed_rights: bool, sum: &mut HashSum) {
        if self.groups.groups.is_empty() {
            return;
        }
        let mut table = GroupTable::clone(&self.groups);
        table.last_version += 1;
        table.groups.values_mut().for_each(|group| group.version = table.last_version);
        if has_changed_rights {
            table.rights_version = table.last_version;
        }
        self.set_groups(table, sum);
    }

    /// Gives the group of a namespace a new version to follow, unless that is group 0.
    pub(crate) fn mark_group_changed(&mut self, namespace: NamespaceId, sum: &mut HashSum) {
        if let Some(placement) = self.groups.placements.get(&namespace).copied() {
            self.set_placement(namespace, placement, sum);
        }
    }

    /// Gives a namespace to group 0, and has its former group drop it.
    pub(crate) fn clear_placement(&mut self, id: NamespaceId, sum: &mut HashSum) -> Option<Placement> {
        let mut table = GroupTable::clone(&self.groups);
        let placement = table.placements.remove(&id)?;
        table.mark_changed(placement.group);
        self.set_groups(table, sum);
        Some(placement)
    }

    /// Applies an update to a group's own table.
    pub(crate) fn follow_cluster(&mut self, update: &GroupUpdate, sum: &mut HashSum) {
        for id in &update.deleted {
            // The update was planned against this table, so the namespace exists.
            self.delete(*id, sum).ok();
        }
        for HostedNamespace { id, name, .. } in &update.hosted {
            if self.find_name(*id).is_none() {
                self.set_last_id(self.last_id.max(*id), sum);
                self.put(name.as_str().into(), *id, sum);
            }
        }
        self.raise_revision_floor(update.revision_floor, sum);
        let GroupUpdate { group: own_group, to_version: copied_version, current_move, .. } = *update;
        let restores = self.groups.restores.clone();
        self.set_groups(GroupTable { copied_version, own_group, current_move, restores, ..GroupTable::default() }, sum);
    }
}
