//! Transactions and their operations.

use super::ReplyLimit;
use crate::codec::Since;
use crate::{Compare, KeyRange, LeaseChoice, LeaseId, LeaseLabel, PutOp, RangeOp, Rate, Revision};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Compares are evaluated before any write; then one of the branches runs, atomically, at one revision.
/// A single put or delete is a transaction of one operation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Txn {
    pub compares: Vec<Compare>,
    pub success: Vec<Op>,
    pub failure: Vec<Op>,
    /// The transaction is rolled back if its reply would hold more. The service sets it, on the outermost one.
    #[serde(with = "Since::<10>")]
    pub reply_limit: Option<ReplyLimit>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Op {
    Put(PutOp),
    Delete {
        range: KeyRange,
        prev_kv: bool,
    },
    Range(RangeOp),
    /// Adds to a decimal int64. `initial` is the value before the first add. A result outside the bounds is either
    /// clamped, or aborts the transaction with `OutOfRange`.
    Add {
        key: Bytes,
        by: i64,
        initial: i64,
        min: Option<i64>,
        max: Option<i64>,
        clamp: bool,
        lease: LeaseChoice,
    },
    /// RFC 7396 merge patch of a JSON value. The patch was checked to be JSON before it was proposed.
    MergePatch {
        key: Bytes,
        patch: Bytes,
        prev_kv: bool,
        lease: LeaseChoice,
    },
    Txn(Box<Txn>),
    /// Takes `cost` permits from a rate limit at the batch's elapsed time. A cost of 0 only reads. The stored state is
    /// attached to the implicit lease `lease`, which expires once the limit has refilled.
    RateTake {
        key: Bytes,
        rate: Rate,
        cost: u64,
        lease: LeaseId,
    },
    /// Grants a lease that a later operation attaches a key to. The lease ends when its last key is gone.
    Session {
        id: LeaseId,
        ttl_ms: u64,
        label: LeaseLabel,
        /// Rejects the transaction with `LeaseNotFound` if this release has happened.
        #[serde(with = "Since::<8>")]
        unless: Option<ReleasedAfter>,
    },
}

/// The condition that a claim was released while a request for it was on its way: its key was deleted after the
/// revision that the proposing member had seen. If that revision is compacted, the condition counts as true.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReleasedAfter {
    pub key: Bytes,
    pub after: Revision,
    /// The key that the same claim has on its other possible lease. Its deletion counts too.
    #[serde(with = "Since::<9>")]
    pub other_key: Option<Bytes>,
}

impl Txn {
    pub(super) fn only_sets_keys(&self, is_allowed: &dyn Fn(&[u8]) -> bool) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op {
            Op::Put(PutOp { key, .. }) | Op::Add { key, .. } | Op::MergePatch { key, .. } => is_allowed(key),
            Op::Range(_) => true,
            Op::Txn(txn) => txn.only_sets_keys(is_allowed),
            Op::Delete { .. } | Op::RateTake { .. } | Op::Session { .. } => false,
        })
    }

    pub(super) fn touches_only_single_keys(&self) -> bool {
        self.compares.iter().all(|compare| compare.range.single_key().is_some())
            && self.success.iter().chain(&self.failure).all(|op| match op {
                Op::Delete { range, .. } | Op::Range(RangeOp { range, .. }) => range.single_key().is_some(),
                Op::Txn(txn) => txn.touches_only_single_keys(),
                Op::Put(_) | Op::Add { .. } | Op::MergePatch { .. } | Op::RateTake { .. } | Op::Session { .. } => true,
            })
    }
}
