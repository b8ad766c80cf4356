//! Applies a stopped member's log although values are lost, and names each write that may come out differently.
//!
//! The log has requests, but not their outcomes. So once a write is left out, its keys and all later revision numbers of
//! its namespace are uncertain. The same goes for a write that is applied without its reads, if their size could have
//! rolled it back. Invariant: a later write that depends on either is named, and its keys become uncertain too. This
//! module must not know where the log or copies of values are.

use super::Machines;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::rules::SCHEMA_PREFIX;
use tenure_model::log::{Batch, Command, Op, OpReply, Outcome, Proposal, Reply, Txn, TxnReply};
use tenure_model::{CompareTarget, Fault, Fence, KeyRange, LeaseChoice, LogPosition, NamespaceId, Revision};

/// A write whose outcome in a recovery may not be the one that its client was told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UncertainWrite {
    pub namespace: Arc<str>,
    /// The entry in the log of the namespace's group.
    pub log_index: u64,
    /// What it writes or deletes in any of its branches.
    pub keys: BTreeSet<KeyRange>,
    pub outcome: RecoveryOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecoveryOutcome {
    /// It needs a lost value.
    LeftOut,
    /// It was rejected, or its conditions made it write nothing.
    NotApplied,
    Applied,
}

/// A proposal that had to be amended in a way that may change what it writes.
#[derive(Clone, Copy)]
struct Amendment {
    revision_before: Revision,
    is_left_out: bool,
}

#[derive(Default)]
pub struct Recovery {
    doubts: BTreeMap<NamespaceId, Doubts>,
    /// In log order.
    pub uncertain_writes: Vec<UncertainWrite>,
}

impl Recovery {
    /// Applies one entry. After `repair`, each damaged value must be either readable or lost.
    pub fn apply_batch(
        &mut self,
        machines: &mut Machines,
        at: LogPosition,
        batch: &Batch,
        repair: impl Fn(&Machines) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let (mut amended, mut without_reads) = (batch.clone(), None);
        // By the proposal's position.
        let mut amendments = BTreeMap::new();
        let outcomes = loop {
            let (fault, position) = match (machines.apply_batch(at, &amended), machines.interrupted_at()) {
                (Err(fault), Some(position)) => (fault, position),
                (applied, _) => break applied?.outcomes,
            };

            // Give up as little as possible. First try to repair the value. If it is lost, keep the proposal's writes,
            // which may have been acknowledged, and drop only its reads. Void the proposal only if it fails again after
            // that.
            let proposal = &mut amended.proposals[position];
            if !fault.is_value_lost() {
                repair(machines)?;
                continue;
            }
            let is_left_out = without_reads.replace(position) == Some(position);
            machines.update_store(proposal.namespace, |machine| {
                if is_left_out || proposal.has_reply_limit() {
                    let revision_before = machine.root.numbers.revision;
                    amendments.insert(position, Amendment { revision_before, is_left_out });
                }
                if is_left_out {
                    machine.skip_revision_of(&proposal.command);
                }
            });
            if is_left_out {
                proposal.void();
            } else {
                proposal.drop_reads();
            }
        };

        for (position, (proposal, outcome)) in batch.proposals.iter().zip(&outcomes).enumerate() {
            let (id, amendment) = (proposal.namespace, amendments.get(&position).copied());
            let mut footprint = Footprint::default();
            footprint.add_proposal(proposal);
            if let Some(outcome) = self.judge_write(id, &footprint, outcome, amendment) {
                let (namespace, keys) = (machines.readers.find_name(id), footprint.writes);
                self.uncertain_writes.push(UncertainWrite { namespace, log_index: at.index, keys, outcome });
            }
        }
        Ok(())
    }

    /// Returns what became of a write if that is uncertain, and then marks its keys.
    fn judge_write(
        &mut self,
        namespace: NamespaceId,
        footprint: &Footprint,
        outcome: &Outcome,
        amendment: Option<Amendment>,
    ) -> Option<RecoveryOutcome> {
        if footprint.writes.is_empty() || outcome.replayed {
            return None;
        }
        // If it has written nothing, it does not matter whether its limit had rolled it back.
        let is_written = matches!(&outcome.result, Ok(Reply::Txn(reply)) if has_written(reply));
        let amendment = amendment.filter(|amendment| amendment.is_left_out || is_written);
        if let Some(Amendment { revision_before: certain_upto, .. }) = amendment {
            self.doubts.entry(namespace).or_insert_with(|| Doubts { certain_upto, ..Doubts::default() });
        }
        let doubts = self.doubts.get_mut(&namespace)?;
        let judged = match &outcome.result {
            _ if amendment.is_some_and(|amendment| amendment.is_left_out) => RecoveryOutcome::LeftOut,
            _ if amendment.is_some() => RecoveryOutcome::Applied,
            // A rejection can also come from a lease or a limit, which a footprint does not cover.
            Err(_) => RecoveryOutcome::NotApplied,
            Ok(_) if !doubts.can_affect(footprint) => return None,
            Ok(Reply::Txn(reply)) if !has_written(reply) => RecoveryOutcome::NotApplied,
            Ok(_) => RecoveryOutcome::Applied,
        };
        for range in &footprint.writes {
            match range.single_key() {
                Some(key) => doubts.keys.insert(key.clone()),
                None => doubts.ranges.insert(range.clone()),
            };
        }
        Some(judged)
    }
}

