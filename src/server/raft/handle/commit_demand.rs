//! Decides on a follower whether anything waits there for an entry to be committed.
//!
//! If nothing does, its acknowledgement declines the commit notice (`link::commit_notices`), and it learns of the commit
//! with the next append or heartbeat. Invariant: no answer's correctness depends on this, because a follower may always
//! lag. This module must not know who waits.

use crate::handle::replica::Replica;
use crate::protocol::entry::Entry;
use crate::protocol::types::{Payload, Types};
use openraft::raft::AppendEntriesRequest;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use tenure_machine::levels;
use tenure_model::log::{Batch, Proposal};

/// A larger entry counts as awaited, because decoding it twice could cost more than its notice.
const INSPECTED_BYTES_MAX: usize = 4 << 10;
/// After a read without a barrier, this many entries count as awaited, so that the next such reads are not behind.
const ENTRIES_AFTER_READ: u32 = 64;

#[derive(Debug, Default)]
pub(super) struct CommitDemand {
    /// How many more entries count as awaited, whatever they write.
    awaited_entries: AtomicU32,
    /// The index of the last entry whose notice was declined, or 0.
    declined: AtomicU64,
}

impl CommitDemand {
    pub(super) fn record_read(&self) {
        self.awaited_entries.store(ENTRIES_AFTER_READ, Ordering::Relaxed);
    }

    pub(super) fn find_declined(&self) -> Option<u64> {
        Some(self.declined.load(Ordering::Relaxed)).filter(|index| *index > 0)
    }

    pub(super) fn forget_declined(&self, index: u64) {
        self.declined.compare_exchange(index, 0, Ordering::Relaxed, Ordering::Relaxed).ok();
    }

    fn take_awaited_entry(&self) -> bool {
        self.awaited_entries.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
    }
}

/// Follows the appends of one stream.
#[derive(Debug, Default)]
pub(super) struct AwaitedEntries {
    /// The first append counts as awaited, because it stands for those of earlier streams.
    last_index: Option<u64>,
}

impl AwaitedEntries {
    /// Returns whether to decline the notices for all entries so far, or `None` if the append brings no entry.
    pub(super) fn judge_append(&mut self, replica: &Replica, append: &AppendEntriesRequest<Types>) -> Option<bool> {
        let index = append.entries.last()?.log_id.index;
        if self.last_index.is_none() || is_awaited(replica, &append.entries) {
            self.last_index = Some(index);
        }
        let is_declined = self.last_index <= append.leader_commit.map(|committed| committed.index);
        if is_declined {
            replica.commit_demand.declined.store(index, Ordering::Relaxed);
        }
        Some(is_declined)
    }
}

fn is_awaited(replica: &Replica, entries: &[Entry]) -> bool {
    let applier = &replica.link.applier;
    let [Entry { payload: Payload::Normal(batch), .. }] = entries else { return true };
    // Writers under a schema wait for each other's writes.
    let is_unseen = |Proposal { namespace, command, check, .. }: &Proposal| {
        check.is_none() && command.only_sets_keys(&|key| !applier.is_watched(*namespace, key))
    };
    replica.commit_demand.take_awaited_entry()
        || batch.bytes.len() > INSPECTED_BYTES_MAX
        || applier.is_progress_awaited()
        || replica.batcher.has_batch_in_flight()
        || applier.feature_level() < levels::DECLINED_NOTICES
        || !Batch::decode(&batch.bytes).is_ok_and(|batch| batch.proposals.iter().all(is_unseen))
}
