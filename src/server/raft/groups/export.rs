//! Fetches a namespace's image from a replica of its group, for a snapshot of the whole cluster.
//!
//! This module must not know which group a namespace is in.

use super::Groups;
use crate::model::group::GroupId;
use crate::model::{Failure, NamespaceId};
use crate::raft::protocol::message::Purpose;
use crate::raft::protocol::transport::Peer;
use crate::storage::snapshot::VerifiedImport;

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
        let (snapshots, transport) = (self.cluster().storage().snapshots(), self.build_transport_to(group));
        snapshots.download(&*transport, replica, Purpose::Export(namespace)).await
    }
}
