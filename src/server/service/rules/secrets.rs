//! Tells which keys are secret, and audits the reads that return their values.
//!
//! Invariants: a version is secret if any rule since its write has marked its key, until that rule's removal is compacted.
//! Being secret changes no right and no value. Without an audit log, a read does not look at the rules.
//!
//! This module must not know how a value is masked.

use super::cache::SchemaCache;
use crate::audit::Trail;
use crate::{Context, Rules};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_machine::View;
use tenure_model::key::rules::{SECRET_PREFIX, Scope, find_pattern_range, is_plain_name, to_mark_key};
use tenure_model::limits::SECRET_PATTERNS_MAX;
use tenure_model::log::{OpReply, TxnReply};
use tenure_model::{Caller, Failure, HIDDEN_PREFIX, KeyPattern, KeyRange, KeyValue, Rejection, Revision};
use tenure_schema::Schema;

/// How many bytes of schemas one response keeps. The cache may have evicted them, and then nothing else counts them.
const LOADED_BYTES_MAX: usize = 8 << 20;

/// The secret keys of one state. It holds a view, so keep it only for one response.
#[derive(Debug)]
pub struct Secrets {
    view: View,
    schemas: StoredSchemas,
    planned: PlannedRules,
}

/// The rules that a write is about to set.
#[derive(Debug, Default)]
struct PlannedRules {
    /// `None` for a scope that loses its schema.
    schemas: BTreeMap<Scope, Option<Arc<Schema>>>,
    patterns: Vec<KeyPattern>,
    plain_names: BTreeSet<Vec<u8>>,
}

impl PlannedRules {
    fn covers(&self, key: &[u8]) -> bool {
        self.plain_names.contains(key)
            || self.patterns.iter().any(|pattern| pattern.matches(key))
            || self.schemas.iter().any(|(scope, schema)| schema.as_ref().is_some_and(|it| marks_key(scope, it, key)))
    }
}

fn has_mark(view: &View, key: &[u8], since: Revision) -> bool {
    view.has_plain_mark(key, since) || view.list_secret_patterns(since).any(|pattern| pattern.matches(key))
}

fn marks_key(scope: &Scope, schema: &Schema, key: &[u8]) -> bool {
    scope.strip_from(key).is_some_and(|rest| schema.is_secret(rest))
}

#[derive(Debug)]
struct StoredSchemas {
    cache: SchemaCache,
    /// `None` for a schema that cannot be read.
    loaded: BTreeMap<(Bytes, Revision), Option<Arc<Schema>>>,
    loaded_bytes: usize,
}

impl StoredSchemas {
    /// Tests each schema that the scope has had since a revision. `None` stands for one that cannot be read.
    fn test(
        &mut self,
        view: &View,
        scope: &Scope,
        since: Revision,
        is_secret: impl Fn(Option<&Schema>) -> bool,
    ) -> bool {
        view.list_schema_versions(scope, since).into_iter().any(|(key, revision)| {
            let read = || view.get(&Caller::System, &key, revision).ok().flatten();
            if self.loaded_bytes > LOADED_BYTES_MAX && !self.loaded.contains_key(&(key.clone(), revision)) {
                (self.loaded, self.loaded_bytes) = (BTreeMap::new(), 0);
            }
            let load = || {
                self.cache.compile(&read()?.value).ok().inspect(|schema| self.loaded_bytes += schema.estimate_bytes())
            };
            is_secret(self.loaded.entry((key.clone(), revision)).or_insert_with(load).as_deref())
        })
    }
}

impl Secrets {
    pub(super) fn new(view: View, cache: SchemaCache) -> Self {
        let schemas = StoredSchemas { cache, loaded: BTreeMap::new(), loaded_bytes: 0 };
        Self { view, schemas, planned: PlannedRules::default() }
    }

    /// For a state that no member serves, such as that of a backup.
    pub fn from_view(view: View) -> Self {
        Self::new(view, SchemaCache::default())
    }

    /// Also counts a rule that is about to be written, or a schema that is about to be deleted. Other keys are ignored.
    pub fn plan_rule(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some(scope) = Scope::from_schema_key(key) {
            self.planned.schemas.insert(scope, value.and_then(|value| self.schemas.cache.compile(value).ok()));
        } else if let Some(pattern) = key.strip_prefix(SECRET_PREFIX.as_bytes()).filter(|_| value.is_some()) {
            if is_plain_name(pattern) {
                self.planned.plain_names.insert(pattern.to_vec());
            } else if self.planned.patterns.len() <= SECRET_PATTERNS_MAX {
                // A write with more is refused, and each takes 8 KiB.
                self.planned.patterns.extend(KeyPattern::parse(pattern).ok());
            }
        }
    }

    /// Returns the keys of the marks that these keys need in order to be secret once the planned rules are written.
    pub(crate) fn plan_marks(&mut self, keys: &[Bytes]) -> BTreeSet<Bytes> {
        let is_uncovered = |key: &&Bytes| {
            let Self { view, schemas, planned } = self;
            // A schema that cannot be read is no lasting cover, because it will be repaired.
            let mut scopes = view.find_scopes(key).filter(|scope| !planned.schemas.contains_key(scope));
            let is_covered = key.starts_with(HIDDEN_PREFIX)
                || has_mark(view, key, Revision::MAX)
                || planned.covers(key)
                || scopes.any(|scope| {
                    schemas.test(view, scope, Revision::MAX, |it| it.is_some_and(|it| marks_key(scope, it, key)))
                });
            !is_covered
        };
        keys.iter().filter(is_uncovered).map(|key| to_mark_key(key)).collect()
    }

