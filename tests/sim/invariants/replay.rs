//! The store's history by key, rebuilt from the members' events. It gives the expected result of a read at any
//! revision.

use crate::ledger::Records;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use tenure_model::{Event, EventKind, KeyRange, KeyValue, Revision};

pub(crate) struct Replay {
    keys: BTreeMap<Bytes, BTreeMap<Revision, Option<KeyValue>>>,
    revisions: Vec<Revision>,
}

impl Replay {
    pub(crate) fn from_records(book: &Records) -> Self {
        let mut keys: BTreeMap<Bytes, BTreeMap<Revision, Option<KeyValue>>> = BTreeMap::new();
        for (revision, told) in &book.revisions {
            for event in told.events.events.iter() {
                let now = matches!(event.kind, EventKind::Put).then(|| event.kv.clone());
                keys.entry(event.kv.key.clone()).or_default().insert(*revision, now);
            }
        }
        Self { keys, revisions: book.revisions.keys().copied().collect() }
    }

    /// Reports gaps in the revisions. Some member applied every revision, so none may be missing.
    pub(crate) fn find_revision_gaps(&self) -> Vec<String> {
        let pairs = self.revisions.windows(2).filter(|pair| pair[1] != pair[0] + 1);
        pairs.map(|pair| format!("revisions: nobody applied what is between {} and {}", pair[0], pair[1])).collect()
    }

    pub(crate) fn newest_revision(&self) -> Revision {
        self.revisions.last().copied().unwrap_or(0)
    }

    pub(crate) fn version_at(&self, key: &Bytes, revision: Revision) -> Option<&KeyValue> {
        let versions = self.keys.get(key)?;
        versions.range(..=revision).next_back()?.1.as_ref()
    }

    pub(crate) fn range_at(&self, range: &KeyRange, revision: Revision) -> Vec<&KeyValue> {
        let from = Bound::Included(range.start.clone());
        let to = range.end.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let keys = self.keys.range((from, to)).map(|(key, _)| key);
        keys.filter(|key| range.contains_visible(key)).filter_map(|key| self.version_at(key, revision)).collect()
    }

    /// Returns the first revision at or after `revision` that deleted the key.
    pub(crate) fn find_next_deletion(&self, key: &Bytes, revision: Revision) -> Option<Revision> {
        let versions = self.keys.get(key)?;
        versions.range(revision..).find(|(_, state)| state.is_none()).map(|(at, _)| *at)
    }

    /// Returns the revisions that deleted the keys in `range` that were older than revision `created` and still existed
    /// then.
    pub(crate) fn find_deletions_of_older_keys(&self, range: &KeyRange, created: Revision) -> Vec<Revision> {
        let from = Bound::Included(range.start.clone());
        let to = range.end.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let there = self
            .keys
            .range((from, to))
            .filter(|(key, _)| self.version_at(key, created).is_some_and(|kv| kv.create_revision < created));
        there.filter_map(|(key, _)| self.find_next_deletion(key, created)).collect()
    }
}

/// Compares two events. Ignores where the previous version is stored, which differs between members.
pub(crate) fn is_same_event(one: &Event, other: &Event) -> bool {
    one.kind == other.kind && one.kv == other.kv
}
