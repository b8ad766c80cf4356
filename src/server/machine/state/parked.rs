//! The service instances that are parked: taken out for maintenance, and kept so that they can return.
//!
//! They are not keys, because a copy under another key would have other rights and no secret mark. Invariant: an entry
//! lasts no longer than its lease, and counts against the quota. This module must not know when an instance is parked.

use super::hash::{HashSum, ItemHasher, ItemKind};
use super::scalars::logical_bytes;
use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use tenure_model::{KeyRange, LeaseId};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ParkedInstance {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    pub(crate) content_type: Option<String>,
    pub(crate) lease: LeaseId,
}

impl ParkedInstance {
    fn quota_bytes(&self) -> u64 {
        logical_bytes(self.key.len(), self.value.len(), self.content_type.as_deref())
    }

    fn hash(&self) -> u128 {
        let hasher = ItemHasher::new(ItemKind::Parked).add_number(self.lease).add_bytes(&self.key);
        hasher.add_bytes(self.content_type.as_deref().unwrap_or_default().as_bytes()).add_bytes(&self.value).finish()
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ParkedInstances {
    by_key: OrdMap<Bytes, ParkedInstance>,
    by_lease: OrdSet<(LeaseId, Bytes)>,
    bytes: u64,
}

impl ParkedInstances {
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ParkedInstance> {
        self.by_key.values()
    }

    pub(crate) fn insert(&mut self, instance: ParkedInstance, sum: &mut HashSum) {
        self.remove(&instance.key, sum);
        sum.add(instance.hash());
        self.bytes += instance.quota_bytes();
        self.by_lease.insert((instance.lease, instance.key.clone()));
        self.by_key.insert(instance.key.clone(), instance);
    }

    pub(crate) fn remove(&mut self, key: &[u8], sum: &mut HashSum) -> Option<ParkedInstance> {
        let instance = self.by_key.remove(key)?;
        sum.remove(instance.hash());
        self.bytes -= instance.quota_bytes();
        self.by_lease.remove(&(instance.lease, instance.key.clone()));
        Some(instance)
    }

    pub(crate) fn remove_range(&mut self, range: &KeyRange, sum: &mut HashSum) -> Vec<ParkedInstance> {
        if self.by_key.is_empty() {
            return Vec::new();
        }
        let keys = self.by_key.range(range.start.clone()..).map(|(key, _)| key);
        let keys: Vec<_> = keys.take_while(|key| range.contains(key)).cloned().collect();
        keys.iter().filter_map(|key| self.remove(key, sum)).collect()
    }

    pub(crate) fn remove_lease(&mut self, id: LeaseId, sum: &mut HashSum) {
        while !self.by_key.is_empty()
            && let Some((_, key)) = self.by_lease.get_next(&(id, Bytes::new())).filter(|next| next.0 == id).cloned()
        {
            self.remove(&key, sum);
        }
    }
}
