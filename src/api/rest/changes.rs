//! Changes under a prefix. `/v1/log` lists them newest first, and `/v1/diff` compares two revisions.

use super::cursor::{Cursor, filter_hash};
use super::dto::{self, Values};
use super::history::write_item;
use super::keys::checked;
use super::list::range;
use super::query::{Names, Query};
use crate::api::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, read_options};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::status::Code;
use crate::model::limits::{
    HISTORY_PAGE_DEFAULT, HISTORY_PAGE_MAX, LIST_PAGE_BYTES_MAX, LIST_PAGE_DEFAULT, LIST_PAGE_MAX,
};
use crate::model::{Changed, ChangesOp, DiffOp, Difference, HistoryItem, KeyRange, KeyValue, Revision};
use bytes::Bytes;
use hyper::StatusCode;

const LOG: Names = Names {
    allowed: &[&["key", "prefix", "start", "end", "before", "limit", "cursor", "keys_only"], READ, NAMESPACE, ALWAYS],
};
const DIFF: Names = Names {
    allowed: &[
        &["key", "prefix", "start", "end", "from", "to", "limit", "cursor", "keys_only"],
        READ,
        NAMESPACE,
        ALWAYS,
    ],
};

/// Hashes the query parameters that must not change between pages.
fn filter(query: &Query, names: &[&str]) -> super::cursor::FilterHash {
    filter_hash(names.iter().flat_map(|name| {
        let value = query.bytes(name);
        [if value.is_some() { name.as_bytes() } else { b"" }, value.unwrap_or_default()]
    }))
}

fn key_or_range(query: &Query) -> Result<KeyRange, Problem> {
    let Some(key) = query.bytes("key") else { return range(query) };
    if ["prefix", "start", "end"].iter().any(|name| query.has(name)) {
        return Err(Problem::parameter("key", "give either `key`, `prefix`, or `start` and `end`"));
    }
    Ok(KeyRange::key(checked(Bytes::copy_from_slice(key))?))
}

fn cut_short() -> Problem {
    Problem::new(Code::BadCursor, "the cursor is cut short")
}

pub(crate) async fn log(call: &mut Call) -> Outcome {
    let query = call.query(&LOG)?;
    let range = key_or_range(&query)?;
    call.accepts(&["application/json"])?;
    let (context, read) = (call.context(&query)?, read_options(&query)?);
    let keys_only = query.flag("keys_only")?;
    let limit = query.count("limit")?.unwrap_or(HISTORY_PAGE_DEFAULT).min(HISTORY_PAGE_MAX);
    let filter = filter(&query, &["key", "prefix", "start", "end", "before"]);
    let before = match query.text("cursor")? {
        Some(text) => {
            let cursor = Cursor::decode(text, filter)?;
            let sub: [u8; 4] = cursor.resume[..].try_into().map_err(|_| cut_short())?;
            Some((cursor.revision, u32::from_be_bytes(sub)))
        }
        None => match query.point("before")? {
            None => None,
            point => Some((call.locate(&context, read, point).await?, 0)),
        },
    };
    let answer =
        call.service.past().list_changes(&context, read, ChangesOp { range, before, limit, keys_only }).await?;
    let page = answer.body;
    let mut json = Writer::with_capacity(512 + page.items.iter().map(room).sum::<usize>());
    json.open();
    json.int("revision", answer.header.revision);
    json.int("compacted_before", page.compacted_revision);
    json.name("items");
    json.open_list();
    for Changed { key, item } in &page.items {
        json.open();
        json.key(key);
        write_item(&mut json, item, keys_only);
        json.close();
    }
    json.close_list();
    json.bool("more", page.next.is_some());
    if let Some((revision, sub)) = page.next {
        let resume = Bytes::copy_from_slice(&sub.to_be_bytes());
        json.text("next", &Cursor { revision, filter, resume }.encode());
    }
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

fn room(changed: &Changed) -> usize {
    let value = if let HistoryItem::Put(kv, _) = &changed.item { kv.value.len() } else { 0 };
    192 + changed.key.len() + value
}

pub(crate) async fn diff(call: &mut Call) -> Outcome {
    let query = call.query(&DIFF)?;
    let range = key_or_range(&query)?;
    call.accepts(&["application/json"])?;
    let (context, read) = (call.context(&query)?, read_options(&query)?);
    let values = Values::unless(query.flag("keys_only")?);
    let limit = query.count("limit")?.unwrap_or(LIST_PAGE_DEFAULT).min(LIST_PAGE_MAX);
    let filter = filter(&query, &["key", "prefix", "start", "end", "from", "to"]);
    let (from, to, resume) = match query.text("cursor")? {
        Some(text) => {
            let Cursor { revision: to, resume, .. } = Cursor::decode(text, filter)?;
            let (from, _) = resume.split_first_chunk().ok_or_else(cut_short)?;
            (Revision::from_be_bytes(*from), to, Some(resume.slice(size_of::<Revision>()..)))
        }
        None => {
            let from = query.point("from")?;
            let from = from.ok_or_else(|| Problem::parameter("from", "`from` is missing: a revision or a time"))?;
            let to = call.locate(&context, read, query.point("to")?).await?;
            (call.locate(&context, read, Some(from)).await?, to, None)
        }
    };
    // Pin the revision, so that all pages describe the same diff.
    let to = if to == 0 { call.service.header().revision } else { to };
    let op = DiffOp { range, from, to, resume, limit, bytes_max: LIST_PAGE_BYTES_MAX };
    let answer = call.service.past().diff(&context, read, op).await?;
    let page = answer.body;
    let mut json = Writer::with_capacity(512);
    json.open();
    call.write_revision(&mut json, "from", from);
    call.write_revision(&mut json, "to", to);
    write_differences(&mut json, &page.items, values);
    json.bool("more", page.next.is_some());
    if let Some(key) = page.next {
        let resume = [&from.to_be_bytes()[..], &key].concat().into();
        json.text("next", &Cursor { revision: to, filter, resume }.encode());
    }
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(super) fn write_differences(json: &mut Writer, items: &[Difference], values: Values) {
    json.name("items");
    json.open_list();
    for Difference { key, before, after, revision, stamp } in items {
        json.open();
        json.key(key);
        let change = match (before, after) {
            (None, _) => "added",
            (_, None) => "removed",
            _ => "changed",
        };
        json.text("change", change);
        for (name, state) in [("before", before), ("after", after)] {
            if let Some(kv) = state {
                json.name(name);
                write_state(json, kv, values);
            }
        }
        json.int("revision", *revision);
        dto::stamp(json, stamp);
        json.close();
    }
    json.close_list();
}

fn write_state(json: &mut Writer, kv: &KeyValue, values: Values) {
    json.open();
    match values {
        Values::Shown => json.bytes("value", "value_base64", &kv.value),
        Values::Omitted => json.count("size", kv.value_size),
    }
    if let Some(content_type) = &kv.content_type {
        json.text("content_type", content_type);
    }
    json.close();
}
