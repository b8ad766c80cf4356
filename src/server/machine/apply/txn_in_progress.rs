//! A transaction in progress: its writes so far, and how to roll them back.
//!
//! Invariants: before `commit`, only the working root's tables and index change, and `abort` restores them exactly.
//! Reads see the transaction's own writes. All writes share one revision, and each has its own sub-revision.

use crate::error::MachineError;
use crate::levels;
use crate::read::authority::{Authorized, AuthorizedOp};
use crate::read::{ReadSource, build_event};
use crate::state::hash::HashSum;
use crate::state::index::{History, KeyRecord, VersionRef};
use crate::state::leases::{AttachedKeys, Leases};
use crate::state::messages;
use crate::state::parked::{ParkedInstance, ParkedInstances};
use crate::state::root::Root;
use crate::state::rules::RuleIndex;
use crate::state::scalars::Numbers;
use crate::writer::Machine;
use bytes::Bytes;
use smallvec::SmallVec;
use std::sync::Arc;
use tenure_model::failure::TooMany;
use tenure_model::log::{OpReply, ReplyBudget, Txn, TxnReply};
use tenure_model::{Event, LeaseChoice, Rejection, Revision, RevisionEvents, Stamp, limits};
use tenure_storage::record::Record;

pub(super) struct OpenTxn<'m> {
    pub(super) machine: &'m mut Machine,
    /// The revision of this transaction's writes.
    pub(super) main: Revision,
    /// The tables before the transaction. The index is rolled back key by key instead, because holding the old index
    /// would force a copy of every changed path.
    before: SavedTables,
    undo: SmallVec<IndexChange, 1>,
    /// The superseded versions, one for each record that this transaction added to `machine.pending`.
    pub(super) superseded: SmallVec<SupersededVersion, 1>,
    first_pending: usize,
    first_change: usize,
    pub(super) superseded_bytes: u64,
    /// Compacted versions that were removed from the index when their keys were written.
    dead_versions: Vec<VersionRef>,
    /// Something other than a delete was written.
    pub(super) has_grown: bool,
    /// The parked instances that this transaction's deletes have removed.
    pub(super) deleted_while_parked: Vec<ParkedInstance>,
    pub(super) reply_budget: ReplyBudget,
}

/// One change to the index.
struct IndexChange {
    new: KeyRecord,
    old: Option<KeyRecord>,
}

/// The version that a write superseded.
pub(super) struct SupersededVersion {
    pub(super) place: Option<VersionRef>,
    pub(super) bytes: u64,
}

struct SavedTables {
    numbers: Numbers,
    sum: HashSum,
    leases: Leases,
    lease_bytes: u64,
    lease_starts: u64,
    attached: AttachedKeys,
    parked: ParkedInstances,
    keys: u64,
}

impl<'m> OpenTxn<'m> {
    fn begin(machine: &'m mut Machine) -> Self {
        let Root { numbers, sum, leases, lease_bytes, lease_starts, attached, parked, index, .. } = &machine.root;
        Self {
            main: numbers.revision + 1,
            before: SavedTables {
                numbers: *numbers,
                sum: *sum,
                leases: leases.clone(),
                lease_bytes: *lease_bytes,
                lease_starts: *lease_starts,
                attached: attached.clone(),
                parked: parked.clone(),
                keys: index.live_key_count(),
            },
            first_change: machine.lease_changes.len(),
            undo: SmallVec::new(),
            superseded: SmallVec::new(),
            first_pending: machine.pending_records.len(),
            superseded_bytes: 0,
            dead_versions: Vec::new(),
            has_grown: false,
            deleted_while_parked: Vec::new(),
            reply_budget: ReplyBudget::new(None),
            machine,
        }
    }

