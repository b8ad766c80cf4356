//! The transport between members, which other modules implement. It carries opaque bytes on separate lanes.

use crate::protocol::types::{Member, MemberId};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use std::fmt::Debug;
use std::time::Duration;
use thiserror::Error;

/// The longest pause after a failed dial. During it, calls on that lane fail as `Unreachable` even if the peer is back.
pub const REDIAL_PAUSE_MAX: Duration = Duration::from_millis(500);

/// A class of traffic. Lanes are separate so that a large append or a snapshot never delays a heartbeat or a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    Append,
    Control,
    Snapshot,
}

#[derive(Debug, Clone, Error)]
pub enum TransportError {
    /// The request was certainly not sent. It may be retried, preferably after a pause.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The request may have been sent, and it is unknown whether the peer acted on it.
    #[error("{0}")]
    Failed(String),
}

/// The answers to a stream of requests.
pub(crate) type ResponseStream = BoxStream<'static, Result<Bytes, TransportError>>;

pub(crate) fn to_transport_error(why: impl ToString) -> TransportError {
    TransportError::Failed(why.to_string())
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub id: MemberId,
    pub member: Member,
}

/// Moves bytes between members. A request's bytes go to the peer's `Responder::answer` or
/// `Responder::answer_stream`.
pub trait Transport: Debug + Send + Sync + 'static {
    /// Sends one request and waits up to `timeout` for the response.
    fn call(
        &self,
        peer: Peer,
        lane: Lane,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>>;

    /// Sends a stream of requests and returns their responses in order. The responses end after the last request is
    /// answered, or at an error. `timeout` limits a pause, not the whole stream.
    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<ResponseStream, TransportError>>;

    /// Dials the peer once, and returns whether its host refused the connection.
    fn is_port_closed(&self, _peer: Peer) -> BoxFuture<'static, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Whether a leader has refused a call because this member was removed from the cluster.
    fn was_removed(&self) -> bool {
        false
    }

    /// Closes all connections for good.
    fn close(&self) {}
}

/// The transport of a member that has no peers. Every call fails as unreachable.
#[derive(Debug, Default)]
#[cfg(any(test, feature = "test-cluster"))]
pub(crate) struct NoPeers;

#[cfg(any(test, feature = "test-cluster"))]
impl NoPeers {
    fn unreachable_error(peer: &Peer) -> TransportError {
        TransportError::Unreachable(format!("this member has no way to reach member {}", peer.id))
    }
}

#[cfg(any(test, feature = "test-cluster"))]
impl Transport for NoPeers {
    fn call(&self, peer: Peer, _: Lane, _: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        Box::pin(async move { Err(Self::unreachable_error(&peer)) })
    }

    fn stream(
        &self,
        peer: Peer,
        _: Lane,
        _: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<ResponseStream, TransportError>> {
        Box::pin(async move { Err(Self::unreachable_error(&peer)) })
    }
}
