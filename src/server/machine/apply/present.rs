//! Carries the decisions about the present over a restore, which takes back only data. These are the accounts, guards,
//! schemas, secret marks, maintenance and claims. `presence` adds the other keys on leases to them.
//!
//! Invariants: a claim that stays keeps its token and its lease. A claim from a backup cannot be renewed, but
//! it blocks its name for one TTL, because the real holder may still run. A value that was secret in the backup stays
//! secret, even if its mark has been removed or its schema replaced. No right, guard or quota is checked. This runs in
//! apply, so what it writes may change only with a new feature level. It must not know where the backup comes from.

use super::txn_in_progress::OpenTxn;
use super::write::{KeyOrigin, KeyWrite};
use crate::error::MachineError;
use crate::read::current_key_value;
use crate::state::auth::AuthState;
use crate::state::hash::{ItemHasher, ItemKind};
use crate::state::index::{Direction, KeyRecord};
use crate::state::root::Root;
use crate::writer::Machine;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_dial::internal::service_names::{MAINTENANCE_PREFIX, SERVICES_PREFIX};
use tenure_model::claim::{RESTORE_HOLD_KEY, is_claim_key, is_own_claim_key, rename_claim_key};
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, Scope, find_ruled_range};
use tenure_model::key::services::to_instance_key;
use tenure_model::log::LeasePolicy;
use tenure_model::{
    ClaimKind, DeleteReason, Fault, KeyPattern, KeyRange, KeyValue, LeaseChoice, LeaseId, LeaseLabel, limits,
};

pub(super) const RULE_PREFIXES: [&str; 4] = [GUARD_PREFIX, MAINTENANCE_PREFIX, SCHEMA_PREFIX, SECRET_PREFIX];
/// The name under which people see the leases that block claims after a restore.
const HOLD_NAME: &str = "restore";

/// A store's newest state, with the values of its decisions. Reading them first lets a restore wait for a damaged one
/// before it has changed anything.
pub(crate) struct Present {
    pub(super) root: Root,
    pub(super) decisions: BTreeMap<Bytes, KeyValue>,
    /// Whether the store's presence is among its decisions.
    pub(crate) has_presence: bool,
}

impl Present {
    /// Reads the store that a restore replaces.
    ///
    /// # Errors
    /// If the value of a decision is damaged or cannot be read.
    pub(crate) fn read_running(root: &Root) -> Result<Self, Fault> {
        Self::read(root, root.keeps_presence())
    }

    /// Reads the newest state in a backup. Nobody knows who has come and gone since.
    ///
    /// # Errors
    /// As `read_running`.
    pub(crate) fn read_backed_up(root: &Root) -> Result<Self, Fault> {
        Self::read(root, false)
    }

    fn read(root: &Root, has_presence: bool) -> Result<Self, Fault> {
        let mut keys = root.list_decisions();
        if has_presence {
            keys.extend(root.iter_presence().map(|key| (key.copy_key(), key.clone())));
        }
        let source = root.read_source();
        let read = |key: &KeyRecord| Ok((key.copy_key(), current_key_value(key, source.read_current_value(key)?)));
        let decisions = keys.values().map(read).collect::<Result<_, Fault>>()?;
        Ok(Self { root: root.clone(), decisions, has_presence })
    }

    pub(crate) fn accounts(&self) -> &AuthState {
        &self.root.auth
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.root.is_blank()
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.root.is_unused()
    }
}

impl Root {
    /// Whether this store has never had a key. It then cannot have decided against a rule in a backup.
    pub(crate) fn is_blank(&self) -> bool {
        self.numbers.revision == 1
            || (self.index.live_key_count() == 0 && self.timeline.bytes() == 0 && self.numbers.compacted == 0)
    }

    /// Whether this store has never had a key or an account, and has no namespaces. It then gets a backup's accounts.
    pub(crate) fn is_unused(&self) -> bool {
        self.is_blank() && self.auth.is_unchanged() && self.namespaces.iter().next().is_none()
    }

    fn has_claim(&self, lease: LeaseId) -> bool {
        self.attached.keys(lease).any(|key| is_claim_key(key, lease))
    }

