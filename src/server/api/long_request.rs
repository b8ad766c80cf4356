//! Counts a watch, a wait or a hold against the member's memory for as long as it lasts, whether it is served here or
//! relayed. This module must not know what the request does.

use crate::model::Failure;
use crate::model::limits::memory_shares::LONG_REQUEST_BYTES;
use crate::net::Hangup;
use crate::service::{Admission, Priority, Service, WatchClient};
use axum::body::Body;
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct LongRequest(Admission);

impl LongRequest {
    pub(super) fn admit(service: &Service, priority: Priority) -> Result<Self, Failure> {
        let admitted = service.memory().admit_long_request(priority, LONG_REQUEST_BYTES);
        if admitted.is_err() && priority == Priority::Renewal {
            service.delays().overload_signal().notify_one();
        }
        admitted.map(Self)
    }

    /// Keeps counting the request until the response's stream has ended.
    pub(super) fn attach_to(self, response: Response) -> Response {
        if response.body().size_hint().exact().is_some() {
            return response;
        }
        let keep = move |error| {
            let _until_body_is_dropped = &self.0;
            error
        };
        response.map(|body| Body::new(body.map_err(keep)))
    }
}

/// Registers the client of a watch stream. Add the `Hangup` to the response, so that the client can be cut off.
pub(super) fn register_watch_client(service: &Service) -> (Hangup, Arc<WatchClient>) {
    let hangup = Hangup::default();
    let own = hangup.clone();
    (hangup, service.watches().register_client(move || own.hang_up()))
}
