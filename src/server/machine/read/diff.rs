//! How a range differs between two revisions.

use super::ReadSource;
use super::authority::Authorized;
use crate::error::MachineError;
use crate::read::range::ENTRY_OVERHEAD_BYTES;
use crate::state::index::{Direction, KeyRecord, VersionRef};
use bytes::Bytes;
use tenure_model::{DiffOp, DiffPage, Difference, KeyRange, KeyValue, Stamp};

/// The maximum number of changed keys that one call examines, so that other work gets a turn.
const SCANNED_KEYS_MAX: usize = 4096;

impl ReadSource<'_> {
    pub(crate) fn diff(&self, op: Authorized<&DiffOp>, allows_loss: bool) -> Result<DiffPage, MachineError> {
        let op = op.get();
        let (from, to) = (self.resolve_read_revision(op.from)?, self.resolve_read_revision(op.to)?);
        let (older, newer) = (from.min(to), from.max(to));
        let mut rest = op.range.clone();
        if let Some(resume) = op.resume.as_ref().filter(|resume| **resume > rest.start) {
            rest.start = resume.clone();
        }
        let (mut page, mut bytes) = (DiffPage::default(), 0);
        let limit = usize::try_from(op.limit.max(1)).unwrap_or(usize::MAX);
        let changed = remaining_visible_ranges(&op.range, &rest).into_iter();
        let changed = changed.flat_map(|part| self.root.index.iter(&part, Direction::Forward, older));
        for (looks, key) in changed.enumerate() {
            if looks == SCANNED_KEYS_MAX || page.items.len() == limit || bytes >= op.bytes_max {
                page.next = Some(key.copy_key());
                break;
            }
            // Find the key's last change between the two revisions.
            let Some(last) = key.version_at(newer).filter(|last| last.main > older) else { continue };
            let lost = if allows_loss { self.find_lost_entry(key, from) } else { None };
            let is_lost = lost.is_some();
            let before = if is_lost { lost } else { self.read_live_version(key, key.version_at(from))? };
            let after = self.read_live_version(key, key.version_at(to))?;
            if !is_lost && has_same_content(before.as_ref(), after.as_ref()) {
                continue;
            }
            bytes += [&before, &after].into_iter().flatten().map(entry_bytes).sum::<usize>();
            let stamp = match self.fetch_record(last) {
                Err(fault) if allows_loss && fault.is_value_lost() => Stamp::default(),
                record => record?.stamp.clone(),
            };
            page.items.push(Difference { key: key.copy_key(), before, after, revision: last.main, stamp });
        }
        Ok(page)
    }

    fn read_live_version(&self, key: &KeyRecord, place: Option<VersionRef>) -> Result<Option<KeyValue>, MachineError> {
        let live = place.filter(|place| !place.tombstone);
        live.map(|place| self.read_key_value(key, place, false)).transpose()
    }
}

/// Returns the visible parts of `range` from the page's start on. Where a page starts must not affect which keys are
/// hidden.
fn remaining_visible_ranges(range: &KeyRange, rest: &KeyRange) -> Vec<KeyRange> {
    let from = |part: KeyRange| {
        let start: Bytes = part.start.max(rest.start.clone());
        KeyRange { start, ..part }
    };
    range.visible_parts().into_iter().map(from).filter(|part| !part.is_empty()).collect()
}

fn has_same_content(before: Option<&KeyValue>, after: Option<&KeyValue>) -> bool {
    match (before, after) {
        (None, None) => true,
        // Whoever may write a masked key could otherwise store a guess, and ask whether anything has changed.
        (Some(before), Some(after)) if before.is_masked() || after.is_masked() => false,
        (Some(before), Some(after)) => before.value == after.value && before.content_type == after.content_type,
        _ => false,
    }
}

fn entry_bytes(kv: &KeyValue) -> usize {
    ENTRY_OVERHEAD_BYTES + kv.key.len() + kv.value.len()
}
