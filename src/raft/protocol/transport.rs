//! The way between members, which others implement: opaque bytes, on lanes of their own.

use crate::raft::protocol::types::{Member, MemberId};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use std::fmt::Debug;
use std::time::Duration;
use thiserror::Error;

/// Kept apart so that a bulk append or a snapshot never delays a heartbeat or a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    Append,
    Control,
    Snapshot,
}

#[derive(Debug, Clone, Error)]
pub enum TransportError {
    /// It was certainly not sent, and may be tried again; worth a pause.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// It may have been sent, and whether it was acted on is unknown.
    #[error("{0}")]
    Failed(String),
}

/// The answers to a stream of requests.
pub(crate) type Answers = BoxStream<'static, Result<Bytes, TransportError>>;

pub(crate) fn failed(why: impl ToString) -> TransportError {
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
    /// One request and its answer, within `timeout`.
    fn call(
        &self,
        peer: Peer,
        lane: Lane,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>>;

    /// Requests and their answers, in order; the answers end when the requests have ended and been
    /// answered, or at an error. `timeout` bounds a pause, not the stream.
    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Answers, TransportError>>;

    /// A leader has refused a call of this member, since it is none any more.
    fn was_removed(&self) -> bool {
        false
    }
}

/// The transport of a member that has no peers: nobody is reachable.
#[derive(Debug, Default)]
pub struct NoPeers;

impl NoPeers {
    fn unreachable(peer: &Peer) -> TransportError {
        TransportError::Unreachable(format!("this member has no way to reach member {}", peer.id))
    }
}

impl Transport for NoPeers {
    fn call(&self, peer: Peer, _: Lane, _: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        Box::pin(async move { Err(Self::unreachable(&peer)) })
    }

    fn stream(
        &self,
        peer: Peer,
        _: Lane,
        _: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<Answers, TransportError>> {
        Box::pin(async move { Err(Self::unreachable(&peer)) })
    }
}
