//! Hands the leader's snapshot to Raft.
//!
//! Invariant: when Raft gets the snapshot, the log has no entry that the snapshot contradicts, and still has all others.
//! On its own, openraft 0.10.2 keeps a contradicted tail that ends before the snapshot. If the tail is longer, it also
//! truncates entries that the leader knows to be here, so a crash would look like a rolled-back disk.

use crate::link::Link;
use crate::protocol::transport::{TransportError, to_transport_error};
use crate::protocol::types::{LogId, Types, Vote};
use crate::snapshots::stored::SnapshotHandle;
use openraft::alias::SnapshotOf;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};

impl Link {
    pub(crate) async fn install_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotHandle>,
    ) -> Result<SnapshotResponse<Types>, TransportError> {
        if let Some(at) = snapshot.meta.last_log_id
            && let Some(index) = self.log.find_contradicted_tail(at).map_err(to_transport_error)?
        {
            // Only Raft may truncate while it runs. It does so where an append names another entry than its own.
            let prev_log_id = Some(LogId::new(at.leader_id, index));
            let probe = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None };
            // If Raft rejects the vote, it rejects the snapshot too.
            self.raft.append_entries(probe).await.map_err(to_transport_error)?.ok();
        }
        self.raft.install_full_snapshot(vote, snapshot).await.map_err(to_transport_error)
    }
}
