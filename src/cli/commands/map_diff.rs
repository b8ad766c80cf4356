//! Finds the entries that differ between two maps.
//!
//! It must not know what the keys and values mean.

use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeKind {
    Added,
    Changed,
    Removed,
}

pub(super) struct Difference<'a, V> {
    pub(super) kind: ChangeKind,
    /// The new value, or the last one if the entry was removed.
    pub(super) value: &'a V,
}

/// Returns the removed entries first, and then the added and changed ones. Both parts are in key order.
pub(super) fn diff_maps<'a, K: Ord, V: PartialEq>(
    before: &'a BTreeMap<K, V>,
    after: &'a BTreeMap<K, V>,
) -> Vec<Difference<'a, V>> {
    let removed = before.iter().filter(|(key, _)| !after.contains_key(*key));
    let removed = removed.map(|(_, value)| Difference { kind: ChangeKind::Removed, value });
    let written = after.iter().filter_map(|(key, value)| match before.get(key) {
        None => Some(Difference { kind: ChangeKind::Added, value }),
        Some(former) => (former != value).then_some(Difference { kind: ChangeKind::Changed, value }),
    });
    removed.chain(written).collect()
}
