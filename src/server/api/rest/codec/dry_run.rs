//! The response to a dry run of any write. A write that would be refused gets its normal error instead.

use crate::call::{Call, Outcome};
use crate::json::Writer;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, ETAG, HeaderValue};
use tenure_model::{HIDDEN_PREFIX, KeyRange, Need};
use tenure_service::{DryRunEffects, DryRunKey, KeyChange, Watched};

const DRY_RUN_MEDIA_TYPE: &str = "application/vnd.tenure.dry-run+json";

/// Reports what a write would have done. `tag` is the ETag that the real response would have.
pub(crate) async fn dry_run_response(call: &mut Call, tried: DryRunEffects, tag: Option<HeaderValue>) -> Outcome {
    let mut json = Writer::with_capacity(256 + 64 * tried.keys.len());
    json.begin_object();
    json.write_bool("dry_run", true);
    json.write_bool("succeeded", !tried.failed);
    json.write_i64("revision", call.service.header().revision);
    json.write_u64("written", tried.written);
    json.write_u64("deleted", tried.deleted);
    write_keys_and_watchers(call, &mut json, &tried).await;
    json.end_object();
    let mut told = call.json_response(StatusCode::OK, None, json)?;
    // Use a separate media type, because this is not the operation's documented response.
    told.response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(DRY_RUN_MEDIA_TYPE));
    if let Some(tag) = tag {
        told.response.headers_mut().insert(ETAG, tag);
    }
    Ok(told)
}

/// Writes the affected keys and the watches on them.
pub(in crate::rest) async fn write_keys_and_watchers(call: &Call, json: &mut Writer, tried: &DryRunEffects) {
    json.write_field_name("keys");
    json.begin_array();
    // Deleting a range or a lease needs no read permission, so it must not reveal keys that the caller cannot read.
    let can_read = |tried: &DryRunKey| {
        call.service.auth().authorize(&call.caller, &Need::ReadMasked(KeyRange::key(tried.key.clone()))).is_ok()
    };
    let shown: Vec<&DryRunKey> =
        tried.keys.iter().filter(|tried| tried.change != KeyChange::Deleted || can_read(tried)).collect();
    for DryRunKey { key, change } in &shown {
        json.begin_object();
        json.write_store_key(key);
        let change = match change {
            KeyChange::Created => "created",
            KeyChange::Changed => "changed",
            KeyChange::Deleted => "deleted",
        };
        json.write_string("change", change);
        json.end_object();
    }
    json.end_array();
    let keys = shown.iter().map(|tried| tried.key.clone()).collect();
    json.write_field_name("watched");
    json.begin_array();
    for Watched { range, watchers } in call.service.watches().find_watchers(keys).await {
        json.begin_object();
        write_watched_range(json, &range);
        json.write_u64("watchers", watchers);
        json.end_object();
    }
    json.end_array();
}

/// Writes a watched range as the client requested it, before the hidden keys were cut out of it.
fn write_watched_range(json: &mut Writer, range: &KeyRange) {
    if let Some(key) = range.single_key() {
        return json.write_store_key(key);
    }
    let whole = range.end.as_deref() == Some(HIDDEN_PREFIX) && HIDDEN_PREFIX.starts_with(&range.start);
    if whole || *range == KeyRange::prefix(range.start.clone()) {
        return json.write_utf8_or_base64("prefix", "prefix_base64", &range.start);
    }
    json.write_utf8_or_base64("start", "start_base64", &range.start);
    if let Some(end) = &range.end {
        json.write_utf8_or_base64("end", "end_base64", end);
    }
}
