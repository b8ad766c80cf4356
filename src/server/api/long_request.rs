//! Counts a watch, a wait or a hold against the member's memory for as long as it lasts, whether it is served here or
//! relayed. This module must not know what the request does.

use axum::body::Body;
use axum::http::Extensions;
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use parking_lot::Mutex;
use std::sync::Arc;
use tenure_model::limits::memory_shares::LONG_REQUEST_BYTES;
use tenure_model::{Failure, Rejection};
use tenure_net::Hangup;
use tenure_service::{Admission, CountedHold, Priority, Sender, Service, WatchClient};

/// The memory of an open watch, wait or hold. It is taken before the sender is known, who is counted later.
#[derive(Debug)]
pub(super) struct LongRequest {
    _memory: Admission,
    _share: HoldShare,
}

/// A request extension through which a hold, or a claim that waits, is counted toward its sender's share.
#[derive(Debug, Clone, Default)]
pub(super) struct HoldShare(Arc<Mutex<Option<CountedHold>>>);

impl HoldShare {
    /// Counts the request for its sender, instead of where an earlier attempt was counted.
    pub(super) fn assign(&self, service: &Service, sender: Sender) -> Result<(), Rejection> {
        let mut counted = self.0.lock();
        *counted = None;
        *counted = Some(service.namespace_table().count_hold(sender)?);
        Ok(())
    }
}

impl LongRequest {
    pub(super) fn admit(service: &Service, priority: Priority, extensions: &mut Extensions) -> Result<Self, Failure> {
        let (memory, share) =
            (service.memory().admit_long_request(priority, LONG_REQUEST_BYTES)?, HoldShare::default());
        if priority >= Priority::Write {
            extensions.insert(share.clone());
        }
        Ok(Self { _memory: memory, _share: share })
    }

    /// Keeps counting the request until the response's stream has ended.
    pub(super) fn attach_to(self, response: Response) -> Response {
        if response.body().size_hint().exact().is_some() {
            return response;
        }
        let keep = move |error| {
            let _until_body_is_dropped = &self;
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
