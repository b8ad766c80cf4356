//! Carries presence over a restore of a running store. Presence says who runs now: it is every lease with its keys, except
//! the TTL of a single plain key, which is data. So it includes claims, instances, and the leader keys of etcd's clients.
//! The other exception is the registration of a rollout's instance, which says what data it runs.
//!
//! Invariants: a lease that stays is not restarted. Its keys keep their values, create revisions and versions. They also
//! keep their mod revisions, unless the backup is of another history that has got further. This runs in apply, so what it
//! writes may change only with a new feature level. It must not know where the backup comes from.

use super::present::{Present, RULE_PREFIXES};
use super::txn_in_progress::OpenTxn;
use crate::levels;
use crate::read::{View, current_key_value};
use crate::state::index::KeyRecord;
use crate::state::leases::Lease;
use crate::state::root::Root;
use crate::writer::Machine;
use bytes::Bytes;
use tenure_dial::internal::service_names::{FAILING_PREFIX, SERVICES_PREFIX};
use tenure_model::claim::is_claim_key;
use tenure_model::log::LeasePolicy;
use tenure_model::{DeleteReason, Fault, KeyValue, LeaseId};

/// The services in which the instances of `--rolling` report their state.
const ROLLOUT_PREFIX: &[u8] = b"services/rolling.";

fn has_any_prefix(key: &[u8], prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
}

impl Root {
    /// Whether a restore of this store leaves its presence as it is.
    pub(crate) fn keeps_presence(&self) -> bool {
        self.numbers.feature_level >= levels::RESTORES_KEEP_PRESENCE
    }

    /// Returns what a restore onto `target` does with the backup's leases. A store that never had a key knows nothing about
    /// their holders, which may still run.
    pub(crate) fn resolve_policy(target: Option<&Self>, policy: LeasePolicy) -> LeasePolicy {
        if policy == LeasePolicy::KeepData && target.is_none_or(Self::is_blank) { LeasePolicy::Keep } else { policy }
    }

    /// Whether this lease of a backup comes back.
    pub(crate) fn is_restored(&self, id: LeaseId, lease: &Lease, policy: LeasePolicy) -> bool {
        match policy {
            LeasePolicy::Drop => false,
            LeasePolicy::Keep => true,
            LeasePolicy::KeepData => self.is_ttl_of_plain_key(id, lease),
        }
    }

    fn is_ttl_of_plain_key(&self, id: LeaseId, lease: &Lease) -> bool {
        let mut keys = self.attached.keys(id);
        let (Some(key), None) = (keys.next(), keys.next()) else { return false };
        lease.implicit
            && lease.label.is_none()
            && !is_claim_key(key, id)
            && !has_any_prefix(key, &[SERVICES_PREFIX, FAILING_PREFIX])
    }

    /// A rollout's report would go on saying that its instance is current, and whoever waits for the restored values would
    /// believe that. Once its lease has ended, the instance reads the keys again, and then registers.
    fn is_rollout_report(&self, id: LeaseId) -> bool {
        let mut keys = self.attached.keys(id).peekable();
        keys.peek().is_some() && keys.all(|key| key.starts_with(ROLLOUT_PREFIX))
    }

    fn is_presence(&self, id: LeaseId, lease: &Lease) -> bool {
        !self.is_ttl_of_plain_key(id, lease) && !self.is_rollout_report(id)
    }

    pub(crate) fn is_presence_lease(&self, id: LeaseId) -> bool {
        self.leases.get(id).is_some_and(|lease| self.is_presence(id, &lease))
    }

    pub(crate) fn is_presence_key(&self, key: &Bytes) -> bool {
        self.index.get(key).is_some_and(|found| self.is_presence_lease(found.lease()))
    }

    pub(crate) fn iter_presence_leases(&self) -> impl Iterator<Item = (LeaseId, Lease)> {
        self.leases.iter().filter(|(id, lease)| self.is_presence(*id, lease))
    }

    pub(crate) fn iter_presence(&self) -> impl Iterator<Item = &KeyRecord> {
        let keys = self.iter_presence_leases().flat_map(|(id, _)| self.attached.keys(id));
        keys.filter_map(|key| self.index.get(key))
    }
}

