//! The document that goes into `apply` is the one that every reader gets. The cases in `tests/document.json` also run
//! against the Python and TypeScript clients.

use super::Shell;
use super::configuration::{run, write_file};
use crate::support::{Node, start_server};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::{Map, Value, json};

fn start() -> (Node, Shell) {
    let node = start_server();
    let shell = Shell::new(&node.url());
    (node, shell)
}

fn read_json(shell: &Shell, line: &str) -> Value {
    shell.run_script(&format!("$TENURE {line}")).assert_success().stdout_json()
}

#[track_caller]
fn assert_same_members(found: &Value, expected: &Value, reader: &str) {
    for (name, member) in expected.as_object().unwrap() {
        assert_eq!(&found[name], member, "{reader} reads {name} differently");
    }
    assert_eq!(found, expected, "{reader}");
}

fn assert_programs_read(node: &Node, shell: &Shell, prefix: &str, expected: &Value) {
    write_file(shell, "all.j2", &format!("{{{{ config({prefix:?}) | tojson }}}}"));
    assert_same_members(&read_json(shell, "render all.j2"), expected, "a template");
    let read = async {
        let client = tenure_client::Tenure::builder(&node.url()).build().unwrap();
        client.config::<Value>(prefix).await.unwrap().borrow().clone()
    };
    assert_same_members(&tokio::runtime::Runtime::new().unwrap().block_on(read), expected, "the Rust client");
}

