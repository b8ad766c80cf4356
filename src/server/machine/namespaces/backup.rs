//! Restores a backup into running stores: into all of them, or into one namespace.

use super::entry::rejected_outcome;
use super::{Changes, EntryResult, Machines, default_detached_error};
use crate::apply::Present;
use crate::image::Image;
use crate::image::restore::{Indexing, RestoredMachines};
use crate::levels;
use crate::new_history::LeftOut;
use crate::read::{Reader, View};
use crate::state::root::{Limits, Root};
use crate::writer::{Machine, Options};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::group::moves::MoveId;
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::rules::SCHEMA_PREFIX;
use tenure_model::log::{Batch, LeasePolicy, Outcome, Reply, Restore, RestoreKind};
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{AuthRefusal, Fault, KeyRange, LogPosition, NamespaceId, ROOT, Rejection, limits};

fn missing_namespace_error(name: &str) -> Rejection {
    Rejection::BadSnapshot(format!("it is of a whole cluster, and has no namespace {name}"))
}

/// Drops what ties a store to its cluster: the table of namespaces, and the flags that stop its writes.
fn clear_cluster_state(machine: &mut Machine) {
    machine.root.clear_namespaces();
    machine.root.set_stopped(false);
    machine.root.set_closed(false);
}

impl View {
    /// Checks that the values which a restore keeps can be read.
    pub fn require_kept_values(&self) -> Result<(), Fault> {
        Present::read_running(&self.root).map(drop)
    }

    /// Returns the keys and values of the guards and schemas. A value that cannot be read is empty.
    pub fn list_guards_and_schemas(&self) -> BTreeMap<Bytes, Bytes> {
        let (ranges, source) = ([GUARD_PREFIX, SCHEMA_PREFIX].map(KeyRange::prefix), self.root.read_source());
        let keys = ranges.iter().flat_map(|range| self.root.iter_live(range));
        keys.map(|key| (key.copy_key(), source.read_current_value(key).unwrap_or_default())).collect()
    }

    /// Whether this store has never had a key.
    pub fn is_blank(&self) -> bool {
        self.root.is_blank()
    }

    /// Whether this store has ever had a user or a role.
    pub fn has_had_accounts(&self) -> bool {
        !self.root.auth.is_unchanged()
    }

    pub fn has_users_besides_root(&self) -> bool {
        self.root.auth.user_names().any(|name| **name != *ROOT)
    }
}

impl Machines {
    /// Loads an image that shares its engines and value cache with the stores being served, so that one of its stores
    /// can replace a namespace there.
    ///
    /// # Errors
    /// As `restore`.
    pub fn restore_with_shared_storage(
        served: &Reader,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        let values = Arc::new(served.view().root.values.new_sibling());
        Self::from_restored(RestoredMachines::load_with_cache(None, values, options, blocks, &|_| Indexing::Build)?)
    }

    /// Returns one namespace's state after the last applied entry, as the image of a standalone store.
    #[must_use]
    pub fn export_namespace(&self, namespace: NamespaceId) -> Option<Image> {
        self.get(namespace).map(|machine| machine.image().into_standalone())
    }

    /// Returns the image of a namespace that is frozen for this move.
    pub fn export_frozen(&self, id: MoveId) -> Option<Image> {
        let frozen = self.cluster.namespaces.groups().outgoing_move().filter(|frozen| frozen.id == id)?;
        self.get(frozen.namespace).filter(|source| source.root.is_closed).map(Machine::image)
    }

