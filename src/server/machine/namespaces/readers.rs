//! The readers of all namespaces. They outlive the machines behind them, which a snapshot can replace.

use crate::read::Reader;
use crate::repair::Repair;
use crate::state::cluster::ClusterState;
use arc_swap::ArcSwap;
use bytes::Bytes;
use imbl::OrdMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{Fault, NamespaceId};

/// A cheap handle to all readers. It stays current as namespaces are created and deleted.
#[derive(Debug, Clone)]
pub struct Readers {
    all: Arc<ArcSwap<OrdMap<NamespaceId, Reader>>>,
    /// The reader of `default`, which is also in `all`. It is never removed, so it can be borrowed.
    default: Reader,
    cluster: Arc<ArcSwap<ClusterState>>,
    account_changes: Arc<AtomicU64>,
}

impl Readers {
    pub(super) fn new(default: Reader, cluster: Arc<ClusterState>) -> Self {
        let all = Arc::new(ArcSwap::from_pointee(OrdMap::unit(DEFAULT_ID, default.clone())));
        Self { all, default, cluster: Arc::new(ArcSwap::new(cluster)), account_changes: Arc::default() }
    }

    /// The reader of `default`.
    #[must_use]
    pub fn default_reader(&self) -> &Reader {
        &self.default
    }

    /// Returns a namespace's reader, or `None` if the namespace does not exist.
    #[must_use]
    pub fn get(&self, namespace: NamespaceId) -> Option<Reader> {
        self.all.load().get(&namespace).cloned()
    }

    pub fn contains(&self, namespace: NamespaceId) -> bool {
        self.all.load().contains_key(&namespace)
    }

    pub fn all(&self) -> Arc<OrdMap<NamespaceId, Reader>> {
        self.all.load_full()
    }

    /// The ids of all namespaces, in ascending order.
    #[must_use]
    pub fn ids(&self) -> Vec<NamespaceId> {
        self.all.load().keys().copied().collect()
    }

    /// Whether there is more than one namespace.
    #[must_use]
    pub fn has_multiple_namespaces(&self) -> bool {
        self.all.load().len() > 1
    }

    /// Increases whenever a command changes the users or roles of a namespace, or a snapshot may have.
    #[must_use]
    pub fn account_change_count(&self) -> u64 {
        self.account_changes.load(Ordering::Acquire)
    }

    /// Returns the stores that have damaged blocks or missing records.
    pub fn list_repairs(&self) -> Vec<(NamespaceId, Repair)> {
        self.begin_repairs(Repair::is_needed)
    }

    pub fn begin_repairs(&self, is_wanted: impl Fn(&Repair) -> bool) -> Vec<(NamespaceId, Repair)> {
        let all = self.all();
        let begin = |reader: &Reader| {
            let mut repair = reader.begin_repair();
            repair.group = Arc::clone(&all);
            repair
        };
        all.iter().map(|(id, reader)| (*id, begin(reader))).filter(|(_, repair)| is_wanted(repair)).collect()
    }

    /// Returns the keys whose current value is lost, each after the name of its namespace.
    pub fn list_lost_keys(&self) -> Vec<(Arc<str>, Bytes)> {
        let list = |(id, repair): (NamespaceId, Repair)| {
            let name = self.find_name(id);
            repair.count_losses().lost_keys.into_iter().map(move |(key, _)| (Arc::clone(&name), key))
        };
        self.list_repairs().into_iter().flat_map(list).collect()
    }

    pub fn list_names(&self) -> Vec<String> {
        self.all().iter().map(|(id, _)| self.find_name(*id).to_string()).collect()
    }

    /// Returns the names of the namespaces that have named tokens.
    pub fn list_namespaces_with_tokens(&self) -> Vec<Arc<str>> {
        let all = self.all();
        all.iter().filter(|(_, reader)| reader.view().has_named_tokens()).map(|(id, _)| self.find_name(*id)).collect()
    }

    pub(super) fn find_name(&self, id: NamespaceId) -> Arc<str> {
        self.default.view().name_of_namespace(id).unwrap_or_else(|| DEFAULT_NAME.into())
    }

    /// Fails if a current value of the namespace `only`, or else of any namespace, is lost. A backup must have them all.
    pub fn require_current_values(&self, only: Option<NamespaceId>) -> Result<(), Fault> {
        let repairs = self.list_repairs().into_iter().filter(|(id, _)| only.is_none_or(|only| only == *id));
        let lost = repairs.flat_map(|(_, repair)| repair.count_losses().lost_keys).next();
        lost.map_or(Ok(()), |(key, revision)| Err(Fault::lost_version(&key, revision)))
    }

    pub(super) fn record_account_change(&self) {
        self.account_changes.fetch_add(1, Ordering::Release);
    }

    pub(super) fn set_cluster(&self, cluster: Arc<ClusterState>) {
        self.cluster.store(cluster);
    }

    pub(super) fn replace_all(&self, readers: impl Iterator<Item = (NamespaceId, Reader)>) {
        self.all.store(Arc::new(readers.map(|(id, reader)| (id, reader.with_namespace(id, &self.cluster))).collect()));
    }

    pub(super) fn insert(&self, id: NamespaceId, reader: Reader) {
        self.all.store(Arc::new(self.all.load().update(id, reader.with_namespace(id, &self.cluster))));
    }

    pub(super) fn remove(&self, id: NamespaceId) {
        self.all.store(Arc::new(self.all.load().without(&id)));
    }
}
