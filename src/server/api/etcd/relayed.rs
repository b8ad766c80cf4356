//! Relays a gRPC call to a member of its namespace's group, and reports a lost connection as gRPC clients expect it.
//!
//! This module must not know which member is chosen, or how it is reached.

use super::errors::{asks_for_leader, failure_to_status, status_to_trailers, to_resumable_status};
use super::methods::MethodDef;
use super::status_response;
use crate::State;
use crate::access::check::Protocol;
use crate::access::required::RequiredAccess;
use crate::relay::{Relay, Route};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::{StreamExt, future};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::{Body as _, Frame};
use std::convert::Infallible;
use std::ops::ControlFlow;
use tenure_model::{Failure, Outcome, Why};

pub(super) fn build_route(required_access: RequiredAccess) -> Route<'static> {
    Route { protocol: Protocol::Etcd, required_access, namespace_in_path: None, group_in_path: None }
}

/// Answers the call, or gives the request back if this member should answer it.
pub(super) async fn try_relay(
    state: &State,
    relay: &Relay,
    request: Request,
    method: &MethodDef,
) -> ControlFlow<Response, Request> {
    let (parts, body) = request.into_parts();
    let Some(destination) = build_route(method.required_access).find_destination(&parts, state).await else {
        return ControlFlow::Continue(Request::from_parts(parts, body));
    };
    let (may_last_long, needs_leader) = (method.is_long(), asks_for_leader(&parts.headers));
    ControlFlow::Break(match relay.pass_on(state, destination, parts, body, may_last_long).await {
        Ok(response) if response.body().is_end_stream() => response,
        Ok(response) => response.map(end_with_status_on_error),
        Err(failure) => {
            let resumable = to_resumable_status(&failure, needs_leader).filter(|_| method.refuses_on_stream);
            status_response(resumable.unwrap_or_else(|| failure_to_status(&failure)))
        }
    })
}

/// A reset stream would look like an internal error, after which etcd's clients do not resume a watch.
fn end_with_status_on_error(body: Body) -> Body {
    let frames = BodyStream::new(body).scan(false, |has_ended, frame| {
        let frame = (!*has_ended).then(|| frame.unwrap_or_else(|_| connection_lost_frame()));
        *has_ended = frame.as_ref().is_none_or(Frame::is_trailers);
        future::ready(frame.map(Ok::<_, Infallible>))
    });
    Body::new(StreamBody::new(frames))
}

fn connection_lost_frame() -> Frame<Bytes> {
    let failure = Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::Unknown };
    Frame::trailers(status_to_trailers(&failure_to_status(&failure)))
}
