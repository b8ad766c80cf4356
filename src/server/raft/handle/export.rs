//! Sends an image that another member asks for: a namespace's, for a snapshot of the whole cluster, or this member's
//! snapshot.
//!
//! Invariant: a namespace's image has every write that was acknowledged before the request. This module must not know
//! what the image is used for.

use crate::handle::consensus::Consensus;
use crate::protocol::transport::{ResponseStream, to_transport_error};
use crate::protocol::types::MemberId;
use crate::snapshots::fetch::DOWNLOAD_TIMEOUT;
use crate::snapshots::stored::SnapshotHandle;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Failure, NamespaceId, Why, codec};

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn answer_export(consensus: &Consensus, namespace: NamespaceId) -> ResponseStream {
    respond_with_image(export_if_served(consensus, namespace).await).await
}

pub(super) async fn answer_fetch(consensus: &Consensus, member: MemberId, at_least: u64) -> ResponseStream {
    consensus.repairs().give_up_on_stateless_member(member).await;
    let prepared = consensus.integrity().prepare_snapshot(at_least, DOWNLOAD_TIMEOUT).await;
    respond_with_image(prepared.map(|prepared| prepared.snapshot)).await
}

/// Responds with a `Result<u64, Failure>`, which is the size of the image, and then with the image.
async fn respond_with_image(exported: Result<SnapshotHandle, Failure>) -> ResponseStream {
    let size = match &exported {
        Ok(image) => image.measure_sent_bytes().await.map_err(Failure::from),
        Err(failure) => Err(failure.clone()),
    };
    let first = codec::encode(&size).map(Bytes::from).map_err(to_transport_error);
    let chunks = stream::iter(size.and(exported).ok()).flat_map(|image| image.into_chunks(0));
    stream::iter([first]).chain(chunks.map(Ok)).boxed()
}

async fn export_if_served(consensus: &Consensus, namespace: NamespaceId) -> Result<SnapshotHandle, Failure> {
    consensus.read_barrier(BARRIER_TIMEOUT).await?;
    let not_served = || Failure::not_proposed(Why::NotReady);
    // The other group of a move may have taken writes that a closed store lacks.
    consensus.readers().get(namespace).filter(|reader| !reader.view().is_closed()).ok_or_else(not_served)?;
    consensus.readers().require_current_values(Some(namespace))?;
    let snapshots = consensus.storage().snapshots();
    let exported = snapshots.export_namespace(&consensus.link().applier, namespace, None).await?;
    let (_, file) = exported.ok_or_else(not_served)?;
    Ok(SnapshotHandle::Exported { digest: file.read_digest()?, file: Arc::new(file), snapshots })
}
