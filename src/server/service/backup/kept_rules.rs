//! Finds the guards and schemas that are in force after a restore, where they differ from the backup's.
//!
//! This module must not know which rules a restore keeps, or where the two lists come from.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_messages::cluster::{KeptRule, RuleChange, RuleKind};
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::rules::SCHEMA_PREFIX;

/// The keys and values of one namespace's guards and schemas.
pub type Rules = BTreeMap<Bytes, Bytes>;

pub fn compare(namespace: &str, backup: &Rules, kept: &Rules) -> Vec<KeptRule> {
    let describe = |key: &Bytes| {
        let change = match (backup.get(key), kept.get(key)) {
            (old, new) if old == new => return None,
            (None, _) => RuleChange::Added,
            (_, None) => RuleChange::Removed,
            _ => RuleChange::Changed,
        };
        let (kind, prefix) = match key.strip_prefix(GUARD_PREFIX.as_bytes()) {
            Some(prefix) => (RuleKind::Guard, prefix),
            None => (RuleKind::Schema, key.strip_prefix(SCHEMA_PREFIX.as_bytes())?),
        };
        Some(KeptRule { namespace: namespace.to_owned(), kind, prefix: String::from_utf8_lossy(prefix).into(), change })
    };
    backup.keys().chain(kept.keys()).collect::<BTreeSet<_>>().into_iter().filter_map(describe).collect()
}
