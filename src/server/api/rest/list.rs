//! Operations on key ranges at `/v1/kv`: paged JSON listings, streamed NDJSON listings and range deletes.

use super::codec::cursor::{Cursor, FilterHash, hash_filter_parts};
use super::codec::dry_run::write_keys_and_watchers;
use super::codec::idempotency;
use super::codec::query::{AllowedParams, Query, parse_namespace_param};
use super::codec::response;
use super::codec::secrets::SecretPolicy;
use super::codec::streaming::{NDJSON, reply_with_stream};
use super::kv::unexpected_reply_error;
use crate::body::Body;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, Reply as Answered, parse_read_options};
use crate::errors::problem::{Problem, ProblemContext};
use crate::errors::status::Code;
use crate::json::Writer;
use bytes::Bytes;
use futures_util::Stream;
use hyper::StatusCode;
use hyper::header::{HeaderName, HeaderValue, LINK};
use std::io;
use std::sync::Arc;
use tenure_model::limits::{DRY_RUN_KEYS_MAX, LIST_PAGE_BYTES_MAX, LIST_PAGE_DEFAULT, LIST_PAGE_MAX};
use tenure_model::log::{Op, OpReply, Reply, TxnReply};
use tenure_model::{
    Caller, Delimiter, Failure, KeyPattern, KeyRange, KeyValue, ListOp, ListPage, RangeSort, Revision, SortOrder, Why,
};
use tenure_service::{Admission, Context, DryRunEffects, DryRunKey, KeyChange, Point, ReadOptions, Service};

const TENURE_COUNT: HeaderName = HeaderName::from_static("tenure-count");
/// Entries per page of a stream: large enough to be efficient, small enough to be served quickly.
const STREAM_PAGE_ENTRIES: u64 = 1000;
/// The minimum share of the byte budget for a stream of several pages, however small its first page is.
const STREAM_BYTES_MIN: usize = 256 << 10;

const GET: AllowedParams = AllowedParams {
    allowed: &[
        &["prefix", "start", "end", "limit", "cursor", "keys_only", "count_only", "count", "delimiter"],
        &["revision", "at", "modified_after", "order", "sort", "match"],
        READ,
        NAMESPACE,
        ALWAYS,
    ],
};
const DELETE: AllowedParams =
    AllowedParams { allowed: &[&["prefix", "start", "end", "all", "dry_run", "prev"], NAMESPACE, ALWAYS] };

/// Reads `start` and `end`, which must be given together.
pub(super) fn parse_start_and_end(query: &Query) -> Result<Option<KeyRange>, Problem> {
    match (query.get_bytes("start"), query.get_bytes("end")) {
        (None, None) => Ok(None),
        (Some(start), Some(end)) if !end.is_empty() => {
            Ok(Some(KeyRange { start: Bytes::copy_from_slice(start), end: Some(Bytes::copy_from_slice(end)) }))
        }
        (Some(_), Some(_)) => Err(Problem::invalid_parameter("end", "`end` is empty: use `prefix` for an open range")),
        (Some(_), None) => Err(Problem::invalid_parameter("end", "`start` needs `end`")),
        (None, Some(_)) => Err(Problem::invalid_parameter("start", "`end` needs `start`")),
    }
}

pub(super) fn parse_key_range(query: &Query) -> Result<KeyRange, Problem> {
    match (query.get_bytes("prefix"), parse_start_and_end(query)?) {
        (Some(_), Some(_)) => Err(Problem::invalid_parameter("prefix", "give either `prefix`, or `start` and `end`")),
        (None, Some(range)) => Ok(range),
        (prefix, None) => Ok(KeyRange::prefix(prefix.unwrap_or_default().to_vec())),
    }
}

/// A parsed listing request, with the hash that ties cursors to it.
struct ListRequest {
    op: ListOp,
    pattern: Option<KeyPattern>,
    filter: FilterHash,
    limit: Option<u64>,
    ndjson: bool,
}

