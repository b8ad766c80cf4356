//! Finds the compacted values that a store still holds: in its history blocks, and in its idempotency records.
//!
//! Invariant: nothing here changes logical state. It must not know files.

use crate::read::Reader;
use crate::state::root::Root;
use std::sync::Arc;
use tenure_model::log::{OpReply, TxnReply};
use tenure_model::{Fault, KeyValue, Revision};
use tenure_storage::blocks::EraseStep;
use tenure_storage::record::Record;

/// Removes the dead records from one store's blocks.
pub struct HistoryEraser(Arc<Root>);

impl HistoryEraser {
    pub fn erase_in_next_block(&self) -> Result<EraseStep, Fault> {
        let Self(root) = self;
        // If this root does not need a record of those revisions, no later root does.
        let is_needed =
            |main, sub, record: &Record| root.index.get(&record.key).is_some_and(|key| key.has_version(main, sub));
        root.values.store.erase_in_next_block(root.trimmed_revision, &is_needed)
    }
}

impl Reader {
    /// Whether the index has lost the versions that a compaction at `revision` made unreadable.
    pub fn is_trimmed_to(&self, revision: Revision) -> bool {
        let root = self.published.newest();
        root.trimmed_revision >= revision.min(root.numbers.compacted)
    }

    /// Returns `None` while the index is being trimmed, or a reader or an image may need a compacted record.
    pub fn try_begin_erasure(&self) -> Option<HistoryEraser> {
        let root = self.published.newest();
        let is_free = self.published.min_trimmed_revision(&root.values) >= root.numbers.compacted
            && root.trimmed_revision >= root.numbers.compacted
            && root.values.store.stats().pins == 0;
        is_free.then_some(HistoryEraser(root))
    }

    /// Returns the sequence numbers of the idempotency records that may quote a compacted value.
    pub fn list_outcomes_to_shorten(&self) -> Result<Vec<u64>, Fault> {
        let root = self.published.newest();
        let is_current = |kv: &KeyValue| root.index.get(&kv.key).is_some_and(|key| key.head.main == kv.mod_revision);
        let may_be_compacted =
            |kv: &KeyValue| !kv.value.is_empty() && kv.mod_revision <= root.numbers.compacted && !is_current(kv);
        root.idempotency.list_txn_outcomes(|txn| quotes_any(txn, &may_be_compacted))
    }
}

fn quotes_any(txn: &TxnReply, is_wanted: &dyn Fn(&KeyValue) -> bool) -> bool {
    txn.results.iter().any(|result| match result {
        OpReply::Put { prev, .. } | OpReply::MergePatch { prev, .. } => prev.iter().any(is_wanted),
        OpReply::Delete { prev, .. } => prev.iter().any(is_wanted),
        OpReply::Range(range) => range.kvs.iter().any(is_wanted),
        OpReply::Txn(nested) => quotes_any(nested, is_wanted),
        OpReply::Add { .. } | OpReply::RateTake { .. } | OpReply::Session { .. } => false,
    })
}
