//! The three kinds of failure:
//! - Rejected: caused by the request, and decided deterministically.
//! - Unavailable: retry later or on another member. The error says whether the write may have happened.
//! - Fault: this member is broken.

mod damage;
mod stored;
mod violations;

pub use violations::Violation;
pub use violations::Violations;

use super::{AuthRefusal, ClaimName, LeaseId, Need, Revision};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

#[derive(Debug, Clone, Error, Serialize, Deserialize)]
pub enum Failure {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("{why}")]
    Unavailable { why: Why, outcome: Outcome },
    #[error("internal fault: {0}")]
    Fault(String),
}

impl Failure {
    /// Whether the caller is unknown or lacks a right.
    pub fn is_access_denied(&self) -> bool {
        use AuthRefusal::{Failed, InvalidToken, NobodyCertified, NobodyGiven, OldRevision, Unacceptable};
        match self {
            Self::Rejected(Rejection::Auth(refusal)) => {
                matches!(
                    refusal,
                    Failed | InvalidToken | NobodyCertified(_) | NobodyGiven | OldRevision | Unacceptable(_)
                )
            }
            other => matches!(other, Self::Rejected(Rejection::PermissionDenied(_))),
        }
    }

    /// Returns an `Unavailable` failure for a request that was certainly not proposed.
    #[must_use]
    pub fn not_proposed(why: Why) -> Self {
        Self::Unavailable { why, outcome: Outcome::NotProposed }
    }
}

impl From<AuthRefusal> for Failure {
    fn from(refusal: AuthRefusal) -> Self {
        Self::Rejected(refusal.into())
    }
}

/// Whether a write that failed as `Unavailable` may have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    NotProposed,
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum Why {
    #[error("no leader is known")]
    NoLeader,
    #[error("the request timed out")]
    Timeout,
    #[error("too many bytes of requests and responses are in flight on this member")]
    Overloaded,
    #[error("this member is shutting down")]
    ShuttingDown,
    #[error("this member is not ready to serve")]
    NotReady,
    #[error("this member has not heard from a leader within the allowed staleness")]
    TooStale,
    #[error("this member did not reach the requested revision in time")]
    RevisionNotReached,
    #[error("the backup could not be staged on enough voters")]
    NotStaged,
    #[error("the members' states differ: this member cannot serve the request until that is resolved")]
    Diverged,
    #[error("this member's disk is not responding")]
    DiskStalled,
    #[error("this member has reached its limit of open watches and waiting requests")]
    TooManyStreams,
    #[error("the audit log cannot be written, and changes are refused unless they can be logged")]
    Unaudited,
    #[error("the token is signed by a key that this member does not know, and the identity provider cannot be reached")]
    ProviderUnreachable,
}

