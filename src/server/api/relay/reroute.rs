//! Sends a request again when its namespace has moved to another group, so that the client only waits.
//!
//! Invariants: only the member that the client is connected to does this; a request is repeated only after a response
//! that says that this is safe; the bodies that are kept for this share one budget, and a request whose body does
//! not fit is not repeated. This module must not know what a request asks for.

use super::Route;
use crate::api::State;
use crate::model::group::GroupId;
use crate::model::{Failure, Outcome, Why};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use hyper::http::request::Parts;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// How often a request is repeated while its namespace stays in one group.
const REPEATS_MAX: u32 = 4;
/// The first repeat is immediate, and each further one waits this much longer.
const PAUSE_STEP: Duration = Duration::from_millis(20);
const BODY_BYTES_MAX: usize = 4 << 20;
static KEPT_BYTES: Semaphore = Semaphore::const_new(64 << 20);

/// A response extension for the member that the client is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::api) enum Reroute {
    /// A repeat does no harm, and the reason for the failure may be that the namespace has moved.
    Repeat,
    /// The stream may end with a trailer that says where to continue it (see `resume`).
    Resume,
}

impl Reroute {
    /// Whether a request fails like this when its namespace has moved.
    pub(in crate::api) fn may_help_with(failure: &Failure) -> bool {
        matches!(
            failure,
            Failure::Unavailable { why: Why::NotReady | Why::ShuttingDown, outcome: Outcome::NotProposed }
        )
    }

    pub(in crate::api) fn from_response(response: &Response) -> Option<Self> {
        response.extensions().get().copied()
    }
}

/// A request that can be sent several times.
#[derive(Debug)]
pub(in crate::api) struct RepeatableRequest {
    pub(in crate::api) parts: Parts,
    /// `None` if the body is empty.
    body: Option<Arc<Mutex<Recording>>>,
    attempt: u32,
    /// The group that the last repeat was for, and how many it has had.
    group: Option<GroupId>,
    repeats: u32,
}

impl RepeatableRequest {
    pub(in crate::api) fn new(request: Request) -> Self {
        let (parts, body) = request.into_parts();
        let body = (!body.is_end_stream()).then(|| {
            let size = body.size_hint();
            Arc::new(Mutex::new(Recording { rest: body, size, kept: Some(KeptChunks::default()), attempt: 0 }))
        });
        Self { parts, body, attempt: 0, group: None, repeats: 0 }
    }

    /// Returns the request for the next attempt. The body of the attempt before can no longer be read.
    pub(in crate::api) fn next_attempt(&self) -> Request {
        let body = self.body.as_ref().map_or_else(Body::empty, |recording| {
            recording.lock().attempt = self.attempt;
            Body::new(RecordedBody { recording: Arc::clone(recording), attempt: self.attempt, chunks: 0, bytes: 0 })
        });
        Request::from_parts(self.parts.clone(), body)
    }

    /// Whether another attempt is worthwhile. If so, this member's table of groups has been brought up to date.
    pub(in crate::api) async fn prepare_repeat(&mut self, route: impl Fn(&Parts) -> Route<'_>, state: &State) -> bool {
        if !self.has_whole_body() || state.service.stopping().is_cancelled() {
            return false;
        }
        if route(&self.parts).find_group_of_movable_namespace(&self.parts, state).await.is_none() {
            return false;
        }
        state.service.groups().try_catch_up().await;
        let group = route(&self.parts).find_group_of_movable_namespace(&self.parts, state).await;
        self.repeats = if group == self.group { self.repeats + 1 } else { 0 };
        (self.group, self.attempt) = (group, self.attempt + 1);
        if self.repeats == REPEATS_MAX {
            return false;
        }
        if self.repeats > 0 {
            tokio::time::sleep(PAUSE_STEP * self.repeats).await;
        }
        // The attempt before may have read on meanwhile.
        self.has_whole_body()
    }

    fn has_whole_body(&self) -> bool {
        self.body.as_ref().is_none_or(|recording| recording.lock().kept.is_some())
    }

    /// Stops keeping the body, which the last attempt may go on reading for long.
    pub(in crate::api) fn into_parts(self) -> Parts {
        if let Some(recording) = self.body {
            recording.lock().stop_keeping();
        }
        self.parts
    }
}

