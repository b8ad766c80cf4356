//! A key's versions: `/v1/history/{key}`.

use super::codec::keys::KEY_ENCODING;
use super::codec::message::write_message;
use super::codec::query::AllowedParams;
use super::codec::response::{self, ValueDisplay};
use super::codec::secrets::SecretPolicy;
use super::kv::key_not_found_error;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, parse_read_options};
use crate::json::Writer;
use hyper::StatusCode;
use tenure_model::limits::{HISTORY_PAGE_DEFAULT, HISTORY_PAGE_MAX, LIST_PAGE_BYTES_MAX};
use tenure_model::{Failure, HistoryItem, HistoryOp, HistoryPage, KeyValue, Revision};
use tenure_service::{Answer, Consistency, Context, ReadOptions, Service};

/// How many versions are read at a time, between checks of the page's size.
const VERSIONS_PER_READ: u64 = 16;

const GET: AllowedParams =
    AllowedParams { allowed: &[&["limit", "before", "keys_only"], READ, KEY_ENCODING, NAMESPACE, ALWAYS] };

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET)?;
    let key = call.decode_key(&query)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let read = parse_read_options(&query)?;
    let keys_only = query.get_flag("keys_only")?;
    let policy = SecretPolicy::from_request(call)?;
    let limit = query.get_positive_int("limit")?.unwrap_or(HISTORY_PAGE_DEFAULT).min(HISTORY_PAGE_MAX);
    let before = match query.get_revision_or_time("before")? {
        Some(point) => Some(call.resolve_point(&context, read, point).await?.revision),
        None => None,
    };
    let request = HistoryOp { key: key.clone(), limit, before, keys_only };
    let answer = read_page(&call.service, &context, read, request).await?;
    let Some(page) = answer.body else { return Err(key_not_found_error(&key).with_header(answer.header)) };
    let mut json = Writer::with_capacity(512 + estimate_json_size(&page.items));
    let write_more = |json: &mut Writer, item: &HistoryItem| write_message(json, &call.service, item_revision(item));
    let mut secrets = policy.build_filter(&call.service);
    let choose_display = |kv: &KeyValue| secrets.choose_entry_display(kv, keys_only);
    write_page(&mut json, answer.header.revision, &key, &page, choose_display, write_more);
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

/// Reads a page in steps and stops when it is full, because every version may hold a value of the maximum size.
async fn read_page(
    service: &Service,
    context: &Context,
    read: ReadOptions,
    request: HistoryOp,
) -> Result<Answer<Option<HistoryPage>>, Failure> {
    let limit = request.limit;
    let mut step = HistoryOp { limit: limit.min(VERSIONS_PER_READ), ..request };
    let mut answer = service.kv().list_versions(context, read, step.clone()).await?;
    let Some(page) = &mut answer.body else { return Ok(answer) };
    truncate_to_page_bytes(page);
    // History before a revision does not change, so the remaining steps can be stale reads.
    let read = ReadOptions { consistency: Consistency::Stale { max_staleness: None }, min_revision: None };
    while let Some(last) = page.items.last().filter(|_| page.more) {
        let left = limit.saturating_sub(page.items.len() as u64);
        if left == 0 || estimate_json_size(&page.items) >= LIST_PAGE_BYTES_MAX {
            break;
        }
        step = HistoryOp { limit: left.min(VERSIONS_PER_READ), before: Some(item_revision(last)), ..step };
        let further = service.kv().list_versions(context, read, step.clone()).await?.body.unwrap_or_default();
        page.more = further.more;
        page.items.extend(further.items);
        truncate_to_page_bytes(page);
    }
    Ok(answer)
}

/// Truncates the page after the version that fills it.
fn truncate_to_page_bytes(page: &mut HistoryPage) {
    let mut left = LIST_PAGE_BYTES_MAX;
    let full = page.items.iter().position(|item| {
        left = left.saturating_sub(estimate_json_size(std::slice::from_ref(item)));
        left == 0
    });
    if let Some(last) = full.filter(|last| last + 1 < page.items.len()) {
        page.items.truncate(last + 1);
        page.more = true;
    }
}

fn estimate_json_size(items: &[HistoryItem]) -> usize {
    items.iter().map(|item| if let HistoryItem::Put(kv, _) = item { kv.value.len() + 128 } else { 96 }).sum()
}

fn write_page(
    json: &mut Writer,
    revision: Revision,
    key: &[u8],
    page: &HistoryPage,
    mut choose_display: impl FnMut(&KeyValue) -> ValueDisplay,
    write_more: impl Fn(&mut Writer, &HistoryItem),
) {
    json.begin_object();
    json.write_i64("revision", revision);
    json.write_store_key(key);
    json.write_i64("compacted_before", page.compacted_revision);
    json.write_field_name("items");
    json.begin_array();
    for item in &page.items {
        json.begin_object();
        write_item(json, item, &mut choose_display);
        write_more(json, item);
        json.end_object();
    }
    json.end_array();
    json.write_bool("more", page.more);
    if let Some(last) = page.items.last().filter(|_| page.more) {
        json.write_i64("next_before", item_revision(last));
    }
    json.end_object();
}

pub(super) fn item_revision(item: &HistoryItem) -> Revision {
    match item {
        HistoryItem::Put(kv, _) => kv.mod_revision,
        HistoryItem::Delete { revision, .. } => *revision,
    }
}

pub(super) fn write_item(
    json: &mut Writer,
    item: &HistoryItem,
    choose_display: impl FnOnce(&KeyValue) -> ValueDisplay,
) {
    match item {
        HistoryItem::Put(kv, stamp) => {
            write_put(json, kv, choose_display(kv));
            response::write_time_and_author(json, stamp);
        }
        HistoryItem::Delete { revision, reason, stamp } => {
            json.write_string("type", "delete");
            json.write_i64("revision", *revision);
            json.write_i64("version", 0);
            json.write_string("reason", response::delete_reason_name(*reason));
            response::write_time_and_author(json, stamp);
        }
    }
}

fn write_put(json: &mut Writer, kv: &KeyValue, values: ValueDisplay) {
    json.write_string("type", "put");
    json.write_i64("revision", kv.mod_revision);
    json.write_i64("version", kv.version);
    values.write_value(json, &kv.value, kv.value_size);
    if let Some(content_type) = &kv.content_type {
        json.write_string("content_type", content_type);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::{DeleteReason, Stamp};

    #[test]
    fn page_json_matches_the_docs_and_includes_next_before() {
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
        write_page(&mut json, 9, b"a", &page, |_| ValueDisplay::Shown, |_, _| ());
        let expected = concat!(
            r#"{"revision":9,"key":"a","compacted_before":1,"items":["#,
            r#"{"type":"delete","revision":5,"version":0,"reason":"expired"},"#,
            r#"{"type":"put","revision":2,"version":1,"value":"1","at":"1970-01-01T00:00:01.000Z","by":"ann"}],"#,
            r#""more":true,"next_before":2}"#
        );
        assert_eq!(String::from_utf8(json.into_bytes()).unwrap(), expected);
    }
}
