//! The index: an ordered map from keys to their versions, as a copy-on-write B-tree.
//!
//! Invariants: cloning is O(1) and gives an unchanging snapshot; counts of live keys in any range
//! are O(log n); a change copies at most the path to its leaf, and nothing when the tree is not
//! shared. It must not know values, leases' meaning, or authorisation: callers cut ranges first.

mod iter;
mod key;
mod node;
mod slot;
mod sorted;
#[cfg(test)]
mod tests;

pub(crate) use iter::{Direction, Iter};
pub(crate) use key::{Caching, Details, Head, History, INLINE_VALUE_BYTES_MAX, KeyRecord, VersionRef};
pub(crate) use slot::{MemoryChange, ValueSlot};

use node::{Node, Summary};
use std::sync::Arc;
use tenure_model::{KeyRange, Revision};

#[derive(Debug, Clone)]
pub(crate) struct Index {
    root: Arc<Node>,
    summary: Summary,
    live_key_bytes: u64,
}

impl Default for Index {
    fn default() -> Self {
        Self::from_sorted(Vec::new())
    }
}

impl Index {
    /// Builds an index from records in strictly increasing key order.
    pub(crate) fn from_sorted(records: Vec<KeyRecord>) -> Self {
        let live_key_bytes = records.iter().map(count_live_key_bytes).sum();
        let root = node::build_tree(records);
        let sum = root.compute_summary();
        Self { root, summary: sum, live_key_bytes }
    }

    /// Returns the number of keys that exist now.
    pub(crate) fn live_key_count(&self) -> u64 {
        self.summary.live
    }

    /// Returns the total length of the keys that exist now.
    pub(crate) fn live_key_bytes(&self) -> u64 {
        self.live_key_bytes
    }

    /// Returns the number of keys, including deleted keys that still have history.
    pub(crate) fn entry_count(&self) -> u64 {
        self.summary.entries
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&KeyRecord> {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Leaf(records) => return records.find(key),
                Node::Inner(inner) => node = &inner.children[inner.find_child_index(key)].node,
            }
        }
    }

    /// Returns this index's entry for the key of `other`, if it has all of those versions and none after `revision`.
    pub(crate) fn find_covering_entry(&self, other: &KeyRecord, revision: Revision) -> Option<&KeyRecord> {
        let own = self.get(other.key()).filter(|own| own.head.main <= revision)?;
        // A restore puts other records at old positions.
        let differs = own.head.main == other.head.main && own.head.is_live() && own.head.hash != other.head.hash;
        (!differs && other.versions().all(|place| own.version_at(place.main) == Some(place))).then_some(own)
    }

    pub(crate) fn insert(&mut self, record: KeyRecord) -> Option<KeyRecord> {
        let new = record.clone();
        let node::InsertResult { old, split } = node::insert(&mut self.root, record);
        node::grow_root(&mut self.root, split);
        self.summary = self.summary.with_record_replaced(old.as_ref(), Some(&new));
        self.live_key_bytes += count_live_key_bytes(&new);
        self.live_key_bytes -= old.as_ref().map_or(0, count_live_key_bytes);
        old
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<KeyRecord> {
        // Check first, so that removing a missing key copies no nodes.
        self.get(key)?;
        let old = node::remove(&mut self.root, key)?;
        node::shrink_root(&mut self.root);
        self.summary = self.summary.with_record_replaced(Some(&old), None);
        self.live_key_bytes -= count_live_key_bytes(&old);
        Some(old)
    }

    /// Iterates over the keys in the range that changed after `newer_than`, including deleted keys. Skips subtrees
    /// without such keys.
    pub(crate) fn iter<'a>(&'a self, range: &KeyRange, direction: Direction, newer_than: Revision) -> Iter<'a> {
        Iter::new(&self.root, range, direction, newer_than)
    }

    /// Counts the keys in the range that existed at `revision`. Costs O(log n) plus the keys changed since.
    pub(crate) fn count_at_revision(&self, range: &KeyRange, revision: Revision) -> u64 {
        if range.is_empty() {
            return 0;
        }
        count_in_subtree(&self.root, self.summary, Some(&range.start), range.end.as_deref(), revision)
    }
}

fn count_live_key_bytes(record: &KeyRecord) -> u64 {
    if record.head.is_live() { record.key().len() as u64 } else { 0 }
}

/// Counts the keys of a subtree that existed at `revision`. A bound is `None` if the whole subtree lies within it.
fn count_in_subtree(node: &Node, sum: Summary, start: Option<&[u8]>, end: Option<&[u8]>, revision: Revision) -> u64 {
    if start.is_none() && end.is_none() && sum.newest <= revision {
        return sum.live;
    }
    match node {
        Node::Leaf(records) => {
            let from = start.map_or(0, |start| records.lower_bound(start));
            let to = end.map_or(records.len(), |end| records.lower_bound(end));
            let inside = records.items().get(from..to).unwrap_or_default();
            let live = inside.iter().filter(|record| record.is_live_at(revision)).count();
            u64::try_from(live).unwrap_or(u64::MAX)
        }
        Node::Inner(inner) => {
            let first = start.map_or(0, |start| inner.find_child_index(start));
            let last = end.map_or(inner.children.len() - 1, |end| inner.find_child_index(end));
            (first..=last)
                .map(|at| {
                    let child = &inner.children[at];
                    let start = start.filter(|_| at == first);
                    let end = end.filter(|_| at == last);
                    count_in_subtree(&child.node, child.summary, start, end, revision)
                })
                .sum()
        }
    }
}
