//! The response to a dry run of any write. A write that would be refused gets its normal error instead.

use crate::api::call::{Call, Outcome};
use crate::api::json::Writer;
use crate::model::{HIDDEN_PREFIX, KeyRange};
use crate::service::{KeyChange, Tried, TriedKey, Watched};
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, ETAG, HeaderValue};

const DRY_RUN: &str = "application/vnd.tenure.dry-run+json";

/// Reports what a write would have done. `tag` is the ETag that the real response would have.
pub(crate) async fn told(call: &mut Call, tried: Tried, tag: Option<HeaderValue>) -> Outcome {
    let mut json = Writer::with_capacity(256 + 64 * tried.keys.len());
    json.open();
    json.bool("dry_run", true);
    json.bool("succeeded", !tried.failed);
    json.int("revision", call.service.header().revision);
    json.count("written", tried.written);
    json.count("deleted", tried.deleted);
    write_keys(call, &mut json, &tried).await;
    json.close();
    let mut told = call.json(StatusCode::OK, None, json)?;
    // Use a separate media type, because this is not the operation's documented response.
    told.response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(DRY_RUN));
    if let Some(tag) = tag {
        told.response.headers_mut().insert(ETAG, tag);
    }
    Ok(told)
}

/// Writes the affected keys and the watches on them.
pub(super) async fn write_keys(call: &Call, json: &mut Writer, tried: &Tried) {
    json.name("keys");
    json.open_list();
    // Deleting a range or a lease needs no read permission, so it must not reveal keys that the caller cannot read.
    let can_read =
        |tried: &TriedKey| call.service.auth().authorize(&call.caller, &KeyRange::key(tried.key.clone())).is_ok();
    let shown: Vec<&TriedKey> =
        tried.keys.iter().filter(|tried| tried.change != KeyChange::Deleted || can_read(tried)).collect();
    for TriedKey { key, change } in &shown {
        json.open();
        json.key(key);
        let change = match change {
            KeyChange::Created => "created",
            KeyChange::Changed => "changed",
            KeyChange::Deleted => "deleted",
        };
        json.text("change", change);
        json.close();
    }
    json.close_list();
    let keys = shown.iter().map(|tried| tried.key.clone()).collect();
    json.name("watched");
    json.open_list();
    for Watched { range, watchers } in call.service.watches().find_watchers(keys).await {
        json.open();
        write_range(json, &range);
        json.count("watchers", watchers);
        json.close();
    }
    json.close_list();
}

/// Writes a watched range as the client requested it, before the hidden keys were cut out of it.
fn write_range(json: &mut Writer, range: &KeyRange) {
    if let Some(key) = range.single_key() {
        return json.key(key);
    }
    let whole = range.end.as_deref() == Some(HIDDEN_PREFIX) && HIDDEN_PREFIX.starts_with(&range.start);
    if whole || *range == KeyRange::prefix(range.start.clone()) {
        return json.bytes("prefix", "prefix_base64", &range.start);
    }
    json.bytes("start", "start_base64", &range.start);
    if let Some(end) = &range.end {
        json.bytes("end", "end_base64", end);
    }
}
