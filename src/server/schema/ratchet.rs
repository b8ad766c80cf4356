//! Tells the violations that a write adds from those that were there before it.
//!
//! The rule is that of Kubernetes' validation ratcheting: a violation may stay if the part that fails was wrong before, and
//! the write has not changed that part. A list is one part, because its items cannot be matched with earlier ones.
//!
//! Invariants: a write never makes valid keys invalid. A violation that may hide others is never excused. This module must
//! not know where the earlier keys come from.

use super::document::{Document, Reading};
use super::findings::{Finding, Part, Path};
use super::{MemoryGate, Schema};
use bytes::Bytes;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use tenure_model::KeyValue;
use tenure_model::key::rules::Scope;

/// The keys of a scope before a write.
#[derive(Debug)]
pub struct PreviousKeys {
    pub entries: Vec<KeyValue>,
    /// The keys that the caller writes and may not read. They count as changed, or it could test a guess of their values.
    pub unreadable_writes: Vec<Bytes>,
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Returns the place of the part that fails, and its value unless it is missing.
fn find_part<'f, 'j>(json: &'j Value, finding: &'f Finding) -> (&'f [String], Option<&'j Value>) {
    let levels_up = if let Part::Value { levels_up } = finding.part { levels_up } else { 0 };
    let path = &finding.path[..finding.path.len().saturating_sub(levels_up)];
    let mut value = Some(json);
    for (depth, name) in path.iter().enumerate() {
        if value.is_some_and(Value::is_array) {
            return (&path[..depth], value);
        }
        value = value.and_then(|map| map.get(name));
    }
    (path, value)
}

/// Returns a fingerprint for each finding: its place, its flaw and the part that fails. With these, only one document
/// has to be in memory at a time.
pub(super) fn list_fingerprints(document: &Document<'_>, reading: &Reading) -> Vec<Option<Fingerprint>> {
    // Many findings can share one large part.
    let mut value_hashes = BTreeMap::new();
    let fingerprints = reading.findings.iter().map(|finding| {
        let (place, value) = find_part(&reading.json, finding);
        let content = match (finding.part, value) {
            (Part::Unknown, _) => return None,
            (Part::Stored, _) => {
                let stored = document.iter_entries_at(place).map(|kv| (&kv.key, &kv.value, &kv.content_type));
                hash(stored.collect::<Vec<_>>())
            }
            (Part::Names, Some(Value::Object(members))) => hash(members.keys().collect::<BTreeSet<_>>()),
            _ => *value_hashes.entry(place).or_insert_with(|| hash(value)),
        };
        Some(Fingerprint { hash: hash((&finding.path, &finding.flaw, content)), part_depth: place.len() })
    });
    fingerprints.collect()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint {
    hash: u64,
    /// How many names of the finding's path lead to the part.
    part_depth: usize,
}

impl Schema {
    /// Returns the fingerprints of the violations that may stay. There are none if the earlier keys cannot be checked.
    pub(super) fn list_excused(
        &self,
        scope: &Scope,
        previous: &PreviousKeys,
        can_use: MemoryGate<'_>,
    ) -> BTreeSet<Fingerprint> {
        // The first keys under a schema must be valid as a whole, although an empty document may lack the same ones.
        if previous.entries.is_empty() || super::is_too_large(&previous.entries) {
            return BTreeSet::new();
        }
        let Some((document, reading, _)) = self.examine(scope, &previous.entries, can_use) else {
            return BTreeSet::new();
        };
        let to_path = |key: &Bytes| -> Path {
            let rest = String::from_utf8_lossy(scope.strip_from(key).unwrap_or_default());
            self.list_names(&rest).map(str::to_owned).collect()
        };
        let unreadable: BTreeSet<Path> = previous.unreadable_writes.iter().map(to_path).collect();
        let is_unreadable = |place: &[String]| {
            (0..place.len()).any(|depth| unreadable.contains(&place[..depth]))
                || unreadable.range(place.to_vec()..).next().is_some_and(|key| key.starts_with(place))
        };
        let found = reading.findings.iter().zip(list_fingerprints(&document, &reading));
        found
            .filter_map(|(finding, fingerprint)| {
                fingerprint.filter(|it| finding.part == Part::Names || !is_unreadable(&finding.path[..it.part_depth]))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{PYDANTIC, compile, parse_entry};
    use serde_json::json;

    /// `keys` are separated by `;`. A later one replaces an earlier one, and `-name` deletes one.
    fn parse_entries(keys: &str) -> Vec<KeyValue> {
        let mut entries = BTreeMap::new();
        for line in keys.split(';').filter(|line| !line.is_empty()) {
            match line.strip_prefix('-') {
                Some(name) => entries.remove(format!("p/{name}").as_bytes()),
                None => entries.insert(parse_entry(line).key, parse_entry(line)),
            };
        }
        entries.into_values().collect()
    }

    /// Returns the places of the violations that the write adds.
    fn find_added(schema: &Schema, before: &str, write: &str, unreadable: &[&'static str]) -> String {
        let unreadable_writes = || unreadable.iter().copied().map(Bytes::from).collect();
        let read_previous =
            || Some(PreviousKeys { entries: parse_entries(before), unreadable_writes: unreadable_writes() });
        let entries = parse_entries(&format!("{before};{write}"));
        let verdict = schema.check_within(&"p/".into(), &entries, &read_previous, &mut |_| true, &|_| true).unwrap();
        let is_valid = schema.check(&"p/".into(), &entries, &mut |_| true).is_empty();
        assert!(is_valid || verdict.valid_keys.is_none(), "excused keys must not count as valid later");
        assert_eq!(verdict.violations.omitted, 0);
        let places = verdict.violations.listed.iter().map(|found| format!("{}{}", found.key, found.path));
        places.collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn assert_added(source: impl ToString, before: &str, table: &[(&str, &str)]) {
        let schema = compile(source);
        assert!(!schema.check(&"p/".into(), &parse_entries(before), &mut |_| true).is_empty(), "it was valid");
        for (write, expected) in table {
            assert_eq!(find_added(&schema, before, write, &[]), *expected, "{write}");
        }
    }

    fn integers() -> Value {
        json!({"additionalProperties": {"type": "integer"}})
    }

    #[test]
    fn write_may_leave_a_violation_but_not_add_or_change_one() {
        let schema = json!({"required": ["a", "size"], "additionalProperties": {"type": "integer"}});
        let table = [
            ("a=2", ""),
            ("c=1", ""),
            ("b=x", ""),
            ("b=1", ""),
            ("-b", ""),
            ("size=1", ""),
            ("b=y", "p/b"),
            ("c=x", "p/c"),
            ("-b;c=x", "p/c"),
            ("size=x", "p/size"),
            ("-a", "p/a"),
        ];
        assert_added(schema, "a=1;b=x", &table);
    }

    #[test]
    fn first_keys_must_be_valid_as_a_whole() {
        assert_added(json!({"required": ["a"]}), "", &[("b=1", "p/a"), ("a=1", "")]);
        assert_added(json!({"additionalProperties": {"required": ["a"]}}), "x/b=1", &[("y/b=1", "p/y/a")]);
    }

    #[test]
    fn file_has_many_parts_and_a_list_is_one() {
        let file = json!({"properties": {"n": {"type": "integer"}, "l": {"items": {"type": "integer"}}}});
        let table = [
            ("f.yaml={n: x, l: [1, y], other: 1}", ""),
            ("f.yaml={n: x, l: [1]}", ""),
            ("f.yaml={n: z, l: [1, y]}", "p/f.yaml/n"),
            ("f.yaml={n: x, l: [0, 1, y]}", "p/f.yaml/l/2"),
            ("f.yaml={n: x, l: [2, y]}", "p/f.yaml/l/1"),
        ];
        assert_added(json!({"additionalProperties": file}), "f.yaml={n: x, l: [1, y]}", &table);
    }

    #[test]
    fn value_that_cannot_be_checked_does_not_switch_off_the_check_of_others() {
        let schema = json!({"properties": {"n": {"type": "integer"}, "s": {"pattern": "(?!a)b"}},
            "additionalProperties": {"$ref": "#/$defs/list"}, "$defs": {"list": {"items": {"$ref": "#/$defs/list"}}}});
        let nested = |depth| format!("f:application/json={}{}", "[".repeat(depth), "]".repeat(depth));
        for (stuck, place) in [
            ("f:application/json=[".to_owned(), "p/f"),
            (nested(500), "p/f"),
            (nested(100), "p/f"),
            (format!("s={}", "b".repeat(2_000)), "p/s"),
            ("f/x=1;f=x".to_owned(), "p/f"),
            ("f/x=1;f//x=1".to_owned(), "p/f/x"),
        ] {
            let changed = format!("{stuck} ");
            assert_added(&schema, &format!("n=1;{stuck}"), &[("n=2", ""), ("n=x", "p/n"), (&changed, place)]);
        }
    }

    #[test]
    fn value_that_cannot_be_checked_is_not_excused_if_other_rules_depend_on_it() {
        let schema = json!({"if": {"properties": {"s": {"type": "string", "pattern": "(?!a)b"}}},
            "then": {"properties": {"n": {"maximum": 5}}}});
        assert_added(schema, &format!("n=1;s={}", "b".repeat(2_000)), &[("n=9", "p/s")]);
    }

    #[test]
    fn union_is_one_part_unless_its_branch_is_certain() {
        let rest = "db/host=a;db/pool=5;level=info;hosts=[]";
        let table = [("cache/other=2", ""), ("cache/size=big", "p/cache/size")];
        assert_added(PYDANTIC, &format!("{rest};cache/kind=disk"), &table);
        let table = [("level=debug", ""), ("cache/size=big", "p/cache/kind")];
        assert_added(PYDANTIC, &format!("{rest};cache/kind=tape;cache/size=1"), &table);
        let model = json!({"properties": {"level": {"enum": ["info"]}, "n": {"type": "integer"}}});
        let optional = json!({"properties": {"m": {"anyOf": [model, {"type": "null"}]}}});
        assert_added(optional, "m/level=loud;m/n=1", &[("m/n=2", ""), ("m/n=x", "p/m/n")]);
    }

    #[test]
    fn write_cannot_make_an_unchanged_value_invalid() {
        let schema = json!({"required": ["z"], "dependentSchemas": {"on": {"properties": {"a": {"const": 2}}}}});
        assert_added(schema, "a=1", &[("b=1", ""), ("on=1", "p/a")]);
    }

    #[test]
    fn number_of_settings_does_not_depend_on_their_values() {
        assert_added(json!({"maxProperties": 1}), "a=1;b=1", &[("a=2", ""), ("c=1", "p/"), ("-b", "")]);
    }

    #[test]
    fn added_violation_is_found_behind_more_old_ones_than_are_listed() {
        let before: Vec<_> = (0..300).map(|at| format!("a{at}=x")).collect();
        assert_added(integers(), &before.join(";"), &[("z=1", ""), ("z=x", "p/z")]);
    }

    #[test]
    fn check_that_has_stopped_excuses_nothing() {
        let branch = json!({"items": {"$ref": "#/$defs/a"}, "type": "array"});
        let schema = json!({"properties": {"a": {"$ref": "#/$defs/a"}}, "$defs": {"a": {"anyOf": [branch, branch]}}});
        let before = format!("a={}1{}", "[".repeat(40), "]".repeat(40));
        assert!(find_added(&compile(schema), &before, "b=1", &[]).starts_with("p/a"));
    }

    #[test]
    fn caller_cannot_test_a_guess_of_a_value_that_it_may_not_read() {
        let schema = compile(integers());
        assert_eq!(find_added(&schema, "a=x", "a=x", &["p/a"]), "p/a");
        assert_eq!(find_added(&schema, "a=x", "b=1", &["p/b"]), "");
    }

    #[test]
    fn valid_result_does_not_read_the_earlier_keys() {
        let read_previous = || panic!("they were read");
        let verdict = compile(integers()).check_within(
            &"p/".into(),
            &parse_entries("a=1"),
            &read_previous,
            &mut |_| true,
            &|_| true,
        );
        assert!(verdict.unwrap().violations.is_empty());
    }
}