    pub(crate) fn iter_live(&self, range: &KeyRange) -> impl Iterator<Item = &KeyRecord> + use<'_> {
        self.index.iter(range, Direction::Forward, 0).filter(|key| key.head.is_live())
    }

    /// Returns the keys that a restore must not take back: guards, schemas, secret marks, maintenance, claims, and the
    /// instances that are registered on the lease of a claim.
    fn list_decisions(&self) -> BTreeMap<Bytes, KeyRecord> {
        let prefixes = RULE_PREFIXES.map(|prefix| prefix.as_bytes().to_vec());
        let prefixes = prefixes.into_iter().chain(ClaimKind::ALL.map(ClaimKind::key_prefix));
        let ranges = prefixes.map(KeyRange::prefix).chain([KeyRange::key(RESTORE_HOLD_KEY)]);
        let hidden = ranges.flat_map(|range| self.iter_live(&range));
        // A holder's lease survives the restore. If its instance were deleted, it would never register again.
        let is_kept = |key: &Bytes, id| is_claim_key(key, id) || key.starts_with(SERVICES_PREFIX.as_bytes());
        let claiming = self.leases.ids().filter(|id| self.has_claim(*id));
        let of_holders = claiming.flat_map(|id| self.attached.keys(id).filter(move |key| is_kept(key, id)));
        let all = hidden.chain(of_holders.filter_map(|key| self.index.get(key)));
        all.map(|key| (key.copy_key(), key.clone())).collect()
    }

    fn has_same_version(&self, key: &KeyRecord) -> bool {
        self.index.get(key.key()).is_some_and(|own| own.head.hash == key.head.hash && own.lease() == key.lease())
    }

    /// Whether `rule` is a secret mark or a schema that covers a value which `present` lacks. A schema can mark values
    /// as secret too.
    fn covers_older_value(&self, rule: &[u8], present: &Self) -> bool {
        let Some(range) = find_ruled_range(rule) else { return false };
        let pattern = rule.strip_prefix(SECRET_PREFIX.as_bytes()).and_then(|text| KeyPattern::parse(text).ok());
        let is_covered = |key: &KeyRecord| pattern.as_ref().is_none_or(|pattern| pattern.matches(key.key()));
        let parts = range.visible_parts();
        parts.iter().flat_map(|part| self.iter_live(part)).any(|key| is_covered(key) && !present.has_same_version(key))
    }

    /// Returns the schemas of this backup that `present` replaces, if they may mark one of its older values as secret.
    fn list_replaced_schemas(&self, present: &Present) -> Result<Vec<(Scope, Bytes)>, Fault> {
        let mut found = Vec::new();
        for scope in self.list_scopes() {
            let Some(newer) = present.decisions.get(&scope.to_schema_key()) else { continue };
            let schema = match self.read_source().read_schema(scope) {
                Err(fault) if fault.is_value_damaged() => None,
                read => read?,
            };
            // Apply cannot parse a schema, but none marks a secret without this keyword.
            let may_mark = |schema: &KeyValue| str::from_utf8(&schema.value).is_ok_and(|it| it.contains("writeOnly"));
            let schema = schema.filter(|schema| schema.value != newer.value && may_mark(schema));
            let schema = schema.filter(|schema| self.covers_older_value(&schema.key, &present.root));
            found.extend(schema.map(|schema| (scope.clone(), schema.value)));
        }
        Ok(found)
    }

    /// Returns an unused lease id. It is derived from the state, so that all members choose the same one.
    fn derive_unused_lease_id(&self) -> LeaseId {
        let seed = ItemHasher::new(ItemKind::Whole).add_number(self.numbers.revision);
        let hash = seed.add_number(self.lease_starts.cast_signed()).finish();
        let mut id = LeaseId::try_from(hash >> 66).unwrap_or_default() + 1;
        while self.leases.contains(id) {
            id += 1;
        }
        id
    }
}

impl Machine {
    /// Replaces this backup's accounts with newer ones.
    pub(crate) fn keep_accounts(&mut self, accounts: &AuthState) {
        let former = std::mem::replace(&mut self.root.auth, accounts.clone());
        self.root.sum.remove_all(former.recompute_hash());
        self.root.sum.add_all(accounts.recompute_hash());
        let is_replaced =
            |name: &str| accounts.user(name).map(|now| now.created) != former.user(name).map(|old| old.created);
        self.orphan_leases(|owner| former.user(owner).is_some() && is_replaced(owner));
    }

