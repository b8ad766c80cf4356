//! How long a store keeps its log, its older snapshots and its unused value files.
//!
//! Snapshots come often, to save disk space, so the log behind them is short. But sending one costs as much as all the
//! data. So the log is kept longer for a follower or a backup that still needs it, unless the disk is nearly full.
//!
//! Invariant: this only ever delays a purge or asks for a snapshot, so it cannot lose data. It must not know files.

use crate::handle::replica::{Replica, SpaceReport};
use crate::snapshots::space::SpaceUse;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_model::group::GroupCommand;
use tenure_model::log::{Command, Proposal};
use tenure_model::{Caller, Failure};
use tenure_storage::wal::Wal;

/// The log is kept until it reaches the size of a large snapshot, plus the size of its referenced values divided by
/// this. Beyond that, a snapshot is cheaper to send.
const KEPT_LOG_DIVISOR: u64 = 2;
/// Snapshots are written early to free the log only once it exceeds their size divided by this. A member that is low
/// on space in a busy cluster would otherwise write two for each segment.
const TOLERATED_LOG_DIVISOR: u64 = 4;
/// How often the unused value files are measured. Under load, the usual snapshots have freed them in the meantime.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a failure. Each attempt adds an entry to the log, perhaps on a full disk.
const RECLAIM_RETRY_PAUSE: Duration = Duration::from_secs(60);
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause after snapshots that were written for lack of space. The log is purged meanwhile.
const PURGE_PAUSE: Duration = Duration::from_millis(500);
/// How long those snapshots wait for a follower or the backup that is behind.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const CATCH_UP_POLL: Duration = Duration::from_millis(50);

/// What one replica needs of the member's disk.
#[derive(Debug)]
pub struct SpaceNeed {
    replica: Arc<Replica>,
    used: SpaceUse,
    /// How many more bytes the log may use on disk until snapshots allow it to be purged.
    log_bytes: u64,
}

impl SpaceNeed {
    pub(super) fn measure(replica: Arc<Replica>, wal: &Wal) -> Self {
        let Replica { snapshots, link, .. } = &*replica;
        let used = snapshots.measure_space_use(&link.applier);
        link.applier.block_store().leave_space_for_snapshot(used.next_snapshot_bytes());
        let tolerated_bytes = used.snapshot_bytes_max() / TOLERATED_LOG_DIVISOR;
        let log_bytes = tolerated_bytes.saturating_sub(wal.purgeable_bytes()) + wal.segment_bytes();
        Self { replica, used, log_bytes }
    }

    /// Returns the free space without which the replica could not be emptied.
    pub fn bytes(&self) -> u64 {
        self.used.needed_bytes() + self.log_bytes
    }

    /// Tells the replica how much is free beyond the member's reserve, and in all. It frees what it can if that is more
    /// than the headroom.
    pub fn report_headroom(&self, headroom_bytes: u64, free_bytes: u64) {
        self.replica.space.send_replace(SpaceReport { used: self.used, headroom_bytes, free_bytes });
    }
}

/// Returns the index up to which the log should be purged, given that two snapshots cover it up to `covered`.
pub(super) fn limit_purge(replica: &Replica, wal: &Wal, covered: u64) -> u64 {
    let snapshots = &replica.snapshots;
    if wal.disk_bytes() >= snapshots.large_file_bytes() + snapshots.referenced_bytes() / KEPT_LOG_DIVISOR {
        return covered;
    }
    find_needed_after(replica).unwrap_or(covered).max(replica.unwanted_index.load(Ordering::Relaxed)).min(covered)
}

/// Returns the index after which a follower or the backup still needs the log.
fn find_needed_after(replica: &Replica) -> Option<u64> {
    let snapshots = &replica.snapshots;
    let mut reached = Vec::from_iter(replica.backup_work.next_entry().map(|next| next.saturating_sub(1)));
    for (member, matched) in replica.link.raft.metrics().borrow_watched().replication.iter().flatten() {
        reached.extend(matched.map(|id| id.index).max(snapshots.find_sent_index(*member)));
    }
    // One that needs purged entries gets a snapshot anyway.
    let purged = replica.link.log.purged_position().map_or(0, |at| at.index);
    reached.into_iter().filter(|index| *index >= purged).min()
}