impl View {
    /// Whether there is a key on a lease, or an instance, that is not a claim.
    pub fn has_presence_besides_claims(&self) -> bool {
        self.root.iter_presence().any(|key| !is_claim_key(key.key(), key.lease()))
    }

    /// Counts the plain keys that have a TTL of their own.
    pub fn count_data_leases(&self) -> u64 {
        self.root.leases.iter().filter(|(id, lease)| self.root.is_ttl_of_plain_key(*id, lease)).count() as u64
    }
}

impl Machine {
    /// Like `keep_decisions`, and also replaces this backup's presence with that of the running store. A lease with the
    /// same id is the same lease.
    pub(crate) fn keep_decisions_and_presence(
        &mut self,
        present: &Present,
        is_same_store: bool,
        policy: LeasePolicy,
    ) -> Result<(), Fault> {
        let (backup, policy) = (self.root.clone(), Root::resolve_policy(Some(&present.root), policy));
        self.replay_newer_presence(present)?;
        self.remove_former_presence(&backup, present, is_same_store, policy)?;
        self.keep_decisions(present, is_same_store)?;
        if policy != LeasePolicy::Keep {
            for id in backup.leases.ids() {
                if self.root.attached.keys(id).next().is_none() {
                    self.remove_lease(id);
                }
            }
        }
        self.restart_leases();
        for (id, lease) in present.root.iter_presence_leases() {
            self.install_lease(id, lease, present.root.leases.owner(id));
        }
        let root = &mut self.root;
        for instance in present.root.parked.iter().filter(|instance| root.leases.contains(instance.lease)) {
            root.parked.insert(instance.clone(), &mut root.sum);
        }
        Ok(())
    }

    /// Writes the keys that have changed since this backup, each at its own revision, because their holders compare that.
    /// It must be the first write, while those revisions are still free. `keep_decisions` copies any other keys.
    fn replay_newer_presence(&mut self, present: &Present) -> Result<(), Fault> {
        let is_newer = |key: &&KeyRecord| key.head.main > self.root.numbers.revision;
        let newer = present.root.iter_presence().filter(is_newer).filter_map(|key| present.decisions.get(key.key()));
        let mut newer: Vec<_> = newer.collect();
        newer.sort_by_key(|entry| entry.mod_revision);
        for entries in newer.chunk_by(|left, right| left.mod_revision == right.mod_revision) {
            self.root.numbers.revision = entries[0].mod_revision - 1;
            self.write_without_log(|txn| entries.iter().try_for_each(|entry| txn.copy_key(entry, present)))?;
        }
        Ok(())
    }

    /// Deletes the leased keys of `backup` that do not come back. Rules are left to `keep_decisions`, and so are the claims
    /// of another store, which it blocks.
    fn remove_former_presence(
        &mut self,
        backup: &Root,
        present: &Present,
        is_same_store: bool,
        policy: LeasePolicy,
    ) -> Result<(), Fault> {
        self.write_without_log(|txn| {
            for (id, lease) in backup.leases.iter() {
                let is_restored = backup.is_restored(id, &lease, policy);
                if !is_restored {
                    let root = &mut txn.machine.root;
                    root.parked.remove_lease(id, &mut root.sum);
                }
                for key in backup.attached.keys(id) {
                    let is_dropped = match is_claim_key(key, id) {
                        true => is_same_store || present.root.leases.contains(id),
                        false => !is_restored && !has_any_prefix(key, &RULE_PREFIXES),
                    };
                    if is_dropped
                        && !present.decisions.contains_key(key)
                        && let Some(old) = txn.find_index_entry(key)
                    {
                        txn.delete_key(&old, DeleteReason::LeaseRevoked)?;
                    }
                }
            }
            Ok(())
        })
    }
}

impl OpenTxn<'_> {
    /// Whether a key differs from `entry` at most in its lease. Their hashes cannot tell, because they include the time and
    /// the author, which a copy lacks.
    pub(super) fn is_same_write(&self, key: &KeyRecord, entry: &KeyValue) -> Result<bool, Fault> {
        let described = KeyValue { lease: entry.lease, ..current_key_value(key, entry.value.clone()) };
        if described != *entry {
            return Ok(false);
        }
        match self.read_source().read_current_value(key) {
            Err(fault) if fault.is_value_lost() => Ok(false),
            read => Ok(read? == entry.value),
        }
    }
}
