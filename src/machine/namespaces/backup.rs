//! Backups: all namespaces in the place of all, or one in the place of one.

use super::{AppliedAll, Elsewhere, Machines, Space};
use crate::machine::apply::{Applied, Outcome};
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
    /// Those of an image, with the engines and the room for values of a state that is served: one of them is to take the
    /// place of a namespace there.
    ///
    /// # Errors
    /// As `restore`.
    pub fn restore_beside(
        served: &Reader,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        let values = Arc::new(served.view().root.values.beside());
        Self::restored(Restored::over(None, values, options, blocks)?)
    }

    /// One namespace's state after the last applied entry, as that of a store of its own.
    #[must_use]
    pub fn image_of(&self, namespace: NamespaceId) -> Option<Image> {
        if namespace == DEFAULT_ID {
            return Some(self.root.image().alone());
        }
        self.others.get(&namespace).map(|space| space.machine.image().alone())
    }

    /// As `Machine::succeed`, of all. A namespace of a name that was here keeps its number and its limits; others of
    /// the backup get numbers of their own, and those that the backup has not end.
    ///
    /// # Errors
    /// As there.
    pub fn succeed(&mut self, backup: Self, at: LogPosition, batch: &Batch) -> Result<AppliedAll, Fault> {
        let Self { mut root, others: mut of_backup, .. } = backup;
        let dropped = self.root.root.namespaces.iter().filter(|(name, _)| root.root.namespaces.find(name).is_none());
        let revisions = dropped.filter_map(|(_, id)| Some(self.others.get(&id)?.machine.root.numbers.revision));
        let highest = revisions.fold(root.root.namespaces.revision_floor(), Ord::max);
        self.root.retire_revisions(highest);
        // Before anybody can read it: by the backup's numbers other namespaces may be known here.
        let theirs = std::mem::replace(&mut root.root.namespaces, self.root.root.namespaces.clone());
        let Root { namespaces, sum, .. } = &mut root.root;
        sum.remove(theirs.hash());
        sum.add(namespaces.hash());
        let pairs = namespaces.succeed(&theirs, sum);
        let applied = self.root.succeed(root, at, batch)?;
        let mut former = std::mem::take(&mut self.others);
        self.sum = 0;
        let mut elsewhere = Vec::new();
        for (id, in_backup) in pairs {
            let Some(Space { machine, .. }) = of_backup.remove(&in_backup) else { continue };
            let limits = former.get(&id).map(|space| space.machine.root.limited_to());
            let limits = limits.unwrap_or_else(|| machine.root.limited_to());
            let mut own = former.remove(&id).map_or_else(|| self.root.beside(), |space| space.machine);
            let applied = own.succeed(machine, at, batch)?;
            own.follow(&self.root);
            own.set_limits(limits);
            own.publish();
            self.put(id, own);
            elsewhere.push(Elsewhere { namespace: id, events: Vec::new(), leases: applied.leases, replaced_at: None });
        }
        self.publish();
        let ended = former.into_iter().map(|(id, space)| (id, space.machine)).collect();
        Ok(AppliedAll { applied, elsewhere, ended })
    }

    /// Puts one store of a backup in the place of a namespace: its only one, or that of the same name. The namespace
    /// keeps its limits and its host names.
    ///
    /// # Errors
    /// As `Machine::succeed`.
    pub fn succeed_one(
        &mut self,
        namespace: NamespaceId,
        backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<AppliedAll, Fault> {
        self.root.begin(at, batch);
        let found = self.root.root.namespaces.name_of(namespace).cloned();
        let found = found.ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()));
        let found = found.and_then(|name| backup.only_or(&name));
        let (mut elsewhere, mut ended) = (Vec::new(), Vec::new());
        let result = match (found, self.take(namespace)) {
            (Ok(machine), Some(mut own)) => {
                let limits = own.root.limited_to();
                // To drop a large state takes a while, which nobody should wait for here.
                ended.push((namespace, Machine::from_root(own.root.clone())));
                let Applied { leases, revision, .. } = own.succeed(machine, at, batch)?;
                own.follow(&self.root);
                own.set_limits(limits);
                own.root.set_stopped(false);
                own.publish();
                self.put(namespace, own);
                elsewhere.push(Elsewhere { namespace, events: Vec::new(), leases, replaced_at: Some(revision) });
                Ok(Reply::Restored { revision })
            }
            (Err(rejection), own) => {
                own.into_iter().for_each(|own| self.put(namespace, own));
                Err(rejection)
            }
            (Ok(_), None) => Err(Rejection::NamespaceNotFound(namespace.to_string())),
        };
        let leases = self.root.end(at)?;
        let outcomes = vec![Outcome { result, replayed: false }];
        let applied = Applied { outcomes, events: Vec::new(), leases, revision: self.root.root.numbers.revision };
        Ok(AppliedAll { applied, elsewhere, ended })
    }

    /// Counts what a restore of this backup leaves out: in all namespaces, or in the one that is restored.
    pub(crate) fn count_left_out(&self, policy: LeasePolicy, namespace: Option<&str>) -> LeftOut {
        let mut total = LeftOut::default();
        match namespace.and_then(|name| self.others.get(&self.root.root.namespaces.find(name)?)) {
            Some(space) => space.machine.add_left_out(policy, &mut total),
            None => {
                self.root.add_left_out(policy, &mut total);
                self.others.values().for_each(|space| space.machine.add_left_out(policy, &mut total));
            }
        }
        total
    }

    /// The salted hash of root's password. No API but a backup reveals it.
    pub(crate) fn root_password_hash(&self) -> Option<&str> {
        Some(self.root.root.auth.user("root")?.password.as_ref()?.as_str())
    }

    /// Whether a namespace of this name could go on with this backup.
    ///
    /// # Errors
    /// `BadSnapshot`: it has several, and none of that name.
    pub fn has_for(&self, name: &str) -> Result<(), Rejection> {
        if self.others.is_empty() || self.root.root.namespaces.find(name).is_some() {
            return Ok(());
        }
        Err(Rejection::BadSnapshot(format!("it is of a whole cluster, and has no namespace {name}")))
    }

    /// One namespace as a store of its own; of a backup that has only one store, that.
    ///
    /// # Errors
    /// `BadSnapshot`: there are several, and none of that name.
    pub fn only(self, name: &str) -> Result<Self, Rejection> {
        let mut machine = self.only_or(name)?;
        machine.root.set_limits(Limits::default());
        machine.root.set_stopped(false);
        machine.publish();
        Ok(Self::of(machine))
    }

    fn only_or(mut self, name: &str) -> Result<Machine, Rejection> {
        self.has_for(name)?;
        match self.root.root.namespaces.find(name).and_then(|id| self.take(id)) {
            Some(machine) => Ok(machine),
            None => {
                self.root.root.forget_namespaces();
                Ok(self.root)
            }
        }
    }
}
