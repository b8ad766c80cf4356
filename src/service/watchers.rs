//! Who is told what apply has done: those who watch, and who counts the time of leases.

use super::Lessor;
use crate::machine::{Elsewhere, LeaseChange, Readers};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{NamespaceId, Revision, RevisionEvents};
use crate::raft::Publisher;
use crate::watch::Hubs;
use std::sync::Arc;

/// The hub and the lessor as the apply path sees them.
#[derive(Debug, Clone)]
pub struct Watchers {
    pub hubs: Hubs,
    pub lessor: Arc<Lessor>,
}

impl Publisher for Watchers {
    fn publish(&self, revisions: &[RevisionEvents]) {
        self.hubs.root().publish(revisions);
    }

    fn leases(&self, changes: &[LeaseChange]) {
        self.lessor.note(DEFAULT_ID, changes);
    }

    fn reset(&self, revision: Revision) {
        self.hubs.root().reset(revision);
    }

    fn elsewhere(&self, told: &Elsewhere) {
        self.lessor.note(told.namespace, &told.leases);
        self.hubs.publish(told);
    }

    fn follow(&self, readers: &Readers) {
        self.lessor.follow(readers);
        self.hubs.follow(readers);
    }

    fn remove_namespace(&self, namespace: NamespaceId, _: &Readers) {
        self.lessor.remove_namespace(namespace);
        self.hubs.remove_namespace(namespace);
    }
}
