//! Passes applied changes to the watch hubs and to the lessor.

use crate::Lessor;
use std::sync::Arc;
use tenure_machine::{Changes, Readers};
use tenure_model::NamespaceId;
use tenure_model::group::GROUP_0;
use tenure_raft::Publisher;
use tenure_watch::Hubs;

/// The hub and the lessor as the apply path sees them.
#[derive(Debug, Clone)]
pub struct Watchers {
    pub hubs: Hubs,
    pub lessor: Arc<Lessor>,
}

impl Publisher for Watchers {
    fn notify(&self, changes: &Changes) {
        if !changes.leases.is_empty() {
            self.lessor.apply_changes(changes.namespace, &changes.leases);
        }
        self.hubs.publish(changes);
    }

    fn is_watched(&self, namespace: NamespaceId, key: &[u8]) -> bool {
        self.hubs.may_watch(namespace, key)
    }

    fn remove_namespace(&self, namespace: NamespaceId, readers: &Readers) {
        // Only group 0 can tell a deletion from a move. Clients of another group learn which it was when they reconnect.
        let view = readers.default_reader().view();
        if view.group_table().own_group != GROUP_0 || view.name_of_namespace(namespace).is_some() {
            self.hubs.announce_departure(namespace);
        }
        self.lessor.remove_namespace(namespace);
        self.hubs.remove_namespace(namespace);
    }
}