fn has_written(reply: &TxnReply) -> bool {
    reply.results.iter().any(|result| match result {
        OpReply::Put { .. } | OpReply::Add { .. } | OpReply::MergePatch { .. } | OpReply::Delete { .. } => true,
        OpReply::RateTake { allowed, .. } => *allowed,
        OpReply::Txn(inner) => has_written(inner),
        OpReply::Range(_) | OpReply::Session { .. } => false,
    })
}

/// The parts of one namespace that may differ from what its clients saw.
#[derive(Default)]
struct Doubts {
    certain_upto: Revision,
    keys: BTreeSet<Bytes>,
    ranges: BTreeSet<KeyRange>,
}

impl Doubts {
    fn can_affect(&self, footprint: &Footprint) -> bool {
        let rules = [GUARD_PREFIX, SCHEMA_PREFIX].map(KeyRange::prefix);
        footprint.newest_revision > self.certain_upto
            || footprint.reads.iter().chain(&rules).any(|read| self.overlaps(read))
    }

    fn overlaps(&self, read: &KeyRange) -> bool {
        self.keys.range(read.start.clone()..).next().is_some_and(|key| read.contains(key))
            || self.ranges.iter().any(|range| range.contains(&read.start) || read.contains(&range.start))
    }
}

/// What a command may write, and what decides that, whichever branches it takes.
#[derive(Default)]
struct Footprint {
    writes: BTreeSet<KeyRange>,
    reads: Vec<KeyRange>,
    /// The highest revision that it depends on.
    newest_revision: Revision,
}

impl Footprint {
    fn add_proposal(&mut self, Proposal { check, fences, command, .. }: &Proposal) {
        if check.is_some() {
            // It fails if anything under its schemas has changed since it was checked.
            self.add_revision(Revision::MAX);
        }
        fences.iter().for_each(|fence| self.add_fence(fence));
        match command {
            Command::Txn(txn) => self.add_txn(txn),
            Command::TtlSet { key, .. } | Command::TtlClear { key } => self.add_update(key),
            _ => {
                for revert in command.list_reverts() {
                    self.add_revision(revert.seen);
                    self.reads.push(revert.range.clone());
                    self.writes.extend(revert.changes.iter().map(|change| KeyRange::key(change.key.clone())));
                }
            }
        }
    }

    fn add_txn(&mut self, txn: &Txn) {
        for compare in &txn.compares {
            self.reads.push(compare.range.clone());
            match &compare.target {
                CompareTarget::CreateRevision(revision) | CompareTarget::ModRevision(revision) => {
                    self.add_revision(*revision)
                }
                CompareTarget::Holder(fence) => self.add_fence(fence),
                CompareTarget::Version(_) | CompareTarget::Value(_) | CompareTarget::Lease(_) => {}
            }
        }
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                Op::Put(put) if put.ignore_value || put.lease == LeaseChoice::KeepOfExisting => {
                    self.add_update(&put.key)
                }
                Op::Put(put) => _ = self.writes.insert(KeyRange::key(put.key.clone())),
                Op::Add { key, .. } | Op::MergePatch { key, .. } | Op::RateTake { key, .. } => self.add_update(key),
                Op::Delete { range, .. } => _ = self.writes.insert(range.clone()),
                Op::Range(range) => self.add_revision(range.revision),
                Op::Txn(inner) => self.add_txn(inner),
                Op::Session { .. } => {}
            }
        }
    }

    fn add_update(&mut self, key: &Bytes) {
        self.reads.push(KeyRange::key(key.clone()));
        self.writes.insert(KeyRange::key(key.clone()));
    }

    fn add_fence(&mut self, fence: &Fence) {
        self.add_revision(fence.token);
        self.reads.extend([fence.of.claims_range(), KeyRange::key(fence.of.base_key())]);
    }

    fn add_revision(&mut self, revision: Revision) {
        self.newest_revision = self.newest_revision.max(revision);
    }
}
