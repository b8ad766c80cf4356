//! The relaying member's side: chooses a holder, sends it the request, and returns its response.
//!
//! Invariants: another holder is tried only if the first has certainly not got the request; a group's requests go to the
//! same holder for as long as it works, so that stale reads rarely go back in time.
//!
//! This module must not know how members connect to each other.

use super::disconnect::{
    TENURE_CLIENT_CLOSED, TENURE_ON_DISCONNECT, UNLESS_RENEWED, WATCHING_ACK_TIMEOUT, wait_for_ending,
};
use super::envelope::{self, Headers, RequestHead, ResponseHead};
use super::holds::{end_when_client_is_silent, run_if_dropped};
use super::route::Destination;
use crate::State;
use crate::access::credentials::{client_ip, find_certified_name};
use crate::access::other_hosts;
use crate::etcd::ByGateway;
use axum::BoxError;
use axum::body::Body;
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::header::{CONTENT_LENGTH, EXPECT, HeaderValue};
use hyper::http::request::Parts;
use hyper::{StatusCode, Version};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::group::GroupId;
use tenure_model::{Failure, Outcome, Why};
use tenure_net::relay::{RelayBody, RelayError, RelayTransport};
use tenure_net::{AckTimeout, ClientProbe, Encrypted, StreamEnd};

#[derive(Debug)]
pub(crate) struct Relay {
    transport: Arc<dyn RelayTransport>,
    /// For each group, the turn of the holder that is tried first.
    turns: Mutex<BTreeMap<GroupId, u64>>,
}

impl Relay {
    pub(crate) fn new(transport: Arc<dyn RelayTransport>) -> Self {
        Self { transport, turns: Mutex::default() }
    }

    /// # Errors
    /// `NoLeader`. The outcome is unknown if the connection was lost after the request was sent.
    pub(crate) async fn pass_on(
        &self,
        state: &State,
        to: Destination,
        mut parts: Parts,
        body: Body,
        may_last_long: bool,
    ) -> Result<Response, Failure> {
        let Destination { group, holders, namespace } = to;
        // This member answers `Expect: 100-continue` itself, when it starts to read the body.
        parts.headers.remove(EXPECT);
        other_hosts::mark_before_relaying(&mut parts, state);
        let head = RequestHead {
            group,
            method: parts.method.to_string(),
            uri: parts.uri.to_string(),
            headers: Headers::from_map(&parts.headers),
            client: client_ip(&parts.extensions),
            is_encrypted: parts.extensions.get::<Encrypted>().is_some(),
            certified_name: find_certified_name(&parts.extensions, state.options.client_naming).map(str::to_owned),
            namespace: namespace.map(|name| name.to_string()),
            is_from_gateway: parts.extensions.get::<ByGateway>().is_some(),
        };

        // Only the hold of a lease needs its head again.
        let hold_head = (may_last_long && parts.uri.path().starts_with("/v1/leases/")).then(|| head.clone());

        let has_client_failed = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_client_failed);
        let body = Body::new(body.map_err(move |error| {
            flag.store(true, Ordering::Relaxed);
            error
        }));
        let mut request = envelope::seal(head, body).map_err(|error| Failure::Fault(error.to_string()))?;

