//! The parts that commands are made of. The commands themselves are in `log`.

use super::{Fence, KeyRange, LeaseId, Revision};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A client's `Idempotency-Key` and the fingerprint of the request it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    pub key: String,
    pub fingerprint: [u8; 16],
}

/// A revert that was planned before it was proposed, so that apply does not have to read old values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revert {
    /// The range that was compared. It must not have changed since `seen`, except for keys attached to leases.
    pub range: KeyRange,
    pub seen: Revision,
    /// Whether keys attached to leases are treated like any other key.
    pub leased: bool,
    /// The keys to change, in key order. All are inside `range`.
    pub changes: Vec<Reverted>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reverted {
    pub key: Bytes,
    /// The value and its declared content type; `None`: the key is deleted.
    pub value: Option<(Bytes, Option<String>)>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseLabel {
    pub name: Option<String>,
    /// The text of a JSON object.
    pub metadata: Option<Bytes>,
}

/// Identifies one run of a lease's TTL. `generation` changes with each grant, logged renewal or new TTL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseStart {
    pub id: LeaseId,
    pub generation: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRemaining {
    pub start: LeaseStart,
    pub remaining_ms: u64,
}

/// A condition that must hold for every key in the range. For a missing key, the version, revisions and lease are 0,
/// and a value comparison is false.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Compare {
    pub range: KeyRange,
    pub op: CompareOp,
    pub target: CompareTarget,
}

impl Compare {
    /// Returns a compare that checks that the fence's claim is held.
    #[must_use]
    pub fn from_fence(fence: Fence) -> Self {
        Self { range: fence.of.claims_range(), op: CompareOp::Equal, target: CompareTarget::Holder(fence) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareOp {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl CompareOp {
    /// `ordering` is how the stored value compares with the wanted one.
    pub fn holds(self, ordering: std::cmp::Ordering) -> bool {
        match self {
            Self::Equal => ordering.is_eq(),
            Self::NotEqual => ordering.is_ne(),
            Self::Less => ordering.is_lt(),
            Self::LessOrEqual => ordering.is_le(),
            Self::Greater => ordering.is_gt(),
            Self::GreaterOrEqual => ordering.is_ge(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum CompareTarget {
    Version(i64),
    CreateRevision(Revision),
    ModRevision(Revision),
    Value(Bytes),
    Lease(LeaseId),
    /// True if the claim with this token is a holder and its lease is alive. The range must be that of the name's
    /// claims. The operator is ignored.
    Holder(Fence),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PutOp {
    pub key: Bytes,
    pub value: Bytes,
    /// The content type that the client declared, if any.
    pub content_type: Option<String>,
    pub lease: LeaseChoice,
    pub prev_kv: bool,
    /// etcd's `ignore_value`: keep the stored value and content type; the key must exist.
    pub ignore_value: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseChoice {
    /// Detaches the key from any lease.
    #[default]
    Detach,
    /// Keeps the key's current lease.
    Keep,
    /// Attaches the key to this lease, which must exist.
    Attach(LeaseId),
    /// Grants an implicit lease with `id` for this key alone, and attaches the key in the same command.
    Implicit { id: LeaseId, ttl_ms: u64 },
    /// Keeps the current lease, like etcd's `ignore_lease`. The key must exist.
    KeepOfExisting,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RangeOp {
    pub range: KeyRange,
    /// The revision to read at. 0 reads the newest, including the enclosing transaction's own writes.
    pub revision: Revision,
    /// The maximum number of keys to return. 0 means no limit.
    pub limit: u64,
    /// The reply ends once keys and values pass this many bytes, with at least one entry; 0 is no limit.
    pub bytes_max: u64,
    pub sort: RangeSort,
    pub order: SortOrder,
    pub keys_only: bool,
    pub count_only: bool,
    pub min_mod_revision: Revision,
    pub max_mod_revision: Revision,
    pub min_create_revision: Revision,
    pub max_create_revision: Revision,
}

impl RangeOp {
    /// Returns a read of all of `range` at the newest revision, in key order.
    #[must_use]
    pub fn at_latest_revision(range: KeyRange) -> Self {
        Self {
            range,
            revision: 0,
            limit: 0,
            bytes_max: 0,
            sort: RangeSort::Key,
            order: SortOrder::Ascending,
            keys_only: false,
            count_only: false,
            min_mod_revision: 0,
            max_mod_revision: 0,
            min_create_revision: 0,
            max_create_revision: 0,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeSort {
    #[default]
    Key,
    Version,
    Create,
    Mod,
    Value,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortOrder {
    #[default]
    Ascending,
    Descending,
}
