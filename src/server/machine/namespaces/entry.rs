//! Applies one log entry: each proposal goes to the store of its namespace.
//!
//! A proposal that needs a damaged value interrupts the entry. Nothing of the entry is published, and applying it again
//! continues at that proposal.
//!
//! Invariant: any other fault in a namespace undoes what the entry did there and makes that namespace read-only. It stops the
//! member only if it is a disk error, or if it occurs in `default`, whose store records the cluster's state.

use super::{Machines, TermStart};
use crate::levels;
use crate::state::clock::StoreFacts;
use crate::state::cluster::NamespaceScope;
use crate::state::root::Root;
use crate::writer::{LeaseChange, Machine, require_increasing_index};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::group::{GroupCommand, GroupTable};
use tenure_model::log::{Batch, Command, NamespaceCommand, Outcome, Proposal, Reply};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, LogPosition, NamespaceId, Rejection, Revision, RevisionEvents};
use tenure_storage::mutant::PlantedBug;

/// What a log entry or a snapshot changed in one namespace.
#[derive(Debug)]
pub struct Changes {
    pub namespace: NamespaceId,
    pub events: Vec<RevisionEvents>,
    pub leases: Vec<LeaseChange>,
    /// A snapshot or backup replaced the store at this revision. There are no events up to it.
    pub replaced_at: Option<Revision>,
}

impl Changes {
    pub fn empty(namespace: NamespaceId) -> Self {
        Self { namespace, events: Vec::new(), leases: Vec::new(), replaced_at: None }
    }
}

/// The result of one log entry.
#[derive(Debug, Default)]
pub struct EntryResult {
    /// One outcome per proposal, in order.
    pub outcomes: Vec<Outcome>,
    /// The changes in each namespace that the entry touched, ordered by id.
    pub changes: Vec<Changes>,
    /// Stores that were deleted or replaced. Dropping a large one takes a while, so that is left to the caller.
    pub retired: Vec<(NamespaceId, Machine)>,
    pub(crate) has_changed_accounts: bool,
}

/// The log entry that is being applied.
pub(super) struct Entry<'a> {
    at: LogPosition,
    batch: &'a Batch,
    pub(super) done: EntryProgress,
}

/// What the proposals of an entry have done so far.
#[derive(Default)]
pub(super) struct EntryProgress {
    pub(super) applied_before: Option<LogPosition>,
    outcomes: Vec<Outcome>,
    touched: BTreeMap<NamespaceId, TouchedNamespace>,
    pub(super) retired: Vec<(NamespaceId, Machine)>,
    /// The namespaces in which the entry caused a fault.
    stopped: Vec<NamespaceId>,
}

struct TouchedNamespace {
    events: Vec<RevisionEvents>,
    accounts_before: AccountsVersion,
}

#[derive(PartialEq)]
struct AccountsVersion {
    is_enabled: bool,
    revision: i64,
}

impl AccountsVersion {
    fn new(Machine { root, .. }: &Machine) -> Self {
        Self { is_enabled: root.auth.is_enabled(), revision: root.auth.revision() }
    }
}

impl Entry<'_> {
    /// Begins the entry in a store, unless that was done before. Returns the list of the store's events.
    pub(super) fn begin_in_namespace(
        &mut self,
        namespace: NamespaceId,
        machine: &mut Machine,
    ) -> &mut Vec<RevisionEvents> {
        let begin = || {
            machine.begin_entry(self.at, self.batch);
            TouchedNamespace { events: Vec::new(), accounts_before: AccountsVersion::new(machine) }
        };
        &mut self.done.touched.entry(namespace).or_insert_with(begin).events
    }
}

pub(super) fn rejected_outcome(rejection: Rejection) -> Outcome {
    Outcome::new(Err(rejection))
}

/// Whether a proposal can change what `ClusterState` holds, apart from log time and position.
pub(super) fn modifies_cluster_state(Proposal { namespace, command, .. }: &Proposal) -> bool {
    *namespace == DEFAULT_ID && (matches!(command, Command::Auth(_)) || affects_all_namespaces(command))
}

pub(super) fn affects_all_namespaces(command: &Command) -> bool {
    use Command::{Group, Namespace, RaiseFeatureLevel, SetTxnLimit, SetValueLimit};
    matches!(command, Namespace(_) | Group(_) | RaiseFeatureLevel { .. } | SetTxnLimit { .. } | SetValueLimit { .. })
}

impl Machines {
    /// Applies one log entry. After a fault the machines are not usable, unless it is about a damaged value.
    ///
    /// # Errors
    /// Only faults. A rejected proposal is reported in its outcome.
    pub fn apply_batch(&mut self, at: LogPosition, batch: &Batch) -> Result<EntryResult, Fault> {
        let applied = self.apply_to_stores(at, batch)?;
        // `default` may have been reattached while the entry was interrupted.
        if self.missed_terms.is_empty() {
            self.publish_cluster_state()
        } else {
            self.copy_progress_to_default()
        }
        // Streams check their rights again when the count moves, so every namespace must see the change by then.
        if applied.has_changed_accounts {
            self.readers.record_account_change();
        }
        Ok(applied)
    }

