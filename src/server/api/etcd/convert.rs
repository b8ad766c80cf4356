//! Conversions between etcd's messages and the model, shared by gRPC and the gateway.
//!
//! Invariant: enums, ranges and options are validated here, whatever a client sends. Nothing here depends on the state
//! of the store.

use super::errors::{
    EMPTY_KEY, INVALID_COMPARE, INVALID_SORT, KEY_NOT_FOUND, LEASE_PROVIDED, TOO_MANY_OPS, VALUE_PROVIDED,
    etcd_error_to_status,
};
use super::pb::etcdserverpb as pb;
use super::pb::mvccpb;
use bytes::Bytes;
use tenure_model::log::{Op, OpReply, Txn, TxnReply};
use tenure_model::{
    CompareOp, CompareTarget, KeyRange, KeyValue, LeaseChoice, PutOp, RangeOp, RangeReply, RangeSort, Revision,
    SortOrder,
};
use tenure_service::Header;
use tonic::Status;

/// The `range_end` that means "to the end of the keyspace".
const UNBOUNDED_RANGE_END: &[u8] = b"\0";

pub(super) fn header_to_proto(header: &Header) -> pb::ResponseHeader {
    pb::ResponseHeader {
        cluster_id: header.cluster_id,
        member_id: header.member_id,
        revision: header.revision,
        raft_term: header.term,
    }
}

/// Returns the header of an operation inside a transaction, which carries only the revision.
fn txn_op_header(revision: Revision) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision, ..pb::ResponseHeader::default() })
}

pub(super) fn to_key_range(key: Bytes, range_end: Bytes) -> KeyRange {
    match &range_end[..] {
        [] => KeyRange::key(key),
        UNBOUNDED_RANGE_END => KeyRange { start: key, end: None },
        _ => KeyRange { start: key, end: Some(range_end) },
    }
}

fn require_nonempty_key(key: &Bytes) -> Result<(), Status> {
    if key.is_empty() { Err(etcd_error_to_status(EMPTY_KEY)) } else { Ok(()) }
}

/// Converts a count or size to `i64`. Real values never come near the limit.
pub(super) fn saturate_to_i64(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

pub(super) fn parse_range_request(request: pb::RangeRequest) -> Result<RangeOp, Status> {
    use pb::range_request::{SortOrder as Order, SortTarget as Target};
    require_nonempty_key(&request.key)?;
    let invalid = |_| etcd_error_to_status(INVALID_SORT);
    let order = match Order::try_from(request.sort_order).map_err(invalid)? {
        Order::None | Order::Ascend => SortOrder::Ascending,
        Order::Descend => SortOrder::Descending,
    };
    let sort = match Target::try_from(request.sort_target).map_err(invalid)? {
        Target::Key => RangeSort::Key,
        Target::Version => RangeSort::Version,
        Target::Create => RangeSort::Create,
        Target::Mod => RangeSort::Mod,
        Target::Value => RangeSort::Value,
    };
    Ok(RangeOp {
        range: to_key_range(request.key, request.range_end),
        revision: request.revision.max(0),
        limit: u64::try_from(request.limit).unwrap_or(0),
        bytes_max: 0,
        sort,
        order,
        keys_only: request.keys_only,
        count_only: request.count_only,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    })
}

pub(super) fn parse_put_request(request: pb::PutRequest) -> Result<Op, Status> {
    require_nonempty_key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(etcd_error_to_status(VALUE_PROVIDED));
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(etcd_error_to_status(LEASE_PROVIDED));
    }
    let lease = match request.lease {
        _ if request.ignore_lease => LeaseChoice::KeepOfExisting,
        0 => LeaseChoice::Detach,
        id => LeaseChoice::Attach(id),
    };
    Ok(Op::Put(PutOp {
        key: request.key,
        value: request.value,
        content_type: None,
        lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
    }))
}

