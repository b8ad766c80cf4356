//! Reads a range in key order, page by page at one revision, and streams it if it is too large to keep in memory.
//!
//! A gRPC message begins with its length, so a streamed range is read twice. The first pass measures it, audits it, and
//! finds any error while that can still be reported properly. No view is held in between, so a slow client keeps no
//! history from being compacted.
//!
//! If the revision is compacted or the namespace moves during the second pass, the response breaks off, and the caller
//! has to read again.

use crate::etcd::chunked_response::{ChunkedResponse, estimate_memory_bytes};
use crate::etcd::convert::{self, header_to_proto};
use crate::etcd::errors::COMPACTED;
use crate::etcd::pb::etcdserverpb as pb;
use crate::etcd::{GrpcHandler, unavailable_status};
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use prost::Message;
use std::mem;
use tenure_model::{RangeOp, Revision, SortOrder};
use tenure_service::{Consistency, Context, Priority, ReadOptions};
use tonic::Status;

/// How many keys and bytes of a range are read before yielding to other tasks.
const PAGE_KEYS: u64 = 1000;
const PAGE_BYTES: u64 = 3 << 19;
/// A range is kept in memory up to the size that one request may take, divided by this.
const KEPT_DIVISOR: u64 = 4;

pub(super) fn to_read_options(serializable: bool) -> ReadOptions {
    let consistency = if serializable { Consistency::Stale { max_staleness: None } } else { Consistency::Linearizable };
    ReadOptions { consistency, min_revision: None }
}

impl GrpcHandler {
    /// Like `read_range_at_once`, but yields between the pages, and reserves budget as the response grows.
    pub(super) async fn read_range_by_pages(
        &self,
        context: Context,
        read: ReadOptions,
        op: RangeOp,
    ) -> Result<ChunkedResponse, Status> {
        let mut pager = RangePager::new(context, read, op.clone(), PAGE_KEYS);
        let mut page = pager.next_page(self).await?.unwrap_or_default();
        if pager.ended {
            return self.build_read_response(ChunkedResponse::from_message(page)?, Priority::Bulk);
        }

        let kept_bytes_max = self.service().memory().find_largest_bytes() / KEPT_DIVISOR;
        let (mut encoded_bytes, mut memory_bytes) = (page.encoded_len(), estimate_memory_bytes(&page.kvs));
        let mut largest_page_bytes = memory_bytes;
        let mut kept = Some((mem::take(&mut page.kvs), self.reserve_response_budget(memory_bytes, Priority::Bulk)?));
        while !pager.ended {
            tokio::task::yield_now().await;
            page = match pager.next_page(self).await {
                Ok(page) => page.unwrap_or_default(),
                // The first page's revision may have been compacted since, so read the newest state in one go.
                Err(_) if op.revision == 0 && kept.is_some() => {
                    drop(kept);
                    return self.read_range_at_once(&pager.context, read, op).await;
                }
                Err(status) if op.revision == 0 && status.code() == COMPACTED.0 => {
                    return Err(unavailable_status("the store was compacted while the range was read, try again"));
                }
                Err(status) => return Err(status),
            };
            encoded_bytes += page.encoded_len();
            let (page_bytes, kvs) = (estimate_memory_bytes(&page.kvs), mem::take(&mut page.kvs));
            (memory_bytes, largest_page_bytes) = (memory_bytes + page_bytes, largest_page_bytes.max(page_bytes));
            if let Some((kept, admission)) = &mut kept
                && memory_bytes as u64 <= kept_bytes_max
                && self.service().admission().try_extend(admission, page_bytes)
            {
                kept.extend(kvs);
            } else {
                kept = None;
            }
        }
        if let Some((kvs, admission)) = kept {
            return Ok(ChunkedResponse::from_message(pb::RangeResponse { kvs, ..page })?.with_admission(admission));
        }

        // The end of one page may still wait in the connection while the next is read.
        let admission = self.reserve_response_budget(2 * largest_page_bytes, Priority::Bulk)?;
        let (context, op) = (Context { trail: None, ..pager.context }, RangeOp { revision: pager.op.revision, ..op });
        let pages = RangePager::new(context, to_read_options(true), op, PAGE_KEYS).into_stream(self.clone());
        Ok(ChunkedResponse::from_pages(encoded_bytes, page.header, pages.boxed())?.with_admission(admission))
    }
}

/// The unread part of a range that is read in key order.
pub(super) struct RangePager {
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
    pub(super) fn new(context: Context, read: ReadOptions, op: RangeOp, keys: u64) -> Self {
        Self { context, read, op, first_page_summary: None, next_page_keys: keys, ended: false }
    }

    pub(super) fn into_stream(self, handler: GrpcHandler) -> impl Stream<Item = Result<pb::RangeResponse, Status>> {
        stream::try_unfold((self, handler), async |(mut pager, handler)| {
            Ok(pager.next_page(&handler).await?.map(|page| (page, (pager, handler))))
        })
    }

    /// Reads the next page. Only the last page has the header, the count and `more`.
    async fn next_page(&mut self, handler: &GrpcHandler) -> Result<Option<pb::RangeResponse>, Status> {
        if self.ended {
            return Ok(None);
        }
        let left = match self.first_page_summary {
            Some((_, _, left)) => left,
            None if self.op.limit == 0 => u64::MAX,
            None => self.op.limit,
        };
        let page = RangeOp { limit: self.next_page_keys.min(left), bytes_max: PAGE_BYTES, ..self.op.clone() };
        let answer = handler.service().kv().range(&self.context, self.read, page).await;
        let answer = answer.map_err(|failure| handler.audit_failure_to_status(&failure))?;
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

    /// Narrows the range to the keys that follow `last_key`, and pins the read to the first page's revision.
    fn advance_past_key(&mut self, last_key: &Bytes, newest: Revision) {
        match self.op.order {
            SortOrder::Ascending => self.op.range.start = [last_key, &[0][..]].concat().into(),
            SortOrder::Descending => self.op.range.end = Some(last_key.clone()),
        }
        if self.op.revision == 0 {
            self.op.revision = newest;
        }
        self.read = to_read_options(true);
    }
}
