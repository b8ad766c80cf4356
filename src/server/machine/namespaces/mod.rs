//! The stores of one Raft group's namespaces, which are fed by one log, and the state that they share.
//!
//! Invariants: each store behaves like a standalone store that got only its own commands. Every log entry advances the
//! log time and position of `default`, because its store also records the cluster's state; other stores advance only
//! when an entry has a command for them, or when the clock steps. While `default` is the only namespace, snapshots and
//! hashes equal those of a standalone store. In a group other than 0, the store in the place of `default` has no keys,
//! only the group's copy of the cluster's state.

mod backup;
mod detached;
mod entry;
mod follow;
mod gather;
mod moves;
mod readers;
pub mod recovery;
mod scratch;
mod skipped;

pub use detached::DetachedEntry;
pub use entry::Changes;
pub use entry::EntryResult;
pub use gather::SINGLE_GROUP;
pub use readers::Readers;

use super::image::restore::RestoredMachines;
use super::image::restore::verify::{Spill, Verified};
use super::image::{BlockCopies, Image, NAMESPACE, encode_image_block};
use super::read::Reader;
use super::state::cluster::ClusterState;
use super::state::hash::{ItemHasher, ItemKind};
use super::state::root::Root;
use super::trim::{TrimCandidates, Trimmed};
use super::writer::{Machine, Options};
use crate::levels;
use bytes::Bytes;
use entry::EntryProgress;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use tenure_model::log::{LeasePolicy, NamespaceLimits};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, LogPosition, LogTime, NamespaceId, Revision};
use tenure_storage::blocks::{BlockExport, BlockStore};
use tenure_storage::snapshot::SnapshotBytes;

pub struct Machines {
    cluster: Arc<ClusterState>,
    /// The stores by namespace, except one that is detached and runs on another thread (see `DetachedEntry`).
    stores: BTreeMap<NamespaceId, Store>,
    /// The sum of the stores' hashes.
    hash: u128,
    /// The terms that began while `default` was detached. It records them when it is reattached.
    missed_terms: Vec<TermStart>,
    /// The entry that waits for a damaged value.
    interrupted: Option<EntryProgress>,
    readers: Readers,
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machines").field("applied", &self.applied()).field("stores", &self.stores.len()).finish()
    }
}

struct Store {
    machine: Machine,
    /// This store's current contribution to `Machines::hash`.
    hash: u128,
}

struct TermStart {
    term: u64,
    /// How far the term's first batch moved log time.
    passed_ms: u64,
}

fn hash_store(namespace: NamespaceId, machine: &Machine) -> u128 {
    let hash = machine.state_hash();
    if namespace == DEFAULT_ID {
        return hash;
    }
    ItemHasher::new(ItemKind::Whole).add_number(namespace.cast_signed()).add_bytes(&hash.to_le_bytes()).finish()
}

fn default_detached_error() -> Fault {
    Fault::Invariant("the default namespace is needed while it is away".into())
}

impl Machines {
    /// Creates an empty `default` store. The block store must be empty.
    #[must_use]
    pub fn new(store: Arc<BlockStore>, options: &Options) -> Self {
        Self::from_default(Machine::new(store, options))
    }

    fn from_default(machine: Machine) -> Self {
        let cluster = ClusterState::from_default_store(&machine.root);
        let readers = Readers::new(machine.reader(), Arc::clone(&cluster));
        let mut all = Self::without_stores(cluster, readers);
        all.insert_store(DEFAULT_ID, machine);
        all
    }

    fn without_stores(cluster: Arc<ClusterState>, readers: Readers) -> Self {
        Self { cluster, stores: BTreeMap::new(), hash: 0, missed_terms: Vec::new(), interrupted: None, readers }
    }

    /// Loads an image into an empty block store.
    ///
    /// # Errors
    /// `Corrupt` if the blocks are not a whole image; faults of the blocks or of the store.
    pub fn restore(
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        Self::from_restored(RestoredMachines::load(None, store, options, blocks)?)
    }

