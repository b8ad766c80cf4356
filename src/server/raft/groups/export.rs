//! Fetches a namespace's image from a replica of its group, for a snapshot of the whole cluster.
//!
//! This module must not know which group a namespace is in.

use super::Groups;
use crate::model::group::GroupId;
use crate::model::{Failure, NamespaceId, Why, codec};
use crate::raft::protocol::message::{Head, Meta, Purpose};
use crate::raft::protocol::transport::{Lane, Peer};
use crate::storage::snapshot::VerifiedImport;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::time::Duration;

/// The time limit for writing and sending one image.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(600);

impl Groups {
    /// Stores the image in a temporary file.
    ///
    /// # Errors
    /// `Unavailable` if the replica does not answer, has no leader, or does not serve the namespace now.
    pub(crate) async fn fetch_namespace(
        &self,
        group: GroupId,
        replica: Peer,
        namespace: NamespaceId,
    ) -> Result<VerifiedImport, Failure> {
        let fetched = tokio::time::timeout(EXPORT_TIMEOUT, self.download_export(group, replica, namespace)).await;
        fetched.unwrap_or(Err(Failure::not_proposed(Why::Timeout)))
    }

    async fn download_export(
        &self,
        group: GroupId,
        replica: Peer,
        namespace: NamespaceId,
    ) -> Result<VerifiedImport, Failure> {
        let head = Head {
            purpose: Purpose::Export(namespace),
            meta: Meta::default(),
            digest: [0; 32],
            bytes: 0,
            is_assembled: false,
        };
        let requests = stream::iter([Bytes::from(codec::encode(&head)?)]).boxed();
        let unreachable = || Failure::not_proposed(Why::NoLeader);
        let opened = self.build_transport_to(group).stream(replica, Lane::Snapshot, requests, EXPORT_TIMEOUT).await;
        let mut responses = opened.map_err(|_| unreachable())?;
        let first = responses.next().await.and_then(Result::ok).ok_or_else(unreachable)?;
        let mut missing = codec::decode::<Result<u64, Failure>>("the answer to an export", &first)??;
        let snapshots = self.cluster().storage().snapshots();
        let store = snapshots.store().clone();
        let mut import = snapshots.run_blocking(move || store.import()).await?;
        while missing > 0 {
            let chunk = responses.next().await.and_then(Result::ok).ok_or_else(unreachable)?;
            missing = missing.saturating_sub(chunk.len() as u64);
            import = snapshots.run_blocking(move || import.write(&chunk).map(|()| import)).await?;
        }
        Ok(snapshots.run_blocking(move || import.verify()).await?)
    }
}
