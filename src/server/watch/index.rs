//! Finds the watchers of a key: an exact-key map for single keys and an interval tree for ranges.

use super::intervals::IntervalTree;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::KeyRange;

#[derive(Debug)]
pub(super) struct Index<T> {
    exact: BTreeMap<Bytes, BTreeMap<u64, T>>,
    ranges: IntervalTree<T>,
}

/// The parts of a watcher's targets that can match, without duplicates.
pub(super) type VisibleRanges = Box<[KeyRange]>;

/// Returns the visible parts of `targets`: drops empty ranges and cuts out the hidden prefix.
pub(super) fn to_visible_ranges(targets: &[KeyRange]) -> VisibleRanges {
    targets.iter().flat_map(KeyRange::visible_parts).collect::<BTreeSet<_>>().into_iter().collect()
}

impl<T: Clone> Index<T> {
    pub(super) fn new() -> Self {
        Self { exact: BTreeMap::new(), ranges: IntervalTree::new() }
    }

    pub(super) fn insert(&mut self, parts: &VisibleRanges, id: u64, member: &T) {
        for part in parts {
            match part.single_key() {
                Some(key) => {
                    self.exact.entry(key.clone()).or_default().insert(id, member.clone());
                }
                None => self.ranges.insert(part, id, member.clone()),
            }
        }
    }

    pub(super) fn remove(&mut self, parts: &VisibleRanges, id: u64) {
        for part in parts {
            let Some(key) = part.single_key() else {
                self.ranges.remove(part, id);
                continue;
            };
            if let Some(members) = self.exact.get_mut(key) {
                members.remove(&id);
                if members.is_empty() {
                    self.exact.remove(key);
                }
            }
        }
    }

    /// Calls `hit` for each watcher of `key`, once per matching part. Returns the cost: tree nodes visited plus members
    /// hit, with the exact-key map counted as one node.
    pub(super) fn for_each_watcher(&self, key: &[u8], mut hit: impl FnMut(&T)) -> usize {
        let mut hits = 0;
        let mut count = |member: &T| {
            hits += 1;
            hit(member);
        };
        if let Some(members) = self.exact.get(key) {
            members.values().for_each(&mut count);
        }
        let visited = self.ranges.for_each_member_at(key, &mut count);
        1 + visited + hits
    }

    /// Calls `hit` for each watched range that contains `key`, with its number of watchers.
    pub(super) fn for_each_watched_range(&self, key: &[u8], mut hit: impl FnMut(&KeyRange, usize)) {
        if let Some((key, members)) = self.exact.get_key_value(key) {
            hit(&KeyRange::key(key.clone()), members.len());
        }
        self.ranges.for_each_range_at(key, &mut hit);
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.ranges.is_empty()
    }
}
