//! Takes memory for long requests, plans and parsed trees from the member's shares, before it is used.
//!
//! Invariant: a request that is larger than its whole share runs alone, and only if the member has the memory
//! left for it. This module must not measure memory, and apply never depends on it.

use super::lending::find_spare_bytes;
use crate::rules::cache::SchemaCache;
use crate::watch::buffers::WatchBuffers;
use crate::{Admission, Context, Memory, Pool, Priority};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tenure_model::limits::SMALL_TREE_BYTES_MAX;
use tenure_model::limits::memory_shares::{LONG_REQUEST_BYTES, MemoryShares, PLAN_BYTES};
use tenure_model::{Failure, Rejection};
use tenure_telemetry::memory::MemoryUse;

/// With their loan, long requests may take this many eighths of the limit. 1 GiB then admits 5,000 instances over REST.
const LONG_REQUEST_EIGHTHS_MAX: u64 = 5;
const OVERDRAWN_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Pools {
    shares: Mutex<MemoryShares>,
    long_requests: Pool,
    extra_slots: Arc<AtomicUsize>,
    recordings: Pool,
    plans: Pool,
    watch_buffers: Arc<WatchBuffers>,
    schemas: SchemaCache,
}

impl Pools {
    pub(super) fn new(watch_buffers: Arc<WatchBuffers>, schemas: SchemaCache) -> Self {
        let shares = MemoryShares::default();
        let [long_requests, recordings, plans] =
            [shares.long_request_bytes, shares.recording_bytes, shares.plan_bytes].map(Pool::new);
        Self {
            shares: Mutex::new(shares),
            long_requests,
            extra_slots: Arc::default(),
            recordings,
            plans,
            watch_buffers,
            schemas,
        }
    }
}

