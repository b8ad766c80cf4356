//! Fetches a namespace's image from a replica of its group, for a snapshot of the whole cluster.
//!
//! This module must not know which group a namespace is in.

use super::Groups;
use crate::protocol::message::Purpose;
use crate::protocol::transport::Peer;
use tenure_model::group::GroupId;
use tenure_model::{Failure, NamespaceId};
use tenure_storage::snapshot::VerifiedImport;

impl Groups {
    /// Stores the image in a temporary file.
    ///
    /// # Errors
    /// `Unavailable` if the replica does not answer, has no leader, or does not serve the namespace now.
    pub async fn fetch_namespace(
        &self,
        group: GroupId,
        replica: Peer,
        namespace: NamespaceId,
    ) -> Result<VerifiedImport, Failure> {
        let (snapshots, transport) = (self.cluster().storage().snapshots(), self.build_transport_to(group));
        snapshots.download(&*transport, replica, Purpose::Export(namespace)).await
    }
}
