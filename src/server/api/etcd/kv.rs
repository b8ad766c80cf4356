//! etcd's `KV`: ranges, writes, transactions and compaction.

use super::chunked_response::{self, ChunkedResponse};
use super::convert::{self, header_to_proto};
use super::errors::{INVALID_SORT, TOO_LARGE, etcd_error_to_status};
use super::pb::etcdserverpb as pb;
use super::pb::etcdserverpb::kv_server::Kv;
use super::{GrpcHandler, ResponseStream};
use crate::model::Failure;
use crate::model::log::{Op, OpReply, Reply, TxnReply};
use crate::model::{RangeOp, RangeSort, Revision, SortOrder};
use crate::service::{Answer, CompactTarget, Consistency, Context, ReadOptions};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use prost::Message;
use std::mem;
use tonic::{Request, Response, Status};

/// The number of keys in a stream's first chunk. Each later chunk has four times as many, up to a page.
const CHUNK_KEYS_FIRST: u64 = 10;
/// How many keys and bytes of a range are read before yielding to other tasks.
const PAGE_KEYS: u64 = 1000;
const PAGE_BYTES: u64 = 3 << 19;

#[tonic::async_trait]
impl Kv for GrpcHandler {
    type RangeStreamStream = ResponseStream<pb::RangeStreamResponse>;

    async fn range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>, Status> {
        self.serve_range(request).await.map(ChunkedResponse::into_response)
    }

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<ResponseStream<pb::RangeStreamResponse>>, Status> {
        use pb::range_request::{SortOrder as Order, SortTarget as Target};
        let context = self.unary_context(&request)?;
        let mut request = request.into_inner();
        let order = Order::try_from(request.sort_order).map_err(|_| etcd_error_to_status(INVALID_SORT))?;
        let target = Target::try_from(request.sort_target).map_err(|_| etcd_error_to_status(INVALID_SORT))?;
        if order != Order::None && (order, target) != (Order::Ascend, Target::Key) {
            return Err(Status::unimplemented("RangeStream does not support custom sort orders"));
        }
        // The sort target has no effect without an order.
        (request.sort_order, request.sort_target) = (0, 0);
        let filters = [request.min_mod_revision, request.max_mod_revision];
        if filters.into_iter().chain([request.min_create_revision, request.max_create_revision]).any(|at| at != 0) {
            return Err(Status::unimplemented("RangeStream does not support revision filters"));
        }
        let read = to_read_options(request.serializable);
        let rest = RangePager::new(context, read, convert::parse_range_request(request)?, CHUNK_KEYS_FIRST);
        Ok(Response::new(stream_range_pages(self.clone(), rest)))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        self.serve_put(request).await.map(ChunkedResponse::into_response)
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        let admission = self.reserve_byte_budget(self.check_request_size(&request)?)?;
        let (header, result) = self.run_write_op(&context, convert::parse_delete_request(request)?).await?;
        let OpReply::Delete { deleted, prev } = result else { return Err(unexpected_reply_error()) };
        Ok(ChunkedResponse::from_message(convert::build_delete_response(Some(header), deleted, prev))?
            .with_write_admission(admission)
            .into_response())
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Result<Response<pb::TxnResponse>, Status> {
        self.serve_txn(request).await.map(ChunkedResponse::into_response)
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let context = self.unary_context(&request)?;
        // Older revisions become unreadable at once. Space is always reclaimed in the background.
        let target = CompactTarget::Revision(request.into_inner().revision);
        let answer = self
            .service()
            .past()
            .compact(&context, target)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(Response::new(pb::CompactionResponse { header: Some(header_to_proto(&answer.header)) }))
    }
}

fn stream_range_pages(door: GrpcHandler, rest: RangePager) -> ResponseStream<pb::RangeStreamResponse> {
    let chunks = stream::try_unfold((door, rest), async |(door, mut rest)| {
        let chunk = rest.next_page(&door).await?;
        Ok(chunk.map(|chunk| (pb::RangeStreamResponse { range_response: Some(chunk) }, (door, rest))))
    });
    chunks.boxed()
}

fn to_read_options(serializable: bool) -> ReadOptions {
    let consistency = if serializable { Consistency::Stale { max_staleness: None } } else { Consistency::Linearizable };
    ReadOptions { consistency, min_revision: None }
}

fn unexpected_reply_error() -> Status {
    Status::internal("etcdserver: internal error: unexpected response to a write")
}

impl GrpcHandler {
    pub(super) async fn serve_range(&self, request: Request<pb::RangeRequest>) -> Result<ChunkedResponse, Status> {
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        let read = to_read_options(request.serializable);
        let op = convert::parse_range_request(request)?;
        if op.range.single_key().is_none() && !op.count_only && is_ascending_by_key(&op) {
            return Box::pin(self.read_range_by_pages(context, read, op)).await;
        }
        self.read_range_at_once(&context, read, op).await
    }