/// A deterministic rejection, made either during apply or by validation before the request is proposed.
///
/// It is stored and sent between members. `stored` converts the variants that serde skips. A variant with a tag of its own
/// must come before those.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(remote = "Self")]
pub enum Rejection {
    #[error("revision {requested} has been compacted, the oldest readable one is {compacted}")]
    Compacted { requested: Revision, compacted: Revision, current: Revision },
    #[error("revision {requested} is in the future; the current revision is {current}")]
    FutureRevision { requested: Revision, current: Revision },
    #[error("the key is empty")]
    EmptyKey,
    #[error("the key is {bytes} bytes long, the limit is {limit}")]
    KeyTooLong { bytes: u64, limit: u64 },
    #[error("the request is {bytes} bytes long, the limit is {limit}")]
    TooLarge { bytes: u64, limit: u64 },
    #[error("key not found")]
    KeyNotFound { key: Bytes },
    #[error("key {:?} is written twice in one transaction", String::from_utf8_lossy(.0))]
    DuplicateKey(Bytes),
    #[error("the transaction has {count} {what}, the limit is {limit}")]
    TooManyOps { what: TooMany, count: u64, limit: u64 },
    #[error("lease {0:x} not found")]
    LeaseNotFound(LeaseId),
    #[error("lease {0:x} already exists")]
    LeaseExists(LeaseId),
    #[error("the value is not a decimal int64")]
    NotACounter { key: Bytes },
    #[error("the sum overflows int64")]
    Overflow { key: Bytes },
    #[error("the result is out of range")]
    OutOfRange { key: Bytes, current: i64, min: Option<i64>, max: Option<i64>, operation: u32 },
    #[error("the stored value is not JSON")]
    NotJson { key: Bytes },
    #[error("the store's quota of {quota_bytes} bytes is exhausted")]
    QuotaExceeded { quota_bytes: u64 },
    #[error("free disk space has fallen to the reserve")]
    DiskFull,
    #[error("the idempotency key was used for another request")]
    IdempotencyKeyReused,
    #[error("the table of idempotency keys is full")]
    IdempotencyTableFull,
    #[error("permission denied: you need {0}")]
    PermissionDenied(Need),
    #[error("{field}: {problem}")]
    Invalid { field: String, problem: String },
    #[error("the key is attached to lease {lease:x}, which was granted separately")]
    SharedLease { key: Bytes, lease: LeaseId },
    #[error("proposed in term {proposed}, applied in term {current}")]
    StaleTerm { proposed: u64, current: u64 },
    #[error("the claim with token {token} does not hold {of}")]
    Fenced { of: ClaimName, token: Revision, holder: Option<Holder> },
    #[error("{of} has no such claim")]
    ClaimNotFound { of: ClaimName, lease: LeaseId },
    #[error("the claim is not the leader of {of}")]
    NotLeader { of: ClaimName },
    #[error("{of} was created with a limit of {limit}; omit the limit, or give the same one")]
    LimitMismatch { of: ClaimName, limit: u64 },
    #[error("member {0} does not exist")]
    MemberNotFound(String),
    #[error("a member named {0} already exists")]
    MemberExists(String),
    #[error("another membership change is in progress")]
    ChangeInProgress,
    #[error("the learner is {lag_entries} entries behind{}", unreachable_hint(.reachable))]
    LearnerBehind { lag_entries: u64, reachable: bool },
    #[error("only {in_reach} of the {voters} remaining voters are reachable, which is not a quorum")]
    WouldLoseQuorum { voters: u64, in_reach: u64 },
    #[error("{0} is not a voter")]
    NotAVoter(String),
    #[error("not a usable snapshot: {0}")]
    BadSnapshot(String),
    #[error(transparent)]
    Auth(#[from] AuthRefusal),
    #[error("a key was changed in the meantime, at revision {revision}")]
    ChangedMeanwhile { key: Bytes, revision: Revision },
    #[error("the limit of {limit} for {what} is reached")]
    LimitReached { what: TooMany, limit: u64 },
    #[error("namespace {0} does not exist")]
    NamespaceNotFound(String),
    #[error("namespace {0} already exists")]
    NamespaceExists(String),
    #[error("this namespace is read-only because its state is damaged: restore it from a backup")]
    NamespaceStopped,
    /// A write below a guarded prefix lacks the guard's fence.
    #[serde(skip)]
    #[error("Tenure-Fence: {0}")]
    FenceRequired(String),
    #[serde(skip)]
    #[error("{0}")]
    GroupNotFound(String),
    /// The namespace's store is closed for a move.
    #[serde(skip)]
    #[error("{0}")]
    NamespaceClosed(String),
    #[serde(skip)]
    #[error("{0}")]
    MemberHoldsReplica(String),
    #[serde(skip)]
    #[error("{0}")]
    MoveUndone(String),
    /// The request exceeds a namespace's limit per second.
    #[serde(skip)]
    #[error("{0}")]
    TooManyRequests(String),
    /// A write under a schema was not validated against the current state. The member validates it and tries again.
    #[serde(skip)]
    #[error("{0}")]
    SchemaUnchecked(String),
    #[serde(skip)]
    #[error("{0}")]
    MemoryFull(String),
    /// A delete, a reply or a plan needs more memory than the member has left.
    #[serde(skip)]
    #[error("{0}")]
    TooLargeForMemory(String),
    /// A reply would hold more than its `ReplyLimit`, so nothing was written. The member reserves more and tries again.
    #[serde(skip)]
    #[error("{0}")]
    ReplyOverLimit(String),
    #[serde(skip)]
    #[error("{0}")]
    CannotDrain(String),
    /// The request needs a value of which no member has a good copy.
    #[serde(skip)]
    #[error("{0}")]
    ValueLost(String),
    #[serde(skip)]
    #[error("{0}")]
    SchemaViolation(Violations),
    /// An operator has taken the service instance out.
    #[serde(skip)]
    #[error("{key} is in maintenance")]
    InMaintenance { key: String },
}

impl Rejection {
    pub fn invalid(field: &str, problem: impl Into<String>) -> Self {
        Self::Invalid { field: field.to_owned(), problem: problem.into() }
    }

    /// Returns the rejection of a request that needs the value of a secret that its caller may read only masked.
    pub fn secret_hidden(key: &Bytes) -> Self {
        Self::PermissionDenied(Need::Secret(key.clone()))
    }

    /// Returns the rejection of a request that needs a higher feature level.
    pub fn upgrade_needed() -> Self {
        Self::Invalid {
            field: "feature_level".to_owned(),
            problem: "upgrade all members to this release first".to_owned(),
        }
    }
}

fn unreachable_hint(reachable: &bool) -> &'static str {
    if *reachable { "" } else { " and is unreachable: check that it is running and that its peer URL is correct" }
}

/// The current holder, reported when a fence check fails.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    pub token: Revision,
    pub lease: LeaseId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum TooMany {
    #[error("operations")]
    Operations,
    #[error("compares")]
    Compares,
    #[error("levels of nesting")]
    Levels,
    #[error("keys")]
    Keys,
    #[error("leases")]
    Leases,
    #[error("namespaces")]
    Namespaces,
}

/// A storage error, checksum mismatch or violated invariant. It is logged once, and then the process exits, unless the
/// fault is about a stored value, which is repaired instead.
#[derive(Debug, Clone, Error)]
pub enum Fault {
    #[error("{context}: {message}")]
    Io { context: String, message: String, errno: Option<i32> },
    #[error("{what} is damaged: {detail}")]
    Corrupt { what: Damaged, detail: String },
    #[error("{0}")]
    Invariant(String),
}

/// What a `Fault::Corrupt` is about.
#[derive(Debug, Clone, Error)]
pub enum Damaged {
    /// A stored value that may yet be repaired.
    #[error("a stored value")]
    Value,
    /// A value of which no member has a good copy.
    #[error("every copy of a value")]
    EveryCopy,
    #[error("{0}")]
    Other(String),
}

impl Fault {
    #[must_use]
    pub fn io(context: impl Into<String>, error: &std::io::Error) -> Self {
        Self::Io { context: context.into(), message: error.to_string(), errno: error.raw_os_error() }
    }

    #[must_use]
    pub fn corrupt(what: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::Corrupt { what: Damaged::Other(what.into()), detail: detail.into() }
    }
}