impl ListRequest {
    fn from_query(query: &Query, ndjson: bool) -> Result<Self, Problem> {
        let range = parse_key_range(query)?;
        let sort = query
            .get_choice(
                "sort",
                &[
                    ("key", RangeSort::Key),
                    ("create", RangeSort::Create),
                    ("mod", RangeSort::Mod),
                    ("version", RangeSort::Version),
                ],
            )?
            .unwrap_or_default();
        let order = query.get_choice("order", &[("asc", SortOrder::Ascending), ("desc", SortOrder::Descending)])?;
        let prefix_len = query.get_bytes("prefix").map_or(0, <[u8]>::len);
        let delimiter = match query.get_bytes("delimiter") {
            Some([]) => return Err(Problem::invalid_parameter("delimiter", "`delimiter` is empty")),
            delimiter => delimiter.map(|bytes| Delimiter { bytes: Bytes::copy_from_slice(bytes), prefix_len }),
        };
        let limit = query.get_positive_int("limit")?;
        let op = ListOp {
            range,
            resume: None,
            revision: as_explicit_revision(query.get_read_revision_or_time()?).unwrap_or(0),
            limit: limit.unwrap_or(LIST_PAGE_DEFAULT).min(LIST_PAGE_MAX),
            bytes_max: LIST_PAGE_BYTES_MAX,
            keys_only: query.get_flag("keys_only")?,
            count: query.get_flag("count")?,
            count_only: query.get_flag("count_only")?,
            delimiter,
            modified_after: as_explicit_revision(query.get_revision_or_time("modified_after")?),
            order: order.unwrap_or_default(),
            sort,
        };
        let pattern = query.get_bytes("match").map(KeyPattern::parse).transpose();
        let pattern = pattern.map_err(|why| Problem::invalid_parameter("match", format!("`match`: {why}")))?;
        let mut listing = Self { filter: hash_query_params(query), op, pattern, limit, ndjson };
        listing.validate_parameters(query)?;
        listing.apply_cursor(query)?;
        Ok(listing)
    }

    /// Resolves times in the query to revisions. Later pages keep the first page's revision.
    async fn resolve_times_to_revisions(
        &mut self,
        call: &Call,
        query: &Query,
        context: &Context,
        read: ReadOptions,
    ) -> Result<(), Problem> {
        if self.op.revision == 0 {
            self.op.revision = call.resolve_revision(context, read, query.get_read_revision_or_time()?).await?;
        }
        if let (None, Some(point)) = (self.op.modified_after, query.get_revision_or_time("modified_after")?) {
            self.op.modified_after = Some(call.resolve_revision(context, read, Some(point)).await?);
        }
        Ok(())
    }

    fn validate_parameters(&self, query: &Query) -> Result<(), Problem> {
        let refuse = |name: &str, why: &str| Err(Problem::invalid_parameter(name, format!("`{name}` {why}")));
        let sorted = self.op.sort != RangeSort::Key;
        if sorted && query.contains("cursor") {
            return refuse("cursor", "cannot be used with `sort`: only listings in key order are paginated");
        }
        if sorted && self.op.delimiter.is_some() {
            return refuse("delimiter", "cannot be used with `sort`");
        }
        if self.pattern.is_some() {
            // Each of these would have to examine the whole range in one request.
            let unbounded = [("sort", sorted), ("count", self.op.count), ("count_only", self.op.count_only)];
            if let Some((name, _)) = unbounded.into_iter().find(|(_, is_given)| *is_given) {
                return refuse(name, "cannot be used with `match`, which searches a page at a time in key order");
            }
            if self.ndjson {
                return refuse("match", "cannot be used with NDJSON: request JSON and follow `next`");
            }
        }
        if self.ndjson && (sorted || self.op.delimiter.is_some() || self.op.count || self.op.count_only) {
            let name = ["sort", "delimiter", "count_only", "count"].into_iter().find(|name| query.contains(name));
            return refuse(
                name.unwrap_or("sort"),
                "cannot be used with NDJSON, which returns one entry per line in key order",
            );
        }
        Ok(())
    }

