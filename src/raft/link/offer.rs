//! Sends a snapshot to another member. The sender announces the file, and the receiver replies with how much of it it
//! already has.

use crate::model::codec;
use crate::raft::protocol::message::{Head, Purpose};
use crate::raft::protocol::transport::{Answers, Lane, Peer, Transport, TransportError, failed};
use crate::raft::protocol::types::Types;
use crate::raft::snapshots::stored::Stored;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream;
use openraft::Snapshot;
use openraft::alias::SnapshotOf;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::oneshot;

/// Sends a snapshot from this member's store and returns the receiver's response.
pub(crate) async fn send<T: DeserializeOwned>(
    transport: &dyn Transport,
    peer: Peer,
    purpose: Purpose,
    snapshot: SnapshotOf<Types, Stored>,
    timeout: Duration,
) -> Result<T, TransportError> {
    offer(transport, peer, purpose, snapshot, timeout).await?.send().await
}

/// A snapshot that has been announced to the receiver but not sent yet.
pub(crate) struct Offer {
    /// How many bytes of the file the receiver already has.
    pub(crate) offset: u64,
    bytes: u64,
    tell: oneshot::Sender<u64>,
    answers: Answers,
}

async fn next<T: DeserializeOwned>(answers: &mut Answers) -> Result<T, TransportError> {
    match answers.next().await {
        Some(answer) => codec::decode("peer's answer", &answer?).map_err(failed),
        None => Err(TransportError::Failed("the peer ended the snapshot without an answer".into())),
    }
}

/// Announces a snapshot from this member's store to the receiver. If the `Offer` is dropped, the file is not sent.
pub(crate) async fn offer(
    transport: &dyn Transport,
    peer: Peer,
    purpose: Purpose,
    Snapshot { meta, snapshot: stored }: SnapshotOf<Types, Stored>,
    timeout: Duration,
) -> Result<Offer, TransportError> {
    let Some((digest, bytes)) = stored.digest() else {
        return Err(TransportError::Failed("there is no snapshot to send".into()));
    };
    let head = codec::encode(&Head { purpose, meta, digest, bytes }).map_err(failed)?;
    let (tell, told) = oneshot::channel();
    let pieces = stream::once(told).flat_map(move |offset| match offset {
        Ok(offset) => stored.clone().pieces(offset),
        Err(_) => stream::empty().boxed(),
    });
    let requests = stream::once(std::future::ready(Bytes::from(head))).chain(pieces).boxed();
    let mut answers = transport.stream(peer, Lane::Snapshot, requests, timeout).await?;
    let offset = next(&mut answers).await?;
    Ok(Offer { offset, bytes, tell, answers })
}

impl Offer {
    /// Sends the rest of the file and returns the receiver's response.
    pub(crate) async fn send<T: DeserializeOwned>(self) -> Result<T, TransportError> {
        let Self { offset, bytes, tell, mut answers } = self;
        if offset > 0 {
            tracing::info!(offset, bytes, "resuming an interrupted snapshot transfer");
        }
        // If the request stream is closed, the response says why.
        tell.send(offset).ok();
        next(&mut answers).await
    }
}
