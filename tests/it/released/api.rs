//! Everything in a released `openapi.yaml` must still be in the current one: operations, parameters, statuses, fields
//! and values. Schemas are compared by name, because generated clients use those names as type names.
//!
//! The exceptions are the rewrites in `apply_accepted_rewrites`. They are applied to the released document before it is
//! compared, so any other change in the same places is still reported.
//!
//! `tests/system/smoke.sh` runs the released document's own curl lines, to check that old requests still behave the
//! same.

use crate::released::data::Release;
use serde_json::{Map, Value, json};

/// Fields that may differ: prose, and `pattern`, since a changed pattern may simply accept more.
const IGNORED_FIELDS: &[&str] = &["info", "description", "summary", "x-curl", "example", "examples", "pattern"];

/// Components that had the name of a schema, which oapi-codegen rejects: the section, the old name and the new name.
const RENAMED_COMPONENTS: &[(&str, &str, &str)] = &[
    ("responses", "DryRun", "DryRunOnly"),
    ("parameters", "DryRun", "DryRunParameter"),
    ("parameters", "Lease", "LeaseParameter"),
    ("parameters", "LeaseId", "LeaseIdParameter"),
    ("parameters", "Namespace", "NamespaceParameter"),
    ("parameters", "Revision", "RevisionParameter"),
];

type Object = Map<String, Value>;

/// Rewrites a released document the way the current one was rewritten. A document that already has a rewrite keeps it.
fn apply_accepted_rewrites(document: &mut Value) {
    rename_components(document);
    visit_objects(document, &replace_false_properties);
    visit_objects(document, &replace_boolean_const);
    visit_objects(document, &move_problem_refinements);
    visit_objects(document, &wrap_property_choice);
    remove_empty_put_schema(document);
    remove_head_not_found_body(document);
    widen_claim_id(document);
}

fn visit_objects(value: &mut Value, rewrite: &dyn Fn(&mut Object)) {
    match value {
        Value::Object(object) => {
            rewrite(object);
            for member in object.values_mut() {
                visit_objects(member, rewrite);
            }
        }
        Value::Array(items) => {
            for item in items {
                visit_objects(item, rewrite);
            }
        }
        _ => {}
    }
}

/// Replaces the value at `pointer` only if it is exactly `old`.
fn replace_exact(document: &mut Value, pointer: &str, old: &Value, new: Value) {
    if let Some(value) = document.pointer_mut(pointer).filter(|value| **value == *old) {
        *value = new;
    }
}

fn rename_components(document: &mut Value) {
    for (section, old, new) in RENAMED_COMPONENTS {
        let pointer = format!("/components/{section}");
        let Some(Value::Object(components)) = document.pointer_mut(&pointer) else { continue };
        let Some(component) = components.remove(*old) else { continue };
        components.insert((*new).to_owned(), component);
        let (old_target, new_target) = (json!(format!("#{pointer}/{old}")), json!(format!("#{pointer}/{new}")));
        visit_objects(document, &|object: &mut Object| {
            if object.get("$ref") == Some(&old_target) {
                object.insert("$ref".to_owned(), new_target.clone());
            }
        });
    }
}

/// Writes a property that must be absent as `{ not: {} }` instead of `false`.
fn replace_false_properties(schema: &mut Object) {
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    for property in properties.values_mut() {
        if *property == Value::Bool(false) {
            *property = json!({"not": {}});
        }
    }
}

/// Writes a constant boolean as an `enum` of one value.
fn replace_boolean_const(schema: &mut Object) {
    let Some(constant) = schema.get("const").and_then(Value::as_bool) else { return };
    schema.remove("const");
    schema.insert("enum".to_owned(), json!([constant]));
    schema.entry("type").or_insert(json!("boolean"));
}

/// Makes an error's schema a plain reference to `Problem`. What refined it moves to `x-tenure-refinements`, so a
/// response that loses a code or a required field is still reported.
fn move_problem_refinements(content: &mut Object) {
    let problem = json!({"$ref": "#/components/schemas/Problem"});
    let Some(Value::Object(media_type)) = content.get_mut("application/problem+json") else { return };
    let Some(schema) = media_type.get("schema").cloned() else { return };
    let Some((first, refinements)) = schema["allOf"].as_array().and_then(|parts| parts.split_first()) else { return };
    if *first == problem && schema.as_object().map(Map::len) == Some(1) {
        media_type.insert("schema".to_owned(), problem);
        media_type.insert("x-tenure-refinements".to_owned(), Value::Array(refinements.to_vec()));
    }
}

