//! Keeps a service instance out during its maintenance, and brings it back afterwards.
//!
//! A client of etcd writes its instance once, and then only renews the lease. So the transaction that deletes an instance
//! and starts its maintenance parks it, and the one that ends the maintenance writes it again. Invariant: an instance
//! returns only if it would have stayed registered. Its lease's end, or another delete of its key, removes it for good.
//! This module must not know what an instance's value means.

use super::txn_in_progress::OpenTxn;
use super::write::KeyWrite;
use crate::error::MachineError;
use crate::levels;
use crate::state::parked::ParkedInstance;
use bytes::Bytes;
use tenure_model::key::services::{
    is_any_maintenance_entry, is_maintenance_entry, to_instance_key, to_maintenance_key,
};
use tenure_model::{LeaseChoice, Rejection, limits};
use tenure_storage::record::RecordKind;

impl OpenTxn<'_> {
    /// Keeps an instance in maintenance from registering, whichever client or release it uses.
    pub(super) fn reject_if_in_maintenance(&self, key: &[u8]) -> Result<(), Rejection> {
        let Some(maintenance_key) = to_maintenance_key(key) else { return Ok(()) };
        let root = &self.machine.root;
        if root.numbers.feature_level < levels::MAINTENANCE
            || !root.index.get(&maintenance_key).is_some_and(|found| found.head.is_live())
        {
            return Ok(());
        }
        Err(Rejection::InMaintenance { key: String::from_utf8_lossy(key).into_owned() })
    }

    /// Parks the instances whose maintenance this transaction has started, and brings back those whose maintenance it has
    /// ended. Call it after the last write, and before the checks of limits and schemas.
    pub(super) fn park_or_reregister_instances(&mut self) -> Result<(), MachineError> {
        let records = self.list_records().iter();
        let changed: Vec<_> = records.filter_map(|record| Some((to_instance_key(&record.key)?, record.kind))).collect();
        for (key, kind) in changed {
            match kind {
                RecordKind::Put => self.park_instance(key.into())?,
                RecordKind::Tombstone(_) => self.reregister_instance(&key)?,
            }
        }
        Ok(())
    }

    fn park_instance(&mut self, key: Bytes) -> Result<(), MachineError> {
        // A request that only changes the reason deletes the instance again, but must not remove it for good.
        let instance = match self.deleted_while_parked.iter().position(|instance| instance.key == key) {
            Some(at) => Some(self.deleted_while_parked.swap_remove(at)),
            None => self.read_deleted_instance(key)?,
        };
        let root = &mut self.machine.root;
        if let Some(instance) = instance.filter(|instance| root.leases.contains(instance.lease)) {
            root.parked.insert(instance, &mut root.sum);
        }
        Ok(())
    }

    /// Returns an instance that this transaction has deleted, if its lease lives on. A key with a TTL of its own is never
    /// returned, because deleting it ends its lease.
    fn read_deleted_instance(&self, key: Bytes) -> Result<Option<ParkedInstance>, MachineError> {
        let root = &self.machine.root;
        let is_deleted = root.index.get(&key).is_some_and(|found| !found.head.is_live());
        let Some(old) = self.find_replaced_entry(&key).filter(|_| is_deleted) else { return Ok(None) };
        if root.numbers.feature_level < levels::PARKED_INSTANCES || !root.leases.contains(old.lease()) {
            return Ok(None);
        }
        let value = self.read_source().read_current_value(old)?;
        let content_type = old.content_type().as_deref().map(str::to_owned);
        // A copy does not keep the history block of the value in memory.
        Ok(Some(ParkedInstance { key, value: Bytes::copy_from_slice(&value), content_type, lease: old.lease() }))
    }

    fn reregister_instance(&mut self, key: &[u8]) -> Result<(), MachineError> {
        let root = &mut self.machine.root;
        let Some(ParkedInstance { key, value, content_type, lease }) = root.parked.remove(key, &mut root.sum) else {
            return Ok(());
        };
        let old = self.find_index_entry(&key);
        // The transaction may have written the key itself.
        if old.as_ref().is_some_and(|old| old.head.is_live() || old.head.main == self.main) {
            return Ok(());
        }
        let content_type = content_type.map(|declared| self.machine.content_types.intern(&declared));
        let lease = LeaseChoice::Attach(lease);
        self.write_key(KeyWrite { key: &key, old: old.as_ref(), value, content_type, lease }).map(drop)
    }

    /// Whether the transaction only starts or ends an instance's maintenance, and so may exceed the quota by `excess`
    /// bytes. That is bounded: a deleted instance cannot register again while the store is full, and all else shares an
    /// overdraft.
    pub(super) fn is_maintenance_within_bounds(&self, excess: u64) -> bool {
        let fits_overdraft = excess <= limits::MAINTENANCE_OVERDRAFT_BYTES;
        match self.list_records() {
            [deleted, put] if deleted.kind != RecordKind::Put && put.kind == RecordKind::Put => {
                is_maintenance_entry(&deleted.key, &put.key, &put.value)
                    || fits_overdraft && to_instance_key(&deleted.key).is_some_and(|key| key == put.key)
            }
            [put] if put.kind == RecordKind::Put => fits_overdraft && is_any_maintenance_entry(&put.key, &put.value),
            _ => false,
        }
    }
}
