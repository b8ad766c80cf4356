//! Stops a member whose disk was rolled back to an older copy, such as a volume snapshot.
//!
//! A heartbeat names the last entry that this member acknowledged to its leader. If the log lacks that entry, the member
//! has forgotten writes that a quorum relied on, and possibly a vote. Invariant: from then on it takes no part in Raft,
//! even after a restart. This module must not know how a member is replaced.

use crate::model::Fault;
use crate::raft::handle::replica::Replica;
use crate::storage::Fatal;
use std::sync::Arc;

pub(super) fn rolled_back_error() -> Fault {
    Fault::corrupt(
        "this member's log",
        "it lacks entries that the member had acknowledged, so the data directory is an older copy. The member may \
         also have forgotten a vote, and must not rejoin. Move its data directory aside, and run `tenure member \
         replace` with its name against the other members",
    )
}

/// Waits until a heartbeat reveals a rollback. Then marks the data directory, and ends the process.
pub(super) async fn exit_when_rolled_back(replica: Arc<Replica>, fatal: Fatal) {
    replica.rolled_back.cancelled().await;
    // The marker keeps a restart from rejoining. Even without it, this process must not go on.
    if let Err(fault) = replica.snapshots.mark_rolled_back().await {
        tracing::warn!(%fault, "failed to mark the data directory as rolled back");
    }
    fatal(&rolled_back_error());
}
