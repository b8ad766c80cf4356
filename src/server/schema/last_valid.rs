//! Accepts a write that only changes values without validating the other keys again.
//!
//! If keys were valid and their names are the same, all rules about names still hold. A changed value can then be judged
//! on its own, unless a rule of a folder above it looks at several values together.
//!
//! Invariants: it accepts only what a whole check accepts, and leaves everything else to that check. This module must not
//! know where keys come from, or how its caller finds out which have changed.

use super::document::{Document, estimate_document_bytes, is_folder_value};
use super::{COPIED_BYTES_AT_FIRST, MEMORY_PER_COPIED_BYTE, MemoryGate, Schema, cost, findings, measure_entries};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use tenure_model::KeyValue;
use tenure_model::key::rules::Scope;
use tenure_model::limits::{CHECK_STEPS_MAX, CHECKED_BYTES_MAX};

/// A whole check has limits for all keys together: on its steps, on what YAML's aliases copy, and on its memory. One sum stands
/// for all three. It adds the steps, the copied bytes, and the bytes by which the document may have grown since that check.
pub(super) const COST_MAX: usize = CHECK_STEPS_MAX;
const _: () = assert!(COST_MAX <= super::COPIED_BYTES_MAX);

/// What is known of keys that have passed a check. It may be used only with the same schema and scope.
#[derive(Debug, Clone)]
pub struct ValidKeys {
    /// The keys that may have others below them.
    folder_keys: Arc<BTreeSet<Bytes>>,
    /// The keys and values have at most this many bytes.
    entry_bytes: usize,
    /// Below `COST_MAX`.
    cost: usize,
}

impl ValidKeys {
    /// Returns `None` if a whole check may be past its limits, or if a value is unknown.
    pub(super) fn new(entries: &[KeyValue], cost: usize) -> Option<Self> {
        if cost >= COST_MAX || entries.iter().any(KeyValue::is_masked) {
            return None;
        }
        let folder_keys = entries.iter().filter(|entry| is_folder_value(&entry.value)).map(|entry| entry.key.clone());
        Some(Self { folder_keys: Arc::new(folder_keys.collect()), entry_bytes: measure_entries(entries), cost })
    }

    pub fn memory_bytes(&self) -> usize {
        self.folder_keys.iter().map(|key| 2 * size_of::<Bytes>() + key.len()).sum()
    }
}

