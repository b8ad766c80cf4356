//! Each namespace's usage of this member: bytes in flight, watch buffers, and requests per second.
//!
//! Invariant: the counts are local to this member, and are forgotten when it stops or the namespace is deleted.

use super::hold_shares::OpenHolds;
use super::request_budget::RequestBudget;
use crate::Priority;
use crate::claims::queue_orders::QueueOrders;
use crate::rules::scope_locks::ScopeLocks;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tenure_model::NamespaceId;

#[derive(Debug, Default)]
pub(crate) struct NamespaceShare {
    pub(crate) in_flight_bytes: Arc<AtomicU64>,
    pub(crate) watch_buffer_bytes: Arc<AtomicU64>,
    /// Held by the first of the namespace's watches that wait for buffer space. The others queue behind it.
    pub(crate) buffer_wait_lock: tokio::sync::Mutex<()>,
    pub(crate) holds: OpenHolds,
    /// The ordinary budget is that of `Bulk`.
    pub(crate) requests: Mutex<BTreeMap<Priority, RequestBudget>>,
    pub(crate) queue_orders: QueueOrders,
    pub(crate) scope_locks: ScopeLocks,
    /// Held while a write is validated, so that one namespace's schemas cannot take more than one core.
    pub(crate) validation_lock: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
pub(crate) struct Shares(RwLock<Table>);

#[derive(Debug, Default)]
struct Table {
    shares: BTreeMap<NamespaceId, Arc<NamespaceShare>>,
    /// Shares of deleted namespaces are dropped whenever the table doubles, so adding one takes amortized O(1) time.
    sweep_at: usize,
}

impl Shares {
    pub(super) fn get(&self, namespace: NamespaceId) -> Option<Arc<NamespaceShare>> {
        self.0.read().shares.get(&namespace).cloned()
    }

    pub(crate) fn get_or_insert(
        &self,
        namespace: NamespaceId,
        is_there: impl Fn(NamespaceId) -> bool,
    ) -> Arc<NamespaceShare> {
        if let Some(share) = self.0.read().shares.get(&namespace) {
            return Arc::clone(share);
        }
        let Table { shares, sweep_at } = &mut *self.0.write();
        if shares.len() >= *sweep_at {
            shares.retain(|namespace, _| is_there(*namespace));
            *sweep_at = 2 * shares.len();
        }
        Arc::clone(shares.entry(namespace).or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_of_deleted_namespaces_are_dropped() {
        let shares = Shares::default();
        let first = shares.get_or_insert(1, |_| true);
        assert!(Arc::ptr_eq(&first, &shares.get_or_insert(1, |_| true)));
        shares.get_or_insert(2, |id| id == 2);
        assert_eq!(shares.0.read().shares.len(), 1);
    }
}
