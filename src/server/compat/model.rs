//! The commands and replies of the public API. The server works with those of `model::log`, which can grow.
//!
//! Invariant: these types never change. They encode as 0.3.0's log did, so `model::log` can read their bytes, and that is
//! how they are converted.

use crate::model::namespace::DEFAULT_ID;
use crate::model::{
    Caller, Compare, DeleteReason, Fault, Fence, Idempotency, KeyRange, KeyValue, LeaseChoice, LeaseId, LeaseLabel,
    LeaseRemaining, LeaseStart, NamedTokenId, NamespaceId, PasswordHash, Permission, PutOp, RangeOp, RangeReply, Rate,
    Revert, Revision, TokenHash, codec, log,
};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Converts between a released type and its counterpart in `model::log`. Fails for a value that 0.3.0 did not have.
pub(super) fn try_convert<T: DeserializeOwned>(value: &impl Serialize) -> Result<T, Fault> {
    codec::decode("a value of the public API", &codec::encode(value)?)
}

/// Converts a released value, or a part of one.
pub(super) fn convert<T: DeserializeOwned>(value: &impl Serialize) -> T {
    try_convert(value).expect("both types have the same encoding")
}

impl Batch {
    pub(super) fn to_log(&self) -> Result<log::Batch, Fault> {
        log::Batch::decode(&codec::encode(self)?)
    }
}

impl Proposal {
    pub(super) fn to_log(&self) -> Result<log::Proposal, Fault> {
        log::Proposal::decode(&codec::encode(self)?)
    }
}

impl Command {
    pub(super) fn to_log(&self) -> Result<log::Command, Fault> {
        Ok(Proposal { caller: Caller::System, idempotency: None, command: self.clone() }.to_log()?.command)
    }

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
        self.to_log().is_ok_and(|command| command.touches_only_single_keys())
    }
}

impl NamespaceLimits {
    pub(super) fn from_log(limits: log::NamespaceLimits) -> Self {
        let log::NamespaceLimits { bytes, keys, leases, history_ms, requests, watches, .. } = limits;
        Self { bytes, keys, leases, history_ms, requests, watches }
    }

    /// Overwrites the limits that this type has, and keeps any others.
    pub(super) fn write_to(self, limits: &mut log::NamespaceLimits) {
        (limits.bytes, limits.keys, limits.leases) = (self.bytes, self.keys, self.leases);
        (limits.history_ms, limits.requests, limits.watches) = (self.history_ms, self.requests, self.watches);
    }
}

/// One Raft log entry: many proposals at one log time.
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

/// An operation on the replicated state.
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
        reason: DeleteReason,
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
    /// Replaces the whole state with the staged backup that has this digest.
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

/// Compares are evaluated before any write; then one of the branches runs, atomically, at one revision.
/// A single put or delete is a transaction of one operation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Txn {
    pub compares: Vec<Compare>,
    pub success: Vec<Op>,
    pub failure: Vec<Op>,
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

/// A change to users, roles or tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthCommand {
    Enable,
    Disable,
    /// Adds a user. A user without a password cannot log in by password.
    UserAdd {
        name: String,
        password: Option<PasswordHash>,
    },
    UserDelete {
        name: String,
    },
    UserPassword {
        name: String,
        password: PasswordHash,
    },
    UserGrant {
        user: String,
        role: String,
    },
    UserRevoke {
        user: String,
        role: String,
    },
    RoleAdd {
        name: String,
    },
    RoleDelete {
        name: String,
    },
    RoleGrant {
        role: String,
        permission: Permission,
    },
    RoleRevoke {
        role: String,
        range: KeyRange,
    },
    /// Issues a token. The proposing member has verified the password that the user has had since revision `since`.
    TokenIssue {
        hash: TokenHash,
        user: String,
        since: i64,
        ttl_ms: u64,
    },
    /// Restarts the full TTL of tokens that have been used.
    TokensRenew {
        hashes: Vec<TokenHash>,
    },
    /// Removes expired tokens. It also advances log time when nothing else is being written.
    TokensExpire,
    /// Applies all of these changes or none. They cannot issue, renew or end a token, and cannot contain another `All`.
    All {
        changes: Vec<AuthCommand>,
    },
    /// Creates a named token, for a program that has no password. It acts as the user until it expires or is revoked,
    /// or the user's password changes.
    KeyCreate {
        hash: TokenHash,
        name: String,
        user: String,
        /// `None` means that the token never expires.
        ttl_ms: Option<u64>,
    },
    KeyDelete {
        id: NamedTokenId,
    },
    /// Revokes a token at the request of its holder.
    TokenEnd {
        hash: TokenHash,
    },
}

/// The resource limits of a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamespaceLimits {
    /// The quota in bytes.
    pub bytes: u64,
    pub keys: Option<u64>,
    pub leases: Option<u64>,
    /// How long history is kept. `None` uses the members' setting.
    pub history_ms: Option<u64>,
    /// Maximum requests per second, and maximum open watches, on each member.
    pub requests: Option<u64>,
    pub watches: Option<u64>,
}

/// A change to the set of namespaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceCommand {
    Create {
        name: String,
        limits: NamespaceLimits,
        /// The host names through which clients reach the namespace.
        hosts: Vec<String>,
    },
    Set {
        id: NamespaceId,
        limits: NamespaceLimits,
        hosts: Vec<String>,
    },
    Delete {
        id: NamespaceId,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    Txn(TxnReply),
    Compact {
        compacted_revision: Revision,
        revision: Revision,
    },
    FeatureLevel {
        level: u32,
    },
    Quota {
        bytes: u64,
    },
    LeaseGranted {
        id: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    LeaseRevoked {
        deleted: u64,
        revision: Revision,
    },
    /// A replay of an idempotent request whose full answer was too large to keep (over 4 KiB).
    Outcome {
        succeeded: bool,
        revision: Revision,
    },
    LeasesExpired {
        leases: u64,
        deleted: u64,
        revision: Revision,
    },
    LeasesCheckpointed {
        leases: u64,
    },
    LeaseRenewed {
        id: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    /// A key's lease after its TTL was changed; 0 if it has none now.
    Ttl {
        lease: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    /// The state was replaced with a backup.
    Restored {
        revision: Revision,
    },
    /// Users or roles were changed as requested. `auth_revision` is their revision afterwards.
    Auth {
        auth_revision: i64,
        revision: Revision,
    },
    ValueLimit {
        bytes: u64,
    },
    /// Keys were restored to earlier values.
    Reverted {
        written: u64,
        deleted: u64,
        revision: Revision,
    },
    /// A namespace was created, changed or deleted.
    Namespace {
        id: NamespaceId,
    },
    /// The namespace's limits were set.
    Limits,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TxnReply {
    /// The compares held, so `success` ran.
    pub succeeded: bool,
    /// Positions of the compares that did not hold.
    pub failed_if: Vec<u32>,
    /// The store's revision after the transaction: its own if it wrote.
    pub revision: Revision,
    pub results: Vec<OpReply>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum OpReply {
    Put { key: Bytes, version: i64, created: bool, lease: LeaseId, prev: Option<KeyValue> },
    Delete { deleted: u64, prev: Vec<KeyValue> },
    Range(RangeReply),
    Add { key: Bytes, value: i64, previous: i64, existed: bool, clamped: bool, version: i64, lease: LeaseId },
    MergePatch { key: Bytes, version: i64, lease: LeaseId, prev: Option<KeyValue> },
    Txn(TxnReply),
    RateTake { allowed: bool, remaining: u64, retry_after_ms: u64, reset_ms: u64 },
    Session { lease: LeaseId },
}
