//! The counters of connections and requests, per port and per client address. Requests update them without a lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

#[derive(Debug, Default)]
pub(super) struct PortCounters {
    /// The number of connections so far. It serves as a logical clock to compare how long connections have been idle.
    pub(super) arrivals: AtomicU64,
    /// The number of connections with a request in flight.
    pub(super) busy: AtomicUsize,
    pub(super) busy_max: usize,
    pub(super) busy_per_address_max: usize,
    pub(super) requests: AtomicUsize,
    pub(super) requests_max: usize,
}

#[derive(Debug, Default)]
pub(super) struct AddressCounters {
    pub(super) open: AtomicUsize,
    pub(super) busy: AtomicUsize,
}

/// A connection's handle on the counters of its port and its address.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) port: Arc<PortCounters>,
    pub(super) address: Arc<AddressCounters>,
}

impl Counters {
    /// Counts the connection as busy. Returns whether it is within the limits of the port and of its address.
    pub(super) fn mark_busy(&self) -> bool {
        let all = self.port.busy.fetch_add(1, Relaxed);
        let own = self.address.busy.fetch_add(1, Relaxed);
        all < self.port.busy_max && own < self.port.busy_per_address_max
    }

    pub(super) fn mark_idle(&self) {
        self.port.busy.fetch_sub(1, Relaxed);
        self.address.busy.fetch_sub(1, Relaxed);
    }

    /// Counts an open request. Returns whether it is within the port's limit.
    pub(super) fn begin_request(&self) -> bool {
        self.port.requests.fetch_add(1, Relaxed) < self.port.requests_max
    }

    pub(super) fn end_request(&self) {
        self.port.requests.fetch_sub(1, Relaxed);
    }

    pub(super) fn arrival_count(&self) -> u64 {
        self.port.arrivals.load(Relaxed)
    }
}
