//! Sends a snapshot to another member. The sender announces the file, and the receiver replies with how much of it it
//! already has.

use crate::protocol::message::{Call, Head, Purpose};
use crate::protocol::transport::{Lane, Peer, ResponseStream, Transport, TransportError, to_transport_error};
use crate::protocol::types::Types;
use crate::snapshots::stored::SnapshotHandle;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream;
use openraft::Snapshot;
use openraft::alias::SnapshotOf;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tenure_model::codec;
use tokio::sync::oneshot;

/// Sends a snapshot from this member's store and returns the receiver's response.
pub(crate) async fn send_snapshot<T: DeserializeOwned>(
    transport: &dyn Transport,
    peer: Peer,
    purpose: Purpose,
    snapshot: SnapshotOf<Types, SnapshotHandle>,
    timeout: Duration,
) -> Result<T, TransportError> {
    announce_snapshot(transport, peer, purpose, snapshot, timeout).await?.send_remaining().await
}

/// A snapshot that has been announced to the receiver but not sent yet.
pub(crate) struct Offer {
    /// How many bytes of the file the receiver already has.
    pub offset: u64,
    bytes: u64,
    /// How many bytes after `offset` have been passed to the transport.
    pub sent_bytes: Arc<AtomicU64>,
    offset_sender: oneshot::Sender<u64>,
    responses: ResponseStream,
}

async fn read_response<T: DeserializeOwned>(answers: &mut ResponseStream) -> Result<T, TransportError> {
    match answers.next().await {
        Some(answer) => codec::decode("peer's answer", &answer?).map_err(to_transport_error),
        None => Err(TransportError::Failed("the peer ended the snapshot without an answer".into())),
    }
}

/// Announces a snapshot from this member's store to the receiver. If the `Offer` is dropped, the file is not sent.
pub(crate) async fn announce_snapshot(
    transport: &dyn Transport,
    peer: Peer,
    purpose: Purpose,
    Snapshot { meta, snapshot: stored }: SnapshotOf<Types, SnapshotHandle>,
    timeout: Duration,
) -> Result<Offer, TransportError> {
    let Some((digest, mut bytes)) = stored.digest_and_size() else {
        return Err(TransportError::Failed("there is no snapshot to send".into()));
    };
    let is_assembled = stored.needs_assembly();
    if is_assembled {
        // A member that is down is offered every new snapshot, so see that it responds before measuring.
        let probe = codec::encode(&Call::WallClock).map_err(to_transport_error)?;
        transport.call(peer.clone(), Lane::Control, probe.into(), timeout).await?;
        bytes = stored.measure_sent_bytes().await.map_err(to_transport_error)?;
    }

    let head = codec::encode(&Head { purpose, meta, digest, bytes, is_assembled }).map_err(to_transport_error)?;
    let (tell, told) = oneshot::channel();
    let pieces = stream::once(told).flat_map(move |offset| match offset {
        Ok(offset) => stored.clone().into_chunks(offset),
        // The `Offer` was dropped, so the file is not to be sent.
        Err(_) => stream::empty().boxed(),
    });
    let sent_bytes = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&sent_bytes);
    let pieces = pieces.inspect(move |piece| {
        counter.fetch_add(piece.len() as u64, Ordering::Relaxed);
    });
    let requests = stream::once(std::future::ready(Bytes::from(head))).chain(pieces).boxed();

    let mut answers = transport.stream(peer, Lane::Snapshot, requests, timeout).await?;
    let offset = read_response(&mut answers).await?;
    Ok(Offer { offset, bytes, sent_bytes, offset_sender: tell, responses: answers })
}

impl Offer {
    /// Sends the rest of the file and returns the receiver's response.
    pub(crate) async fn send_remaining<T: DeserializeOwned>(self) -> Result<T, TransportError> {
        let Self { offset, bytes, offset_sender: tell, responses: mut answers, .. } = self;
        if offset > 0 {
            tracing::info!(offset, bytes, "resuming an interrupted snapshot transfer");
        }
        // If the request stream is closed, the response says why.
        tell.send(offset).ok();
        read_response(&mut answers).await
    }
}
