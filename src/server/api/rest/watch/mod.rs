//! `GET /v1/watch`: delivers changes as server-sent events, as NDJSON, or by long-poll.
//!
//! This module parses the request. `encode` writes events in the same shape for all three formats, `stream` serves
//! streams, and `poll` serves long-polls.

mod encode;
mod poll;
mod stream;

use super::codec::keys;
use super::codec::query::{AllowedParams, Query, parse_choice};
use super::codec::streaming::{NDJSON, SSE};
use super::list::parse_start_and_end;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome};
use crate::errors::problem::Problem;
use bytes::Bytes;
use encode::{EventOptions, Format};
use std::time::Duration;
use tenure_model::limits::{
    BOOKMARK_DEFAULT_MS, BOOKMARK_MAX_MS, BOOKMARK_MIN_MS, REVISION_MAX, TIMEOUT_DEFAULT_MS, WAIT_MAX_MS,
    WATCH_POLL_EVENTS_DEFAULT, WATCH_POLL_EVENTS_MAX, WATCH_TARGETS_MAX,
};
use tenure_model::{KeyRange, Revision};
use tenure_service::{Context, Kinds, OnCompacted, Point, ReadOptions, WatchRequest, WatchStart};

const LAST_EVENT_ID: &str = "last-event-id";
const TENURE_STORE: &str = "tenure-store";
const REPEATABLE: &[&str] = &["key", "prefix"];

const GET: AllowedParams = AllowedParams {
    allowed: &[
        &["key", "prefix", "start", "end", "after", "initial", "types", "values", "prev", "bookmarks"],
        &["wait", "limit", "on_compacted", "format", "min_revision"],
        NAMESPACE,
        ALWAYS,
    ],
};

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query_with_repeats(&GET, REPEATABLE)?;
    let (mut request, shape) = parse_watch_request(call, &query)?;
    let timeout = query.get_duration("timeout")?;
    if timeout.is_some_and(|timeout| timeout.is_zero()) {
        return Err(Problem::invalid_parameter("timeout", "`timeout` must be at least 1ms"));
    }
    let trail = call.trail.clone();
    let context = Context { trail, ..Context::new(call.caller.clone(), Duration::from_millis(TIMEOUT_DEFAULT_MS)) };
    if let (WatchStart::Now, Some(point)) = (request.start, query.get_revision_or_time("after")?) {
        let read = ReadOptions { min_revision: request.min_revision, ..ReadOptions::default() };
        request.start = WatchStart::After(match request.on_compacted {
            OnCompacted::Fail => call.resolve_revision(&context, read, Some(point)).await?,
            OnCompacted::Resync => {
                // A start below the oldest revision makes the watch begin with a reset.
                let resolved = call.resolve_point(&context, read, point).await?;
                resolved.revision - Revision::from(resolved.is_compacted())
            }
        });
    }
    let mut reply = match query.get_duration("wait")? {
        Some(wait) => {
            call.require_acceptable_type(&["application/json"])?;
            let wait = wait.min(Duration::from_millis(WAIT_MAX_MS));
            let limit =
                query.get_positive_int("limit")?.unwrap_or(WATCH_POLL_EVENTS_DEFAULT).min(WATCH_POLL_EVENTS_MAX);
            let timeout = timeout.unwrap_or(context.timeout);
            poll::serve_long_poll(call, &context, request, shape, poll::PollLimits { wait, timeout, limit }).await
        }
        None => {
            let format = choose_stream_format(call, &query)?;
            stream::serve_stream(call, &context, request, stream::StreamOptions { format, shape, timeout }).await
        }
    }?;
    if let Ok(store) = call.service.watches().format_store_id().try_into() {
        reply.response.headers_mut().insert(TENURE_STORE, store);
    }
    Ok(reply)
}

