//! `/v1/top`: this member's current activity.

use super::query::Names;
use crate::api::call::{ALWAYS, Call, Outcome};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::model::KeyRange;
use crate::service::audit::{Heavies, SeenKind};
use crate::service::{PrefixSize, Slow, Top};
use hyper::StatusCode;
use std::time::Duration;

const TOP: Names = Names { allowed: &[&["for", "sizes"], ALWAYS] };
const LASTS: Duration = Duration::from_secs(2);
const LASTS_MIN: Duration = Duration::from_millis(10);
const LASTS_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.query(&TOP)?;
    call.accepts(&["application/json"])?;
    let lasts = query.duration("for")?.unwrap_or(LASTS);
    if !(LASTS_MIN..=LASTS_MAX).contains(&lasts) {
        return Err(Problem::parameter("for", "`for` is between 10ms and 60s"));
    }
    let Top { took, seen, watches, prefixes } = call.service.activity().observe(lasts, query.flag("sizes")?).await?;
    let mut json = Writer::with_capacity(16 << 10);
    json.open();
    json.text("member", &call.service.header().member_name);
    json.count("for_ms", u64::try_from(took.as_millis()).unwrap_or(u64::MAX));
    json.count("requests", seen.requests);
    json.name("operations");
    json.open_list();
    seen.kinds.iter().for_each(|kind| operation(&mut json, kind));
    json.close_list();
    heavies(&mut json, "keys", &seen.keys, |json, namespace, key| {
        within(json, namespace);
        json.key(key);
    });
    heavies(&mut json, "prefixes", &seen.prefixes, |json, namespace, prefix| {
        within(json, namespace);
        json.bytes("prefix", "prefix_base64", prefix);
    });
    heavies(&mut json, "clients", &seen.clients, |json, user, address| {
        let texts = [("user", user), ("address", address)];
        for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            json.text(name, &String::from_utf8_lossy(text));
        }
    });
    json.name("watches");
    json.open_list();
    for (namespace, slow) in &watches {
        watch(&mut json, namespace.as_deref(), slow);
    }
    json.close_list();
    match prefixes {
        None => json.raw("sizes", b"null"),
        Some(prefixes) => {
            json.name("sizes");
            json.open_list();
            for PrefixSize { prefix, keys, bytes } in prefixes.iter() {
                json.open();
                json.bytes("prefix", "prefix_base64", prefix);
                json.count("keys", *keys);
                json.count("bytes", *bytes);
                json.close();
            }
            json.close_list();
        }
    }
    json.close();
    call.json(StatusCode::OK, None, json)
}

fn operation(json: &mut Writer, kind: &SeenKind) {
    json.open();
    json.text("api", kind.api);
    json.text("operation", kind.operation);
    json.count("requests", kind.requests);
    json.count("failed", kind.failed);
    json.name("latency_us");
    json.open_list();
    for (longest, count) in &kind.latencies {
        json.open_list();
        json.item_raw(longest.to_string().as_bytes());
        json.item_raw(count.to_string().as_bytes());
        json.close_list();
    }
    json.close_list();
    json.close();
}

fn watch(json: &mut Writer, namespace: Option<&str>, Slow { revisions, in_history, ranges, reader }: &Slow) {
    json.open();
    json.count("behind", *revisions);
    json.bool("from_history", *in_history);
    let address = reader.address.map(|address| address.to_string());
    for (name, text) in [("namespace", namespace), ("user", reader.user.as_deref()), ("address", address.as_deref())] {
        if let Some(text) = text {
            json.text(name, text);
        }
    }
    json.name("on");
    json.open_list();
    ranges.iter().for_each(|followed| range(json, followed));
    json.close_list();
    json.close();
}

/// Writes a list of the busiest keys, prefixes or clients. `write` receives each item's owner (a namespace or a user)
/// and the item.
fn heavies(json: &mut Writer, name: &str, heavies: &Heavies, write: impl Fn(&mut Writer, &[u8], &[u8])) {
    json.name(name);
    json.open();
    json.count("missed_max", heavies.missed_max);
    json.name("items");
    json.open_list();
    for heavy in &heavies.things {
        let (owner, thing) = heavy.parts();
        json.open();
        write(json, owner, thing);
        json.count("requests", heavy.count);
        json.count("excess", heavy.excess);
        json.count("writes", heavy.writes);
        json.close();
    }
    json.close_list();
    json.close();
}

/// Writes the namespace, unless it is the default one.
fn within(json: &mut Writer, namespace: &[u8]) {
    if !namespace.is_empty() {
        json.text("namespace", &String::from_utf8_lossy(namespace));
    }
}

/// Writes a key range in the audit log's format.
fn range(json: &mut Writer, range: &KeyRange) {
    json.open();
    if let Some(key) = range.single_key() {
        json.key(key);
    } else if KeyRange::prefix(range.start.clone()) == *range {
        json.bytes("prefix", "prefix_base64", &range.start);
    } else {
        json.bytes("from", "from_base64", &range.start);
        if let Some(end) = &range.end {
            json.bytes("to", "to_base64", end);
        }
    }
    json.close();
}
