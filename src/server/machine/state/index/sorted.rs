//! The sorted keys of one node, laid out so that a search rarely reads the keys themselves.
//!
//! Each key is represented by a digest: the eight bytes after the prefix that all keys of the node share. Invariants:
//! digests stay in sync with the keys, and two keys compare as their digests do unless the digests are equal. A search
//! therefore reads one small array and one or two keys, not one key per step.

use super::key::KeyRecord;
use bytes::Bytes;

pub(super) trait Keyed {
    fn key(&self) -> &[u8];
}

impl Keyed for Bytes {
    fn key(&self) -> &[u8] {
        self
    }
}

impl Keyed for KeyRecord {
    fn key(&self) -> &[u8] {
        KeyRecord::key(self)
    }
}

#[derive(Debug, Clone)]
pub(super) struct SortedKeys<K> {
    /// The length of a prefix that all keys share. It need not be the longest one.
    prefix_len: usize,
    digests: Vec<u64>,
    items: Vec<K>,
}

fn common_prefix_len(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// Returns the eight bytes after the common prefix, padded with zeros. Equal digests do not imply equal keys.
fn digest(key: &[u8], common: usize) -> u64 {
    let mut bytes = [0; 8];
    let rest = key.get(common..).unwrap_or_default();
    let length = rest.len().min(8);
    bytes[..length].copy_from_slice(&rest[..length]);
    u64::from_be_bytes(bytes)
}

impl<K: Keyed> SortedKeys<K> {
    /// Builds the list from items in ascending order.
    pub(super) fn new(items: Vec<K>) -> Self {
        let mut sorted = Self { prefix_len: 0, digests: Vec::new(), items };
        sorted.recompute_digests();
        sorted
    }

    fn recompute_digests(&mut self) {
        self.prefix_len = match (self.items.first(), self.items.last()) {
            (Some(first), Some(last)) => common_prefix_len(first.key(), last.key()),
            _ => 0,
        };
        self.digests.clear();
        self.digests.reserve_exact(self.items.len());
        self.digests.extend(self.items.iter().map(|item| digest(item.key(), self.prefix_len)));
    }

    pub(super) fn items(&self) -> &[K] {
        &self.items
    }

    pub(super) fn into_items(self) -> Vec<K> {
        self.items
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// The item with exactly this key.
    pub(super) fn find(&self, key: &[u8]) -> Option<&K> {
        // A key without the common prefix may match a digest, but the full comparison rejects it.
        let wanted = digest(key, self.prefix_len);
        let from = self.digests.partition_point(|digest| *digest < wanted);
        let like = self.digests[from..].iter().take_while(|digest| **digest == wanted).count();
        self.items[from..from + like].iter().find(|item| item.key() == key)
    }

    /// Returns the position of `key`, or `Err` with the position at which to insert it.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let Some(first) = self.items.first() else { return Err(0) };
        let within = key.len().min(self.prefix_len);
        match key[..within].cmp(&first.key()[..within]) {
            std::cmp::Ordering::Less => return Err(0),
            std::cmp::Ordering::Greater => return Err(self.items.len()),
            std::cmp::Ordering::Equal if within < self.prefix_len => return Err(0),
            std::cmp::Ordering::Equal => {}
        }
        let wanted = digest(key, self.prefix_len);
        let from = self.digests.partition_point(|digest| *digest < wanted);
        let like = self.digests[from..].partition_point(|digest| *digest == wanted);
        match self.items[from..from + like].binary_search_by(|item| item.key().cmp(key)) {
            Ok(at) => Ok(from + at),
            Err(at) => Err(from + at),
        }
    }

    /// The first position whose key is at or above `key`.
    pub(super) fn lower_bound(&self, key: &[u8]) -> usize {
        match self.search(key) {
            Ok(at) | Err(at) => at,
        }
    }

    /// Replaces the item at `at` with one that has the same key.
    pub(super) fn replace(&mut self, at: usize, item: K) -> K {
        std::mem::replace(&mut self.items[at], item)
    }

    pub(super) fn insert(&mut self, at: usize, item: K) {
        let is_inside = at > 0 && at < self.items.len();
        self.digests.insert(at, digest(item.key(), self.prefix_len));
        self.items.insert(at, item);
        // A key between the first and the last already has their common prefix.
        if !is_inside && self.is_common_prefix_stale() {
            self.recompute_digests();
        }
    }

    fn is_common_prefix_stale(&self) -> bool {
        let (Some(first), Some(last)) = (self.items.first(), self.items.last()) else { return false };
        common_prefix_len(first.key(), last.key()) < self.prefix_len || self.items.len() == 1
    }

    pub(super) fn remove(&mut self, at: usize) -> K {
        self.digests.remove(at);
        self.items.remove(at)
    }

    pub(super) fn split_off(&mut self, at: usize) -> Vec<K> {
        let right = self.items.split_off(at);
        self.recompute_digests();
        right
    }
}
