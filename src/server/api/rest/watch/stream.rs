//! Serves a watch as a stream of lines, with backpressure. The next step is requested only after the previous one has
//! been handed to the connection.
//!
//! A member that is cut off sends no bookmarks, and keeps the stream open. A browser's `EventSource` does not notice
//! silence, but it resumes by itself, so its stream ends instead.

use super::encode::{EventOptions, EventWriter, Format};
use super::read_last_event_id;
use crate::access::browser::is_from_browser;
use crate::access::credentials::client_ip;
use crate::body::Body;
use crate::call::{Call, Outcome, Reply};
use crate::errors::problem::Problem;
use crate::long_request::register_watch_client;
use crate::relay::ResumePoint;
use crate::rest::codec::streaming::{NDJSON, SSE, SSE_RETRY, reply_with_stream};
use bytes::Bytes;
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::{FutureExt as _, Stream, stream};
use hyper::Version;
use hyper::header::{CONNECTION, HeaderValue};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::Clock;
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_model::{Failure, Rejection, Why};
use tenure_service::{Context, OnCompacted, OnSecret, WatchRequest, WatchStart, WatchStep, WatchStream, attach_guard};
use tokio::time::Sleep;

#[derive(Debug, Clone, Copy)]
pub(super) struct StreamOptions {
    pub(super) format: Format,
    pub(super) shape: EventOptions,
    /// The stream ends cleanly after this long.
    pub(super) timeout: Option<Duration>,
}

