//! The single mapping from failures to etcd's gRPC codes and messages. The messages must be exact, because clients
//! identify errors by them. Every match is exhaustive, so a new rejection does not compile without a row.

use crate::headers::find_header;
use crate::relay::Progress;
use hyper::header::HeaderMap;
use tenure_model::{AuthRefusal, Failure, Need, Outcome, Rejection, Why};
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

/// A code and a message that etcd clients recognize.
pub(super) type EtcdError = (Code, &'static str);

pub(super) const EMPTY_KEY: EtcdError = (Code::InvalidArgument, "etcdserver: key is not provided");
pub(super) const KEY_NOT_FOUND: EtcdError = (Code::InvalidArgument, "etcdserver: key not found");
pub(super) const VALUE_PROVIDED: EtcdError = (Code::InvalidArgument, "etcdserver: value is provided");
pub(super) const LEASE_PROVIDED: EtcdError = (Code::InvalidArgument, "etcdserver: lease is provided");
pub(super) const TOO_MANY_OPS: EtcdError = (Code::InvalidArgument, "etcdserver: too many operations in txn request");
pub(super) const DUPLICATE_KEY: EtcdError = (Code::InvalidArgument, "etcdserver: duplicate key given in txn request");
pub(super) const INVALID_SORT: EtcdError = (Code::InvalidArgument, "etcdserver: invalid sort option");
pub(super) const INVALID_COMPARE: EtcdError = (Code::InvalidArgument, "etcdserver: invalid compare target or result");
pub(super) const COMPACTED: EtcdError = (Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted");
pub(super) const FUTURE_REVISION: EtcdError =
    (Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision");
pub(super) const NO_SPACE: EtcdError = (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
pub(super) const LEASE_NOT_FOUND: EtcdError = (Code::NotFound, "etcdserver: requested lease not found");
pub(super) const LEASE_EXISTS: EtcdError = (Code::FailedPrecondition, "etcdserver: lease already exists");
pub(super) const LEASE_TTL_TOO_LARGE: EtcdError = (Code::OutOfRange, "etcdserver: too large lease TTL");
pub(super) const MEMBER_EXISTS: EtcdError = (Code::FailedPrecondition, "etcdserver: member ID already exist");
pub(super) const MEMBER_NOT_FOUND: EtcdError = (Code::NotFound, "etcdserver: member not found");
pub(super) const MEMBER_BAD_URLS: EtcdError = (Code::InvalidArgument, "etcdserver: given member URLs are invalid");
pub(super) const MEMBER_NOT_LEARNER: EtcdError =
    (Code::FailedPrecondition, "etcdserver: can only promote a learner member");
pub(super) const LEARNER_NOT_READY: EtcdError =
    (Code::FailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader");
pub(super) const NOT_ENOUGH_STARTED: EtcdError =
    (Code::FailedPrecondition, "etcdserver: re-configuration failed due to not enough started members");
pub(super) const PEER_URL_EXISTS: EtcdError = (Code::FailedPrecondition, "etcdserver: Peer URLs already exists");
pub(super) const BAD_TRANSFEREE: EtcdError = (Code::FailedPrecondition, "etcdserver: bad leader transferee");
pub(super) const TOO_LARGE: EtcdError = (Code::InvalidArgument, "etcdserver: request is too large");
pub(super) const TOO_MANY_REQUESTS: EtcdError = (Code::ResourceExhausted, "etcdserver: too many requests");
pub(super) const ROOT_USER_MISSING: EtcdError = (Code::FailedPrecondition, "etcdserver: root user does not exist");
pub(super) const AUTH_NOT_ENABLED: EtcdError = (Code::FailedPrecondition, "etcdserver: authentication is not enabled");
pub(super) const USER_NOT_FOUND: EtcdError = (Code::FailedPrecondition, "etcdserver: user name not found");
pub(super) const ROLE_NOT_FOUND: EtcdError = (Code::FailedPrecondition, "etcdserver: role name not found");
pub(super) const ROOT_ROLE_MISSING: EtcdError =
    (Code::FailedPrecondition, "etcdserver: root user does not have root role");
pub(super) const USER_EXISTS: EtcdError = (Code::FailedPrecondition, "etcdserver: user name already exists");
pub(super) const USER_EMPTY: EtcdError = (Code::InvalidArgument, "etcdserver: user name is empty");
pub(super) const ROLE_EXISTS: EtcdError = (Code::FailedPrecondition, "etcdserver: role name already exists");
pub(super) const ROLE_EMPTY: EtcdError = (Code::InvalidArgument, "etcdserver: role name is empty");
pub(super) const AUTH_FAILED: EtcdError =
    (Code::InvalidArgument, "etcdserver: authentication failed, invalid user ID or password");
pub(super) const PERMISSION_NOT_GIVEN: EtcdError = (Code::InvalidArgument, "etcdserver: permission not given");
pub(super) const ROLE_NOT_GRANTED: EtcdError =
    (Code::FailedPrecondition, "etcdserver: role is not granted to the user");
pub(super) const PERMISSION_NOT_GRANTED: EtcdError =
    (Code::FailedPrecondition, "etcdserver: permission is not granted to the role");
pub(super) const INVALID_AUTH_TOKEN: EtcdError = (Code::Unauthenticated, "etcdserver: invalid auth token");
pub(super) const INVALID_AUTH_MGMT: EtcdError = (Code::InvalidArgument, "etcdserver: invalid auth management");
pub(super) const AUTH_OLD_REVISION: EtcdError = (Code::InvalidArgument, "etcdserver: revision of auth store is old");
pub(super) const PERMISSION_DENIED: EtcdError = (Code::PermissionDenied, "etcdserver: permission denied");
pub(super) const NO_LEADER: EtcdError = (Code::Unavailable, "etcdserver: no leader");
pub(super) const STOPPED: EtcdError = (Code::Unavailable, "etcdserver: server stopped");
pub(super) const TIMEOUT: EtcdError = (Code::Unavailable, "etcdserver: request timed out");
pub(super) const TIMEOUT_APPLY: EtcdError =
    (Code::Unavailable, "etcdserver: request timed out, waiting for the applied index took too long");
pub(super) const UNHEALTHY: EtcdError = (Code::Unavailable, "etcdserver: unhealthy cluster");
/// etcd has no such message. Its clients know `TOO_MANY_REQUESTS` by its text, and do not retry after it.
pub(super) const OVERLOADED: EtcdError = (Code::Unavailable, "etcdserver: this member is overloaded, try again");
pub(super) const DOWNGRADE_FORMAT: EtcdError =
    (Code::InvalidArgument, "etcdserver: wrong downgrade target version format");
pub(super) const DOWNGRADE_TARGET: EtcdError = (Code::InvalidArgument, "etcdserver: invalid downgrade target version");
pub(super) const NO_DOWNGRADE: EtcdError = (Code::FailedPrecondition, "etcdserver: no inflight downgrade job");

pub(super) fn etcd_error_to_status((code, text): EtcdError) -> Status {
    Status::new(code, text)
}

/// Returns the status that continues a call in its namespace's new group. If that fails, the client gets it as an
/// ordinary shutdown.
pub(super) fn moved_status(progress: Progress) -> Status {
    Status::with_metadata(STOPPED.0, STOPPED.1, MetadataMap::from_headers(progress.into_headers()))
}

/// Returns the trailers that end a stream with this status, whose message must be a known constant.
pub(super) fn status_to_trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    // This cannot fail for a known message.
    status.add_header(&mut trailers).ok();
    trailers
}

/// Whether a response without messages reports what a call gets when its namespace has moved. Nothing was applied then.
pub(super) fn may_mean_moved(headers: &HeaderMap) -> bool {
    Status::from_header_map(headers)
        .is_some_and(|status| [UNHEALTHY, STOPPED].contains(&(status.code(), status.message())))
}

/// Whether the client wants its call to fail, or its stream to close, when there is no leader.
pub(super) fn asks_for_leader(headers: &HeaderMap) -> bool {
    find_header(headers, "hasleader").is_some_and(|wanted| wanted == "true")
}

/// Returns the status that ends a stream if the failure will pass. etcd's client opens the stream again after
/// `Unavailable`, except for "no leader". It never resumes a watch that was cancelled on the stream.
pub(super) fn to_resumable_status(failure: &Failure, needs_leader: bool) -> Option<Status> {
    let Failure::Unavailable { why, outcome } = failure else { return None };
    let error = if *why == Why::Overloaded { OVERLOADED } else { unavailable_to_etcd_error(*why, *outcome) };
    let error = if error == NO_LEADER && !needs_leader { TIMEOUT } else { error };
    (error.0 == Code::Unavailable).then(|| etcd_error_to_status(error))
}

/// Rewords a login's `Unavailable`. etcd's Go client logs in whenever it reopens a watch. It turns a message that it knows
/// into an error without a code, and then ends the watch for good.
pub(super) fn make_login_retryable(headers: &mut HeaderMap) {
    if let Some(status) = Status::from_header_map(headers).filter(|status| status.code() == Code::Unavailable) {
        headers.extend(status_to_trailers(&Status::unavailable(format!("{}, so log in again", status.message()))));
    }
}

/// Replaces "too many requests", which ends a watch of etcd's client for good, with a status that it retries. Returns
/// whether it did.
pub(super) fn make_refusal_retryable(headers: &mut HeaderMap) -> bool {
    let is_refusal =
        Status::from_header_map(headers).is_some_and(|status| (status.code(), status.message()) == TOO_MANY_REQUESTS);
    if is_refusal {
        headers.extend(status_to_trailers(&etcd_error_to_status(OVERLOADED)));
    }
    is_refusal
}

pub(super) fn failure_to_status(failure: &Failure) -> Status {
    match failure {
        Failure::Rejected(rejection) => rejection_to_status(rejection),
        Failure::Unavailable { why, outcome } => etcd_error_to_status(unavailable_to_etcd_error(*why, *outcome)),
        // Internal details belong in the log, not in the response.
        Failure::Fault(problem) => {
            tracing::error!(%problem, "a request failed with an internal error");
            Status::internal("etcdserver: this member has failed")
        }
    }
}

fn unavailable_to_etcd_error(why: Why, outcome: Outcome) -> EtcdError {
    match (why, outcome) {
        // The write may have been applied. This is the only message after which no client retries a write.
        (_, Outcome::Unknown) => TIMEOUT,
        (Why::NoLeader, _) => NO_LEADER,
        (Why::Timeout, _) => TIMEOUT,
        (Why::Overloaded | Why::TooManyStreams, _) => TOO_MANY_REQUESTS,
        (Why::ShuttingDown, _) => STOPPED,
        (
            Why::NotReady
            | Why::TooStale
            | Why::DiskStalled
            | Why::NotStaged
            | Why::Diverged
            | Why::Unaudited
            | Why::ProviderUnreachable,
            _,
        ) => UNHEALTHY,
        (Why::RevisionNotReached, _) => TIMEOUT_APPLY,
    }
}

fn rejection_to_status(rejection: &Rejection) -> Status {
    etcd_error_to_status(match rejection {
        Rejection::Compacted { .. } => COMPACTED,
        Rejection::FutureRevision { .. } => FUTURE_REVISION,
        Rejection::EmptyKey => EMPTY_KEY,
        Rejection::KeyTooLong { .. } | Rejection::TooLarge { .. } => TOO_LARGE,
        Rejection::KeyNotFound { .. } => KEY_NOT_FOUND,
        Rejection::DuplicateKey(_) => DUPLICATE_KEY,
        Rejection::TooManyOps { .. } => TOO_MANY_OPS,
        Rejection::LeaseNotFound(_) => LEASE_NOT_FOUND,
        Rejection::LeaseExists(_) => LEASE_EXISTS,
        Rejection::QuotaExceeded { .. } | Rejection::DiskFull | Rejection::LimitReached { .. } => NO_SPACE,
        Rejection::PermissionDenied(Need::Secret(_)) => {
            return Status::permission_denied(format!("etcdserver: {rejection}"));
        }
        Rejection::PermissionDenied(_) => PERMISSION_DENIED,
        Rejection::Auth(refusal) if refusal.is_lasting_limit() => {
            return Status::failed_precondition(format!("etcdserver: limit reached: with this request, {refusal}"));
        }
        Rejection::Auth(refusal) => auth_error_to_etcd_error(refusal),
        Rejection::MemberNotFound(_) => MEMBER_NOT_FOUND,
        Rejection::MemberExists(_) => MEMBER_EXISTS,
        Rejection::LearnerBehind { .. } => LEARNER_NOT_READY,
        Rejection::WouldLoseQuorum { .. } => NOT_ENOUGH_STARTED,
        Rejection::NotAVoter(_) => BAD_TRANSFEREE,
        Rejection::ChangeInProgress => UNHEALTHY,
        Rejection::StaleTerm { .. } => NO_LEADER,
        Rejection::IdempotencyTableFull => TOO_MANY_REQUESTS,
        Rejection::TooManyRequests(_) => TOO_MANY_REQUESTS,
        Rejection::MemoryFull(_) => NO_SPACE,
        Rejection::TooLargeForMemory(problem) | Rejection::ReplyOverLimit(problem) => {
            return Status::resource_exhausted(to_message(problem));
        }
        Rejection::ValueLost(problem) => return Status::data_loss(to_message(problem)),
        Rejection::InMaintenance { .. } => return Status::failed_precondition(to_message(&rejection.to_string())),
        Rejection::Fenced { .. } => return Status::failed_precondition(format!("etcdserver: fenced: {rejection}")),
        Rejection::FenceRequired(problem) => {
            let advice = "write in a transaction that compares the create revision of the holder's key";
            return Status::failed_precondition(format!("etcdserver: {problem}: {advice}"));
        }
        Rejection::Invalid { .. }
        | Rejection::SchemaViolation(_)
        | Rejection::GroupNotFound(_)
        | Rejection::NamespaceClosed(_)
        | Rejection::MemberHoldsReplica(_)
        | Rejection::MoveUndone(_)
        | Rejection::SchemaUnchecked(_)
        | Rejection::CannotDrain(_) => return Status::invalid_argument(to_message(&rejection.to_string())),
        // No etcd request can cause these. Report them accurately anyway.
        Rejection::NotACounter { .. }
        | Rejection::Overflow { .. }
        | Rejection::OutOfRange { .. }
        | Rejection::NotJson { .. }
        | Rejection::IdempotencyKeyReused
        | Rejection::SharedLease { .. }
        | Rejection::ClaimNotFound { .. }
        | Rejection::NotLeader { .. }
        | Rejection::BadSnapshot(_)
        | Rejection::ChangedMeanwhile { .. }
        | Rejection::NamespaceNotFound(_)
        | Rejection::NamespaceStopped
        | Rejection::NamespaceExists(_)
        | Rejection::LimitMismatch { .. } => {
            return Status::failed_precondition(format!("etcdserver: {rejection}"));
        }
    })
}

/// Builds the error with which etcd's gRPC library refuses to receive a message.
pub(super) fn oversized_message_status(bytes: usize, bytes_max: usize) -> Status {
    Status::resource_exhausted(format!("grpc: received message larger than max ({bytes} vs. {bytes_max})"))
}

/// Translates tonic's error for a message over the size limit to etcd's. Returns `None` for any other status.
///
/// tonic uses `OutOfRange`, which etcd's clients take for a bad revision. Only its text tells the two apart.
pub(super) fn translate_size_error(status: &Status) -> Option<Status> {
    if status.code() == Code::ResourceExhausted && status.message().starts_with("Error decompressing") {
        return Some(status.clone());
    }
    let sizes = status.message().strip_prefix("Error, decoded message length too large: ")?;
    let mut numbers = sizes.split(' ').filter_map(|word| word.parse().ok());
    Some(oversized_message_status(numbers.next()?, numbers.next()?))
}

/// The message travels in a header, and some clients accept only 8 KiB of those.
fn to_message(text: &str) -> String {
    format!("etcdserver: {}", &text[..text.floor_char_boundary(2048)])
}

fn auth_error_to_etcd_error(refusal: &AuthRefusal) -> EtcdError {
    match refusal {
        AuthRefusal::NobodyGiven | AuthRefusal::UserNameEmpty => USER_EMPTY,
        AuthRefusal::InvalidToken | AuthRefusal::Unacceptable(_) => INVALID_AUTH_TOKEN,
        AuthRefusal::OldRevision => AUTH_OLD_REVISION,
        AuthRefusal::Failed => AUTH_FAILED,
        AuthRefusal::NobodyCertified(_) => PERMISSION_DENIED,
        AuthRefusal::NotEnabled => AUTH_NOT_ENABLED,
        AuthRefusal::RootUserMissing => ROOT_USER_MISSING,
        AuthRefusal::RootRoleMissing => ROOT_ROLE_MISSING,
        AuthRefusal::RootIsNeeded | AuthRefusal::BadPermission => INVALID_AUTH_MGMT,
        AuthRefusal::RoleNameEmpty => ROLE_EMPTY,
        AuthRefusal::UserExists(_) => USER_EXISTS,
        AuthRefusal::UserNotFound(_) | AuthRefusal::KeyNotFound(_) => USER_NOT_FOUND,
        AuthRefusal::RoleExists(_) | AuthRefusal::ReadyRole(_) => ROLE_EXISTS,
        AuthRefusal::RoleNotFound(_) => ROLE_NOT_FOUND,
        AuthRefusal::RoleNotGranted => ROLE_NOT_GRANTED,
        AuthRefusal::PermissionNotGranted => PERMISSION_NOT_GRANTED,
        AuthRefusal::TooMany { .. } => TOO_MANY_REQUESTS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_that_kubernetes_matches_are_exact() {
        let of = |rejection: Rejection| {
            let status = failure_to_status(&rejection.into());
            (status.code(), status.message().to_owned())
        };
        let compacted = of(Rejection::Compacted { requested: 1, compacted: 2, current: 3 });
        assert_eq!(compacted, (Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted".to_owned()));
        let future = of(Rejection::FutureRevision { requested: 9, current: 3 });
        assert_eq!(future.1, "etcdserver: mvcc: required revision is a future revision");
        let full = of(Rejection::QuotaExceeded { quota_bytes: 1 });
        assert_eq!(full, (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded".to_owned()));
        assert_eq!(
            of(Rejection::LeaseNotFound(1)),
            (Code::NotFound, "etcdserver: requested lease not found".to_owned())
        );
    }

    #[test]
    fn unknown_write_outcome_is_reported_as_timeout() {
        for why in [Why::NoLeader, Why::Overloaded, Why::ShuttingDown, Why::NotReady] {
            let status = failure_to_status(&Failure::Unavailable { why, outcome: Outcome::Unknown });
            assert_eq!((status.code(), status.message()), TIMEOUT, "{why}");
        }
    }

    #[test]
    fn fault_status_hides_internal_details() {
        assert!(!failure_to_status(&Failure::Fault("EIO".into())).message().contains("EIO"));
    }
}
