//! Applies a long command on another thread, while the log continues for the other namespaces. Its store is detached
//! until the command has finished, and is then reattached.
//!
//! Invariants: at most one namespace is detached. No entry that affects it, or all namespaces, is applied meanwhile.
//! The result is therefore the same as applying the command in log order, and members need not agree on what is long.

use super::entry::{affects_all_namespaces, modifies_cluster_state};
use super::{Changes, Machines, Readers};
use crate::writer::Machine;
use std::sync::Arc;
use tenure_model::log::{Batch, Outcome, Proposal};
use tenure_model::{Fault, LogPosition, NamespaceId};

/// A command on this many keys takes about ten milliseconds, which others should not wait for.
const SLOW_COMMAND_KEYS: u64 = 8192;

/// One namespace's store, and a log entry that concerns only that store.
#[derive(Debug)]
pub struct DetachedEntry {
    namespace: NamespaceId,
    /// Holds only that store, and the cluster's state from before the entry.
    machines: Machines,
    at: LogPosition,
    batch: Batch,
}

/// The store after its entry was applied.
#[derive(Debug)]
pub struct FinishedEntry {
    pub machine: Machine,
    pub outcomes: Vec<Outcome>,
    /// What the entry changed.
    pub told: Changes,
}

impl Readers {
    /// Whether this command would hold up other namespaces.
    pub fn is_long_command(&self, Proposal { namespace, command, .. }: &Proposal) -> bool {
        let is_large = |id| {
            self.get(id).is_some_and(|reader| reader.view().root.estimate_command_keys(command) >= SLOW_COMMAND_KEYS)
        };
        !command.touches_only_single_keys() && self.has_multiple_namespaces() && is_large(*namespace)
    }
}

impl Machines {
    /// Whether this entry must wait until the namespace `away` is reattached.
    pub fn must_wait_for(&self, batch: &Batch, away: NamespaceId) -> bool {
        let affects_it = |proposal: &Proposal| proposal.namespace == away || affects_all_namespaces(&proposal.command);
        batch.proposals.iter().any(affects_it) || self.cluster.is_clock_changed_by(batch)
    }

    /// Takes out the store that this entry concerns, if it concerns only one. The entry then counts as applied for all
    /// other namespaces.
    ///
    /// # Errors
    /// As `apply_batch`.
    pub fn detach_store(&mut self, at: LogPosition, batch: &Batch) -> Result<Option<DetachedEntry>, Fault> {
        let [proposal] = &*batch.proposals else { return Ok(None) };
        let namespace = proposal.namespace;
        if modifies_cluster_state(proposal)
            || self.cluster.is_clock_changed_by(batch)
            || self.interrupted.is_some()
            || self.get(namespace).is_none_or(|machine| machine.root.is_stopped)
        {
            return Ok(None);
        }
        let mut alone = Self::without_stores(Arc::clone(&self.cluster), self.readers());
        self.remove_store(namespace).into_iter().for_each(|machine| alone.insert_store(namespace, machine));
        self.skip_entry(at, batch)?;
        Ok(Some(DetachedEntry { namespace, machines: alone, at, batch: batch.clone() }))
    }

    /// Reattaches the store that `detach_store` took out.
    ///
    /// The state is then the same as if the entry had been applied in log order.
    pub fn reattach_store(&mut self, FinishedEntry { machine, told, .. }: FinishedEntry) -> Changes {
        self.insert_store(told.namespace, machine);
        if self.interrupted.is_none() {
            self.copy_progress_to_default();
        }
        told
    }
}

impl DetachedEntry {
    #[must_use]
    pub fn namespace(&self) -> NamespaceId {
        self.namespace
    }

    pub fn index(&self) -> u64 {
        self.at.index
    }

    pub fn batch_mut(&mut self) -> &mut Batch {
        &mut self.batch
    }

    /// # Errors
    /// As `Machines::apply_batch`. If a value is damaged, it can be called again.
    pub fn run(&mut self) -> Result<FinishedEntry, Fault> {
        let mut applied = self.machines.apply_to_stores(self.at, &self.batch)?;
        let told = applied.changes.pop().unwrap_or_else(|| Changes::empty(self.namespace));
        Ok(FinishedEntry { outcomes: applied.outcomes, told, ..self.give_up()? })
    }

    /// Takes the store out as it is. If the entry was not applied, a snapshot must replace it.
    pub fn give_up(&mut self) -> Result<FinishedEntry, Fault> {
        let machine = self.machines.remove_store(self.namespace);
        let machine = machine.ok_or_else(|| Fault::Invariant("a store was lost while away".into()))?;
        Ok(FinishedEntry { machine, outcomes: Vec::new(), told: Changes::empty(self.namespace) })
    }
}