    /// Applies a log entry without proposals: a blank entry or a membership change.
    ///
    /// # Errors
    /// A fault if the log went backwards.
    pub fn apply_empty_entry(&mut self, at: LogPosition, membership: Option<Bytes>) -> Result<(), Fault> {
        require_increasing_index(self.cluster.applied, at)?;
        let cluster = Arc::make_mut(&mut self.cluster);
        cluster.applied = Some(at);
        if let Some(membership) = membership {
            cluster.membership = Some((Some(at), membership));
        }
        self.copy_progress_to_default();
        Ok(())
    }

    /// Advances log time and position past this entry without applying its proposals.
    pub(super) fn skip_entry(&mut self, at: LogPosition, batch: &Batch) -> Result<(), Fault> {
        self.apply_batch(at, &Batch { proposals: Vec::new(), ..*batch }).map(drop)
    }

    /// Writes the cluster's log time, position and membership to `default`, unless it is detached.
    pub(super) fn copy_progress_to_default(&mut self) {
        if self.get(DEFAULT_ID).is_some() {
            let (cluster, missed) = (Arc::clone(&self.cluster), std::mem::take(&mut self.missed_terms));
            self.update_store(DEFAULT_ID, |default| {
                let root = &mut default.root;
                missed.iter().for_each(|start| {
                    root.idempotency.skip_time_jump_on_new_term(start.term, start.passed_ms, &mut root.sum)
                });
                (root.numbers.now_ms, root.clock) = (cluster.now_ms, cluster.clock.clone());
                root.applied = cluster.applied;
                root.membership.clone_from(&cluster.membership);
                default.publish();
            });
        }
        self.publish_cluster_state();
    }

    pub(super) fn apply_to_stores(&mut self, at: LogPosition, batch: &Batch) -> Result<EntryResult, Fault> {
        let mut entry = self.begin_or_continue_entry(at, batch)?;
        for proposal in batch.proposals.iter().skip(entry.done.outcomes.len()) {
            match self.apply_proposal(proposal, &mut entry) {
                Ok(outcome) => entry.done.outcomes.push(outcome),
                Err(fault) => {
                    self.interrupted = fault.is_value_damaged().then_some(entry.done);
                    return Err(fault);
                }
            }
        }
        let mut outcomes = std::mem::take(&mut entry.done.outcomes);
        let (mut changes, mut has_changed_accounts) = (Vec::with_capacity(entry.done.touched.len()), false);
        // `default` finishes last, so that its position never runs ahead of another store's state.
        while let Some((namespace, TouchedNamespace { events, accounts_before })) = entry.done.touched.pop_last() {
            match self.update_store(namespace, |machine| (machine.finish_entry(at), AccountsVersion::new(machine))) {
                Some((Ok(leases), accounts)) => {
                    has_changed_accounts |= accounts != accounts_before;
                    changes.push(Changes { namespace, events, leases, replaced_at: None });
                }
                Some((Err(fault), _)) => self.make_namespace_read_only(namespace, fault, &mut entry)?,
                // A later proposal of this entry deleted the namespace.
                None => {}
            }
        }
        changes.reverse();
        for (proposal, outcome) in batch.proposals.iter().zip(&mut outcomes) {
            if entry.done.stopped.contains(&proposal.namespace) {
                *outcome = rejected_outcome(Rejection::NamespaceStopped);
            }
        }
        Ok(EntryResult { outcomes, changes, retired: entry.done.retired, has_changed_accounts })
    }

