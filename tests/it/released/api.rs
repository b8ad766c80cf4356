//! Everything in the last release's `openapi.yaml` must still be in the current one: operations, parameters, statuses,
//! fields and values. Schemas are compared by name, because generated clients use those names as type names.
//!
//! `tests/system/smoke.sh` runs the released document's own curl lines, to check that old requests still behave the
//! same.

use crate::released::assert_differences_are_accepted;
use crate::released::data::Release;
use serde_json::{Value, json};

/// Fields that may differ: prose, and `pattern`, since a changed pattern may simply accept more.
const IGNORED_FIELDS: &[&str] = &["info", "description", "summary", "x-curl", "example", "examples", "pattern"];

/// Whether `old` forbids a property, or fixes a boolean. Adding to either changes its meaning.
fn is_constant(old: &Value, at: &str) -> bool {
    (at.ends_with("/not") && *old == json!({})) || (at.ends_with("/enum") && old[0].is_boolean())
}

/// Returns what `old` has and `new` lacks. Additions are allowed, and so is raising or lifting a limit.
fn find_breaking_changes(old: &Value, new: &Value, at: &str) -> Vec<String> {
    match (old, new) {
        _ if old != new && is_constant(old, at) => vec![format!("{at} was {old} and is {new}")],
        (Value::Object(old), Value::Object(new)) => {
            // A schema property may have any name, even one in `IGNORED_FIELDS`.
            let compared = |name: &&String| at.ends_with("/properties") || !IGNORED_FIELDS.contains(&name.as_str());
            let below = |name: &String| {
                find_breaking_changes(&old[name], new.get(name).unwrap_or(&Value::Null), &format!("{at}/{name}"))
            };
            old.keys().filter(compared).flat_map(below).collect()
        }
        (Value::Array(old), Value::Array(new)) => {
            let is_gone = |item: &&Value| !new.iter().any(|other| find_breaking_changes(item, other, at).is_empty());
            old.iter().filter(is_gone).map(|item| format!("{at} has no {item}")).collect()
        }
        (Value::Number(old), Value::Number(new)) if at.contains("/max") && new.as_f64() >= old.as_f64() => Vec::new(),
        (Value::Number(_), Value::Null) if at.ends_with("/maxLength") || at.ends_with("/maxItems") => Vec::new(),
        _ if old == new => Vec::new(),
        _ => vec![format!("{at} was {old} and is {new}")],
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn openapi_spec_is_backward_compatible_with_the_last_release() {
    let read = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
    let released = read(&Release::find_last().read_file("openapi.yaml"));
    let current = read(include_str!("../../../openapi.yaml"));
    assert_differences_are_accepted("api", &find_breaking_changes(&released, &current, ""));
}

#[test]
fn spec_comparison_reports_removals_but_not_additions() {
    let old = json!({"get": {"summary": "a", "parameters": [{"name": "a"}, {"name": "b"}], "maxLength": 5}});
    let count = |new: Value| find_breaking_changes(&old, &json!({ "get": new }), "").len();
    let more = json!([{"name": "b"}, {"name": "c"}, {"name": "a", "example": 1}]);
    assert_eq!(count(json!({"summary": "b", "parameters": more, "maxLength": 6, "new": 1})), 0);
    assert_eq!(count(json!({"parameters": [{"name": "a"}], "maxLength": 4})), 2);
    assert_eq!(find_breaking_changes(&old, &json!({}), "").len(), 1);
}

#[test]
fn spec_comparison_reports_additions_to_a_constant() {
    let count = |old: Value, new: Value| find_breaking_changes(&old, &new, "").len();
    assert_eq!(count(json!({"not": {}}), json!({"not": {"type": "string"}})), 1);
    assert_eq!(count(json!({"enum": [true]}), json!({"enum": [true, false]})), 1);
    assert_eq!(count(json!({"enum": ["a"]}), json!({"enum": ["a", "b"]})), 0);
}
