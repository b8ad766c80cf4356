//! When snapshots are taken, and how far the log is purged.

use crate::protocol::types::MemberId;
use crate::snapshots::state_machine::RaftNode;
use crate::snapshots::{LocalSnapshot, Snapshots};
use crate::state::applier::Applier;
use crate::state::health::Health;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_machine::levels;
use tenure_model::{Failure, Fault, LogPosition, Why};
use tenure_storage::snapshot::SnapshotId;

/// How long to wait before requesting a snapshot again, in case another one was being built.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for openraft to learn of a snapshot that has been written.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// A snapshot is due when the log has grown by the last one's size, and the size of the values that it refers to, divided
/// by these. Referenced values are not written again, but each costs a look at the index.
const FILE_BYTES_DIVISOR: u64 = 4;
const REFERENCED_BYTES_DIVISOR: u64 = 16;
/// A snapshot is also due when applying the log would take a restart this long, and longer than the last snapshot took.
const REPLAY_TIME_MIN: Duration = Duration::from_secs(2);
/// A value file takes at least this much, or half of the least log between snapshots if that is less.
const VALUE_FILE_BYTES: u64 = 32 << 20;

/// The number of steps between the first member's snapshot threshold and twice that threshold.
const STAGGER_STEPS: u64 = 8;

/// Returns how far this member's log may grow between snapshots. The threshold differs per member, so that members
/// write their snapshots at different times. A write waits for a majority, most of which is then not busy with a
/// snapshot.
fn staggered_threshold(usual: u64, voters_before: usize) -> u64 {
    let steps = u64::try_from(voters_before).unwrap_or(u64::MAX).min(STAGGER_STEPS);
    usual.saturating_add(usual / STAGGER_STEPS * steps)
}

impl Snapshots {
    /// Returns how many bytes of log after `newest` make the next snapshot due.
    pub(super) fn choose_threshold_bytes(&self, newest: &LocalSnapshot) -> u64 {
        let referenced_bytes = self.store.referenced_bytes(newest.id());
        let usual = newest.summary.file_bytes / FILE_BYTES_DIVISOR + referenced_bytes / REFERENCED_BYTES_DIVISOR;
        let voters_before = newest.meta.last_membership.voter_ids().filter(|voter| *voter < self.id).count();
        staggered_threshold(self.log_bytes_min.max(usual), voters_before)
    }

    /// Requests a snapshot if the log has grown enough since the last one, or would take long to apply again.
    pub(crate) fn request_snapshot_if_due(&self) {
        let replay_time = self.tail.replay_time();
        let is_due = self.tail.bytes_since_snapshot_start() > self.threshold_bytes.load(Ordering::Relaxed)
            || replay_time > REPLAY_TIME_MIN && replay_time > *self.last_duration.lock();
        if is_due && self.health.get().may_snapshot_and_purge() {
            self.due.notify_one();
        }
    }

    /// Requests a snapshot that is free of the damage which the newest one has, once that is repaired.
    pub(crate) fn request_snapshot_if_outdated(&self) {
        // This runs after every round of repair. After a failed write, asking each time would keep a full or broken
        // disk busy with snapshots that fail again.
        let health = self.health.get();
        if health.is_snapshot_outdated() && health.may_snapshot_and_purge() && self.failure.lock().is_none() {
            self.request_snapshot();
        }
    }

    /// Returns once snapshots are found held back at the end of a period of `patience`.
    pub(crate) async fn wait_until_held_back_for(&self, patience: Duration) {
        loop {
            tokio::time::sleep(patience).await;
            if !self.health.get().may_snapshot_and_purge() {
                return;
            }
        }
    }

    pub(crate) fn newest_id(&self) -> Option<SnapshotId> {
        self.current.lock().as_ref().map(LocalSnapshot::id)
    }

    /// The least size of a value file, and the amount of large values from which a store uses such files. A smaller
    /// store is cheap to copy, and safer with each value in two snapshots.
    pub(crate) fn value_file_bytes(&self) -> u64 {
        VALUE_FILE_BYTES.min(self.log_bytes_min / 2).max(1)
    }

    /// Has the block store keep large values in value files, once it has enough of them and the feature level allows it.
    pub(crate) fn use_value_files_if_due(&self, applier: &Applier) {
        let store = applier.block_store();
        let Some(outside_bytes) = store.find_need_for_value_files(self.value_file_bytes()) else { return };
        // A snapshot has the format of its feature level.
        if applier.feature_level() < levels::VALUE_FILES {
            return;
        }
        store.use_value_files(Arc::clone(self.store.value_files()), self.value_file_bytes());
        // A snapshot moves the earlier values. After a self-contained one, the next would not be due for a long time.
        if outside_bytes > self.log_bytes_min {
            self.request_snapshot();
        }
    }

