//! Changes under a prefix. `/v1/log` lists them newest first, and `/v1/diff` compares two revisions.

use super::codec::cursor::{Cursor, hash_filter_parts};
use super::codec::keys::validate_key;
use super::codec::message::write_message;
use super::codec::query::{AllowedParams, Query};
use super::codec::response::{self, ValueDisplay};
use super::codec::secrets::SecretPolicy;
use super::history::{item_revision, write_item};
use super::list::parse_key_range;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, parse_read_options};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use bytes::Bytes;
use hyper::StatusCode;
use tenure_model::limits::{
    HISTORY_PAGE_DEFAULT, HISTORY_PAGE_MAX, LIST_PAGE_BYTES_MAX, LIST_PAGE_DEFAULT, LIST_PAGE_MAX,
};
use tenure_model::{Changed, ChangesOp, DiffOp, Difference, HistoryItem, KeyRange, KeyValue, Revision};
use tenure_service::{Context, Point, ReadOptions, Service};

const LOG: AllowedParams = AllowedParams {
    allowed: &[
        &["key", "prefix", "start", "end", "since", "until", "before", "limit", "cursor", "keys_only"],
        READ,
        NAMESPACE,
        ALWAYS,
    ],
};
const DIFF: AllowedParams = AllowedParams {
    allowed: &[
        &["key", "prefix", "start", "end", "from", "to", "limit", "cursor", "keys_only"],
        READ,
        NAMESPACE,
        ALWAYS,
    ],
};

/// Hashes the query parameters that must not change between pages.
fn hash_query_params(query: &Query, names: &[&str]) -> super::codec::cursor::FilterHash {
    hash_filter_parts(names.iter().flat_map(|name| {
        let value = query.get_bytes(name);
        [if value.is_some() { name.as_bytes() } else { b"" }, value.unwrap_or_default()]
    }))
}

fn parse_key_or_range(query: &Query) -> Result<KeyRange, Problem> {
    let Some(key) = query.get_bytes("key") else { return parse_key_range(query) };
    if ["prefix", "start", "end"].iter().any(|name| query.contains(name)) {
        return Err(Problem::invalid_parameter("key", "give either `key`, `prefix`, or `start` and `end`"));
    }
    Ok(KeyRange::key(validate_key(Bytes::copy_from_slice(key))?))
}

fn truncated_cursor_error() -> Problem {
    Problem::new(Code::BadCursor, "the cursor is truncated")
}

/// The part of history that a log has yet to list. The cursor carries it, so that `since=2h` does not move between
/// pages.
struct LogBounds {
    /// A revision and the index of a write within it, as in `ChangesOp`.
    before: Option<(Revision, u32)>,
    oldest: Option<Revision>,
    /// Whether changes after `since` may have been discarded. Only the first page knows.
    is_shortened: bool,
}

impl LogBounds {
    async fn from_query(call: &Call, query: &Query, context: &Context, read: ReadOptions) -> Result<Self, Problem> {
        let before = match (query.get_revision_or_time("before")?, query.get_revision_or_time("until")?) {
            (Some(_), Some(_)) => return Err(Problem::invalid_parameter("until", "give either `until` or `before`")),
            (None, None) => None,
            (Some(Point::Revision(revision)), None) => Some(revision),
            (Some(point), None) | (None, Some(point)) => {
                Some(call.service.past().find_first_revision_after(call.resolve_point(context, read, point).await?))
            }
        };
        let (oldest, is_shortened) = match query.get_revision_or_time("since")? {
            Some(point) => {
                let (past, since) = (call.service.past(), call.resolve_point(context, read, point).await?);
                let is_shortened = since.is_compacted() || since.revision.max(1) < past.compacted_revision();
                (Some(past.find_first_revision_after(since)), is_shortened)
            }
            None => (None, false),
        };
        Ok(Self { before: before.map(|revision| (revision, 0)), oldest, is_shortened })
    }

    fn from_cursor(cursor: &Cursor) -> Result<Self, Problem> {
        let (sub, rest) = cursor.resume.split_first_chunk::<4>().ok_or_else(truncated_cursor_error)?;
        let oldest = match rest {
            [] => None,
            bytes => Some(Revision::from_be_bytes(bytes.try_into().map_err(|_| truncated_cursor_error())?)),
        };
        Ok(Self { before: Some((cursor.revision, u32::from_be_bytes(*sub))), oldest, is_shortened: false })
    }
}