    /// Like `restore`, but history stays in `file` and is read from there. The block store must be new.
    ///
    /// # Errors
    /// As `restore`.
    pub fn restore_from_file(
        file: SnapshotBytes,
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        Self::from_restored(RestoredMachines::load(Some(file), store, options, blocks)?)
    }

    /// Fails where `restore` would, but keeps no keys in memory. The store stays empty.
    pub fn verify(
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
        spill: &mut dyn Spill,
    ) -> Result<Verified, Fault> {
        let (restored, keys) = RestoredMachines::verify(store, options, blocks, spill)?;
        let without_keys = Self::from_restored(restored)?;
        Ok(Verified { applied: without_keys.applied(), state_hash: without_keys.state_hash(), keys })
    }

    fn from_restored(RestoredMachines { machines }: RestoredMachines) -> Result<Self, Fault> {
        let mut machines = machines.into_iter();
        let (_, default) = machines.next().ok_or_else(|| Fault::corrupt("the image", "there is nothing in it"))?;
        let mut all = Self::from_default(default);
        machines.for_each(|(id, machine)| all.insert_store(id, machine));
        let mut listed: Vec<_> = all.cluster.namespaces.iter().map(|(_, id)| id).chain([DEFAULT_ID]).collect();
        let table = all.cluster.namespaces.groups();
        listed.retain(|id| !table.placements.contains_key(id) || all.stores.contains_key(id));
        let incoming = table.incoming_move();
        listed.extend(incoming.map(|incoming| incoming.namespace).filter(|id| all.stores.contains_key(id)));
        listed.sort_unstable();
        listed.dedup();
        if !listed.iter().eq(all.stores.keys()) {
            return Err(Fault::corrupt("the image", "it has other namespaces than its table"));
        }
        all.publish_readers();
        Ok(all)
    }

    /// Returns a namespace's store, or `None` if the namespace does not exist or is detached.
    #[must_use]
    pub fn get(&self, namespace: NamespaceId) -> Option<&Machine> {
        self.stores.get(&namespace).map(|store| &store.machine)
    }

    /// Runs `change` on a store and updates the combined hash. Returns `None` if the namespace does not exist or is
    /// detached.
    pub(super) fn update_store<T>(
        &mut self,
        namespace: NamespaceId,
        change: impl FnOnce(&mut Machine) -> T,
    ) -> Option<T> {
        let store = self.stores.get_mut(&namespace)?;
        let result = change(&mut store.machine);
        let former = std::mem::replace(&mut store.hash, hash_store(namespace, &store.machine));
        self.hash = self.hash.wrapping_sub(former).wrapping_add(store.hash);
        Some(result)
    }

    fn insert_store(&mut self, namespace: NamespaceId, machine: Machine) {
        self.stores.insert(namespace, Store { machine, hash: 0 });
        self.update_store(namespace, |_| ());
    }

    fn remove_store(&mut self, namespace: NamespaceId) -> Option<Machine> {
        let Store { machine, hash } = self.stores.remove(&namespace)?;
        self.hash = self.hash.wrapping_sub(hash);
        Some(machine)
    }

    #[must_use]
    pub fn readers(&self) -> Readers {
        self.readers.clone()
    }

    /// The reader of `default`.
    #[must_use]
    pub fn reader(&self) -> Reader {
        self.readers.default_reader().clone()
    }

    /// The number of keys in all namespaces.
    #[must_use]
    pub fn count_keys(&self) -> u64 {
        self.readers.all().values().map(|reader| reader.view().stats().keys).sum()
    }

    #[must_use]
    pub fn applied(&self) -> Option<LogPosition> {
        self.interrupted.as_ref().map_or(self.cluster.applied, |done| done.applied_before)
    }

    #[must_use]
    pub fn membership(&self) -> Option<(Option<LogPosition>, Bytes)> {
        self.cluster.membership.clone()
    }

    /// The times of the last entry that had any.
    pub fn log_time(&self) -> LogTime {
        self.cluster.log_time()
    }

    /// The hash of all stores. It is incomplete while a namespace is detached.
    #[must_use]
    pub fn state_hash(&self) -> u128 {
        self.hash
    }

