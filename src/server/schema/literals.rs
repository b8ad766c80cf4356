//! Reads the spellings of numbers, booleans and null that YAML and TOML allow. This module must not know content types
//! or what a schema says.

use serde_json::Value;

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
    serde_json::from_str::<serde_json::Number>(&number).is_ok().then_some(number)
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
