//! The counters of connections and requests, per port and per client address. Requests update them without a lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

/// The limit on open requests across all connections. A watch counts for as long as it lasts, and takes a few
/// kilobytes.
const REQUESTS_MAX: usize = 1 << 16;

#[derive(Debug, Default)]
pub(super) struct Port {
    /// The number of connections so far. It serves as a logical clock to compare how long connections have been idle.
    pub(super) arrivals: AtomicU64,
    /// The number of connections with a request in flight.
    pub(super) at_work: AtomicUsize,
    pub(super) at_work_max: usize,
    pub(super) at_work_of_one_max: usize,
    pub(super) requests: AtomicUsize,
}

#[derive(Debug, Default)]
pub(super) struct Address {
    pub(super) open: AtomicUsize,
    pub(super) at_work: AtomicUsize,
}

/// A connection's handle on the counters of its port and its address.
#[derive(Debug, Default)]
pub(super) struct Share {
    pub(super) port: Arc<Port>,
    pub(super) address: Arc<Address>,
}

impl Share {
    /// Counts the connection as busy. Returns whether it is within the limits of the port and of its address.
    pub(super) fn begin(&self) -> bool {
        let all = self.port.at_work.fetch_add(1, Relaxed);
        let own = self.address.at_work.fetch_add(1, Relaxed);
        all < self.port.at_work_max && own < self.port.at_work_of_one_max
    }

    pub(super) fn end(&self) {
        self.port.at_work.fetch_sub(1, Relaxed);
        self.address.at_work.fetch_sub(1, Relaxed);
    }

    /// Counts an open request. Returns whether it is within the port's limit.
    pub(super) fn open(&self) -> bool {
        self.port.requests.fetch_add(1, Relaxed) < REQUESTS_MAX
    }

    pub(super) fn close(&self) {
        self.port.requests.fetch_sub(1, Relaxed);
    }

    pub(super) fn arrivals(&self) -> u64 {
        self.port.arrivals.load(Relaxed)
    }
}
