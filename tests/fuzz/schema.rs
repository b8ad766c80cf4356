//! Fuzzes values in every format under a schema, on a thread with the stack of a member's workers. A check must end, and
//! must excuse only what a write has left alone. Repeating a part of the input gives deep shapes from few bytes.

#![no_main]

use std::sync::LazyLock;
use tenure_model::KeyValue;
use tenure_schema::{PreviousKeys, Schema};

const FORMATS: [Option<&str>; 4] = [None, Some("application/json"), Some("application/yaml"), Some("application/toml")];
const SCHEMA: &str = r##"{"properties": {"n": {"type": "integer"}}, "additionalProperties": {"$ref": "#/$defs/tree"},
    "$defs": {"tree": {"type": ["object", "array", "integer"], "maximum": 1, "maxProperties": 3,
        "items": {"$ref": "#/$defs/tree"}, "additionalProperties": {"$ref": "#/$defs/tree"}}}}"##;

static COMPILED: LazyLock<Schema> = LazyLock::new(|| Schema::compile(SCHEMA.as_bytes()).expect("a schema"));

fn build_entry(key: String, value: Vec<u8>, content_type: Option<&str>) -> KeyValue {
    let (key, value, content_type) = (key.into(), value.into(), content_type.map(str::to_owned));
    KeyValue { key, value, value_size: 0, content_type, create_revision: 1, mod_revision: 1, version: 1, lease: 0 }
}

fn check(stored: &KeyValue) {
    let with_number = |text: &str| vec![stored.clone(), build_entry("p/n".to_owned(), text.into(), None)];
    let read_previous = || Some(PreviousKeys { entries: with_number("1"), unreadable_writes: Vec::new() });
    let find_added = |text| {
        let verdict = COMPILED.check_within(&"p/".into(), &with_number(text), &read_previous, &mut |_| true, &|_| true);
        verdict.expect("all memory is granted").violations
    };
    assert!(!find_added("x").is_empty(), "an added violation was excused");
    let added = find_added("2").to_string();
    let has_stopped = added.contains("takes too long") || added.contains("too large to");
    assert!(has_stopped || added.starts_with("0 settings"), "{added}");
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let [format, folders, repeats, text @ ..] = bytes else { return };
    // Every second part between two `|` is repeated.
    let parts = text.split(|byte| *byte == b'|').enumerate();
    let value = parts.flat_map(|(at, part)| part.repeat(if at % 2 == 1 { usize::from(*repeats) } else { 1 })).collect();
    let key = format!("p/{}a", "a/".repeat(usize::from(*folders)));
    let stored = build_entry(key, value, FORMATS[usize::from(*format) % FORMATS.len()]);
    let thread = std::thread::Builder::new().stack_size(2 << 20).spawn(move || check(&stored));
    thread.expect("a thread").join().expect("the check passes");
});