/// Moves an object's `oneOf` into an `allOf`. Beside `properties`, it makes the Python client drop the object's type.
fn wrap_property_choice(schema: &mut Object) {
    if !schema.contains_key("additionalProperties") || schema.contains_key("allOf") {
        return;
    }
    if let Some(choice) = schema.remove("oneOf") {
        schema.insert("allOf".to_owned(), json!([{"oneOf": choice}]));
    }
}

/// Describes a put of any JSON with no schema instead of an empty one.
fn remove_empty_put_schema(document: &mut Value) {
    let pointer = "/paths/~1v1~1kv~1{key}/put/requestBody/content/application~1json";
    let Some(Value::Object(media_type)) = document.pointer_mut(pointer) else { return };
    if media_type.get("schema") == Some(&json!({})) {
        media_type.remove("schema");
    }
}

/// Describes the 404 of `kvHead` without a body. It never had one, and generated clients failed to parse it.
fn remove_head_not_found_body(document: &mut Value) {
    let pointer = "/paths/~1v1~1kv~1{key}/head/responses/404/$ref";
    let (old, new) = (json!("#/components/responses/KeyNotFound"), json!("#/components/responses/KeyNotFoundHead"));
    replace_exact(document, pointer, &old, new);
}

/// Lets any text name a claim in a path, not only a hexadecimal lease id.
fn widen_claim_id(document: &mut Value) {
    let old = json!({"type": "string", "pattern": "^[0-9a-fA-F]{1,16}$"});
    let new = json!({"type": "string", "minLength": 1, "maxLength": 256});
    replace_exact(document, "/components/parameters/ClaimLease/schema", &old, new);
}

/// Whether `old` is the rewritten form of `false` or of a boolean `const`. Adding to either changes its meaning.
fn is_rewritten_constant(old: &Value, at: &str) -> bool {
    (at.ends_with("/not") && *old == json!({})) || (at.ends_with("/enum") && old[0].is_boolean())
}

