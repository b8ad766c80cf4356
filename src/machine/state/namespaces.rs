//! The table of namespaces: their names, ids and host names.
//!
//! Invariants: an id is never reused. A table that never had a namespace adds nothing to the hash, so such states match
//! those of releases without namespaces. This module must not know the contents of a namespace.

use super::hash::{Kind, Part, Sum};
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
    last: NamespaceId,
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

fn hash_of(name: &str, id: NamespaceId) -> u128 {
    Part::new(Kind::Namespace).number(id.cast_signed()).field(name.as_bytes()).finish()
}

fn hash_of_host(host: &str, id: NamespaceId) -> u128 {
    Part::new(Kind::Namespace).number(id.cast_signed()).field(b"").field(host.as_bytes()).finish()
}

/// Hashes the most recently assigned id.
fn hash_of_given(last: NamespaceId) -> u128 {
    if last == 0 { 0 } else { hash_of("", last) }
}

fn hash_floor(floor: Revision) -> u128 {
    if floor == 0 { 0 } else { Part::new(Kind::Namespace).number(floor).finish() }
}

impl Namespaces {
    pub(crate) fn revision_floor(&self) -> Revision {
        self.revision_floor
    }

    pub(crate) fn raise_revision_floor(&mut self, revision: Revision, sum: &mut Sum) {
        sum.remove(hash_floor(self.revision_floor));
        self.revision_floor = self.revision_floor.max(revision);
        sum.add(hash_floor(self.revision_floor));
    }

    pub(crate) fn find(&self, name: &str) -> Option<NamespaceId> {
        self.by_name.get(name).copied()
    }

    pub(crate) fn name_of(&self, id: NamespaceId) -> Option<&Arc<str>> {
        self.names.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, NamespaceId)> {
        self.by_name.iter().map(|(name, id)| (name, *id))
    }

    pub(crate) fn of_host(&self, host: &str) -> Option<NamespaceId> {
        self.by_host.get(host).copied()
    }

    pub(crate) fn has_hosts(&self) -> bool {
        !self.by_host.is_empty()
    }

    pub(crate) fn hosts_of(&self, id: NamespaceId) -> impl Iterator<Item = &Arc<str>> {
        self.hosts.get(&id).into_iter().flatten()
    }

    pub(crate) fn create(&mut self, name: &str, hosts: &[String], sum: &mut Sum) -> Result<NamespaceId, Rejection> {
        self.ensure_free(hosts, None)?;
        if self.by_name.contains_key(name) {
            return Err(Rejection::NamespaceExists(name.to_owned()));
        }
        if self.by_name.len() >= limits::NAMESPACES_MAX {
            let limit = u64::try_from(limits::NAMESPACES_MAX).unwrap_or(u64::MAX);
            return Err(Rejection::LimitReached { what: TooMany::Namespaces, limit });
        }
        self.give(self.last + 1, sum);
        self.put(name.into(), self.last, sum);
        self.set_hosts(self.last, hosts, sum)?;
        Ok(self.last)
    }

    fn ensure_free(&self, hosts: &[String], of: Option<NamespaceId>) -> Result<(), Rejection> {
        let taken = hosts.iter().find_map(|host| Some((host, self.of_host(host).filter(|id| Some(*id) != of)?)));
        let Some((host, id)) = taken else { return Ok(()) };
        let name = self.name_of(id).map_or("", |name| name);
        let problem = format!("{host} leads to the namespace {name} already");
        Err(Rejection::Invalid { field: "hosts".to_owned(), problem })
    }

    pub(crate) fn set_hosts(&mut self, id: NamespaceId, hosts: &[String], sum: &mut Sum) -> Result<(), Rejection> {
        self.ensure_free(hosts, Some(id))?;
        self.drop_hosts(id, sum);
        hosts.iter().for_each(|host| self.put_host(host.as_str().into(), id, sum));
        Ok(())
    }

    fn put_host(&mut self, host: Arc<str>, id: NamespaceId, sum: &mut Sum) {
        let hash = hash_of_host(&host, id);
        self.hosts.entry(id).or_default().insert(Arc::clone(&host));
        if self.by_host.insert(host, id).is_none() {
            sum.add(hash);
        }
    }

    fn drop_hosts(&mut self, id: NamespaceId, sum: &mut Sum) {
        for host in self.hosts.remove(&id).unwrap_or_default() {
            self.by_host.remove(&host);
            sum.remove(hash_of_host(&host, id));
        }
    }

    pub(crate) fn delete(&mut self, id: NamespaceId, sum: &mut Sum) -> Result<(), Rejection> {
        let name = self.names.remove(&id).ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()))?;
        self.by_name.remove(&name);
        sum.remove(hash_of(&name, id));
        self.drop_hosts(id, sum);
        Ok(())
    }

    fn put(&mut self, name: Arc<str>, id: NamespaceId, sum: &mut Sum) {
        sum.add(hash_of(&name, id));
        self.names.insert(id, Arc::clone(&name));
        self.by_name.insert(name, id);
    }

    /// Sets the most recently assigned id.
    fn give(&mut self, last: NamespaceId, sum: &mut Sum) {
        sum.remove(hash_of_given(self.last));
        self.last = last;
        sum.add(hash_of_given(self.last));
    }

    /// Returns the table in its image format, or `None` if no namespace was ever created.
    pub(crate) fn portable(&self) -> Option<PortableNamespaces> {
        let names = || self.iter().map(|(name, id)| (Arc::clone(name), id)).collect();
        let hosts = || self.by_host.iter().map(|(host, id)| (Arc::clone(host), *id)).collect();
        (self.last != 0).then(|| PortableNamespaces { last: self.last, names: names(), hosts: hosts() })
    }

    pub(crate) fn restore(&mut self, portable: PortableNamespaces, sum: &mut Sum) -> Result<(), &'static str> {
        let PortableNamespaces { last, names, hosts } = portable;
        let is_known = |id: NamespaceId| id != 0 && id <= last;
        if self.last != 0 || last == 0 || !names.iter().all(|(_, id)| is_known(*id)) {
            return Err("namespaces twice, or with numbers that were not given");
        }
        let numbers: BTreeSet<NamespaceId> = names.iter().map(|(_, id)| *id).collect();
        if numbers.len() < names.len() {
            return Err("a number of a namespace twice");
        }
        self.give(last, sum);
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
    pub(crate) fn succeed(&mut self, backup: &Self, sum: &mut Sum) {
        let former = std::mem::take(&mut self.by_name);
        self.names.clear();
        former.iter().for_each(|(name, id)| sum.remove(hash_of(name, *id)));
        let ended: Vec<_> = former.iter().filter(|(name, _)| backup.find(name).is_none()).map(|(_, id)| *id).collect();
        ended.into_iter().for_each(|id| self.drop_hosts(id, sum));
        for (name, of_backup) in backup.iter() {
            let id = former.get(name).copied().unwrap_or_else(|| {
                self.give(self.last + 1, sum);
                let free: Vec<_> =
                    backup.hosts_of(of_backup).filter(|host| self.of_host(host).is_none()).cloned().collect();
                free.into_iter().for_each(|host| self.put_host(host, self.last, sum));
                self.last
            });
            self.put(Arc::clone(name), id, sum);
        }
    }

    /// The table's part of the state's hash.
    pub(crate) fn hash(&self) -> u128 {
        let names = self.iter().map(|(name, id)| hash_of(name, id));
        let hosts = self.by_host.iter().map(|(host, id)| hash_of_host(host, *id));
        names.chain(hosts).chain([hash_floor(self.revision_floor)]).fold(hash_of_given(self.last), u128::wrapping_add)
    }
}