    fn apply_cursor(&mut self, query: &Query) -> Result<(), Problem> {
        let Some(text) = query.get_string("cursor")? else { return Ok(()) };
        let cursor = Cursor::decode(text, self.filter)?;
        if self.op.revision != 0 && self.op.revision != cursor.revision {
            return Err(Problem::new(Code::BadCursor, "the cursor belongs to another `revision`"));
        }
        self.op.revision = cursor.revision;
        self.op.resume = Some(cursor.resume);
        Ok(())
    }

    fn next_cursor(&self, page: &ListPage) -> Option<String> {
        if self.op.sort != RangeSort::Key {
            return None;
        }
        let resume = page.next.clone()?;
        Some(Cursor { revision: page.revision, filter: self.filter, resume }.encode())
    }
}

fn as_explicit_revision(point: Option<Point>) -> Option<Revision> {
    if let Some(Point::Revision(revision)) = point { Some(revision) } else { None }
}

/// Hashes the parameters that must not change between pages. The page size may change.
fn hash_query_params(query: &Query) -> FilterHash {
    let kept = ["prefix", "start", "end", "delimiter", "modified_after", "order"];
    // `match` counts only if it is given, so that other cursors stay valid on members that do not know it.
    let parts = kept.into_iter().chain(query.contains("match").then_some("match")).flat_map(|name| {
        let value = query.get_bytes(name);
        // Distinguish an absent parameter from an empty one.
        [if value.is_some() { name.as_bytes() } else { b"" }, value.unwrap_or_default()]
    });
    hash_filter_parts(parts)
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET)?;
    let ndjson = call.negotiate_media_type(&["application/json", NDJSON])? == NDJSON;
    let mut listing = ListRequest::from_query(&query, ndjson)?;
    let context = call.build_context(&query)?;
    let read = parse_read_options(&query)?;
    listing.resolve_times_to_revisions(call, &query, &context, read).await?;
    if ndjson {
        return stream_listing(call, context, read, listing).await;
    }
    let answer = match &listing.pattern {
        Some(pattern) => call.service.kv().search(&context, read, &listing.op, pattern).await?,
        None => call.service.kv().list(&context, read, listing.op.clone()).await?,
    };
    let page = answer.body;
    let next = listing.next_cursor(&page);
    let policy = SecretPolicy::from_request(call)?;
    // The JSON takes more memory than the values, so do not build it for a page that will be refused anyway. With masks,
    // it may be far smaller.
    let least_bytes = if policy.masks() { 0 } else { page.items.iter().map(|kv| kv.value.len()).sum() };
    let early_reservation = call.reserve_response_budget(least_bytes)?;
    let mut json = Writer::with_capacity(1024 + response::estimate_json_size(&page.items));
    write_page(&mut json, &listing.op, &page, next.as_deref(), &call.service, &policy);
    // Otherwise the page would count twice.
    drop((page, early_reservation));
    let mut answered = call.json_response(StatusCode::OK, Some(answer.header), json)?;
    add_next_page_link(call, next.as_deref(), &mut answered);
    Ok(answered)
}

fn write_page(
    json: &mut Writer,
    op: &ListOp,
    page: &ListPage,
    next: Option<&str>,
    service: &Service,
    policy: &SecretPolicy,
) {
    let mut secrets = policy.build_filter(service);
    json.begin_object();
    json.write_i64("revision", page.revision);
    if !op.count_only {
        json.write_field_name("items");
        json.begin_array();
        for kv in &page.items {
            response::write_entry_with_ttl(
                json,
                kv,
                secrets.choose_entry_display(kv, op.keys_only),
                service.lease().ttl_ms(kv.lease),
            );
        }
        json.end_array();
        if op.delimiter.is_some() {
            json.write_field_name("prefixes");
            json.begin_array();
            // A prefix that is not UTF-8 cannot be shown exactly. List without a delimiter to find its keys.
            page.prefixes.iter().for_each(|prefix| json.write_string_item(&String::from_utf8_lossy(prefix)));
            json.end_array();
        }
    }
    if let Some(count) = page.count {
        json.write_u64("count", count);
    }
    if !op.count_only {
        json.write_bool("more", page.next.is_some());
        if let Some(next) = next {
            json.write_string("next", next);
        }
    }
    json.end_object();
}