    /// Applies a log entry that restores a backup, if that changes nothing. Its file, which may be gone, is then not
    /// needed.
    pub fn try_apply_restore_without_file(
        &mut self,
        only: Option<NamespaceId>,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<Option<EntryResult>, Fault> {
        let Some(outcome) = self.precheck_restore(only, batch) else { return Ok(None) };
        self.skip_entry(at, batch)?;
        Ok(Some(EntryResult { outcomes: vec![outcome], ..EntryResult::default() }))
    }

    fn precheck_restore(&self, only: Option<NamespaceId>, batch: &Batch) -> Option<Outcome> {
        let table = self.cluster.namespaces.groups();
        let busy = || rejected_outcome(Rejection::ChangeInProgress);
        // The members may have removed the file of a restore that is not open.
        if let Some((_, Restore { id, kind: RestoreKind::Backup | RestoreKind::Takeover(_), .. })) =
            batch.find_restore()
            && self.cluster.feature_level >= levels::ANNOUNCED_RESTORES
            && id.is_none_or(|id| !table.restores.open.contains_key(&id))
        {
            return Some(busy());
        }
        let Some(namespace) = only else { return table.current_move.is_some().then(busy) };
        if let RestoreKind::Takeover(from) = batch.restore_kind() {
            let is_moving = table.current_move.is_some_and(|current| current.namespace == namespace);
            return (is_moving || table.placements.get(&namespace).is_none_or(|at| at.group != from)).then(busy);
        }
        if let RestoreKind::Adoption(id) = batch.restore_kind() {
            return self.precheck_adoption(id, namespace);
        }
        match self.get(namespace) {
            None => Some(rejected_outcome(Rejection::NamespaceNotFound(namespace.to_string()))),
            Some(store) => store.root.is_closed.then(|| rejected_outcome(Rejection::namespace_closed())),
        }
    }

    /// Applies a log entry that restores a backup, with `Machine::continue_from_backup`. No namespace may be detached.
    ///
    /// With `only`, that namespace gets the backup's only store, or the store of the same name. Without it, all
    /// namespaces are replaced, and those that the backup lacks are deleted. Either way, a namespace that exists keeps
    /// its id, limits and host names. A namespace in another group keeps its data if the backup lists it. An entry that
    /// adopts a moving namespace adds the backup's only store as it is.
    ///
    /// # Errors
    /// As `Machine::continue_from_backup`.
    pub fn restore_backup(
        &mut self,
        only: Option<NamespaceId>,
        mut backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<EntryResult, Fault> {
        if let Some(applied) = self.try_apply_restore_without_file(only, at, batch)? {
            return Ok(applied);
        }
        let (mut applied, is_takeover) =
            (EntryResult::default(), matches!(batch.restore_kind(), RestoreKind::Takeover(_)));
        let replacements = match only {
            None => {
                if let Err(rejection) = backup.check_replaces_table(&self.cluster.namespaces) {
                    self.skip_entry(at, batch)?;
                    return Ok(EntryResult { outcomes: vec![rejected_outcome(rejection)], ..applied });
                }
                self.map_backup_namespaces(&mut backup)?
            }
            Some(id) if matches!(batch.restore_kind(), RestoreKind::Adoption(_)) => {
                return self.adopt_copy(id, backup, at, batch);
            }
            Some(id) => {
                self.skip_entry(at, batch)?;
                let name = self.cluster.namespaces.find_name(id);
                let name = name.ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()));
                let machine = match name.and_then(|name| backup.into_store(name)) {
                    Ok(machine) => machine,
                    Err(rejection) => {
                        return Ok(EntryResult { outcomes: vec![rejected_outcome(rejection)], ..applied });
                    }
                };
                applied.retired.extend(self.get(id).map(|former| (id, Machine::from_root(former.root.clone()))));
                if is_takeover {
                    self.take_over_namespace(id, &machine)?;
                }
                vec![(id, machine)]
            }
        };
        for (id, machine) in replacements {
            applied.changes.push(self.replace_store(id, machine, at, batch)?);
        }
        applied.changes.sort_by_key(|changes| changes.namespace);
        for id in self.readers.ids() {
            if id != DEFAULT_ID && self.cluster.namespaces.find_name(id).is_none() {
                applied.retired.extend(self.remove_store(id).map(|machine| (id, machine)));
            }
        }
        if only.is_none() && batch.kept_present().is_some() {
            self.remove_stray_guests();
        }
        self.publish_readers();
        if is_takeover {
            self.update_store(DEFAULT_ID, |default| default.publish());
        }
        let revision = applied.changes.first().and_then(|first| first.replaced_at).unwrap_or_default();
        applied.outcomes.push(Outcome::new(Ok(Reply::Restored { revision })));
        Ok(applied)
    }

