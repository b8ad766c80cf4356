//! Rejects a write under a schema unless a member has validated exactly its result.
//!
//! Invariants: the result is the validated one if the command makes the same writes under schemas, and nothing else has
//! changed in their scopes. The end of a lease is not checked. This module must not know what a schema says, so members
//! with different validators still agree.

use super::txn_in_progress::OpenTxn;
use crate::levels;
use crate::state::hash::{ItemHasher, ItemKind};
use crate::state::index::Direction;
use crate::state::root::Root;
use crate::state::scalars::Numbers;
use std::collections::BTreeSet;
use std::sync::Arc;
use tenure_model::key::rules::Scope;
use tenure_model::log::SchemaCheck;
use tenure_model::{KeyRange, Rejection};
use tenure_storage::record::{Record, RecordKind};

/// The writes of one command that set a schema or lie under one.
#[derive(Debug, Default)]
pub(crate) struct CoveredWrites {
    pub(crate) scopes: BTreeSet<Scope>,
    /// It leaves out revisions and times, which differ between a dry run and the real write.
    pub(crate) digest: u128,
}

impl CoveredWrites {
    /// `root` is the state after the writes.
    pub(crate) fn find(root: &Root, records: &[Arc<Record>]) -> Self {
        let mut covered = Self::default();
        for record in records {
            let is_put = record.kind == RecordKind::Put;
            let own = Scope::from_schema_key(&record.key).filter(|_| is_put);
            let mut scopes = root.find_scopes(&record.key).cloned().chain(own).peekable();
            if scopes.peek().is_some() {
                covered.scopes.extend(scopes);
                let hasher = ItemHasher::new(ItemKind::Record).add_number(is_put.into()).add_bytes(&record.key);
                let hasher = hasher.add_bytes(record.content_type.as_deref().unwrap_or_default().as_bytes());
                covered.digest = covered.digest.wrapping_add(hasher.add_bytes(&record.value).finish());
            }
        }
        covered
    }
}

fn unchecked_error() -> Rejection {
    Rejection::SchemaUnchecked("the keys under a schema have changed since the write was checked".to_owned())
}

impl OpenTxn<'_> {
    /// Call it after the last write.
    pub(super) fn require_schema_check(&mut self) -> Result<(), Rejection> {
        let Numbers { revision, compacted, now_ms, feature_level, .. } = self.numbers_before();
        let root = &self.machine.root;
        if feature_level < levels::RULES || self.machine.is_dry_run || root.list_scopes().is_empty() {
            return Ok(());
        }
        let covered = CoveredWrites::find(root, self.list_records());
        if covered.scopes.is_empty() {
            return Ok(());
        }
        let SchemaCheck { seen, digest, writer } = self.machine.schema_check.ok_or_else(unchecked_error)?;
        let has_changed = |range: KeyRange| {
            let mut newer = root.index.iter(&range, Direction::Forward, seen);
            newer.any(|key| key.version_at(revision).is_some_and(|version| version.main > seen))
        };
        let is_stale =
            |scope: &Scope| has_changed(scope.to_range()) || has_changed(KeyRange::key(scope.to_schema_key()));
        // If `seen` were compacted, deletes made since then could go unnoticed.
        if digest == covered.digest && (compacted..=revision).contains(&seen) && !covered.scopes.iter().any(is_stale) {
            return Ok(());
        }
        covered.scopes.into_iter().for_each(|scope| self.machine.root.writer_queue.add(writer, scope, now_ms));
        Err(unchecked_error())
    }
}
