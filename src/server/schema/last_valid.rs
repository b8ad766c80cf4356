//! Accepts a write that only changes values without validating the other keys again.
//!
//! If keys were valid and their names are the same, all rules about names still hold. A changed value can then be judged
//! on its own, unless a rule of a folder above it looks at several values together.
//!
//! Invariants: it accepts only what a whole check accepts, and leaves everything else to that check. It compares keys by
//! their content, so a restore or an expiry cannot make it wrong. This module must not know where keys come from.

use super::document::{Document, estimate_document_bytes, is_folder_value};
use super::{COPIED_BYTES_AT_FIRST, MEMORY_PER_COPIED_BYTE, MemoryGate, Schema, cost, findings};
use std::collections::BTreeSet;
use tenure_model::KeyValue;
use tenure_model::key::rules::Scope;
use tenure_model::limits::CHECK_STEPS_MAX;

/// A whole check has limits for all keys together: on its steps, on what YAML's aliases copy, and on its memory. One sum stands
/// for all three. It adds the steps, the copied bytes, and the bytes by which the document may have grown since that check.
pub(super) const COST_MAX: usize = CHECK_STEPS_MAX;
const _: () = assert!(COST_MAX <= super::COPIED_BYTES_MAX);

/// A copy of keys that have passed a check. It may be used only with the same schema and scope.
#[derive(Debug)]
pub struct ValidKeys {
    /// The three parts of each entry, one after the other. The entries' own buffers may hold whole blocks of history.
    bytes: Vec<u8>,
    lengths: Vec<[usize; 3]>,
    /// Below `COST_MAX`.
    cost: usize,
}

/// Returns all that a check reads of an entry.
fn list_parts(entry: &KeyValue) -> [&[u8]; 3] {
    [&entry.key, &entry.value, entry.content_type.as_deref().unwrap_or_default().as_bytes()]
}

impl ValidKeys {
    /// Returns `None` if a whole check may be past its limits, or if a value is unknown.
    pub(super) fn copy_from(entries: &[KeyValue], cost: usize) -> Option<Self> {
        if cost >= COST_MAX || entries.iter().any(KeyValue::is_masked) {
            return None;
        }
        let lengths: Vec<_> = entries.iter().map(|entry| list_parts(entry).map(<[u8]>::len)).collect();
        let mut bytes = Vec::with_capacity(lengths.iter().flatten().sum());
        entries.iter().flat_map(list_parts).for_each(|part| bytes.extend_from_slice(part));
        Some(Self { bytes, lengths, cost })
    }

    pub fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.lengths[..])
    }

    /// Returns the entries with another value or content type, or `None` if the keys or their folders may differ.
    fn find_changed(&self, entries: &[KeyValue]) -> Option<Vec<KeyValue>> {
        if entries.len() != self.lengths.len() {
            return None;
        }
        let (mut changed, mut rest) = (Vec::new(), &self.bytes[..]);
        for (entry, lengths) in entries.iter().zip(&self.lengths) {
            let old @ [old_key, old_value, _] = lengths.map(|length| rest.split_off(..length).unwrap_or_default());
            if old != list_parts(entry) {
                if old_key != entry.key || is_folder_value(old_value) {
                    return None;
                }
                changed.push(entry.clone());
            }
        }
        Some(changed)
    }
}

impl Schema {
    /// Returns a copy of `entries` if they are valid and differ from `valid` only in values. `None` is no verdict.
    pub(super) fn accept_changed_values(
        &self,
        scope: &Scope,
        entries: &[KeyValue],
        valid: &ValidKeys,
        can_use: MemoryGate<'_>,
    ) -> Option<ValidKeys> {
        let changed = valid.find_changed(entries)?;
        let document_bytes = estimate_document_bytes(&changed);
        // The keys are in memory twice, as `entries` and as the new copy. Each is at most the old copy plus the changes.
        let used_bytes = 2 * (valid.memory_bytes() + document_bytes) + COPIED_BYTES_AT_FIRST * MEMORY_PER_COPIED_BYTE;
        if valid.cost + document_bytes >= COST_MAX || !can_use(used_bytes) {
            return None;
        }
        if changed.is_empty() {
            return ValidKeys::copy_from(entries, valid.cost);
        }

        let document = Document::new(&self.graph, scope, &changed);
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
        is_valid.then(|| ValidKeys::copy_from(entries, cost))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Earlier;
    use crate::tests::{PYDANTIC, compile, parse_entry};
    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};
    use serde_json::{Value, json};

    const SCOPE: Scope = Scope(bytes::Bytes::from_static(b"p/"));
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
        schema.check_within(&SCOPE.0, entries, Earlier::NOTHING, &mut |_| true, &|_| true)?.valid_keys
    }

    fn is_accepted(schema: &Schema, old: &str, new: &str) -> bool {
        let valid = find_valid_keys(schema, &parse_entries(old)).unwrap();
        schema.accept_changed_values(&SCOPE, &parse_entries(new), &valid, &|_| true).is_some()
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
                let mut valid = None;
                for (at, value) in (0..names.len()).cycle().zip(&values) {
                    entries[at] = parse_entry(&format!("{}{value}", names[at]));
                    let accepted = valid.as_ref().and_then(|valid| schema.accept_changed_values(&SCOPE, &entries, valid, &|_| true));
                    let violations = schema.check(&SCOPE.0, &entries, &mut |_| true);
                    prop_assert!(accepted.is_none() || violations.is_empty(), "{entries:?} after {valid:?}: {violations:?}");
                    valid = accepted.or_else(|| find_valid_keys(&schema, &entries)).or(valid);
                }
            }
        }
    }

    #[test]
    fn changed_value_is_judged_alone_unless_names_or_a_union_are_involved() {
        let (schema, rest) = (compile(PYDANTIC), "hosts=[];level=info");
        let old = format!("cache/kind=disk;cache/size=1;db/host=a;db/pool=5;{rest}");
        for (from, to, expected) in [
            ("pool=5", "pool=5", true),
            ("pool=5", "pool=6", true),
            ("level=info", "level=debug", true),
            ("pool=5", "pool=0", false),
            ("pool=5", "pool:application/json=\"5\"", false),
            ("db/pool=5", "db/pools=5", false),
            ("db/pool=5;", "", false),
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
            valid = valid.and_then(|valid| schema.accept_changed_values(&SCOPE, &entries, &valid, &|_| true));
            accepted += usize::from(valid.is_some());
        }
        assert!((1..10).contains(&accepted), "{accepted}");
        assert!(!schema.check(&SCOPE.0, &entries, &mut |_| true).is_empty());
    }

    #[test]
    fn small_changes_cannot_outgrow_the_memory_of_a_whole_check() {
        let (schema, can_use) = (compile("{}"), |bytes| bytes < 4 << 20);
        let check = |entries: &[KeyValue], last_valid: Option<&ValidKeys>| {
            schema.check_within(&SCOPE.0, entries, Earlier { last_valid, ..Earlier::NOTHING }, &mut |_| true, &can_use)
        };
        let mut entries: Vec<_> = (10..50).map(|name| parse_entry(&format!("{name}=[]"))).collect();
        let mut valid = check(&entries, None).unwrap().valid_keys;
        for at in 0..entries.len() {
            entries[at].value = format!("[{}]", [r#"{"":0}"#; 300].join(",")).into();
            let verdict = check(&entries, valid.as_ref());
            assert_eq!(verdict.is_some(), check(&entries, None).is_some(), "after {at} changes");
            valid = verdict.and_then(|verdict| verdict.valid_keys).or(valid);
        }
        assert!(check(&entries, None).is_none(), "the keys have outgrown it");
    }
}
