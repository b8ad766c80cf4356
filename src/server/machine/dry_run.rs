//! Dry runs: applies a proposal to a private copy of the state to see what it would do.
//!
//! Invariant: a dry run leaves no trace. The copy shares its keys with the live state, whose value cache accounting
//! must not change, so it gets a `ValueCache` that does no accounting.

use crate::apply::CoveredWrites;
use crate::read::{Mask, ReadSource, View, count_live_keys, iter_live_keys};
use crate::state::index::{Direction, KeyRecord};
use crate::state::values::ValueCache;
use crate::writer::Machine;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use tenure_model::key::rules::{Scope, is_rule_key};
use tenure_model::limits::CHECKED_BYTES_MAX;
use tenure_model::log::{Outcome, Proposal};
use tenure_model::{Failure, Fault, KeyValue, Revert, Revision, RevisionEvents};
use tenure_storage::record::RecordKind;

/// The result of a dry run.
#[derive(Debug)]
pub struct DryRunOutcome {
    pub outcome: Outcome,
    /// The events that the proposal would produce.
    pub events: Vec<RevisionEvents>,
    /// What the proposal would add to the namespace.
    pub growth: Usage,
}

/// The amounts that count against a namespace's limits, apart from its keys.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    pub bytes: u64,
    pub leases: u64,
}

impl View {
    /// Applies a proposal as a dry run, once the log's elapsed time has reached `elapsed_ms`.
    ///
    /// # Errors
    /// A fault of the block store.
    pub fn simulate(&self, proposal: &Proposal, elapsed_ms: u64) -> Result<DryRunOutcome, Fault> {
        Ok(self.preview_proposal(proposal, elapsed_ms)?.0)
    }

    /// Like `simulate`, and also returns the state that the proposal would leave.
    pub fn preview_proposal(&self, proposal: &Proposal, elapsed_ms: u64) -> Result<(DryRunOutcome, Preview), Fault> {
        let (mut machine, mut events) = (self.copy_machine(elapsed_ms), Vec::new());
        let outcome = machine.apply_proposal(self.scope.as_ref(), proposal, &mut events)?;
        let growth = Usage {
            bytes: machine.root.used_bytes().saturating_sub(self.root.used_bytes()),
            leases: machine.root.leases.len().saturating_sub(self.root.leases.len()) as u64,
        };
        Ok((DryRunOutcome { outcome, events, growth }, Preview::new(machine, self)))
    }

    /// Returns the state that a plan would leave. It checks neither rights nor guards.
    pub fn preview_reverts(&self, reverts: &[Revert]) -> Result<Preview, Failure> {
        let mut machine = self.copy_machine(0);
        machine.apply_reverts(reverts, &mut Vec::new())?;
        Ok(Preview::new(machine, self))
    }

    /// Reads what a `Preview` is compared with.
    pub fn read_scope_without_lost_values(
        &self,
        scope: &Scope,
        mask: Option<&dyn Mask>,
    ) -> Result<Vec<KeyValue>, Fault> {
        ReadSource { mask, ..self.read_source() }.read_scope(scope, true)
    }

    fn copy_machine(&self, elapsed_ms: u64) -> Machine {
        let mut root = (*self.root).clone();
        let time = self.time_at(elapsed_ms);
        root.numbers.now_ms = time.elapsed_ms;
        root.clock.assume(time);
        root.values = Arc::new(ValueCache::new_untracked(Arc::clone(&root.values.store)));
        if let Some(scope) = &self.scope {
            root.numbers.feature_level = scope.cluster.feature_level;
        }
        Machine { is_dry_run: true, ..Machine::from_root(root) }
    }
}

/// The state after a dry run, as far as schemas need it. Keep the view that it came from while you read it.
#[derive(Debug)]
pub struct Preview {
    machine: Machine,
    covered: CoveredWrites,
    origin: Origin,
}

/// The state that a dry run began with.
#[derive(Debug, Clone)]
struct Origin {
    /// A restore or a snapshot replaces it, and may put other values at the same revisions. It is compared by its address.
    store: Weak<ValueCache>,
    revision: Revision,
}

/// Identifies the keys of a scope as a preview had them, whether or not its write was applied later.
#[derive(Debug)]
pub struct ScopeVersion {
    origin: Origin,
    /// The keys that the dry run wrote, and whether each existed afterwards.
    written: BTreeMap<Bytes, bool>,
    key_count: u64,
}

impl ScopeVersion {
    pub fn memory_bytes(&self) -> usize {
        self.written.keys().map(|key| 2 * size_of::<Bytes>() + key.len()).sum()
    }
}