    pub(super) async fn serve_put(&self, request: Request<pb::PutRequest>) -> Result<ChunkedResponse, Status> {
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        let admission = self.reserve_byte_budget(self.check_request_size(&request)?)?;
        let (header, result) = self.run_write_op(&context, convert::parse_put_request(request)?).await?;
        let OpReply::Put { prev, .. } = result else { return Err(unexpected_reply_error()) };
        let reply = pb::PutResponse { header: Some(header), prev_kv: prev.map(convert::key_value_into_proto) };
        Ok(ChunkedResponse::from_message(reply)?.with_write_admission(admission))
    }

    pub(super) async fn serve_txn(&self, request: Request<pb::TxnRequest>) -> Result<ChunkedResponse, Status> {
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        let admission = self.reserve_byte_budget(self.check_request_size(&request)?)?;
        let txn = convert::parse_txn_request(request, self.service().settings().txn_ops_max())?;
        let answer = self
            .service()
            .kv()
            .run_txn(&context, txn, None)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        let Reply::Txn(reply) = answer.body else { return Err(unexpected_reply_error()) };
        let has_written = convert::has_txn_written(&reply);
        let reply =
            ChunkedResponse::from_message(convert::build_txn_response(header_to_proto(&answer.header), reply)?)?;
        if has_written {
            return Ok(reply.with_write_admission(admission));
        }
        drop(admission);
        self.build_read_response(reply)
    }

    /// Returns the size of a write request, or an error if it exceeds the limit.
    fn check_request_size(&self, request: &impl Message) -> Result<usize, Status> {
        let bytes = request.encoded_len();
        if bytes > self.state.options.request_bytes_max { Err(etcd_error_to_status(TOO_LARGE)) } else { Ok(bytes) }
    }

    /// Builds the response to a read, which is refused if the byte budget is exhausted.
    fn build_read_response(&self, reply: ChunkedResponse) -> Result<ChunkedResponse, Status> {
        let admission = self.reserve_response_budget(reply.budget_bytes())?;
        Ok(reply.with_admission(admission))
    }

    async fn read_range_at_once(
        &self,
        context: &Context,
        read: ReadOptions,
        op: RangeOp,
    ) -> Result<ChunkedResponse, Status> {
        let answer = self
            .service()
            .kv()
            .range(context, read, op)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        self.build_read_response(ChunkedResponse::from_message(convert::build_range_response(
            Some(header_to_proto(&answer.header)),
            answer.body,
        ))?)
    }

    /// Like `read_range_at_once`, but reads page by page at one revision and yields in between. Reserves budget as the
    /// response grows.
    async fn read_range_by_pages(
        &self,
        context: Context,
        read: ReadOptions,
        op: RangeOp,
    ) -> Result<ChunkedResponse, Status> {
        let mut rest = RangePager::new(context, read, op.clone(), PAGE_KEYS);
        let mut reply = rest.next_page(self).await?.unwrap_or_default();
        if rest.ended {
            return self.build_read_response(ChunkedResponse::from_message(reply)?);
        }
        let mut kvs = mem::take(&mut reply.kvs);
        let (memory, mut bytes) = (self.service().memory(), chunked_response::estimate_memory_bytes(&kvs));
        let (mut admission, largest_bytes) = (self.reserve_response_budget(bytes)?, memory.find_largest_bytes());
        while !rest.ended {
            tokio::task::yield_now().await;
            reply = match rest.next_page(self).await {
                Ok(page) => page.unwrap_or_default(),
                // The first page's revision may have been compacted since, so read the newest state in one go.
                Err(_) if op.revision == 0 => {
                    drop((admission, kvs));
                    return self.read_range_at_once(&rest.context, read, op).await;
                }
                Err(status) => return Err(status),
            };
            let more = chunked_response::estimate_memory_bytes(&reply.kvs);
            bytes += more;
            let fits = memory.ensure_fits(bytes as u64, largest_bytes).map_err(Failure::from);
            fits.and_then(|()| self.service().admission().extend(&mut admission, more))
                .map_err(|failure| self.audit_failure_to_status(&failure))?;
            kvs.append(&mut reply.kvs);
        }
        Ok(ChunkedResponse::from_message(pb::RangeResponse { kvs, ..reply })?.with_admission(admission))
    }

