//! Fuzzes the JSON reader. It must accept what `serde_json` accepts and read the same values, except where it is
//! stricter by design. It includes the reader's source file, which must not depend on the rest of `api`.

#![no_main]

#[expect(dead_code, reason = "only the parser is called")]
#[path = "../../src/server/api/json/read.rs"]
mod read;

use read::{Node, Value};
use serde_json::Value as Json;

/// Converts our tree to serde's. Checks on the way that each node's original bytes hold exactly that node.
fn to_serde(node: &Node<'_>) -> Json {
    assert_eq!(node.raw, node.raw.trim_ascii());
    assert_eq!(read::parse(node.raw).as_ref(), Ok(node));
    match &node.value {
        Value::Null => Json::Null,
        Value::Bool(value) => Json::Bool(*value),
        Value::Number(text) => Json::Number(text.parse().expect("a JSON number")),
        Value::String(text) => Json::String(text.to_string()),
        Value::Array(items) => items.clone().map(|node| to_serde(&node)).collect(),
        Value::Object(fields) => fields.clone().map(|(name, node)| (name.to_string(), to_serde(&node))).collect(),
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    match (read::parse(bytes), serde_json::from_slice::<Json>(bytes)) {
        (Ok(ours), Ok(theirs)) => assert_eq!(to_serde(&ours), theirs),
        (Err(ours), Err(_)) => assert!(ours.at <= bytes.len()),
        // serde_json keeps the last of two equal names.
        (Err(ours), Ok(_)) => assert!(ours.what.ends_with("is given twice"), "{ours}"),
        // serde_json refuses numbers beyond f64, and allows one level of nesting less, except in a raw value.
        (Ok(_), Err(theirs)) => {
            let message = theirs.to_string();
            assert!(message.starts_with("number out of range") || message.starts_with("recursion limit"), "{message}");
            serde_json::from_slice::<&serde_json::value::RawValue>(bytes).expect("valid JSON");
        }
    }
});
