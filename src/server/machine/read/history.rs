//! A key's versions, newest first.

use super::ReadSource;
use super::authority::Authorized;
use crate::error::MachineError;
use crate::state::index::{KeyRecord, VersionRef};
use tenure_model::{HistoryItem, HistoryOp, HistoryPage, Stamp};
use tenure_storage::record::RecordKind;

impl ReadSource<'_> {
    /// Returns a page of a key's versions, or `None` if the key has not existed since the last compaction.
    pub(crate) fn read_key_history(&self, op: Authorized<&HistoryOp>) -> Result<Option<HistoryPage>, MachineError> {
        let op = op.get();
        let compacted = self.root.numbers.compacted;
        let Some(key) = self.root.index.get(&op.key) else { return Ok(None) };
        let is_readable = |place: &VersionRef| key.is_version_retained(place.main, place.sub, compacted);
        if !key.versions().any(|place| is_readable(&place)) {
            return Ok(None);
        }
        let mut page = HistoryPage { compacted_revision: compacted, ..HistoryPage::default() };
        let limit = usize::try_from(op.limit.max(1)).unwrap_or(usize::MAX);
        let newest = op.before.map_or(key.head.main, |before| before.saturating_sub(1));
        for place in key.versions_upto(newest).filter(is_readable) {
            if page.items.len() == limit {
                page.more = true;
                break;
            }
            match self.read_history_item(key, place, op.keys_only) {
                // The next page gets the error, so the newer versions stay readable.
                Err(MachineError::Fault(fault)) if fault.is_value_lost() && !page.items.is_empty() => {
                    page.more = true;
                    break;
                }
                item => page.items.push(item?),
            }
        }
        Ok(Some(page))
    }

    pub(super) fn read_history_item(
        &self,
        key: &KeyRecord,
        place: VersionRef,
        keys_only: bool,
    ) -> Result<HistoryItem, MachineError> {
        let record = self.fetch_record(place)?;
        self.build_history_item(key, place, record.kind, record.stamp.clone(), keys_only)
    }

    pub(super) fn build_history_item(
        &self,
        key: &KeyRecord,
        place: VersionRef,
        kind: RecordKind,
        stamp: Stamp,
        keys_only: bool,
    ) -> Result<HistoryItem, MachineError> {
        Ok(match kind {
            RecordKind::Tombstone(reason) => HistoryItem::Delete { revision: place.main, reason, stamp },
            RecordKind::Put => HistoryItem::Put(self.read_key_value(key, place, keys_only)?, stamp),
        })
    }
}
