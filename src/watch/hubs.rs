//! The hubs of all namespaces: that of the default one is always there, another is made for its first watcher.
//!
//! Invariants: a hub hears of every revision that its store gets after it was made; one that nobody watches holds no
//! events; the watchers of a namespace end with it.

use super::HubOptions;
use super::hub::{Hub, Slow};
use super::stored::Stored;
use crate::machine::{Elsewhere, Readers};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{NamespaceId, Rejection, Revision, limits};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A cheap handle.
#[derive(Debug, Clone)]
pub struct Hubs {
    root: Hub,
    others: Arc<RwLock<BTreeMap<NamespaceId, Hub>>>,
}

impl Hubs {
    /// Someone must run the default namespace's.
    #[must_use]
    pub fn new(root: Hub) -> Self {
        Self { root, others: Arc::default() }
    }

    #[must_use]
    pub fn root(&self) -> &Hub {
        &self.root
    }

    /// The hub of another namespace.
    ///
    /// # Errors
    /// `NamespaceNotFound`: it has ended.
    pub fn of(&self, namespace: NamespaceId, readers: &Readers) -> Result<Hub, Rejection> {
        if let Some(hub) = self.others.read().get(&namespace) {
            return Ok(hub.clone());
        }
        let mut others = self.others.write();
        // Looked for with the lock held: who tells of its end does so after it cannot be found any more.
        let reader = readers.of(namespace).ok_or_else(|| Rejection::NamespaceNotFound(namespace.to_string()))?;
        let hub = others.entry(namespace).or_insert_with(|| {
            // Whatever can be read by now was published, or is passed over below.
            let options = HubOptions {
                ring_bytes: limits::WATCH_RING_BYTES_BESIDE,
                streams: limits::WATCH_STREAMS_BESIDE,
                ..HubOptions::default()
            };
            let hub = self.root.beside(Arc::new(Stored(reader)), options);
            hub.clone().start();
            hub
        });
        Ok(hub.clone())
    }

    /// Called by apply once the revisions are readable.
    pub fn publish(&self, Elsewhere { namespace, events, replaced_at, .. }: &Elsewhere) {
        if let (Some(revision), Some(hub)) = (replaced_at, self.others.read().get(namespace)) {
            return hub.reset(*revision);
        }
        let (Some(last), Some(hub)) = (events.last(), self.others.read().get(namespace).cloned()) else { return };
        if hub.streams() == 0 {
            return hub.reset(last.revision);
        }
        let known = hub.revision();
        hub.publish(&events[events.partition_point(|events| events.revision <= known)..]);
    }

    /// Called when states were replaced, or namespaces have ended.
    pub fn follow(&self, readers: &Readers) {
        self.others.write().retain(|namespace, hub| {
            let reader = readers.of(*namespace);
            match &reader {
                Some(reader) => hub.reset(reader.view().revision()),
                None => hub.end(),
            }
            reader.is_some()
        });
    }

    /// Ends the watchers of a deleted namespace.
    pub(crate) fn remove_namespace(&self, namespace: NamespaceId) {
        if let Some(hub) = self.others.write().remove(&namespace) {
            hub.end();
        }
    }

    /// Has every watcher look again at what it may see.
    pub fn nudge(&self) {
        self.root.nudge();
        self.others.read().values().for_each(Hub::nudge);
    }

    /// The newest revision of each namespace that is watched.
    #[must_use]
    pub fn revisions(&self) -> BTreeMap<NamespaceId, Revision> {
        self.each().into_iter().map(|(namespace, hub)| (namespace, hub.revision())).collect()
    }

    /// The slowest streams of all namespaces: those for which something has waited since these were the newest revisions.
    #[must_use]
    pub fn slow(&self, published: &BTreeMap<NamespaceId, Revision>, most: usize) -> Vec<(NamespaceId, Slow)> {
        let slow = |(namespace, hub): (NamespaceId, Hub)| {
            let slow = published.get(&namespace).map_or_else(Vec::new, |published| hub.slow(*published, most));
            slow.into_iter().map(move |slow| (namespace, slow))
        };
        let mut all: Vec<(NamespaceId, Slow)> = self.each().into_iter().flat_map(slow).collect();
        all.sort_by_key(|(_, slow)| std::cmp::Reverse(slow.revisions));
        all.truncate(most);
        all
    }

    fn each(&self) -> Vec<(NamespaceId, Hub)> {
        let others = self.others.read();
        let others = others.iter().map(|(namespace, hub)| (*namespace, hub.clone()));
        std::iter::once((DEFAULT_ID, self.root.clone())).chain(others).collect()
    }

    /// Streams and waits that are open in one namespace.
    #[must_use]
    pub fn streams_of(&self, namespace: NamespaceId) -> usize {
        let hub =
            if namespace == DEFAULT_ID { Some(self.root.clone()) } else { self.others.read().get(&namespace).cloned() };
        hub.map_or(0, |hub| hub.streams())
    }

    /// Streams and waits that are open.
    #[must_use]
    pub fn streams(&self) -> usize {
        self.root.streams() + self.others.read().values().map(Hub::streams).sum::<usize>()
    }
}
