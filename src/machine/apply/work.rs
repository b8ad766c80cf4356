//! A transaction in progress: its writes so far, and how to roll them back.
//!
//! Invariants: before `commit`, only the working root's tables and index change, and `abort` restores them exactly.
//! Reads see the transaction's own writes. All writes share one revision, and each has its own sub-revision.

use crate::machine::read::authority::{Authorized, Opened};
use crate::machine::read::{Source, event};
use crate::machine::state::hash::Sum;
use crate::machine::state::index::{History, KeyRecord, Place};
use crate::machine::state::leases::{Attached, Leases};
use crate::machine::state::numbers::{Numbers, OWNERS_FEATURE_LEVEL};
use crate::machine::state::root::Root;
use crate::machine::stop::Stop;
use crate::machine::writer::Machine;
use crate::model::failure::TooMany;
use crate::model::{Event, LeaseChoice, OpReply, Rejection, Revision, RevisionEvents, Stamp, Txn, TxnReply, limits};
use crate::storage::record::Record;
use bytes::Bytes;
use smallvec::SmallVec;
use std::sync::Arc;

pub(super) struct Work<'m> {
    pub(super) machine: &'m mut Machine,
    /// The revision of this transaction's writes.
    pub(super) main: Revision,
    /// The tables before the transaction. The index is rolled back key by key instead, because holding the old index
    /// would force a copy of every changed path.
    before: Tables,
    undo: SmallVec<[(Bytes, Option<Arc<KeyRecord>>); 1]>,
    /// The superseded versions, one for each record that this transaction added to `machine.pending`.
    pub(super) former: SmallVec<[Former; 1]>,
    first_pending: usize,
    first_change: usize,
    pub(super) superseded_bytes: u64,
    /// Compacted versions that were removed from the index when their keys were written.
    outlived: Vec<Place>,
    /// Something other than a delete was written.
    pub(super) grew: bool,
}

/// The version that a write superseded.
pub(super) struct Former {
    pub(super) place: Option<Place>,
    pub(super) bytes: u64,
}

struct Tables {
    numbers: Numbers,
    sum: Sum,
    leases: Leases,
    lease_bytes: u64,
    lease_starts: u64,
    attached: Attached,
    keys: u64,
}

impl<'m> Work<'m> {
    pub(super) fn begin(machine: &'m mut Machine) -> Self {
        let Root { numbers, sum, leases, lease_bytes, lease_starts, attached, index, .. } = &machine.root;
        Self {
            main: numbers.revision + 1,
            before: Tables {
                numbers: *numbers,
                sum: *sum,
                leases: leases.clone(),
                lease_bytes: *lease_bytes,
                lease_starts: *lease_starts,
                attached: attached.clone(),
                keys: index.live(),
            },
            first_change: machine.lease_changes.len(),
            undo: SmallVec::new(),
            former: SmallVec::new(),
            first_pending: machine.pending.len(),
            superseded_bytes: 0,
            outlived: Vec::new(),
            grew: false,
            machine,
        }
    }

