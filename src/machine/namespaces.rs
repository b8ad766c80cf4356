//! The machines of all namespaces, which one log feeds.
//!
//! The default namespace's machine also has what is the cluster's: membership, users, the feature level, and the table
//! of the others. Invariants: a namespace's machine is what it would be had it been alone and got its commands only; a
//! machine that is given none does nothing; the hash of all is the default one's while there is no other; what is done in
//! a namespace is decided by its own users and roles, or by the cluster's root.

mod away;
mod backup;

pub use away::{Away, Back, concerns};

use super::apply::{Applied, Outcome, of_one_namespace};
use super::image::restore::Restored;
use super::image::restore::verify::{Spill, Verified};
use super::image::{Image, NAMESPACE, block};
use super::read::Reader;
use super::read::authority::Tables;
use super::renew::LeasePolicy;
use super::state::hash::{Kind, Part};
use super::state::numbers::FEATURE_LEVEL_0_3;
use super::state::root::Root;
use super::trim::{Compacted, Trimmed};
use super::writer::{LeaseChange, Machine, Options};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{
    Batch, Command, Fault, LogPosition, NamespaceCommand, NamespaceId, Need, Proposal, Rejection, Reply, Revision,
    RevisionEvents,
};
use crate::storage::blocks::BlockStore;
use crate::storage::mutant::{self, Mutant};
use crate::storage::snapshot::SnapshotBytes;
use arc_swap::ArcSwap;
use bytes::Bytes;
use imbl::OrdMap;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What a log entry did in one of the other namespaces.
#[derive(Debug)]
pub struct Elsewhere {
    pub namespace: NamespaceId,
    pub events: Vec<RevisionEvents>,
    pub leases: Vec<LeaseChange>,
    /// A backup took its place, at this revision: there are no events up to it.
    pub replaced_at: Option<Revision>,
}

/// What a log entry did in all of them.
#[derive(Debug)]
pub struct AppliedAll {
    /// One for each proposal, in order; the rest is the default namespace's.
    pub applied: Applied,
    /// Of those that it concerned, by number.
    pub elsewhere: Vec<Elsewhere>,
    /// Those that it ended. To drop a large one takes a while.
    pub ended: Vec<(NamespaceId, Machine)>,
}

/// A machine, and its part of the hash of all.
struct Space {
    machine: Machine,
    hash: u128,
}

/// Gives the readers of all namespaces, now and from now on.
#[derive(Debug, Clone)]
pub struct Readers {
    root: Reader,
    others: Arc<ArcSwap<OrdMap<NamespaceId, Reader>>>,
    changed_accounts: Arc<AtomicU64>,
}

impl Readers {
    /// The default namespace's.
    #[must_use]
    pub fn root(&self) -> &Reader {
        &self.root
    }

    /// `None` if there is none of that number (any more).
    #[must_use]
    pub fn of(&self, namespace: NamespaceId) -> Option<Reader> {
        if namespace == DEFAULT_ID { Some(self.root.clone()) } else { self.others.load().get(&namespace).cloned() }
    }

    /// How often users or roles of one of the others have changed.
    #[must_use]
    pub fn changed_accounts(&self) -> u64 {
        self.changed_accounts.load(Ordering::Acquire)
    }

    /// Whether there are others than the default one.
    #[must_use]
    pub fn are_several(&self) -> bool {
        !self.others.load().is_empty()
    }

    /// The numbers of all, the default one's first.
    #[must_use]
    pub fn ids(&self) -> Vec<NamespaceId> {
        std::iter::once(DEFAULT_ID).chain(self.others.load().keys().copied()).collect()
    }
}

pub struct Machines {
    root: Machine,
    others: BTreeMap<NamespaceId, Space>,
    /// The sum of their parts of the hash.
    sum: u128,
    readers: Readers,
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machines").field("root", &self.root).field("others", &self.others.len()).finish()
    }
}

fn part(namespace: NamespaceId, machine: &Machine) -> u128 {
    let hash = machine.state_hash().to_le_bytes();
    Part::new(Kind::Whole).number(namespace.cast_signed()).field(&hash).finish()
}

impl Machines {
    /// One empty store, over an empty block store.
    #[must_use]
    pub fn new(store: Arc<BlockStore>, options: &Options) -> Self {
        Self::of(Machine::new(store, options))
    }