    /// Copies the cluster's state from `default`, unless it is detached.
    fn reload_cluster_state(&mut self) {
        if let Some(default) = self.get(DEFAULT_ID) {
            self.cluster = ClusterState::from_default_store(&default.root);
        }
    }

    fn publish_cluster_state(&mut self) {
        self.reload_cluster_state();
        self.readers.set_cluster(Arc::clone(&self.cluster));
    }

    fn publish_readers(&self) {
        self.readers.replace_all(self.stores.iter().map(|(id, store)| (*id, store.machine.reader())));
    }

    /// Creates an empty store that shares the storage engines and the value cache with the others.
    fn create_store(&self) -> Result<Machine, Fault> {
        let Root { values, numbers, clock, idempotency, namespaces, .. } =
            &self.get(DEFAULT_ID).ok_or_else(default_detached_error)?.root;
        let mut root = Root::empty(Arc::new(values.new_sibling()), numbers.quota_bytes, idempotency.max_records());
        // Nothing counts as compacted: a watch from revision 1 must still get the whole history.
        root.numbers.revision = namespaces.revision_floor().saturating_add(1);
        root.numbers.placement_version = self.find_placement_version().unwrap_or(0);
        if !clock.is_unused() {
            (root.numbers.now_ms, root.clock) = (numbers.now_ms, clock.without_steps());
        }
        Ok(Machine::from_root(root))
    }

    fn add_empty_store(&mut self, namespace: NamespaceId, limits: NamespaceLimits) -> Result<(), Fault> {
        let mut machine = self.create_store()?;
        machine.copy_cluster_settings(&self.cluster);
        machine.set_limits(limits);
        machine.publish();
        self.readers.insert(namespace, machine.reader());
        self.insert_store(namespace, machine);
        Ok(())
    }

    fn set_store_limits(&mut self, namespace: NamespaceId, limits: NamespaceLimits) {
        self.update_store(namespace, |machine| {
            machine.set_limits(limits);
            machine.publish();
        });
    }

    /// Puts the store of a namespace that was deleted, or has moved away, into `retired`.
    fn retire_store(&mut self, namespace: NamespaceId, retired: &mut Vec<(NamespaceId, Machine)>) {
        if let Some(machine) = self.remove_store(namespace) {
            self.raise_revision_floor(machine.root.numbers.revision);
            retired.push((namespace, machine));
            self.readers.remove(namespace);
        }
    }

    fn copy_settings_to_stores(&mut self) {
        let cluster = Arc::clone(&self.cluster);
        for (_, id) in cluster.namespaces.iter() {
            self.update_store(id, |machine| {
                machine.copy_cluster_settings(&cluster);
                machine.publish();
            });
        }
    }

    /// Keeps namespaces that are created from now on from using revisions up to this one.
    fn raise_revision_floor(&mut self, highest: Revision) {
        if self.cluster.feature_level >= levels::REVISION_FLOOR {
            self.update_store(DEFAULT_ID, |Machine { root, .. }| {
                root.namespaces.raise_revision_floor(highest, &mut root.sum)
            });
            self.reload_cluster_state();
        }
    }

    /// Replaces all stores with those loaded from an image. Existing readers see the new states.
    pub fn install(&mut self, restored: Self) {
        let mut former = std::mem::replace(&mut self.stores, restored.stores);
        (self.hash, self.missed_terms, self.interrupted) = (restored.hash, Vec::new(), None);
        self.publish_cluster_state();
        for (id, store) in &mut self.stores {
            if let Some(former) = former.remove(id) {
                store.machine.take_over_readers(&former.machine);
            }
        }
        self.publish_readers();
        // The entries that the image skips may have changed rights.
        self.readers.record_account_change();
    }

    /// Removes unreadable versions from a namespace's index.
    pub fn trim_index(&mut self, namespace: NamespaceId, compacted: &TrimCandidates) -> Option<Trimmed> {
        // It would publish a part of the interrupted entry.
        if self.interrupted.is_some() {
            return None;
        }
        self.update_store(namespace, |machine| machine.trim_index(compacted))
    }

