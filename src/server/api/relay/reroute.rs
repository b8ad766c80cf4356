//! Sends a request again when its namespace has moved to another group, so that the client only waits.
//!
//! Invariants: only the member that the client is connected to does this; a request is repeated only after a response
//! that says that this is safe, and only if its body was kept. This module must not know what a request asks for.

use super::recording::Recording;
use super::{Continuation, Progress, Route};
use crate::State;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::HeaderMap;
use hyper::body::Body as _;
use hyper::http::request::Parts;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::Clock;
use tenure_model::group::GroupId;
use tenure_model::{Failure, Outcome, Why};

/// How often a request is repeated while its namespace stays in one group.
const REPEATS_MAX: u32 = 4;
/// The first repeat is immediate, and each further one waits this much longer.
const PAUSE_STEP: Duration = Duration::from_millis(20);

/// A response extension for the member that the client is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reroute {
    /// A repeat does no harm, and the reason for the failure may be that the namespace has moved.
    Repeat,
    /// The stream may end with a trailer that says where to continue it (see `resume`).
    Resume,
}

impl Reroute {
    /// Whether a request fails like this when its namespace has moved.
    pub(crate) fn may_help_with(failure: &Failure) -> bool {
        matches!(
            failure,
            Failure::Unavailable { why: Why::NotReady | Why::ShuttingDown, outcome: Outcome::NotProposed }
        )
    }

    pub(crate) fn from_response(response: &Response) -> Option<Self> {
        response.extensions().get().copied()
    }
}

/// A request that can be sent several times.
#[derive(Debug)]
pub(crate) struct RepeatableRequest {
    pub(super) parts: Parts,
    /// `None` if the body is empty.
    body: Option<Recording>,
    clock: Arc<dyn Clock>,
    received_at: Duration,
    progress: Option<Progress>,
    /// The group that the last repeat was for, and how many it has had.
    group: Option<GroupId>,
    repeats: u32,
}

impl RepeatableRequest {
    pub(crate) fn new(request: Request, state: &State) -> Self {
        let (parts, body) = request.into_parts();
        let (body, clock) = (
            (!body.is_end_stream()).then(|| Recording::new(body, state.service.memory().recordings())),
            Arc::clone(&state.clock),
        );
        Self { parts, body, received_at: clock.monotonic(), clock, progress: None, group: None, repeats: 0 }
    }

    /// Keeps only copies of the body's most recent chunks. Use this for a stream of requests, which may last for days.
    pub(crate) fn keep_recent_copies(&self) {
        self.body.iter().for_each(|body| body.keep_recent_copies(Arc::clone(&self.clock)));
    }

    pub(crate) fn next_attempt(&self) -> Request {
        Request::from_parts(self.parts.clone(), self.body.as_ref().map_or_else(Body::empty, Recording::open))
    }

    /// Takes the progress out of a response's headers or trailers. Returns whether there was any.
    pub(crate) fn take_progress(&mut self, headers: &mut HeaderMap) -> bool {
        let Some(Continuation { progress, .. }) = Continuation::remove_from(headers) else { return false };
        self.progress = progress;
        true
    }

    /// Whether another attempt is worthwhile. If so, this member's table of groups has been brought up to date.
    pub(crate) async fn prepare_repeat(&mut self, route: impl Fn(&Parts) -> Route<'_>, state: &State) -> bool {
        if state.service.stopping().is_cancelled()
            || !route(&self.parts).is_for_movable_namespace(&self.parts, state).await
        {
            return false;
        }

        state.service.groups().try_catch_up().await;
        let group = route(&self.parts).find_group_of_movable_namespace(&self.parts, state).await;
        // The count starts again in each new group, so that a request can follow several moves in a row.
        self.repeats = if group == self.group { self.repeats + 1 } else { 0 };
        self.group = group;
        if self.repeats == REPEATS_MAX {
            return false;
        }

        if self.repeats > 0 {
            tokio::time::sleep(PAUSE_STEP * self.repeats).await;
        }
        self.try_rewind()
    }

    /// Prepares the attempt that continues a stream.
    pub(super) fn prepare_resume(&mut self) -> bool {
        // A stream may outlive many moves, so the repeats for an earlier one must not count against this one.
        self.group = None;
        self.try_rewind()
    }

    fn try_rewind(&mut self) -> bool {
        let elapsed = self.clock.monotonic().saturating_sub(self.received_at);
        let continuation = Continuation::new(elapsed, self.progress.clone());
        self.parts.headers.extend(continuation.to_headers());
        self.body.as_ref().is_none_or(|body| body.try_rewind(continuation.body_offset()))
    }
}