impl Memory<'_> {
    pub(crate) fn shares(self) -> MemoryShares {
        *self.state.pools.shares.lock()
    }

    /// Call it before the other groups start.
    pub fn set_shares(self, shares: MemoryShares) {
        let pools = &self.state.pools;
        *pools.shares.lock() = shares;
        pools.long_requests.resize(shares.long_request_bytes);
        pools.recordings.resize(shares.recording_bytes);
        pools.plans.resize(shares.plan_bytes);
        pools.watch_buffers.resize(shares.watch_buffer_bytes);
        pools.schemas.resize(shares);
    }

    pub fn set_admission_ceiling(self, bytes: u64) {
        self.state.pools.shares.lock().admission_ceiling_bytes = bytes;
    }

    /// Lets long requests, bodies and responses borrow the memory that a measurement has found unused. The other budgets
    /// make their users wait, and do not refuse them.
    pub(super) fn lend_spare_memory(self, memory: Option<MemoryUse>) {
        let (pools, admission) = (&self.state.pools, self.service.admission().state);
        let spare_bytes = memory.map_or(0, |memory| find_spare_bytes(memory, admission.used_bytes()));
        let long_requests = pools.long_requests.budget();
        long_requests.lend(spare_bytes, memory.map_or(0, |memory| memory.limit_bytes / 8 * LONG_REQUEST_EIGHTHS_MAX));
        admission.lend(spare_bytes, self.shares().admission_ceiling_bytes);
        pools.schemas.set_largest_check_bytes(self.find_largest_bytes());

        let extra_bytes = Priority::Essential.add_reserve(long_requests.limit()).saturating_sub(long_requests.share());
        let extra_slots = usize::try_from(extra_bytes).unwrap_or(usize::MAX) / LONG_REQUEST_BYTES;
        pools.extra_slots.store(extra_slots, Ordering::Relaxed);
    }

    /// Takes back what watch streams have borrowed, to make room for writes.
    pub(super) fn recall_loan(self) {
        let cut_off = self.state.pools.watch_buffers.cut_off_borrowers(self.count_borrowed_long_requests());
        self.core.parts().metrics.admission_refused.inc_by(cut_off);
    }

    pub(crate) fn count_borrowed_long_requests(self) -> usize {
        let budget = self.state.pools.long_requests.budget();
        usize::try_from(budget.used_bytes().saturating_sub(budget.share())).unwrap_or(usize::MAX) / LONG_REQUEST_BYTES
    }

    /// Returns how many connections and requests the client port may have beyond their shares, which keeps changing. Each
    /// long request beyond its own share needs one.
    pub fn extra_slots(self) -> Arc<AtomicUsize> {
        Arc::clone(&self.state.pools.extra_slots)
    }

    /// Takes the memory that a watch, a wait or a hold needs for as long as it lasts.
    pub fn admit_long_request(self, priority: Priority, bytes: usize) -> Result<Admission, Failure> {
        self.state
            .pools
            .long_requests
            .try_take_as(priority, bytes)
            .ok_or_else(|| self.service.admission().reject_overloaded())
    }

    /// Returns how many more holds fit, once the memory is so nearly used up that claims will soon be refused.
    pub(crate) fn count_last_long_requests(self) -> Option<usize> {
        const LAST_PART_DIVISOR: u64 = 32;
        let budget = self.state.pools.long_requests.budget();
        let (limit, used) = (budget.limit(), budget.used_bytes());
        let left = usize::try_from(Priority::Renewal.add_reserve(limit).saturating_sub(used)).ok()?;
        (used + limit / LAST_PART_DIVISOR > Priority::Write.add_reserve(limit)).then_some(left / LONG_REQUEST_BYTES)
    }

    /// Returns the memory for the copies that let a request follow its namespace to another group.
    pub fn recordings(self) -> Pool {
        self.state.pools.recordings.clone()
    }

    /// Waits for the memory of one plan, whose request takes `parsed_bytes`. Hold it until the response is built.
    pub async fn admit_plan(self, context: &Context, parsed_bytes: usize) -> Result<Admission, Failure> {
        self.ensure_fits(parsed_bytes as u64, self.find_largest_bytes())?;
        let taken = async {
            let memory = self.state.pools.plans.take(PLAN_BYTES.saturating_add(parsed_bytes)).await;
            // A plan's response is never refused, so those that slow clients have not read would pile up.
            while self.is_overdrawn() {
                tokio::time::sleep(OVERDRAWN_POLL_INTERVAL).await;
            }
            memory
        };
        tokio::time::timeout(context.timeout, taken).await.map_err(|_| self.service.admission().reject_overloaded())
    }

    /// Whether bodies and responses exceed their budget with all its reserves, and no memory is spare.
    fn is_overdrawn(self) -> bool {
        let (used, limit) = (self.service.admission().used_bytes(), self.service.admission().limit());
        used > Priority::Essential.add_reserve(limit)
            && self.latest_use().is_some_and(|memory| find_spare_bytes(memory, used) == 0)
    }

    /// Returns the most memory that one request may take now.
    pub fn find_largest_bytes(self) -> u64 {
        self.growth_bytes().map_or(u64::MAX, |bytes| bytes / 4 * 3).max(self.service.admission().state.share())
    }

    /// `largest_bytes` is from before the request took any memory.
    pub fn ensure_fits(self, bytes: u64, largest_bytes: u64) -> Result<(), Rejection> {
        if bytes <= largest_bytes {
            return Ok(());
        }
        Err(self.reject_too_large(largest_bytes))
    }

    pub(crate) fn reject_too_large(self, largest_bytes: u64) -> Rejection {
        self.core.parts().metrics.admission_refused.inc();
        Rejection::TooLargeForMemory(format!(
            "this request needs more than the {} MiB of memory that this member can spare for one. Ask for fewer keys \
             or no previous values, or raise the member's memory limit",
            largest_bytes >> 20
        ))
    }

    /// Takes the memory for the parsed form of a request. Hold it until that is dropped.
    pub fn admit_tree(self, bytes: usize) -> Result<Option<Admission>, Failure> {
        if bytes <= SMALL_TREE_BYTES_MAX {
            return Ok(None);
        }
        let largest_bytes = self.find_largest_bytes();
        self.ensure_fits(bytes as u64, largest_bytes).map_err(|_| explain_oversized_tree(largest_bytes))?;
        self.service.admission().admit_request(bytes).map(Some)
    }
}

pub(crate) fn explain_oversized_tree(largest_bytes: u64) -> Rejection {
    Rejection::TooLargeForMemory(format!(
        "parsing the data of this request needs more than the {} MiB of memory that this member can spare for one. Use \
         fewer items and fields, or raise the member's memory limit",
        largest_bytes >> 20
    ))
}
