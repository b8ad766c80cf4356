//! etcd's `KV`: ranges, writes, transactions and compaction.

mod range_pages;
mod txn_size;

use super::chunked_response::ChunkedResponse;
use super::codec::{FromMessage, Undecoded};
use super::concurrency::find_joined_queues;
use super::convert::{self, header_to_proto};
use super::errors::{INVALID_SORT, TOO_LARGE, etcd_error_to_status, failure_to_status};
use super::pb::etcdserverpb as pb;
use super::{GrpcHandler, ResponseStream};
use futures_util::{StreamExt, TryStreamExt};
use prost::Message;
use range_pages::{RangePager, to_read_options};
use tenure_model::log::{Op, OpReply, Reply, ReplyEncoding, Txn, TxnReply};
use tenure_model::{RangeOp, RangeSort};
use tenure_service::{Answer, CompactTarget, Context, Priority, ReadOptions};
use tonic::{Request, Status};
use txn_size::estimate_txn_bytes;

/// The number of keys in a stream's first chunk. Each later chunk has four times as many, up to a page.
const CHUNK_KEYS_FIRST: u64 = 10;

impl GrpcHandler {
    pub(super) async fn range(&self, request: Request<pb::RangeRequest>) -> Result<ChunkedResponse, Status> {
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        let read = to_read_options(request.serializable);
        let op = convert::parse_range_request(request)?;
        if op.range.single_key().is_none() && !op.count_only && op.sort == RangeSort::Key {
            return Box::pin(self.read_range_by_pages(context, read, op)).await;
        }
        self.read_range_at_once(&context, read, op).await
    }

    pub(super) async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<ResponseStream<pb::RangeStreamResponse>, Status> {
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
        Ok(stream_range_pages(self.clone(), rest))
    }

    pub(super) async fn put(&self, request: Request<pb::PutRequest>) -> Result<ChunkedResponse, Status> {
        let context = self.key_write_context(&request)?;
        let request = request.into_inner();
        let admission = self.reserve_byte_budget(self.check_request_size(&request)?)?;
        let (header, result) = self.run_write_op(&context, convert::parse_put_request(request)?).await?;
        let OpReply::Put { prev, .. } = result else { return Err(unexpected_reply_error()) };
        let reply = pb::PutResponse { header: Some(header), prev_kv: prev.map(convert::key_value_into_proto) };
        Ok(ChunkedResponse::from_message(reply)?.with_write_admission(admission))
    }

    pub(super) async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<ChunkedResponse, Status> {
        let context = self.key_write_context(&request)?;
        let request = request.into_inner();
        let admission = self.reserve_byte_budget(self.check_request_size(&request)?)?;
        let (header, result) = self.run_write_op(&context, convert::parse_delete_request(request)?).await?;
        let OpReply::Delete { deleted, prev } = result else { return Err(unexpected_reply_error()) };
        Ok(ChunkedResponse::from_message(convert::build_delete_response(Some(header), deleted, prev))?
            .with_write_admission(admission))
    }

    pub(super) async fn txn(&self, request: Request<Undecoded>) -> Result<ChunkedResponse, Status> {
        let tree = self.service().memory().admit_tree(estimate_txn_bytes(&request.get_ref().0));
        let _tree_memory = tree.map_err(|failure| failure_to_status(&failure))?;
        let (metadata, extensions, Undecoded(message)) = request.into_parts();
        let request = Request::from_parts(metadata, extensions, pb::TxnRequest::from_message(message)?);
        let context = self.key_write_context(&request)?;
        let request = request.into_inner();
        let admission = self.reserve_byte_budget(self.check_request_size(&request)?)?;
        let txn = convert::parse_txn_request(request, self.service().settings().txn_ops_max())?;
        for name in find_joined_queues(&txn) {
            let prepared = Box::pin(self.service().queue().prepare_to_join(&context, name, &txn)).await;
            prepared.map_err(|failure| self.audit_failure_to_status(&failure))?;
        }
        let answer = self
            .service()
            .kv()
            .run_txn_for(ReplyEncoding::Streamed, &context, txn, None)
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
        // The transaction has already passed at the priority that suits it.
        self.build_read_response(reply, Priority::Write)
    }

    pub(super) async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<pb::CompactionResponse, Status> {
        let context = self.unary_context(&request)?;
        // Older revisions become unreadable at once. Space is always reclaimed in the background.
        let target = CompactTarget::Revision(request.into_inner().revision);
        let answer = self
            .service()
            .past()
            .compact(&context, target)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::CompactionResponse { header: Some(header_to_proto(&answer.header)) })
    }
}

fn stream_range_pages(door: GrpcHandler, rest: RangePager) -> ResponseStream<pb::RangeStreamResponse> {
    rest.into_stream(door).map_ok(|page| pb::RangeStreamResponse { range_response: Some(page) }).boxed()
}

fn unexpected_reply_error() -> Status {
    Status::internal("etcdserver: internal error: unexpected response to a write")
}

impl GrpcHandler {
    /// Returns the size of a write request, or an error if it exceeds the limit.
    fn check_request_size(&self, request: &impl Message) -> Result<usize, Status> {
        let bytes = request.encoded_len();
        if bytes > self.state.options.request_bytes_max { Err(etcd_error_to_status(TOO_LARGE)) } else { Ok(bytes) }
    }

    /// Builds the response to a read, which is refused if the byte budget is exhausted.
    fn build_read_response(&self, reply: ChunkedResponse, priority: Priority) -> Result<ChunkedResponse, Status> {
        let admission = self.reserve_response_budget(reply.budget_bytes(), priority)?;
        Ok(reply.with_admission(admission))
    }

    async fn read_range_at_once(
        &self,
        context: &Context,
        read: ReadOptions,
        op: RangeOp,
    ) -> Result<ChunkedResponse, Status> {
        let priority = if op.range.single_key().is_some() { Priority::Ordinary } else { Priority::Bulk };
        let answer = self
            .service()
            .kv()
            .range(context, read, op)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        let response = convert::build_range_response(Some(header_to_proto(&answer.header)), answer.body);
        self.build_read_response(ChunkedResponse::from_message(response)?, priority)
    }

    async fn run_write_op(&self, context: &Context, op: Op) -> Result<(pb::ResponseHeader, OpReply), Status> {
        let answer = self
            .service()
            .kv()
            .run_txn_for(ReplyEncoding::Streamed, context, Txn { success: vec![op], ..Txn::default() }, None)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        let Answer { header: at, body: Reply::Txn(TxnReply { mut results, .. }), .. } = answer else {
            return Err(unexpected_reply_error());
        };
        Ok((header_to_proto(&at), results.pop().ok_or_else(unexpected_reply_error)?))
    }
}
