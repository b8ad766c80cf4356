//! Pure functions that build the transaction for each claim operation, and read its reply.

use super::{ClaimRequest, Session};
use bytes::Bytes;
use tenure_model::claim::RESTORE_HOLD_KEY;
use tenure_model::log::{Op, OpReply, ReleasedAfter, Txn, TxnReply};
use tenure_model::{
    ClaimKind, ClaimName, Compare, CompareOp, CompareTarget, Fence, KeyRange, LeaseChoice, LeaseId, PutOp, RangeOp,
    Revision,
};

/// The content type of the key of a claim that has an id of its own. Such a claim outlives the release of another claim
/// on the same lease, which claims with the same hexadecimal id got below feature level 9.
pub(super) const CLAIM_WITH_ID: &str = "application/vnd.tenure.claim";

/// The largest integer that JSON carries exactly.
const ALL_PERMITS: u64 = (1 << 53) - 1;

fn build_compare(key: &Bytes, op: CompareOp, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::key(key.clone()), op, target }
}

pub(crate) fn build_put(key: &Bytes, value: Bytes, lease: LeaseChoice) -> Op {
    build_typed_put(key.clone(), value, lease, None)
}

fn build_typed_put(key: Bytes, value: Bytes, lease: LeaseChoice, content_type: Option<&str>) -> Op {
    let content_type = content_type.map(str::to_owned);
    Op::Put(PutOp { key, value, content_type, lease, prev_kv: false, ignore_value: false })
}

/// Returns the value of a claim's key: empty for a lock, as with etcd's mutex; the permits for a semaphore; the
/// candidate's value for an election.
fn encode_claim_value(request: &ClaimRequest) -> Bytes {
    match request.of.kind {
        ClaimKind::Lock => Bytes::new(),
        ClaimKind::Semaphore => request.permits.to_string().into(),
        ClaimKind::Election => request.value.clone(),
    }
}

fn build_claim_put(request: &ClaimRequest, lease: LeaseId, content_type: Option<&str>) -> Op {
    build_typed_put(request.of.claim_key(lease), encode_claim_value(request), LeaseChoice::Attach(lease), content_type)
}

/// Returns `put`, after the grant of its lease if the request asks for a new one.
fn prepend_grant(request: &ClaimRequest, lease: LeaseId, put: Op, unless: Option<ReleasedAfter>) -> Vec<Op> {
    match &request.session {
        Session::New { ttl_ms, label } => {
            vec![Op::Session { id: lease, ttl_ms: *ttl_ms, label: label.clone(), unless }, put]
        }
        Session::Lease(_) => vec![put],
    }
}

/// Queues a claim on the lease of a restore's hold, unless that has ended. It asks a semaphore for more permits than any
/// has, so no later claim gets one.
pub(super) fn block_name(name: &ClaimName, hold: LeaseId) -> Txn {
    let (key, hold_key) = (name.claim_key(hold), Bytes::from_static(RESTORE_HOLD_KEY.as_bytes()));
    let value = if name.kind == ClaimKind::Semaphore { ALL_PERMITS.to_string().into() } else { Bytes::new() };
    let compares = vec![
        build_compare(&hold_key, CompareOp::Equal, CompareTarget::Lease(hold)),
        build_compare(&key, CompareOp::Equal, CompareTarget::CreateRevision(0)),
    ];
    Txn {
        compares,
        success: vec![build_put(&key, value, LeaseChoice::Attach(hold))],
        failure: Vec::new(),
        reply_limit: None,
    }
}

/// Queues a claim if the lease has none. An existing candidate updates its value, as with etcd's `Campaign`.
pub(super) fn enqueue(request: &ClaimRequest, lease: LeaseId) -> Txn {
    build_enqueue(
        request,
        lease,
        build_claim_put(request, lease, None),
        request.of.kind == ClaimKind::Election,
        None,
        None,
    )
}

/// Like `enqueue`, for a claim that has an id. An existing candidate keeps its value unless `updates_value` is set. The
/// claim is not created while it exists at `other_key`, and gets no new lease if `unless` holds.
pub(super) fn enqueue_with_id(
    request: &ClaimRequest,
    lease: LeaseId,
    updates_value: bool,
    other_key: Option<&Bytes>,
    unless: Option<ReleasedAfter>,
) -> Txn {
    let put = build_claim_put(request, lease, Some(CLAIM_WITH_ID));
    build_enqueue(request, lease, put, updates_value, other_key, unless)
}

fn build_enqueue(
    request: &ClaimRequest,
    lease: LeaseId,
    put: Op,
    updates_value: bool,
    other_key: Option<&Bytes>,
    unless: Option<ReleasedAfter>,
) -> Txn {
    let key = request.of.claim_key(lease);
    let update = updates_value.then(|| Txn {
        compares: vec![build_compare(&key, CompareOp::NotEqual, CompareTarget::Value(encode_claim_value(request)))],
        success: vec![put.clone()],
        failure: Vec::new(),
        reply_limit: None,
    });
    let is_missing = |key| build_compare(key, CompareOp::Equal, CompareTarget::CreateRevision(0));
    let txn = Txn {
        compares: std::iter::once(&key).chain(other_key).map(is_missing).collect(),
        success: prepend_grant(request, lease, put, unless),
        failure: update.into_iter().map(|update| Op::Txn(Box::new(update))).collect(),
        reply_limit: None,
    };
    if request.of.kind == ClaimKind::Semaphore { wrap_with_limit_check(request, txn) } else { txn }
}

