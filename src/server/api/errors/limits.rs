//! Writes the error message for a request that hit a limit: which limit, the actual size, and what to do about it.
//!
//! Failures are stored and sent between members of different releases, so one variant may stand for several limits.
//! This module distinguishes them by operation and namespace. It must not change a refusal's status or code.

use super::problem::Problem;
use crate::receive::SMALLER_VALUE_HINT;
use crate::routes::Operation;
use tenure_model::auth::ACCOUNT_BYTES;
use tenure_model::failure::TooMany;
use tenure_model::limits::{
    AUTH_HASHES_PER_SOURCE_MAX, AUTH_HASHES_WAITING_MAX, IDEMPOTENCY_KEPT_MS, IDEMPOTENCY_RECORDS_MAX,
    NAMESPACE_WATCH_STREAMS_MAX, PROPOSAL_QUEUE_MAX, REVERT_BYTES_MAX, TOP_REQUESTS_MAX, WATCH_STREAMS_MAX,
};
use tenure_model::{AuthRefusal, Failure, Outcome, Rejection, Why};
use tenure_service::Service;

/// Returns the verb of an operation that changes many keys in one revision, and what to do if they are too many.
fn describe_large_change(operation: Operation) -> (&'static str, &'static str) {
    match operation {
        Operation::Apply => ("apply", "apply the prefixes below this one, one at a time"),
        Operation::Undo => ("undo", "undo the revision for one prefix at a time"),
        _ => ("revert", "revert the prefixes below this one, one at a time"),
    }
}

/// Converts a failure to identify the caller into a problem.
pub(crate) fn explain_login_failure(failure: Failure) -> Problem {
    match failure {
        Failure::Unavailable { why: Why::Overloaded, .. } => explain_password_overload(failure.into()),
        _ => failure.into(),
    }
}

/// Adds details and a hint to a problem that is about a limit. Returns other problems unchanged.
pub(crate) fn add_limit_details(mut problem: Problem, operation: Operation, service: &Service) -> Problem {
    match problem.take_cause() {
        Some(Failure::Rejected(rejection)) => explain_rejection(problem, &rejection, operation, service),
        Some(Failure::Unavailable { why: Why::Overloaded, outcome: Outcome::NotProposed }) => {
            explain_overload(problem, operation)
        }
        Some(Failure::Unavailable { why: Why::TooManyStreams, outcome: Outcome::NotProposed }) => {
            explain_watch_limit(problem, service)
        }
        _ => problem,
    }
}

fn explain_rejection(problem: Problem, rejection: &Rejection, operation: Operation, service: &Service) -> Problem {
    match rejection {
        Rejection::TooManyRequests(_) if service.namespace_table().own_limits().requests.is_some() => {
            problem.with_hint(format!("slow down, or {}", format_raise_limit_hint(service, "requests")))
        }
        Rejection::QuotaExceeded { quota_bytes: limit } if operation == Operation::Restore => {
            explain_large_backup(problem, service, "bytes", *limit)
        }
        Rejection::LimitReached { what, limit } if operation == Operation::Restore => {
            explain_large_backup(problem, service, &what.to_string(), *limit)
        }
        Rejection::KeyTooLong { .. } => problem.with_hint("use a shorter key; this limit is fixed"),
        Rejection::TooLarge { bytes, limit }
            if matches!(operation, Operation::Revert | Operation::Apply | Operation::Undo)
                && *limit == REVERT_BYTES_MAX as u64 =>
        {
            let (verb, hint) = describe_large_change(operation);
            problem.with_detail(format!("the {verb} would write {bytes} bytes, the limit is {limit}")).with_hint(hint)
        }
        Rejection::TooLarge { bytes, limit } => problem
            .with_detail(format!("the value would be {bytes} bytes long, the limit is {limit}"))
            .with_hint(SMALLER_VALUE_HINT),
        Rejection::TooManyOps { what: TooMany::Keys, count, limit } => {
            let (verb, hint) = describe_large_change(operation);
            let detail = format!("the {verb} would change {count} keys, the limit is {limit}");
            problem.with_detail(detail).with_hint(hint).with_u64_field("limit_keys", *limit)
        }
        Rejection::TooManyOps { what: TooMany::Levels, .. } => {
            problem.with_hint("nest less deeply; this limit is fixed")
        }
        Rejection::TooManyOps { .. } => problem.with_hint(
            "split the transaction, or raise `max-txn-ops` on all members; a nested transaction shares the limit",
        ),
        Rejection::QuotaExceeded { quota_bytes } => {
            let stats = service.namespace_table().own_stats();
            let (used, history) = (stats.used_bytes, stats.retained_bytes);
            let raise = if service.namespace().is_some() {
                format_raise_limit_hint(service, "bytes")
            } else {
                "raise `quota-bytes` on all members".to_owned()
            };
            problem
                .with_detail(format!(
                    "this write would exceed the store's quota of {quota_bytes} bytes: {used} are used, {history} of \
                     them by history"
                ))
                .with_hint(format!("delete keys and compact history, or {raise}; reads and deletes still work"))
        }
        Rejection::DiskFull => problem.with_hint(
            "free disk space on the members that `tenure doctor` names, or delete keys and compact history; reads \
             and deletes still work",
        ),
        Rejection::LimitReached { what: TooMany::Namespaces, .. } => {
            problem.with_hint("delete a namespace that you no longer need; this limit is fixed")
        }
        Rejection::LimitReached { what, limit } => {
            let stats = service.namespace_table().own_stats();
            let count = if *what == TooMany::Keys { stats.keys } else { stats.leases };
            let detail = format!("this request would exceed the limit on {what} ({count} of {limit} in use)");
            problem.with_detail(detail).with_hint(format!(
                "remove {what}, or {}; reads and deletes still work",
                format_raise_limit_hint(service, &what.to_string())
            ))
        }
        Rejection::IdempotencyTableFull => problem
            .with_detail(format!(
                "{rejection}: it holds {IDEMPOTENCY_RECORDS_MAX} or about as many bytes as the quota, \
                 each for {} minutes",
                IDEMPOTENCY_KEPT_MS / 60_000
            ))
            .with_hint("retry later, or write without an idempotency key"),
        Rejection::Auth(AuthRefusal::TooMany { what, of, limit }) => {
            let rule =
                if of == ACCOUNT_BYTES { "they may take as many bytes as the quota" } else { "this limit is fixed" };
            problem
                .with_detail(format!("{what} would exceed the limit of {limit} {of}"))
                .with_hint(format!("remove some that you no longer need; {rule}"))
        }
        _ => problem,
    }
}

