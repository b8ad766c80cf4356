//! The holder's side: turns a relayed request into an ordinary one, and seals the response.
//!
//! Invariant: nothing about the connection between the members reaches a handler. In particular, the relaying member's
//! certificate is never taken for the client's.
//!
//! This module must not know what a request asks for.

use super::envelope::{self, Headers, RequestHead, ResponseHead};
use super::holds::{HoldTtl, keep_if_relay_is_lost};
use super::stalled::end_on_hangup;
use crate::State;
use crate::access::credentials::Relayed;
use crate::access::resolve_namespace::ResolvedNamespace;
use crate::etcd::ByGateway;
use axum::BoxError;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures_util::future::BoxFuture;
use hyper::Version;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_net::relay::{RelayBody, RelayReply};
use tenure_net::{AckTimeout, Client, ClientProbe, Encrypted, Hangup};
use tenure_service::PlantedBug;

/// Answers a relayed request with `handler`. One that is malformed gets an empty response.
pub(crate) async fn serve_relayed(
    state: &State,
    handler: &(dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync),
    sealed: RelayBody,
) -> RelayReply {
    let served = async {
        let (head, body): (RequestHead, _) = envelope::open(sealed).await?;
        let group = head.group;
        let response = handler(build_request(head, body)?).await;
        seal_response(state, response, !state.service.groups().can_serve(group))
    };
    served.await.unwrap_or_else(|error| {
        tracing::debug!(%error, "a relayed request is malformed");
        RelayReply { body: RelayBody::default(), probe: None }
    })
}

fn build_request(head: RequestHead, body: Body) -> Result<Request, BoxError> {
    let RequestHead {
        group: _,
        method,
        uri,
        headers,
        client,
        is_encrypted,
        certified_name,
        namespace,
        is_from_gateway,
    } = head;
    let mut request = Request::builder().version(Version::HTTP_2).method(&*method).uri(uri).body(body)?;
    *request.headers_mut() = headers.into_map()?;
    let extensions = request.extensions_mut();
    extensions.insert(Relayed { certified_name });
    if let Some(address) = client {
        extensions.insert(Client(address));
    }
    if is_encrypted {
        extensions.insert(Encrypted);
    }
    // Without the marker, the audit log would record a call of the JSON gateway as gRPC.
    if is_from_gateway {
        extensions.insert(ByGateway);
    }
    if let Some(name) = namespace {
        let name = if PlantedBug::RelayForgetsNamespace.is_active() { DEFAULT_NAME } else { &name };
        extensions.insert(ResolvedNamespace(name.into()));
    }
    Ok(request)
}

fn seal_response(state: &State, response: Response, should_try_another: bool) -> Result<RelayReply, BoxError> {
    let (parts, body) = response.into_parts();
    let head = ResponseHead {
        status: parts.status.as_u16(),
        headers: Headers::from_map(&parts.headers),
        should_try_another,
        ack_timeout: parts.extensions.get().map(|AckTimeout(timeout)| *timeout),
        hold_ttl: parts.extensions.get().map(|HoldTtl(ttl)| *ttl),
        reroute: parts.extensions.get().copied(),
    };
    let probe = parts.extensions.get::<ClientProbe>().cloned();
    let body = match &probe {
        Some(probe) => keep_if_relay_is_lost(body, probe.clone(), state.tasks.clone()),
        None => body,
    };
    let body = match parts.extensions.get::<Hangup>() {
        Some(hangup) => end_on_hangup(body, hangup, &state.tasks),
        None => body,
    };
    Ok(RelayReply { body: envelope::seal(head, body)?, probe })
}
