//! Finds the newest changes in a key range, however much has changed outside it.
//!
//! Each index node knows the newest revision below it, so scanning the range costs only as much as has changed. How far
//! back to scan is not known in advance, so each scan goes further than the last until it finds enough. For a late page
//! of a large range that would revisit most keys, and reading the stored history backwards is cheaper. Neither cost is
//! known in advance, so the two strategies alternate with a growing budget.

use super::ReadSource;
use super::authority::Authorized;
use crate::error::MachineError;
use crate::read::range::ENTRY_OVERHEAD_BYTES;
use crate::state::index::{Direction, KeyRecord, VersionRef};
use std::collections::BTreeMap;
use tenure_model::{Changed, ChangesOp, ChangesPage, HistoryItem, Revision, Stamp, limits};
use tenure_storage::record;

/// The number of revisions that the first scan covers per requested change. Each later scan covers `SCAN_GROWTH_FACTOR`
/// times more.
const REVISIONS_PER_CHANGE: i64 = 4;
const SCAN_GROWTH_FACTOR: i64 = 16;
/// Reading one stored record costs about as much as visiting this many keys in the index.
const KEYS_PER_RECORD: usize = 16;

type FoundChanges<'a> = BTreeMap<record::Place, FoundChange<'a>>;

struct FoundChange<'a> {
    key: &'a KeyRecord,
    place: VersionRef,
    /// What the page needs of the stored record, if the search has already read it.
    stored: Option<(record::RecordKind, Stamp)>,
}

impl ReadSource<'_> {
    pub(crate) fn list_changes(&self, op: Authorized<&ChangesOp>) -> Result<ChangesPage, MachineError> {
        let op = op.get();
        let (compacted, current) = (self.root.numbers.compacted, self.root.numbers.revision);
        let before = op.before.unwrap_or((Revision::MAX, 0)).min((current + 1, 0));
        let limit = usize::try_from(op.limit.max(1)).unwrap_or(usize::MAX - 1);
        // Fetch one extra change to detect whether there are more.
        let count = limit.saturating_add(1);
        let mut records_max = count.saturating_mul(4);
        let found = loop {
            if let Some(found) =
                self.find_changes_in_index(op, before, count, records_max.saturating_mul(KEYS_PER_RECORD))
            {
                break found;
            }
            if let Some(found) = self.find_changes_in_history(op, before, count, records_max)? {
                break found;
            }
            records_max = records_max.saturating_mul(4);
        };
        let (mut page, mut bytes) = (ChangesPage { compacted_revision: compacted, ..ChangesPage::default() }, 0);
        let mut last = None;
        for (at, FoundChange { key, place, stored }) in found.into_iter().rev() {
            if page.items.len() == limit || bytes >= limits::LIST_PAGE_BYTES_MAX {
                page.next = last;
                break;
            }
            last = Some(at);
            let item = match stored {
                Some((kind, stamp)) => self.build_history_item(key, place, kind, stamp, op.keys_only)?,
                None => self.read_history_item(key, place, op.keys_only)?,
            };
            let value = if let HistoryItem::Put(kv, _) = &item { kv.value.len() } else { 0 };
            bytes += ENTRY_OVERHEAD_BYTES + key.key().len() + value;
            page.items.push(Changed { key: key.copy_key(), item });
        }
        Ok(page)
    }

    /// Finds the newest `count` changes before `before` in the index. Returns `None` if a scan would visit more than
    /// `keys_max` keys.
    fn find_changes_in_index(
        &self,
        op: &ChangesOp,
        before: record::Place,
        count: usize,
        keys_max: usize,
    ) -> Option<FoundChanges<'_>> {
        // Writes at the compacted revision itself are reported too.
        let end = self.root.numbers.compacted.saturating_sub(1).max(0);
        let mut span = i64::try_from(count).unwrap_or(i64::MAX).saturating_mul(REVISIONS_PER_CHANGE);
        loop {
            let above = before.0.saturating_sub(span).max(end);
            let found = self.find_newest_changes(op, above, before, count, keys_max)?;
            if found.len() == count || above == end {
                return Some(found);
            }
            span = span.saturating_mul(SCAN_GROWTH_FACTOR);
        }
    }

    /// Like `find_changes_in_index`, but reads the stored records backwards. Returns `None` after `records_max` steps.
    fn find_changes_in_history(
        &self,
        op: &ChangesOp,
        before: record::Place,
        count: usize,
        records_max: usize,
    ) -> Result<Option<FoundChanges<'_>>, MachineError> {
        let (mut found, oldest) = (FoundChanges::new(), self.root.numbers.compacted.max(1));
        // A missing record of a key outside the range must not fail the read.
        if self.root.values.store.has_missing(oldest..=before.0) {
            return Ok(None);
        }
        let (mut main, mut sub) = before;
        for _ in 0..records_max {
            if found.len() == count || (main, sub) <= (oldest, 0) {
                return Ok(Some(found));
            }
            if sub == 0 {
                main -= 1;
                sub = self.count_writes_in_revision(main)?;
                continue;
            }
            sub -= 1;
            let record = self.root.values.store.get(main, sub)?.filter(|record| op.range.contains_visible(&record.key));
            let stored = record.as_ref().map(|record| (record.kind, record.stamp.clone()));
            let Some(key) = record.and_then(|record| self.root.index.get(&record.key)) else { continue };
            let place = key.versions_upto(main).take_while(|place| place.main == main).find(|place| place.sub == sub);
            found.extend(place.map(|place| ((main, sub), FoundChange { key, place, stored })));
        }
        Ok(None)
    }

    /// A revision's writes are numbered from 0 without gaps, so a binary search finds how many there are.
    fn count_writes_in_revision(&self, revision: Revision) -> Result<u32, MachineError> {
        let exists = |sub| self.root.values.store.get(revision, sub).map(|record| record.is_some());
        let (mut low, mut high) = (0, 1_u32);
        while exists(high)? {
            (low, high) = (high + 1, high.saturating_mul(2));
        }
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if exists(middle)? { (middle + 1, high) } else { (low, middle) };
        }
        Ok(low)
    }

    /// Finds the newest `count` changes between `above` and `before`, exclusive. Returns `None` if more than `keys_max`
    /// keys have changed since `above`.
    fn find_newest_changes(
        &self,
        op: &ChangesOp,
        above: Revision,
        before: record::Place,
        count: usize,
        keys_max: usize,
    ) -> Option<FoundChanges<'_>> {
        let mut found = FoundChanges::new();
        let parts = op.range.visible_parts().into_iter();
        let mut changed = parts.flat_map(|part| self.root.index.iter(&part, Direction::Forward, above));
        let keys: Vec<_> = changed.by_ref().take(keys_max).collect();
        if changed.next().is_some() {
            return None;
        }
        for key in keys {
            for place in key.versions_upto(before.0).take_while(|place| place.main > above) {
                let at = (place.main, place.sub);
                if at >= before {
                    continue;
                }
                if found.len() == count {
                    // The key's older versions are older still.
                    if found.first_key_value().is_some_and(|(oldest, _)| at < *oldest) {
                        break;
                    }
                    found.pop_first();
                }
                found.insert(at, FoundChange { key, place, stored: None });
            }
        }
        Some(found)
    }
}
