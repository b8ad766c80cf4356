//! Estimates the disk space that a replica needs to be emptied: for deleting every key, for the snapshots that are
//! written until a compaction has taken effect, and for a restart at any point.
//!
//! Invariant: neither a delete nor a snapshot takes space that was not counted before, so the free space beyond the
//! estimate does not depend on when snapshots are written. This module must not decide what is refused.

use crate::snapshots::Snapshots;
use crate::state::applier::Applier;
use tenure_machine::Stats;
use tenure_storage::blocks::BlockSizes;
use tenure_storage::snapshot::SnapshotSizes;

/// What the record of a deletion takes besides its key.
const TOMBSTONE_BYTES: u64 = 16;
/// sled's files take about twice their content.
const ENGINE_FACTOR: u64 = 2;
/// A snapshot's outline of a referenced value has its key, and at most this share of its size.
const OUTLINE_DIVISOR: u64 = 64;

/// What a replica has on its disk, as far as it decides how much more is needed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SpaceUse {
    blocks: BlockSizes,
    files: SnapshotSizes,
    /// What deleting every key adds to the history.
    tombstone_bytes: u64,
    /// Leases and idempotency records.
    table_bytes: u64,
    /// The log that a start would apply again.
    replay_bytes: u64,
}

impl SpaceUse {
    /// Returns how large a snapshot can get without a write that adds data.
    pub(crate) fn snapshot_bytes_max(&self) -> u64 {
        let BlockSizes { copied_bytes, referenced_bytes, .. } = self.blocks;
        let outline_bytes = self.tombstone_bytes.min(referenced_bytes) + referenced_bytes / OUTLINE_DIVISOR;
        copied_bytes + outline_bytes + self.table_bytes + self.tombstone_bytes
    }

    /// Returns the least that two new snapshots would free, because the store has shrunk.
    pub(crate) fn outdated_bytes(&self) -> u64 {
        self.files.kept_bytes.saturating_sub(2 * self.snapshot_bytes_max())
    }

    /// Returns the size of the removed snapshot files that nobody reads any more.
    pub(crate) fn removed_bytes(&self) -> u64 {
        self.files.removed_bytes
    }

    /// Returns how much more space the next snapshot can take.
    pub(crate) fn next_snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes_max().saturating_sub(self.files.written_bytes)
    }

    /// Returns how much free space the replica needs, besides its next log segment.
    pub(crate) fn needed_bytes(&self) -> u64 {
        // A member keeps two snapshots, and deletes the older one only once the next is complete. So it needs room for three.
        let each = self.snapshot_bytes_max();
        let snapshots = each + (2 * each).saturating_sub(self.files.kept_bytes);
        // A value file is freed only after its live values have been copied.
        let history = ENGINE_FACTOR * self.tombstone_bytes + self.blocks.unwritten_bytes + self.blocks.value_file_bytes;
        snapshots.saturating_sub(self.files.written_bytes + self.files.removed_bytes) + history + self.replay_bytes
    }
}

impl Snapshots {
    /// Lists the snapshot directory, so it may block.
    pub(crate) fn measure_space_use(&self, applier: &Applier) -> SpaceUse {
        let mut used = SpaceUse {
            blocks: applier.block_store().measure_sizes(),
            files: self.store.measure_sizes(),
            replay_bytes: self.tail.bytes_not_in_snapshot(),
            ..SpaceUse::default()
        };
        for reader in applier.readers().all().values() {
            let Stats { keys, key_bytes, used_bytes, live_bytes, retained_bytes, .. } = reader.view().stats();
            used.tombstone_bytes += key_bytes + keys * TOMBSTONE_BYTES;
            used.table_bytes += used_bytes - live_bytes - retained_bytes;
        }
        used
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_use(copied_bytes: u64, tombstone_bytes: u64, kept_bytes: u64, written_bytes: u64) -> SpaceUse {
        let blocks = BlockSizes { copied_bytes, ..BlockSizes::default() };
        SpaceUse {
            blocks,
            files: SnapshotSizes { kept_bytes, written_bytes, removed_bytes: 0 },
            tombstone_bytes,
            ..SpaceUse::default()
        }
    }

    #[test]
    fn deletes_and_snapshots_take_only_space_that_was_counted() {
        let needed = build_use(100, 40, 150, 0).needed_bytes();
        assert_eq!(build_use(140, 0, 150, 0).needed_bytes(), needed - ENGINE_FACTOR * 40, "all keys are deleted");
        assert_eq!(build_use(100, 40, 150, 60).needed_bytes(), needed - 60, "a snapshot is being written");
        assert_eq!(build_use(100, 40, 200, 0).needed_bytes(), needed - 50, "it has replaced a smaller one");
    }

    #[test]
    fn store_that_has_shrunk_still_needs_room_for_one_snapshot() {
        let compacted = build_use(40, 0, 280, 0);
        assert_eq!((compacted.needed_bytes(), compacted.outdated_bytes()), (40, 200));
        assert_eq!(build_use(40, 0, 80, 0).outdated_bytes(), 0);
    }
}