#[derive(Debug)]
struct Recording {
    rest: Body,
    size: SizeHint,
    /// `None` once a chunk has been read and not kept.
    kept: Option<KeptChunks>,
    attempt: u32,
}

#[derive(Debug, Default)]
struct KeptChunks {
    chunks: Vec<Bytes>,
    budget: Option<SemaphorePermit<'static>>,
    is_final: bool,
}

impl Recording {
    fn stop_keeping(&mut self) {
        // The last attempt may not have read all the kept chunks yet.
        if let Some(kept) = &mut self.kept {
            kept.is_final = true;
        }
    }

    fn keep(&mut self, chunk: &Bytes) {
        let Some(mut kept) = self.kept.take().filter(|kept| !kept.is_final) else { return };
        let Some(mut budget) =
            u32::try_from(chunk.len()).ok().and_then(|bytes| KEPT_BYTES.try_acquire_many(bytes).ok())
        else {
            return;
        };
        kept.budget.take().into_iter().for_each(|earlier| budget.merge(earlier));
        if budget.num_permits() <= BODY_BYTES_MAX {
            kept.chunks.push(chunk.clone());
            self.kept = Some(KeptChunks { budget: Some(budget), ..kept });
        }
    }
}

/// One attempt's body: the kept chunks, and then the rest.
struct RecordedBody {
    recording: Arc<Mutex<Recording>>,
    attempt: u32,
    /// How many chunks and bytes this attempt has read.
    chunks: usize,
    bytes: u64,
}

impl HttpBody for RecordedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { recording, attempt, chunks, bytes } = &mut *self;
        let mut recording = recording.lock();
        if recording.attempt != *attempt {
            return Poll::Ready(Some(Err(axum::Error::new("the request has been sent elsewhere"))));
        }
        let frame = match recording.kept.as_ref().and_then(|kept| kept.chunks.get(*chunks)) {
            Some(chunk) => Some(Ok(Frame::data(chunk.clone()))),
            None => {
                let frame = ready!(Pin::new(&mut recording.rest).poll_frame(cx));
                match &frame {
                    Some(Ok(frame)) => frame.data_ref().into_iter().for_each(|chunk| recording.keep(chunk)),
                    // A repeat would take what has arrived for the whole body.
                    Some(Err(_)) => recording.kept = None,
                    None => recording.rest = Body::empty(),
                }
                frame
            }
        };
        if let Some(chunk) = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
            (*chunks, *bytes) = (*chunks + 1, *bytes + chunk.len() as u64);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        let recording = self.recording.lock();
        recording.attempt == self.attempt
            && recording.kept.as_ref().is_none_or(|kept| self.chunks >= kept.chunks.len())
            && recording.rest.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let total = self.recording.lock().size.exact();
        total.map(|total| SizeHint::with_exact(total.saturating_sub(self.bytes))).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    fn build_request(chunks: Vec<Result<Bytes, std::io::Error>>) -> RepeatableRequest {
        RepeatableRequest::new(Request::new(Body::from_stream(futures_util::stream::iter(chunks))))
    }

    #[tokio::test]
    async fn repeat_gets_the_whole_body_however_much_was_read_before() {
        for read in 0..=4 {
            let mut request = build_request(["a", "bc", "d"].map(|chunk| Ok(chunk.into())).into());
            let mut first = request.next_attempt().into_body();
            for _ in 0..read {
                first.frame().await;
            }
            request.attempt += 1;
            let second = request.next_attempt().into_body();
            request.into_parts();
            assert!(first.frame().await.unwrap().is_err());
            assert_eq!(second.collect().await.unwrap().to_bytes(), "abcd");
        }
    }

    #[tokio::test]
    async fn oversized_or_broken_body_is_not_kept() {
        let large = build_request(vec![Ok(vec![0; BODY_BYTES_MAX].into()), Ok("x".into())]);
        assert_eq!(large.next_attempt().collect().await.unwrap().to_bytes().len(), BODY_BYTES_MAX + 1);
        let broken = build_request(vec![Ok("x".into()), Err(std::io::Error::other("reset"))]);
        assert!(broken.next_attempt().collect().await.is_err());
        assert!(!large.has_whole_body() && !broken.has_whole_body());
    }
}
