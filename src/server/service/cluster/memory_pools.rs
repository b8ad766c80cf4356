//! Takes memory for long requests, plans and large replies from the member's shares, before it is used.
//!
//! Invariant: a request that is larger than its whole share runs alone, and only if the member has twice that much
//! memory left. This module must not measure memory, and apply never depends on it.

use crate::model::limits::memory_shares::{MemoryShares, PLAN_BYTES};
use crate::model::log::{Op, Txn};
use crate::model::{Failure, KeyRange, PutOp, RangeOp, Rejection, RejectionKind, Why};
use crate::service::rules::cache::SchemaCache;
use crate::service::watch::buffers::WatchBuffers;
use crate::service::{Admission, Context, Memory, Pool};
use parking_lot::Mutex;
use std::borrow::Cow;
use std::sync::Arc;

/// A transaction that reads no more keys than this is not measured first.
const UNMEASURED_KEYS_MAX: usize = 4;
/// A transaction's reply may be in memory once more as JSON, which is larger.
const TXN_REPLY_COPIES: u64 = 4;

#[derive(Debug)]
pub(super) struct Pools {
    shares: Mutex<MemoryShares>,
    long_requests: Pool,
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
        Self { shares: Mutex::new(shares), long_requests, recordings, plans, watch_buffers, schemas }
    }
}

impl Memory<'_> {
    pub(crate) fn shares(self) -> MemoryShares {
        *self.state.pools.shares.lock()
    }

    /// Call it before the other groups start.
    pub(crate) fn set_shares(self, shares: MemoryShares) {
        let pools = &self.state.pools;
        *pools.shares.lock() = shares;
        pools.long_requests.resize(shares.long_request_bytes);
        pools.recordings.resize(shares.recording_bytes);
        pools.plans.resize(shares.plan_bytes);
        pools.watch_buffers.resize(shares.watch_buffer_bytes);
        pools.schemas.resize(shares);
    }

    /// Takes the memory that a watch, a wait or a hold needs for as long as it lasts.
    pub(crate) fn admit_long_request(self, bytes: usize) -> Result<Admission, Failure> {
        self.state.pools.long_requests.try_take(bytes).ok_or_else(|| {
            self.core.parts().metrics.admission_refused.inc();
            Failure::not_proposed(Why::TooManyStreams)
        })
    }

    /// Returns the memory for the copies that let a request follow its namespace to another group.
    pub(crate) fn recordings(self) -> Pool {
        self.state.pools.recordings.clone()
    }

    /// Waits for the memory of one plan, whose request takes `parsed_bytes`. Hold it until the response is built.
    pub(crate) async fn admit_plan(self, context: &Context, parsed_bytes: usize) -> Result<Admission, Failure> {
        self.ensure_fits(parsed_bytes as u64, self.find_largest_bytes())?;
        let taken = self.state.pools.plans.take(PLAN_BYTES.saturating_add(parsed_bytes));
        tokio::time::timeout(context.timeout, taken).await.map_err(|_| Failure::not_proposed(Why::Overloaded))
    }

    /// Returns the most memory that one request may take now.
    pub(crate) fn find_largest_bytes(self) -> u64 {
        self.growth_bytes().map_or(u64::MAX, |bytes| bytes / 2).max(self.service.admission().limit())
    }

    /// `largest_bytes` is from before the request took any memory.
    pub(crate) fn ensure_fits(self, bytes: u64, largest_bytes: u64) -> Result<(), Rejection> {
        if bytes <= largest_bytes {
            return Ok(());
        }
        self.core.parts().metrics.admission_refused.inc();
        Err(RejectionKind::TooLargeForMemory.with_problem(format!(
            "this request needs more than the {} MiB of memory that this member can spare for one. Ask for fewer keys \
             or no previous values, or raise the member's memory limit",
            largest_bytes >> 20
        )))
    }

    /// Takes the memory for a reply that is read in one go. Hold it until the reply is built.
    pub(in crate::service) fn admit_range_reply(self, context: &Context, op: &RangeOp) -> Result<Admission, Failure> {
        let bytes = self.core.view().estimate_reply_bytes(&context.caller, op);
        self.ensure_fits(bytes, self.find_largest_bytes())?;
        self.service.admission().admit(usize::try_from(bytes).unwrap_or(usize::MAX))
    }

    /// Like `admit_range_reply`, for the larger branch of a transaction. Most read too little to need anything.
    pub(in crate::service) fn admit_txn_reply(
        self,
        context: &Context,
        txn: &Txn,
    ) -> Result<Option<Admission>, Failure> {
        let count_keys = |op: &RangeOp| if op.range.single_key().is_some() { 1 } else { u64::from(u32::MAX) };
        if sum_over_reads(txn, &count_keys) <= UNMEASURED_KEYS_MAX as u64 {
            return Ok(None);
        }
        let view = self.core.view();
        let bytes = sum_over_reads(txn, &|op| view.estimate_reply_bytes(&context.caller, op));
        self.ensure_fits(bytes.saturating_mul(TXN_REPLY_COPIES), self.find_largest_bytes())?;
        self.service.admission().admit_request(usize::try_from(bytes).unwrap_or(usize::MAX)).map(Some)
    }
}

/// Measures what each operation returns of the stored data, and returns the larger sum of the two branches.
fn sum_over_reads(txn: &Txn, measure: &dyn Fn(&RangeOp) -> u64) -> u64 {
    let measure_op = |op: &Op| {
        let read = match op {
            Op::Txn(inner) => return sum_over_reads(inner, measure),
            Op::Range(read) => Cow::Borrowed(read),
            Op::Delete { range, prev_kv: true } => Cow::Owned(RangeOp::at_latest_revision(range.clone())),
            Op::Put(PutOp { key, prev_kv: true, .. }) | Op::MergePatch { key, .. } => {
                Cow::Owned(RangeOp::at_latest_revision(KeyRange::key(key.clone())))
            }
            _ => return 0,
        };
        measure(&read)
    };
    txn.success.iter().map(measure_op).sum::<u64>().max(txn.failure.iter().map(measure_op).sum())
}