    pub(super) fn read_source(&self) -> ReadSource<'_> {
        let root = &self.machine.root;
        let newest = if self.superseded.is_empty() { root.numbers.revision } else { self.main };
        ReadSource { root, pending: &self.machine.pending_records, newest, mask: None }
    }

    pub(super) fn numbers_before(&self) -> Numbers {
        self.before.numbers
    }

    /// Returns this transaction's writes so far.
    pub(super) fn list_records(&self) -> &[Arc<Record>] {
        &self.machine.pending_records[self.first_pending..]
    }

    /// Returns a key's index entry from before this transaction, if it has changed since.
    pub(super) fn find_replaced_entry(&self, key: &[u8]) -> Option<&KeyRecord> {
        self.undo.iter().find(|change| change.new.key() == key)?.old.as_ref()
    }

    /// Returns the time and author to record with this transaction's writes.
    pub(super) fn build_stamp(&self) -> Stamp {
        let numbers = self.machine.root.numbers;
        if numbers.feature_level < levels::AUTHORS {
            return Stamp::default();
        }
        Stamp { at_ms: self.machine.root.time().time_of_day_ms, author: self.machine.author.clone() }
    }

    /// Returns the sub-revision of the next write.
    pub(super) fn next_sub_revision(&self) -> Result<u32, MachineError> {
        u32::try_from(self.superseded.len())
            .map_err(|_| MachineError::invariant("a transaction of over four billion writes"))
    }

    /// Puts a key's new state into the index.
    pub(super) fn record_write(&mut self, key: KeyRecord, record: Record, former: SupersededVersion) {
        self.insert_index_entry(key);
        self.superseded_bytes += former.bytes;
        self.superseded.push(former);
        self.machine.pending_records.push(Arc::new(record));
    }

    /// Returns the history for a key's next version. Drops compacted versions now, while that is free; the trimmer
    /// would have to look the key up.
    pub(super) fn build_next_history(&mut self, old: &KeyRecord) -> History {
        let machine = &*self.machine;
        let room = limits::DEAD_VERSIONS_MAX.saturating_sub(machine.dead_versions.len() + self.dead_versions.len());
        let gone = old.count_compacted_versions(machine.root.numbers.compacted).min(room);
        if gone == 0 {
            return old.history().with_appended(old.head.place());
        }
        self.dead_versions.extend((0..gone).map(|at| old.history().get(at)));
        old.history().without_oldest(gone).with_appended(old.head.place())
    }

    fn insert_index_entry(&mut self, new: KeyRecord) {
        self.machine.values.start_tracking(&new);
        self.machine.reset_rule_index_for(new.key());
        let old = self.machine.root.index.insert(new.clone());
        if let Some(old) = &old {
            self.machine.values.stop_tracking(old);
        }
        self.undo.push(IndexChange { new, old });
    }

    /// Changes a key's lease without creating a new version of the key.
    pub(super) fn attach_lease(&mut self, key: &Bytes, choice: LeaseChoice) -> Result<(), MachineError> {
        let old = self.find_index_entry(key).ok_or_else(|| Rejection::KeyNotFound { key: key.clone() })?;
        let new = old.with_lease(self.update_lease_attachment(key, old.lease(), choice)?);
        self.insert_index_entry(new);
        Ok(())
    }

    /// Evaluates every compare, at every depth, against the state before any write. Then runs the transaction.
    pub(super) fn run_txn(&mut self, txn: Authorized<&Txn>) -> Result<TxnReply, MachineError> {
        let plan = self.read_source().plan_branches(txn)?;
        self.precheck(txn, &plan)?;
        self.reply_budget = ReplyBudget::new(txn.get().reply_limit);
        let mut reply = plan.run_txn(txn, None, &mut |op, operation| match op {
            AuthorizedOp::Range(range) => {
                let mut budget = self.reply_budget;
                let found = self.read_source().read_range(range, &mut budget)?;
                self.reply_budget = budget;
                Ok(OpReply::Range(found))
            }
            AuthorizedOp::Write(op) => self.apply_write_op(op, operation),
            AuthorizedOp::Txn(_) => Err(MachineError::invariant("not an operation of its own")),
        })?;
        self.park_or_reregister_instances()?;
        self.check_limits()?;
        self.require_schema_check()?;
        let root = &self.machine.root;
        let revision = if self.superseded.is_empty() { root.numbers.revision } else { self.main };
        set_reply_revision(&mut reply, revision);
        Ok(reply)
    }

    /// Checks the writes against the quota and the key and lease limits. A count that is already over its limit may
    /// shrink.
    pub(super) fn check_limits(&mut self) -> Result<(), Rejection> {
        if !self.has_grown {
            return Ok(());
        }
        let used_bytes = self.machine.root.used_bytes() + self.count_history_bytes();
        if used_bytes > self.before.numbers.quota_bytes && !self.may_exceed_quota(used_bytes) {
            self.machine.check_quota(used_bytes)?;
        }
        let Root { limits, index, leases, .. } = &self.machine.root;
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        let counts = [
            (TooMany::Keys, limits.keys, self.before.keys, index.live_key_count()),
            (TooMany::Leases, limits.leases, number(self.before.leases.len()), number(leases.len())),
        ];
        for (what, limit, before, now) in counts {
            if let Some(limit) = limit.filter(|limit| now > before && now > *limit) {
                return Err(Rejection::LimitReached { what, limit });
            }
        }
        Ok(())
    }

    fn may_exceed_quota(&self, used_bytes: u64) -> bool {
        let Numbers { feature_level, quota_bytes, .. } = self.before.numbers;
        feature_level >= levels::MAINTENANCE_AT_QUOTA
            && self.machine.root.lease_bytes <= self.before.lease_bytes
            && self.is_maintenance_within_bounds(used_bytes - quota_bytes)
    }

    /// Returns the bytes that this transaction adds to the history. Compaction frees them.
    fn count_history_bytes(&self) -> u64 {
        self.superseded_bytes + self.machine.message.as_deref().map_or(0, messages::count_bytes)
    }

    /// Fails if a commit would break the order of the history, which only a bug can cause. A transaction begins one above
    /// the revision, and `limits::REVISION_MAX` keeps that from overflowing.
    fn check_revisions(&self) -> Result<(), MachineError> {
        if self.main <= self.machine.root.numbers.revision {
            return Err(MachineError::invariant("a write must raise the revision"));
        }
        if !self.list_records().iter().zip(0..).all(|(record, sub)| record.main == self.main && record.sub == sub) {
            return Err(MachineError::invariant("a transaction's writes must share its revision, and be in order"));
        }
        Ok(())
    }

    /// Commits the transaction and returns its events, or `None` if it wrote nothing.
    fn commit(self) -> Option<RevisionEvents> {
        if self.superseded.is_empty() {
            return None;
        }
        let (history_bytes, machine) = (self.count_history_bytes(), self.machine);
        machine.root.numbers.revision = self.main;
        if let Some(message) = machine.message.take() {
            machine.root.messages.insert(self.main, message, &mut machine.root.sum);
        }
        let Numbers { now_ms, feature_level, .. } = machine.root.numbers;
        let by_size = feature_level >= levels::TIMELINE_BY_SIZE;
        machine.root.timeline.record_revision(self.main, now_ms, history_bytes, by_size);
        machine.dead_versions.extend(self.dead_versions);
        let records = &machine.pending_records[self.first_pending..];
        let events: Arc<[Event]> =
            records.iter().zip(&self.superseded).map(|(record, former)| build_event(record, former.place)).collect();
        for IndexChange { old, .. } in self.undo {
            // A previous value is reported as it was written, so do not cache one whose lease has changed since.
            if let Some(old) = old.filter(|old| old.head.is_live() && !old.has_lease_changed) {
                machine.values.cache_superseded(old);
            }
        }
        let stamp = records.first().map(|record| record.stamp.clone()).unwrap_or_default();
        Some(RevisionEvents { revision: self.main, stamp, events })
    }

    fn abort(self) -> Result<(), MachineError> {
        let machine = self.machine;
        machine.pending_records.truncate(self.first_pending);
        for IndexChange { new, old } in self.undo.into_iter().rev() {
            machine.reset_rule_index_for(new.key());
            let new = match old {
                Some(old) => {
                    machine.values.start_tracking(&old);
                    machine.root.index.insert(old)
                }
                None => machine.root.index.remove(new.key()),
            };
            if let Some(new) = new {
                machine.values.stop_tracking(&new);
            }
        }
        machine.lease_changes.truncate(self.first_change);
        let SavedTables { numbers, sum, leases, lease_bytes, lease_starts, attached, parked, keys } = self.before;
        machine.root.numbers = numbers;
        machine.root.sum = sum;
        machine.root.leases = leases;
        machine.root.lease_bytes = lease_bytes;
        machine.root.lease_starts = lease_starts;
        machine.root.attached = attached;
        machine.root.parked = parked;
        if machine.root.index.live_key_count() != keys {
            return Err(MachineError::invariant("a rollback must restore the index"));
        }
        Ok(())
    }
}

