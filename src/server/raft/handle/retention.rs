//! How long a large store keeps its log and its unused value files.
//!
//! Snapshots come often, to save disk space, so the log behind them is short. But sending one costs as much as all the
//! data. So the log is kept longer for a follower or a backup that still needs it.
//!
//! Invariant: this only ever delays a purge or asks for a snapshot, so it cannot lose data. It must not know files.

use crate::model::group::GroupCommand;
use crate::model::log::{Command, Proposal};
use crate::model::{Caller, Failure};
use crate::raft::handle::replica::Replica;
use crate::storage::wal::Wal;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The log is kept until it reaches the size of a large snapshot, plus the size of its referenced values divided by
/// this. Beyond that, a snapshot is cheaper to send.
const KEPT_LOG_DIVISOR: u64 = 2;
/// How often the unused value files are measured. Under load, the usual snapshots have freed them in the meantime.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a failure. Each attempt adds an entry to the log, perhaps on a full disk.
const RECLAIM_RETRY_PAUSE: Duration = Duration::from_secs(60);
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the index up to which the log should be purged, given that two snapshots cover it up to `covered`.
pub(super) fn limit_purge(replica: &Replica, wal: &Wal, covered: u64) -> u64 {
    let snapshots = &replica.snapshots;
    if wal.disk_bytes() >= snapshots.large_file_bytes() + snapshots.referenced_bytes() / KEPT_LOG_DIVISOR {
        return covered;
    }
    let mut reached = Vec::from_iter(replica.backup_work.next_entry().map(|next| next.saturating_sub(1)));
    for (member, matched) in replica.link.raft.metrics().borrow_watched().replication.iter().flatten() {
        reached.extend(matched.map(|id| id.index).max(snapshots.find_sent_index(*member)));
    }
    // One that needs purged entries gets a snapshot anyway.
    let purged = replica.link.log.purged_position().map_or(0, |at| at.index);
    let needed_after = reached.into_iter().filter(|index| *index >= purged).min().unwrap_or(covered);
    needed_after.max(replica.unwanted_index.load(Ordering::Relaxed)).min(covered)
}

/// Writes snapshots while only the older ones hold on to much disk space. Otherwise a member that refuses writes for
/// lack of space would never get back what a compaction has freed.
pub(super) async fn reclaim_value_files(replica: Arc<Replica>) {
    loop {
        tokio::time::sleep(RECLAIM_INTERVAL).await;
        let is_due = replica.snapshots.store().value_files().idle_bytes() >= replica.snapshots.value_file_bytes()
            && replica.ensure_writable().is_ok();
        if is_due && let Err(failure) = write_newer_snapshot(&replica).await {
            tracing::debug!(%failure, "failed to write a snapshot that frees disk space, will retry");
            tokio::time::sleep(RECLAIM_RETRY_PAUSE).await;
        }
    }
}

pub(super) async fn write_newer_snapshot(replica: &Replica) -> Result<(), Failure> {
    let Replica { link, snapshots, batcher, .. } = replica;
    // Only a snapshot at a later entry replaces the older one.
    if snapshots.newest_id().map(|id| id.index) >= replica.state().applied {
        let command = Command::Group(GroupCommand::AdvanceTime);
        let proposal = Proposal { caller: Caller::System, idempotency: None, command };
        batcher.propose(&proposal, RECLAIM_TIMEOUT).await?;
        // A follower gets the outcome before it has applied the entry.
        let next = snapshots.newest_id().map_or(0, |id| id.index + 1);
        drop(tokio::time::timeout(RECLAIM_INTERVAL, link.wait_until_applied(next)).await);
    }
    snapshots.snapshot_applied_state(&link.raft, &link.applier, RECLAIM_TIMEOUT).await?;
    let store = snapshots.store().clone();
    Ok(snapshots.run_low_priority(move || store.remove_unused_value_files()).await?)
}