pub(super) fn parse_delete_request(request: pb::DeleteRangeRequest) -> Result<Op, Status> {
    require_nonempty_key(&request.key)?;
    Ok(Op::Delete { range: to_key_range(request.key, request.range_end), prev_kv: request.prev_kv })
}

/// Converts a transaction that may have `left` operations. Nested transactions get what it leaves of that limit.
pub(super) fn parse_txn_request(request: pb::TxnRequest, left: usize) -> Result<Txn, Status> {
    let most = request.compare.len().max(request.success.len()).max(request.failure.len());
    if most > left {
        return Err(etcd_error_to_status(TOO_MANY_OPS));
    }
    if request.compare.iter().any(|compare| compare.key.is_empty()) {
        return Err(etcd_error_to_status(EMPTY_KEY));
    }
    let ops = |ops: Vec<pb::RequestOp>| {
        ops.into_iter().map(|one| parse_request_op(one, left - most)).collect::<Result<_, _>>()
    };
    Ok(Txn {
        compares: request.compare.into_iter().map(parse_compare).collect::<Result<_, _>>()?,
        success: ops(request.success)?,
        failure: ops(request.failure)?,
        reply_limit: None,
    })
}

fn parse_request_op(op: pb::RequestOp, left: usize) -> Result<Op, Status> {
    use pb::request_op::Request;
    match op.request {
        Some(Request::RequestRange(request)) => Ok(Op::Range(parse_range_request(request)?)),
        Some(Request::RequestPut(request)) => parse_put_request(request),
        Some(Request::RequestDeleteRange(request)) => parse_delete_request(request),
        Some(Request::RequestTxn(request)) => Ok(Op::Txn(Box::new(parse_txn_request(request, left)?))),
        // etcd returns the same error for an empty operation.
        None => Err(etcd_error_to_status(KEY_NOT_FOUND)),
    }
}

fn parse_compare(compare: pb::Compare) -> Result<tenure_model::Compare, Status> {
    use pb::compare::{CompareResult, CompareTarget as Target, TargetUnion as Union};
    let invalid = |_| etcd_error_to_status(INVALID_COMPARE);
    let op = match CompareResult::try_from(compare.result).map_err(invalid)? {
        CompareResult::Equal => CompareOp::Equal,
        CompareResult::Greater => CompareOp::Greater,
        CompareResult::Less => CompareOp::Less,
        CompareResult::NotEqual => CompareOp::NotEqual,
    };
    // An operand that does not match the target counts as absent.
    let given = compare.target_union;
    let target = match (Target::try_from(compare.target).map_err(invalid)?, given) {
        (Target::Version, Some(Union::Version(version))) => CompareTarget::Version(version),
        (Target::Version, _) => CompareTarget::Version(0),
        (Target::Create, Some(Union::CreateRevision(revision))) => CompareTarget::CreateRevision(revision),
        (Target::Create, _) => CompareTarget::CreateRevision(0),
        (Target::Mod, Some(Union::ModRevision(revision))) => CompareTarget::ModRevision(revision),
        (Target::Mod, _) => CompareTarget::ModRevision(0),
        (Target::Value, Some(Union::Value(value))) => CompareTarget::Value(value),
        (Target::Value, _) => CompareTarget::Value(Bytes::new()),
        (Target::Lease, Some(Union::Lease(lease))) => CompareTarget::Lease(lease),
        (Target::Lease, _) => CompareTarget::Lease(0),
    };
    Ok(tenure_model::Compare { range: to_key_range(compare.key, compare.range_end), op, target })
}

pub(super) fn key_value_into_proto(kv: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: kv.lease,
    }
}

/// Like `key_value_into_proto`, but for a borrowed entry.
pub(super) fn key_value_to_proto(kv: &KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key.clone(),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value.clone(),
        lease: kv.lease,
    }
}

pub(super) fn build_range_response(header: Option<pb::ResponseHeader>, reply: RangeReply) -> pb::RangeResponse {
    pb::RangeResponse {
        header,
        kvs: reply.kvs.into_iter().map(key_value_into_proto).collect(),
        more: reply.more,
        count: saturate_to_i64(reply.count),
    }
}

