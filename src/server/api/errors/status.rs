//! The single mapping from failures to HTTP statuses and error codes. Every match is exhaustive, so a new rejection
//! does not compile until it has a row here.

use crate::json::Writer;
use tenure_model::Violations;
use tenure_model::{AuthRefusal, Failure, KeyRange, Need, Outcome, Rejection, Why};

/// Defines `Code`, and a list of all codes for the tests.
macro_rules! codes {
    ($($code:ident,)*) => {
        /// Stable error codes that clients match on.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Code {
            $($code,)*
        }

        impl Code {
            #[cfg(test)]
            pub(crate) const ALL: &[Code] = &[$(Code::$code,)*];
        }
    };
}

codes! {
    InvalidParameter,
    InvalidBody,
    EmptyKey,
    RangeRequired,
    BadCursor,
    RevisionInFuture,
    DuplicateKey,
    BadTtl,
    TlsRequired,
    Forbidden,
    CrossSite,
    LoopbackOnly,
    KeyNotFound,
    LeaseNotFound,
    NoSuchRoute,
    MethodNotAllowed,
    NotAcceptable,
    RequestTimeout,
    TooLarge,
    KeyTooLong,
    UnsupportedMediaType,
    OutOfRange,
    NotACounter,
    Overflow,
    NotJson,
    LeaseExists,
    SharedLease,
    KeyExists,
    Compacted,
    PreconditionFailed,
    TxnNotSucceeded,
    IdempotencyKeyReused,
    Throttled,
    Internal,
    NoLeader,
    TooStale,
    NotReady,
    ShuttingDown,
    OutcomeUnknown,
    Timeout,
    RevisionNotReached,
    DiskStalled,
    StorageFull,
    CostOverBurst,
    ClaimNotFound,
    LockHeld,
    LeaderExists,
    NotLeader,
    LimitMismatch,
    Fenced,
    RateLimited,
    MemberNotFound,
    MemberExists,
    ChangeInProgress,
    LearnerBehind,
    WouldLoseQuorum,
    NotAVoter,
    GroupNotFound,
    MemberHoldsReplica,
    MoveUndone,
    CannotDrain,
    BadSnapshot,
    Unauthenticated,
    UserNotFound,
    RoleNotFound,
    TokenNotFound,
    UserExists,
    RoleExists,
    RootNeeded,
    AuthOff,
    NamespaceNotFound,
    NamespaceExists,
    LimitReached,
    ClaimLost,
    FenceRequired,
    SchemaViolation,
    MemoryFull,
    ValueLost,
    InMaintenance,
    NameTaken,
}

/// Whether a failed write may have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Applied {
    No,
    Unknown,
}

/// The fixed properties of an error code.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CodeInfo {
    pub status: u16,
    pub(crate) slug: &'static str,
    pub(crate) title: &'static str,
    pub hint: Option<&'static str>,
    /// The same request may succeed later, and repeating it does no harm.
    pub(crate) retryable: bool,
}

const fn new_code_info(status: u16, slug: &'static str, title: &'static str) -> CodeInfo {
    CodeInfo { status, slug, title, hint: None, retryable: false }
}

impl CodeInfo {
    const fn with_hint(self, hint: &'static str) -> Self {
        Self { hint: Some(hint), ..self }
    }

    const fn mark_retryable(self) -> Self {
        Self { retryable: true, ..self }
    }
}

