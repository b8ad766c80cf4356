//! Tests the rule for stored values as one property: a template gives what plain minijinja gives for real numbers and
//! booleans. Only where an operation is about text does it give what minijinja gives for the text.
//!
//! This module must not know how the rule is implemented, except to check that its tables are complete.

use super::*;
use minijinja::Value;
use serde_json::json;
use tenure_shell::client::Entry;
use tenure_shell::formats::nested::{Nested, parse_stored_file, read_document, spell_nested};
use tenure_shell::formats::numbers::{spell_document, spell_instance};
use tenure_shell::formats::prefix_schema::PrefixSchema;

/// Stored texts, and their numbers or booleans in a template's syntax.
const VALUES: [(&str, &str); 11] = [
    ("5", "5"),
    ("10", "10"),
    ("0", "0"),
    ("-3", "-3"),
    ("2.50", "2.5"),
    ("0.0", "0.0"),
    ("8812e03", "8812000.0"),
    ("0.12345678901234567890", "0.12345678901234567890"),
    ("40817810099910004312", "40817810099910004312"),
    ("true", "true"),
    ("false", "false"),
];

#[derive(Clone, Copy, PartialEq)]
enum Type {
    Literal,
    String,
    Unknown,
}

/// Every way to read a value, whose name replaces `@`.
const READS: [(&str, Type); 12] = [
    ("key('plain/@')", Type::Unknown),
    ("config('plain/').@", Type::Literal),
    ("config('quoted/').@", Type::String),
    ("tree('plain/').@", Type::Unknown),
    ("services.web[0].meta.@", Type::Unknown),
    ("services.web[1].meta.@", Type::Literal),
    ("tree('files/').json.@[0]", Type::Literal),
    ("config('files/').json.@[0]", Type::Literal),
    ("config('files/').yaml.@", Type::Literal),
    ("config('files/')['f.yaml'].@", Type::Literal),
    ("config('files/')['f.toml'].@", Type::Literal),
    ("config('plain/').get('@')", Type::Literal),
];

/// Every way to pass `v` on as `a`, around the `@` that uses it.
const PASSES: [&str; 7] = [
    "{% set a = v %}@",
    "{% for a in [v] %}@{% endfor %}",
    "{% macro m(a) %}@{% endmacro %}{{ m(a=v) }}",
    "{% set n = namespace(v=v) %}{% with a = n.v %}@{% endwith %}",
    "{% for _, a in {'v': v} | items %}@{% endfor %}",
    "{% set a = (gone | default(v)) if true %}@",
    "{% set a = [v, v] | sort | unique | select('defined') | max %}@",
];

/// These print `a` and nothing else.
const PRINTS: &str = "\
    a; a ~ ''; a | string; a | safe; a | e; a | trim; [a] | join; ''.join([a]); '%s' | format(a); \
    '%(a)s' | format(a=a); '{}'.format(a); 'x' | replace('x', a); a[:]; a.strip(); [a] | first; [a] | min; \
    ([{'k': a}] | groupby('k'))[0].grouper; ({'k': a} | dictsort(by='value'))[0][1]; {a: 1} | first; \
    a | pprint | lower | replace(\"'\", ''); (a | quote)[1:-1]";

const CALCULATIONS: &str = "\
    a + b; a - b; a * b; a * 4; 4 * a; a / b; a // b; a % b; a ** 2; -a; a + 1; not a; a and b; a or b; \
    1 if a else 2; a == b; a != b; a < b; a <= b; a > b; a >= b; a == 5; a == true; 2.5 == a; a > 3; 0 < a < b; \
    0 <= a <= b != 5; a in [5, 2.5, false]; a not in [b]; 5 in [a, b]; 1 < a in [b]; [a, b] == [5, 10]; \
    (a, 1) < (b, 1); {'k': a} == {'k': 5}; {5: 'x', 0: 'y'}[a]; a in {5: 1}; {5: 1}.get(a, 2); range(20)[a]; \
    [1, 2, 3][a:]; range(a) | list; [a, b].count(5); '%.1f' | format(a); '%d %s' | format(a, 'x'); \
    a | default(7, true); [a, b, 7] | sort; [a, b, 7] | sort(reverse=a); [a, b, 5] | unique; [a, b] | select; \
    [a, b] | select('gt', 3); [a, b] | reject('in', [5]); [a, b] | map('abs'); 1.2345 | round(a); \
    [[a, 1], [b, 0]] | sort; [{'k': a}, {'k': b}] | sort(attribute='k'); \
    [{'k': a, 'l': 1}, {'k': b, 'l': 1}] | sort(attribute='l,k'); [{'k': a}, {'k': b}] | max(attribute='k'); \
    [{'k': a}, {'k': b}] | sum(attribute='k', start=a); [{'k': a}, {'k': b}] | selectattr('k', '==', 5); \
    [{'k': a}, {'k': b}, {}] | groupby('k', default=5); {'x': a, 'y': b} | dictsort(by='value')";

