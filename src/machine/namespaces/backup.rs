//! Restores a backup into running stores: into all of them, or into one namespace.

use super::entry::reject;
use super::{AppliedEntry, Changes, Machines, default_is_away};
use crate::machine::apply::Outcome;
use crate::machine::image::Image;
use crate::machine::image::restore::Restored;
use crate::machine::read::Reader;
use crate::machine::renew::{LeasePolicy, LeftOut};
use crate::machine::state::root::{Limits, Root};
use crate::machine::writer::{Machine, Options};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{Batch, Fault, LogPosition, NamespaceId, Rejection, Reply};
use bytes::Bytes;
use std::sync::Arc;

impl Machines {
    /// Loads an image that shares its engines and value cache with the stores being served, so that one of its stores
    /// can replace a namespace there.
    ///
    /// # Errors
    /// As `restore`.
    pub fn restore_beside(
        served: &Reader,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        let values = Arc::new(served.view().root.values.beside());
        Self::from_restored(Restored::over(None, values, options, blocks)?)
    }

    /// Returns one namespace's state after the last applied entry, as the image of a standalone store.
    #[must_use]
    pub fn image_of(&self, namespace: NamespaceId) -> Option<Image> {
        self.get(namespace).map(|machine| machine.image().alone())
    }

    /// Applies a log entry that restores a backup, with `Machine::succeed`. No namespace may be detached.
    ///
    /// With `only`, that namespace gets the backup's only store, or the store of the same name. Without it, all
    /// namespaces are replaced, and those that the backup lacks are deleted. Either way, a namespace that exists keeps
    /// its id, limits and host names.
    ///
    /// # Errors
    /// As `Machine::succeed`.
    pub fn apply_restore(
        &mut self,
        only: Option<NamespaceId>,
        mut backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<AppliedEntry, Fault> {
        let mut applied = AppliedEntry::default();
        let replacements = match only {
            None => self.match_all(&mut backup)?,
            Some(id) => {
                self.pass_over(at, batch)?;
                let name = self.cluster.namespaces.name_of(id);
                let name = name.ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()));
                let machine = match name.and_then(|name| backup.into_store(name)) {
                    Ok(machine) => machine,
                    Err(rejection) => return Ok(AppliedEntry { outcomes: vec![reject(rejection)], ..applied }),
                };
                applied.retired.extend(self.get(id).map(|former| (id, Machine::from_root(former.root.clone()))));
                vec![(id, machine)]
            }
        };
        for (id, machine) in replacements {
            applied.changes.push(self.replace_store(id, machine, at, batch)?);
        }
        applied.changes.sort_by_key(|changes| changes.namespace);
        for id in self.readers.ids() {
            if id != DEFAULT_ID && self.cluster.namespaces.name_of(id).is_none() {
                applied.retired.extend(self.take(id).map(|machine| (id, machine)));
            }
        }
        self.publish_readers();
        let revision = applied.changes.first().and_then(|first| first.replaced_at).unwrap_or_default();
        applied.outcomes.push(Outcome { result: Ok(Reply::Restored { revision }), replayed: false });
        Ok(applied)
    }

    /// Takes all stores out of a backup, `default` first, and gives each the id that it will have here.
    fn match_all(&mut self, backup: &mut Self) -> Result<Vec<(NamespaceId, Machine)>, Fault> {
        let mut default = backup.take(DEFAULT_ID).ok_or_else(default_is_away)?;
        let theirs = Arc::clone(&backup.cluster);
        let dropped = self.cluster.namespaces.iter().filter(|(name, _)| theirs.namespaces.find(name).is_none());
        let revisions = dropped.filter_map(|(_, id)| Some(self.get(id)?.root.numbers.revision));
        self.retire_revisions(revisions.fold(theirs.namespaces.revision_floor(), Ord::max));
        // Replace the table before any reader can see it: the backup's ids may mean other namespaces here.
        let Root { namespaces, sum, .. } = &mut default.root;
        sum.remove(namespaces.hash());
        namespaces.clone_from(&self.cluster.namespaces);
        sum.add(namespaces.hash());
        namespaces.succeed(&theirs.namespaces, sum);
        let matched =
            namespaces.iter().filter_map(|(name, id)| Some((id, backup.take(theirs.namespaces.find(name)?)?)));
        let mut stores: Vec<_> = matched.collect();
        stores.insert(0, (DEFAULT_ID, default));
        Ok(stores)
    }

    fn replace_store(
        &mut self,
        namespace: NamespaceId,
        backup: Machine,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<Changes, Fault> {
        let limits = self.get(namespace).unwrap_or(&backup).root.limited_to();
        let mut machine = self.take(namespace).map_or_else(|| self.create_store(), Ok)?;
        let applied = machine.succeed(backup, at, batch)?;
        // `default` is where the cluster's settings come from.
        if namespace != DEFAULT_ID {
            machine.follow(&self.cluster);
            machine.set_limits(limits);
            machine.publish();
        }
        self.put(namespace, machine);
        self.publish_cluster();
        Ok(Changes { leases: applied.leases, replaced_at: Some(applied.revision), ..Changes::none(namespace) })
    }

    /// Counts what a restore of this backup leaves out: in all namespaces, or in the one that is restored.
    pub(crate) fn count_left_out(&self, policy: LeasePolicy, namespace: Option<&str>) -> LeftOut {
        let only = namespace.and_then(|name| self.cluster.namespaces.find(name));
        let mut total = LeftOut::default();
        for (_, store) in self.stores.iter().filter(|(id, _)| only.is_none_or(|only| only == **id)) {
            store.machine.add_left_out(policy, &mut total);
        }
        total
    }

    /// The salted hash of root's password. No API but a backup reveals it.
    pub(crate) fn root_password_hash(&self) -> Option<&str> {
        Some(self.cluster.auth.user("root")?.password.as_ref()?.as_str())
    }

    /// Checks that this backup can be restored into a namespace of this name.
    ///
    /// # Errors
    /// `BadSnapshot`: it has several stores, and none of that name.
    pub fn has_for(&self, name: &str) -> Result<(), Rejection> {
        self.find_store(name).map(drop)
    }

    fn find_store(&self, name: &str) -> Result<NamespaceId, Rejection> {
        let found = self.cluster.namespaces.find(name).or((self.stores.len() == 1).then_some(DEFAULT_ID));
        found.ok_or_else(|| Rejection::BadSnapshot(format!("it is of a whole cluster, and has no namespace {name}")))
    }

    /// Makes a standalone store from the named namespace, or from the backup's only store.
    ///
    /// # Errors
    /// As `has_for`.
    pub fn only(self, name: &str) -> Result<Self, Rejection> {
        let mut machine = self.into_store(name)?;
        machine.root.set_limits(Limits::default());
        machine.publish();
        Ok(Self::from_default(machine))
    }

    fn into_store(mut self, name: &str) -> Result<Machine, Rejection> {
        let id = self.find_store(name)?;
        let mut machine = self.take(id).ok_or_else(|| Rejection::NamespaceNotFound(name.to_owned()))?;
        machine.root.forget_namespaces();
        machine.root.set_stopped(false);
        Ok(machine)
    }
}
