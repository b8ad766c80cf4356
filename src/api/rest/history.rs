//! A key's versions: `/v1/history/{key}`.

use super::dto;
use super::keys::KEY_ENCODING;
use super::kv::not_found;
use super::query::Names;
use crate::api::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, read_options};
use crate::api::json::Writer;
use crate::model::limits::{HISTORY_PAGE_DEFAULT, HISTORY_PAGE_MAX, LIST_PAGE_BYTES_MAX};
use crate::model::{Failure, HistoryItem, HistoryOp, HistoryPage, KeyValue, Revision};
use crate::service::{Answer, Consistency, Context, ReadOptions, Service};
use hyper::StatusCode;

/// How many versions are read at a time, between checks of the page's size.
const STEP: u64 = 16;

const GET: Names = Names { allowed: &[&["limit", "before", "keys_only"], READ, KEY_ENCODING, NAMESPACE, ALWAYS] };

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.query(&GET)?;
    let key = call.key(&query)?;
    call.accepts(&["application/json"])?;
    let context = call.context(&query)?;
    let read = read_options(&query)?;
    let keys_only = query.flag("keys_only")?;
    let limit = query.count("limit")?.unwrap_or(HISTORY_PAGE_DEFAULT).min(HISTORY_PAGE_MAX);
    let before = query.point("before")?;
    let before = if before.is_some() { Some(call.locate(&context, read, before).await?) } else { None };
    let request = HistoryOp { key: key.clone(), limit, before, keys_only };
    let answer = read_page(&call.service, &context, read, request).await?;
    let Some(page) = answer.body else { return Err(not_found(&key).header(answer.header)) };
    let mut json = Writer::with_capacity(512 + bytes(&page.items));
    write(&mut json, answer.header.revision, &key, &page, keys_only);
    call.json(StatusCode::OK, Some(answer.header), json)
}

/// Reads a page in steps and stops when it is full, because every version may hold a value of the maximum size.
async fn read_page(
    service: &Service,
    context: &Context,
    read: ReadOptions,
    request: HistoryOp,
) -> Result<Answer<Option<HistoryPage>>, Failure> {
    let limit = request.limit;
    let mut step = HistoryOp { limit: limit.min(STEP), ..request };
    let mut answer = service.kv().list_versions(context, read, step.clone()).await?;
    let Some(page) = &mut answer.body else { return Ok(answer) };
    end_where_full(page);
    // History before a revision does not change, so the remaining steps can be stale reads.
    let read = ReadOptions { consistency: Consistency::Stale { max_staleness: None }, min_revision: None };
    while let Some(last) = page.items.last().filter(|_| page.more) {
        let left = limit.saturating_sub(page.items.len() as u64);
        if left == 0 || bytes(&page.items) >= LIST_PAGE_BYTES_MAX {
            break;
        }
        step = HistoryOp { limit: left.min(STEP), before: Some(revision_of(last)), ..step };
        let further = service.kv().list_versions(context, read, step.clone()).await?.body.unwrap_or_default();
        page.more = further.more;
        page.items.extend(further.items);
        end_where_full(page);
    }
    Ok(answer)
}

/// Truncates the page after the version that fills it.
fn end_where_full(page: &mut HistoryPage) {
    let mut left = LIST_PAGE_BYTES_MAX;
    let full = page.items.iter().position(|item| {
        left = left.saturating_sub(bytes(std::slice::from_ref(item)));
        left == 0
    });
    if let Some(last) = full.filter(|last| last + 1 < page.items.len()) {
        page.items.truncate(last + 1);
        page.more = true;
    }
}

fn bytes(items: &[HistoryItem]) -> usize {
    items.iter().map(|item| if let HistoryItem::Put(kv, _) = item { kv.value.len() + 128 } else { 96 }).sum()
}

fn write(json: &mut Writer, revision: Revision, key: &[u8], page: &HistoryPage, keys_only: bool) {
    json.open();
    json.int("revision", revision);
    json.key(key);
    json.int("compacted_before", page.compacted_revision);
    json.name("items");
    json.open_list();
    for item in &page.items {
        json.open();
        write_item(json, item, keys_only);
        json.close();
    }
    json.close_list();
    json.bool("more", page.more);
    if let Some(last) = page.items.last().filter(|_| page.more) {
        json.int("next_before", revision_of(last));
    }
    json.close();
}

fn revision_of(item: &HistoryItem) -> Revision {
    match item {
        HistoryItem::Put(kv, _) => kv.mod_revision,
        HistoryItem::Delete { revision, .. } => *revision,
    }
}

pub(super) fn write_item(json: &mut Writer, item: &HistoryItem, keys_only: bool) {
    match item {
        HistoryItem::Put(kv, stamp) => {
            write_put(json, kv, keys_only);
            dto::stamp(json, stamp);
        }
        HistoryItem::Delete { revision, reason, stamp } => {
            json.text("type", "delete");
            json.int("revision", *revision);
            json.int("version", 0);
            json.text("reason", dto::reason(*reason));
            dto::stamp(json, stamp);
        }
    }
}

fn write_put(json: &mut Writer, kv: &KeyValue, keys_only: bool) {
    json.text("type", "put");
    json.int("revision", kv.mod_revision);
    json.int("version", kv.version);
    if keys_only {
        json.count("size", kv.value_size);
    } else {
        json.bytes("value", "value_base64", &kv.value);
    }
    if let Some(content_type) = &kv.content_type {
        json.text("content_type", content_type);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{DeleteReason, Stamp};

    #[test]
    fn a_page_reads_as_documented_and_says_where_to_go_on() {
        let kv = KeyValue {
            key: "a".into(),
            value: "1".into(),
            value_size: 1,
            content_type: None,
            create_revision: 2,
            mod_revision: 2,
            version: 1,
            lease: 0,
        };
        let stamp = Stamp { at_ms: 1000, author: Some("ann".into()) };
        let expired = HistoryItem::Delete { revision: 5, reason: DeleteReason::Expired, stamp: Stamp::default() };
        let items = vec![expired, HistoryItem::Put(kv, stamp)];
        let page = HistoryPage { compacted_revision: 1, items, more: true };
        let mut json = Writer::default();
        write(&mut json, 9, b"a", &page, false);
        let expected = concat!(
            r#"{"revision":9,"key":"a","compacted_before":1,"items":["#,
            r#"{"type":"delete","revision":5,"version":0,"reason":"expired"},"#,
            r#"{"type":"put","revision":2,"version":1,"value":"1","at":"1970-01-01T00:00:01.000Z","by":"ann"}],"#,
            r#""more":true,"next_before":2}"#
        );
        assert_eq!(String::from_utf8(json.into_bytes()).unwrap(), expected);
    }
}
