//! The types of single values. `docs/configuration.md` defines them, and `tests/document.json` has the cases.
//!
//! A value is stored as it was written. Where that text alone would be misread, its content type is a mark. This module
//! must not know what a schema says.

use super::formats::Format;
use super::tree::Tree;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Marks a string that looks like JSON, such as `1.10`.
const STRING_MARK: &str = "text/plain; type=string";
/// Marks null, which is stored as an empty value, and spellings that JSON lacks, such as `True`.
const YAML_MARK: &str = "application/yaml";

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
        let parse = |text: &str| serde_json::from_str(text).ok().filter(|json: &Value| !json.is_string());
        match content_type.and_then(Format::from_content_type) {
            None => Some(Self { json: parse(text), prefers_text: content_type == Some(STRING_MARK) }),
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
pub fn choose_type_mark(value: &Tree) -> Option<&'static str> {
    let is_json = |text: &[u8]| serde_json::from_slice::<IgnoredAny>(text).is_ok();
    match value {
        Tree::Text(text) => (is_json(text) && !text.trim_ascii_start().starts_with(b"\"")).then_some(STRING_MARK),
        Tree::Literal(text) => (text == "null" || !is_json(text.as_bytes())).then_some(YAML_MARK),
        Tree::Ambiguous(_) => Some(YAML_MARK),
        Tree::List(_) | Tree::Map(_) => None,
    }
}

/// Whether a content type only says how to read a single value.
#[must_use]
pub fn is_type_mark(content_type: &str, value: &[u8]) -> bool {
    let is_scalar = |text| Scalar::read(text, Some(content_type)).is_some();
    content_type == STRING_MARK || (content_type == YAML_MARK && str::from_utf8(value).is_ok_and(is_scalar))
}

/// Spells a number, a boolean or `null` of YAML or TOML as JSON does. Returns `None` for any other text.
#[must_use]
pub fn to_json_literal(text: &str) -> Option<String> {
    let in_base = |prefix, base| {
        u64::from_str_radix(text.strip_prefix(prefix).filter(|digits: &&str| !digits.starts_with('+'))?, base).ok()
    };
    if let Some(number) = in_base("0x", 16).or_else(|| in_base("0o", 8)) {
        return Some(number.to_string());
    }
    if matches!(text, "true" | "True" | "TRUE" | "false" | "False" | "FALSE" | "null") {
        return Some(text.to_ascii_lowercase());
    }
    let (sign, digits) = (if text.starts_with('-') { "-" } else { "" }, text.strip_prefix(['+', '-']).unwrap_or(text));
    let number = match digits.as_bytes() {
        [b'.', ..] => format!("{sign}0{digits}"),
        [b'0'..=b'9', .., b'.'] => format!("{sign}{digits}0"),
        [b'0'..=b'9', ..] => format!("{sign}{digits}"),
        _ => return None,
    };
    matches!(serde_json::from_str(&number), Ok(Value::Number(_))).then_some(number)
}

/// Reads `0755`, `0b11` and `1_000` as Helm does.
#[must_use]
pub fn read_ambiguous_number(text: &str) -> Option<Value> {
    let (sign, digits) = (if text.starts_with('-') { "-" } else { "" }, text.strip_prefix(['+', '-']).unwrap_or(text));
    if !digits.starts_with(|first: char| first.is_ascii_digit()) || digits.contains(['+', '-']) {
        return None;
    }
    let digits = digits.replace('_', "");
    let whole = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)]
        .into_iter()
        .find_map(|(prefix, base)| i64::from_str_radix(&format!("{sign}{}", digits.strip_prefix(prefix)?), base).ok());
    let is_fraction = digits.contains('.') && digits.bytes().all(|byte| byte == b'.' || byte.is_ascii_digit());
    let fraction = || format!("{sign}{digits}").parse::<f64>().ok().filter(|number| is_fraction && number.is_finite());
    whole.map(Value::from).or_else(|| fraction().map(Value::from))
}
