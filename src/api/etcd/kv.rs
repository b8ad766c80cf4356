//! etcd's `KV`: ranges, writes, transactions and compaction.

use super::convert::{self, header};
use super::errors::{INVALID_SORT, TOO_LARGE, known};
use super::pb::etcdserverpb as pb;
use super::pb::etcdserverpb::kv_server::Kv;
use super::pieces::{self, Pieces};
use super::{Answers, Door};
use crate::model::limits::TXN_OPS_MAX;
use crate::model::{Op, OpReply, RangeOp, RangeSort, Reply, Revision, SortOrder, TxnReply};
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
impl Kv for Door {
    type RangeStreamStream = Answers<pb::RangeStreamResponse>;

    async fn range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>, Status> {
        let context = self.context(&request)?;
        let request = request.into_inner();
        let read = consistency(request.serializable);
        let op = convert::range(request)?;
        if op.range.single_key().is_none() && !op.count_only && is_by_key(&op) {
            return self.range_by_pages(context, read, op).await;
        }
        self.range_at_once(&context, read, op).await
    }

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Answers<pb::RangeStreamResponse>>, Status> {
        use pb::range_request::{SortOrder as Order, SortTarget as Target};
        let context = self.context(&request)?;
        let mut request = request.into_inner();
        let order = Order::try_from(request.sort_order).map_err(|_| known(INVALID_SORT))?;
        let target = Target::try_from(request.sort_target).map_err(|_| known(INVALID_SORT))?;
        if order != Order::None && (order, target) != (Order::Ascend, Target::Key) {
            return Err(Status::unimplemented("RangeStream does not support custom sort orders"));
        }
        // The sort target has no effect without an order.
        (request.sort_order, request.sort_target) = (0, 0);
        let filters = [request.min_mod_revision, request.max_mod_revision];
        if filters.into_iter().chain([request.min_create_revision, request.max_create_revision]).any(|at| at != 0) {
            return Err(Status::unimplemented("RangeStream does not support revision filters"));
        }
        let read = consistency(request.serializable);
        let rest = Rest::of(context, read, convert::range(request)?, CHUNK_KEYS_FIRST);
        Ok(Response::new(chunks(self.clone(), rest)))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        let context = self.context(&request)?;
        let request = request.into_inner();
        let admission = self.admit(self.within_limit(&request)?)?;
        let (header, result) = self.write(&context, convert::put(request)?).await?;
        let OpReply::Put { prev, .. } = result else { return Err(odd()) };
        let reply = pb::PutResponse { header: Some(header), prev_kv: prev.map(convert::key_value) };
        Ok(Pieces::of(reply)?.owed(admission))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let context = self.context(&request)?;
        let request = request.into_inner();
        let admission = self.admit(self.within_limit(&request)?)?;
        let (header, result) = self.write(&context, convert::delete(request)?).await?;
        let OpReply::Delete { deleted, prev } = result else { return Err(odd()) };
        Ok(Pieces::of(convert::delete_reply(Some(header), deleted, prev))?.owed(admission))
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Result<Response<pb::TxnResponse>, Status> {
        let context = self.context(&request)?;
        let request = request.into_inner();
        let admission = self.admit(self.within_limit(&request)?)?;
        let txn = convert::txn(request, TXN_OPS_MAX)?;
        let answer = self.service().kv().txn(&context, txn, None).await.map_err(|failure| self.failed(&failure))?;
        let Reply::Txn(reply) = answer.body else { return Err(odd()) };
        let has_written = convert::writes(&reply);
        let reply = Pieces::of(convert::txn_reply(header(&answer.header), reply)?)?;
        if has_written {
            return Ok(reply.owed(admission));
        }
        drop(admission);
        self.answer(reply)
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let context = self.context(&request)?;
        // Older revisions become unreadable at once. Space is always reclaimed in the background.
        let target = CompactTarget::Revision(request.into_inner().revision);
        let answer = self.service().past().compact(&context, target).await.map_err(|failure| self.failed(&failure))?;
        Ok(Response::new(pb::CompactionResponse { header: Some(header(&answer.header)) }))
    }
}

fn chunks(door: Door, rest: Rest) -> Answers<pb::RangeStreamResponse> {
    let chunks = stream::try_unfold((door, rest), async |(door, mut rest)| {
        let chunk = rest.next(&door).await?;
        Ok(chunk.map(|chunk| (pb::RangeStreamResponse { range_response: Some(chunk) }, (door, rest))))
    });
    chunks.boxed()
}

fn consistency(serializable: bool) -> ReadOptions {
    let consistency = if serializable { Consistency::Stale { max_staleness: None } } else { Consistency::Linearizable };
    ReadOptions { consistency, min_revision: None }
}

fn odd() -> Status {
    Status::internal("etcdserver: a write was answered with something else")
}

impl Door {
    /// Returns the size of a write request, or an error if it exceeds the limit.
    fn within_limit(&self, request: &impl Message) -> Result<usize, Status> {
        let bytes = request.encoded_len();
        if bytes > self.state.options.request_bytes_max { Err(known(TOO_LARGE)) } else { Ok(bytes) }
    }