        // The first holder is chosen at random, so that members do not all relay to the same one.
        let first = *self.turns.lock().entry(group).or_insert_with(|| state.entropy.next_u64() >> 32);
        let in_turn = holders.iter().cycle().skip(usize::try_from(first).unwrap_or(0) % holders.len().max(1));
        for (turn, holder) in (first..).zip(in_turn).take(holders.len()) {
            let (why, unsent) = match self.exchange(*holder, request, may_last_long).await {
                // This holder has handled the request, so only later requests go to another one.
                Ok((response, should_try_another)) => {
                    if should_try_another {
                        self.end_turn(group, turn);
                    }
                    return Ok(match hold_head {
                        Some(head) => self.pass_on_close(state, *holder, head, parts, response),
                        None => response,
                    });
                }
                Err(RelayError::NotSent { why, body }) => (why, body.ok_or(Outcome::NotProposed)),
                // The holder may have applied the request, so sending it to another could apply it twice.
                Err(RelayError::Lost(why)) => (why, Err(Outcome::Unknown)),
            };

            tracing::debug!(group, holder = format!("{holder:x}"), why, "failed to relay a request");
            // A body that the client broke off is not the holder's fault. Changing holders without need could make
            // other clients' stale reads go back in time.
            if !has_client_failed.load(Ordering::Relaxed) {
                self.end_turn(group, turn);
            }
            request = unsent.map_err(|outcome| Failure::Unavailable { why: Why::NoLeader, outcome })?;
        }
        Err(Failure::not_proposed(Why::NoLeader))
    }

    /// The holder cannot see how the client's connection ends, so it keeps a lease that is held with `unless_renewed`.
    /// If the client closes the stream, this tells the holder with a second request.
    fn pass_on_close(
        &self,
        state: &State,
        holder: u64,
        head: RequestHead,
        mut parts: Parts,
        mut response: Response,
    ) -> Response {
        if response.headers().get(TENURE_ON_DISCONNECT).is_none_or(|action| action != UNLESS_RENEWED) {
            return response;
        }
        // `open_response` gives a probe only to a stream that renews the lease.
        let renews = response.extensions().get::<ClientProbe>().is_some();
        if !renews && parts.version < Version::HTTP_2 {
            response.extensions_mut().insert(AckTimeout(WATCHING_ACK_TIMEOUT));
        }
        let client = response.extensions_mut().get_or_insert_default::<ClientProbe>().clone();
        let uri = parts.uri.path().to_owned();
        parts.headers.remove(CONTENT_LENGTH);
        parts.headers.insert(TENURE_CLIENT_CLOSED, HeaderValue::from_static("true"));
        let head = RequestHead { uri, headers: Headers::from_map(&parts.headers), ..head };
        let (service, transport) = (state.service.clone(), Arc::clone(&self.transport));
        let tell_holder = async move {
            if wait_for_ending(&client, &service).await == StreamEnd::ClosedByClient
                && let Ok(request) = envelope::seal(head, Body::empty())
                && let Ok(response) = transport.send(holder, request, false).await
            {
                open_response(response).await.ok();
            }
        };
        response.map(|body| run_if_dropped(body, state.tasks.clone(), Box::pin(tell_holder)))
    }

    /// Moves on to the next holder, unless another request has done that already.
    fn end_turn(&self, group: GroupId, turn: u64) {
        self.turns.lock().entry(group).and_modify(|current| *current = (*current).max(turn + 1));
    }

    async fn exchange(
        &self,
        holder: u64,
        request: RelayBody,
        may_last_long: bool,
    ) -> Result<(Response, bool), RelayError> {
        let response = self.transport.send(holder, request, may_last_long).await?;
        open_response(response).await.map_err(|error| RelayError::Lost(error.to_string()))
    }
}

/// Returns the response, and whether the next request should go to another holder.
async fn open_response(sealed: RelayBody) -> Result<(Response, bool), BoxError> {
    let (ResponseHead { status, headers, should_try_another, ack_timeout, hold_ttl, reroute }, body) =
        envelope::open(sealed).await?;
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(status)?;
    *response.headers_mut() = headers.into_map()?;
    // The client's connection ends at this member, so only here can its loss be noticed in time.
    if let Some(timeout) = ack_timeout {
        response.extensions_mut().insert(AckTimeout(timeout));
    }
    // Only this member can repeat the request or resume its stream when the namespace moves. Without the extension, the
    // client would get the old group's error, or its stream would end.
    if let Some(reroute) = reroute {
        response.extensions_mut().insert(reroute);
    }
    if let Some(ttl) = hold_ttl {
        let probe = ClientProbe::default();
        response.extensions_mut().insert(probe.clone());
        response = response.map(|body| end_when_client_is_silent(body, probe, ttl));
    }
    Ok((response, should_try_another))
}