    /// Removes the guests of namespaces that do not exist.
    fn remove_stray_guests(&mut self) {
        self.update_store(DEFAULT_ID, |default| {
            let Root { auth, namespaces, sum, .. } = &mut default.root;
            auth.remove_guests_if(|guest| namespaces.find_id(&guest.namespace).is_none(), sum);
            default.publish();
        });
        self.publish_cluster_state();
    }

    /// Reads the values that a restore keeps, in one namespace or in all. Call it before `restore_backup`, which cannot
    /// wait for a repair.
    pub fn read_kept_values(&self, only: Option<NamespaceId>) -> Result<(), Fault> {
        let mut stores = self.stores.iter().filter(|(id, _)| only.is_none_or(|only| only == **id));
        stores.try_for_each(|(_, store)| Present::read_running(&store.machine.root).map(drop))
    }

    /// Gives this backup the decisions of a later state of its cluster. `extracted` is the former id of its only store, if
    /// that was taken out of the cluster. Returns the namespaces that keep their old accounts, because they have been
    /// deleted since. A later namespace of the same name may belong to other people.
    ///
    /// # Errors
    /// If a value of `newest` cannot be read, or one of this backup cannot be written.
    pub fn keep_newer_decisions(
        &mut self,
        newest: &Self,
        extracted: Option<NamespaceId>,
        keeps_accounts: bool,
    ) -> Result<Vec<String>, Fault> {
        let cluster = Arc::clone(&self.cluster);
        let others = cluster.namespaces.iter().map(|(name, id)| (&**name, id));
        let mut lacking = Vec::new();
        for (name, id) in others.chain([(DEFAULT_NAME, DEFAULT_ID)]) {
            let Some(later) = newest.get(extracted.unwrap_or(id)) else {
                let has_accounts = self.get(id).is_some_and(|store| !store.root.auth.is_unchanged());
                lacking.extend(has_accounts.then(|| name.to_owned()));
                continue;
            };
            let present = Present::read_backed_up(&later.root)?;
            let keep = |store: &mut Machine| {
                if keeps_accounts {
                    store.keep_accounts(present.accounts());
                    let Root { auth, numbers, clock, sum, .. } = &mut store.root;
                    if !(clock.is_unused() && later.root.clock.is_unused()) {
                        auth.move_to_elapsed_time(later.root.numbers.now_ms, numbers.now_ms, sum);
                    }
                }
                if !present.is_blank() {
                    store.keep_decisions(&present, true)?;
                }
                store.publish();
                Ok(())
            };
            self.update_store(id, keep).unwrap_or(Ok::<_, Fault>(()))?;
        }
        self.remove_stray_guests();
        Ok(lacking)
    }

    /// Assigns a namespace of a lost group to group 0, and gives it an empty store with a revision above any that the lost
    /// group can have reached. Nothing is published, so that no reader sees the empty store.
    fn take_over_namespace(&mut self, id: NamespaceId, backup: &Machine) -> Result<(), Fault> {
        let unplace = |Machine { root, .. }: &mut Machine| root.namespaces.clear_placement(id, &mut root.sum);
        let placement = self.update_store(DEFAULT_ID, unplace).flatten().ok_or_else(default_detached_error)?;
        self.reload_cluster_state();
        let mut empty = self.create_store()?;
        empty.set_limits(placement.limits);
        let reached = empty.root.numbers.revision.max(backup.root.numbers.revision);
        empty.root.numbers.revision = reached.saturating_add(limits::LOST_REVISIONS).min(limits::REVISION_MAX - 1);
        self.insert_store(id, empty);
        Ok(())
    }