    fn begin_or_continue_entry<'a>(&mut self, at: LogPosition, batch: &'a Batch) -> Result<Entry<'a>, Fault> {
        if let Some(done) = self.interrupted.take() {
            return Ok(Entry { at, batch, done });
        }
        let (applied_before, outcomes) = (self.cluster.applied, Vec::with_capacity(batch.proposals.len()));
        let mut entry =
            Entry { at, batch, done: EntryProgress { applied_before, outcomes, ..EntryProgress::default() } };
        let changes_clock = self.cluster.is_clock_changed_by(batch);
        match self.stores.get_mut(&DEFAULT_ID) {
            Some(default) => drop(entry.begin_in_namespace(DEFAULT_ID, &mut default.machine)),
            None => self.advance_without_default(at, batch)?,
        }
        if changes_clock {
            // A restore or an adoption has applied the entry to its store already.
            let is_open = |root: &Root| !root.is_closed && !root.is_stopped && root.applied != Some(at);
            for (id, store) in
                self.stores.iter_mut().filter(|(id, store)| **id != DEFAULT_ID && is_open(&store.machine.root))
            {
                store.machine.root.clock.copy_term(&self.cluster.clock);
                entry.begin_in_namespace(*id, &mut store.machine);
            }
        }
        Ok(entry)
    }

    /// Returns the position of the proposal at which an entry was interrupted, if one was.
    pub fn interrupted_at(&self) -> Option<usize> {
        self.interrupted.as_ref().map(|done| done.outcomes.len())
    }

    fn advance_without_default(&mut self, at: LogPosition, batch: &Batch) -> Result<(), Fault> {
        require_increasing_index(self.cluster.applied, at)?;
        let cluster = Arc::make_mut(&mut self.cluster);
        // No step is recorded here, because such an entry waits for every store.
        let facts = StoreFacts { feature_level: cluster.feature_level, ..StoreFacts::default() };
        let passed_ms = cluster.clock.advance(cluster.now_ms, at, batch, facts);
        cluster.now_ms = cluster.now_ms.saturating_add(passed_ms);
        cluster.applied = Some(at);
        if self.missed_terms.last().is_none_or(|last| last.term != at.term) {
            self.missed_terms.push(TermStart { term: at.term, passed_ms });
        }
        Ok(())
    }

    fn apply_proposal(&mut self, proposal: &Proposal, entry: &mut Entry<'_>) -> Result<Outcome, Fault> {
        let mut namespace = proposal.namespace;
        if PlantedBug::AppliesToNeighbour.is_active() && namespace != DEFAULT_ID {
            namespace = self.stores.range(namespace + 1..).next().map_or(namespace, |(id, _)| *id);
        }
        let Some(store) = self.stores.get_mut(&namespace) else {
            return Ok(rejected_outcome(self.cluster.missing_namespace_error(&proposal.caller, namespace)));
        };
        let is_frozen = |table: &GroupTable| table.outgoing_move().is_some();
        if store.machine.root.is_closed
            && !(PlantedBug::FrozenAcceptsWrites.is_active() && is_frozen(self.cluster.namespaces.groups()))
        {
            return Ok(rejected_outcome(Rejection::namespace_closed()));
        }
        if store.machine.root.is_stopped {
            return Ok(rejected_outcome(Rejection::NamespaceStopped));
        }
        let scope = (namespace != DEFAULT_ID).then(|| NamespaceScope { namespace, cluster: Arc::clone(&self.cluster) });
        let events = entry.begin_in_namespace(namespace, &mut store.machine);
        let mut applied = store.machine.apply_proposal(scope.as_ref(), proposal, events);
        if PlantedBug::RevokeDamagesNamespace.is_active()
            && namespace != DEFAULT_ID
            && matches!(proposal.command, Command::LeaseRevoke { .. })
        {
            applied = Err(Fault::corrupt("the lease index", "a planted bug"));
        }
        let mut outcome = match applied {
            Ok(outcome) => outcome,
            Err(fault) => {
                return self
                    .make_namespace_read_only(namespace, fault, entry)
                    .map(|()| rejected_outcome(Rejection::NamespaceStopped));
            }
        };
        if namespace != DEFAULT_ID && self.cluster.feature_level >= levels::PLACEMENT_IN_OUTCOMES {
            outcome.placement_version = store.machine.root.numbers.placement_version;
        }
        if modifies_cluster_state(proposal) {
            let before = Arc::clone(self.cluster.namespaces.groups());
            self.reload_cluster_state();
            if let Outcome { result: Ok(reply), replayed: false, .. } = &outcome {
                self.propagate_cluster_change(&proposal.command, reply, entry)?;
                self.align_stores_with_move(&before, entry);
            }
        }
        Ok(outcome)
    }

    /// Brings the stores in line with a change of the cluster's state.
    fn propagate_cluster_change(
        &mut self,
        command: &Command,
        reply: &Reply,
        entry: &mut Entry<'_>,
    ) -> Result<(), Fault> {
        match (command, reply) {
            (Command::Group(GroupCommand::Follow(update)), _) => {
                self.update_hosted_stores(update, &mut entry.done.retired)?
            }
            (Command::Namespace(NamespaceCommand::Create { limits, .. }), Reply::TableChanged { id }) => {
                self.add_empty_store(*id, *limits)?;
            }
            (Command::Namespace(NamespaceCommand::Set { id, limits, .. }), _) => self.set_store_limits(*id, *limits),
            (Command::Namespace(NamespaceCommand::Delete { id }), _) => self.retire_store(*id, &mut entry.done.retired),
            (Command::RaiseFeatureLevel { .. } | Command::SetTxnLimit { .. } | Command::SetValueLimit { .. }, _) => {
                self.copy_settings_to_stores()
            }
            _ => {}
        }
        Ok(())
    }

    /// Rolls a store back to what its readers see, and makes it read-only.
    fn make_namespace_read_only(
        &mut self,
        namespace: NamespaceId,
        fault: Fault,
        entry: &mut Entry<'_>,
    ) -> Result<(), Fault> {
        if namespace == DEFAULT_ID || matches!(fault, Fault::Io { .. }) || fault.is_value_damaged() {
            return Err(fault);
        }
        tracing::error!(namespace, %fault, "a fault made this namespace read-only: restore it from a backup");
        self.update_store(namespace, |machine| {
            machine.root = Root::clone(&machine.published.newest());
            machine.pending_records.clear();
            machine.lease_changes.clear();
            machine.dead_versions.clear();
            machine.root.set_stopped(true);
            machine.publish();
        });
        entry.done.touched.remove(&namespace);
        entry.done.stopped.push(namespace);
        Ok(())
    }
}