pub(super) fn build_delete_response(
    header: Option<pb::ResponseHeader>,
    deleted: u64,
    prev: Vec<KeyValue>,
) -> pb::DeleteRangeResponse {
    pb::DeleteRangeResponse {
        header,
        deleted: saturate_to_i64(deleted),
        prev_kvs: prev.into_iter().map(key_value_into_proto).collect(),
    }
}

/// Converts a transaction's reply. Each operation's header has the revision as it was after that operation.
pub(super) fn build_txn_response(header: pb::ResponseHeader, reply: TxnReply) -> Result<pb::TxnResponse, Status> {
    let mut walk = TxnReplyConverter {
        final_revision: reply.revision,
        has_passed_write: false,
        has_any_write: has_txn_written(&reply),
    };
    walk.convert_txn(Some(header), reply)
}

/// Returns true if any operation of the transaction changed something.
pub(super) fn has_txn_written(reply: &TxnReply) -> bool {
    reply.results.iter().any(|result| match result {
        OpReply::Delete { deleted, .. } => *deleted > 0,
        OpReply::Range(_) => false,
        OpReply::Txn(inner) => has_txn_written(inner),
        OpReply::Put { .. }
        | OpReply::Add { .. }
        | OpReply::MergePatch { .. }
        | OpReply::RateTake { .. }
        | OpReply::Session { .. } => true,
    })
}

/// Walks a transaction's results in order, tracking the revision that each operation saw.
struct TxnReplyConverter {
    /// The revision after the transaction.
    final_revision: Revision,
    has_passed_write: bool,
    /// Whether the transaction wrote anything, and so created a revision.
    has_any_write: bool,
}

impl TxnReplyConverter {
    fn current_op_revision(&self) -> Revision {
        if self.has_any_write && !self.has_passed_write { self.final_revision - 1 } else { self.final_revision }
    }

    fn convert_txn(&mut self, header: Option<pb::ResponseHeader>, reply: TxnReply) -> Result<pb::TxnResponse, Status> {
        let succeeded = reply.succeeded;
        let responses =
            reply.results.into_iter().map(|result| self.convert_op_result(result)).collect::<Result<_, _>>()?;
        Ok(pb::TxnResponse { header, succeeded, responses })
    }

    fn convert_op_result(&mut self, result: OpReply) -> Result<pb::ResponseOp, Status> {
        use pb::response_op::Response;
        let response = match result {
            OpReply::Range(reply) => {
                Response::ResponseRange(build_range_response(txn_op_header(self.current_op_revision()), reply))
            }
            OpReply::Put { prev, .. } => {
                self.has_passed_write = true;
                let header = txn_op_header(self.current_op_revision());
                Response::ResponsePut(pb::PutResponse { header, prev_kv: prev.map(key_value_into_proto) })
            }
            OpReply::Delete { deleted, prev } => {
                self.has_passed_write |= deleted > 0;
                Response::ResponseDeleteRange(build_delete_response(
                    txn_op_header(self.current_op_revision()),
                    deleted,
                    prev,
                ))
            }
            OpReply::Txn(inner) => Response::ResponseTxn(self.convert_txn(Some(pb::ResponseHeader::default()), inner)?),
            OpReply::Add { .. } | OpReply::MergePatch { .. } | OpReply::RateTake { .. } | OpReply::Session { .. } => {
                return Err(Status::internal("etcdserver: internal error: unexpected response type"));
            }
        };
        Ok(pb::ResponseOp { response: Some(response) })
    }
}

/// Returns a watch's range, or `None` if the range is empty. An empty key means the smallest key.
pub(super) fn to_watch_range(key: Bytes, range_end: Bytes) -> Option<KeyRange> {
    let key = if key.is_empty() { Bytes::from_static(b"\0") } else { key };
    Some(to_key_range(key, range_end)).filter(|range| !range.is_empty())
}