/// Writes snapshots while they would free more than the member's headroom. Otherwise a member that refuses writes for
/// lack of space would never get back its log, or what a compaction has freed.
pub(super) async fn reclaim_scarce_space(replica: Arc<Replica>, wal: Wal) {
    let mut reports = replica.space.subscribe();
    // The estimated size of the last snapshots that were written because the store had shrunk. If the estimate is too
    // low, they look outdated at once, and must not be written again and again.
    let mut shrunk_to_bytes = u64::MAX;
    let mut failures = 0_u32;
    while reports.changed().await.is_ok() {
        let SpaceReport { used, headroom_bytes, free_bytes } = *reports.borrow_and_update();
        let store = replica.snapshots.store().clone();
        if used.outdated_bytes() <= headroom_bytes {
            shrunk_to_bytes = u64::MAX;
        }
        let has_shrunk = used.outdated_bytes() > headroom_bytes && used.snapshot_bytes_max() < shrunk_to_bytes;
        let is_log_long =
            wal.purgeable_bytes().saturating_sub(used.snapshot_bytes_max() / TOLERATED_LOG_DIVISOR) > headroom_bytes;
        let is_due = has_shrunk || is_log_long || store.value_files().idle_bytes() > headroom_bytes;
        // A snapshot that does not fit would only take the log's last space.
        if is_due && free_bytes >= used.next_snapshot_bytes() && replica.ensure_writable().is_ok() {
            // A failed write would otherwise be repeated until the timeout, and fill the disk each time.
            let is_replaced = tokio::select! {
                biased;
                () = replica.snapshots.write_failed.notified() => false,
                replaced = replace_both_snapshots(&replica, is_log_long) => replaced
                    .inspect_err(|failure| tracing::debug!(%failure, "failed to free disk space, will retry"))
                    .is_ok(),
            };
            if !is_replaced {
                tokio::time::sleep(Backoff::new(RECLAIM_INTERVAL, RECLAIM_RETRY_PAUSE).pause_after(failures)).await;
            } else if has_shrunk {
                shrunk_to_bytes = used.snapshot_bytes_max();
            }
            failures = if is_replaced { 0 } else { failures.saturating_add(1) };
            tokio::time::sleep(PURGE_PAUSE).await;
            // The latest report may be from before the snapshots.
            reports.mark_unchanged();
        } else if used.removed_bytes() > headroom_bytes {
            // The history was still read from a snapshot when that was replaced. If this fails, the next report retries.
            drop(replica.snapshots.run_low_priority(move || store.free_removed_files()).await);
        }
    }
}

async fn replace_both_snapshots(replica: &Replica, must_purge: bool) -> Result<(), Failure> {
    for _ in 0..2 {
        // The next snapshot lets the log go up to this one, which may be only moments old.
        let newest = replica.snapshots.newest_id().map_or(0, |id| id.index);
        let caught_up = async {
            while find_needed_after(replica).is_some_and(|index| index < newest) {
                tokio::time::sleep(CATCH_UP_POLL).await;
            }
        };
        drop(tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await);
        if must_purge {
            replica.unwanted_index.fetch_max(newest, Ordering::Relaxed);
        }
        write_newer_snapshot(replica).await?;
    }
    Ok(())
}

/// Writes snapshots while only the older ones hold on to large value files, even if the disk has room.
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
        let proposal = Proposal::new(Caller::System, command);
        batcher.propose(&proposal, RECLAIM_TIMEOUT).await?;
        // A follower gets the outcome before it has applied the entry.
        let next = snapshots.newest_id().map_or(0, |id| id.index + 1);
        drop(tokio::time::timeout(RECLAIM_INTERVAL, link.wait_until_applied(next)).await);
    }
    snapshots.snapshot_applied_state(&link.raft, &link.applier, RECLAIM_TIMEOUT).await?;
    let store = snapshots.store().clone();
    Ok(snapshots.run_low_priority(move || store.remove_unused_value_files()).await?)
}
