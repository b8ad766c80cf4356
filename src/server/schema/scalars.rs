//! The types of single values. `docs/configuration.md` defines them, and `tests/document.json` has the cases.
//!
//! A value is stored as it was written. Where that text alone would be misread, its content type is a hint. This module
//! must not know what a schema says.

use super::formats::{Format, parse_json};
use super::literals::{read_ambiguous_number, to_json_literal};
use super::tree::Tree;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Marks a string that looks like JSON, such as `1.10`.
const STRING_HINT: &str = "text/plain; type=string";
/// Marks null, which is stored as an empty value, and spellings that JSON lacks, such as `True`.
const YAML_HINT: &str = "application/yaml";

/// How a value reads if nothing asks for a type.
#[derive(Debug)]
pub(super) struct Scalar {
    /// What it is if it is not text.
    pub(super) json: Option<Value>,
    pub(super) prefers_text: bool,
}

impl Scalar {
    /// Returns `None` for a whole file in the format that its content type names.
    pub(super) fn read(text: &str, content_type: Option<&str>) -> Option<Self> {
        let parse = |text: &str| parse_json(text).ok().filter(|json| !json.is_string());
        match content_type.and_then(Format::from_content_type) {
            None => Some(Self { json: parse(text), prefers_text: content_type == Some(STRING_HINT) }),
            Some(Format::Yaml) => match spell_as_json(text) {
                Some(literal) => Some(Self { json: parse(&literal), prefers_text: false }),
                None => Some(Self { json: Some(read_ambiguous_number(text)?), prefers_text: true }),
            },
            Some(_) => None,
        }
    }
}

fn spell_as_json(text: &str) -> Option<String> {
    to_json_literal(if text.is_empty() { "null" } else { text })
}

/// Returns the content type that keeps a value from being misread, if it needs one.
#[must_use]
pub fn choose_type_hint(value: &Tree) -> Option<&'static str> {
    let is_json = |text: &[u8]| serde_json::from_slice::<IgnoredAny>(text).is_ok();
    match value {
        Tree::Text(text) => (is_json(text) && !text.trim_ascii_start().starts_with(b"\"")).then_some(STRING_HINT),
        Tree::Literal(text) => (text == "null" || !is_json(text.as_bytes())).then_some(YAML_HINT),
        Tree::Ambiguous(_) => Some(YAML_HINT),
        Tree::List(_) | Tree::Map(_) => None,
    }
}

/// Whether a content type only says how to read a single value.
#[must_use]
pub fn is_type_hint(content_type: &str, value: &[u8]) -> bool {
    let is_scalar = |text| Scalar::read(text, Some(content_type)).is_some();
    content_type == STRING_HINT || (content_type == YAML_HINT && str::from_utf8(value).is_ok_and(is_scalar))
}