fn set_exact_schema(shell: &Shell, prefix: &str, expected: &Value, code: i32) {
    write_file(shell, "exact.json", &json!({"const": expected}).to_string());
    run(shell, &format!("schema set {prefix} exact.json --dry-run"), code);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn every_reader_passes_the_shared_cases() {
    let ((node, shell), mut all) = (start(), Map::new());
    let cases: Vec<Value> = serde_json::from_str(include_str!("../../document.json")).unwrap();
    for (at, case) in cases.iter().enumerate() {
        let to_line = |(name, value): (&String, &Value)| {
            json!({"key": format!("all/{at}/{name}"), "value": value[0], "content_type": value[1]}).to_string() + "\n"
        };
        write_file(&shell, "keys.ndjson", &case["keys"].as_object().unwrap().iter().map(to_line).collect::<String>());
        run(&shell, &format!("apply keys.ndjson --prefix all/{at}/ --yes"), 0);
        set_exact_schema(&shell, &format!("all/{at}/"), &case["document"], i32::from(case["schema_refuses"] == true));
        all.insert(at.to_string(), case["document"].clone());
    }
    let tree = read_json(&shell, "get --prefix all/ --tree -o json");
    for (at, case) in cases.iter().enumerate().filter(|(_, case)| case["tree_keeps_bytes"] != true) {
        assert_eq!(tree[at.to_string()], case["document"], "{}", case["about"]);
    }
    assert_programs_read(&node, &shell, "all/", &all.into());
}

/// Words as they are written in YAML, and what they mean.
fn list_words() -> Vec<(&'static str, Value)> {
    let texts = ["1.10", "true", "null", "", "[1]", "{}", "Zürich", " 5\n", "0x1F", "\u{2028}"];
    let quoted = ["'1.10'", "'true'", "'null'", "''", "'[1]'", "'{}'", "Zürich", r#"" 5\n""#, "'0x1F'", r#""\u2028""#];
    let mut words: Vec<_> = quoted.into_iter().zip(texts.map(Value::from)).collect();
    words.extend([("null", json!(null)), ("~", json!(null)), ("True", json!(true)), ("false", json!(false))]);
    words.extend([("0x1F", json!(31)), (".5", json!(0.5)), ("-7", json!(-7)), ("+1", json!(1)), ("1.25", json!(1.25))]);
    words
}

/// Generates a value as YAML's text and as JSON.
fn any_value() -> impl Strategy<Value = (String, Value)> {
    prop::sample::select(list_words()).prop_map(|(text, json)| (text.to_owned(), json)).prop_recursive(
        4,
        24,
        3,
        |inner| {
            let to_list = |items: Vec<(String, Value)>| {
                let (texts, items): (Vec<_>, Vec<_>) = items.into_iter().unzip();
                (format!("[{}]", texts.join(", ")), items.into())
            };
            let to_map = |members: std::collections::BTreeMap<String, (String, Value)>| {
                let texts: Vec<_> = members.iter().map(|(name, (text, _))| format!("{name}: {text}")).collect();
                (
                    format!("{{{}}}", texts.join(", ")),
                    members.into_iter().map(|(name, (_, json))| (name, json)).collect(),
                )
            };
            prop_oneof![
                1 => prop::collection::vec(inner.clone(), 0..3).prop_map(to_list),
                5 => prop::collection::btree_map("a|b|ab|ü", inner, 0..4).prop_map(to_map),
            ]
        },
    )
}

fn merge(earlier: &mut Value, later: Value) {
    match (earlier, later) {
        (Value::Object(earlier), Value::Object(later)) => {
            later.into_iter().for_each(|(name, value)| merge(earlier.entry(name).or_insert(Value::Null), value));
        }
        (earlier, later) => *earlier = later,
    }
}

/// Writes three files that each have a value for every case, applies them to `app/`, and returns what they mean.
fn apply_generated_layers(shell: &Shell, runner: &mut TestRunner, cases: usize) -> Value {
    let mut expected = json!({});
    for file in ["0.yaml", "1.yaml", "2.yaml"] {
        let mut text = String::new();
        for case in 0..cases {
            let (yaml, json) = any_value().new_tree(runner).unwrap().current();
            text.push_str(&format!("case{case}: {yaml}\n"));
            merge(&mut expected, json!({format!("case{case}"): json}));
        }
        write_file(shell, file, &text);
    }
    run(shell, "apply 0.yaml 1.yaml 2.yaml --prefix app/ --yes", 0);
    expected
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn generated_layers_come_back_through_every_reader() {
    let ((node, shell), mut runner) = (start(), TestRunner::deterministic());
    // The second round changes the types of keys that exist.
    for _ in 0..2 {
        let expected = apply_generated_layers(&shell, &mut runner, 200);
        assert_programs_read(&node, &shell, "app/", &expected);
        set_exact_schema(&shell, "app/", &expected, 0);
        run(
            &shell,
            "get --prefix app/ --tree -o yaml > saved.yaml && $TENURE apply saved.yaml --prefix copy/ --yes",
            0,
        );
        assert_same_members(&read_json(&shell, "get --prefix copy/ --tree -o json"), &expected, "get --tree");
        run(&shell, "del --prefix copy/ --yes", 0);
    }
}

#[test]
#[ignore = "needs Helm: .ci/run helm-values"]
fn generated_layers_merge_as_in_helm() {
    let (_node, shell) = start();
    std::fs::create_dir_all(shell.file_path("chart/templates")).unwrap();
    write_file(&shell, "chart/Chart.yaml", "apiVersion: v2\nname: values\nversion: 1.0.0\n");
    write_file(&shell, "chart/templates/all.yaml", "{{ toJson .Values }}");
    apply_generated_layers(&shell, &mut TestRunner::default(), 2_000);
    let helm = shell.run_script("helm template chart -f 0.yaml -f 1.yaml -f 2.yaml | tail -n +3").assert_success();
    assert_same_members(&read_json(&shell, "get --prefix app/ --tree -o json"), &helm.stdout_json(), "Tenure");
}

#[test]
fn keys_without_marks_pass_a_check_and_get_them_from_the_next_apply() {
    let (_node, shell) = start();
    write_file(&shell, "app.yaml", "tag: '1.10'\npassword:\nflag: True\n");
    // This stores what an apply of release 0.4.0 did.
    run(&shell, "import app.yaml --prefix app/ && $TENURE secret add app/password", 0);
    assert!(run(&shell, "apply app.yaml --prefix app/ --check", 0).contains("without the files' types"));
    run(&shell, "apply app.yaml --prefix app/ --yes", 0);
    assert_eq!(
        run(&shell, "get --prefix app/ --tree --include-secrets", 0),
        "flag: True\npassword: null\ntag: \"1.10\"\n"
    );
    write_file(&shell, "flags.j2", "{{ config('app/').flag }} {{ tree('app/').flag }} {{ 'false' | bool }}");
    assert_eq!(run(&shell, "render flags.j2", 0), "True True false");
    for changed in ["tag: 1.10\npassword:\nflag: True\n", "tag: '1.10'\npassword: '7'\nflag: True\n"] {
        write_file(&shell, "app.yaml", changed);
        run(&shell, "apply app.yaml --prefix app/ --check", 4);
    }
    assert!(run(&shell, "put app/tag 2", 0).contains("--content-type 'text/plain; type=string'"));
    // Other keys have their marks, so this one has lost its own.
    write_file(&shell, "app.yaml", "tag: '2'\npassword:\nflag: True\n");
    run(&shell, "apply app.yaml --prefix app/ --check", 4);
    write_file(&shell, "app.yaml", "a: {b: 1}\n---\na: null\n");
    let plan = run(&shell, "apply app.yaml --prefix new/ --documents merge --dry-run", 0);
    assert!(plan.contains("+ new/a    null") && plan.contains("new/a is hidden"), "{plan}");
}

#[test]
fn sources_without_maps_replace_only_keys_and_lists() {
    let (_node, shell) = start();
    write_file(&shell, "a.properties", "log=x\nlog.level=1\nhosts[0]=a\nhosts[1]=b\ncache.size=1\n");
    write_file(&shell, "b.properties", "log=y\nhosts[0]=c\n");
    write_file(&shell, "c.yaml", "cache: false\nlog.level: 2\n---\nspring.profiles: prod\nport: 1\n");
    write_file(&shell, "d.yaml", "# Nothing differs yet.\n");
    write_file(&shell, "e.yaml", "a.org/b: 1\n");
    let apply = "apply a.properties b.properties c.yaml d.yaml e.yaml --prefix app/ --allow-empty --yes --profile";
    assert!(run(&shell, &format!("{apply} prdo"), 1).contains("c.yaml: line 4: no document is for the profile"));
    let output = run(&shell, &format!("{apply} prod"), 0);
    assert!(output.contains("app/log.level and app/log/level") && output.contains("the name: a.org/b"), "{output}");
    let expected = json!({"a.org": {"b": 1}, "cache": false, "hosts": ["c"], "log": "y", "log.level": 2, "log/level": 1, "port": 1});
    assert_eq!(read_json(&shell, "get --prefix app/ --tree -o json"), expected);
}

#[test]
fn schema_keeps_the_slashes_in_names() {
    let (_node, shell) = start();
    let route = json!({"properties": {"limit": {"type": "integer"}}});
    let schema = json!({"properties": {"labels": {"additionalProperties": {"type": "string"}},
        "routes": {"additionalProperties": route}, "a.org/key": {"type": "string", "writeOnly": true}}});
    let document = json!({"labels": {"a.org/team": "1", "a.org": "b"}, "routes": {"/api/v1": {"limit": 1}}, "a.org/key": "canary"});
    write_file(&shell, "schema.json", &schema.to_string());
    write_file(&shell, "app.json", &document.to_string());
    let output = run(&shell, "apply app.json --schema schema.json --prefix app/ --yes", 0);
    assert!(!output.contains("canary") && !output.contains("warning"), "{output}");
    assert_eq!(read_json(&shell, "get --prefix app/ --tree -o json --include-secrets"), document);
    write_file(&shell, "labels.j2", "{{ config('app/labels/') | tojson }}");
    assert_eq!(read_json(&shell, "render labels.j2"), document["labels"]);
    assert!(run(&shell, "put app/routes//api/v1/limit many", 1).contains("must be an integer"));
}

#[test]
fn apply_refuses_an_empty_section_and_warns_about_an_ambiguous_number_in_a_list() {
    let (_node, shell) = start();
    write_file(&shell, "base.yaml", "db:\n  host: db1\nmodes: [0o644, '0644']\n");
    let apply = |text| {
        write_file(&shell, "prod.yaml", text);
        shell.run_script("$TENURE apply base.yaml prod.yaml --prefix p/ --yes").assert_success().stderr.clone()
    };
    assert_eq!(apply("db: {}\nbanner:\nmode: 0644\n"), "");
    assert_eq!(read_json(&shell, "get p/modes"), json!([420, "0644"]));
    write_file(&shell, "bare.yaml", "db: # none\n  # host: db2\n");
    assert!(run(&shell, "apply base.yaml bare.yaml --prefix p/ --yes", 1).contains("bare.yaml: p/db has no value"));
    assert_eq!(run(&shell, "get p/db/host", 0), "db1");
    assert_eq!(apply("db: null\n"), "");
    run(&shell, "get p/db/host", 3);
    assert!(apply("volumes:\n- name: a\n  mode: 0644\n").contains("line 3: in a list"));
}

#[test]
fn text_that_fills_in_a_null_is_read_as_it_was_typed() {
    let (node, shell) = start();
    write_file(&shell, "app.yaml", "a:\nb:\nc: True\nd:\n");
    run(&shell, "apply app.yaml --prefix p/ --yes", 0);
    for (name, text) in [("a", "We are #1"), ("b", "#fff"), ("c", "False"), ("d", "two\nlines")] {
        write_file(&shell, "typed", text);
        shell.run_script(&format!("VISUAL='cp typed' $TENURE edit p/{name}")).assert_success();
    }
    assert_programs_read(&node, &shell, "p/", &json!({"a": "We are #1", "b": "#fff", "c": false, "d": "two\nlines"}));
}