impl Preview {
    fn new(machine: Machine, view: &View) -> Self {
        let origin = Origin { store: Arc::downgrade(&view.root.values), revision: view.revision() };
        Self { covered: CoveredWrites::find(&machine.root, &machine.pending_records), machine, origin }
    }

    pub fn identify_scope(&self, scope: &Scope) -> ScopeVersion {
        let Machine { root, pending_records, .. } = &self.machine;
        let records = pending_records.iter().filter(|record| scope.strip_from(&record.key).is_some());
        let written = records.map(|record| (Bytes::copy_from_slice(&record.key), record.kind == RecordKind::Put));
        let key_count = count_live_keys(root, &scope.to_range(), root.numbers.revision);
        ScopeVersion { origin: self.origin.clone(), written: written.collect(), key_count }
    }

    /// Returns the keys whose values may differ from those of `earlier`, without visiting the others. Returns `None` if the
    /// scope may have other keys now, or if a value cannot be read.
    pub fn read_changed_values(
        &self,
        scope: &Scope,
        earlier: &ScopeVersion,
        mask: Option<&dyn Mask>,
    ) -> Option<Vec<KeyValue>> {
        let (source, range, since) =
            (ReadSource { mask, ..self.machine.read_source() }, scope.to_range(), earlier.origin.revision);
        let is_comparable = self.origin.store.ptr_eq(&earlier.origin.store) && since <= self.origin.revision;
        if !is_comparable || count_live_keys(source.root, &range, source.newest) != earlier.key_count {
            return None;
        }
        let newer = iter_live_keys(source.root, &range, Direction::Forward, source.newest, since).map(|live| live.key);
        let rewritten =
            earlier.written.keys().filter_map(|key| source.root.index.get(key)).filter(|key| key.head.is_live());
        let changed: BTreeMap<_, _> = newer.chain(rewritten).map(|record| (record.key(), record)).collect();
        // The number of keys is the same. So if each of these existed then, no other key has come or gone.
        let mut bytes = 0;
        let read = |(key, record): (&[u8], &KeyRecord)| {
            bytes += key.len() + record.head.value_size as usize;
            let has_existed = earlier.written.get(key).copied().unwrap_or(record.head.create <= since);
            (has_existed && bytes <= CHECKED_BYTES_MAX)
                .then(|| source.read_key_value(record, record.head.place(), false).ok())?
        };
        changed.into_iter().map(read).collect()
    }

    /// Returns the digest for a `SchemaCheck`.
    pub fn digest(&self) -> u128 {
        self.covered.digest
    }

    /// Returns the scopes whose keys or schema were written.
    pub fn list_scopes(&self) -> &BTreeSet<Scope> {
        &self.covered.scopes
    }

    /// Returns the key and value of each rule that was set.
    pub fn iter_new_rules(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        let puts = self.machine.pending_records.iter().filter(|record| record.kind == RecordKind::Put);
        puts.filter(|record| is_rule_key(&record.key)).map(|record| (&record.key, &record.value))
    }

    pub fn has_written_under(&self, scope: &Scope) -> bool {
        self.machine.pending_records.iter().any(|record| scope.strip_from(&record.key).is_some())
    }

    pub fn count_schemas(&self) -> usize {
        self.machine.root.list_scopes().len()
    }

    pub fn count_secret_patterns(&self) -> usize {
        self.machine.root.count_secret_patterns()
    }

    pub fn read_schema(&self, scope: &Scope) -> Result<Option<KeyValue>, Fault> {
        self.machine.read_source().read_schema(scope)
    }

    pub fn read_scope(&self, scope: &Scope, mask: Option<&dyn Mask>) -> Result<Vec<KeyValue>, Fault> {
        ReadSource { mask, ..self.machine.read_source() }.read_scope(scope, false)
    }

    pub fn read_scope_without_lost_values(
        &self,
        scope: &Scope,
        mask: Option<&dyn Mask>,
    ) -> Result<Vec<KeyValue>, Fault> {
        ReadSource { mask, ..self.machine.read_source() }.read_scope(scope, true)
    }

    /// Returns the keys that were written or deleted under a scope, and that of its schema if it was.
    pub fn list_written_keys(&self, scope: &Scope) -> Vec<&Bytes> {
        let (keys, schema) = (self.machine.pending_records.iter().map(|record| &record.key), scope.to_schema_key());
        keys.filter(|key| scope.strip_from(key).is_some() || **key == schema).collect()
    }
}