    /// Returns the highest revision that a namespace has, or that a deleted one had.
    pub fn find_highest_revision(&self) -> Revision {
        let revisions = self.stores.values().map(|store| store.machine.root.numbers.revision);
        revisions.fold(self.cluster.namespaces.revision_floor(), Ord::max)
    }

    /// Raises every store's revision to at least this one. A new history must start next.
    pub fn skip_to_revision(&mut self, revision: Revision) {
        self.raise_revision_floor(revision);
        for id in self.readers.ids() {
            self.update_store(id, |Machine { root, .. }| root.numbers.revision = root.numbers.revision.max(revision));
        }
    }

    /// Calls `Machine::start_new_history` on every store, and returns the revision of `default`.
    ///
    /// # Errors
    /// As `Machine::start_new_history`.
    pub fn start_new_history(
        &mut self,
        policy: LeasePolicy,
        bump: Revision,
        at: LogPosition,
        mut membership: Bytes,
    ) -> Result<Revision, Fault> {
        self.forget_groups(|_| false);
        // The lost history may have had namespaces that the backup lacks.
        self.raise_revision_floor(self.cluster.namespaces.revision_floor().saturating_add(bump));
        let cluster = Arc::clone(&self.cluster);
        for id in self.readers.ids() {
            // The stores may come from several groups.
            self.update_store(id, |machine| machine.join_log(&cluster));
            // Only the first store, `default`, records the membership.
            let membership = std::mem::take(&mut membership);
            self.update_store(id, |machine| machine.start_new_history(policy, bump, at, membership)).transpose()?;
        }
        self.publish_cluster_state();
        Ok(self.readers.default_reader().view().revision())
    }

    /// Returns images of all stores as of the last applied entry. No namespace may be detached.
    #[must_use]
    pub fn image(&self) -> Images {
        Images(self.stores.iter().map(|(id, store)| (*id, store.machine.image())).collect())
    }
}

impl Machine {
    /// Lets a store from another log continue in that of `cluster`.
    fn join_log(&mut self, cluster: &ClusterState) {
        if cluster.feature_level >= levels::TWO_CLOCKS {
            self.root.clock.join_log(self.root.numbers.now_ms, cluster.log_time().elapsed_ms);
        }
    }

    /// Copies the cluster-wide settings into this store.
    fn copy_cluster_settings(&mut self, cluster: &ClusterState) {
        self.root.numbers.feature_level = cluster.feature_level;
        self.root.set_max_value_size(cluster.value_bytes_max);
        self.root.numbers.txn_limit = cluster.txn_limit;
    }
}

/// The images of all stores, held until they have been written.
#[derive(Debug)]
pub struct Images(BTreeMap<NamespaceId, Image>);

impl Images {
    /// The revision of `default`.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.default_image().map_or(0, Image::revision)
    }

    pub fn default_image(&self) -> Option<&Image> {
        self.0.get(&DEFAULT_ID)
    }

    /// Emits the blocks of each image in turn. Every image but the first follows a block with its namespace's id.
    ///
    /// # Errors
    /// As `Image::write_to`.
    pub fn write_to(
        &self,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.write_snapshot(None, None, go_on, emit)
    }

    /// Like `write_to`. With an `export`, it emits references to value files in place of the large blocks. The other
    /// blocks are listed in `copies`.
    pub fn write_snapshot(
        &self,
        mut export: Option<&mut BlockExport>,
        mut copies: Option<&mut BlockCopies<'_>>,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        for (id, image) in &self.0 {
            if *id != DEFAULT_ID {
                emit(&encode_image_block(NAMESPACE, id)?)?;
            }
            image.write_snapshot(export.as_deref_mut(), copies.as_deref_mut(), go_on, emit)?;
        }
        Ok(())
    }

    /// The block store of `default`, whose engines the others share.
    pub fn block_store(&self) -> Option<&BlockStore> {
        self.default_image().map(Image::block_store)
    }
}