impl Schema {
    /// Judges keys that have the same names as the `valid` ones. `changed` must have, in key order, all whose value or
    /// content type may differ. Returns what is known of them if they are valid. `None` is no verdict.
    pub fn accept_changed_values(
        &self,
        scope: &Scope,
        changed: &[KeyValue],
        valid: &ValidKeys,
        can_use: MemoryGate<'_>,
    ) -> Option<ValidKeys> {
        let (document_bytes, entry_bytes) =
            (estimate_document_bytes(changed), valid.entry_bytes + measure_entries(changed));
        let used_bytes = 2 * document_bytes + COPIED_BYTES_AT_FIRST * MEMORY_PER_COPIED_BYTE;
        let needs_whole_check = |entry: &KeyValue| entry.is_masked() || valid.folder_keys.contains(&entry.key);
        let is_within_limits = valid.cost + document_bytes < COST_MAX && entry_bytes <= CHECKED_BYTES_MAX;
        if changed.iter().any(needs_whole_check) || !is_within_limits || !can_use(used_bytes) {
            return None;
        }
        if changed.is_empty() {
            return Some(valid.clone());
        }

        let document = Document::new(&self.graph, scope, changed);
        let reading = document.read(&BTreeSet::new(), CHECK_STEPS_MAX, COPIED_BYTES_AT_FIRST);
        if reading.has_joint_rule || reading.is_copy_limit_reached || !reading.findings.is_empty() {
            return None;
        }
        let cost =
            valid.cost + document_bytes + reading.cost + cost::bound_validation(&self.graph, &reading.json).ok()?;
        cost::estimate_error_bytes(&self.graph, &reading.json).filter(|bytes| can_use(used_bytes + bytes))?;
        // This document lacks the unchanged keys, so a folder may fail a rule such as `required`. Such errors are ignored,
        // because the full set of names has passed before. The validator must still report the values' errors after them.
        let is_valid =
            self.validator.iter_errors(&reading.json).all(|error| document.is_folder(&findings::find_path(&error)));
        (is_valid && cost < COST_MAX).then(|| ValidKeys { entry_bytes, cost, ..valid.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{PYDANTIC, compile, parse_entry};
    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};
    use serde_json::{Value, json};

    const SCOPE: Scope = Scope(Bytes::from_static(b"p/"));
    /// In key order. Some are folders of others.
    const NAMES: [&str; 8] = ["a", "a/", "a/a", "a/b", "b", "b/a", "b/b/a", "c.yaml"];
    const VALUES: [&str; 10] = [
        "=",
        "={}",
        "=1",
        "=2",
        "=x",
        "=null",
        r#"={"a":1}"#,
        "=a: x",
        ":application/json=1",
        ":application/yaml=0755",
    ];

    fn parse_entries(keys: &str) -> Vec<KeyValue> {
        keys.split(';').map(parse_entry).collect()
    }

    fn find_valid_keys(schema: &Schema, entries: &[KeyValue]) -> Option<ValidKeys> {
        schema.check_within(&SCOPE.0, entries, &|| None, &mut |_| true, &|_| true)?.valid_keys
    }

    fn list_changed(old: &[KeyValue], new: &[KeyValue]) -> Vec<KeyValue> {
        new.iter().filter(|entry| !old.contains(entry)).cloned().collect()
    }

    fn is_accepted(schema: &Schema, old: &str, new: &str) -> bool {
        let (old, new) = (parse_entries(old), parse_entries(new));
        let valid = find_valid_keys(schema, &old).unwrap();
        schema.accept_changed_values(&SCOPE, &list_changed(&old, &new), &valid, &|_| true).is_some()
    }

    fn generate_schemas() -> impl Strategy<Value = Value> {
        let leaves = select(vec![
            json!({}),
            json!({"type": "integer"}),
            json!({"type": ["string", "object"]}),
            json!({"maximum": 1}),
            json!({"const": 1}),
            json!({"enum": [1, "x", {"a": 1}]}),
            json!({"minProperties": 2}),
            json!({"required": ["b"]}),
        ]);
        leaves.prop_recursive(3, 12, 2, |inner| {
            (inner.clone(), inner, 0..11_usize).prop_map(|(a, b, form)| {
                let forms = [
                    json!({"properties": {"a": a, "b": b}}),
                    json!({"properties": {"a": a, "b": b}, "required": ["b"], "additionalProperties": false}),
                    json!({"properties": {"a": a}, "required": ["a", "b"], "additionalProperties": b}),
                    json!({"patternProperties": {"^[ab]": a}, "additionalProperties": b, "minProperties": 2}),
                    json!({"allOf": [a, b], "dependentRequired": {"a": ["b"]}}),
                    json!({"anyOf": [a, b]}),
                    json!({"oneOf": [a, b]}),
                    json!({"not": {"properties": {"a": a, "b": b}}}),
                    json!({"if": {"properties": {"a": a}}, "then": {"properties": {"b": b}}}),
                    json!({"dependentSchemas": {"b": a}, "additionalProperties": b}),
                    json!({"allOf": [a], "unevaluatedProperties": b}),
                ];
                forms[form].clone()
            })
        })
    }

    proptest! {
        #[test]
        fn accepts_only_what_a_whole_check_accepts(
            source in generate_schemas(),
            name_sets in prop::collection::vec(subsequence(&NAMES, 1..4), 3),
            values in prop::collection::vec(select(&VALUES), 30),
        ) {
            let schema = compile(&source);
            for names in name_sets {
                let mut entries: Vec<_> = names.iter().map(|name| parse_entry(&format!("{name}=1"))).collect();
                let mut valid: Option<(ValidKeys, Vec<KeyValue>)> = None;
                for (at, value) in (0..names.len()).cycle().zip(&values) {
                    entries[at] = parse_entry(&format!("{}{value}", names[at]));
                    let accepted = valid.as_ref().and_then(|(valid, old)| {
                        schema.accept_changed_values(&SCOPE, &list_changed(old, &entries), valid, &|_| true)
                    });
                    let violations = schema.check(&SCOPE.0, &entries, &mut |_| true);
                    prop_assert!(accepted.is_none() || violations.is_empty(), "{entries:?} after {valid:?}: {violations:?}");
                    valid = accepted.or_else(|| find_valid_keys(&schema, &entries)).map(|keys| (keys, entries.clone())).or(valid);
                }
            }
        }
    }

    #[test]
    fn changed_value_is_judged_alone_unless_a_folder_or_a_union_is_involved() {
        let (schema, rest) = (compile(PYDANTIC), "hosts=[];level=info");
        let old = format!("cache/kind=disk;cache/size=1;db/host=a;db/pool=5;{rest}");
        for (from, to, expected) in [
            ("pool=5", "pool=5", true),
            ("pool=5", "pool=6", true),
            ("level=info", "level=debug", true),
            ("pool=5", "pool=0", false),
            ("pool=5", "pool:application/json=\"5\"", false),
            ("size=1", "size=2", false),
        ] {
            assert_eq!(is_accepted(&schema, &old, &old.replace(from, to)), expected, "{to}");
        }
        assert!(!is_accepted(&compile("{}"), "a=;a/b=1", "a=x;a/b=1"), "a folder's key must stay empty");
    }

    #[test]
    fn small_changes_cannot_add_up_to_more_than_a_whole_check_allows() {
        let schema = compile(json!({"additionalProperties": {"items": {"allOf": vec![json!({}); 1000]}}}));
        let mut entries: Vec<_> = (10..21).map(|name| parse_entry(&format!("{name}=[]"))).collect();
        let (mut valid, mut accepted) = (find_valid_keys(&schema, &entries), 0);
        for at in 0..entries.len() {
            // Each value takes a tenth of the steps.
            entries[at].value = format!("[{}]", ["1"; 100].join(",")).into();
            valid = valid.and_then(|valid| schema.accept_changed_values(&SCOPE, &entries[at..=at], &valid, &|_| true));
            accepted += usize::from(valid.is_some());
        }
        assert!((1..10).contains(&accepted), "{accepted}");
        assert!(!schema.check(&SCOPE.0, &entries, &mut |_| true).is_empty());
    }

    #[test]
    fn small_changes_cannot_outgrow_the_memory_of_a_whole_check() {
        let (schema, can_use) = (compile("{}"), |bytes| bytes < 4 << 20);
        let check = |entries: &[KeyValue]| schema.check_within(&SCOPE.0, entries, &|| None, &mut |_| true, &can_use);
        let mut entries: Vec<_> = (10..50).map(|name| parse_entry(&format!("{name}=[]"))).collect();
        let mut valid = check(&entries).unwrap().valid_keys;
        for at in 0..entries.len() {
            entries[at].value = format!("[{}]", [r#"{"":0}"#; 300].join(",")).into();
            let accepted =
                valid.and_then(|valid| schema.accept_changed_values(&SCOPE, &entries[at..=at], &valid, &can_use));
            assert!(accepted.is_none() || check(&entries).is_some(), "after {at} changes");
            valid = accepted.or_else(|| check(&entries)?.valid_keys);
        }
        assert!(check(&entries).is_none(), "the keys have outgrown it");
    }
}