impl Code {
    pub(crate) fn info(self) -> CodeInfo {
        match self {
            Self::InvalidParameter => new_code_info(400, "invalid-parameter", "Invalid parameter"),
            Self::InvalidBody => new_code_info(400, "invalid-body", "Invalid body"),
            Self::EmptyKey => new_code_info(400, "empty-key", "Empty key")
                .with_hint("a key must be at least one byte long; to list keys, use GET /v1/kv"),
            Self::RangeRequired => new_code_info(400, "range-required", "Range required")
                .with_hint("give exactly one of these: a non-empty `prefix`; `start` with `end`; `all=true`"),
            Self::BadCursor => new_code_info(400, "bad-cursor", "Bad cursor")
                .with_hint("a cursor is valid only for the query that returned it; start again without one"),
            Self::RevisionInFuture => new_code_info(400, "revision-in-future", "Revision in the future")
                .with_hint("to wait until this member reaches a revision, use `min_revision`"),
            Self::DuplicateKey => new_code_info(400, "duplicate-key", "Key written twice")
                .with_hint("a transaction may write each key at most once per branch"),
            Self::BadTtl => new_code_info(400, "bad-ttl", "Bad TTL")
                .with_hint("a TTL must be between 1s and 8760h (365 days), for example ttl=30s"),
            Self::TlsRequired => {
                new_code_info(400, "tls-required", "TLS required").with_hint("begin the URL with https://")
            }
            Self::Forbidden => new_code_info(403, "forbidden", "Forbidden"),
            Self::CrossSite => new_code_info(403, "cross-site", "Refused for a browser")
                .with_hint("allow the page's origin with --cors-origin"),
            Self::LoopbackOnly => new_code_info(403, "loopback-only", "Refused for another host"),
            Self::KeyNotFound => new_code_info(404, "key-not-found", "Key not found"),
            Self::LeaseNotFound => new_code_info(404, "lease-not-found", "Lease not found"),
            Self::NoSuchRoute => {
                new_code_info(404, "no-such-route", "No such route").with_hint("GET / shows example requests")
            }
            Self::MethodNotAllowed => new_code_info(405, "method-not-allowed", "Method not allowed"),
            Self::NotAcceptable => new_code_info(406, "not-acceptable", "Not acceptable"),
            Self::RequestTimeout => new_code_info(408, "request-timeout", "Request too slow").mark_retryable(),
            Self::TooLarge => new_code_info(413, "too-large", "Too large"),
            Self::KeyTooLong => new_code_info(414, "key-too-long", "Key too long"),
            Self::UnsupportedMediaType => new_code_info(415, "unsupported-media-type", "Unsupported media type"),
            Self::OutOfRange => new_code_info(409, "out-of-range", "Out of range"),
            Self::NotACounter => new_code_info(409, "not-a-counter", "Not a counter")
                .with_hint("a counter's value must be a decimal 64-bit integer as text, without a trailing newline"),
            Self::Overflow => new_code_info(409, "overflow", "Counter overflow"),
            Self::NotJson => {
                new_code_info(409, "not-json", "Not JSON").with_hint("a merge patch needs a stored value that is JSON")
            }
            Self::LeaseExists => new_code_info(409, "lease-exists", "Lease exists")
.with_hint("choose another `id`, or omit it to get an unused one"),
            Self::SharedLease => new_code_info(409, "shared-lease", "Shared lease")
                .with_hint("the key is attached to a lease that was granted separately: renew that lease instead"),
            Self::KeyExists => new_code_info(409, "key-exists", "Key exists")
                .with_hint("use on_conflict=skip or on_conflict=overwrite"),
            Self::Compacted => new_code_info(410, "compacted", "Compacted")
                .with_hint("read at the current revision, or start the listing again"),
            Self::PreconditionFailed => new_code_info(412, "precondition-failed", "Precondition failed")
                .with_hint("read the key again and retry with the new ETag"),
            Self::TxnNotSucceeded => new_code_info(412, "txn-not-succeeded", "Transaction not succeeded"),
            Self::IdempotencyKeyReused => new_code_info(422, "idempotency-key-reused", "Idempotency key reused")
                .with_hint("use a new Idempotency-Key for each new request"),
            Self::Throttled => new_code_info(429, "throttled", "Throttled").mark_retryable(),
            Self::Internal => new_code_info(500, "internal", "Internal error"),
            Self::NoLeader => new_code_info(503, "no-leader", "No leader").mark_retryable(),
            Self::TooStale => new_code_info(503, "too-stale", "Too stale").mark_retryable(),
            Self::NotReady => new_code_info(503, "not-ready", "Not ready").with_hint("try again, or use another member. If this lasts, run `tenure doctor`").mark_retryable(),
            Self::ShuttingDown => {
                new_code_info(503, "shutting-down", "Shutting down").with_hint("use another member").mark_retryable()
            }
            Self::OutcomeUnknown => new_code_info(504, "outcome-unknown", "Outcome unknown")
                .with_hint("the write may have been applied: retry it only with the same Idempotency-Key"),
            Self::Timeout => new_code_info(504, "timeout", "Deadline passed").mark_retryable(),
            Self::RevisionNotReached => {
                new_code_info(504, "revision-not-reached", "Revision not reached").mark_retryable()
            }
            Self::DiskStalled => {
                new_code_info(503, "disk-stalled", "Disk stalled").with_hint("use another member").mark_retryable()
            }
            Self::MemberNotFound => new_code_info(404, "member-not-found", "Member not found"),
            Self::MemberExists => new_code_info(409, "member-exists", "Member exists")
                .with_hint("remove the old member first, or choose another name"),
            Self::ChangeInProgress => new_code_info(409, "change-in-progress", "Change in progress").mark_retryable(),
            Self::LearnerBehind => new_code_info(409, "learner-behind", "Learner behind").mark_retryable(),
            Self::WouldLoseQuorum => new_code_info(409, "would-lose-quorum", "Would lose the quorum")
                .with_hint("bring the unreachable voters back first, or use force=true to remove the member anyway"),
            Self::BadSnapshot => new_code_info(400, "bad-snapshot", "Bad snapshot")
                .with_hint("check the file with `tenure snapshot inspect FILE`"),
            Self::Unauthenticated => new_code_info(401, "unauthenticated", "Not authenticated").with_hint(
                "send `Authorization: Bearer TOKEN` with a token from POST /v1/auth/login, or a user name and \
                     password with Basic authentication",
            ),
            Self::UserNotFound => new_code_info(404, "user-not-found", "User not found"),
            Self::RoleNotFound => new_code_info(404, "role-not-found", "Role not found"),
            Self::TokenNotFound => new_code_info(404, "token-not-found", "Token not found"),
            Self::UserExists => {
                new_code_info(409, "user-exists", "User exists").with_hint("use PATCH to change an existing user")
            }
            Self::RoleExists => new_code_info(409, "role-exists", "Role exists")
                .with_hint("choose another name, or use PUT to change a role that is not built in"),
            Self::RootNeeded => new_code_info(409, "root-needed", "Root needed").with_hint(
                "authentication requires a user `root` with the role `root`; neither can be removed while it is \
                     enabled",
            ),
            Self::AuthOff => new_code_info(409, "auth-off", "Authentication is off")
                .with_hint("enable it with PUT /v1/auth; until then every request is allowed"),
            Self::NamespaceNotFound => new_code_info(404, "namespace-not-found", "Namespace not found")
                .with_hint("list the namespaces with GET /v1/namespaces"),
            Self::NamespaceExists => {
                new_code_info(409, "namespace-exists", "Namespace exists").with_hint("use PATCH to change its limits")
            }
            Self::LimitReached => new_code_info(507, "limit-reached", "Limit reached"),
            Self::NotAVoter => new_code_info(409, "not-a-voter", "Not a voter").with_hint("promote the learner first"),
            Self::GroupNotFound => {
                new_code_info(404, "group-not-found", "Group not found").with_hint("list the groups with GET /v1/groups")
            }
            Self::MemberHoldsReplica => new_code_info(409, "member-holds-replica", "Member holds a replica")
                .with_hint("first give its groups other members, with PATCH /v1/groups/ID, and wait until they are ready"),
            Self::MoveUndone => new_code_info(409, "move-undone", "Move undone")
                .with_hint("check with GET /v1/groups that both groups have a leader; for a large namespace, raise `max_pause`"),
            Self::CannotDrain => new_code_info(409, "cannot-drain", "Member cannot be drained")
                .with_hint("a drain needs autopilot (PATCH /v1/autopilot), and three other members unless you set `force`"),
            Self::StorageFull => new_code_info(507, "storage-full", "Storage full"),
            Self::CostOverBurst => new_code_info(400, "cost-over-burst", "Cost over burst")
                .with_hint("a request cannot acquire more than `burst` permits at once: raise `burst` or lower `cost`"),
            Self::ClaimNotFound => new_code_info(404, "claim-not-found", "Claim not found")
.with_hint("the claim was released, has expired or never existed; GET the lock, semaphore or election to list its claims"),
            Self::LockHeld => new_code_info(409, "lock-held", "Lock held").with_hint("use `wait` to wait for it"),
            Self::LeaderExists => new_code_info(409, "leader-exists", "Leader exists")
                .with_hint("use `wait` to wait until you are elected"),
            Self::NotLeader => new_code_info(409, "not-leader", "Not the leader"),
            Self::LimitMismatch => new_code_info(409, "limit-mismatch", "Limit mismatch")
                .with_hint("the first caller set the limit: omit `limit`, or give the same value"),
            Self::Fenced => {
                new_code_info(412, "fenced", "Fenced off").with_hint("the claim is lost: stop the work that it guarded")
            }
            Self::ClaimLost => new_code_info(409, "claim-lost", "Claim lost").with_hint(
                "another client may have held it in the meantime: stop the work, then acquire it again without \
                     `token`",
            ),
            Self::FenceRequired => new_code_info(428, "fence-required", "Fence required").with_hint(
                "acquire the claim and send its `fence` in the Tenure-Fence header; `tenure guard` lists the \
                     guarded prefixes",
            ),
            Self::SchemaViolation => new_code_info(422, "schema-violation", "Schema violation"),
            Self::MemoryFull => new_code_info(507, "memory-full", "Memory full")
                .with_hint("give the members that `tenure doctor` names more memory, or delete keys and compact"),
            Self::InMaintenance => new_code_info(409, "in-maintenance", "In maintenance")
                .with_hint("GET /v1/services?absent says why; DELETE /v1/services/NAME/INSTANCE/maintenance ends it"),
            Self::NameTaken => new_code_info(409, "name-taken", "Name taken")
                .with_hint("give each instance its own name; if the other one is gone, DELETE it first"),
            Self::ValueLost => new_code_info(500, "value-lost", "Value lost").with_hint(
                "no member has a good copy. If that is the key's current value, write it again, delete the key, or ask \
                 `tenure doctor`. An older version goes with the next compaction",
            ),
            Self::RateLimited => new_code_info(429, "rate-limited", "Rate limited").mark_retryable(),
        }
    }
}