fn explain_large_backup(problem: Problem, service: &Service, what: &str, limit: u64) -> Problem {
    problem
        .with_detail(format!("the backup exceeds the limit of {limit} {what}, so nothing was restored"))
        .with_hint(format!("restore a smaller backup, or {}", format_raise_limit_hint(service, what)))
}

fn explain_overload(problem: Problem, operation: Operation) -> Problem {
    let detail = match operation {
        Operation::AuthLogin | Operation::UserAdd | Operation::UserPatch => return explain_password_overload(problem),
        Operation::TopGet => {
            format!("{TOP_REQUESTS_MAX} `top` requests are running on this member, which is the limit")
        }
        Operation::SnapshotGet => {
            "this member is already writing a namespace backup, and can write only one at a time".to_owned()
        }
        Operation::Restore => "this member is already running a restore, and can run only one at a time".to_owned(),
        Operation::WatchGet | Operation::ElectionObserve => {
            "this member has no memory for another watch, or slow readers have filled its watch buffers".to_owned()
        }
        Operation::Txn | Operation::KvPut | Operation::KvPatch | Operation::KvDelete | Operation::KvDeleteRange => {
            let detail = "this member has too many large responses in flight, or the leader's queue of writes is full";
            return problem.with_detail(detail.to_owned()).with_hint("retry in a moment, or raise `admission-bytes`");
        }
        Operation::Apply | Operation::Undo | Operation::Revert => {
            let detail = "this member has no memory for another plan, or the leader's queue of writes is full";
            return problem
                .with_detail(detail.to_owned())
                .with_hint("retry in a moment, or raise the member's memory limit");
        }
        _ => format!("the leader's queue of {PROPOSAL_QUEUE_MAX} writes, which namespaces share, is full"),
    };
    problem.with_detail(detail).with_hint("retry in a moment")
}

fn explain_password_overload(problem: Problem) -> Problem {
    let detail = format!(
        "too many passwords are waiting to be checked: the limit is {AUTH_HASHES_WAITING_MAX} on a member, \
         {AUTH_HASHES_PER_SOURCE_MAX} for a user or an address, and half of that for one user at one address"
    );
    problem.with_detail(detail).with_hint("retry in a moment; log in once and use the token")
}

fn explain_watch_limit(problem: Problem, service: &Service) -> Problem {
    let fixed = if service.namespace().is_some() { NAMESPACE_WATCH_STREAMS_MAX } else { WATCH_STREAMS_MAX } as u64;
    let (limit, remedy) = match service.namespace_table().own_limits().watches.filter(|limit| *limit < fixed) {
        Some(limit) => (limit, format_raise_limit_hint(service, "watches")),
        None => (fixed, "use another member; this limit is fixed".to_owned()),
    };
    let detail = format!("the namespace has reached its limit of {limit} watches and waiting requests on this member");
    problem.with_detail(detail).with_hint(format!("close some, or {remedy}"))
}

pub(crate) fn explain_long_requests_limit(problem: Problem) -> Problem {
    let problem =
        problem.with_detail("this member has no memory for more watches, waiting requests and holds".to_owned());
    problem.with_hint("close some, use another member, or raise the member's memory limit")
}

fn format_raise_limit_hint(service: &Service, limit: &str) -> String {
    let name = service.namespace().map_or("NAME", |name| name);
    format!("raise the limit with `tenure namespace set {name} --max-{limit} N`")
}
