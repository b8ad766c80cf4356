//! What a namespace's move does to the stores of one group: freezing, adopting, opening and dropping.
//!
//! Invariants: a closed store takes no command. A source is closed by the entry that shows it the move, and a copy is
//! closed from its adoption. Only the entry that shows the group the decision opens or drops either. This module must
//! not know who proposes these entries.

use super::entry::{Entry, rejected_outcome};
use super::{EntryResult, Machines, default_detached_error};
use crate::levels;
use crate::writer::{LeaseChange, Machine};
use tenure_model::group::moves::{Move, MoveId};
use tenure_model::group::{GROUP_0, GroupTable};
use tenure_model::log::{Batch, Outcome, Reply};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, LogPosition, NamespaceId, Rejection};
use tenure_storage::mutant::PlantedBug;

fn adopted_outcome(copy: &Machine) -> Outcome {
    Outcome::new(Ok(Reply::Restored { revision: copy.root.numbers.revision }))
}

impl Machines {
    /// Returns the outcome of an adoption that changes nothing, because it is late or repeated.
    pub(super) fn precheck_adoption(&self, id: MoveId, namespace: NamespaceId) -> Option<Outcome> {
        match self.cluster.namespaces.groups().incoming_move() {
            Some(expected) if expected.id == id && expected.namespace == namespace => {
                self.get(namespace).map(adopted_outcome)
            }
            _ => Some(rejected_outcome(Rejection::ChangeInProgress)),
        }
    }

    /// Returns the `placement_version` of a store that is added now, from feature level 5 on. Whatever takes a
    /// namespace out of a group raises the table's version.
    pub(super) fn find_placement_version(&self) -> Option<u64> {
        let table = self.cluster.namespaces.groups();
        (self.cluster.feature_level >= levels::PLACEMENT_VERSIONS).then(|| table.last_version.max(table.copied_version))
    }

    /// Adds the only store of `image` as a closed copy of a namespace.
    pub(super) fn adopt_copy(
        &mut self,
        namespace: NamespaceId,
        mut image: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<EntryResult, Fault> {
        let mut copy = image.remove_store(DEFAULT_ID).ok_or_else(default_detached_error)?;
        // Its position was one in the source's log.
        copy.root.applied = Some(at);
        copy.join_log(&self.cluster);
        // A source that lagged may have created the store at a version that this group has not seen.
        let above_source = copy.root.numbers.placement_version + 1;
        copy.root.numbers.placement_version = self.find_placement_version().map_or(0, |own| own.max(above_source));
        copy.root.set_closed(!PlantedBug::CopyOpensEarly.is_active());
        copy.publish();
        let outcomes = vec![adopted_outcome(&copy)];
        self.readers.insert(namespace, copy.reader());
        self.insert_store(namespace, copy);
        self.skip_entry(at, batch)?;
        Ok(EntryResult { outcomes, ..EntryResult::default() })
    }

    /// Brings the stores in line with the table's move, which a command may have changed since `before`.
    pub(super) fn align_stores_with_move(&mut self, before: &GroupTable, entry: &mut Entry<'_>) {
        let table = self.cluster.namespaces.groups();
        let frozen = table.outgoing_move();
        if let Some(ended) = before.current_move.filter(|former| table.is_move_over(former.id)) {
            self.carry_limits(ended, before);
            if self.cluster.namespaces.is_hosted(ended.namespace) {
                self.open_store(ended.namespace, entry);
            } else {
                self.retire_store(ended.namespace, &mut entry.done.retired);
            }
        }
        if let Some(Move { namespace, .. }) = frozen {
            self.close_store(namespace, entry);
        }
    }

    /// The limits of a namespace in group 0 are in its store, and those of any other are in the table.
    fn carry_limits(&mut self, Move { namespace, from, .. }: Move, before: &GroupTable) {
        if let Some(placement) = before.placements.get(&namespace) {
            self.set_store_limits(namespace, placement.limits);
        } else if let Some(source) = self.get(namespace).filter(|_| from == GROUP_0 && before.own_group == GROUP_0) {
            let limits = source.root.limits_with_quota();
            self.update_store(DEFAULT_ID, |Machine { root, .. }| {
                root.namespaces.set_placed_limits(namespace, limits, &mut root.sum);
            });
            self.reload_cluster_state();
        }
    }

    /// The leader stops counting the leases' time, because they cannot be renewed now.
    fn close_store(&mut self, namespace: NamespaceId, entry: &mut Entry<'_>) {
        let Some(store) = self.stores.get_mut(&namespace).filter(|store| !store.machine.root.is_closed) else { return };
        entry.begin_in_namespace(namespace, &mut store.machine);
        let Machine { root, lease_changes, .. } = &mut store.machine;
        root.set_closed(true);
        lease_changes.extend(root.leases.ids().map(|id| LeaseChange::Ended { id }));
    }

    fn open_store(&mut self, namespace: NamespaceId, entry: &mut Entry<'_>) {
        let Some(store) = self.stores.get_mut(&namespace).filter(|store| store.machine.root.is_closed) else { return };
        entry.begin_in_namespace(namespace, &mut store.machine);
        store.machine.root.set_closed(false);
        store.machine.copy_cluster_settings(&self.cluster);
        store.machine.restart_leases();
    }
}
