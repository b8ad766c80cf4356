//! The tables of leases and their attached keys, packed to hold a million of each.
//!
//! Invariant: packing is lossless.

use super::hash::{ItemHasher, ItemKind};
use super::packed::{PackedTable, Row};
use bytes::Bytes;
use std::cmp::Ordering;
use std::sync::Arc;
use tenure_model::{LeaseId, LeaseLabel};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Lease {
    pub(crate) ttl_ms: u64,
    /// The remaining TTL at the last checkpoint, unless the lease was restarted since.
    pub(crate) remaining_ms: Option<u64>,
    /// The store-wide sequence number of this lease's most recent start.
    pub(crate) generation: u64,
    pub(crate) label: Option<Arc<LeaseLabel>>,
    /// Whether a put with a TTL granted the lease for one key. Such a lease ends when its last key is detached.
    pub(crate) implicit: bool,
}

impl Lease {
    /// Returns the bytes that the lease counts against the quota.
    pub(crate) fn quota_bytes(&self) -> u64 {
        LEASE_BYTES + self.label.as_ref().map_or(0, |label| label_bytes(label))
    }
}

pub(crate) fn label_bytes(label: &LeaseLabel) -> u64 {
    let name = label.name.as_ref().map_or(0, String::len);
    let metadata = label.metadata.as_ref().map_or(0, Bytes::len);
    u64::try_from(name + metadata).unwrap_or(u64::MAX / 256)
}

/// The bytes that a lease counts against the quota, without its label.
pub(crate) const LEASE_BYTES: u64 = 64;
/// The flag for implicit leases in `LeaseRow::ttl`. It is above every valid TTL.
const IMPLICIT: u64 = 1 << 63;
/// The `remaining_ms` of a lease that has no checkpoint.
const NO_CHECKPOINT: u64 = u64::MAX;

/// A lease in 40 bytes.
#[derive(Debug, Clone)]
struct LeaseRow {
    id: LeaseId,
    /// The TTL in ms, with the `IMPLICIT` flag in the top bit.
    ttl: u64,
    remaining_ms: u64,
    generation: u64,
    label: Option<Arc<LeaseLabel>>,
}

impl LeaseRow {
    fn new(id: LeaseId, lease: Lease) -> Self {
        let Lease { ttl_ms, remaining_ms, generation, label, implicit } = lease;
        let ttl = ttl_ms & !IMPLICIT | if implicit { IMPLICIT } else { 0 };
        Self { id, ttl, remaining_ms: remaining_ms.unwrap_or(NO_CHECKPOINT), generation, label }
    }

    fn to_lease(&self) -> Lease {
        Lease {
            ttl_ms: self.ttl & !IMPLICIT,
            remaining_ms: Some(self.remaining_ms).filter(|left_ms| *left_ms != NO_CHECKPOINT),
            generation: self.generation,
            label: self.label.clone(),
            implicit: self.ttl & IMPLICIT != 0,
        }
    }
}

impl Row for LeaseRow {
    type Bound = LeaseId;

    fn bound(&self) -> LeaseId {
        self.id
    }

    fn bound_after(&self, _: &Self) -> LeaseId {
        self.id
    }

    fn compare_to_bound(&self, bound: &LeaseId) -> Ordering {
        self.id.cmp(bound)
    }
}

/// The user that a lease was granted to. It is a separate table, because leases granted without authentication have no
/// owner.
#[derive(Debug, Clone)]
struct Owner(LeaseId, Arc<str>);

impl Row for Owner {
    type Bound = LeaseId;

    fn bound(&self) -> LeaseId {
        self.0
    }

    fn bound_after(&self, _: &Self) -> LeaseId {
        self.0
    }