/// A failure's error code, with the JSON fields specific to that failure.
#[derive(Debug)]
pub(crate) struct ClassifiedFailure {
    pub(crate) code: Code,
    pub applied: Applied,
    pub(crate) extra_fields: Writer,
}

pub(crate) fn classify_failure(failure: &Failure) -> ClassifiedFailure {
    let mut members = Writer::default();
    let (code, applied) = match failure {
        Failure::Rejected(rejection) => (classify_rejection(rejection, &mut members), Applied::No),
        Failure::Unavailable { why, outcome } => classify_unavailable(*why, *outcome),
        // The fault may have occurred after the write was logged.
        Failure::Fault(_) => (Code::Internal, Applied::Unknown),
    };
    ClassifiedFailure { code, applied, extra_fields: members }
}

fn classify_unavailable(why: Why, outcome: Outcome) -> (Code, Applied) {
    match (outcome, why) {
        (Outcome::Unknown, _) => (Code::OutcomeUnknown, Applied::Unknown),
        (Outcome::NotProposed, why) => {
            let code = match why {
                Why::NoLeader => Code::NoLeader,
                Why::Timeout => Code::Timeout,
                Why::Overloaded | Why::TooManyStreams => Code::Throttled,
                Why::ShuttingDown => Code::ShuttingDown,
                Why::NotReady | Why::Diverged | Why::NotStaged | Why::Unaudited | Why::ProviderUnreachable => {
                    Code::NotReady
                }
                Why::TooStale => Code::TooStale,
                Why::RevisionNotReached => Code::RevisionNotReached,
                Why::DiskStalled => Code::DiskStalled,
            };
            (code, Applied::No)
        }
    }
}