    fn of(root: Machine) -> Self {
        let readers = Readers { root: root.reader(), others: Arc::default(), changed_accounts: Arc::default() };
        Self { root, others: BTreeMap::new(), sum: 0, readers }
    }

    /// Those of an image, over an empty block store, which is filled.
    ///
    /// # Errors
    /// `Corrupt` if the blocks are not a whole image; faults of the blocks or of the store.
    pub fn restore(
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        Self::restored(Restored::from(None, store, options, blocks)?)
    }

    /// As `restore`, over a store that is new; the blocks of history are left where they lie, in that file.
    ///
    /// # Errors
    /// As `restore`.
    pub fn restore_over(
        file: SnapshotBytes,
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        Self::restored(Restored::from(Some(file), store, options, blocks)?)
    }

    /// Fails where `restore` would, but keeps no keys in memory. The store stays empty.
    pub(crate) fn verify(
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
        spill: &mut dyn Spill,
    ) -> Result<Verified, Fault> {
        let (restored, keys) = Restored::verify(store, options, blocks, spill)?;
        let without_keys = Self::restored(restored)?;
        Ok(Verified { applied: without_keys.applied(), state_hash: without_keys.state_hash(), keys })
    }

    fn restored(Restored { machines }: Restored) -> Result<Self, Fault> {
        let mut machines = machines.into_iter();
        let Some((_, root)) = machines.next() else {
            return Err(Fault::corrupt("the image", "there is nothing in it"));
        };
        let mut all = Self::of(root);
        machines.for_each(|(id, machine)| all.put(id, machine));
        let mut listed: Vec<NamespaceId> = all.root.root.namespaces.iter().map(|(_, id)| id).collect();
        listed.sort_unstable();
        if !listed.iter().eq(all.others.keys()) {
            return Err(Fault::corrupt("the image", "it has other namespaces than its table"));
        }
        all.publish();
        Ok(all)
    }

    #[cfg(test)]
    pub(super) fn machine_mut(&mut self, namespace: NamespaceId) -> &mut Machine {
        &mut self.others.get_mut(&namespace).expect("it is there").machine
    }

    /// The default namespace's.
    #[must_use]
    pub fn root(&self) -> &Machine {
        &self.root
    }

    #[must_use]
    pub fn readers(&self) -> Readers {
        self.readers.clone()
    }

    /// How many there are in all namespaces.
    #[must_use]
    pub fn keys(&self) -> u64 {
        let of = |id| self.readers.of(id).map(|reader| reader.view().stats().keys);
        self.readers.ids().into_iter().filter_map(of).sum()
    }

    #[must_use]
    pub fn reader(&self) -> Reader {
        self.readers.root.clone()
    }

    #[must_use]
    pub fn applied(&self) -> Option<LogPosition> {
        self.root.applied()
    }

    #[must_use]
    pub fn membership(&self) -> Option<(Option<LogPosition>, Bytes)> {
        self.root.membership()
    }

    /// The hash of all states as they are now.
    #[must_use]
    pub fn state_hash(&self) -> u128 {
        self.root.state_hash().wrapping_add(self.sum)
    }

    fn put(&mut self, namespace: NamespaceId, machine: Machine) {
        let hash = part(namespace, &machine);
        self.sum = self.sum.wrapping_add(hash);
        self.others.insert(namespace, Space { machine, hash });
    }

    fn take(&mut self, namespace: NamespaceId) -> Option<Machine> {
        let Space { machine, hash } = self.others.remove(&namespace)?;
        self.sum = self.sum.wrapping_sub(hash);
        Some(machine)
    }

    /// After a machine has changed.
    fn note_hash(&mut self, namespace: NamespaceId) {
        if let Some(space) = self.others.get_mut(&namespace) {
            let hash = part(namespace, &space.machine);
            self.sum = self.sum.wrapping_sub(space.hash).wrapping_add(hash);
            space.hash = hash;
        }
    }

    /// Tells readers which namespaces there are.
    fn publish(&self) {
        let cluster = self.root.reader().cluster();
        let readers = self.others.iter().map(|(id, space)| (*id, space.machine.reader().within(*id, &cluster)));
        self.readers.others.store(Arc::new(readers.collect()));
    }