fn parse_watch_request(call: &Call, query: &Query) -> Result<(WatchRequest, EventOptions), Problem> {
    let initial = query.get_flag("initial")?;
    let polls = query.contains("wait");
    if polls {
        reject_stream_only_params(query)?;
    } else if query.get_positive_int("limit")?.is_some_and(|limit| limit != WATCH_POLL_EVENTS_DEFAULT) {
        return Err(Problem::invalid_parameter("limit", "`limit` applies only to long polls: add `wait`"));
    }
    let fallback = if initial { OnCompacted::Resync } else { OnCompacted::Fail };
    let choices = [("fail", OnCompacted::Fail), ("resync", OnCompacted::Resync)];
    let shape =
        EventOptions { values: query.get_optional_flag("values")?.unwrap_or(true), prev: query.get_flag("prev")? };
    let request = WatchRequest {
        targets: parse_targets(query)?,
        start: parse_start(call, query)?,
        initial,
        on_compacted: query.get_choice("on_compacted", &choices)?.unwrap_or(fallback),
        kinds: parse_event_kinds(query)?,
        prev: shape.prev,
        keys_only: !shape.values,
        progress_every: if polls { None } else { parse_bookmark_interval(query)? },
        min_revision: query.get_revision("min_revision")?,
    };
    Ok((request, shape))
}

/// Refuses the parameters that apply only to streams, unless they have their default. Called for long-polls.
fn reject_stream_only_params(query: &Query) -> Result<(), Problem> {
    let has_default_bookmarks = parse_bookmark_interval(query)? == Some(Duration::from_millis(BOOKMARK_DEFAULT_MS));
    for name in ["on_compacted", "bookmarks", "format"] {
        if query.contains(name) && !(name == "bookmarks" && has_default_bookmarks) {
            return Err(Problem::invalid_parameter(
                name,
                format!("`{name}` applies only to streams and cannot be used with `wait`"),
            ));
        }
    }
    Ok(())
}

/// Reads the watched keys, prefixes and at most one range. Without any, the watch covers all keys.
fn parse_targets(query: &Query) -> Result<Vec<KeyRange>, Problem> {
    let mut targets = Vec::new();
    for key in query.get_all("key") {
        targets.push(KeyRange::key(keys::validate_key(Bytes::copy_from_slice(key))?));
    }
    targets.extend(query.get_all("prefix").map(|prefix| KeyRange::prefix(Bytes::copy_from_slice(prefix))));
    targets.extend(parse_start_and_end(query)?);
    if targets.is_empty() {
        targets.push(KeyRange::all());
    }
    if targets.len() > WATCH_TARGETS_MAX {
        let name = if query.contains("prefix") { "prefix" } else { "key" };
        let detail =
            format!("the watch has {} keys, prefixes and ranges, the limit is {WATCH_TARGETS_MAX}", targets.len());
        return Err(
            Problem::invalid_parameter(name, detail).with_hint("watch a common prefix, or open several streams")
        );
    }
    Ok(targets)
}

fn parse_start(call: &Call, query: &Query) -> Result<WatchStart, Problem> {
    // A time is resolved to a revision later, in `get`.
    let after = query.get_revision_or_time("after")?.and_then(|point| match point {
        Point::Revision(revision) => Some(revision),
        Point::At(_) | Point::Ago(_) => None,
    });
    let last = read_last_event_id(call)?;
    // A browser always reconnects with its original URL, so `Last-Event-ID` takes precedence.
    Ok(last.or(after).map_or(WatchStart::Now, WatchStart::After))
}

/// Returns the revision in `Last-Event-ID`, which is the last one that a reconnecting client saw.
pub(super) fn read_last_event_id(call: &Call) -> Result<Option<Revision>, Problem> {
    match call.header_text(LAST_EVENT_ID)?.map(str::trim) {
        None | Some("") => Ok(None),
        Some(id) => parse_last_event_id(id).map(Some),
    }
}

fn parse_last_event_id(id: &str) -> Result<Revision, Problem> {
    let revision = id.parse().ok().filter(|revision| (0..=REVISION_MAX).contains(revision) && !id.starts_with('+'));
    revision.ok_or_else(|| {
        Problem::invalid_parameter(LAST_EVENT_ID, "`Last-Event-ID` must be a revision that you received from a watch")
    })
}

fn parse_event_kinds(query: &Query) -> Result<Kinds, Problem> {
    let Some(text) = query.get_string("types")? else { return Ok(Kinds::ALL) };
    let mut kinds = Kinds { puts: false, deletes: false };
    for kind in text.split(',') {
        if parse_choice("types", kind, &[("put", true), ("delete", false)])? {
            kinds.puts = true;
        } else {
            kinds.deletes = true;
        }
    }
    Ok(kinds)
}

