//! Builds one snapshot file that has the namespaces of all groups.
//!
//! Invariant: each namespace is whole and has every write that was acknowledged before the request, but different groups
//! are read at different moments. It must not know the format of the file.

use crate::{Context, Groups};
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::{Failure, NamespaceId, Revision, Why};
use tenure_storage::snapshot::{RawSnapshot, VerifiedImport};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// These methods are called on the handle of `default`.
impl Groups<'_> {
    /// Whether any namespace is in a group other than 0.
    pub(crate) fn has_placed_namespaces(self) -> bool {
        !self.core.group_table().placements.is_empty()
    }

    /// Returns the file, and the revision of `default` in it.
    ///
    /// # Errors
    /// `Unavailable` if a namespace is not served within the request's timeout.
    pub(crate) async fn gather_snapshot(self, context: &Context) -> Result<(Revision, RawSnapshot), Failure> {
        let storage = self.core.parts().consensus.storage();
        let (own, mut placed) = (storage.capture_images().await?, BTreeMap::new());
        for namespace in own.list_placed() {
            placed.extend(self.fetch_image(namespace, context.timeout).await?.map(|image| (namespace, image)));
        }
        Ok((own.revision(), storage.export_cluster(own, placed).await?))
    }

    /// Follows the namespace if it moves meanwhile. Returns `None` if it has been deleted.
    async fn fetch_image(self, namespace: NamespaceId, timeout: Duration) -> Result<Option<VerifiedImport>, Failure> {
        let transport = self.state.raft.get().ok_or(Failure::not_proposed(Why::NotReady))?;
        let clock = &self.core.parts().clock;
        let deadline = clock.monotonic().saturating_add(timeout);
        while self.core.table_view().name_of_namespace(namespace).is_some() {
            let group = self.core.group_table().group_of_namespace(namespace);
            let replicas = self.list_replicas(group);
            // A learner may still be catching up. Its read barrier would then have to time out before the next replica
            // is asked.
            for replica in replicas.all.into_iter().filter(|replica| replicas.voters.contains(&replica.id)) {
                match transport.fetch_namespace(group, replica, namespace).await {
                    // Another voter may answer, or the namespace may have moved, which the next pass will see.
                    Err(Failure::Unavailable { .. }) => {}
                    settled => return settled.map(Some),
                }
            }
            if clock.monotonic() >= deadline {
                let name = self.core.table_view().name_of_namespace(namespace);
                tracing::warn!(
                    namespace,
                    name = name.as_deref(),
                    group,
                    "cannot take a snapshot: the namespace's group is unavailable"
                );
                return Err(Failure::not_proposed(Why::NoLeader));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(None)
    }
}