    /// Writes the decisions of `present` into this backup, above the revisions of both. If `present` is a later state of
    /// the same store, the backup's other decisions were taken back since, and are deleted. Otherwise they stay.
    pub(crate) fn keep_decisions(&mut self, present: &Present, is_same_store: bool) -> Result<(), Fault> {
        self.root.numbers.revision = self.root.numbers.revision.max(present.root.numbers.revision);
        // Leases restart with new generations, so an expiry that is still in the log cannot match them.
        self.root.lease_starts = self.root.lease_starts.max(present.root.lease_starts);
        if !is_same_store {
            self.block_claims(|id| present.has_presence && present.root.leases.contains(id))?;
        }
        let mut outdated = if is_same_store { self.root.list_decisions() } else { BTreeMap::new() };
        outdated
            .retain(|key, _| !present.decisions.contains_key(key) && !self.root.covers_older_value(key, &present.root));
        for instance in present
            .decisions
            .keys()
            .filter_map(|key| to_instance_key(key))
            .filter(|key| !present.decisions.contains_key(&key[..]))
        {
            outdated.extend(self.root.iter_live(&KeyRange::key(instance)).map(|key| (key.copy_key(), key.clone())));
        }
        let replaced_schemas = self.root.list_replaced_schemas(present)?;
        self.write_without_log(|txn| {
            for (scope, schema) in replaced_schemas {
                let key = [&scope.to_restored_schema_prefix()[..], txn.main.to_string().as_bytes()].concat();
                txn.put_key(&key.into(), schema, LeaseChoice::Detach)?;
            }
            outdated.values().try_for_each(|key| txn.delete_key(key, DeleteReason::Deleted))?;
            // A hold that has just begun must not give way to an earlier one, whose time runs on.
            let keeps_new_hold = present.has_presence && !is_same_store;
            let mut copied = present.decisions.values().filter(|it| !keeps_new_hold || it.key != RESTORE_HOLD_KEY);
            copied.try_for_each(|decision| txn.copy_key(decision, present))?;
            txn.park_or_reregister_instances()
        })?;
        // In another store, a lease of the same id is the same only if it was just copied with its claim.
        let root = &mut self.root;
        for instance in present.root.parked.iter() {
            if root.leases.contains(instance.lease) && (is_same_store || present.root.has_claim(instance.lease)) {
                root.parked.insert(instance.clone(), &mut root.sum);
            }
        }
        Ok(())
    }

    /// Takes this backup's claims away from their owners, and lets nobody else have them for one TTL. Claims that the
    /// backup does not know may exist too, so `service::claims` blocks every name while `RESTORE_HOLD_KEY` exists.
    /// The claims on a lease that `is_live` are those of the running store, and stay.
    pub(crate) fn block_claims(&mut self, is_live: impl Fn(LeaseId) -> bool) -> Result<(), Fault> {
        let before = self.root.clone();
        let claiming: Vec<_> = before.leases.iter().filter(|(id, _)| before.has_claim(*id) && !is_live(*id)).collect();
        self.write_without_log(|txn| {
            // All claims are deleted before any is written, because a new one may get the key of an old one.
            let removed = claiming.iter().map(|(id, _)| txn.remove_claims(*id)).collect::<Result<Vec<_>, _>>()?;
            for ((id, lease), claims) in claiming.iter().zip(removed) {
                txn.replace_lease(*id, lease.ttl_ms, claims)?;
            }
            let lease = LeaseChoice::Attach(txn.start_hold(limits::RESTORE_HOLD_MS));
            txn.put_key(&Bytes::from_static(RESTORE_HOLD_KEY.as_bytes()), Bytes::new(), lease)
        })
    }

    /// With `Drop`, deletes the leases and their keys, except those of decisions. Call it before `block_claims`, after which
    /// the claim of an etcd client is no longer named after its lease.
    pub(crate) fn filter_leases(&mut self, policy: LeasePolicy) -> Result<(), Fault> {
        if policy != LeasePolicy::Drop {
            return Ok(());
        }
        let (before, decisions) = (self.root.clone(), self.root.list_decisions());
        self.write_without_log(|txn| {
            for id in before.leases.ids() {
                let keys = before.attached.keys(id).filter(|key| !decisions.contains_key(*key));
                let mut keys = keys.filter_map(|key| before.index.get(key));
                keys.try_for_each(|key| txn.delete_key(key, DeleteReason::LeaseRevoked))?;
                if txn.machine.root.attached.keys(id).next().is_none() {
                    txn.machine.remove_lease(id);
                }
            }
            Ok(())
        })
    }

