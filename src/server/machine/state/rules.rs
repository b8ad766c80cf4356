//! What a root keeps about its schemas and secrets (`model::key::rules`), besides their keys.
//!
//! Invariant: nothing here is hashed or stored in an image. `RuleIndex` is derived from the keys, and apply decides
//! nothing by `WriterQueue`.
//!
//! This module must not know what a schema says.

use super::index::{Direction, Head, Index};
use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};
use tenure_model::key::rules::{SCHEMA_PREFIX, SECRET_PREFIX, Scope, is_plain_name};
use tenure_model::limits::{SCHEMA_QUEUE_MAX, SCHEMA_TURN_MS, SECRET_PATTERNS_MAX};
use tenure_model::{KeyPattern, KeyRange, Revision};

/// The names of the rules, so that a write outside them needs no lookup in the index of all keys. It is filled on first
/// use, and replaced whenever one of those rules changes.
#[derive(Debug, Default)]
pub(crate) struct RuleIndex {
    scopes: OnceLock<Vec<Scope>>,
    /// Also has the scopes whose schema was removed. It may outlast their compaction.
    known_scopes: OnceLock<Vec<Scope>>,
    /// Marks that are just the name of a key are left out, and looked up in the index.
    secrets: OnceLock<Vec<SecretPattern>>,
}

#[derive(Debug)]
pub(crate) struct SecretPattern {
    pub(crate) pattern: KeyPattern,
    /// `Revision::MAX` if the pattern still exists.
    pub(crate) removed_at: Revision,
}

fn iter_rules<'a>(index: &'a Index, prefix: &'static str) -> impl Iterator<Item = (&'a [u8], &'a Head)> {
    index.iter(&KeyRange::prefix(prefix), Direction::Forward, 0).map(|key| (&key.key()[prefix.len()..], &key.head))
}

fn collect_scopes(index: &Index, is_wanted: impl Fn(&Head) -> bool) -> Vec<Scope> {
    let rules = iter_rules(index, SCHEMA_PREFIX).filter(|(_, head)| is_wanted(head));
    rules.map(|(name, _)| Scope(name.to_vec().into())).filter(Scope::is_valid).collect()
}

/// Returns those of the sorted `scopes` that cover a key, outermost first.
pub(crate) fn find_covering_scopes<'a>(scopes: &'a [Scope], key: &[u8]) -> impl Iterator<Item = &'a Scope> {
    let longest = if scopes.is_empty() { 0 } else { key.len() };
    let ends = (1..=longest).filter(move |end| *end == key.len() || key[end - 1] == b'/');
    ends.filter_map(move |end| Some(&scopes[scopes.binary_search_by(|scope| scope.0[..].cmp(&key[..end])).ok()?]))
}

impl RuleIndex {
    /// Whether a change of this key makes the index out of date.
    pub(crate) fn depends_on(key: &[u8]) -> bool {
        key.starts_with(SCHEMA_PREFIX.as_bytes())
            || key.strip_prefix(SECRET_PREFIX.as_bytes()).is_some_and(|pattern| !is_plain_name(pattern))
    }

    pub(super) fn list_scopes(&self, index: &Index) -> &[Scope] {
        self.scopes.get_or_init(|| collect_scopes(index, Head::is_live))
    }

    pub(super) fn list_known_scopes(&self, index: &Index) -> &[Scope] {
        self.known_scopes.get_or_init(|| collect_scopes(index, |_| true))
    }

    pub(super) fn list_secret_patterns(&self, index: &Index) -> &[SecretPattern] {
        self.secrets.get_or_init(|| {
            let find_end = |head: &Head| if head.is_live() { Revision::MAX } else { head.main };
            let rules = iter_rules(index, SECRET_PREFIX).filter(|(name, _)| !is_plain_name(name));
            let mut names: Vec<_> = rules.map(|(name, head)| (Reverse(find_end(head)), name)).collect();
            names.sort_unstable();
            let existing = names.partition_point(|(end, _)| end.0 == Revision::MAX);
            let parse = |(Reverse(removed_at), name)| {
                KeyPattern::parse(name).ok().map(|pattern| SecretPattern { pattern, removed_at })
            };
            // A parsed pattern takes 8 KiB, and nothing limits how many were removed.
            names.into_iter().take(existing + SECRET_PATTERNS_MAX).filter_map(parse).collect()
        })
    }
}

/// The writers that have lost a race for a scope, oldest first. Other writers let them go first. Without that, the leader
/// would always win, because it is the first to learn of each change.
#[derive(Debug, Clone, Default)]
pub(crate) struct WriterQueue(Arc<Vec<QueuedWriter>>);

#[derive(Debug, Clone)]
struct QueuedWriter {
    writer: u64,
    scope: Scope,
    /// The elapsed time after which the writer is assumed to have given up.
    until_ms: u64,
}

impl WriterQueue {
    /// A writer that loses again keeps its place.
    pub(crate) fn add(&mut self, writer: u64, scope: Scope, now_ms: u64) {
        let (queue, until_ms) = (Arc::make_mut(&mut self.0), now_ms.saturating_add(SCHEMA_TURN_MS));
        queue.iter_mut().filter(|queued| queued.writer == writer).for_each(|queued| queued.until_ms = until_ms);
        queue.retain(|queued| queued.until_ms > now_ms);
        let is_queued = queue.iter().any(|queued| queued.writer == writer && queued.scope == scope);
        if !is_queued && queue.len() < SCHEMA_QUEUE_MAX {
            queue.push(QueuedWriter { writer, scope, until_ms });
        }
    }

    pub(crate) fn remove(&mut self, writer: u64) {
        if self.0.iter().any(|queued| queued.writer == writer) {
            Arc::make_mut(&mut self.0).retain(|queued| queued.writer != writer);
        }
    }

    pub(crate) fn has_writer_before(&self, writer: u64, is_wanted: impl Fn(&Scope) -> bool, now_ms: u64) -> bool {
        let mut before = self.0.iter().take_while(|queued| queued.writer != writer);
        before.any(|queued| queued.until_ms > now_ms && is_wanted(&queued.scope))
    }
}