    /// Returns the size of the newest snapshot's file, or 0 if that is less than the least log between snapshots.
    pub(crate) fn large_file_bytes(&self) -> u64 {
        let file_bytes = self.current.lock().as_ref().map(|newest| newest.summary.file_bytes);
        file_bytes.filter(|bytes| *bytes >= self.log_bytes_min).unwrap_or(0)
    }

    /// Returns how many bytes of value files the newest snapshot refers to.
    pub(crate) fn referenced_bytes(&self) -> u64 {
        self.newest_id().map_or(0, |id| self.store.referenced_bytes(id))
    }

    /// Returns the index of the snapshot that `member` was last sent.
    pub(crate) fn find_sent_index(&self, member: MemberId) -> Option<u64> {
        self.sent.lock().get(&member).copied()
    }

    /// Triggers snapshots when they are due and purges the log, until Raft stops. `limit_purge` may lower the index up
    /// to which the log is purged. Raising it is a fault.
    pub(crate) async fn run_snapshot_and_purge_loop(
        self: Arc<Self>,
        raft: RaftNode,
        limit_purge: impl Fn(u64) -> u64,
    ) -> Result<(), Fault> {
        let mut newest = self.newest.subscribe();
        loop {
            let is_purge_due = tokio::select! {
                () = self.due.notified() => false,
                Ok(()) = newest.changed() => true,
            };
            self.health.wait_until(Health::may_snapshot_and_purge).await;
            let asked = if !is_purge_due {
                raft.trigger().snapshot().await
            } else if let Some(index) = self.find_purge_index().await {
                let upto = limit_purge(index);
                if upto > index {
                    return Err(Fault::Invariant("only entries that two snapshots cover may be purged".into()));
                }
                raft.trigger().purge_log(upto).await
            } else {
                Ok(())
            };
            if asked.is_err() {
                return Ok(());
            }
            if is_purge_due {
                self.request_next_snapshot_if_due(&raft).await;
            }
        }
    }

    /// openraft ignores requests while it builds a snapshot. If writes stop meanwhile, nothing else repeats the
    /// request.
    async fn request_next_snapshot_if_due(&self, raft: &RaftNode) {
        let index = self.newest_id().map(|id| id.index);
        let wait = raft.wait(Some(HANDOVER_TIMEOUT));
        drop(wait.metrics(|metrics| metrics.snapshot.map(|id| id.index) >= index, "the newest snapshot").await);
        self.request_snapshot_if_due();
    }

    /// Returns the index up to which the log may be purged, because two verified snapshots cover it.
    async fn find_purge_index(&self) -> Option<u64> {
        let store = self.store.clone();
        match self.run_low_priority(move || store.second_newest_verified()).await {
            Ok(found) => {
                for damaged in &found.damaged {
                    tracing::error!(path = %damaged.path.display(), fault = %damaged.fault, "found a damaged snapshot");
                }
                found.snapshot.map(|older| older.meta.last.index)
            }
            Err(fault) => {
                tracing::warn!(%fault, "failed to read the snapshots, so the log is not purged");
                None
            }
        }
    }

    /// Waits for a snapshot that covers everything applied so far, and requests one if needed.
    pub(crate) async fn snapshot_applied_state(
        &self,
        raft: &RaftNode,
        applier: &Applier,
        timeout: Duration,
    ) -> Result<LogPosition, Failure> {
        let Some(wanted) = applier.progress().applied else { return Err(Failure::not_proposed(Why::NotReady)) };
        // A repair ends by itself, so only this is not worth waiting for.
        if self.health.get().is_suspect() {
            return Err(Failure::not_proposed(Why::Diverged));
        }

        let mut newest = self.newest.subscribe();
        let written = async {
            loop {
                // A snapshot that was marked as outdated does not count, even if it reaches far enough, because it may
                // be damaged.
                if let Some(at) = *newest.borrow_and_update()
                    && at.index >= wanted.index
                    && !self.health.get().is_snapshot_outdated()
                {
                    return Ok(at);
                }
                if raft.trigger().snapshot().await.is_err() {
                    return Err(Failure::not_proposed(Why::ShuttingDown));
                }
                // A timeout is not an error: the loop requests the snapshot again.
                drop(tokio::time::timeout(RETRY_PAUSE, newest.changed()).await);
            }
        };

        // No snapshot is written once shutdown has begun.
        let written = self.tasks.stopping().run_until_cancelled(written);
        match tokio::time::timeout(timeout, written).await {
            Ok(Some(result)) => result,
            Ok(None) => Err(Failure::not_proposed(Why::ShuttingDown)),
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::staggered_threshold;

    #[test]
    fn snapshot_thresholds_are_staggered_across_members() {
        let of_three = [0, 1, 2].map(|before| staggered_threshold(64 << 20, before) >> 20);
        assert_eq!(of_three, [64, 72, 80]);
        assert_eq!(
            (staggered_threshold(80, 8), staggered_threshold(80, 1000)),
            (160, 160),
            "never more than twice as long"
        );
        assert_eq!(staggered_threshold(u64::MAX, 3), u64::MAX);
    }
}
