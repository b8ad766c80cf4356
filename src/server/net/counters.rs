//! The counters of connections and requests, per port and per client address. Requests update them without a lock.

use super::Overload;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use tenure_model::limits::OPEN_REQUESTS_MAX;

/// One slot in this many is reserved for new connections, and another for addresses other than the busiest.
const RESERVE_DIVISOR: usize = 16;
/// Essential requests may take this part of the reserved slots, and exceed the limit on open requests by this part.
const ESSENTIAL_SLOTS_DIVISOR: usize = 2;
const ESSENTIAL_REQUESTS_DIVISOR: usize = 4;

/// The connections and open requests that a port has memory for.
#[derive(Debug, Clone)]
pub struct PortShare {
    pub connections: usize,
    pub requests: usize,
    /// How many more of each it may have at the moment.
    pub extra: Arc<AtomicUsize>,
    /// Told when the port turns away or holds up even essential requests, whichever address they come from.
    pub overload: Arc<Overload>,
}

impl Default for PortShare {
    fn default() -> Self {
        Self { connections: usize::MAX, requests: OPEN_REQUESTS_MAX, extra: Arc::default(), overload: Arc::default() }
    }
}

/// How full the port was when a request arrived. It is a request extension, unless the port had room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Load {
    HasRoom,
    /// Only the reserve for renewals and other essential requests is left.
    OnReserve,
    Full,
}

impl Load {
    fn from_count(count: usize, limit: usize, reserve: usize) -> Self {
        match count.checked_sub(limit) {
            None => Self::HasRoom,
            Some(excess) if excess < reserve => Self::OnReserve,
            Some(_) => Self::Full,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct PortCounters {
    /// The number of connections so far. It serves as a logical clock to compare how long connections have been idle.
    pub(super) arrivals: AtomicU64,
    /// The number of connections with a request in flight.
    pub(super) busy: AtomicUsize,
    /// The number of connection slots.
    pub(super) capacity: AtomicUsize,
    pub(super) requests: AtomicUsize,
    pub(super) share: PortShare,
}

impl PortCounters {
    fn reserved_slots(&self) -> usize {
        (self.capacity.load(Relaxed) / RESERVE_DIVISOR).max(1)
    }

    pub(super) fn busy_max(&self) -> usize {
        self.capacity.load(Relaxed).saturating_sub(self.reserved_slots()).max(1)
    }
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
    pub(super) fn mark_busy(&self) {
        self.port.busy.fetch_add(1, Relaxed);
        self.address.busy.fetch_add(1, Relaxed);
    }

    /// For a busy connection, returns the load from the other busy ones of its port or its address, whichever is higher.
    pub(super) fn measure_busy_load(&self) -> Load {
        let (busy_max, reserved) = (self.port.busy_max(), self.port.reserved_slots());
        let all = Load::from_count(
            self.port.busy.load(Relaxed).saturating_sub(1),
            busy_max,
            reserved / ESSENTIAL_SLOTS_DIVISOR,
        );
        if all == Load::Full {
            self.port.share.overload.record_refusal();
        }
        let own_max = busy_max.saturating_sub(reserved).max(1);
        all.max(Load::from_count(
            self.address.busy.load(Relaxed).saturating_sub(1),
            own_max,
            reserved / ESSENTIAL_SLOTS_DIVISOR,
        ))
    }

    pub(super) fn mark_idle(&self) {
        self.port.busy.fetch_sub(1, Relaxed);
        self.address.busy.fetch_sub(1, Relaxed);
    }

    /// Counts an open request.
    pub(super) fn begin_request(&self) -> Load {
        let PortShare { requests, extra, .. } = &self.port.share;
        let limit = requests.saturating_add(extra.load(Relaxed)).min(OPEN_REQUESTS_MAX);
        Load::from_count(self.port.requests.fetch_add(1, Relaxed), limit, limit / ESSENTIAL_REQUESTS_DIVISOR)
    }

    pub(super) fn end_request(&self) {
        self.port.requests.fetch_sub(1, Relaxed);
    }

    pub(super) fn arrival_count(&self) -> u64 {
        self.port.arrivals.load(Relaxed)
    }
}
