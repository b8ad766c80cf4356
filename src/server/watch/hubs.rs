//! One hub per namespace. The hub of `default` is created at startup, the others when their first watcher arrives.
//!
//! Invariants: a hub is notified of every revision that its store gets after the hub was created. A namespace's
//! watchers end when it is deleted or moves away.

use super::HubOptions;
use super::hub::{Hub, Lag, SlowWatch};
use super::stored::StoreHistory;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_machine::{Changes, Readers};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{NamespaceId, Rejection, Revision, limits};
use tokio_util::sync::CancellationToken;

/// A cheap handle to the hubs of all namespaces.
#[derive(Debug, Clone)]
pub struct Hubs {
    all: Arc<RwLock<BTreeMap<NamespaceId, Hub>>>,
    /// The hub of `default`, which is also in `all`. New hubs share its tasks, metrics and limit on history reads.
    default: Hub,
    /// Ends a namespace's other streams and waits when it moves away.
    departures: Arc<Mutex<BTreeMap<NamespaceId, CancellationToken>>>,
}

impl Hubs {
    /// The caller must run `default`.
    #[must_use]
    pub fn new(default: Hub) -> Self {
        Self { all: Arc::new(RwLock::new([(DEFAULT_ID, default.clone())].into())), default, departures: Arc::default() }
    }

    /// The hub of `default`.
    #[must_use]
    pub fn default_hub(&self) -> &Hub {
        &self.default
    }

    /// Returns a namespace's hub, creating it if necessary.
    ///
    /// # Errors
    /// `NamespaceNotFound` if the namespace was deleted.
    pub fn get_or_create(&self, namespace: NamespaceId, readers: &Readers) -> Result<Hub, Rejection> {
        if let Some(hub) = self.all.read().get(&namespace) {
            return Ok(hub.clone());
        }
        let mut all = self.all.write();
        // The lock is held for this lookup: `remove_namespace` is called only after the reader is gone.
        let reader = readers.get(namespace).ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()))?;
        let hub = all.entry(namespace).or_insert_with(|| {
            // Revisions that are already readable may still be published later. `publish` skips them.
            let options = HubOptions {
                ring_bytes: limits::NAMESPACE_WATCH_RING_BYTES,
                streams: limits::NAMESPACE_WATCH_STREAMS_MAX,
                ..HubOptions::default()
            };
            let hub = self.default.create_sibling(Arc::new(StoreHistory(reader)), options);
            hub.clone().spawn();
            hub
        });
        Ok(hub.clone())
    }

    /// Passes a namespace's changes to its hub. Apply calls this once the revisions are readable.
    pub fn publish(&self, Changes { namespace, events, replaced_at, .. }: &Changes) {
        let Some(hub) = self.all.read().get(namespace).cloned() else { return };
        match (replaced_at, events.last()) {
            (Some(revision), _) => hub.reset(*revision),
            (None, Some(last)) if hub.should_drop_events() => hub.reset(last.revision),
            (None, Some(_)) => {
                let known = hub.revision();
                hub.publish(&events[events.partition_point(|events| events.revision <= known)..]);
            }
            (None, None) => {}
        }
    }

    /// Whether a stream or a wait may concern this key.
    #[must_use]
    pub fn may_watch(&self, namespace: NamespaceId, key: &[u8]) -> bool {
        self.all.read().get(&namespace).is_some_and(|hub| hub.may_watch(key))
    }

    /// Returns a child of `parent` that is also cancelled when the namespace moves away, or `None` if it is gone.
    pub fn get_departure_token(
        &self,
        namespace: NamespaceId,
        parent: &CancellationToken,
        is_here: impl FnOnce() -> bool,
    ) -> Option<CancellationToken> {
        let mut departures = self.departures.lock();
        // The lock is held for this check, for the same reason as in `get_or_create`.
        is_here().then(|| departures.entry(namespace).or_insert_with(|| parent.child_token()).clone())
    }

    /// Cancels a namespace's departure token. Call it before `remove_namespace`.
    pub fn announce_departure(&self, namespace: NamespaceId) {
        let token = self.departures.lock().remove(&namespace);
        token.inspect(CancellationToken::cancel);
    }

    /// Ends the watchers of a namespace that was deleted or has moved away.
    pub fn remove_namespace(&self, namespace: NamespaceId) {
        self.departures.lock().remove(&namespace);
        if let Some(hub) = self.all.write().remove(&namespace) {
            hub.shut_down();
        }
    }

    /// Makes every watcher check its rights again.
    pub fn nudge_watchers(&self) {
        self.all.read().values().for_each(Hub::nudge_watchers);
    }

    /// The newest revision of each namespace that has a hub.
    #[must_use]
    pub fn revisions(&self) -> BTreeMap<NamespaceId, Revision> {
        self.all.read().iter().map(|(namespace, hub)| (*namespace, hub.revision())).collect()
    }

    /// Returns how far streams are behind, across all namespaces. Visits every stream.
    pub fn lag(&self) -> Lag {
        let hubs = self.all.read().clone();
        hubs.values().map(Hub::lag).fold(Lag::default(), |total, lag| Lag {
            slowest_revisions: total.slowest_revisions.max(lag.slowest_revisions),
            catching_up: total.catching_up + lag.catching_up,
        })
    }

    /// The slowest streams of all namespaces, among those that have had events waiting since `published`.
    #[must_use]
    pub fn list_slow_watches(
        &self,
        published: &BTreeMap<NamespaceId, Revision>,
        most: usize,
    ) -> Vec<(NamespaceId, SlowWatch)> {
        let slow = |(namespace, hub): (NamespaceId, Hub)| {
            let slow =
                published.get(&namespace).map_or_else(Vec::new, |published| hub.list_slow_watches(*published, most));
            slow.into_iter().map(move |slow| (namespace, slow))
        };
        let hubs = self.all.read().clone();
        let mut all: Vec<(NamespaceId, SlowWatch)> = hubs.into_iter().flat_map(slow).collect();
        all.sort_by_key(|(_, slow)| std::cmp::Reverse(slow.revisions));
        all.truncate(most);
        all
    }

    /// The number of open streams and waits in one namespace.
    #[must_use]
    pub fn stream_count_in(&self, namespace: NamespaceId) -> usize {
        self.all.read().get(&namespace).map_or(0, Hub::stream_count)
    }

    /// The number of open streams and waits in all namespaces.
    #[must_use]
    pub fn stream_count(&self) -> usize {
        self.all.read().values().map(Hub::stream_count).sum()
    }
}

#[cfg(test)]
impl Hubs {
    pub(super) fn insert(&self, namespace: NamespaceId, hub: Hub) {
        self.all.write().insert(namespace, hub);
    }
}
