//! Each namespace's usage of this member: bytes in flight, watch buffers, and requests per second.
//!
//! Invariant: the counts are local to this member, and are forgotten when it stops or the namespace is deleted.

use crate::model::NamespaceId;
use crate::service::claims::queue_orders::QueueOrders;
use crate::service::to_millis;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

#[derive(Debug, Default)]
pub(in crate::service) struct NamespaceShare {
    pub(in crate::service) in_flight_bytes: Arc<AtomicU64>,
    pub(in crate::service) watch_buffer_bytes: Arc<AtomicU64>,
    /// Held by the first of the namespace's watches that wait for buffer space. The others queue behind it.
    pub(in crate::service) buffer_wait_lock: tokio::sync::Mutex<()>,
    requests: Mutex<TokenBucket>,
    pub(in crate::service) queue_orders: QueueOrders,
}

impl NamespaceShare {
    /// Counts a request. Returns false if it exceeds the limit per second.
    pub(in crate::service) fn try_admit_request(&self, per_second: u64, now: Duration) -> bool {
        self.requests.lock().try_take(per_second, now)
    }
}

#[derive(Debug, Default)]
pub(in crate::service) struct Shares(RwLock<Table>);

#[derive(Debug, Default)]
struct Table {
    shares: BTreeMap<NamespaceId, Arc<NamespaceShare>>,
    /// Shares of deleted namespaces are dropped whenever the table doubles, so adding one takes amortized O(1) time.
    sweep_at: usize,
}

impl Shares {
    pub(in crate::service) fn get_or_insert(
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

/// A token bucket that holds at most one second's worth of requests.
#[derive(Debug, Default)]
struct TokenBucket {
    /// The requests left, in thousandths.
    left: u64,
    /// The time of the last refill.
    refilled_at_ms: u64,
}

impl TokenBucket {
    fn try_take(&mut self, a_second: u64, now: Duration) -> bool {
        // Shift the clock by a second, so that the bucket is full at the first request.
        let now_ms = to_millis(now).saturating_add(1_000);
        let passed_ms = now_ms.saturating_sub(self.refilled_at_ms);
        self.left = self.left.saturating_add(passed_ms.saturating_mul(a_second)).min(a_second.saturating_mul(1_000));
        self.refilled_at_ms = now_ms;
        let left = self.left.checked_sub(1_000);
        self.left = left.unwrap_or(self.left);
        left.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_bucket_enforces_requests_per_second() {
        let mut allowance = TokenBucket::default();
        let mut come =
            |ms, count: usize| (0..count).filter(|_| allowance.try_take(10, Duration::from_millis(ms))).count();
        assert_eq!([come(0, 20), come(50, 20), come(150, 20), come(1_150, 5), come(60_000, 50)], [10, 0, 1, 5, 10]);
    }

    #[test]
    fn shares_of_deleted_namespaces_are_dropped() {
        let shares = Shares::default();
        let first = shares.get_or_insert(1, |_| true);
        assert!(Arc::ptr_eq(&first, &shares.get_or_insert(1, |_| true)));
        shares.get_or_insert(2, |id| id == 2);
        assert_eq!(shares.0.read().shares.len(), 1);
    }
}