/// Wraps `queue` so that it runs only if the semaphore's limit matches the request. The first caller sets the limit.
fn wrap_with_limit_check(request: &ClaimRequest, queue: Txn) -> Txn {
    let base = request.of.base_key();
    let Some(limit) = request.limit else {
        let exists = build_compare(&base, CompareOp::Greater, CompareTarget::Version(0));
        return Txn {
            compares: vec![exists],
            success: vec![Op::Txn(Box::new(queue))],
            failure: Vec::new(),
            reply_limit: None,
        };
    };
    let limit = Bytes::from(limit.to_string());
    let first = Txn {
        compares: vec![build_compare(&base, CompareOp::Equal, CompareTarget::Version(0))],
        success: vec![build_put(&base, limit.clone(), LeaseChoice::Detach), Op::Txn(Box::new(queue.clone()))],
        failure: vec![Op::Range(RangeOp::at_latest_revision(KeyRange::key(base.clone())))],
        reply_limit: None,
    };
    Txn {
        compares: vec![build_compare(&base, CompareOp::Equal, CompareTarget::Value(limit))],
        success: vec![Op::Txn(Box::new(queue))],
        failure: vec![Op::Txn(Box::new(first))],
        reply_limit: None,
    }
}

/// Creates the claim if the name has no claims, and otherwise changes nothing.
pub(super) fn claim_if_free(request: &ClaimRequest, lease: LeaseId) -> Txn {
    let nobody =
        Compare { range: request.of.claims_range(), op: CompareOp::Equal, target: CompareTarget::CreateRevision(0) };
    let success = prepend_grant(request, lease, build_claim_put(request, lease, None), None);
    Txn { compares: vec![nobody], success, failure: Vec::new(), reply_limit: None }
}

/// Deletes the claims if they all still have these tokens.
pub(crate) fn delete_claims(keys: &[(Bytes, Revision)]) -> Txn {
    let compares =
        keys.iter().map(|(key, token)| build_compare(key, CompareOp::Equal, CompareTarget::CreateRevision(*token)));
    let deletes = keys.iter().map(|(key, _)| Op::Delete { range: KeyRange::key(key.clone()), prev_kv: false });
    Txn { compares: compares.collect(), success: deletes.collect(), failure: Vec::new(), reply_limit: None }
}

/// Deletes the claim at `key` unless it is held. The transaction succeeds if it is held.
pub(super) fn delete_unless_held(key: &Bytes, fence: Fence) -> Txn {
    let delete = Op::Txn(Box::new(delete_claims(&[(key.clone(), fence.token)])));
    Txn { compares: vec![Compare::from_fence(fence)], success: Vec::new(), failure: vec![delete], reply_limit: None }
}

/// Deletes a semaphore's limit if it has no claims.
pub(super) fn delete_unused_limit(of: &ClaimName) -> Txn {
    let nobody = Compare { range: of.claims_range(), op: CompareOp::Equal, target: CompareTarget::CreateRevision(0) };
    let delete = Op::Delete { range: KeyRange::key(of.base_key()), prev_kv: false };
    Txn { compares: vec![nobody], success: vec![delete], failure: Vec::new(), reply_limit: None }
}

/// Updates the leader's value, if it still leads.
pub(super) fn proclaim(
    of: &ClaimName,
    lease: LeaseId,
    token: Revision,
    value: Bytes,
    content_type: Option<&str>,
) -> Txn {
    let fence = Fence { of: of.clone(), token };
    let put = build_typed_put(of.claim_key(lease), value, LeaseChoice::Keep, content_type);
    Txn { compares: vec![Compare::from_fence(fence)], success: vec![put], failure: Vec::new(), reply_limit: None }
}

/// Whether this transaction created the claim. A lease that asks again must not lose its existing claim by giving up.
pub(super) fn has_created_claim(reply: &TxnReply, key: &Bytes) -> bool {
    reply.results.iter().any(|result| match result {
        OpReply::Put { key: put, created, .. } => *created && put == key,
        OpReply::Txn(inner) => has_created_claim(inner, key),
        _ => false,
    })
}

/// Returns the lease of the claim that a transaction wrote. After a replay, that is the first request's lease.
pub(super) fn find_claim_lease(reply: &TxnReply) -> Option<LeaseId> {
    reply.results.iter().find_map(|result| match result {
        OpReply::Session { lease } => Some(*lease),
        OpReply::Put { lease, .. } if *lease != 0 => Some(*lease),
        OpReply::Txn(inner) => find_claim_lease(inner),
        _ => None,
    })
}

/// Returns the stored limit if a semaphore request was refused because of it. `Some(None)` means that no limit is
/// stored and none was given.
pub(super) fn find_conflicting_limit(reply: &TxnReply) -> Option<Option<u64>> {
    if reply.succeeded {
        return None;
    }
    match reply.results.first() {
        None => Some(None),
        Some(OpReply::Txn(first)) if !first.succeeded => match first.results.first() {
            Some(OpReply::Range(range)) => {
                let stored = range.kvs.first().and_then(|kv| std::str::from_utf8(&kv.value).ok()?.parse().ok());
                Some(stored)
            }
            _ => Some(None),
        },
        Some(_) => None,
    }
}