    /// Tells readers that one namespace was created or deleted.
    fn publish_one(&self, id: NamespaceId) {
        let known = self.readers.others.load();
        let readers = match self.others.get(&id) {
            Some(space) => known.update(id, space.machine.reader().within(id, &self.root.reader().cluster())),
            None => known.without(&id),
        };
        self.readers.others.store(Arc::new(readers));
    }

    /// Applies one log entry. After a fault the machines are not usable.
    ///
    /// # Errors
    /// Only faults; what is wrong with a single proposal is its outcome.
    pub fn apply(&mut self, at: LogPosition, batch: &Batch) -> Result<AppliedAll, Fault> {
        let is_others = |proposal: &Proposal| match proposal.command {
            Command::In { .. } | Command::Namespace(_) => true,
            Command::RaiseFeatureLevel { .. } | Command::SetValueLimit { .. } => !self.others.is_empty(),
            _ => false,
        };
        if !batch.proposals.iter().any(is_others) {
            let applied = self.root.apply(at, batch)?;
            return Ok(AppliedAll { applied, elsewhere: Vec::new(), ended: Vec::new() });
        }
        let mut under_way = UnderWay { at, batch, elsewhere: BTreeMap::new(), ended: Vec::new(), stopped: Vec::new() };
        let mut events = Vec::new();
        let mut outcomes = Vec::with_capacity(batch.proposals.len());
        self.root.begin(at, batch);
        for proposal in &batch.proposals {
            outcomes.push(match &proposal.command {
                Command::In { namespace, .. } => match self.inside(*namespace, proposal, &mut under_way) {
                    Ok(outcome) => outcome,
                    Err(fault) => {
                        self.stop(*namespace, fault, &mut under_way)?;
                        stopped()
                    }
                },
                _ => {
                    let outcome = self.root.apply_proposal(proposal, &mut events)?;
                    if outcome.result.is_ok() && !outcome.replayed {
                        self.follow(&proposal.command, &outcome, &mut under_way);
                    }
                    outcome
                }
            });
        }
        let elsewhere = std::mem::take(&mut under_way.elsewhere);
        let mut told = Vec::with_capacity(elsewhere.len());
        for (namespace, Told { events, accounts }) in elsewhere {
            // It may have ended since.
            let Some(space) = self.others.get_mut(&namespace) else { continue };
            let leases = match space.machine.end(at) {
                Ok(leases) => leases,
                Err(fault) => {
                    self.stop(namespace, fault, &mut under_way)?;
                    continue;
                }
            };
            if space.machine.accounts() != accounts {
                self.readers.changed_accounts.fetch_add(1, Ordering::Release);
            }
            told.push(Elsewhere { namespace, events, leases, replaced_at: None });
            self.note_hash(namespace);
        }
        // What was done there in this entry before it broke is undone.
        let is_undone = |proposal: &Proposal| under_way.stopped.contains(&proposal.command.namespace());
        let proposed = batch.proposals.iter().zip(&mut outcomes).filter(|(proposal, _)| is_undone(proposal));
        proposed.for_each(|(_, outcome)| *outcome = stopped());
        let (leases, ended) = (self.root.end(at)?, under_way.ended);
        let applied = Applied { outcomes, events, leases, revision: self.root.root.numbers.revision };
        Ok(AppliedAll { applied, elsewhere: told, ended })
    }

