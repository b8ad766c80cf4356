//! Sends a namespace's image to a member that builds a snapshot of the whole cluster.
//!
//! Invariant: the image has every write that was acknowledged before the request. This module must not know what the
//! image is used for.

use crate::model::{Failure, NamespaceId, Why, codec};
use crate::raft::handle::consensus::Consensus;
use crate::raft::protocol::transport::{ResponseStream, to_transport_error};
use crate::raft::snapshots::stored::SnapshotHandle;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::sync::Arc;
use std::time::Duration;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// Responds with a `Result<u64, Failure>`, which is the size of the image, and then with the image.
pub(super) async fn answer_export(consensus: &Consensus, namespace: NamespaceId) -> ResponseStream {
    let exported = export_if_served(consensus, namespace).await;
    let size = exported.as_ref().map(|image| image.digest_and_size().map_or(0, |(_, bytes)| bytes));
    let first = codec::encode(&size).map(Bytes::from).map_err(to_transport_error);
    let chunks = stream::iter(exported.ok()).flat_map(|image| image.into_chunks(0));
    stream::iter([first]).chain(chunks.map(Ok)).boxed()
}

async fn export_if_served(consensus: &Consensus, namespace: NamespaceId) -> Result<SnapshotHandle, Failure> {
    consensus.read_barrier(BARRIER_TIMEOUT).await?;
    let not_served = || Failure::not_proposed(Why::NotReady);
    // The other group of a move may have taken writes that a closed store lacks.
    consensus.readers().get(namespace).filter(|reader| !reader.view().is_closed()).ok_or_else(not_served)?;
    let snapshots = consensus.storage().snapshots();
    let exported = snapshots.export_namespace(&consensus.link().applier, namespace).await?;
    let (_, file) = exported.ok_or_else(not_served)?;
    Ok(SnapshotHandle::Exported { digest: file.read_digest()?, file: Arc::new(file), snapshots })
}
