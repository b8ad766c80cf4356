//! Tests how keys are read, how violations are worded, and the limits. The files in `generated` are the unchanged output of
//! pydantic 2.14, zod 4.6 and schemars 1.

use super::*;
use serde_json::json;

pub(super) const PYDANTIC: &str = include_str!("generated/pydantic.json");
const ZOD: &str = include_str!("generated/zod.json");
const SCHEMARS: &str = include_str!("generated/schemars.json");

/// Reads `name=value` or `name:content-type=value` as a key below `p/`.
pub(super) fn parse_entry(line: &str) -> KeyValue {
    let (name, value) = line.split_once('=').unwrap();
    let (name, content_type) = name.split_once(':').map_or((name, None), |(name, kind)| (name, Some(kind.to_owned())));
    let (key, value) = (format!("p/{name}").into(), value.to_owned().into());
    KeyValue { key, value, value_size: 0, content_type, create_revision: 1, mod_revision: 1, version: 1, lease: 0 }
}

pub(super) fn compile(source: impl ToString) -> Schema {
    Schema::compile(source.to_string().as_bytes()).unwrap()
}

/// `keys` are separated by `;`, and a later one replaces an earlier one.
fn check(schema: &Schema, keys: &str, can_show: bool) -> String {
    let entries: std::collections::BTreeMap<_, _> =
        keys.split(';').map(parse_entry).map(|entry| (entry.key.clone(), entry)).collect();
    let found = schema.check(&"p/".into(), &entries.into_values().collect::<Vec<_>>(), &mut |_| can_show);
    found.listed.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ").replace(" (schema of p/)", "")
}

