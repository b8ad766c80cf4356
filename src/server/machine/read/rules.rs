//! Finds the schemas and secret marks that concern a key, a range or a command (`model::key::rules`).
//!
//! These reads check no rights: the member makes them for itself. This module must not know what a schema says.

use super::{ReadSource, View, current_key_value, iter_live_keys};
use crate::state::index::{Direction, KeyRecord};
use crate::state::rules::find_covering_scopes;
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_model::key::prefix_end;
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, Scope, is_plain_name, is_rule_key};
use tenure_model::key::services::to_instance_range;
use tenure_model::limits::{CHECKED_BYTES_MAX, CHECKED_KEYS_MAX};
use tenure_model::log::{Command, Op, Txn};
use tenure_model::{Fault, HIDDEN_PREFIX, KeyPattern, KeyRange, KeyValue, PutOp, Revision};

/// The rules that a command may touch, whichever branches it takes.
#[derive(Debug, Default)]
pub struct RulesInReach {
    pub scopes: BTreeSet<Scope>,
    may_set_rule: bool,
}

impl RulesInReach {
    pub fn is_empty(&self) -> bool {
        self.scopes.is_empty() && !self.may_set_rule
    }

    fn add_command(&mut self, view: &View, command: &Command) {
        match command {
            Command::Txn(txn) => self.add_txn(view, txn),
            _ => {
                let changes = command.list_reverts().iter().flat_map(|revert| &revert.changes);
                changes.for_each(|change| self.add_key(view, &change.key));
            }
        }
    }

    fn add_txn(&mut self, view: &View, txn: &Txn) {
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                Op::Put(PutOp { key, .. })
                | Op::Add { key, .. }
                | Op::MergePatch { key, .. }
                | Op::RateTake { key, .. } => {
                    self.add_key(view, key);
                }
                Op::Delete { range, .. } => {
                    self.scopes.extend(view.find_scopes_in(range).cloned());
                    // The end of a maintenance may write the instance again.
                    if let Some(instances) = to_instance_range(range) {
                        self.scopes.extend(view.find_scopes_in(&instances).cloned());
                    }
                }
                Op::Txn(inner) => self.add_txn(view, inner),
                Op::Range(_) | Op::Session { .. } => {}
            }
        }
    }

    fn add_key(&mut self, view: &View, key: &[u8]) {
        self.may_set_rule |= is_rule_key(key);
        self.scopes.extend(view.find_scopes(key).cloned().chain(Scope::from_schema_key(key)));
    }
}

impl ReadSource<'_> {
    pub(crate) fn read_schema(&self, scope: &Scope) -> Result<Option<KeyValue>, Fault> {
        let key = self.root.index.get(&scope.to_schema_key()).filter(|key| key.head.is_live());
        key.map(|key| Ok(current_key_value(key, self.read_current_value(key)?))).transpose()
    }

    /// Reads the keys of a scope, and stops after the first one that is past the limits of a checked tree.
    pub(crate) fn read_scope(&self, scope: &Scope, skips_lost: bool) -> Result<Vec<KeyValue>, Fault> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for live in iter_live_keys(self.root, &scope.to_range(), Direction::Forward, self.newest, 0) {
            if skips_lost && self.is_value_lost(live.key) {
                continue;
            }
            let entry = match self.hides(live.key.key(), live.place.main) {
                true => current_key_value(live.key, Bytes::new()).into_masked(),
                false => current_key_value(live.key, self.read_current_value(live.key)?),
            };
            bytes += entry.key.len() + entry.value.len();
            entries.push(entry);
            if entries.len() > CHECKED_KEYS_MAX || bytes > CHECKED_BYTES_MAX {
                break;
            }
        }
        Ok(entries)
    }
}

fn find_overlapping_scopes<'a>(scopes: &'a [Scope], range: &KeyRange) -> impl Iterator<Item = &'a Scope> {
    let later = &scopes[scopes.partition_point(|scope| scope.0 <= range.start)..];
    find_covering_scopes(scopes, &range.start).chain(later.iter().take_while(|scope| range.contains(&scope.0)))
}

impl View {
    pub fn list_scopes(&self) -> &[Scope] {
        self.root.list_scopes()
    }