    pub(super) fn source(&self) -> Source<'_> {
        let root = &self.machine.root;
        let newest = if self.former.is_empty() { root.numbers.revision } else { self.main };
        Source { root, pending: &self.machine.pending, newest }
    }

    /// Returns the time and author to record with this transaction's writes.
    pub(super) fn stamp(&self) -> Stamp {
        let numbers = self.machine.root.numbers;
        if numbers.feature_level < OWNERS_FEATURE_LEVEL {
            return Stamp::default();
        }
        Stamp { at_ms: numbers.now_ms, author: self.machine.author.clone() }
    }

    /// Returns the sub-revision of the next write.
    pub(super) fn sub(&self) -> Result<u32, Stop> {
        u32::try_from(self.former.len()).map_err(|_| Stop::invariant("a transaction of over four billion writes"))
    }

    /// Puts a key's new state into the index.
    pub(super) fn replace(&mut self, key: KeyRecord, record: Record, former: Former) {
        self.put_key(key);
        self.superseded_bytes += former.bytes;
        self.former.push(former);
        self.machine.pending.push(Arc::new(record));
    }

    /// Returns the history for a key's next version. Drops compacted versions now, while that is free; the trimmer
    /// would have to look the key up.
    pub(super) fn continued(&mut self, old: &KeyRecord) -> History {
        let machine = &*self.machine;
        let room = limits::OUTLIVED_MAX.saturating_sub(machine.outlived.len() + self.outlived.len());
        let gone = old.expendable(machine.root.numbers.compacted).min(room);
        if gone == 0 {
            return old.history.pushed(old.head.place());
        }
        self.outlived.extend((0..gone).map(|at| old.history.get(at)));
        old.history.without_oldest(gone).pushed(old.head.place())
    }

    fn put_key(&mut self, key: KeyRecord) {
        let name = key.key.clone();
        self.machine.values.adopt(&key);
        let old = self.machine.root.index.insert(Arc::new(key));
        if let Some(old) = &old {
            self.machine.values.release(old);
        }
        self.undo.push((name, old));
    }

    /// Changes a key's lease without creating a new version of the key.
    pub(super) fn hang(&mut self, key: &Bytes, choice: LeaseChoice) -> Result<(), Stop> {
        let old = self.indexed(key).ok_or_else(|| Rejection::KeyNotFound { key: key.clone() })?;
        let new = old.with_lease(self.attach(&old.key, old.head.lease, choice)?);
        self.put_key(new);
        Ok(())
    }

    /// Evaluates every compare, at every depth, against the state before any write. Then runs the transaction.
    pub(super) fn txn(&mut self, txn: Authorized<&Txn>) -> Result<TxnReply, Stop> {
        let plan = self.source().plan(txn)?;
        self.foresee(txn, &plan)?;
        let mut reply = plan.run(txn, None, &mut |op, operation| match op {
            Opened::Range(range) => Ok(OpReply::Range(self.source().range(range)?)),
            Opened::Write(op) => self.write_op(op, operation),
            Opened::Txn(_) => Err(Stop::invariant("not an operation of its own")),
        })?;
        self.within_limits()?;
        let root = &self.machine.root;
        let revision = if self.former.is_empty() { root.numbers.revision } else { self.main };
        set_revision(&mut reply, revision);
        Ok(reply)
    }

    /// Checks the writes against the quota and the key and lease limits. A count that is already over its limit may
    /// shrink.
    pub(super) fn within_limits(&mut self) -> Result<(), Rejection> {
        if !self.grew {
            return Ok(());
        }
        self.machine.within_quota(self.machine.root.used_bytes() + self.superseded_bytes)?;
        let Root { limits, index, leases, .. } = &self.machine.root;
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        let counts = [
            (TooMany::Keys, limits.keys, self.before.keys, index.live()),
            (TooMany::Leases, limits.leases, number(self.before.leases.len()), number(leases.len())),
        ];
        for (what, limit, before, now) in counts {
            if let Some(limit) = limit.filter(|limit| now > before && now > *limit) {
                return Err(Rejection::LimitReached { what, limit });
            }
        }
        Ok(())
    }

    /// Commits the transaction and returns its events, or `None` if it wrote nothing.
    pub(super) fn commit(self) -> Option<RevisionEvents> {
        if self.former.is_empty() {
            return None;
        }
        let machine = self.machine;
        machine.root.numbers.revision = self.main;
        let Numbers { now_ms, feature_level, .. } = machine.root.numbers;
        let by_size = feature_level >= OWNERS_FEATURE_LEVEL;
        machine.root.timeline.add(self.main, now_ms, self.superseded_bytes, by_size);
        machine.outlived.extend(self.outlived);
        let records = &machine.pending[self.first_pending..];
        let events: Arc<[Event]> =
            records.iter().zip(&self.former).map(|(record, former)| event(record, former.place)).collect();
        for (_, old) in self.undo {
            // A previous value is reported as it was written, so do not cache one whose lease has changed since.
            if let Some(old) = old.filter(|old| old.head.is_live() && !old.slot.is_rehung()) {
                machine.values.keep_former(old);
            }
        }
        let stamp = records.first().map(|record| record.stamp.clone()).unwrap_or_default();
        Some(RevisionEvents { revision: self.main, stamp, events })
    }

    pub(super) fn abort(self) {
        let machine = self.machine;
        machine.pending.truncate(self.first_pending);
        for (key, old) in self.undo.into_iter().rev() {
            let new = match old {
                Some(old) => {
                    machine.values.adopt(&old);
                    machine.root.index.insert(old)
                }
                None => machine.root.index.remove(&key),
            };
            if let Some(new) = new {
                machine.values.release(&new);
            }
        }
        machine.lease_changes.truncate(self.first_change);
        let Tables { numbers, sum, leases, lease_bytes, lease_starts, attached, keys: _ } = self.before;
        machine.root.numbers = numbers;
        machine.root.sum = sum;
        machine.root.leases = leases;
        machine.root.lease_bytes = lease_bytes;
        machine.root.lease_starts = lease_starts;
        machine.root.attached = attached;
    }
}

pub(super) fn set_revision(reply: &mut TxnReply, revision: Revision) {
    reply.revision = revision;
    for result in &mut reply.results {
        if let OpReply::Txn(inner) = result {
            set_revision(inner, revision);
        }
    }
}