/// Returns what `old` has and `new` lacks. Additions are allowed, and so is raising or lifting a limit.
fn find_breaking_changes(old: &Value, new: &Value, at: &str) -> Vec<String> {
    match (old, new) {
        _ if old != new && is_rewritten_constant(old, at) => vec![format!("{at} was {old} and is {new}")],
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

fn compare_with_release(mut released: Value, current: &Value) -> Vec<String> {
    apply_accepted_rewrites(&mut released);
    find_breaking_changes(&released, current, "")
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn openapi_spec_is_backward_compatible_with_every_release() {
    let read = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
    let current = read(include_str!("../../../openapi.yaml"));
    for release in Release::list_all() {
        let gone = compare_with_release(read(&release.read_file("openapi.yaml")), &current);
        assert!(gone.is_empty(), "{release:?}\n{}", gone.join("\n"));
    }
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

/// Asserts that `old` may become `accepted` and none of `rejected`, and that a release with `accepted` is left alone.
#[track_caller]
fn assert_accepts_only(old: &Value, accepted: &Value, rejected: &[Value]) {
    assert_eq!(compare_with_release(old.clone(), accepted), Vec::<String>::new());
    assert_eq!(compare_with_release(accepted.clone(), accepted), Vec::<String>::new());
    for new in rejected {
        assert!(!compare_with_release(old.clone(), new).is_empty(), "not reported: {new}");
    }
}

#[test]
fn only_the_listed_components_may_be_renamed() {
    let document = |response: &str, parameter: &str, schema: &str| {
        json!({
            "200": {"$ref": format!("#/components/responses/{response}")},
            "components": {
                "responses": {response: {"content": {}}},
                "parameters": {parameter: {"name": "dry_run"}},
                "schemas": {schema: {"type": "object"}},
            },
        })
    };
    let accepted = document("DryRunOnly", "DryRunParameter", "DryRun");
    let mut without_content = accepted.clone();
    without_content["components"]["responses"]["DryRunOnly"] = json!({});
    let rejected = [
        document("Trial", "DryRunParameter", "DryRun"),
        document("DryRunOnly", "DryRunOnly", "DryRun"),
        document("DryRunOnly", "DryRunParameter", "DryRunOnly"),
        without_content,
    ];
    assert_accepts_only(&document("DryRun", "DryRun", "DryRun"), &accepted, &rejected);
}

#[test]
fn a_forbidden_property_must_stay_forbidden() {
    let never = json!({"not": {}});
    let object = |a: &Value, others: &Value| json!({"properties": {"a": a}, "additionalProperties": others});
    let no = json!(false);
    let rejected = [object(&json!({}), &no), object(&json!({"not": {"type": "string"}}), &no), object(&never, &never)];
    assert_accepts_only(&object(&no, &no), &object(&never, &no), &rejected);
}

#[test]
fn a_boolean_constant_must_keep_its_value() {
    let boolean = |values: &[bool]| json!({"type": "boolean", "enum": values});
    let rejected = [boolean(&[false]), boolean(&[true, false]), json!({"type": "boolean"})];
    assert_accepts_only(&json!({"const": true}), &boolean(&[true]), &rejected);
    assert_accepts_only(&json!({"const": "put"}), &json!({"const": "put"}), &[json!({"enum": ["put"]})]);
}

#[test]
fn an_error_must_keep_its_refinements() {
    let reference = |name: &str| json!({"$ref": format!("#/components/schemas/{name}")});
    let refinement = json!({"properties": {"code": {"enum": ["a", "b"]}}, "required": ["key"]});
    let old = |name: &str| json!({"application/problem+json": {"schema": {"allOf": [reference(name), refinement]}}});
    let new = |name: &str, refinement: &Value| {
        let media_type = json!({"schema": reference(name), "x-tenure-refinements": [refinement]});
        json!({"application/problem+json": media_type})
    };
    let rejected = [
        new("Other", &refinement),
        new("Problem", &json!({"properties": {"code": {"enum": ["a"]}}, "required": ["key"]})),
        new("Problem", &json!({"properties": {"code": {"enum": ["a", "b"]}}})),
        json!({"application/problem+json": {"schema": reference("Problem")}}),
    ];
    assert_accepts_only(&old("Problem"), &new("Problem", &refinement), &rejected);
    assert_accepts_only(&old("Other"), &old("Other"), &[new("Other", &refinement)]);
}

#[test]
fn a_choice_of_properties_must_keep_its_alternatives() {
    let both = json!([{"required": ["a"]}, {"required": ["b"]}]);
    let wrapped = |part: &Value| json!({"additionalProperties": false, "allOf": [part]});
    let rejected = [wrapped(&json!({"anyOf": both})), wrapped(&json!({"oneOf": [{"required": ["a"]}]}))];
    let old = json!({"additionalProperties": false, "oneOf": both});
    assert_accepts_only(&old, &wrapped(&json!({"oneOf": both})), &rejected);
    let union = json!({"oneOf": both});
    assert_accepts_only(&union, &union, &[json!({"allOf": [union]})]);
}

#[test]
fn only_a_put_may_lose_its_empty_schema() {
    let document = |put: &Value, patch: &Value| {
        let operation = |content: &Value| json!({"requestBody": {"content": content}});
        json!({"paths": {"/v1/kv/{key}": {"put": operation(put), "patch": operation(patch)}}})
    };
    let (empty, none) = (json!({"application/json": {"schema": {}}}), json!({"application/json": {}}));
    let rejected = [document(&json!({}), &empty), document(&none, &none)];
    assert_accepts_only(&document(&empty, &empty), &document(&none, &empty), &rejected);
}

#[test]
fn only_head_may_lose_the_body_of_its_404() {
    let document = |head: &str, get: &str| {
        let operation = |name: &str| json!({"responses": {"404": {"$ref": format!("#/components/responses/{name}")}}});
        json!({"paths": {"/v1/kv/{key}": {"head": operation(head), "get": operation(get)}}})
    };
    let (old, new) = ("KeyNotFound", "KeyNotFoundHead");
    assert_accepts_only(&document(old, old), &document(new, old), &[document(new, new), document("Other", old)]);
}

#[test]
fn a_claim_id_must_accept_any_text() {
    let document = |schema: &Value| json!({"components": {"parameters": {"ClaimLease": {"schema": schema}}}});
    let text = |min: u32, max: u32| document(&json!({"type": "string", "minLength": min, "maxLength": max}));
    let old = document(&json!({"type": "string", "pattern": "^[0-9a-fA-F]{1,16}$"}));
    assert_accepts_only(&old, &text(1, 256), &[text(2, 256), text(1, 8), document(&json!({"type": "integer"}))]);
}
