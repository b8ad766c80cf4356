//! Tells which keys are secret, and audits the reads that return their values.
//!
//! Invariants: today's rules decide, also for the history. A deleted key also stays secret by the schema that it last had,
//! or renaming a password would show it. Being secret changes no right and no value.
//! Without an audit log, a read does not look at the rules.
//!
//! This module must not know how a value is masked.

use super::cache::SchemaCache;
use crate::machine::View;
use crate::model::key::rules::{SECRET_PREFIX, Scope, find_pattern_range};
use crate::model::log::{OpReply, TxnReply};
use crate::model::{Caller, HIDDEN_PREFIX, KeyPattern, KeyRange, KeyValue, Revision};
use crate::schema::Schema;
use crate::service::audit::Trail;
use crate::service::{Context, Rules};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The secret keys of one state. It holds a view, so keep it only for one response.
#[derive(Debug)]
pub(crate) struct Secrets {
    view: View,
    schemas: StoredSchemas,
    planned_schemas: Vec<(Scope, Arc<Schema>)>,
    planned_patterns: Vec<KeyPattern>,
}

#[derive(Debug)]
struct StoredSchemas {
    cache: SchemaCache,
    /// `None` for a schema that cannot be read.
    loaded: BTreeMap<(Scope, Revision), Option<Arc<Schema>>>,
}

impl StoredSchemas {
    /// If a schema cannot be read, all its keys count as secret.
    fn test(
        &mut self,
        view: &View,
        scope: &Scope,
        revision: Revision,
        is_secret: impl FnOnce(&Schema) -> bool,
    ) -> bool {
        let load =
            || self.cache.compile(&view.get(&Caller::System, &scope.to_schema_key(), revision).ok()??.value).ok();
        self.loaded.entry((scope.clone(), revision)).or_insert_with(load).as_deref().is_none_or(is_secret)
    }
}

impl Secrets {
    pub(super) fn new(view: View, cache: SchemaCache) -> Self {
        let schemas = StoredSchemas { cache, loaded: BTreeMap::new() };
        Self { view, schemas, planned_schemas: Vec::new(), planned_patterns: Vec::new() }
    }

    /// Also counts a rule that is about to be written. Other keys are ignored.
    pub(crate) fn add_planned_rule(&mut self, key: &[u8], value: &[u8]) {
        if let Some(scope) = Scope::from_schema_key(key) {
            self.planned_schemas.extend(self.schemas.cache.compile(value).ok().map(|schema| (scope, schema)));
        } else if let Some(pattern) = key.strip_prefix(SECRET_PREFIX.as_bytes()) {
            self.planned_patterns.extend(KeyPattern::parse(pattern).ok());
        }
    }

    pub(crate) fn contains(&mut self, key: &[u8]) -> bool {
        if key.starts_with(HIDDEN_PREFIX) {
            return false;
        }
        let Self { view, schemas, planned_schemas, planned_patterns } = self;
        let is_secret =
            |scope: &Scope, schema: &Schema| scope.strip_from(key).is_some_and(|rest| schema.is_secret(rest));
        view.list_secret_patterns().iter().chain(&*planned_patterns).any(|pattern| pattern.matches(key))
            || view.find_scopes(key).any(|scope| {
                let mut revisions = [view.revision()].into_iter().chain(view.find_former_schema(scope, key));
                revisions.any(|revision| schemas.test(view, scope, revision, |schema| is_secret(scope, schema)))
            })
            || planned_schemas.iter().any(|(scope, schema)| is_secret(scope, schema))
    }

    /// Whether a secret key could ever be in the range.
    fn may_overlap(&mut self, range: &KeyRange) -> bool {
        if let Some(key) = range.single_key() {
            return self.contains(key);
        }
        let Self { view, schemas, .. } = self;
        let overlaps = |other: KeyRange| other.contains_visible(&range.start) || range.contains(&other.start);
        view.list_secret_patterns().iter().any(|pattern| overlaps(find_pattern_range(pattern.as_bytes())))
            || view.find_scopes_in(range).any(|scope| schemas.test(view, scope, view.revision(), Schema::has_secrets))
    }
}

fn find_auditing_trail(context: &Context) -> Option<&Trail> {
    context.trail.as_deref().filter(|trail| trail.is_auditing_secrets())
}

/// An entry that was read without its value still has the value's size.
fn iter_keys_with_values(entries: &[KeyValue]) -> impl Iterator<Item = &Bytes> {
    entries.iter().filter(|entry| entry.value.len() as u64 == entry.value_size).map(|entry| &entry.key)
}

fn list_returned_keys<'a>(reply: &'a TxnReply, keys: &mut Vec<&'a Bytes>) {
    for result in &reply.results {
        match result {
            OpReply::Put { prev, .. } | OpReply::MergePatch { prev, .. } => {
                keys.extend(iter_keys_with_values(prev.as_slice()))
            }
            OpReply::Delete { prev, .. } => keys.extend(iter_keys_with_values(prev)),
            OpReply::Range(range) => keys.extend(iter_keys_with_values(&range.kvs)),
            OpReply::Add { key, .. } => keys.push(key),
            OpReply::Txn(inner) => list_returned_keys(inner, keys),
            OpReply::RateTake { .. } | OpReply::Session { .. } => {}
        }
    }
}

impl Rules<'_> {
    pub(crate) fn find_secrets(self) -> Secrets {
        Secrets::new(self.core.view(), self.core.schema_cache().clone())
    }

    pub(in crate::service) fn audit_entries(self, context: &Context, entries: &[KeyValue]) {
        if let Some(trail) = find_auditing_trail(context) {
            self.audit_keys(trail, iter_keys_with_values(entries).collect());
        }
    }

    pub(in crate::service) fn audit_txn_reply(self, context: &Context, reply: &TxnReply) {
        if let Some(trail) = find_auditing_trail(context) {
            let mut keys = Vec::new();
            list_returned_keys(reply, &mut keys);
            self.audit_keys(trail, keys);
        }
    }

    /// A watch is audited once, when it opens.
    pub(in crate::service) fn audit_watch(self, context: &Context, targets: &[KeyRange]) {
        if let Some(trail) = find_auditing_trail(context) {
            let mut secrets = self.find_secrets();
            targets.iter().filter(|range| secrets.may_overlap(range)).for_each(|range| trail.record_secret_read(range));
        }
    }

    fn audit_keys(self, trail: &Trail, keys: Vec<&Bytes>) {
        let mut secrets = self.find_secrets();
        for key in keys.into_iter().filter(|key| secrets.contains(key)) {
            trail.record_secret_read(&KeyRange::key(key.clone()));
        }
    }
}