/// These filters and tests are about text, whatever the value's type.
const OF_TEXT: &str = "capitalize e escape format indent lines lower replace safe split string title trim upper \
    endingwith startingwith filter test";
/// These follow the value's declared type: they ask for it, write it, or take text as a list of characters.
const OF_DECLARED_TYPE: &str = "batch chain count first groupby last length list map max min reject \
    rejectattr reverse select selectattr slice sort sum unique zip";
const OF_NUMBER_TYPE: &str = "boolean false float int integer number sameas true";

/// Lists the `filters`, `tests` or `globals` of a template's environment.
pub(super) fn list_builtins(kind: &str) -> BTreeSet<String> {
    // Only an environment's debug output has them.
    let shown = format!("{:#?}", new_environment(Pass::Write, None, Syntax::Unknown).unwrap());
    let lines = shown.lines().skip_while(|line| !line.starts_with(&format!("    {kind}: "))).skip(1);
    let names = lines.take_while(|line| line.starts_with("     ")).filter_map(|line| line.split('"').nth(1));
    names.filter(|name| kind != "filters" || name.starts_with(char::is_alphabetic)).map(str::to_owned).collect()
}

/// Stores `a` and `b` in every form, and reads them as `render` does.
fn store(a: &str, b: &str) -> KeyData {
    let entry = |key: &str, value: &str, content_type: Option<&str>| Entry {
        key: Some(key.to_owned()),
        value: Some(value.to_owned()),
        content_type: content_type.map(str::to_owned),
        ..Entry::default()
    };
    let (yaml, string) = (format!("a: {a}\nb: {b}\n"), Some("text/plain; type=string"));
    // TOML has no whole numbers of more than 64 bits.
    let (toml_name, toml) =
        if a.len() == 20 || b.len() == 20 { ("f.yml", yaml.clone()) } else { ("f.toml", yaml.replace(':', " =")) };
    let files = vec![
        entry("files/f.toml", &toml, None),
        entry("files/f.yaml", &yaml, None),
        entry("files/json", &format!(r#"{{"a": [{a}], "b": [{b}]}}"#), Some("application/json")),
        entry("files/yaml", &yaml, Some("application/yaml")),
    ];
    let (mut data, schema) = (KeyData::new(), PrefixSchema::default());
    for (name, text) in [(toml_name, &toml), ("f.yaml", &yaml)] {
        let settings = parse_stored_file(&entry(name, text, None));
        data.insert(Lookup::StoredFile(name.to_owned()), Some(json!({"text": text, "settings": settings})));
    }
    for (prefix, entries) in [
        ("plain/", vec![entry("plain/a", a, None), entry("plain/b", b, None)]),
        ("quoted/", vec![entry("quoted/a", a, string), entry("quoted/b", b, string)]),
        ("files/", files),
    ] {
        let document = read_document(&entries, prefix.as_bytes(), &schema).unwrap();
        data.insert(Lookup::Config(prefix.to_owned()), Some(spell_document(document, &entries, prefix, &schema)));
        let nested = Nested::from_entries(&entries, prefix.as_bytes(), &schema).unwrap();
        let mut tree = nested.to_data().unwrap();
        spell_nested(&mut tree, &nested);
        data.insert(Lookup::Tree(prefix.to_owned()), Some(tree));
    }
    let second = entry("services/web/2", &format!(r#"{{"meta": {{"a": {a}, "b": {b}}}}}"#), None);
    let instance = tenure_client::Instance::from_entry(&second.key_bytes(), &second.value_bytes()).unwrap();
    let web = json!([{"meta": {"a": a, "b": b}}, spell_instance(&instance, &second)]);
    data.insert(Lookup::Service("web".to_owned()), Some(web));
    data.extend([("plain/a", a), ("plain/b", b)].map(|(key, text)| (Lookup::Key(key.to_owned()), Some(text.into()))));
    data
}

fn render_stored(source: &str, data: &KeyData) -> Result<String, String> {
    match render("t", source, data, &[], None) {
        Rendering::Done(text) => Ok(text),
        Rendering::Failed(error) => Err(error.message()),
        Rendering::Needs(needed) => panic!("{needed:?}"),
    }
}

/// Turns a result into JSON in which a text that spells a number equals that number.
fn normalize(json: serde_json::Value) -> serde_json::Value {
    match json {
        serde_json::Value::String(text) => VALUES
            .iter()
            .find(|(known, _)| *known == text)
            .map_or_else(|| text.as_str().into(), |(known, _)| normalize(known.parse().unwrap())),
        serde_json::Value::Number(number) => format!("{:.12e}", number.as_f64().unwrap()).into(),
        serde_json::Value::Array(items) => items.into_iter().map(normalize).collect(),
        serde_json::Value::Object(members) => members.into_iter().map(|(name, it)| (name, normalize(it))).collect(),
        other => other,
    }
}

/// An expression, and for which types its oracle gets texts in place of numbers.
struct Case {
    expression: String,
    text_for: &'static [Type],
}

fn list_cases() -> Vec<Case> {
    const ALL: &[Type] = &[Type::Literal, Type::String, Type::Unknown];
    const TEXTS: &[Type] = &[Type::String, Type::Unknown];
    let is_in = |names: &str, name: &str| names.split(' ').any(|known| known == name);
    let mut cases = Vec::new();
    let mut add = |expression: String, text_for| cases.push(Case { expression, text_for });
    CALCULATIONS.split("; ").for_each(|expression| add(expression.to_owned(), &[]));
    for expression in ["a == '2.50'", "'5' != a", "a < '3'", "a in ['5', 'false']", "a in '2.505'", "a ~ b", "a[1:]"] {
        add(expression.to_owned(), ALL);
    }
    // `quote` is not minijinja's, and the other three print, which the next test covers.
    for name in list_builtins("filters").iter().filter(|name| !is_in("quote pprint join tojson", name)) {
        let text_for = if is_in(OF_TEXT, name) {
            ALL
        } else if is_in(OF_DECLARED_TYPE, name) {
            TEXTS
        } else {
            &[]
        };
        add(format!("a | {name}"), text_for);
        if !is_in(OF_TEXT, name) {
            add(format!("[a, b] | {name}"), &[]);
            let argument = if name.ends_with("ectattr") { "'k'" } else { "2" };
            add(format!("[a, b] | {name}({argument})"), &[]);
        }
    }
    for name in list_builtins("tests") {
        let text_for = match &*name {
            "string" | "lower" | "upper" | "iterable" => TEXTS,
            "in" => continue,
            _ if is_in(OF_NUMBER_TYPE, &name) => &[Type::String],
            "safe" | "escaped" => &[],
            _ if is_in(OF_TEXT, &name) => ALL,
            _ => &[],
        };
        add(format!("[a] | select('{name}') | length"), text_for);
        add(format!("[a] | select('{name}', b) | length"), text_for);
    }
    cases
}

#[test]
fn stored_value_gives_what_its_number_would_give() {
    let (cases, mut plain, mut wrong) = (list_cases(), Environment::new(), Vec::new());
    plain.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    plain.set_unknown_method_callback(minijinja_contrib::pycompat::unknown_method_callback);
    let environment = new_environment(Pass::Write, None, Syntax::Unknown).unwrap();
    let evaluate = |source: &str| plain.compile_expression(source).unwrap().eval(()).unwrap();
    for (at, (a, real_a)) in VALUES.into_iter().enumerate() {
        let (b, real_b) = VALUES[(at + 1) % VALUES.len()];
        let context = Reader::new(&store(a, b), &[], Pass::Write, None).to_context();
        let numbers = Value::from_pairs([("a", evaluate(real_a)), ("b", evaluate(real_b))]);
        let texts = Value::from_pairs([("a", a), ("b", b)]);
        for (count, Case { expression, text_for }) in cases.iter().enumerate() {
            let printing = format!("{{{{ ({expression}) | tojson }}}}");
            // Each case gets the first three ways to read, which are the three types, and one of the others in turn.
            for (read, declared) in [0, 1, 2, 3 + (at + count) % (READS.len() - 3)].map(|at| READS[at]) {
                let uses = PASSES[(at + count) % PASSES.len()].replace('@', &printing);
                let (v, b_read) = (read.replace('@', "a"), read.replace('@', "b"));
                let source = format!("{{% set v = {v} %}}{{% set b = {b_read} %}}{uses}");
                let oracle = if text_for.contains(&declared) { &texts } else { &numbers };
                let [found, expected] =
                    [run_template(&environment, &source, context.clone()), plain.render_str(&printing, oracle.clone())]
                        .map(|json| json.ok().map(|json| normalize(json.parse().unwrap())));
                if found != expected {
                    wrong.push(format!("{expression} with {v} = {a}, b = {b}: {found:?}, not {expected:?}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn stored_value_prints_as_it_was_stored() {
    let prints: Vec<_> = PRINTS.split("; ").map(|expression| format!("{{{{ {expression} }}}}")).collect();
    for (text, _) in VALUES {
        let data = store(text, "1");
        for (at, (read, declared)) in READS.into_iter().enumerate() {
            let uses = PASSES[at % PASSES.len()].replace('@', &format!("{{{{ a | tojson }}}},{}", prints.join(",")));
            let source =
                format!("{{% set v = {} %}}{{% filter safe %}}{uses}{{% endfilter %}}", read.replace('@', "a"));
            let json = if declared == Type::Literal { text.to_owned() } else { format!("\"{text}\"") };
            let expected = format!("{json},{}", vec![text; prints.len()].join(","));
            assert_eq!(render_stored(&source, &data), Ok(expected), "{read}");
        }
    }
}

#[test]
fn every_filter_test_and_function_has_its_views() {
    let split = |names: Vec<&str>| names.join(" ").split(' ').map(str::to_owned).collect::<BTreeSet<_>>();
    assert_eq!(list_builtins("filters"), split(filters::FILTERS.iter().map(|row| row.2).collect()));
    let tests = filters::TESTS.iter().map(|row| row.1).chain(filters::RELATIONS.iter().map(|row| row.1));
    assert_eq!(list_builtins("tests"), split(tests.collect()));
    // Only `range` looks into its arguments.
    assert_eq!(list_builtins("globals"), split(vec!["debug dict namespace range"]));
}

#[test]
fn awkward_texts_give_the_obvious_result_or_fail() {
    let names = "{% set a, b = key('plain/a'), key('plain/b') %}";
    let evaluate = |a: &str, b: &str, expression: &str| {
        let data = [("plain/a", a), ("plain/b", b)].map(|(key, text)| (Lookup::Key(key.to_owned()), Some(text.into())));
        render_stored(&format!("{names}{{{{ {expression} }}}}"), &data.into())
    };
    let long = "1234567890".repeat(5);
    for (a, b, expression, text) in [
        ("007", "5\n", "a ~ ':' ~ (a + b) ~ ':' ~ (b == 5)", "007:12:true"),
        ("1.10", "1.1", "[a, b, a] | unique | join(',')", "1.10,1.1"),
        ("1.10", "1.1", "a | string == b", "false"),
        ("3.10", "7", "'%s:%03d:%.1f' | format(a, b, a)", "3.10:007:3.1"),
        ("3.10", "7", "'{}:{:03}'.format(a, b)", "3.10:007"),
        ("2.50", "7", "'{:.2}'.format(a)", "2.5"),
        ("10", "db", "'v' + a + b ~ a | int(base=16) ~ '-' * b | length ~ a | string * 2", "v10db16--1010"),
        ("nan", "False", "(1 if a else 0) ~ (1 if b else 0) ~ a | length", "103"),
        (&long, &format!("{long}1"), "a == b", "false"),
    ] {
        assert_eq!(evaluate(a, b, expression).as_deref(), Ok(text), "{expression}");
    }
    for (a, b, expression, advice) in [
        ("10MB", "2", "a * b", "`| string`"),
        ("1.10", "1.1", "a == b", "`| float`"),
        ("0012345678", "0", "a // b", "divides by zero"),
        (&long, "1", "a > 1", "not a number"),
    ] {
        let error = evaluate(a, b, expression).unwrap_err();
        assert!(error.contains(advice) && !error.contains("2345678"), "{error}");
    }
    let without_key = KeyData::from([(Lookup::Key("k".to_owned()), None)]);
    assert_eq!(render_stored("{{ key('k', '10') * 2 }}", &without_key).as_deref(), Ok("20"));
    let source = "{% set c = config('plain/') %}{{ [c.a, c.b] }} {% autoescape 'json' %}{{ [c.a] }}{% endautoescape %}";
    assert_eq!(render_stored(source, &store("3.10", "true")).as_deref(), Ok("[3.10, True] [3.10]"));
}
