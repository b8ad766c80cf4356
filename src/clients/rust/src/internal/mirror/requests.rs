//! The requests of a mirror. This module must not know the mirror's state.

use super::{Contents, Target};
use crate::internal::http::{Client, Entry, Error, Method, Request};
use serde::Deserialize;
use std::sync::Arc;
use tenure_dial::internal::service_names::REASON_PREFIXES;

/// A member's limit for one watch.
pub const WATCH_TARGETS_MAX: usize = 64;
/// If a watch has too many targets, each of `REASON_PREFIXES` keeps at most this many.
const REASON_TARGETS_MAX: usize = 16;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Page<T> {
    revision: i64,
    items: Vec<T>,
    more: bool,
    next: Option<String>,
}

#[derive(Default, Deserialize)]
struct LogItem {
    revision: i64,
}

pub(super) fn add_target(request: Request, target: &Target) -> Request {
    request.append_param(if matches!(target, Target::Key(_)) { "key" } else { "prefix" }, target.name())
}

/// Returns the entries at a revision, by default the newest, and that revision.
pub(super) async fn list(
    client: &Client,
    target: &Target,
    revision: Option<i64>,
    contents: Contents,
) -> Result<(i64, Vec<Entry>), Error> {
    let request = Request::new(Method::Get, "/v1/kv").with_optional_param("revision", revision);
    let request = match target {
        Target::Key(key) => request.with("start", key).with("end", [key, &b"\0"[..]].concat()),
        Target::Prefix(prefix) => request.with("prefix", prefix),
    };
    let mut request = match contents {
        Contents::Names => request.flag("keys_only", true),
        Contents::Values => request,
        Contents::MarkedValues => request.header("Tenure-Secrets", "mark"),
    };
    let mut entries = Vec::new();
    loop {
        let page: Page<Entry> = client.send(&request).await?.json()?;
        if contents != Contents::Names {
            page.items.iter().try_for_each(|entry| entry.require_unmasked().map(drop))?;
        }
        entries.extend(page.items);
        match page.next.filter(|_| page.more) {
            Some(cursor) => request = request.with("cursor", cursor),
            None => return Ok((revision.unwrap_or(page.revision), entries)),
        }
    }
}

/// Asks for the store's identity, which only a watch reports.
pub(super) async fn fetch_store(client: &Client, target: &Target) -> Result<Option<Arc<str>>, Error> {
    let request = add_target(Request::new(Method::Get, "/v1/watch"), target).with("values", "false");
    // Unlike `send`, this does not wait for a free watch.
    match client.open_stream(&request.with("wait", "1ms")).await {
        Ok(answer) => Ok(answer.header("tenure-store").map(Into::into)),
        Err(error) if error.is_transient() && !error.has_code("throttled") => Err(error),
        // A limit on watches, or a proxy that refuses them, must not stop the updates.
        Err(_) => Ok(None),
    }
}

/// Returns the newest revision up to `revision` that wrote or deleted a key of the target, if the history still has one.
pub(super) async fn fetch_last_change(client: &Client, target: &Target, revision: i64) -> Result<Option<i64>, Error> {
    let request = add_target(Request::new(Method::Get, "/v1/log"), target).flag("keys_only", true);
    match client.send(&request.with("before", (revision + 1).to_string()).with("limit", "1")).await {
        Ok(answer) => Ok(answer.json::<Page<LogItem>>()?.items.first().map(|item| item.revision)),
        Err(error) if error.is_transient() => Err(error),
        // The revision may have been compacted meanwhile.
        Err(_) => Ok(None),
    }
}

/// Returns the targets, with common prefixes in place of those that do not fit into one watch. The reasons for absent
/// instances are hidden from a watch on a shorter prefix, so they keep targets of their own.
pub(super) fn choose_watched<'a>(targets: impl ExactSizeIterator<Item = &'a Target>) -> Vec<Target> {
    let reasons_max = if targets.len() > WATCH_TARGETS_MAX { REASON_TARGETS_MAX } else { WATCH_TARGETS_MAX };
    let mut others: Vec<_> = targets.cloned().collect();
    let take_reasons = |prefix: &&str| {
        shorten(others.extract_if(.., |target| target.name().starts_with(prefix.as_bytes())).collect(), reasons_max)
    };
    let reasons: Vec<_> = REASON_PREFIXES.iter().flat_map(take_reasons).collect();
    [shorten(others, WATCH_TARGETS_MAX - reasons.len()), reasons].concat()
}

fn shorten(targets: Vec<Target>, count_max: usize) -> Vec<Target> {
    if targets.len() <= count_max {
        return targets;
    }
    let names = targets.iter().map(Target::name);
    let common = names.reduce(|one, other| &one[..one.iter().zip(other).take_while(|(a, b)| a == b).count()]);
    vec![Target::from_prefix(common.unwrap_or_default())]
}
