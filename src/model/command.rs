//! Commands, the proposal that carries a command, and the batch of proposals that forms one log entry.

use super::namespace::DEFAULT_ID;
use super::{
    AuthCommand, Caller, Fence, KeyRange, LeaseId, NamespaceCommand, NamespaceId, NamespaceLimits, Rate, Revision,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One Raft log entry: many proposals at one log time. Encoded once by the proposer (`codec`).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// Log time in ms. Apply uses `max(last, this)`, and bases every time-dependent decision on it.
    pub proposed_at_ms: u64,
    /// The leader's wall clock in ms since 1970. Only used for display and audit.
    pub wall_ms: u64,
    pub proposals: Vec<Proposal>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Proposal {
    pub caller: Caller,
    pub idempotency: Option<Idempotency>,
    pub command: Command,
}

/// A client's `Idempotency-Key` and the fingerprint of the request it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    pub key: String,
    pub fingerprint: [u8; 16],
}

/// An operation on the replicated state. New variants must be appended. An unknown variant in the log is a fault, and
/// is never skipped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    Txn(Txn),
    /// Discards the versions that were superseded at or before `revision`.
    Compact {
        revision: Revision,
    },
    RaiseFeatureLevel {
        level: u32,
    },
    /// Sets the quota. It is replicated because apply enforces it. The leader proposes its own setting.
    SetQuota {
        bytes: u64,
    },
    LeaseGrant {
        id: LeaseId,
        ttl_ms: u64,
    },
    LeaseRevoke {
        id: LeaseId,
        reason: super::DeleteReason,
    },
    /// Grants a lease with a name and metadata.
    LeaseGrantLabelled {
        id: LeaseId,
        ttl_ms: u64,
        label: LeaseLabel,
    },
    /// Ends leases that the leader found expired. Rejected unless `term` is the entry's own term, so a former leader
    /// cannot expire anything. A lease that has been restarted in the meantime is skipped.
    LeaseExpire {
        term: u64,
        leases: Vec<LeaseStart>,
    },
    /// Records the remaining time of long leases for the next leader. The term and generation checks of `LeaseExpire`
    /// apply.
    LeaseCheckpoint {
        term: u64,
        leases: Vec<LeaseRemaining>,
    },
    /// Logs the first renewal after a checkpoint, so that the next leader ignores that checkpoint.
    LeaseRenew {
        id: LeaseId,
    },
    /// Gives an existing key a TTL, or restarts its TTL, without creating a revision. `id` is used if a new implicit
    /// lease is needed.
    TtlSet {
        key: Bytes,
        id: LeaseId,
        ttl_ms: u64,
    },
    /// Detaches a key from its lease without creating a revision.
    TtlClear {
        key: Bytes,
    },
    /// Runs another command only if all these claims are still held. It wraps the command, so that no nested operation
    /// can bypass the fences.
    Fenced {
        fences: Vec<Fence>,
        command: Box<Command>,
    },
    /// Replaces the whole state with the staged backup that has this digest. It is the first command in its log entry,
    /// and only a request to keep leases may follow it. The backup file is not part of the log.
    Restore {
        digest: [u8; 32],
    },
    /// A change of users, roles or tokens.
    Auth(AuthCommand),
    /// Sets the maximum size of a value. It is replicated because apply enforces it. The leader proposes its own limit.
    SetValueLimit {
        bytes: u64,
    },
    /// Atomically restores keys to earlier values, unless they have changed in the meantime.
    Revert(Revert),
    /// A command for a namespace other than `default`. It is always outermost, so no command spans two namespaces.
    In {
        namespace: NamespaceId,
        command: Box<Command>,
    },
    /// Creates or deletes a namespace, or changes its limits.
    Namespace(NamespaceCommand),
    /// Sets the limits of the namespace that it is applied to.
    SetLimits(NamespaceLimits),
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

impl Command {
    /// Addresses the command to a namespace. Commands for `default` are not wrapped.
    #[must_use]
    pub fn in_namespace(self, namespace: NamespaceId) -> Self {
        if namespace == DEFAULT_ID { self } else { Self::In { namespace, command: Box::new(self) } }
    }

    /// Returns the namespace that the command runs in.
    #[must_use]
    pub fn namespace(&self) -> NamespaceId {
        if let Self::In { namespace, .. } = self { *namespace } else { DEFAULT_ID }
    }

    /// Returns whether the command touches only the keys that it names individually.
    #[must_use]
    pub fn touches_only_single_keys(&self) -> bool {
        match self {
            Self::Txn(txn) => txn.touches_only_single_keys(),
            Self::Fenced { command, .. } | Self::In { command, .. } => command.touches_only_single_keys(),
            Self::LeaseRevoke { .. }
            | Self::LeaseExpire { .. }
            | Self::Restore { .. }
            | Self::Compact { .. }
            | Self::Revert(_)
            | Self::Namespace(_) => false,
            Self::RaiseFeatureLevel { .. }
            | Self::SetQuota { .. }
            | Self::SetValueLimit { .. }
            | Self::LeaseGrant { .. }
            | Self::LeaseGrantLabelled { .. }
            | Self::LeaseCheckpoint { .. }
            | Self::LeaseRenew { .. }
            | Self::TtlSet { .. }
            | Self::TtlClear { .. }
            | Self::SetLimits(_)
            | Self::Auth(_) => true,
        }
    }
}

impl Txn {
    fn touches_only_single_keys(&self) -> bool {
        self.compares.iter().all(|compare| compare.range.single_key().is_some())
            && self.success.iter().chain(&self.failure).all(|op| match op {
                Op::Delete { range, .. } | Op::Range(RangeOp { range, .. }) => range.single_key().is_some(),
                Op::Txn(txn) => txn.touches_only_single_keys(),
                Op::Put(_) | Op::Add { .. } | Op::MergePatch { .. } | Op::RateTake { .. } | Op::Session { .. } => true,
            })
    }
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

/// Compares are evaluated before any write; then one of the branches runs, atomically, at one revision.
/// A single put or delete is a transaction of one operation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Txn {
    pub compares: Vec<Compare>,
    pub success: Vec<Op>,
    pub failure: Vec<Op>,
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
    /// Takes `cost` permits from a rate limit at the batch's log time. A cost of 0 only reads. The stored state is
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
    },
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_commands_do_not_count_as_single_key_commands() {
        let one = |op| Command::Txn(Txn { success: vec![op], ..Txn::default() });
        let delete = |range| Op::Delete { range, prev_kv: false };
        let nested = |op| Op::Txn(Box::new(Txn { failure: vec![op], ..Txn::default() }));
        assert!(one(nested(delete(KeyRange::key("a")))).touches_only_single_keys());
        let long = [
            one(delete(KeyRange::prefix("a"))),
            one(nested(delete(KeyRange::prefix("a")))),
            one(Op::Range(RangeOp::at_latest_revision(KeyRange::all()))),
            Command::LeaseExpire { term: 1, leases: Vec::new() },
        ];
        for command in long {
            let fenced = Command::Fenced { fences: Vec::new(), command: Box::new(command.clone()) };
            assert!(!command.touches_only_single_keys() && !fenced.touches_only_single_keys(), "{command:?}");
        }
    }
}
