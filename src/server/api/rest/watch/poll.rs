//! Long-polling. Responds with the first available changes, or with none when the wait ends. Either way, the response
//! has the revision to continue from. A member that is cut off responds with an error, and not with "no changes".

use super::super::codec::revision::compacted_error;
use super::super::kv::TENURE_WAIT_MS;
use super::encode::{EventOptions, write_change_items, write_initial_item};
use crate::call::{Call, Outcome};
use crate::errors::problem::Problem;
use crate::json::Writer;
use hyper::StatusCode;
use std::time::Duration;
use tenure_model::limits::{SMALL_MESSAGE_BYTES_MAX, WAIT_MAX_MS, WATCH_POLL_BYTES_MAX};
use tenure_model::{Failure, Rejection, Revision, Why};
use tenure_service::{Change, Context, OnSecret, WatchRequest, WatchStart, WatchStep, WatchStream};

#[derive(Debug, Clone, Copy)]
pub(super) struct PollLimits {
    pub(super) wait: Duration,
    /// How long it may take after the wait to confirm that nothing has changed.
    pub(super) timeout: Duration,
    /// The maximum number of events. Revisions are never split, so the last one may exceed it.
    pub(super) limit: u64,
}

struct CollectedEvents {
    json: Writer,
    events: u64,
    revision: Option<Revision>,
    more: bool,
}

pub(super) async fn serve_long_poll(
    call: &mut Call,
    context: &Context,
    request: WatchRequest,
    shape: EventOptions,
    bounds: PollLimits,
) -> Outcome {
    let answer = call.service.watches().open_with(context, request, OnSecret::Mask).await?;
    let (mut header, mut stream) = (answer.header, answer.body);
    reject_start_ahead_of_store(call, context, stream.start_revision()).await?;
    let mut gathered = CollectedEvents { json: Writer::with_capacity(512), events: 0, revision: None, more: false };
    let (watches, wait) = (call.service.watches(), call.continuation().remaining_wait(bounds.wait));
    let first = tokio::select! {
        biased;
        first = tokio::time::timeout(wait, stream.next()) => first,
        failure = watches.wait_until_cut_off() => return Err(failure.into()),
    };
    if first.is_err() {
        let confirmed = tokio::time::timeout(bounds.timeout, watches.ensure_current()).await;
        confirmed.map_err(|_| Failure::not_proposed(Why::NoLeader))??;
    }
    let first = match first {
        Ok(first) => Some(first),
        // The revision at which the watch starts has been applied, but not yet published.
        Err(_) if stream.progress().is_none() => None,
        // However short the wait was, return the events that are already available.
        Err(_) => {
            stream.request_progress();
            Some(stream.next().await)
        }
    };
    if let Some(first) = first {
        collect_available_events(call, &mut stream, first, &mut gathered, shape, bounds.limit).await?;
    }
    let revision = gathered.revision.or(stream.progress()).unwrap_or(stream.start_revision());
    header.revision = revision;
    let mut json = Writer::with_capacity(gathered.json.len() + 64);
    json.begin_object();
    json.write_i64("revision", revision);
    json.write_field_name("events");
    json.begin_array();
    if gathered.events > 0 {
        json.append_fields(&gathered.json);
    }
    json.end_array();
    json.write_bool("more", gathered.more);
    json.end_object();
    let mut answered = call.json_response(StatusCode::OK, Some(header), json)?;
    let wait_ms = u64::try_from(bounds.wait.as_millis()).unwrap_or(WAIT_MAX_MS);
    answered.response.headers_mut().insert(TENURE_WAIT_MS, wait_ms.into());
    Ok(answered)
}

/// A client polls after a revision that it has seen. If the whole cluster has not reached it, it saw it in another store.
async fn reject_start_ahead_of_store(call: &Call, context: &Context, after: Revision) -> Result<(), Problem> {
    if !call.service.watches().is_ahead_of_store(context, WatchStart::After(after)).await? {
        return Ok(());
    }
    let detail = format!("revision {after} is ahead of this store, which is at {}", call.service.header().revision);
    Err(compacted_error(detail, call.service.past().compacted_revision())
        .with_hint("the store was probably set up anew: read the keys again, and poll after their revision"))
}

fn too_many_entries_error() -> Failure {
    let problem =
        "the entries do not fit in one response: read them with GET /v1/kv, then poll for changes after its revision";
    Rejection::invalid("initial", problem).into()
}

/// Collects the first changes and any that are available after them, up to the limits.
async fn collect_available_events(
    call: &Call,
    stream: &mut WatchStream,
    first: Option<WatchStep>,
    gathered: &mut CollectedEvents,
    shape: EventOptions,
    limit: u64,
) -> Result<(), Problem> {
    let (mut step, mut memory) = (first, None);
    // A large response takes about twice its size while it grows and is copied.
    let reserve = |bytes: usize| call.reserve_response_budget(bytes + bytes.saturating_sub(SMALL_MESSAGE_BYTES_MAX));
    loop {
        match step {
            Some(WatchStep::Changes(changes)) => {
                let added_bytes: usize = changes.iter().filter(|_| shape.values).map(Change::measure_bytes).sum();
                drop(memory.take());
                match reserve(gathered.json.len() + added_bytes) {
                    Ok(reserved) => memory = Some(reserved),
                    Err(problem) if gathered.events == 0 => return Err(problem),
                    Err(_) => {
                        gathered.more = true;
                        return Ok(());
                    }
                }
                for change in changes {
                    if gathered.events >= limit || gathered.json.len() >= WATCH_POLL_BYTES_MAX {
                        gathered.more = true;
                        return Ok(());
                    }
                    let message = stream.find_revoke_message(&change);
                    write_change_items(&mut gathered.json, &change, message.as_deref(), shape);
                    gathered.events += u64::try_from(change.events.events.len()).unwrap_or(u64::MAX);
                    gathered.revision = Some(change.events.revision);
                }
            }
            // No more events are available up to this revision.
            Some(WatchStep::Progress(revision)) => {
                gathered.revision = Some(revision);
                return Ok(());
            }
            // The collected events are complete. The next poll will report the failure.
            Some(WatchStep::Failed(_)) | None if gathered.events > 0 => return Ok(()),
            Some(WatchStep::Failed(failure)) => return Err(failure.into()),
            None => return Err(Failure::not_proposed(Why::ShuttingDown).into()),
            Some(WatchStep::Listed(entries)) => {
                gathered.events += u64::try_from(entries.len()).unwrap_or(u64::MAX);
                entries.iter().for_each(|kv| write_initial_item(&mut gathered.json, kv, shape));
                if gathered.events > limit || gathered.json.len() > WATCH_POLL_BYTES_MAX {
                    return Err(too_many_entries_error().into());
                }
                drop(memory.take());
                memory = Some(call.reserve_response_budget(gathered.json.len())?);
            }
            // The initial state is a complete response, so do not wait for changes.
            Some(WatchStep::Synced(revision)) => {
                gathered.revision = Some(revision);
                return Ok(());
            }
            Some(WatchStep::Reset(_)) => {}
        }
        // The next step may have to wait, and the watch's buffer covers only the last one.
        if let Some(reserved) = &mut memory {
            reserved.grow_to(gathered.json.len());
        }
        stream.request_progress();
        step = stream.next().await;
    }
}
