//! The table of namespaces: their names, ids and host names.
//!
//! Invariants: an id is never reused. A table that never had a namespace adds nothing to the hash, so such states match
//! those of releases without namespaces. This module must not know the contents of a namespace.

use super::hash::{HashSum, ItemHasher, ItemKind};
use crate::model::{NamespaceId, Rejection, Revision, failure::TooMany, limits};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub(crate) struct Namespaces {
    by_name: OrdMap<Arc<str>, NamespaceId>,
    /// The namespace of each host name. A host name belongs to only one.
    by_host: OrdMap<Arc<str>, NamespaceId>,
    /// The reverse of `by_name` and `by_host`.
    names: OrdMap<NamespaceId, Arc<str>>,
    hosts: OrdMap<NamespaceId, BTreeSet<Arc<str>>>,
    /// The most recently assigned id.
    last_id: NamespaceId,
    /// The highest revision of any deleted namespace, or 0. New namespaces start above it.
    revision_floor: Revision,
}

/// The image format of the table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PortableNamespaces {
    last: NamespaceId,
    names: Vec<(Arc<str>, NamespaceId)>,
    hosts: Vec<(Arc<str>, NamespaceId)>,
}

fn hash_name(name: &str, id: NamespaceId) -> u128 {
    ItemHasher::new(ItemKind::Namespace).add_number(id.cast_signed()).add_bytes(name.as_bytes()).finish()
}

fn hash_host(host: &str, id: NamespaceId) -> u128 {
    ItemHasher::new(ItemKind::Namespace).add_number(id.cast_signed()).add_bytes(b"").add_bytes(host.as_bytes()).finish()
}

/// Hashes the most recently assigned id.
fn hash_last_id(last: NamespaceId) -> u128 {
    if last == 0 { 0 } else { hash_name("", last) }
}

fn hash_revision_floor(floor: Revision) -> u128 {
    if floor == 0 { 0 } else { ItemHasher::new(ItemKind::Namespace).add_number(floor).finish() }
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
        Err(Rejection::Invalid { field: "hosts".to_owned(), problem })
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

    pub(crate) fn delete(&mut self, id: NamespaceId, sum: &mut HashSum) -> Result<(), Rejection> {
        let name = self.names.remove(&id).ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()))?;
        self.by_name.remove(&name);
        sum.remove(hash_name(&name, id));
        self.remove_hosts(id, sum);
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
        (self.last_id != 0).then(|| PortableNamespaces { last: self.last_id, names: names(), hosts: hosts() })
    }

    pub(crate) fn restore(&mut self, portable: PortableNamespaces, sum: &mut HashSum) -> Result<(), &'static str> {
        let PortableNamespaces { last, names, hosts } = portable;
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
        Ok(())
    }

    /// Takes over the names of a backup. A namespace that exists here keeps its id and host names. The others get new
    /// ids, and those of their host names that are free.
    pub(crate) fn replace_with_backup(&mut self, backup: &Self, sum: &mut HashSum) {
        let former = std::mem::take(&mut self.by_name);
        self.names.clear();
        former.iter().for_each(|(name, id)| sum.remove(hash_name(name, *id)));
        let ended: Vec<_> =
            former.iter().filter(|(name, _)| backup.find_id(name).is_none()).map(|(_, id)| *id).collect();
        ended.into_iter().for_each(|id| self.remove_hosts(id, sum));
        for (name, of_backup) in backup.iter() {
            let id = former.get(name).copied().unwrap_or_else(|| {
                self.set_last_id(self.last_id + 1, sum);
                let free: Vec<_> =
                    backup.list_hosts(of_backup).filter(|host| self.find_by_host(host).is_none()).cloned().collect();
                free.into_iter().for_each(|host| self.put_host(host, self.last_id, sum));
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
            .chain([hash_revision_floor(self.revision_floor)])
            .fold(hash_last_id(self.last_id), u128::wrapping_add)
    }
}