fn classify_rejection(rejection: &Rejection, members: &mut Writer) -> Code {
    match rejection {
        Rejection::Compacted { requested: _, compacted, current: _ } => {
            members.write_i64("compacted_revision", *compacted);
            Code::Compacted
        }
        Rejection::FutureRevision { .. } => Code::RevisionInFuture,
        Rejection::EmptyKey => Code::EmptyKey,
        Rejection::KeyTooLong { bytes: _, limit } => {
            members.write_u64("limit_bytes", *limit);
            Code::KeyTooLong
        }
        Rejection::TooLarge { bytes: _, limit } => {
            members.write_u64("limit_bytes", *limit);
            Code::TooLarge
        }
        Rejection::ChangedMeanwhile { key, revision } => {
            members.write_store_key(key);
            members.write_i64("changed_at", *revision);
            Code::PreconditionFailed
        }
        Rejection::KeyNotFound { key } => {
            members.write_store_key(key);
            Code::KeyNotFound
        }
        Rejection::DuplicateKey(key) => {
            members.write_store_key(key);
            Code::DuplicateKey
        }
        Rejection::TooManyOps { what: _, count: _, limit: _ } => Code::InvalidBody,
        Rejection::LeaseNotFound(_) => Code::LeaseNotFound,
        Rejection::LeaseExists(_) => Code::LeaseExists,
        Rejection::NotACounter { key } => {
            members.write_store_key(key);
            Code::NotACounter
        }
        Rejection::Overflow { key } => {
            members.write_store_key(key);
            Code::Overflow
        }
        Rejection::OutOfRange { key, current, min, max, operation } => {
            members.write_store_key(key);
            members.write_i64("current", *current);
            if let Some(min) = min {
                members.write_i64("min", *min);
            }
            if let Some(max) = max {
                members.write_i64("max", *max);
            }
            members.write_i64("operation", i64::from(*operation));
            Code::OutOfRange
        }
        Rejection::NotJson { key } => {
            members.write_store_key(key);
            Code::NotJson
        }
        Rejection::QuotaExceeded { quota_bytes } => {
            members.write_u64("quota_bytes", *quota_bytes);
            Code::StorageFull
        }
        Rejection::DiskFull => Code::StorageFull,
        Rejection::LimitReached { what, limit } => {
            members.write_string("of", &what.to_string());
            members.write_u64("limit", *limit);
            Code::LimitReached
        }
        Rejection::NamespaceNotFound(_) => Code::NamespaceNotFound,
        Rejection::NamespaceStopped => Code::NotReady,
        Rejection::NamespaceExists(_) => Code::NamespaceExists,
        Rejection::IdempotencyKeyReused => Code::IdempotencyKeyReused,
        Rejection::IdempotencyTableFull => Code::Throttled,
        Rejection::PermissionDenied(need) => {
            members.write_string("action", need.action());
            if let Need::Read(KeyRange { start: key, .. })
            | Need::Write(KeyRange { start: key, .. })
            | Need::Secret(key) = need
            {
                members.write_store_key(key);
            }
            Code::Forbidden
        }
        Rejection::Auth(refusal) => classify_auth_error(refusal, members),
        Rejection::SharedLease { key, lease } => {
            members.write_store_key(key);
            members.write_string("lease", &format!("{lease:016x}"));
            Code::SharedLease
        }
        // Only the lessor's proposals can have a stale term, so no client ever gets this.
        Rejection::StaleTerm { .. } => Code::NoLeader,
        Rejection::Fenced { of, token, holder } => {
            members.write_string(of.kind.singular(), &of.name);
            members.write_i64("token", *token);
            match holder {
                None => members.write_raw_json("holder", b"null"),
                Some(holder) => {
                    members.write_field_name("holder");
                    members.begin_object();
                    members.write_i64("token", holder.token);
                    members.write_string("lease", &format!("{:016x}", holder.lease));
                    members.end_object();
                }
            }
            Code::Fenced
        }
        Rejection::ClaimNotFound { of, lease: _ } => {
            members.write_string(of.kind.singular(), &of.name);
            Code::ClaimNotFound
        }
        Rejection::NotLeader { of } => {
            members.write_string(of.kind.singular(), &of.name);
            Code::NotLeader
        }
        Rejection::LimitMismatch { of, limit } => {
            members.write_string(of.kind.singular(), &of.name);
            members.write_u64("limit", *limit);
            Code::LimitMismatch
        }
        Rejection::MemberNotFound(_) => Code::MemberNotFound,
        Rejection::MemberExists(_) => Code::MemberExists,
        Rejection::ChangeInProgress => Code::ChangeInProgress,
        Rejection::LearnerBehind { lag_entries, reachable: _ } => {
            members.write_u64("lag_entries", *lag_entries);
            Code::LearnerBehind
        }
        Rejection::WouldLoseQuorum { .. } => Code::WouldLoseQuorum,
        Rejection::NotAVoter(_) => Code::NotAVoter,
        Rejection::BadSnapshot(_) => Code::BadSnapshot,
        Rejection::FenceRequired(_) => Code::FenceRequired,
        Rejection::GroupNotFound(_) => Code::GroupNotFound,
        Rejection::MemberHoldsReplica(_) => Code::MemberHoldsReplica,
        Rejection::MemoryFull(_) | Rejection::TooLargeForMemory(_) | Rejection::ReplyOverLimit(_) => Code::MemoryFull,
        Rejection::MoveUndone(_) => Code::MoveUndone,
        Rejection::CannotDrain(_) => Code::CannotDrain,
        Rejection::NamespaceClosed(_) | Rejection::SchemaUnchecked(_) => Code::ChangeInProgress,
        Rejection::SchemaViolation(Violations { listed, omitted }) => {
            members.write_raw_json("violations", serde_json::json!(listed).to_string().as_bytes());
            if *omitted > 0 {
                members.write_u64("more_violations", *omitted as u64);
            }
            Code::SchemaViolation
        }
        Rejection::TooManyRequests(_) => Code::Throttled,
        Rejection::ValueLost(_) => Code::ValueLost,
        Rejection::InMaintenance { .. } => Code::InMaintenance,
        Rejection::Invalid { field, .. } => {
            members.write_string("parameter", field);
            Code::InvalidParameter
        }
    }
}