    /// One proposal for another namespace.
    fn inside(
        &mut self,
        namespace: NamespaceId,
        proposal: &Proposal,
        under_way: &mut UnderWay<'_>,
    ) -> Result<Outcome, Fault> {
        let Self { root, others, .. } = self;
        let namespace = if mutant::is_active(Mutant::AppliesToNeighbour) {
            others.range(namespace + 1..).next().map_or(namespace, |(id, _)| *id)
        } else {
            namespace
        };
        let Some(Space { machine, .. }) = others.get_mut(&namespace) else {
            // Who may be in none does not learn which there are.
            let need = Need::Namespace(namespace);
            let refused = Tables::new(&root.root, None).authorize(&proposal.caller, &need).err();
            let rejection = refused.unwrap_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()));
            return Ok(Outcome { result: Err(rejection), replayed: false });
        };
        if machine.root.is_stopped {
            return Ok(stopped());
        }
        let told = under_way.elsewhere.entry(namespace).or_insert_with(|| {
            machine.begin(under_way.at, under_way.batch);
            Told { events: Vec::new(), accounts: machine.accounts() }
        });
        machine.apply_in((namespace, &root.root), proposal, &mut told.events)
    }

    /// As `Machine::stop`, with what it did before in this entry.
    fn stop(&mut self, namespace: NamespaceId, fault: Fault, under_way: &mut UnderWay<'_>) -> Result<(), Fault> {
        let Some(space) = self.others.get_mut(&namespace) else { return Err(fault) };
        space.machine.stop(namespace, fault)?;
        under_way.elsewhere.remove(&namespace);
        under_way.stopped.push(namespace);
        self.note_hash(namespace);
        Ok(())
    }

    /// What a command of the cluster's means for the other namespaces.
    fn follow(&mut self, command: &Command, outcome: &Outcome, under_way: &mut UnderWay<'_>) {
        match (command, &outcome.result) {
            (Command::Namespace(NamespaceCommand::Create { limits, .. }), Ok(Reply::Namespace { id })) => {
                let mut machine = self.root.beside();
                machine.follow(&self.root);
                machine.set_limits(*limits);
                machine.publish();
                self.put(*id, machine);
                self.publish_one(*id);
            }
            (Command::Namespace(NamespaceCommand::Set { id, limits, .. }), _) => self.change(*id, |machine| {
                machine.set_limits(*limits);
            }),
            (Command::Namespace(NamespaceCommand::Delete { id }), _) => {
                if let Some(machine) = self.take(*id) {
                    self.root.retire_revisions(machine.root.numbers.revision);
                    under_way.elsewhere.remove(id);
                    under_way.ended.push((*id, machine));
                    self.publish_one(*id);
                }
            }
            (Command::RaiseFeatureLevel { .. } | Command::SetValueLimit { .. }, _) => {
                for id in self.others.keys().copied().collect::<Vec<_>>() {
                    let Self { root, others, .. } = self;
                    if let Some(space) = others.get_mut(&id) {
                        space.machine.follow(root);
                        space.machine.publish();
                    }
                    self.note_hash(id);
                }
            }
            _ => {}
        }
    }

    fn change(&mut self, namespace: NamespaceId, change: impl FnOnce(&mut Machine)) {
        if let Some(space) = self.others.get_mut(&namespace) {
            change(&mut space.machine);
            space.machine.publish();
            self.note_hash(namespace);
        }
    }

    /// Notes a log entry without proposals: a blank one, or a membership.
    ///
    /// # Errors
    /// A fault if the log went backwards.
    pub fn note(&mut self, at: LogPosition, membership: Option<Bytes>) -> Result<(), Fault> {
        self.root.note(at, membership)
    }

    /// Takes over the states of machines made from an image. Readers go on with them.
    pub fn install(&mut self, restored: Self) {
        let Self { root, others, sum, .. } = restored;
        self.root.install(root);
        let mut former = std::mem::take(&mut self.others);
        let install = |(id, Space { machine, hash })| match former.remove(&id) {
            Some(Space { machine: mut known, .. }) => {
                known.install(machine);
                (id, Space { machine: known, hash })
            }
            None => (id, Space { machine, hash }),
        };
        self.others = others.into_iter().map(install).collect();
        self.sum = sum;
        self.publish();
    }

    /// Takes out of an index what can't be read any more.
    pub fn trim_index(&mut self, namespace: NamespaceId, compacted: &Compacted) -> Option<Trimmed> {
        if namespace == DEFAULT_ID {
            return Some(self.root.trim_index(compacted));
        }
        self.others.get_mut(&namespace).map(|space| space.machine.trim_index(compacted))
    }

    /// As `Machine::renew`, of all.
    ///
    /// # Errors
    /// As there.
    pub fn renew(&mut self, bump: Revision, at: LogPosition, membership: Bytes) -> Result<Revision, Fault> {
        self.renew_with(LeasePolicy::Drop, bump, at, membership)
    }

    pub(crate) fn renew_with(
        &mut self,
        policy: LeasePolicy,
        bump: Revision,
        at: LogPosition,
        membership: Bytes,
    ) -> Result<Revision, Fault> {
        // The lost history may have had namespaces that the backup lacks.
        self.root.retire_revisions(self.root.root.namespaces.revision_floor().saturating_add(bump));
        for id in self.others.keys().copied().collect::<Vec<_>>() {
            if let Some(space) = self.others.get_mut(&id) {
                space.machine.renew_with(policy, bump, at, Bytes::new())?;
            }
            self.note_hash(id);
        }
        self.root.renew_with(policy, bump, at, membership)
    }

    /// The states after the last applied entry.
    #[must_use]
    pub fn image(&self) -> Images {
        let others = self.others.iter().map(|(id, space)| (*id, space.machine.image())).collect();
        Images { root: self.root.image(), others }
    }
}