pub(super) async fn serve_stream(
    call: &mut Call,
    context: &Context,
    request: WatchRequest,
    manner: StreamOptions,
) -> Outcome {
    let is_event_source = manner.format == Format::Sse && is_from_browser(&call.parts.headers);
    let mut reply = match open_stream(call, context, request, manner, is_event_source).await {
        // An `EventSource` that reconnects would give up for good at any status but 200.
        Err(failure @ Failure::Unavailable { .. }) if is_event_source && read_last_event_id(call)?.is_some() => {
            let (mut lines, header) = (EventWriter::new(Format::Sse, 256), call.service.header());
            lines.write_problem(&failure.into(), header.revision, &call.request_id);
            reply_with_stream(header, Body::from_stream(stream::iter([Ok(lines.into_bytes().into())])), SSE)
        }
        Err(failure @ Failure::Rejected(Rejection::FutureRevision { .. })) => {
            return Err(Problem::from(failure).with_hint("this is another store: start over without `Last-Event-ID`"));
        }
        opened => opened?,
    };
    // With a new connection for each stream, a load balancer can choose a healthy member.
    if is_event_source && call.parts.version == Version::HTTP_11 {
        reply.response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(reply)
}

async fn open_stream(
    call: &mut Call,
    context: &Context,
    request: WatchRequest,
    manner: StreamOptions,
    is_event_source: bool,
) -> Result<Reply, Failure> {
    let watches = call.service.watches();
    // `after` may name a future revision on purpose, but an event id is always one that the client has seen.
    if let WatchStart::After(requested) = request.start
        && request.on_compacted == OnCompacted::Fail
        && matches!(read_last_event_id(call), Ok(Some(_)))
        && watches.is_ahead_of_store(context, request.start).await?
    {
        return Err(Rejection::FutureRevision { requested, current: call.service.header().revision }.into());
    }
    let mut answer = watches.open_with(context, request, OnSecret::Mask).await?;
    let (hangup, client) = register_watch_client(&call.service);
    answer.body.set_client(client);
    answer.body.record_client_address(client_ip(&call.parts.extensions));
    let resumption = call.service.namespace().map(|_| {
        let clock = Arc::clone(&call.state.clock);
        Resumption { point: ResumePoint::default(), opened_at: clock.monotonic(), clock }
    });
    let resume_point = resumption.as_ref().map(|resumption| resumption.point.clone());
    // Boxed, because the future that owns it would otherwise hold it twice, and there may be very many watches.
    let lines = Box::new(OpenWatch {
        stream: answer.body,
        options: manner,
        has_started: false,
        deadline: manner.timeout.map(|timeout| Box::pin(tokio::time::sleep(timeout))),
        cut_off: is_event_source.then(|| {
            let service = call.service.clone();
            async move { service.watches().wait_until_cut_off().await }.boxed()
        }),
        has_ended: false,
        request_id: call.request_id.clone(),
        resumption,
    });
    let content_type = match manner.format {
        Format::Sse => SSE,
        Format::Ndjson => NDJSON,
    };
    let mut reply = reply_with_stream(answer.header, Body::from_stream(lines.into_stream()), content_type);
    reply.response.extensions_mut().insert(hangup);
    if let Some(point) = resume_point {
        reply.response.extensions_mut().insert(point);
    }
    Ok(reply)
}

struct OpenWatch {
    stream: WatchStream,
    options: StreamOptions,
    has_started: bool,
    deadline: Option<Pin<Box<Sleep>>>,
    /// Only for an `EventSource`.
    cut_off: Option<BoxFuture<'static, Failure>>,
    has_ended: bool,
    request_id: String,
    /// `None` in `default`, which never moves.
    resumption: Option<Resumption>,
}

/// What is needed to continue the stream after its namespace has moved.
struct Resumption {
    point: ResumePoint,
    clock: Arc<dyn Clock>,
    opened_at: Duration,
}

impl OpenWatch {
    fn into_stream(self: Box<Self>) -> impl Stream<Item = io::Result<Bytes>> + Send {
        stream::unfold(self, |mut open| async move {
            let chunk = open.next_chunk().await?;
            Some((Ok(chunk), open))
        })
    }

    async fn next_chunk(&mut self) -> Option<Bytes> {
        let format = self.options.format;
        if !std::mem::replace(&mut self.has_started, true) && format == Format::Sse {
            return Some(Bytes::from_static(SSE_RETRY));
        }
        let step = match (&mut self.deadline, &mut self.cut_off) {
            _ if self.has_ended => return None,
            (None, None) => self.stream.next().await,
            (deadline, cut_off) => tokio::select! {
                biased;
                Some(()) = OptionFuture::from(deadline.as_mut()) => return None,
                step = self.stream.next() => step,
                Some(failure) = OptionFuture::from(cut_off.as_mut()) => return Some(self.end_event_source(failure)),
            },
        };
        if step.is_none() {
            self.record_resume_point();
        }
        let mut lines = self.encode_step(step?);
        let Some(mut buffer) = self.stream.take_buffer() else { return Some(lines.into()) };
        if lines.len() > SMALL_MESSAGE_BYTES_MAX {
            lines.shrink_to_fit();
        }
        buffer.grow_to(lines.capacity());
        Some(attach_guard(buffer, lines.into()))
    }

    /// The last event has an id, because the browser may have none to resume from yet.
    fn end_event_source(&mut self, failure: Failure) -> Bytes {
        self.has_ended = true;
        let id = self.stream.find_delivered_revision().map(|revision| format!("id: {revision}\n"));
        [id.unwrap_or_default().into_bytes(), self.encode_step(WatchStep::Failed(failure))].concat().into()
    }

    fn record_resume_point(&self) {
        let Some(Resumption { point, clock, opened_at }) = &self.resumption else { return };
        let Some(revision) = self.stream.find_resume_revision() else { return };
        let passed = clock.monotonic().saturating_sub(*opened_at);
        let left = self.options.timeout.map(|timeout| timeout.saturating_sub(passed));
        let timeout = left.map(|left| format!("&timeout={}ms", left.as_millis().max(1))).unwrap_or_default();
        point.set_params(format!("after={revision}{timeout}"));
    }

    fn encode_step(&self, step: WatchStep) -> Vec<u8> {
        let StreamOptions { format, shape, .. } = self.options;
        let mut lines = EventWriter::new(format, 256);
        match step {
            WatchStep::Listed(entries) => lines.write_initial_entries(&entries, shape, self.stream.has_more_to_list()),
            WatchStep::Changes(changes) => changes.iter().for_each(|change| {
                lines.write_change(change, self.stream.find_revoke_message(change).as_deref(), shape);
            }),
            WatchStep::Synced(revision) => lines.write_marker("synced", revision),
            WatchStep::Progress(revision) => lines.write_bookmark(revision, self.stream.find_confirmed_time(revision)),
            WatchStep::Reset(revision) => lines.write_marker("reset", revision),
            WatchStep::Failed(failure) => {
                if let Failure::Fault(fault) = &failure {
                    tracing::error!(request_id = self.request_id, fault, "internal error in a watch");
                }
                let revision = match &failure {
                    Failure::Rejected(Rejection::Compacted { current, .. }) => *current,
                    _ => self.stream.progress().unwrap_or(self.stream.start_revision()),
                };
                let is_starved = matches!(failure, Failure::Unavailable { why: Why::Overloaded, .. });
                let mut problem = Problem::from(failure);
                if is_starved {
                    let detail = "watchers that do not read have filled this member's watch buffers".to_owned();
                    problem =
                        problem.with_detail(detail).with_hint("resume the watch, or raise the member's memory limit");
                }
                lines.write_problem(&problem, revision, &self.request_id);
            }
        }
        lines.into_bytes()
    }
}
