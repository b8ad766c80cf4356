//! Reserves the memory of a reply before it is built.
//!
//! The first reservation is an estimate from the newest state. It can be far too low: a transaction may read its own
//! writes or older versions, text may need escapes, and other writes may come first. So the reservation goes with the
//! request as a `ReplyLimit`. The state machine stops there and rolls back, and the request runs again with more.
//!
//! Invariants: a reply holds no more than was reserved. A request is refused only before it has written anything. This
//! module must not know what the operations do.

use crate::{Admission, Context, Kv, Priority};
use std::borrow::Cow;
use tenure_machine::levels;
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_model::log::{Op, ReplyEncoding, ReplyLimit, Txn};
use tenure_model::{Failure, KeyRange, PutOp, RangeOp, Rejection};

/// A reply may exceed its reservation by this much. The share for open requests covers it.
const SLACK_BYTES: u64 = SMALL_MESSAGE_BYTES_MAX as u64;
const GROWTH_FACTOR: u64 = 8;
/// gRPC cannot send more, and must not find that out after a write.
const MESSAGE_BYTES_MAX: u64 = u32::MAX as u64 - (64 << 20);

/// Hold it until the reply is built.
pub(super) struct ReplyMemory<'a> {
    kv: Kv<'a>,
    encoding: ReplyEncoding,
    priority: Priority,
    bytes: u64,
    /// The most that the reply may get. It is fixed at its first use, because the attempts themselves take memory.
    bytes_max: Option<u64>,
    /// Whether the estimate is more than that.
    is_hopeless: bool,
    admission: Option<Admission>,
}

pub(super) fn is_over_limit(failure: &Failure) -> bool {
    matches!(failure, Failure::Rejected(Rejection::ReplyOverLimit(_)))
}

impl<'a> ReplyMemory<'a> {
    fn reserve(kv: Kv<'a>, encoding: ReplyEncoding, priority: Priority, estimate: u64) -> Result<Self, Failure> {
        let bytes = if encoding == ReplyEncoding::Text { estimate.saturating_add(estimate / 3) } else { estimate };
        let mut memory = Self { kv, encoding, priority, bytes, bytes_max: None, is_hopeless: false, admission: None };
        if estimate <= SLACK_BYTES {
            return Ok(memory);
        }
        if bytes <= memory.find_bytes_max() {
            memory.admit()?;
        } else if kv.can_log_reply_limit() {
            // The reply may still be small: the other branch may run, or this may be a retry of a write that was applied.
            (memory.bytes, memory.is_hopeless) = (SLACK_BYTES, true);
        } else {
            return Err(memory.reject());
        }
        Ok(memory)
    }

    pub(super) fn limit(&self) -> ReplyLimit {
        ReplyLimit { bytes: self.bytes.saturating_add(SLACK_BYTES), encoding: self.encoding }
    }

    /// Reserves more for the next attempt, or refuses the request.
    pub(super) fn grow(&mut self) -> Result<(), Failure> {
        let bytes_max = self.find_bytes_max();
        if self.is_hopeless || self.bytes >= bytes_max {
            return Err(self.reject());
        }
        self.bytes = self.limit().bytes.saturating_mul(GROWTH_FACTOR).min(bytes_max);
        self.admit()
    }

    /// Text is built beside the entries. The reply to a write may come from the leader, and is then decoded.
    fn count_copies(&self) -> u64 {
        if self.encoding == ReplyEncoding::Text || self.priority == Priority::Write { 2 } else { 1 }
    }

    fn find_bytes_max(&mut self) -> u64 {
        let (memory, copies) = (self.kv.service.memory(), self.count_copies());
        let ceiling = if self.encoding == ReplyEncoding::Streamed { MESSAGE_BYTES_MAX } else { u64::MAX };
        *self.bytes_max.get_or_insert_with(|| (memory.find_largest_bytes() / copies).min(ceiling))
    }

    fn admit(&mut self) -> Result<(), Failure> {
        self.admission = None;
        let bytes = usize::try_from(self.bytes).unwrap_or(usize::MAX);
        self.admission = Some(self.kv.service.admission().admit_as(self.priority, bytes)?);
        Ok(())
    }

    fn reject(&mut self) -> Failure {
        let largest_bytes = self.find_bytes_max().saturating_mul(self.count_copies());
        self.kv.service.memory().reject_too_large(largest_bytes).into()
    }
}

impl<'a> Kv<'a> {
    /// Below this level, only the estimate bounds the reply of a transaction that goes through the log.
    pub(super) fn can_log_reply_limit(self) -> bool {
        self.core.cluster_view().feature_level() >= levels::REPLY_LIMITS
    }

    fn estimate_reply_bytes(self, context: &Context, op: &RangeOp) -> u64 {
        self.core.mask_view(&self.core.view(), &context.caller).estimate_reply_bytes(op)
    }

    /// Reserves for a range that is read in one go.
    pub(super) fn reserve_range_reply(self, context: &Context, op: &RangeOp) -> Result<ReplyMemory<'a>, Failure> {
        ReplyMemory::reserve(self, ReplyEncoding::Streamed, Priority::Bulk, self.estimate_reply_bytes(context, op))
    }

    /// Reserves for the larger branch of a transaction. Returns `None` if it returns no stored data.
    pub(super) fn reserve_txn_reply(
        self,
        context: &Context,
        txn: &Txn,
        encoding: ReplyEncoding,
    ) -> Result<Option<ReplyMemory<'a>>, Failure> {
        if sum_over_reads(txn, &|_| 1) == 0 {
            return Ok(None);
        }
        let priority = if can_write(txn) {
            Priority::Write
        } else if sum_over_reads(txn, &|op| u64::from(op.range.single_key().is_none())) > 0 {
            Priority::Bulk
        } else {
            Priority::Ordinary
        };
        let estimate = sum_over_reads(txn, &|op| self.estimate_reply_bytes(context, op));
        ReplyMemory::reserve(self, encoding, priority, estimate).map(Some)
    }
}

pub(super) fn can_write(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        Op::Txn(inner) => can_write(inner),
        op => !matches!(op, Op::Range(_)),
    })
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