fn classify_auth_error(refusal: &AuthRefusal, members: &mut Writer) -> Code {
    match refusal {
        AuthRefusal::NobodyGiven | AuthRefusal::NobodyCertified(_) | AuthRefusal::OldRevision | AuthRefusal::Failed => {
            Code::Unauthenticated
        }
        AuthRefusal::InvalidToken | AuthRefusal::Unacceptable(_) => {
            members.write_bool("token_ended", true);
            Code::Unauthenticated
        }
        AuthRefusal::TooMany { .. } if refusal.is_lasting_limit() => Code::LimitReached,
        AuthRefusal::TooMany { .. } => Code::Throttled,
        AuthRefusal::NotEnabled => Code::AuthOff,
        AuthRefusal::RootUserMissing | AuthRefusal::RootRoleMissing | AuthRefusal::RootIsNeeded => Code::RootNeeded,
        AuthRefusal::UserExists(_) => Code::UserExists,
        AuthRefusal::UserNotFound(_) => Code::UserNotFound,
        AuthRefusal::RoleExists(_) | AuthRefusal::ReadyRole(_) => Code::RoleExists,
        AuthRefusal::RoleNotFound(_) => Code::RoleNotFound,
        AuthRefusal::KeyNotFound(_) => Code::TokenNotFound,
        AuthRefusal::UserNameEmpty | AuthRefusal::RoleNameEmpty => {
            members.write_string("parameter", "name");
            Code::InvalidParameter
        }
        AuthRefusal::RoleNotGranted | AuthRefusal::PermissionNotGranted | AuthRefusal::BadPermission => {
            members.write_string("parameter", "rules");
            Code::InvalidParameter
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// The API contract. Clients match on these codes, so changing a line affects them.
    const GOLDEN: &str = "\
400 invalid-parameter
400 invalid-body
400 empty-key
400 range-required
400 bad-cursor
400 revision-in-future
400 duplicate-key
400 bad-ttl
400 tls-required
403 forbidden
403 cross-site
403 loopback-only
404 key-not-found
404 lease-not-found
404 no-such-route
405 method-not-allowed
406 not-acceptable
408 request-timeout retryable
413 too-large
414 key-too-long
415 unsupported-media-type
409 out-of-range
409 not-a-counter
409 overflow
409 not-json
409 lease-exists
409 shared-lease
409 key-exists
410 compacted
412 precondition-failed
412 txn-not-succeeded
422 idempotency-key-reused
429 throttled retryable
500 internal
503 no-leader retryable
503 too-stale retryable
503 not-ready retryable
503 shutting-down retryable
504 outcome-unknown
504 timeout retryable
504 revision-not-reached retryable
503 disk-stalled retryable
507 storage-full
400 cost-over-burst
404 claim-not-found
409 lock-held
409 leader-exists
409 not-leader
409 limit-mismatch
412 fenced
429 rate-limited retryable
404 member-not-found
409 member-exists
409 change-in-progress retryable
409 learner-behind retryable
409 would-lose-quorum
409 not-a-voter
404 group-not-found
409 member-holds-replica
409 move-undone
409 cannot-drain
400 bad-snapshot
401 unauthenticated
404 user-not-found
404 role-not-found
404 token-not-found
409 user-exists
409 role-exists
409 root-needed
409 auth-off
404 namespace-not-found
409 namespace-exists
507 limit-reached
409 claim-lost
428 fence-required
422 schema-violation
507 memory-full
500 value-lost
409 in-maintenance
409 name-taken
";

    #[test]
    fn error_codes_match_the_golden_table() {
        let mut table = String::new();
        for code in Code::ALL {
            let facts = code.info();
            let retryable = if facts.retryable { " retryable" } else { "" };
            table += &format!("{} {}{retryable}\n", facts.status, facts.slug);
        }
        assert_eq!(table, GOLDEN);
    }

    #[test]
    fn slugs_are_unique() {
        let slugs: BTreeSet<_> = Code::ALL.iter().map(|code| code.info().slug).collect();
        assert_eq!(slugs.len(), Code::ALL.len());
    }

    #[test]
    fn applied_is_unknown_only_for_unknown_outcome_or_fault() {
        use Why::*;
        for why in [
            NoLeader,
            Timeout,
            Overloaded,
            TooManyStreams,
            ShuttingDown,
            NotReady,
            Diverged,
            NotStaged,
            TooStale,
            RevisionNotReached,
            DiskStalled,
        ] {
            let unknown = classify_failure(&Failure::Unavailable { why, outcome: Outcome::Unknown });
            assert_eq!((unknown.code, unknown.applied), (Code::OutcomeUnknown, Applied::Unknown));
            let refused = classify_failure(&Failure::not_proposed(why));
            assert_eq!(refused.applied, Applied::No);
            assert!(refused.code.info().retryable, "{why}");
        }
        assert_eq!(classify_failure(&Failure::Fault("x".into())).applied, Applied::Unknown);
        assert_eq!(classify_failure(&Rejection::DiskFull.into()).applied, Applied::No);
    }
}