    /// Returns the scopes that cover a key, outermost first.
    pub fn find_scopes<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = &'a Scope> {
        self.root.find_scopes(key)
    }

    /// Returns the scopes that cover a part of a range.
    pub(crate) fn find_scopes_in<'a>(&'a self, range: &KeyRange) -> impl Iterator<Item = &'a Scope> {
        find_overlapping_scopes(self.list_scopes(), range)
    }

    pub fn find_rules_in_reach(&self, command: &Command) -> RulesInReach {
        let mut found = RulesInReach::default();
        found.add_command(self, command);
        found
    }

    pub fn read_schema(&self, scope: &Scope) -> Result<Option<KeyValue>, Fault> {
        self.read_source().read_schema(scope)
    }

    pub fn read_scope(&self, scope: &Scope) -> Result<Vec<KeyValue>, Fault> {
        self.read_source().read_scope(scope, false)
    }

    /// Returns the revision of the newest mark or schema that still exists.
    pub fn find_last_rule_revision(&self) -> Option<Revision> {
        let find_newest = |prefix: &'static str| {
            let range = KeyRange::prefix(prefix);
            iter_live_keys(&self.root, &range, Direction::Forward, self.revision(), 0).map(|live| live.place.main).max()
        };
        find_newest(SECRET_PREFIX).max(find_newest(SCHEMA_PREFIX))
    }

    /// Returns the revision that last wrote or deleted a key.
    pub fn find_last_change(&self, key: &[u8]) -> Option<Revision> {
        self.root.index.get(key).map(|key| key.head.main)
    }

    /// Like `find_scopes_in`, but with the scopes of removed schemas.
    pub fn find_known_scopes_in<'a>(&'a self, range: &KeyRange) -> impl Iterator<Item = &'a Scope> {
        find_overlapping_scopes(self.root.list_known_scopes(), range)
    }

    /// Like `find_scopes`, but with the scopes of removed schemas.
    pub fn find_known_scopes<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = &'a Scope> {
        find_covering_scopes(self.root.list_known_scopes(), key)
    }

    /// For each schema that has applied to the scope's values since a revision, returns its key and a revision at which it
    /// can be read.
    pub fn list_schema_versions(&self, scope: &Scope, since: Revision) -> Vec<(Bytes, Revision)> {
        let (mut found, mut ended_at) = (Vec::new(), Revision::MAX);
        let locate = |key: &KeyRecord, revision: Revision| (key.copy_key(), revision.max(self.compacted_revision()));
        let restored =
            self.root.index.iter(&KeyRange::prefix(scope.to_restored_schema_prefix()), Direction::Forward, 0);
        found.extend(
            restored.filter(|it| it.head.is_live() && it.head.main >= since).map(|it| locate(it, it.head.main)),
        );
        let Some(key) = self.root.index.get(&scope.to_schema_key()) else { return found };
        for version in key.versions() {
            if !self.has_lasted_until(ended_at, since) {
                break;
            }
            found.extend((!version.tombstone).then(|| locate(key, version.main)));
            ended_at = version.main;
        }
        found
    }

    /// Whether a mark with just this key's name has existed since a revision.
    pub fn has_plain_mark(&self, key: &[u8], since: Revision) -> bool {
        let find_mark = || self.root.index.get(&[SECRET_PREFIX.as_bytes(), key].concat());
        is_plain_name(key) && find_mark().is_some_and(|mark| self.has_mark_lasted_until(mark, since))
    }

    /// Whether a key in the range has a mark with just its name, or had one in the history.
    pub fn has_plain_mark_in(&self, range: &KeyRange) -> bool {
        let shift = |key: &Bytes| Bytes::from([SECRET_PREFIX.as_bytes(), key].concat());
        let end = range.end.as_ref().map(shift).or_else(|| prefix_end(SECRET_PREFIX.as_bytes()));
        let mut marks = self.root.index.iter(&KeyRange { start: shift(&range.start), end }, Direction::Forward, 0);
        !range.start.starts_with(HIDDEN_PREFIX)
            && marks
                .any(|mark| is_plain_name(&mark.key()[SECRET_PREFIX.len()..]) && self.has_mark_lasted_until(mark, 0))
    }

    fn has_mark_lasted_until(&self, mark: &KeyRecord, revision: Revision) -> bool {
        mark.head.is_live() || self.has_lasted_until(mark.head.main, revision)
    }

    /// Counts the marks that `SECRET_PATTERNS_MAX` limits.
    pub fn count_secret_patterns(&self) -> usize {
        self.root.count_secret_patterns()
    }

    /// Returns the secret patterns that have existed since a revision, other than plain names.
    pub fn list_secret_patterns(&self, since: Revision) -> impl Iterator<Item = &KeyPattern> {
        let patterns = self.root.list_secret_patterns().iter();
        patterns.take_while(move |rule| self.has_lasted_until(rule.removed_at, since)).map(|rule| &rule.pattern)
    }

    /// The revision that ends a rule still counts, because an undo writes back old values as it removes their schema.
    fn has_lasted_until(&self, ended_at: Revision, revision: Revision) -> bool {
        ended_at >= revision && ended_at > self.compacted_revision()
    }

    /// Returns the keys in a range that were written or deleted after a revision.
    pub fn list_keys_changed_after(&self, range: &KeyRange, revision: Revision) -> impl Iterator<Item = Bytes> {
        self.root.index.iter(range, Direction::Forward, revision).map(KeyRecord::copy_key)
    }

    /// Whether no writer that has lost an earlier race for these scopes is still waiting to retry.
    pub fn is_turn_of(&self, writer: u64, scopes: &BTreeSet<Scope>, elapsed_ms: u64) -> bool {
        let now_ms = self.time_at(elapsed_ms).elapsed_ms;
        !self.root.writer_queue.has_writer_before(writer, |scope| scopes.contains(scope), now_ms)
    }
}
