//! Writes one version of a key, a put or a tombstone, and updates its lease attachment, the hash and the byte counts.

use super::txn_in_progress::{OpenTxn, SupersededVersion};
use crate::error::MachineError;
use crate::read::iter_live_keys;
use crate::state::index::{Details, Direction, Head, History, KeyRecord};
use crate::state::scalars::logical_bytes;
use crate::state::{hash, leases};
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::{DeleteReason, KeyRange, KeyValue, LeaseChoice, LeaseId, Rejection, Revision};
use tenure_storage::record::{Record, RecordKind};

pub(super) struct KeyWrite<'a> {
    pub(super) key: &'a Bytes,
    /// The key's current index entry.
    pub(super) old: Option<&'a KeyRecord>,
    pub(super) value: Bytes,
    pub(super) content_type: Option<Arc<str>>,
    pub(super) lease: LeaseChoice,
}

/// The revision that created a key, and the number of the version to write.
pub(super) struct KeyOrigin {
    pub(super) create_revision: Revision,
    pub(super) version: i64,
}

pub(super) struct WriteResult {
    pub(super) key: Bytes,
    pub(super) version: i64,
    pub(super) lease: LeaseId,
}

#[derive(Default)]
pub(super) struct DeleteResult {
    pub(super) deleted: u64,
    pub(super) kvs: Vec<KeyValue>,
}

