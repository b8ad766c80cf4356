//! How one stored value reads as text or as JSON. The manual defines it, and `tests/document.json` has the cases.
//!
//! This module must not know the program's type.

use serde_json::Value;

const STRING_HINT: &str = "text/plain; type=string";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) text: String,
    pub(super) content_type: Option<String>,
}

#[derive(Debug)]
pub(super) struct Reading {
    /// What a string field gets.
    pub(super) text: String,
    /// What any other field gets.
    pub(super) json: Value,
    /// Whether a field that takes both gets the text.
    pub(super) prefers_text: bool,
    /// Whether it is a file's null. The text `null` is still text for an optional string.
    pub(super) is_null: bool,
}

impl Stored {
    pub(super) fn read(&self) -> Reading {
        let (text, content_type) = (&self.text, self.content_type.as_deref().unwrap_or_default());
        let format = content_type.split(';').next().and_then(|name| name.trim().rsplit(['/', '+']).next());
        let format = format.unwrap_or_default().trim_start_matches("x-").to_ascii_lowercase();
        let word = if format == "yaml" || format == "yml" { read_yaml_word(text) } else { None };
        let (json, prefers_text) = word.unwrap_or_else(|| {
            let json = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text.as_str()));
            let prefers_text = json.is_string() || content_type == STRING_HINT;
            (json, prefers_text)
        });
        let is_null = json.is_null() && (text.is_empty() || format == "json");
        let text = json.as_str().filter(|_| format == "json").unwrap_or(text).to_owned();
        Reading { text, json, prefers_text, is_null }
    }
}

/// Also returns whether the word is text unless a number is asked for, as `0755` and `1_000` are.
fn read_yaml_word(text: &str) -> Option<(Value, bool)> {
    match text {
        "" => return Some((Value::Null, false)),
        "True" | "TRUE" => return Some((true.into(), false)),
        "False" | "FALSE" => return Some((false.into(), false)),
        _ => {}
    }
    let (sign, digits) = (if text.starts_with('-') { "-" } else { "" }, text.strip_prefix(['+', '-']).unwrap_or(text));
    if !digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') || digits == "." {
        return None;
    }
    let (before, after) =
        (if digits.starts_with('.') { "0" } else { "" }, if digits.ends_with('.') { "0" } else { "" });
    if let Ok(number) = format!("{sign}{before}{digits}{after}").parse() {
        return Some((Value::Number(number), false));
    }
    let plain = digits.replace('_', "");
    let whole = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)]
        .into_iter()
        .find_map(|(start, base)| i128::from_str_radix(&format!("{sign}{}", plain.strip_prefix(start)?), base).ok());
    let number = match whole {
        Some(whole) => serde_json::Number::from_i128(whole)?,
        None => serde_json::Number::from_f64(format!("{sign}{plain}").parse().ok()?)?,
    };
    Some((number.into(), !(plain == text && (text.starts_with("0x") || text.starts_with("0o")))))
}