pub(crate) async fn list_change_log(call: &mut Call) -> Outcome {
    let query = call.parse_query(&LOG)?;
    let range = parse_key_or_range(&query)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, read) = (call.build_context(&query)?, parse_read_options(&query)?);
    let keys_only = query.get_flag("keys_only")?;
    let policy = SecretPolicy::from_request(call)?;
    let limit = query.get_positive_int("limit")?.unwrap_or(HISTORY_PAGE_DEFAULT).min(HISTORY_PAGE_MAX);
    let mut names = vec!["key", "prefix", "start", "end", "before"];
    // These count only if they are given, so that other cursors stay valid on members that do not know them.
    names.extend(["since", "until"].into_iter().filter(|name| query.contains(name)));
    let filter = hash_query_params(&query, &names);
    let LogBounds { before, oldest, is_shortened } = match query.get_string("cursor")? {
        Some(text) => LogBounds::from_cursor(&Cursor::decode(text, filter)?)?,
        None => Box::pin(LogBounds::from_query(call, &query, &context, read)).await?,
    };
    let op = ChangesOp { range, before, limit, keys_only };
    let answer = match oldest {
        Some(oldest) => call.service.past().list_changes_back_to(&context, read, op, oldest).await?,
        None => call.service.past().list_changes(&context, read, op).await?,
    };
    let page = answer.body;
    let mut json = Writer::with_capacity(512 + page.items.iter().map(estimate_json_size).sum::<usize>());
    json.begin_object();
    json.write_i64("revision", answer.header.revision);
    json.write_i64("compacted_before", page.compacted_revision);
    if is_shortened {
        json.write_bool("shortened", true);
    }
    json.write_field_name("items");
    json.begin_array();
    let mut secrets = policy.build_filter(&call.service);
    for Changed { key, item } in &page.items {
        json.begin_object();
        json.write_store_key(key);
        write_item(&mut json, item, |kv| secrets.choose_entry_display(kv, keys_only));
        write_message(&mut json, &call.service, item_revision(item));
        json.end_object();
    }
    json.end_array();
    json.write_bool("more", page.next.is_some());
    if let Some((revision, sub)) = page.next {
        let resume = sub.to_be_bytes().into_iter().chain(oldest.into_iter().flat_map(Revision::to_be_bytes)).collect();
        json.write_string("next", &Cursor { revision, filter, resume }.encode());
    }
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

fn estimate_json_size(changed: &Changed) -> usize {
    let value = if let HistoryItem::Put(kv, _) = &changed.item { kv.value.len() } else { 0 };
    192 + changed.key.len() + value
}

pub(crate) async fn diff_revisions(call: &mut Call) -> Outcome {
    let query = call.parse_query(&DIFF)?;
    let range = parse_key_or_range(&query)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, read) = (call.build_context(&query)?, parse_read_options(&query)?);
    let keys_only = query.get_flag("keys_only")?;
    let policy = SecretPolicy::from_request(call)?;
    let limit = query.get_positive_int("limit")?.unwrap_or(LIST_PAGE_DEFAULT).min(LIST_PAGE_MAX);
    let filter = hash_query_params(&query, &["key", "prefix", "start", "end", "from", "to"]);
    let (from, to, resume) = match query.get_string("cursor")? {
        Some(text) => {
            let Cursor { revision: to, resume, .. } = Cursor::decode(text, filter)?;
            let (from, _) = resume.split_first_chunk().ok_or_else(truncated_cursor_error)?;
            (Revision::from_be_bytes(*from), to, Some(resume.slice(size_of::<Revision>()..)))
        }
        None => {
            let from = query.get_revision_or_time("from")?;
            let from =
                from.ok_or_else(|| Problem::invalid_parameter("from", "`from` is missing: give a revision or a time"))?;
            let to = call.resolve_revision(&context, read, query.get_revision_or_time("to")?).await?;
            (call.resolve_revision(&context, read, Some(from)).await?, to, None)
        }
    };
    // Pin the revision, so that all pages describe the same diff.
    let to = if to == 0 { call.service.header().revision } else { to };
    let op = DiffOp { range, from, to, resume, limit, bytes_max: LIST_PAGE_BYTES_MAX };
    let answer = call.service.past().diff(&context, read, op).await?;
    let page = answer.body;
    let mut json = Writer::with_capacity(512);
    json.begin_object();
    call.write_revision_with_time(&mut json, "from", from);
    call.write_revision_with_time(&mut json, "to", to);
    write_differences(&mut json, &call.service, &page.items, &policy, keys_only);
    json.write_bool("more", page.next.is_some());
    if let Some(key) = page.next {
        let resume = [&from.to_be_bytes()[..], &key].concat().into();
        json.write_string("next", &Cursor { revision: to, filter, resume }.encode());
    }
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

fn write_differences(
    json: &mut Writer,
    service: &Service,
    items: &[Difference],
    policy: &SecretPolicy,
    keys_only: bool,
) {
    let mut secrets = policy.build_filter(service);
    json.write_field_name("items");
    json.begin_array();
    for Difference { key, before, after, revision, stamp } in items {
        json.begin_object();
        json.write_store_key(key);
        let change = match (before, after) {
            (None, _) => "added",
            (_, None) => "removed",
            _ => "changed",
        };
        json.write_string("change", change);
        let written_at = before.iter().chain(after).map(|kv| kv.mod_revision).min();
        for (name, state) in [("before", before), ("after", after)] {
            if let Some(kv) = state {
                json.write_field_name(name);
                // The entry has no value if that was lost to disk damage, or is masked for the caller.
                let is_missing = kv.value.len() as u64 != kv.value_size;
                write_value_object(json, kv, secrets.choose_display(key, written_at, keys_only || is_missing));
            }
        }
        json.write_i64("revision", *revision);
        response::write_time_and_author(json, stamp);
        write_message(json, service, *revision);
        json.end_object();
    }
    json.end_array();
}

pub(super) fn write_value_object(json: &mut Writer, kv: &KeyValue, values: ValueDisplay) {
    json.begin_object();
    values.write_value(json, &kv.value, kv.value_size);
    if let Some(content_type) = &kv.content_type {
        json.write_string("content_type", content_type);
    }
    json.end_object();
}