    /// Whether the key's newest version, or the next one, is secret.
    pub fn contains(&mut self, key: &[u8]) -> bool {
        self.contains_version(key, self.view.find_last_change(key).unwrap_or(Revision::MAX))
    }

    pub fn contains_version(&mut self, key: &[u8], written_at: Revision) -> bool {
        if key.starts_with(HIDDEN_PREFIX) {
            return false;
        }
        let Self { view, schemas, planned } = self;
        // If a schema cannot be read, all its keys count as secret.
        let is_marked_in =
            |scope| schemas.test(view, scope, written_at, |it| it.is_none_or(|it| marks_key(scope, it, key)));
        has_mark(view, key, written_at) || view.find_known_scopes(key).any(is_marked_in) || planned.covers(key)
    }

    /// Whether the range could have a secret version, in the history or in the future.
    fn may_overlap(&mut self, range: &KeyRange) -> bool {
        if let Some(key) = range.single_key() {
            return self.contains_version(key, 0);
        }
        let Self { view, schemas, .. } = self;
        let overlaps = |other: KeyRange| other.contains_visible(&range.start) || range.contains(&other.start);
        view.has_plain_mark_in(range)
            || view.list_secret_patterns(0).any(|pattern| overlaps(find_pattern_range(pattern.as_bytes())))
            || view
                .find_known_scopes_in(range)
                .any(|scope| schemas.test(view, scope, 0, |it| it.is_none_or(Schema::has_secrets)))
    }
}

fn find_auditing_trail(context: &Context) -> Option<&Trail> {
    context.trail.as_deref().filter(|trail| trail.is_auditing_secrets())
}

/// The key of a value in a reply, and the revision that wrote the value.
type ReturnedVersion<'a> = (&'a Bytes, Revision);

/// An entry that was read without its value still has the value's size.
fn iter_versions_with_values(entries: &[KeyValue]) -> impl Iterator<Item = ReturnedVersion<'_>> {
    let whole = entries.iter().filter(|entry| entry.value.len() as u64 == entry.value_size);
    whole.map(|entry| (&entry.key, entry.mod_revision))
}

fn list_returned_versions<'a>(reply: &'a TxnReply, versions: &mut Vec<ReturnedVersion<'a>>) {
    for result in &reply.results {
        match result {
            OpReply::Put { prev, .. } | OpReply::MergePatch { prev, .. } => {
                versions.extend(iter_versions_with_values(prev.as_slice()))
            }
            OpReply::Delete { prev, .. } => versions.extend(iter_versions_with_values(prev)),
            OpReply::Range(range) => versions.extend(iter_versions_with_values(&range.kvs)),
            // The reply has the counter's former value too, without its revision.
            OpReply::Add { key, .. } => versions.push((key, 0)),
            OpReply::Txn(inner) => list_returned_versions(inner, versions),
            OpReply::RateTake { .. } | OpReply::Session { .. } => {}
        }
    }
}

impl Rules<'_> {
    pub fn find_secrets(self) -> Secrets {
        Secrets::new(self.core.view(), self.core.schema_cache().clone())
    }

    /// Returns the revision that last wrote a mark or a schema. Either can make a key secret without changing it.
    pub fn find_last_rule_revision(self) -> Option<Revision> {
        self.core.view().find_last_rule_revision()
    }

    pub(crate) fn audit_entries(self, context: &Context, entries: &[KeyValue]) {
        if let Some(trail) = find_auditing_trail(context) {
            self.audit_versions(trail, iter_versions_with_values(entries).collect());
        }
    }

    pub(crate) fn audit_txn_reply(self, context: &Context, reply: &TxnReply) {
        if let Some(trail) = find_auditing_trail(context) {
            let mut versions = Vec::new();
            list_returned_versions(reply, &mut versions);
            self.audit_versions(trail, versions);
        }
    }

    /// A counter's refusal has its value.
    pub(crate) fn audit_failure(self, context: &Context, failure: &Failure) {
        if let (Some(trail), Failure::Rejected(Rejection::OutOfRange { key, .. })) =
            (find_auditing_trail(context), failure)
        {
            self.audit_versions(trail, vec![(key, 0)]);
        }
    }

    /// A watch is audited once, when it opens.
    pub(crate) fn audit_watch(self, context: &Context, targets: &[KeyRange]) {
        if let Some(trail) = find_auditing_trail(context) {
            let mut secrets = self.find_secrets();
            targets.iter().filter(|range| secrets.may_overlap(range)).for_each(|range| trail.record_secret_read(range));
        }
    }

    fn audit_versions(self, trail: &Trail, versions: Vec<ReturnedVersion<'_>>) {
        let mut secrets = self.find_secrets();
        for (key, _) in versions.into_iter().filter(|(key, written_at)| secrets.contains_version(key, *written_at)) {
            trail.record_secret_read(&KeyRange::key(key.clone()));
        }
    }
}
