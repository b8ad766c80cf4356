//! Decides on a follower whether anything waits there for an entry to be committed.
//!
//! If nothing does, its acknowledgement declines the commit notice (`commit_notices`), and it learns of the commit
//! with the next append or heartbeat. Invariant: no answer's correctness depends on this, because a follower may always
//! lag. This module must not know who waits.

use crate::link::Link;
use crate::proposals::batcher::Batcher;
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
pub(crate) struct CommitDemand {
    /// How many more entries count as awaited, whatever they write.
    awaited_entries: AtomicU32,
    /// The index of the last entry whose notice was declined, or 0.
    declined: AtomicU64,
}

impl CommitDemand {
    pub(crate) fn record_read(&self) {
        self.awaited_entries.store(ENTRIES_AFTER_READ, Ordering::Relaxed);
    }

    pub(crate) fn find_declined(&self) -> Option<u64> {
        Some(self.declined.load(Ordering::Relaxed)).filter(|index| *index > 0)
    }

    pub(crate) fn forget_declined(&self, index: u64) {
        self.declined.compare_exchange(index, 0, Ordering::Relaxed, Ordering::Relaxed).ok();
    }

    fn take_awaited_entry(&self) -> bool {
        self.awaited_entries.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
    }
}

/// Follows the appends of one stream.
#[derive(Debug, Default)]
pub(crate) struct AwaitedEntries {
    /// The first append counts as awaited, because it stands for those of earlier streams.
    last_awaited: Option<u64>,
}

impl AwaitedEntries {
    /// Returns whether to decline the notices for all entries so far, or `None` if the append brings no entry.
    pub(crate) fn judge_append(
        &mut self,
        link: &Link,
        batcher: &Batcher,
        append: &AppendEntriesRequest<Types>,
    ) -> Option<bool> {
        let index = append.entries.last()?.log_id.index;
        if self.last_awaited.is_none() || is_awaited(link, batcher, &append.entries) {
            self.last_awaited = Some(index);
        }
        let has_all_awaited_commits = self.last_awaited <= append.leader_commit.map(|committed| committed.index);
        // The leader of an earlier release could not decode such an acknowledgement.
        let is_declined = has_all_awaited_commits && link.applier.feature_level() >= levels::DECLINED_NOTICES;
        if is_declined {
            link.commit_demand.declined.store(index, Ordering::Relaxed);
        }
        Some(is_declined)
    }
}

fn is_awaited(link: &Link, batcher: &Batcher, entries: &[Entry]) -> bool {
    let applier = &link.applier;
    let [Entry { payload: Payload::Normal(batch), .. }] = entries else { return true };
    // Writers under a schema wait for each other's writes.
    let is_unseen = |Proposal { namespace, command, check, .. }: &Proposal| {
        check.is_none() && command.only_sets_keys(&|key| !applier.is_watched(*namespace, key))
    };
    link.commit_demand.take_awaited_entry()
        || batch.bytes.len() > INSPECTED_BYTES_MAX
        || applier.is_progress_awaited()
        || batcher.has_batch_in_flight()
        || !Batch::decode(&batch.bytes).is_ok_and(|batch| batch.proposals.iter().all(is_unseen))
}