/// Adds a `Link` header for the next page, if there is one.
pub(super) fn add_next_page_link(call: &Call, next: Option<&str>, answered: &mut Answered) {
    if let Some(link) = next.and_then(|next| HeaderValue::try_from(format_next_page_link(call, next)).ok()) {
        answered.response.headers_mut().insert(LINK, link);
    }
}

fn has_namespace_param(call: &Call) -> bool {
    matches!(parse_namespace_param(call.parts.uri.query()), Ok(Some(_)))
}

/// Returns the `Link` value: the same query with the next page's cursor.
fn format_next_page_link(call: &Call, cursor: &str) -> String {
    let mut link = format!("{}?", call.parts.uri.path());
    for part in call.parts.uri.query().unwrap_or_default().split('&') {
        if !part.is_empty() && part != "cursor" && !part.starts_with("cursor=") {
            link.push_str(part);
            link.push('&');
        }
    }
    let link = link + "cursor=" + cursor;
    format!("<{}>; rel=\"next\"", if has_namespace_param(call) { link } else { call.link_in_namespace(&link) })
}

/// Streams the whole range at one revision, a page at a time, as fast as the client reads.
async fn stream_listing(call: &mut Call, context: Context, read: ReadOptions, listing: ListRequest) -> Outcome {
    let mut op = listing.op;
    op.limit = STREAM_PAGE_ENTRIES.min(listing.limit.unwrap_or(u64::MAX));
    // The count lets clients detect a truncated stream. It covers the whole range, so it is left out if
    // `modified_after` or a cursor skips keys.
    let answer = call
        .service
        .kv()
        .list(&context, read, ListOp { count: op.modified_after.is_none() && op.resume.is_none(), ..op.clone() })
        .await?;
    let count = answer.body.count.map(|count| count.min(listing.limit.unwrap_or(u64::MAX)));
    let header = answer.header.clone();
    op.revision = answer.body.revision;
    let policy = SecretPolicy::from_request(call)?;
    let policy = if op.keys_only { policy } else { policy.with_marks() };
    let first = page_to_ndjson(&call.service, &policy, &answer.body, op.keys_only);
    // The first page's share of the budget covers every later page: only one is held at a time, and none is larger.
    let share = if answer.body.next.is_some() { first.len().max(STREAM_BYTES_MIN) } else { first.len() };
    let admission = Arc::new(call.reserve_response_budget(share)?);
    op.bytes_max = share.min(LIST_PAGE_BYTES_MAX);
    let left = listing.limit.map(|limit| limit.saturating_sub(answer.body.items.len() as u64));
    let pages = PageStream {
        service: call.service.clone(),
        policy,
        context,
        read,
        op,
        entries_left: left,
        resume: answer.body.next,
        first_page: Some(first),
        request_id: call.request_id.clone(),
        admission,
    };
    let mut reply = reply_with_stream(header, Body::from_stream(pages.into_stream()), NDJSON);
    reply.response.headers_mut().extend(count.map(|count| (TENURE_COUNT, HeaderValue::from(count))));
    Ok(reply)
}

fn page_to_ndjson(service: &Service, policy: &SecretPolicy, page: &ListPage, keys_only: bool) -> Bytes {
    let mut secrets = policy.build_filter(service);
    let mut json = Writer::with_capacity(response::estimate_json_size(&page.items));
    for kv in &page.items {
        response::write_entry_with_ttl(
            &mut json,
            kv,
            secrets.choose_entry_display(kv, keys_only),
            service.lease().ttl_ms(kv.lease),
        );
        json.end_line();
    }
    json.into_bytes().into()
}

/// The remaining pages of a streamed listing.
struct PageStream {
    service: Service,
    policy: SecretPolicy,
    context: Context,
    read: ReadOptions,
    op: ListOp,
    /// How many more entries the request's `limit` allows.
    entries_left: Option<u64>,
    resume: Option<Bytes>,
    first_page: Option<Bytes>,
    request_id: String,
    admission: Arc<Admission>,
}