    /// Takes all stores out of a backup, `default` first, and gives each the id that it will have here.
    fn map_backup_namespaces(&mut self, backup: &mut Self) -> Result<Vec<(NamespaceId, Machine)>, Fault> {
        let ours = Arc::clone(&self.cluster);
        backup.forget_groups(|name| ours.namespaces.find_id(name).is_some());
        let lacking = ours.namespaces.iter().filter(|(name, _)| backup.cluster.namespaces.find_id(name).is_none());
        let placed = lacking.filter(|(_, id)| !ours.namespaces.is_hosted(*id));
        self.update_store(DEFAULT_ID, |Machine { root, .. }| {
            placed.for_each(|(_, id)| drop(root.namespaces.delete(id, &mut root.sum)));
            // The backup may replace the cluster's users, so every group must learn who is root now.
            root.namespaces.mark_all_groups_changed(true, &mut root.sum);
        });
        self.reload_cluster_state();
        let mut default = backup.remove_store(DEFAULT_ID).ok_or_else(default_detached_error)?;
        let theirs = Arc::clone(&backup.cluster);
        let dropped = self.cluster.namespaces.iter().filter(|(name, _)| theirs.namespaces.find_id(name).is_none());
        let revisions = dropped.filter_map(|(_, id)| Some(self.get(id)?.root.numbers.revision));
        self.raise_revision_floor(revisions.fold(theirs.namespaces.revision_floor(), Ord::max));
        // Replace the table before any reader can see it: the backup's ids may mean other namespaces here.
        let Root { namespaces, sum, .. } = &mut default.root;
        sum.remove(namespaces.hash());
        namespaces.clone_from(&self.cluster.namespaces);
        sum.add(namespaces.hash());
        namespaces.replace_with_backup(&theirs.namespaces, sum);
        let matched = namespaces
            .iter()
            .filter_map(|(name, id)| Some((id, backup.remove_store(theirs.namespaces.find_id(name)?)?)));
        let mut stores: Vec<_> = matched.collect();
        stores.insert(0, (DEFAULT_ID, default));
        Ok(stores)
    }

