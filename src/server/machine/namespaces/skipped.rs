//! Works out what the entries that a snapshot skips would have told the lessor. A member can go on leading while a
//! peer's snapshot replaces its state, and its lease deadlines must then follow.
//!
//! Invariant: a lease that those entries did not touch gets no change, so it keeps its deadline. This module must not
//! know the deadlines, or where the snapshot came from.

use super::Machines;
use crate::state::leases::{Lease, Leases};
use crate::writer::{LeaseChange, Machine};
use std::collections::BTreeMap;
use tenure_model::{LeaseId, NamespaceId};

impl Machines {
    /// Returns the lease changes that lead to `restored`. Each namespace that exists before or after has a list, even an
    /// empty one, so the caller also learns which namespaces to reset or to remove.
    pub fn diff_leases(&self, restored: &Self) -> BTreeMap<NamespaceId, Vec<LeaseChange>> {
        // Namespaces that an interrupted entry deleted have not been reported yet.
        let deleted = self.interrupted.iter().flat_map(|done| &done.retired).map(|(id, _)| *id);
        let before = self.readers.ids().into_iter().chain(deleted).map(|id| (id, Vec::new()));
        let after = restored.stores.iter().map(|(id, store)| (*id, list_changes(self.get(*id), &store.machine)));
        let mut changes: BTreeMap<_, _> = before.collect();
        changes.extend(after);
        changes
    }
}

/// `former` is `None` for a new namespace.
fn list_changes(former: Option<&Machine>, restored: &Machine) -> Vec<LeaseChange> {
    let (before, after) = (former.and_then(get_timed_leases), get_timed_leases(restored));
    let has_ended = |id: &LeaseId| after.is_none_or(|leases| !leases.contains(*id));
    // In a state that has diverged, the same generation may have another TTL.
    let has_started = |(id, new): &(LeaseId, Lease)| {
        let old = before.and_then(|leases| leases.get(*id));
        old.is_none_or(|old| (old.generation, old.ttl_ms) != (new.generation, new.ttl_ms))
    };
    let ended = before.into_iter().flat_map(Leases::ids).filter(has_ended);
    let started = after.into_iter().flat_map(Leases::iter).filter(has_started);

    // The changes of an interrupted entry are in `before` already, but have not been reported.
    let mut changes = former.map(|machine| machine.lease_changes.clone()).unwrap_or_default();
    changes.extend(ended.map(|id| LeaseChange::Ended { id }));
    changes.extend(started.map(|(id, lease)| LeaseChange::Started { id, ttl_ms: lease.ttl_ms }));
    changes
}

/// Returns `None` for a closed store, whose leases have no deadlines.
fn get_timed_leases(Machine { root, .. }: &Machine) -> Option<&Leases> {
    (!root.is_closed).then_some(&root.leases)
}