#[track_caller]
fn assert_table(source: impl ToString, base: &str, table: &[(&str, &str)]) {
    let schema = compile(source);
    let found: Vec<_> = table.iter().map(|(keys, _)| check(&schema, &format!("{base}{keys}"), true)).collect();
    let wrong: Vec<_> = table.iter().zip(found).filter(|((_, expected), found)| expected != found).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn generated_schemas_work_unchanged() {
    for source in [PYDANTIC, ZOD, SCHEMARS] {
        let table = [
            ("version=1.10", ""),
            ("db/host=123", ""),
            ("db/pool=20\n", ""),
            ("db/pool=twenty", r#"p/db/pool must be an integer, but is "twenty""#),
            ("db/pool=20.0", r#"p/db/pool must be an integer, but is "20.0""#),
            ("db/pool=0", "p/db/pool must be at least 1, but is 0"),
            ("db/pol=20", "p/db/pol is not a known setting. Did you mean p/db/pool?"),
            ("level=loud", r#"p/level must be "debug" or "info", but is "loud""#),
            ("hosts=[1]", "p/hosts at /0 must be a string, but is 1"),
            ("hosts=[", "p/hosts is not valid JSON at line 1"),
        ];
        assert_table(source, r#"db/host=db1;db/pool=5;level=info;hosts=["a"];"#, &table);
    }
    let table = [
        ("admin=ann@example.com;every=P1DT0.5S;at=09:30;ip=::1;icon=🙂", ""),
        ("every=P1D2", r#"p/every must be a valid duration, but is "P1D2""#),
        ("admin=ann", r#"p/admin must be a valid email, but is "ann""#),
    ];
    assert_table(ZOD, "db/host=db1.example.com;db/pool=5;level=info;hosts=[];", &table);
}

#[test]
fn union_reports_the_branch_that_its_tag_names() {
    let table = [
        ("cache/kind=disk;cache/size=10", ""),
        ("cache/kind=redis;cache/size=10;cache/url=redis://a", ""),
        ("cache=null", ""),
        ("cache/kind=redis;cache/size=10", "p/cache/url is required"),
        ("cache/kind=disk;cache/size=big", r#"p/cache/size must be an integer, but is "big""#),
        ("cache/kind=tape;cache/size=10", r#"p/cache/kind must be "disk" or "redis", but is "tape""#),
        ("cache=on", r#"p/cache must be an object or null, but is "on""#),
    ];
    for source in [PYDANTIC, SCHEMARS] {
        assert_table(source, "db/host=db1;db/pool=5;level=info;hosts=[];", &table);
    }
}

#[test]
fn stored_formats_are_parsed_and_no_value_hides_behind_another() {
    let part = json!({"type": "object", "properties": {"n": {"type": "integer"}, "s": {"type": "string"}}});
    let schema = json!({"$schema": "http://json-schema.org/draft-07/schema#", "$id": "https://example.com/s",
        "definitions": {"part": part}, "additionalProperties": {"$ref": "https://example.com/s#/definitions/part"},
        "dependencies": {"cert": ["key"]}});
    let table = [
        ("a:application/yaml=n: 1\ns: no;b:application/toml=s = 2026-01-01;c.yml=n: 1;d={}", ""),
        ("a:text/x-yaml=x: &x {n: 1}\n<<: *x", ""),
        (r#"a:application/json={"n":"1"}"#, r#"p/a at /n must be an integer, but is "1""#),
        (r#"a:application/json={"pool":"#, "p/a is not valid JSON at line 1"),
        ("a.toml=n = 1\ncanary", "p/a.toml is not valid TOML at line 2"),
        ("a.yaml=n: 1\nn: 2", "p/a.yaml is not valid YAML at line 2"),
        ("cert/n=1", "p/key is required"),
        ("a/=;a/n=1;b={};b/n=1", ""),
        ("a=x;a/n=1", "p/a cannot have both a value and keys below it"),
        ("a//n=x;a/n=1", "p/a/n is set by two keys that differ only in their slashes"),
    ];
    assert_table(schema, "", &table);
}

#[test]
fn hidden_value_gives_away_neither_text_nor_names() {
    let schema = compile(PYDANTIC);
    assert_eq!(
        ["db", "db/password", "db/password/x", "db/host", "level"].map(|key| schema.is_secret(key.as_bytes())),
        [true, true, true, false, false]
    );
    let found = check(&schema, r#"db={"host":7,"canary":1}"#, true);
    assert_eq!(found, "p/db at /* is not a known setting; p/db at /host must be a string");
    assert_eq!(check(&schema, "db/host=a;hosts=[7]", false), "p/hosts at /0 must be a string");
    let closed = compile(json!({"additionalProperties": {"type": "array", "additionalProperties": {"type": "null"}}}));
    assert!(!check(&closed, r#"a={"canary":1}"#, false).contains("canary"));
}

#[test]
fn mistyped_keywords_get_a_warning_and_generated_ones_do_not() {
    let schema =
        compile(json!({"db": {"type": "string"}, "items": {"writeonly": true, "format": "emial", "x-type": 1}}));
    let advice: Vec<_> = schema.list_warnings().map(|warning| warning.rsplit(' ').next().unwrap()).collect();
    assert_eq!(advice, ["\"properties\"?", "email?", "writeOnly?"]);
    for source in [PYDANTIC, ZOD, SCHEMARS] {
        assert_eq!(compile(source).list_warnings().next(), None);
    }
}

/// Returns a schema with `count` definitions, each of which refers to the next.
fn build_chain(count: usize, link: impl Fn(Value) -> Value) -> Value {
    let define = |at: usize| if at == count { json!({}) } else { link(json!({"$ref": format!("#/$defs/{}", at + 1)})) };
    json!({"$ref": "#/$defs/0", "$defs": (0..=count).map(|at| (at.to_string(), define(at))).collect::<Value>()})
}

#[test]
fn unusable_schemas_are_refused() {
    for (schema, expected) in [
        (json!({"$ref": "https://example.invalid/s.json"}), "never fetched"),
        (json!({"$ref": "file:///s.json"}), "never fetched"),
        (json!({"$ref": "other.json"}), "never fetched"),
        (json!({"$schema": "https://example.invalid/meta"}), "not a known draft"),
        (json!({"$ref": "#/$defs/none"}), "cannot be resolved"),
        (json!({"$ref": "#"}), "loop"),
        (build_chain(15, |next| json!({"allOf": [next, next, next, next]})), "repeat too many"),
        (json!({"type": "int"}), "not a valid JSON Schema at #/type"),
        (json!([]), "not a valid JSON Schema"),
        (json!({"pattern": r"(a+)+\1"}), "backreference"),
        (json!({"pattern": "((?=.*x).)*"}), "repeats a lookaround"),
        (json!({"pattern": "((a{999}){999}){999}"}), "repeats too much"),
        (json!({"allOf": vec![json!({}); 5_000]}), "subschemas"),
        ((0..40).fold(json!({}), |inner, _| json!({"items": inner})), "levels deep"),
        (json!({"title": "x".repeat(SCHEMA_BYTES_MAX)}), "the limit is"),
    ] {
        let error = Schema::compile(schema.to_string().as_bytes()).unwrap_err();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn deepest_schemas_fit_the_stack() {
    let nested = |depth| format!("={}1{}", "[".repeat(depth), "]".repeat(depth));
    let deep = |next| (0..29).fold(next, |inner, _| json!({"items": inner}));
    for schema in
        [build_chain(2_400, |next| json!({"items": next})), build_chain(160, deep), json!({"items": {"$ref": "#"}})]
    {
        assert!(check(&compile(schema), &nested(126), true).ends_with("is nested too deeply to check"));
    }
    let lists = compile(json!({"anyOf": [{"type": "array", "items": {"$ref": "#"}}, {"type": "null"}]}));
    assert!(check(&lists, &nested(42), true).contains("must be an array or null"));
}

#[test]
fn expensive_checks_are_refused() {
    let branch = json!({"items": {"$ref": "#"}, "type": "array"});
    let aliases: String = (1..30).map(|at| format!("\na{at}: &a{at} [*a{0}, *a{0}]", at - 1)).collect();
    let many: Vec<_> = (0..=CHECKED_KEYS_MAX).map(|at| format!("{at}=")).collect();
    for (schema, keys, expected) in [
        (json!({"anyOf": [branch, branch]}), format!("={}1{}", "[".repeat(40), "]".repeat(40)), "takes too long"),
        (json!({"pattern": "^(a+)+$"}), format!("={}!", "a".repeat(100_000)), "must match"),
        (json!({"pattern": "^(a|aa)*(?!a)b"}), format!("={}", "a".repeat(100)), "too long for a pattern"),
        (
            json!({"anyOf": vec![json!({"type": "null"}); 1_000]}),
            format!("={}", "a".repeat(1 << 20)),
            "too large to say",
        ),
        (json!({}), format!("a:text/yaml=a0: &a0 x{aliases}"), "anchors and aliases expand"),
        (json!({"pattern": "a[ab]{2000}[cd]"}), format!("={}", "ab".repeat(300_000)), "takes too long"),
        (json!({}), many.join(";"), "too large to check"),
    ] {
        let found = check(&compile(schema), &keys, false);
        assert!(found.contains(expected), "{expected}: {found}");
    }
}

#[test]
fn ordinary_patterns_and_white_space_are_within_the_limits() {
    let schema = json!({"properties": {"a": {"pattern": "^.{1,1024}$"}, "b": {"pattern": r"^[\p{L}\p{N} ]{1,64}$"}}});
    assert_table(format!("{}{schema}", " ".repeat(SCHEMA_BYTES_MAX)), "", &[("a=x;b=Zürich 1", "")]);
}

#[test]
fn schema_decides_among_the_readings_of_a_hinted_value() {
    let numbers = json!({"additionalProperties": {"const": 493}});
    let schema = json!({"properties": {"s": {"type": "string"}, "n": {"type": ["integer", "null"]}, "m": numbers}});
    let table = [
        ("s:application/yaml=;n:application/yaml=", ""),
        ("s:application/yaml=True;n:application/yaml=0x1F", ""),
        ("s:application/yaml=1_000;m/a:application/yaml=0755", ""),
        ("m:application/yaml=a: 0755", ""),
        ("n:application/yaml=True", "p/n must be null or an integer, but is true"),
        ("other:application/yaml=a: .inf", ""),
    ];
    assert_table(schema, "", &table);
}