    /// Builds the response to a read, which is refused if the byte budget is exhausted.
    fn answer<T: Default>(&self, reply: Pieces) -> Result<Response<T>, Status> {
        let admission = self.admit(reply.bytes())?;
        Ok(reply.answer(admission))
    }

    async fn range_at_once(
        &self,
        context: &Context,
        read: ReadOptions,
        op: RangeOp,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let answer = self.service().kv().range(context, read, op).await.map_err(|failure| self.failed(&failure))?;
        self.answer(Pieces::of(convert::range_reply(Some(header(&answer.header)), answer.body))?)
    }

    /// Like `range_at_once`, but reads page by page at one revision and yields in between. Reserves budget as the
    /// response grows.
    async fn range_by_pages(
        &self,
        context: Context,
        read: ReadOptions,
        op: RangeOp,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let mut rest = Rest::of(context, read, op.clone(), PAGE_KEYS);
        let mut reply = rest.next(self).await?.unwrap_or_default();
        if rest.ended {
            return self.answer(Pieces::of(reply)?);
        }
        let mut kvs = mem::take(&mut reply.kvs);
        let mut admission = self.admit(pieces::weight(&kvs))?;
        while !rest.ended {
            tokio::task::yield_now().await;
            reply = match rest.next(self).await {
                Ok(page) => page.unwrap_or_default(),
                // The first page's revision may have been compacted since, so read the newest state in one go.
                Err(_) if op.revision == 0 => {
                    drop((admission, kvs));
                    return self.range_at_once(&rest.context, read, op).await;
                }
                Err(status) => return Err(status),
            };
            let more = self.service().admission().extend(&mut admission, pieces::weight(&reply.kvs));
            more.map_err(|failure| self.failed(&failure))?;
            kvs.append(&mut reply.kvs);
        }
        Ok(Pieces::of(pb::RangeResponse { kvs, ..reply })?.answer(admission))
    }

    async fn write(&self, context: &Context, op: Op) -> Result<(pb::ResponseHeader, OpReply), Status> {
        let answer = self.service().kv().run_op(context, op, None).await.map_err(|failure| self.failed(&failure))?;
        let Answer { header: at, body: Reply::Txn(TxnReply { mut results, .. }), .. } = answer else {
            return Err(odd());
        };
        Ok((header(&at), results.pop().ok_or_else(odd)?))
    }
}

fn is_by_key(op: &RangeOp) -> bool {
    op.sort == RangeSort::Key && op.order == SortOrder::Ascending
}

/// The unread part of a range that is read in key order.
struct Rest {
    context: Context,
    read: ReadOptions,
    op: RangeOp,
    /// The first page's header and count, which the last page reports, and how many more keys the limit allows.
    told: Option<(pb::ResponseHeader, u64, u64)>,
    /// The number of keys to read in the next page.
    keys: u64,
    ended: bool,
}

impl Rest {
    fn of(context: Context, read: ReadOptions, op: RangeOp, keys: u64) -> Self {
        Self { context, read, op, told: None, keys, ended: false }
    }

    /// Reads the next page. Only the last page has the header, the count and `more`.
    async fn next(&mut self, door: &Door) -> Result<Option<pb::RangeResponse>, Status> {
        if self.ended {
            return Ok(None);
        }
        let left = match self.told {
            Some((_, _, left)) => left,
            None if self.op.limit == 0 => u64::MAX,
            None => self.op.limit,
        };
        let page = RangeOp { limit: self.keys.min(left), bytes_max: PAGE_BYTES, ..self.op.clone() };
        let answer = door.service().kv().range(&self.context, self.read, page).await;
        let answer = answer.map_err(|failure| door.failed(&failure))?;
        let page = answer.body;
        self.keys = self.keys.saturating_mul(4).min(PAGE_KEYS);
        let sent = u64::try_from(page.kvs.len()).unwrap_or(u64::MAX);
        let (at, count, _) = *self.told.get_or_insert_with(|| (header(&answer.header), page.count, left));
        let left = left.saturating_sub(sent);
        self.told = Some((at, count, left));
        let last_key = page.kvs.last().map(|kv| kv.key.clone());
        let (more, kvs) = (page.more, page.kvs.into_iter().map(convert::key_value).collect());
        match last_key {
            Some(last_key) if more && left > 0 => {
                self.go_on(&last_key, at.revision);
                Ok(Some(pb::RangeResponse { kvs, ..pb::RangeResponse::default() }))
            }
            _ => {
                self.ended = true;
                Ok(Some(pb::RangeResponse { header: Some(at), kvs, more, count: convert::int(count) }))
            }
        }
    }

    /// Moves the start past `last_key`, and pins the read to the first page's revision.
    fn go_on(&mut self, last_key: &Bytes, newest: Revision) {
        let mut start = last_key.to_vec();
        start.push(0);
        self.op.range.start = start.into();
        if self.op.revision == 0 {
            self.op.revision = newest;
        }
        self.read = consistency(true);
    }
}