/// What is to be told of a namespace.
struct Told {
    events: Vec<RevisionEvents>,
    /// As they were before.
    accounts: (bool, i64),
}

/// The log entry that is being applied.
struct UnderWay<'a> {
    at: LogPosition,
    batch: &'a Batch,
    /// Of the namespaces that it has concerned so far.
    elsewhere: BTreeMap<NamespaceId, Told>,
    ended: Vec<(NamespaceId, Machine)>,
    /// In which something was found broken.
    stopped: Vec<NamespaceId>,
}

fn stopped() -> Outcome {
    Outcome { result: Err(Rejection::NamespaceStopped), replayed: false }
}

impl Machine {
    /// An empty store that shares this one's engines and the room for values.
    fn beside(&self) -> Self {
        let values = Arc::new(self.values.beside());
        let quota_bytes = self.root.numbers.quota_bytes;
        let mut root = Root::empty(values, quota_bytes, self.root.idempotency.max());
        // Nothing counts as compacted: a watch from revision 1 must still get the whole history.
        root.numbers.revision = self.root.namespaces.revision_floor().saturating_add(1);
        Self::from_root(root)
    }

    /// Keeps namespaces that are created from now on from using revisions up to this one.
    fn retire_revisions(&mut self, highest: Revision) {
        if self.root.numbers.feature_level >= FEATURE_LEVEL_0_3 {
            self.root.namespaces.raise_revision_floor(highest, &mut self.root.sum);
        }
    }

    /// Whether there is authentication, and the revision of users and roles.
    fn accounts(&self) -> (bool, i64) {
        (self.root.auth.enabled(), self.root.auth.revision())
    }

    /// One proposal for this namespace, decided by its own users and roles, or the cluster's.
    pub(super) fn apply_in(
        &mut self,
        (namespace, cluster): (NamespaceId, &Root),
        Proposal { caller, idempotency, command }: &Proposal,
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Outcome, Fault> {
        let command = if let Command::In { command, .. } = command { command } else { command };
        let tables = Tables::new(&self.root, Some((namespace, cluster)));
        let author = tables.author(caller);
        let command = tables.authorize(caller, command).and_then(|allowed| of_one_namespace(command).map(|()| allowed));
        self.is_guarded = cluster.auth.enabled();
        self.apply_command((caller, author), idempotency.as_ref(), command, events)
    }

    /// Has a namespace stay as readers have it, without the entry under way, and be only read from now on. So what is
    /// broken in one ends neither the member nor the others.
    ///
    /// # Errors
    /// The disk's faults are everybody's.
    fn stop(&mut self, namespace: NamespaceId, fault: Fault) -> Result<(), Fault> {
        if matches!(fault, Fault::Io { .. }) {
            return Err(fault);
        }
        tracing::error!(namespace, %fault, "a namespace is broken, and only read from now on: restore a backup of it");
        self.root = Root::clone(&self.published.newest());
        self.pending.clear();
        self.lease_changes.clear();
        self.outlived.clear();
        self.root.set_stopped(true);
        self.publish();
        Ok(())
    }

    /// Takes over what is the same in all namespaces.
    fn follow(&mut self, cluster: &Self) {
        self.root.numbers.feature_level = cluster.root.numbers.feature_level;
        self.root.limit_values(cluster.root.value_bytes_max);
    }
}

/// States, held until they have been written.
#[derive(Debug)]
pub struct Images {
    root: Image,
    others: Vec<(NamespaceId, Image)>,
}

impl Images {
    /// The default namespace's.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.root.revision()
    }

    /// Emits the blocks of one after the other, each behind its number but the first.
    ///
    /// # Errors
    /// As `Image::write_to`.
    pub fn write_to(
        &self,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.root.write_to(go_on, emit)?;
        for (id, image) in &self.others {
            emit(&block(NAMESPACE, id)?)?;
            image.write_to(go_on, emit)?;
        }
        Ok(())
    }
}
