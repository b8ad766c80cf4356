//! Tests the limit on depth from a table of every way to nest, on a thread with the stack of a member's workers.

use super::*;
use crate::tests::{compile, parse_entry};
use crate::toml_document::parse_toml;
use proptest::prelude::*;
use serde_json::json;
use tenure_model::limits::JSON_DEPTH_MAX;

const TOO_DEEP: &str = "the nesting exceeds the limit of 128 levels; flatten it";

/// Writes a value inside this many maps and lists.
type Shape = fn(usize) -> String;

/// The format, the shape, and the largest depth to try.
const SHAPES: [(&str, Shape, usize); 12] = [
    ("json", |depth| wrap("[", "1", "]", depth), 20_000),
    ("json", |depth| wrap(r#"{"a":"#, "1", "}", depth), 20_000),
    ("json", write_json_in_a_string, 240),
    ("yaml", |depth| wrap("- ", "1", "", depth), 20_000),
    // The scanner looks ahead, and has a limit of its own on open brackets.
    ("yaml", |depth| wrap("[", "1", "]", depth), 200),
    ("yaml", |depth| (0..depth).map(|at| format!("{}a:\n", " ".repeat(at))).collect(), 300),
    ("yaml", |depth| chain_aliases(depth, |previous| format!("[{previous}]")), 5_000),
    ("yaml", |depth| chain_aliases(depth, |previous| format!("{{<<: {{a: {previous}}}}}")), 5_000),
    ("toml", |depth| write_toml_value(depth, 60), 4_500),
    ("toml", |depth| format!("[{}]\n{}", dotted(60), write_toml_value(depth - 60, 60)), 4_500),
    ("toml", |depth| format!("{}={}", dotted(depth - 70), wrap("[", "1", "]", 70)), 140),
    ("toml", write_toml_lists_of_tables, 4_500),
];

fn wrap(open: &str, inner: &str, close: &str, times: usize) -> String {
    format!("{}{inner}{}", open.repeat(times), close.repeat(times))
}

fn dotted(names: usize) -> String {
    vec!["a"; names].join(".")
}

fn write_json_in_a_string(depth: usize) -> String {
    let inner = json!({"$serde_json::private::RawValue": wrap("[", "1", "]", depth - 120)});
    wrap("[", &inner.to_string(), "]", 120)
}

fn chain_aliases(depth: usize, nest: fn(String) -> String) -> String {
    let links = (1..depth).map(|at| format!("a{at}: &a{at} {}\n", nest(format!("*a{}", at - 1))));
    format!("a0: &a0 1\n{}", links.collect::<String>())
}

/// Nests inline tables whose keys have this many names.
fn write_toml_value(depth: usize, names: usize) -> String {
    let tables = (depth - 1) / names;
    format!("{}={}", dotted(depth - tables * names), wrap(&format!("{{{}=", dotted(names)), "1", "}", tables))
}

/// Each of the 50 names in the last header is a list and a table.
fn write_toml_lists_of_tables(depth: usize) -> String {
    let headers: String = (1..=50).map(|names| format!("[[{}]]\n", dotted(names))).collect();
    headers + &write_toml_value(depth - 100, 60)
}

/// Checks a value under the deepest key, first as a new key and then as one that a write leaves alone.
fn check_on_a_small_stack(schema: Value, format: &str, text: &str) -> Violations {
    let entries = [parse_entry(&format!("{}k:application/{format}={text}", "k/".repeat(2_000)))];
    let check = move || {
        let (schema, scope) = (compile(schema), Bytes::from("p/"));
        let document = schema.read_document(&scope, &entries).json;
        assert!(formats::measure_depth(&document) <= names::DEPTH_MAX + JSON_DEPTH_MAX + 1);
        assert!(!document.clone().to_string().is_empty());
        let read_previous = || Some(PreviousKeys { entries: entries.to_vec(), unreadable_writes: Vec::new() });
        let added = schema.check_within(&scope, &entries, &read_previous, &mut |_| true, &|_| true).unwrap().violations;
        assert!(added.is_empty(), "{added}");
        schema.check(&scope, &entries, &mut |_| true)
    };
    std::thread::Builder::new().stack_size(2 << 20).spawn(check).unwrap().join().unwrap()
}

#[test]
fn every_format_has_the_same_limit_on_depth() {
    for (at, (format, shape, deepest)) in SHAPES.into_iter().enumerate() {
        let check = |depth| check_on_a_small_stack(json!({}), format, &shape(depth));
        let found = check(JSON_DEPTH_MAX - 2);
        assert!(found.is_empty(), "shape {at}: {found}");
        for depth in [JSON_DEPTH_MAX + 1, deepest] {
            let found = check(depth).to_string();
            assert!(found.contains(TOO_DEEP), "shape {at} at depth {depth}: {found}");
        }
    }
}

#[test]
fn wide_toml_is_not_taken_for_deep() {
    let line = |at| format!("a{at}.b = [[], {{c.d = 1, e = {{}}}}, [1, [2]]] # {{[\n");
    let table = |at| format!("[t{at}.u]\n{}[[l.m]]\ns = \"[[{{.\"\n", (0..3).map(line).collect::<String>());
    let inline: Vec<_> = (0..200).map(|at| format!("k{at}.x = [1]")).collect();
    let text = format!("i = {{{}}}\n{}", inline.join(", "), (0..200).map(table).collect::<String>());
    assert_eq!(parse_toml(&text).unwrap().get_ref().len(), 202);
    assert!(parse_toml(&write_toml_value(JSON_DEPTH_MAX, 60)).is_ok());
}

#[test]
fn toml_syntax_error_names_its_line_and_what_was_expected() {
    let error = String::from(parse_toml("a = 1\nb = [1").unwrap_err());
    assert_eq!(error, "line 2: unclosed array, expected `]`");
}

/// What opens a level, and what closes it.
const OPENERS: [(&str, &str); 12] = [
    ("[", "]"),
    ("{\"a\":", "}"),
    ("{a: ", "}"),
    ("- ", ""),
    ("? ", ""),
    ("&a [", ", *a]"),
    ("{<<: ", "}"),
    ("{a=", "}"),
    ("{a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a=", "}"),
    ("{a.", "]"),
    ("[{a.b=", "}]"),
    ("a.", ""),
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]
    #[test]
    fn no_mix_of_levels_overflows_the_stack(
        format in prop::sample::select(&["json", "yaml", "toml"]),
        start in prop::sample::select(&["", "a=", "[a.a]\na=", "[[a]]\n[[a.a]]\na=", "a: "]),
        runs in prop::collection::vec((prop::sample::select(&OPENERS), prop_oneof![1..80_usize, 1..600_usize]), 1..4),
        cut in prop::option::weighted(0.2, any::<prop::sample::Index>()),
        is_recursive in any::<bool>(),
    ) {
        let value = runs.iter().fold("1".to_owned(), |inner, ((open, close), times)| wrap(open, &inner, close, *times));
        let mut text = format!("{start}{value}");
        if let Some(cut) = cut {
            text.remove(cut.index(text.len()));
        }
        let recursive = json!({"items": {"$ref": "#"}, "additionalProperties": {"$ref": "#"}, "maximum": 0});
        check_on_a_small_stack(if is_recursive { recursive } else { json!({}) }, format, &text);
    }
}
