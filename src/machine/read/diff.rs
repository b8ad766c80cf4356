//! How a range differs between two revisions.

use super::Source;
use super::authority::Authorized;
use crate::machine::read::range::ENTRY_OVERHEAD_BYTES;
use crate::machine::state::index::{Direction, KeyRecord, Place};
use crate::machine::stop::Stop;
use crate::model::{DiffOp, DiffPage, Difference, KeyRange, KeyValue};
use bytes::Bytes;

/// The maximum number of changed keys that one call examines, so that other work gets a turn.
const LOOKS_MAX: usize = 4096;

impl Source<'_> {
    pub(crate) fn diff(&self, op: Authorized<&DiffOp>) -> Result<DiffPage, Stop> {
        let op = op.get();
        let (from, to) = (self.readable(op.from)?, self.readable(op.to)?);
        let (older, newer) = (from.min(to), from.max(to));
        let mut rest = op.range.clone();
        if let Some(resume) = op.resume.as_ref().filter(|resume| **resume > rest.start) {
            rest.start = resume.clone();
        }
        let (mut page, mut bytes) = (DiffPage::default(), 0);
        let limit = usize::try_from(op.limit.max(1)).unwrap_or(usize::MAX);
        let changed = parts(&op.range, &rest).into_iter();
        let changed = changed.flat_map(|part| self.root.index.iter(&part, Direction::Forward, older));
        for (looks, key) in changed.enumerate() {
            if looks == LOOKS_MAX || page.items.len() == limit || bytes >= op.bytes_max {
                page.next = Some(key.key.clone());
                break;
            }
            // Find the key's last change between the two revisions.
            let Some(last) = key.at(newer).filter(|last| last.main > older) else { continue };
            let [before, after] = [self.state_at(key, key.at(from))?, self.state_at(key, key.at(to))?];
            if says_the_same(before.as_ref(), after.as_ref()) {
                continue;
            }
            bytes += [&before, &after].into_iter().flatten().map(size).sum::<usize>();
            let (key, stamp) = (key.key.clone(), self.fetch(last)?.stamp.clone());
            page.items.push(Difference { key, before, after, revision: last.main, stamp });
        }
        Ok(page)
    }

    fn state_at(&self, key: &KeyRecord, place: Option<Place>) -> Result<Option<KeyValue>, Stop> {
        let live = place.filter(|place| !place.tombstone);
        live.map(|place| self.key_value(key, place, false)).transpose()
    }
}

/// Returns the visible parts of `range` from the page's start on. Where a page starts must not affect which keys are
/// hidden.
fn parts(range: &KeyRange, rest: &KeyRange) -> Vec<KeyRange> {
    let from = |part: KeyRange| {
        let start: Bytes = part.start.max(rest.start.clone());
        KeyRange { start, ..part }
    };
    range.visible_parts().into_iter().map(from).filter(|part| !part.is_empty()).collect()
}

fn says_the_same(before: Option<&KeyValue>, after: Option<&KeyValue>) -> bool {
    match (before, after) {
        (None, None) => true,
        (Some(before), Some(after)) => before.value == after.value && before.content_type == after.content_type,
        _ => false,
    }
}

fn size(kv: &KeyValue) -> usize {
    ENTRY_OVERHEAD_BYTES + kv.key.len() + kv.value.len()
}