    pub(super) fn write_without_log(
        &mut self,
        write: impl FnOnce(&mut OpenTxn<'_>) -> Result<(), MachineError>,
    ) -> Result<(), Fault> {
        self.author = None;
        self.run_in_txn(&mut Vec::new(), write).map_err(|error| match error {
            MachineError::Fault(fault) => fault,
            MachineError::Rejected(rejection) => Fault::Invariant(format!("a restore's own write failed: {rejection}")),
        })?;
        self.lease_changes.clear();
        self.values.store.append(std::mem::take(&mut self.pending_records))
    }
}

impl OpenTxn<'_> {
    /// Copies a key of another state with its create revision, which is a claim's token, and with its lease.
    pub(super) fn copy_key(&mut self, entry: &KeyValue, present: &Present) -> Result<(), MachineError> {
        let (KeyValue { key, value, lease, .. }, from) = (entry, &present.root);
        if let Some(kept) = from.leases.get(*lease) {
            self.machine.remove_lease(*lease);
            self.machine.author = from.leases.owner(*lease).cloned();
            self.machine.start_lease(*lease, kept.ttl_ms, kept.label, kept.implicit);
            self.machine.author = None;
        }
        let old = self.find_index_entry(key);
        if old.as_ref().is_some_and(|old| from.has_same_version(old)) {
            return Ok(());
        }
        if let Some(old) = old.as_ref().filter(|_| present.has_presence)
            && self.is_same_write(old, entry)?
        {
            return self.attach_lease(key, LeaseChoice::Attach(*lease));
        }
        let content_type = entry.content_type.as_deref().map(Arc::from);
        let write =
            KeyWrite { key, old: old.as_ref(), value: value.clone(), content_type, lease: LeaseChoice::Attach(*lease) };
        self.write_version(write, KeyOrigin { create_revision: entry.create_revision, version: entry.version })
            .map(drop)
    }

    /// Deletes a lease's claims below `_tenure/`, and returns their keys and values. Other keys keep their names, because
    /// they may only look like claims.
    fn remove_claims(&mut self, lease: LeaseId) -> Result<Vec<(Bytes, Bytes)>, MachineError> {
        let keys = self.machine.root.attached.keys(lease).filter(|key| is_own_claim_key(key));
        let claims: Vec<_> = keys.filter_map(|key| self.machine.root.index.get(key).cloned()).collect();
        let remove = |claim: KeyRecord| {
            let value = match self.read_source().read_current_value(&claim) {
                Err(fault) if fault.is_value_damaged() => Bytes::new(),
                read => read?,
            };
            self.delete_key(&claim, DeleteReason::LeaseRevoked)?;
            Ok((claim.copy_key(), value))
        };
        claims.into_iter().map(remove).collect()
    }

    /// Ends a lease, so that its owner learns that its claims are lost. A lease that nobody renews gets its keys, and the
    /// same claims with new tokens.
    fn replace_lease(&mut self, old: LeaseId, ttl_ms: u64, claims: Vec<(Bytes, Bytes)>) -> Result<(), MachineError> {
        let new = self.start_hold(ttl_ms);
        for key in self.machine.root.attached.keys(old).cloned().collect::<Vec<_>>() {
            self.attach_lease(&key, LeaseChoice::Attach(new))?;
        }
        self.machine.remove_lease(old);
        for (key, value) in claims {
            let key = rename_claim_key(&key, new);
            // A transaction writes a key only once.
            if self.find_index_entry(&key).is_none_or(|taken| taken.head.main < self.main) {
                self.put_key(&key, value, LeaseChoice::Attach(new))?;
            }
        }
        Ok(())
    }

    fn start_hold(&mut self, ttl_ms: u64) -> LeaseId {
        let id = self.machine.root.derive_unused_lease_id();
        let label = LeaseLabel { name: Some(HOLD_NAME.to_owned()), ..LeaseLabel::default() };
        self.machine.start_lease(id, ttl_ms, Some(Arc::new(label)), true);
        id
    }

    fn put_key(&mut self, key: &Bytes, value: Bytes, lease: LeaseChoice) -> Result<(), MachineError> {
        let old = self.find_index_entry(key);
        self.write_key(KeyWrite { key, old: old.as_ref(), value, content_type: None, lease }).map(drop)
    }
}