    fn compare_to_bound(&self, bound: &LeaseId) -> Ordering {
        self.0.cmp(bound)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Leases {
    rows: PackedTable<LeaseRow>,
    owners: PackedTable<Owner>,
}

impl Leases {
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn contains(&self, id: LeaseId) -> bool {
        self.rows.get(&id).is_some()
    }

    pub(crate) fn get(&self, id: LeaseId) -> Option<Lease> {
        self.rows.get(&id).map(LeaseRow::to_lease)
    }

    /// Inserts or replaces a lease. A replaced lease keeps its owner.
    pub(crate) fn insert(&mut self, id: LeaseId, lease: Lease) -> Option<Lease> {
        self.rows.insert(LeaseRow::new(id, lease)).map(|row| row.to_lease())
    }

    /// Removes a lease and returns it with its owner.
    pub(crate) fn remove(&mut self, id: LeaseId) -> Option<(Lease, Option<Arc<str>>)> {
        let lease = self.rows.remove(&id)?.to_lease();
        Some((lease, self.owners.remove(&id).map(|Owner(_, user)| user)))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LeaseId, Lease)> {
        self.rows.iter().map(|row| (row.id, row.to_lease()))
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = LeaseId> {
        self.rows.iter().map(|row| row.id)
    }

    /// Up to `limit` leases with ids from `from` on.
    pub(crate) fn list_page(&self, from: LeaseId, limit: usize) -> Vec<(LeaseId, Lease)> {
        self.rows.range(from).take(limit).map(|row| (row.id, row.to_lease())).collect()
    }

    pub(crate) fn owner(&self, id: LeaseId) -> Option<&Arc<str>> {
        self.owners.get(&id).map(|Owner(_, user)| user)
    }

    pub(crate) fn owners(&self) -> impl Iterator<Item = (LeaseId, &Arc<str>)> {
        self.owners.iter().map(|Owner(id, user)| (*id, user))
    }

    pub(crate) fn set_owner(&mut self, id: LeaseId, user: Arc<str>) {
        self.owners.insert(Owner(id, user));
    }
}

/// A key attached to a lease.
#[derive(Debug, Clone)]
struct Attachment(LeaseId, Bytes);

impl Row for Attachment {
    /// A bound without a key sorts before all keys of the lease. Most leases have only one key.
    type Bound = (LeaseId, Option<Bytes>);

    fn bound(&self) -> Self::Bound {
        (self.0, Some(self.1.clone()))
    }

    fn bound_after(&self, left: &Self) -> Self::Bound {
        (self.0, (self.0 == left.0).then(|| self.1.clone()))
    }

    fn compare_to_bound(&self, bound: &Self::Bound) -> Ordering {
        self.0.cmp(&bound.0).then_with(|| Some(&self.1).cmp(&bound.1.as_ref()))
    }
}

/// The keys attached to each lease.
#[derive(Debug, Clone, Default)]
pub(crate) struct AttachedKeys(PackedTable<Attachment>);

impl AttachedKeys {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn insert(&mut self, id: LeaseId, key: Bytes) {
        self.0.insert(Attachment(id, key));
    }

    pub(crate) fn remove(&mut self, id: LeaseId, key: &Bytes) {
        self.0.remove(&(id, Some(key.clone())));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LeaseId, &Bytes)> {
        self.0.iter().map(|Attachment(id, key)| (*id, key))
    }

    /// The keys of a lease, in order.
    pub(crate) fn keys(&self, id: LeaseId) -> impl Iterator<Item = &Bytes> {
        self.0.range((id, None)).take_while(move |row| row.0 == id).map(|row| &row.1)
    }
}

pub(crate) fn owner_hash(id: LeaseId, user: &str) -> u128 {
    ItemHasher::new(ItemKind::Owner).add_number(id).add_bytes(user.as_bytes()).finish()
}

pub(crate) fn lease_hash(id: LeaseId, lease: &Lease) -> u128 {
    let Lease { ttl_ms, remaining_ms, generation, label, implicit } = lease;
    let (name, metadata) = match label.as_deref() {
        Some(LeaseLabel { name, metadata }) => (name.as_deref(), metadata.as_deref()),
        None => (None, None),
    };
    ItemHasher::new(ItemKind::Lease)
        .add_number(id)
        .add_number(ttl_ms.cast_signed())
        .add_number(i64::from(*implicit))
        .add_number(remaining_ms.map_or(-1, u64::cast_signed))
        .add_number(generation.cast_signed())
        .add_number(i64::from(name.is_some()))
        .add_bytes(name.unwrap_or_default().as_bytes())
        .add_number(i64::from(metadata.is_some()))
        .add_bytes(metadata.unwrap_or_default())
        .finish()
}

pub(crate) fn attachment_hash(id: LeaseId, key: &[u8]) -> u128 {
    ItemHasher::new(ItemKind::Attachment).add_number(id).add_bytes(key).finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::hash::HashSum;

    #[test]
    fn removing_a_lease_restores_the_hash_sum() {
        let mut sum = HashSum::default();
        let one = Lease { ttl_ms: 1000, remaining_ms: None, generation: 1, label: None, implicit: false };
        sum.add(lease_hash(7, &one));
        sum.add(attachment_hash(7, b"a"));
        assert_ne!(sum, HashSum::default());
        sum.remove(lease_hash(7, &one));
        sum.remove(attachment_hash(7, b"a"));
        assert_eq!(sum, HashSum::default());
    }

    #[test]
    fn lease_round_trips_through_the_packed_table() {
        let label = Some(Arc::new(LeaseLabel { name: Some("n".to_owned()), metadata: None }));
        let mut leases = Leases::default();
        for (id, remaining_ms, implicit) in [(1, None, false), (2, Some(0), true), (3, Some(5), false)] {
            let lease =
                Lease { ttl_ms: 9_000_000_000_000, remaining_ms, generation: 7, label: label.clone(), implicit };
            assert_eq!(leases.insert(id, lease.clone()), None);
            assert_eq!(leases.get(id), Some(lease));
        }
        assert_eq!(leases.list_page(2, 1).first().map(|(id, _)| *id), Some(2));
        leases.set_owner(2, "ann".into());
        assert_eq!(leases.remove(2).map(|(lease, owner)| (lease.implicit, owner)), Some((true, Some("ann".into()))));
        assert_eq!((leases.owner(2), leases.owners().count()), (None, 0));
        assert_eq!((leases.len(), leases.contains(2)), (2, false));
    }

    #[test]
    fn lease_and_attachment_rows_take_40_bytes() {
        assert_eq!((size_of::<LeaseRow>(), size_of::<Attachment>()), (40, 40));
    }

    #[test]
    fn attached_keys_are_listed_per_lease() {
        let mut attached = AttachedKeys::default();
        for (id, key) in [(2, "b"), (1, "z"), (2, ""), (3, "a")] {
            attached.insert(id, key.into());
        }
        let keys = |attached: &AttachedKeys, id| attached.keys(id).cloned().collect::<Vec<_>>();
        assert_eq!(keys(&attached, 2), ["", "b"]);
        assert!(keys(&attached, 4).is_empty());
        attached.remove(2, &Bytes::new());
        assert_eq!((keys(&attached, 2), attached.len()), (vec![Bytes::from("b")], 3));
    }
}