    async fn run_write_op(&self, context: &Context, op: Op) -> Result<(pb::ResponseHeader, OpReply), Status> {
        let answer = self
            .service()
            .kv()
            .run_single_op(context, op, None)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        let Answer { header: at, body: Reply::Txn(TxnReply { mut results, .. }), .. } = answer else {
            return Err(unexpected_reply_error());
        };
        Ok((header_to_proto(&at), results.pop().ok_or_else(unexpected_reply_error)?))
    }
}

fn is_ascending_by_key(op: &RangeOp) -> bool {
    op.sort == RangeSort::Key && op.order == SortOrder::Ascending
}

/// The unread part of a range that is read in key order.
struct RangePager {
    context: Context,
    read: ReadOptions,
    op: RangeOp,
    /// The first page's header and count, which the last page reports, and how many more keys the limit allows.
    first_page_summary: Option<(pb::ResponseHeader, u64, u64)>,
    /// The number of keys to read in the next page.
    next_page_keys: u64,
    ended: bool,
}

impl RangePager {
    fn new(context: Context, read: ReadOptions, op: RangeOp, keys: u64) -> Self {
        Self { context, read, op, first_page_summary: None, next_page_keys: keys, ended: false }
    }

    /// Reads the next page. Only the last page has the header, the count and `more`.
    async fn next_page(&mut self, door: &GrpcHandler) -> Result<Option<pb::RangeResponse>, Status> {
        if self.ended {
            return Ok(None);
        }
        let left = match self.first_page_summary {
            Some((_, _, left)) => left,
            None if self.op.limit == 0 => u64::MAX,
            None => self.op.limit,
        };
        let page = RangeOp { limit: self.next_page_keys.min(left), bytes_max: PAGE_BYTES, ..self.op.clone() };
        let answer = door.service().kv().range(&self.context, self.read, page).await;
        let answer = answer.map_err(|failure| door.audit_failure_to_status(&failure))?;
        let page = answer.body;
        self.next_page_keys = self.next_page_keys.saturating_mul(4).min(PAGE_KEYS);
        let sent = u64::try_from(page.kvs.len()).unwrap_or(u64::MAX);
        let (at, count, _) =
            *self.first_page_summary.get_or_insert_with(|| (header_to_proto(&answer.header), page.count, left));
        let left = left.saturating_sub(sent);
        self.first_page_summary = Some((at, count, left));
        let last_key = page.kvs.last().map(|kv| kv.key.clone());
        let (more, kvs) = (page.more, page.kvs.into_iter().map(convert::key_value_into_proto).collect());
        match last_key {
            Some(last_key) if more && left > 0 => {
                self.advance_past_key(&last_key, at.revision);
                Ok(Some(pb::RangeResponse { kvs, ..pb::RangeResponse::default() }))
            }
            _ => {
                self.ended = true;
                Ok(Some(pb::RangeResponse { header: Some(at), kvs, more, count: convert::saturate_to_i64(count) }))
            }
        }
    }

    /// Moves the start past `last_key`, and pins the read to the first page's revision.
    fn advance_past_key(&mut self, last_key: &Bytes, newest: Revision) {
        let mut start = last_key.to_vec();
        start.push(0);
        self.op.range.start = start.into();
        if self.op.revision == 0 {
            self.op.revision = newest;
        }
        self.read = to_read_options(true);
    }
}
