//! Keeps a store's revisions in step with its log when a recovery has to leave out a write. Later conditions and fences
//! name revisions, so they would all fail if the revisions shifted.
//!
//! Invariants: no readable value changes, and a running member never gets here. This module must not know who is told.

use crate::read::ReadSource;
use crate::read::authority::{Authorized, AuthorizedOp, Authorizer};
use crate::state::index::{Caching, Details, Head, KeyRecord};
use crate::writer::Machine;
use bytes::Bytes;
use tenure_model::log::{Command, Op, Txn};
use tenure_model::{Caller, PutOp};
use tenure_storage::blocks::{MissingRecord, Search};

#[derive(Default)]
struct LikelyWrites {
    puts: Vec<Bytes>,
    has_deletes: bool,
}

impl LikelyWrites {
    /// Assumes that each compare of a lost value was true.
    fn add_txn(&mut self, source: ReadSource<'_>, txn: Authorized<&Txn>) {
        let succeeded = txn.compares().all(|compare| source.evaluate_compare(compare).unwrap_or(true));
        for op in txn.branch_ops(succeeded) {
            match (op.get(), op.classify()) {
                (_, AuthorizedOp::Txn(inner)) => self.add_txn(source, inner),
                (
                    Op::Put(PutOp { key, .. })
                    | Op::Add { key, .. }
                    | Op::MergePatch { key, .. }
                    | Op::RateTake { key, cost: 1.., .. },
                    _,
                ) => {
                    self.puts.push(key.clone());
                }
                (Op::Delete { range, .. }, _) => {
                    let has_keys = |part| source.root.index.count_at_revision(part, source.newest) > 0;
                    let parts = range.visible_parts();
                    self.has_deletes |= parts.iter().any(has_keys);
                }
                _ => {}
            }
        }
    }
}

impl Machine {
    /// Uses up the revision that `command` has created if it succeeded.
    pub(crate) fn skip_revision_of(&mut self, command: &Command) {
        let mut writes = LikelyWrites::default();
        let authorized = Authorizer::new(&self.root, None).authorize(&Caller::System, command);
        if let Some(txn) = authorized.ok().and_then(Authorized::as_txn) {
            writes.add_txn(self.read_source(), txn);
        }
        for change in command.list_reverts().iter().flat_map(|revert| &revert.changes) {
            writes.puts.extend(change.value.as_ref().map(|_| change.key.clone()));
            writes.has_deletes |= change.value.is_none();
        }
        if writes.has_deletes || !writes.puts.is_empty() {
            self.root.numbers.revision += 1;
            (0..).zip(&writes.puts).for_each(|(sub, key)| self.add_version_if_lost(key, sub));
        }
    }

    /// Gives a key whose value is lost a new version, which is lost too. A later compare-and-swap can then replace it.
    fn add_version_if_lost(&mut self, key: &Bytes, sub: u32) {
        let main = self.root.numbers.revision;
        let old = self.root.index.get(key).filter(|old| old.head.main < main && self.read_source().is_value_lost(old));
        let Some(old) = old else { return };
        // The old hash stays in the state hash. It covers the old revision, so no copy will ever match it.
        let head = Head { main, sub, version: old.head.version + 1, ..old.head };
        let history = old.history().with_appended(old.head.place());
        self.root.index.insert(KeyRecord::new(key, head, Details { history, ..old.details().clone() }, Caching::Later));
        let missing = MissingRecord { key: key.clone(), search: Search::Lost, value: None };
        self.values.store.add_gaps([((main, sub), missing)].into(), Vec::new(), 0);
    }
}