impl OpenTxn<'_> {
    pub(super) fn write_key(&mut self, write: KeyWrite<'_>) -> Result<WriteResult, MachineError> {
        self.reject_if_in_maintenance(write.key)?;
        let origin = match write.old.map(|old| &old.head).filter(|head| head.is_live()) {
            Some(head) => KeyOrigin { create_revision: head.create, version: head.version + 1 },
            None => KeyOrigin { create_revision: self.main, version: 1 },
        };
        self.write_version(write, origin)
    }

    pub(super) fn write_version(
        &mut self,
        write: KeyWrite<'_>,
        origin: KeyOrigin,
    ) -> Result<WriteResult, MachineError> {
        let (main, sub) = (self.main, self.next_sub_revision()?);
        let old = write.old;
        let live = old.filter(|old| old.head.is_live());
        let lease = self.update_lease_attachment(write.key, live.map_or(0, KeyRecord::lease), write.lease)?;
        let record = Record {
            main,
            sub,
            kind: RecordKind::Put,
            create_revision: origin.create_revision,
            version: origin.version,
            lease,
            content_type: write.content_type,
            key: write.key.clone(),
            value: write.value,
            stamp: self.build_stamp(),
        };
        let hash = hash::hash_record(&record);
        let head = Head {
            main,
            create: record.create_revision,
            version: record.version,
            hash: hash::split_into_halves(hash),
            value_size: u32::try_from(record.value.len())
                .map_err(|_| MachineError::invariant("a value above 4 GiB"))?,
            sub,
        };
        self.machine.root.sum.add(hash);
        self.machine.root.numbers.live_bytes +=
            logical_bytes(record.key.len(), record.value.len(), record.content_type.as_deref());
        self.has_grown = true;
        let written = WriteResult { key: record.key.clone(), version: record.version, lease };
        self.push_new_version(old, head, record);
        Ok(written)
    }

    /// Makes `head` the newest version of its key; the one before goes into the history.
    fn push_new_version(&mut self, old: Option<&KeyRecord>, head: Head, record: Record) {
        let history = old.map_or(History::None, |old| self.build_next_history(old));
        let root = &mut self.machine.root;
        let mut former = SupersededVersion { place: old.map(|old| old.head.place()), bytes: 0 };
        if let Some(old) = old.filter(|old| old.head.is_live()) {
            let bytes = current_version_bytes(old);
            root.numbers.live_bytes -= bytes;
            root.sum.remove(hash::join_halves(old.head.hash));
            former.bytes = bytes;
        }
        let details = Details { lease: record.lease, content_type: record.content_type.clone(), history };
        let key = KeyRecord::new(&record.key, head, details, self.machine.values.choose_caching(&record.value));
        self.record_write(key, record, former);
    }

    pub(super) fn delete_range(
        &mut self,
        range: &KeyRange,
        reason: DeleteReason,
        prev_kv: bool,
    ) -> Result<DeleteResult, MachineError> {
        // Until this transaction commits, its writes are at a revision above the store's.
        let found: Vec<KeyRecord> = iter_live_keys(&self.machine.root, range, Direction::Forward, self.main, 0)
            .map(|live| live.key.clone())
            .collect();
        // Deleting a parked instance cancels its return, although no key is deleted and no revision is created.
        let root = &mut self.machine.root;
        self.deleted_while_parked.append(&mut root.parked.remove_range(range, &mut root.sum));
        let mut deleted = DeleteResult::default();
        for key in found {
            if prev_kv {
                deleted.kvs.push(self.read_source().read_key_value(&key, key.head.place(), false)?);
            }
            self.delete_key(&key, reason)?;
            deleted.deleted += 1;
        }
        Ok(deleted)
    }

    pub(super) fn delete_key(&mut self, old: &KeyRecord, reason: DeleteReason) -> Result<(), MachineError> {
        let (main, sub) = (self.main, self.next_sub_revision()?);
        let key = old.copy_key();
        self.update_lease_attachment(&key, old.lease(), LeaseChoice::Detach)?;
        let record = Record {
            main,
            sub,
            kind: RecordKind::Tombstone(reason),
            create_revision: 0,
            version: 0,
            lease: 0,
            content_type: None,
            key,
            value: Bytes::new(),
            stamp: self.build_stamp(),
        };
        let head = Head { main, create: 0, version: 0, hash: [0; 2], value_size: 0, sub };
        // A tombstone counts as history from the start. It outlives its own compaction by one revision, which is not
        // counted.
        self.superseded_bytes += logical_bytes(old.key().len(), 0, None);
        self.push_new_version(Some(old), head, record);
        Ok(())
    }

    /// Ends a lease and deletes its keys in key order.
    pub(super) fn revoke_lease(&mut self, id: LeaseId, reason: DeleteReason) -> Result<u64, MachineError> {
        let keys: Vec<Bytes> = self.machine.root.attached.keys(id).cloned().collect();
        let mut deleted = 0;
        for key in keys {
            let old = self
                .find_index_entry(&key)
                .ok_or_else(|| MachineError::invariant("a key is attached that does not exist"))?;
            self.delete_key(&old, reason)?;
            deleted += 1;
        }
        self.machine.remove_lease(id);
        self.park_or_reregister_instances()?;
        Ok(deleted)
    }

    /// Moves a key from its current lease to the chosen one, and returns the new lease's id.
    pub(super) fn update_lease_attachment(
        &mut self,
        key: &Bytes,
        current: LeaseId,
        choice: LeaseChoice,
    ) -> Result<LeaseId, MachineError> {
        let wanted = match choice {
            LeaseChoice::Detach => 0,
            LeaseChoice::Keep | LeaseChoice::KeepOfExisting => current,
            LeaseChoice::Attach(id) if id == 0 || self.machine.root.leases.contains(id) => id,
            LeaseChoice::Attach(id) => return Err(Rejection::LeaseNotFound(id).into()),
            LeaseChoice::Implicit { id, ttl_ms } => {
                if self.machine.root.leases.contains(id) {
                    return Err(Rejection::LeaseExists(id).into());
                }
                self.machine.start_lease(id, ttl_ms, None, true);
                id
            }
        };
        if wanted == current {
            return Ok(current);
        }
        let root = &mut self.machine.root;
        if current != 0 {
            root.attached.remove(current, key);
            root.sum.remove(leases::attachment_hash(current, key));
            let is_used = root.attached.keys(current).next().is_some();
            if !is_used && root.leases.get(current).is_some_and(|lease| lease.implicit) {
                self.machine.remove_lease(current);
            }
        }
        if wanted != 0 {
            let root = &mut self.machine.root;
            root.attached.insert(wanted, key.clone());
            root.sum.add(leases::attachment_hash(wanted, key));
        }
        Ok(wanted)
    }
}

pub(crate) fn current_version_bytes(key: &KeyRecord) -> u64 {
    let value = usize::try_from(key.head.value_size).unwrap_or(usize::MAX);
    logical_bytes(key.key().len(), value, key.content_type().as_deref())
}
