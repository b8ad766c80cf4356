//! `/v1/top`: this member's current activity.

use crate::call::{ALWAYS, Call, Outcome};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use std::time::Duration;
use tenure_model::{KeyRange, to_millis};
use tenure_service::audit::{FrequentItems, OperationStats};
use tenure_service::{PrefixSize, SlowWatch, Top};

const TOP: AllowedParams = AllowedParams { allowed: &[&["for", "sizes"], ALWAYS] };
const WINDOW_DEFAULT: Duration = Duration::from_secs(2);
const WINDOW_MIN: Duration = Duration::from_millis(10);
const WINDOW_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&TOP)?;
    call.require_acceptable_type(&["application/json"])?;
    let lasts = query.get_duration("for")?.unwrap_or(WINDOW_DEFAULT);
    if !(WINDOW_MIN..=WINDOW_MAX).contains(&lasts) {
        return Err(Problem::invalid_parameter("for", "`for` must be between 10ms and 60s"));
    }
    let Top { took, seen, watches, prefixes } =
        call.service.activity().observe(lasts, query.get_flag("sizes")?).await?;
    let mut json = Writer::with_capacity(16 << 10);
    json.begin_object();
    json.write_string("member", &call.service.header().member_name);
    json.write_u64("for_ms", to_millis(took));
    json.write_u64("requests", seen.requests);
    json.write_field_name("operations");
    json.begin_array();
    seen.kinds.iter().for_each(|kind| write_operation_stats(&mut json, kind));
    json.end_array();
    write_busiest_items(&mut json, "keys", &seen.keys, |json, namespace, key| {
        write_namespace(json, namespace);
        json.write_store_key(key);
    });
    write_busiest_items(&mut json, "prefixes", &seen.prefixes, |json, namespace, prefix| {
        write_namespace(json, namespace);
        json.write_utf8_or_base64("prefix", "prefix_base64", prefix);
    });
    write_busiest_items(&mut json, "clients", &seen.clients, |json, user, address| {
        let texts = [("user", user), ("address", address)];
        for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            json.write_string(name, &String::from_utf8_lossy(text));
        }
    });
    json.write_field_name("watches");
    json.begin_array();
    for (namespace, slow) in &watches {
        write_slow_watch(&mut json, namespace.as_deref(), slow);
    }
    json.end_array();
    match prefixes {
        None => json.write_raw_json("sizes", b"null"),
        Some(prefixes) => {
            json.write_field_name("sizes");
            json.begin_array();
            for PrefixSize { prefix, keys, bytes } in prefixes.iter() {
                json.begin_object();
                json.write_utf8_or_base64("prefix", "prefix_base64", prefix);
                json.write_u64("keys", *keys);
                json.write_u64("bytes", *bytes);
                json.end_object();
            }
            json.end_array();
        }
    }
    json.end_object();
    call.json_response(StatusCode::OK, None, json)
}

fn write_operation_stats(json: &mut Writer, kind: &OperationStats) {
    json.begin_object();
    json.write_string("api", kind.api);
    json.write_string("operation", kind.operation);
    json.write_u64("requests", kind.requests);
    json.write_u64("failed", kind.failed);
    json.write_field_name("latency_us");
    json.begin_array();
    for (longest, count) in &kind.latencies {
        json.begin_array();
        json.write_raw_item(longest.to_string().as_bytes());
        json.write_raw_item(count.to_string().as_bytes());
        json.end_array();
    }
    json.end_array();
    json.end_object();
}

fn write_slow_watch(
    json: &mut Writer,
    namespace: Option<&str>,
    SlowWatch { revisions, in_history, ranges, reader }: &SlowWatch,
) {
    json.begin_object();
    json.write_u64("behind", *revisions);
    json.write_bool("from_history", *in_history);
    let address = reader.address.map(|address| address.to_string());
    for (name, text) in [("namespace", namespace), ("user", reader.user.as_deref()), ("address", address.as_deref())] {
        if let Some(text) = text {
            json.write_string(name, text);
        }
    }
    json.write_field_name("on");
    json.begin_array();
    ranges.iter().for_each(|followed| write_key_range(json, followed));
    json.end_array();
    json.end_object();
}

/// Writes a list of the busiest keys, prefixes or clients. `write` receives each item's owner (a namespace or a user)
/// and the item.
fn write_busiest_items(
    json: &mut Writer,
    name: &str,
    heavies: &FrequentItems,
    write: impl Fn(&mut Writer, &[u8], &[u8]),
) {
    json.write_field_name(name);
    json.begin_object();
    json.write_u64("missed_max", heavies.missed_max);
    json.write_field_name("items");
    json.begin_array();
    for heavy in &heavies.things {
        let (owner, thing) = heavy.owner_and_name();
        json.begin_object();
        write(json, owner, thing);
        json.write_u64("requests", heavy.count);
        json.write_u64("excess", heavy.excess);
        json.write_u64("writes", heavy.writes);
        json.end_object();
    }
    json.end_array();
    json.end_object();
}

/// Writes the namespace, unless it is the default one.
fn write_namespace(json: &mut Writer, namespace: &[u8]) {
    if !namespace.is_empty() {
        json.write_string("namespace", &String::from_utf8_lossy(namespace));
    }
}

/// Writes a key range in the audit log's format.
fn write_key_range(json: &mut Writer, range: &KeyRange) {
    json.begin_object();
    if let Some(key) = range.single_key() {
        json.write_store_key(key);
    } else if KeyRange::prefix(range.start.clone()) == *range {
        json.write_utf8_or_base64("prefix", "prefix_base64", &range.start);
    } else {
        json.write_utf8_or_base64("from", "from_base64", &range.start);
        if let Some(end) = &range.end {
            json.write_utf8_or_base64("to", "to_base64", end);
        }
    }
    json.end_object();
}