impl PageStream {
    fn into_stream(self) -> impl Stream<Item = io::Result<Bytes>> + Send {
        futures_util::stream::unfold(self, |mut pages| async move {
            let chunk = pages.next_chunk().await?;
            Some((Ok(pages.admission.attach_to_chunk(chunk)), pages))
        })
    }

    async fn next_chunk(&mut self) -> Option<Bytes> {
        if let Some(first) = self.first_page.take().filter(|first| !first.is_empty()) {
            return Some(first);
        }
        let resume = self.resume.take()?;
        if self.entries_left == Some(0) {
            return None;
        }
        self.op.resume = Some(resume);
        self.op.limit = STREAM_PAGE_ENTRIES.min(self.entries_left.unwrap_or(u64::MAX));
        let page = self.service.kv().list(&self.context, self.read, self.op.clone());
        let stopping = self.service.stopping();
        let page = match stopping.run_until_cancelled(page).await {
            Some(page) => page.map(|answer| answer.body),
            None => Err(Failure::not_proposed(Why::ShuttingDown)),
        };
        match page {
            Ok(page) => {
                self.entries_left = self.entries_left.map(|left| left.saturating_sub(page.items.len() as u64));
                self.resume = page.next.clone();
                Some(page_to_ndjson(&self.service, &self.policy, &page, self.op.keys_only))
            }
            Err(failure) => Some(self.format_problem_line(failure)),
        }
    }