impl Machine {
    /// Runs `write` in a transaction. Commits it and adds its events to `events`, or rolls it back if `write` fails.
    pub(super) fn run_in_txn<T>(
        &mut self,
        events: &mut Vec<RevisionEvents>,
        write: impl FnOnce(&mut OpenTxn<'_>) -> Result<T, MachineError>,
    ) -> Result<T, MachineError> {
        let mut txn = OpenTxn::begin(self);
        let result = write(&mut txn).and_then(|written| txn.check_revisions().map(|()| written));
        match result {
            Ok(_) => events.extend(txn.commit()),
            Err(_) => txn.abort()?,
        }
        result
    }

    fn reset_rule_index_for(&mut self, changed_key: &[u8]) {
        if RuleIndex::depends_on(changed_key) {
            self.root.rules = Arc::default();
        }
    }
}

pub(super) fn set_reply_revision(reply: &mut TxnReply, revision: Revision) {
    reply.revision = revision;
    for result in &mut reply.results {
        if let OpReply::Txn(inner) = result {
            set_reply_revision(inner, revision);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;
    use crate::tests::support::new_block_store;

    /// Returns the fault of a transaction that has a bug, and checks that nothing of it was committed.
    fn run_with_bug(bug: impl FnOnce(&mut OpenTxn<'_>) -> Result<(), MachineError>) -> String {
        let (mut machine, mut events) = (Machine::new(new_block_store(), &Options::default()), Vec::new());
        let revision = machine.root.numbers.revision;
        let result = machine.run_in_txn(&mut events, bug);
        assert_eq!((machine.root.numbers.revision, events.len(), machine.pending_records.len()), (revision, 0, 0));
        let Err(MachineError::Fault(fault)) = result else { panic!("{result:?}") };
        fault.to_string()
    }

    #[test]
    fn write_that_does_not_raise_the_revision_is_a_fault() {
        let fault = run_with_bug(|txn| {
            txn.main -= 1;
            txn.superseded.push(SupersededVersion { place: None, bytes: 0 });
            Ok(())
        });
        assert!(fault.contains("must raise the revision"), "{fault}");
    }

    #[test]
    fn rollback_that_leaves_another_number_of_keys_is_a_fault() {
        let fault = run_with_bug(|txn| {
            txn.before.keys += 1;
            Err(Rejection::invalid("key", "any rejection").into())
        });
        assert!(fault.contains("must restore the index"), "{fault}");
    }
}