    fn replace_store(
        &mut self,
        namespace: NamespaceId,
        backup: Machine,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<Changes, Fault> {
        let limits = self.get(namespace).unwrap_or(&backup).root.limits_with_quota();
        let mut machine = self.remove_store(namespace).map_or_else(|| self.create_store(), Ok)?;
        let applied = machine.continue_from_backup(backup, at, batch)?;
        // `default` is where the cluster's settings come from.
        if namespace != DEFAULT_ID {
            machine.copy_cluster_settings(&self.cluster);
            machine.set_limits(limits);
            machine.publish();
        }
        self.insert_store(namespace, machine);
        self.publish_cluster_state();
        Ok(Changes { leases: applied.leases, replaced_at: Some(applied.revision), ..Changes::empty(namespace) })
    }

    /// Counts what a restore of this backup into a fresh directory leaves out.
    pub fn count_dropped_by_restore(&self, policy: LeasePolicy) -> LeftOut {
        let mut total = LeftOut::default();
        self.stores.values().for_each(|store| store.machine.reader().view().count_left_out(None, policy, &mut total));
        total
    }

    /// Counts the keys of a state that has just started a new history, without those that only block claims.
    pub fn count_restored_keys(&self) -> u64 {
        let holds = u64::try_from(self.stores.len()).unwrap_or(u64::MAX);
        self.count_keys().saturating_sub(holds + self.count_dropped_by_restore(LeasePolicy::Keep).claims)
    }

    /// Checks that restoring this backup into the namespace `name`, whose state is `target`, respects its limits.
    pub fn check_fits_namespace(&self, name: &str, target: &View, policy: LeasePolicy) -> Result<(), Rejection> {
        self.get(self.find_store(name)?).map_or(Ok(()), |store| store.require_within_limits_of(target, policy))
    }

    /// The salted hash of root's password. No API but a backup reveals it.
    pub fn root_password_hash(&self) -> Option<&str> {
        Some(self.cluster.auth.user("root")?.password.as_ref()?.as_str())
    }

    /// Checks that this backup can be restored into a namespace of this name.
    ///
    /// # Errors
    /// `BadSnapshot`: it has several stores, and none of that name.
    pub fn require_namespace(&self, name: &str) -> Result<(), Rejection> {
        self.find_store(name).map(drop)
    }

    /// Like `require_namespace`, for a backup that the restored cluster made itself. Its `default` never stands in for
    /// another namespace, whereas another cluster's only store can be restored under any name.
    pub fn require_own_namespace(&self, name: &str) -> Result<(), Rejection> {
        if !self.is_extracted_namespace() && self.cluster.namespaces.find_id(name).is_none() {
            return Err(missing_namespace_error(name));
        }
        self.require_namespace(name)
    }

    /// Only `default` records the membership, so the backup of another namespace has none.
    pub fn is_extracted_namespace(&self) -> bool {
        self.membership().is_none_or(|(_, members)| members.is_empty())
    }

    /// Turns authentication on in a store that is not running.
    ///
    /// # Errors
    /// As `AuthState::enable_with_root`.
    pub fn enable_auth(&mut self) -> Result<(), AuthRefusal> {
        let enabled = self.update_store(DEFAULT_ID, |store| {
            let Root { auth, sum, .. } = &mut store.root;
            auth.enable_with_root(sum).map(|()| store.publish())
        });
        self.publish_cluster_state();
        enabled.unwrap_or(Ok(()))
    }

    /// Returns the stores that a restore takes from this backup, with the names that they get.
    pub fn list_restored_stores(&self, only: Option<&str>) -> Vec<(String, View)> {
        let all = self.cluster.namespaces.iter().map(|(name, id)| (&**name, id));
        let restored: Vec<_> = match only {
            Some(name) => self.find_store(name).into_iter().map(|id| (name, id)).collect(),
            None => std::iter::once((DEFAULT_NAME, DEFAULT_ID)).chain(all).collect(),
        };
        restored.into_iter().filter_map(|(name, id)| Some((name.to_owned(), self.get(id)?.reader().view()))).collect()
    }

    /// Whether a namespace has turned authentication on for itself.
    pub fn is_auth_enabled_in(&self, name: Option<&str>) -> bool {
        let store = name.and_then(|name| self.get(self.cluster.namespaces.find_id(name)?));
        store.is_some_and(|store| store.root.auth.is_enabled())
    }

    fn find_store(&self, name: &str) -> Result<NamespaceId, Rejection> {
        let has_one_store = self.cluster.namespaces.iter().next().is_none() && !self.is_single_group();
        let found = self.cluster.namespaces.find_id(name).or(has_one_store.then_some(DEFAULT_ID));
        match found {
            Some(id) if self.stores.contains_key(&id) => Ok(id),
            Some(_) => Err(Rejection::BadSnapshot(format!("it lacks the data of the namespace {name}"))),
            None => Err(missing_namespace_error(name)),
        }
    }

    /// Makes a standalone store from the named namespace, or from the backup's only store.
    ///
    /// # Errors
    /// As `require_namespace`.
    pub fn extract_namespace(mut self, name: &str) -> Result<Self, Rejection> {
        if name == DEFAULT_NAME && !self.is_single_group() {
            return self
                .remove_store(DEFAULT_ID)
                .map(Self::from_store_alone)
                .ok_or_else(|| missing_namespace_error(name));
        }
        self.into_store(name).map(Self::from_store_alone)
    }

    pub(super) fn from_store_alone(mut machine: Machine) -> Self {
        clear_cluster_state(&mut machine);
        machine.root.set_limits(Limits::default());
        machine.publish();
        Self::from_default(machine)
    }

    fn into_store(mut self, name: &str) -> Result<Machine, Rejection> {
        let id = self.find_store(name)?;
        let mut machine = self.remove_store(id).ok_or_else(|| Rejection::NamespaceNotFound(name.to_owned()))?;
        clear_cluster_state(&mut machine);
        Ok(machine)
    }
}
