//! The counters of connections and requests, per port and per client address. Requests update them without a lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

/// Open requests of all connections: a watch is one for as long as it lasts, and takes some kilobytes.
const REQUESTS_MAX: usize = 1 << 16;

#[derive(Debug, Default)]
pub(super) struct Port {
    /// Grows with every connection: what is idle since an earlier one is idle for longer.
    pub(super) arrivals: AtomicU64,
    /// Connections with a request under way.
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

/// A connection's share in the counts.
#[derive(Debug, Default)]
pub(super) struct Share {
    pub(super) port: Arc<Port>,
    pub(super) address: Arc<Address>,
}

impl Share {
    /// The connection's first request begins: is there a place for its work?
    pub(super) fn begin(&self) -> bool {
        let all = self.port.at_work.fetch_add(1, Relaxed);
        let own = self.address.at_work.fetch_add(1, Relaxed);
        all < self.port.at_work_max && own < self.port.at_work_of_one_max
    }

    pub(super) fn end(&self) {
        self.port.at_work.fetch_sub(1, Relaxed);
        self.address.at_work.fetch_sub(1, Relaxed);
    }

    /// A request begins: is there a place for it?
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