fn parse_bookmark_interval(query: &Query) -> Result<Option<Duration>, Problem> {
    if query.get_bytes("bookmarks") == Some(b"off") {
        return Ok(None);
    }
    let every = query.get_duration("bookmarks").map_err(|_| invalid_bookmarks_error())?;
    let every = every.unwrap_or(Duration::from_millis(BOOKMARK_DEFAULT_MS));
    let allowed = Duration::from_millis(BOOKMARK_MIN_MS)..=Duration::from_millis(BOOKMARK_MAX_MS);
    if allowed.contains(&every) { Ok(Some(every)) } else { Err(invalid_bookmarks_error()) }
}

fn invalid_bookmarks_error() -> Problem {
    Problem::invalid_parameter("bookmarks", "`bookmarks` must be `off`, or a duration between 1s and 5m")
}

fn choose_stream_format(call: &Call, query: &Query) -> Result<Format, Problem> {
    if let Some(format) = query.get_choice("format", &[("sse", Format::Sse), ("ndjson", Format::Ndjson)])? {
        return Ok(format);
    }
    Ok(if call.negotiate_media_type(&[NDJSON, SSE])? == SSE { Format::Sse } else { Format::Ndjson })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors::status::Code;

    fn parse_query(raw: &str) -> Query {
        Query::parse_with_extra_names(Some(raw), &GET, &[], REPEATABLE).unwrap()
    }

    #[test]
    fn watch_accepts_up_to_64_keys_prefixes_and_ranges() {
        let found = parse_targets(&parse_query("key=a&prefix=b/&key=c&start=x&end=y")).unwrap();
        let span = KeyRange { start: "x".into(), end: Some("y".into()) };
        assert_eq!(found, [KeyRange::key("a"), KeyRange::key("c"), KeyRange::prefix("b/"), span]);
        assert_eq!(parse_targets(&parse_query("")).unwrap(), [KeyRange::all()]);
        assert_eq!(parse_targets(&parse_query("prefix=")).unwrap(), [KeyRange::all()]);
        let keys = |count: usize| (0..count).map(|at| format!("key={at}")).collect::<Vec<_>>().join("&");
        assert_eq!(parse_targets(&parse_query(&keys(64))).unwrap().len(), 64);
        for bad in [keys(65), "key=".to_owned(), "start=a".to_owned(), format!("key={}", "k".repeat(4097))] {
            assert!(parse_targets(&parse_query(&bad)).is_err(), "{bad:.20}");
        }
    }

    #[test]
    fn event_types_and_bookmark_interval_are_validated() {
        assert_eq!(parse_event_kinds(&parse_query("")).unwrap(), Kinds::ALL);
        assert_eq!(parse_event_kinds(&parse_query("types=delete,put")).unwrap(), Kinds::ALL);
        assert_eq!(parse_event_kinds(&parse_query("types=delete")).unwrap(), Kinds { puts: false, deletes: true });
        for bad in ["types=", "types=PUT", "types=put,", "types=put delete"] {
            assert_eq!(parse_event_kinds(&parse_query(bad)).unwrap_err().code(), Code::InvalidParameter, "{bad}");
        }
        assert_eq!(parse_bookmark_interval(&parse_query("")).unwrap(), Some(Duration::from_secs(5)));
        assert_eq!(parse_bookmark_interval(&parse_query("bookmarks=off")).unwrap(), None);
        assert_eq!(parse_bookmark_interval(&parse_query("bookmarks=300")).unwrap(), Some(Duration::from_secs(300)));
        for bad in ["bookmarks", "bookmarks=999ms", "bookmarks=301s", "bookmarks=on"] {
            assert!(parse_bookmark_interval(&parse_query(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn last_event_id_must_be_a_revision() {
        assert_eq!(parse_last_event_id("42").unwrap(), 42);
        for bad in ["-1", "+1", "x", "9007199254740992", "1.0"] {
            assert!(parse_last_event_id(bad).is_err(), "{bad}");
        }
    }
}