    /// Formats a failure as the stream's last line, because the status code has already been sent.
    fn format_problem_line(&self, failure: Failure) -> Bytes {
        let revision = Some(self.service.header().revision);
        let around = ProblemContext { is_write: false, revision, request_id: &self.request_id, pretty: false };
        let mut line = br#"{"type":"problem","problem":"#.to_vec();
        line.extend_from_slice(&Problem::from(failure).to_json(around));
        line.extend_from_slice(b"}\n");
        line.into()
    }
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let query = call.parse_query(&DELETE)?;
    let range = parse_delete_range(&query)?;
    let context = call.build_context(&query)?;
    let prev_kv = query.get_flag("prev")?;
    if query.get_flag("dry_run")? {
        return dry_run_delete(call, &context, range, prev_kv).await;
    }
    let idempotency = idempotency::from_request(call, &query, b"", &context.caller)?;
    let op = Op::Delete { range, prev_kv };
    let answer = call.service.kv().run_single_op(&context, op, idempotency).await?;
    let mut json = match &answer.body {
        Reply::Txn(reply) => call.begin_txn_response(reply, false)?,
        _ => Writer::default(),
    };
    match answer.body {
        Reply::Txn(TxnReply { revision, results, .. }) => match results.first() {
            Some(OpReply::Delete { deleted, prev }) => {
                response::write_delete_result(&mut json, *deleted, revision, prev_kv.then_some(prev));
            }
            _ => return Err(unexpected_reply_error("another operation's reply")),
        },
        Reply::Outcome { revision, .. } => response::write_outcome_only_replay(&mut json, None, revision),
        _ => return Err(unexpected_reply_error("another command's reply")),
    }
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

/// Reads the range to delete. It must be given in exactly one way, and omitting it never means all keys.
fn parse_delete_range(query: &Query) -> Result<KeyRange, Problem> {
    let prefix = query.get_bytes("prefix");
    let span = parse_start_and_end(query)?;
    let all = query.get_flag("all")?;
    match (prefix, span, all) {
        (Some(prefix), None, false) if !prefix.is_empty() => Ok(KeyRange::prefix(prefix.to_vec())),
        (None, Some(range), false) => Ok(range),
        (None, None, true) => Ok(KeyRange::all()),
        (Some([]), None, false) => Err(Problem::new(Code::RangeRequired, "the prefix is empty")),
        (None, None, false) => {
            Err(Problem::new(Code::RangeRequired, "the request does not specify which keys to delete"))
        }
        _ => Err(Problem::new(Code::RangeRequired, "the request specifies the keys to delete in more than one way")),
    }
}

/// Counts the keys for a dry run, which costs far less than simulating the delete.
async fn dry_run_delete(call: &mut Call, context: &Context, range: KeyRange, prev_kv: bool) -> Outcome {
    call.service.kv().check_op(context, Op::Delete { range: range.clone(), prev_kv }).await?;
    let context = &Context { caller: Caller::System, ..context.clone() };
    let op = ListOp { keys_only: true, count: true, ..ListOp::at_latest_revision(range, DRY_RUN_KEYS_MAX as u64) };
    let answer = call.service.kv().list(context, ReadOptions::default(), op).await?;
    let page = answer.body;
    let key = |kv: KeyValue| DryRunKey { key: kv.key, change: KeyChange::Deleted };
    let deleted = page.count.unwrap_or(0);
    let tried = DryRunEffects { deleted, keys: page.items.into_iter().map(key).collect(), ..DryRunEffects::default() };
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    json.write_u64("deleted", deleted);
    json.write_i64("revision", page.revision);
    json.write_bool("dry_run", true);
    write_keys_and_watchers(call, &mut json, &tried).await;
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_query(raw: &str, names: &AllowedParams) -> Query {
        Query::parse(Some(raw), names).unwrap()
    }

    #[test]
    fn range_delete_needs_exactly_one_range_selector() {
        let range = |raw: &str| parse_delete_range(&parse_query(raw, &DELETE)).map_err(|problem| problem.code());
        assert_eq!(range("prefix=a"), Ok(KeyRange::prefix("a")));
        assert_eq!(range("all"), Ok(KeyRange::all()));
        assert_eq!(range("start=a&end=b"), Ok(KeyRange { start: "a".into(), end: Some("b".into()) }));
        for ambiguous in
            ["", "prefix=", "prefix", "all=false", "prefix=a&all", "prefix=a&start=a&end=b", "all&start=a&end=b"]
        {
            assert_eq!(range(ambiguous), Err(Code::RangeRequired), "{ambiguous:?}");
        }
        for half in ["start=a", "end=b", "start=a&end="] {
            assert_eq!(range(half), Err(Code::InvalidParameter), "{half}");
        }
    }

    #[test]
    fn cursor_is_valid_only_for_its_own_query() {
        let first = ListRequest::from_query(&parse_query("prefix=a/&limit=2", &GET), false).unwrap();
        let page = ListPage { next: Some("a/2".into()), revision: 9, ..ListPage::default() };
        let cursor = first.next_cursor(&page).unwrap();
        let next = |raw: &str| ListRequest::from_query(&parse_query(&format!("{raw}&cursor={cursor}"), &GET), false);
        let second = next("prefix=a/&limit=500").unwrap();
        assert_eq!((second.op.revision, second.op.resume.as_deref()), (9, Some(&b"a/2"[..])));
        for other in
            ["prefix=a", "prefix=a/&order=desc", "prefix=a/&delimiter=/", "prefix=a/&revision=8", "prefix=a/&match=*"]
        {
            assert_eq!(next(other).err().map(|problem| problem.code()), Some(Code::BadCursor), "{other}");
        }
        assert_eq!(next("prefix=a/&sort=mod").err().map(|problem| problem.code()), Some(Code::InvalidParameter));
    }

    #[test]
    fn limits_are_clamped_and_conflicting_options_rejected() {
        let limit =
            |raw: &str| ListRequest::from_query(&parse_query(raw, &GET), false).map(|listing| listing.op.limit).ok();
        assert_eq!(limit(""), Some(1000));
        assert_eq!(limit("limit=20000"), Some(10_000));
        assert_eq!(limit("limit=0"), None);
        for (raw, ndjson) in [
            ("delimiter=", false),
            ("sort=mod&delimiter=/", false),
            ("sort=mod", true),
            ("count", true),
            ("match=", false),
            ("match=*", true),
            ("match=*&sort=mod", false),
            ("match=*&count", false),
            ("match=*&count_only", false),
            ("prefix=a&start=a&end=b", false),
        ] {
            assert!(ListRequest::from_query(&parse_query(raw, &GET), ndjson).is_err(), "{raw}");
        }
    }
}
