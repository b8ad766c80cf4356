//! The locks through which the writers of one schema's scope take turns on this member. This module must not know what
//! they write.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use tenure_model::key::rules::Scope;

/// The locks of the scopes that this member is writing to.
#[derive(Debug, Default)]
pub(crate) struct ScopeLocks(Mutex<BTreeMap<Option<Scope>, Weak<tokio::sync::Mutex<()>>>>);

impl ScopeLocks {
    /// The first scope is the outermost, so writers under nested schemas share a lock.
    pub(super) fn find_lock(&self, scopes: &BTreeSet<Scope>) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let slot = locks.entry(scopes.first().cloned()).or_default();
        let lock = slot.upgrade().unwrap_or_default();
        *slot = Arc::downgrade(&lock);
        lock
    }
}
