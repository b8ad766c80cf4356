//! Renders entries in formats that other programs read: shell variables, YAML and Java properties.
//!
//! Names are relative to the requested prefix. Anything that a format cannot represent is an error and is never altered
//! to fit: two keys that would get the same name, or a value that is not text.

use crate::client::quote;
use crate::exit::CliError;
use crate::output::escape_bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;

/// YAML accepts longer names only as explicit keys, after `?`.
pub(super) const YAML_NAME_CHARS_MAX: usize = 1024;

/// Key and value, byte for byte.
pub type Pair = (Vec<u8>, Vec<u8>);

/// A value under its name in a format.
#[derive(Debug)]
pub struct NamedValue {
    /// What an error calls it: its key, and its place if it is in a list.
    pub key: Vec<u8>,
    /// `None` if the key makes no name.
    pub name: Option<String>,
    pub value: Vec<u8>,
}

impl NamedValue {
    /// Names the setting as a variable, in the key's own case.
    pub fn from_pair_as_variable((key, value): Pair, prefix: &[u8]) -> Self {
        let name = std::str::from_utf8(relative_key(&key, prefix)).ok().and_then(to_variable_name);
        Self { key, name, value }
    }
}

/// Returns what to do about two keys that give the same name, if a list and its items may both be stored.
pub fn advise_on_numbered_keys(one: &[u8], other: &[u8]) -> Option<&'static str> {
    let advice = "if a list's items are also stored as keys of their own, delete those";
    (one.contains(&b'[') && other.contains(&b'[')).then_some(advice)
}

/// Renders `DB_HOST='db 1'` lines that are safe to `source`.
pub fn render_env(mut settings: Vec<NamedValue>) -> Result<String, CliError> {
    settings.iter_mut().flat_map(|setting| &mut setting.name).for_each(|name| name.make_ascii_uppercase());
    render_lines(&settings, |name, value| {
        if value.contains('\0') { None } else { Some(format!("{name}={}\n", quote(value.as_bytes()))) }
    })
}

/// Renders `db.host=db 1` lines.
pub fn render_properties(settings: &[NamedValue]) -> Result<String, CliError> {
    render_lines(settings, |name, value| {
        Some(format!("{}={}\n", escape_property(name, true), escape_property(value, false)))
    })
}

/// Renders a flat YAML map. Names and text values are JSON strings, which are valid YAML.
pub fn render_yaml(pairs: &[Pair], prefix: &[u8]) -> Result<String, CliError> {
    let mut text = String::new();
    for (key, value) in pairs {
        let name = match std::str::from_utf8(relative_key(key, prefix)) {
            Ok(name) if quote_for_yaml(name).chars().count() > YAML_NAME_CHARS_MAX => {
                format!("? {}\n", quote_for_yaml(name))
            }
            Ok(name) => quote_for_yaml(name),
            Err(_) => format!("? !!binary {}\n", STANDARD.encode(relative_key(key, prefix))),
        };
        let value = match std::str::from_utf8(value) {
            Ok(value) => quote_for_yaml(value),
            Err(_) => format!("!!binary {}", STANDARD.encode(value)),
        };
        text.push_str(&format!("{name}: {value}\n"));
    }
    if text.is_empty() {
        text.push_str("{}\n");
    }
    Ok(text)
}

/// Quotes a string as JSON, and also escapes the characters that YAML forbids or reads as line breaks.
pub(super) fn quote_for_yaml(text: &str) -> String {
    escape_for_yaml(&serde_json::Value::from(text).to_string())
}

/// Escapes the characters that JSON allows in a string, and YAML does not.
pub(super) fn escape_for_yaml(json: &str) -> String {
    let mut escaped = String::new();
    for c in json.chars() {
        match c {
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            _ => escaped.push(c),
        }
    }
    escaped
}

pub(super) fn relative_key<'a>(key: &'a [u8], prefix: &[u8]) -> &'a [u8] {
    match key.strip_prefix(prefix) {
        Some(rest) if !rest.is_empty() => rest,
        _ => key,
    }
}

fn render_lines(settings: &[NamedValue], line_of: impl Fn(&str, &str) -> Option<String>) -> Result<String, CliError> {
    let mut text = String::new();
    let mut taken: BTreeMap<String, &[u8]> = BTreeMap::new();
    for NamedValue { key, name, value } in settings {
        let refuse = |why: &str| Err(CliError::other(format!("{}: {why}; use -o json or yaml", escape_bytes(key))));
        let Some(name) = name else { return refuse("the key cannot be converted to a variable name") };
        let line = std::str::from_utf8(value).ok().and_then(|value| line_of(name, value));
        let Some(line) = line else { return refuse("the value is not text") };
        if let Some(other) = taken.insert(name.clone(), key) {
            let advice = advise_on_numbered_keys(key, other).unwrap_or("use -o json or yaml");
            let (key, other) = (escape_bytes(key), escape_bytes(other));
            return Err(CliError::other(format!("{key}: {other} maps to the same name, {name}; {advice}")));
        }
        text.push_str(&line);
    }
    Ok(text)
}

pub(super) fn to_variable_name(key: &str) -> Option<String> {
    let name: String = key.trim_matches('/').chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    match name.chars().next() {
        None => None,
        Some(first) if first.is_ascii_digit() => Some(format!("_{name}")),
        Some(_) => Some(name),
    }
}

/// Escapes text for `java.util.Properties`, which reads ISO 8859-1 with `\uXXXX` for other characters.
fn escape_property(text: &str, is_name: bool) -> String {
    let mut escaped = String::new();
    for (index, c) in text.chars().enumerate() {
        match c {
            '\\' => escaped.push_str(r"\\"),
            '\n' => escaped.push_str(r"\n"),
            '\r' => escaped.push_str(r"\r"),
            '\t' => escaped.push_str(r"\t"),
            ' ' if is_name || index == 0 => escaped.push_str(r"\ "),
            ':' | '=' if is_name => escaped.extend(['\\', c]),
            '#' | '!' if is_name && index == 0 => escaped.extend(['\\', c]),
            ' '..='~' => escaped.push(c),
            _ => {
                let mut units = [0; 2];
                for unit in c.encode_utf16(&mut units) {
                    escaped.push_str(&format!("\\u{unit:04x}"));
                }
            }
        }
    }
    escaped
}

#[cfg(test)]
pub(super) mod tests {
    use super::{BTreeMap, CliError, NamedValue, Pair, render_yaml};
    use crate::formats::indexed::to_property_name;
    use std::process::Command;

    pub(in crate::formats) fn render_env(pairs: &[Pair], prefix: &[u8]) -> Result<String, CliError> {
        super::render_env(pairs.iter().map(|pair| NamedValue::from_pair_as_variable(pair.clone(), prefix)).collect())
    }

    pub(in crate::formats) fn render_properties(pairs: &[Pair], prefix: &[u8]) -> Result<String, CliError> {
        let to_named_value = |(key, value): Pair| NamedValue { name: to_property_name(&key, prefix), key, value };
        super::render_properties(&pairs.iter().cloned().map(to_named_value).collect::<Vec<_>>())
    }

    fn to_byte_pairs(pairs: &[(&str, &str)]) -> Vec<Pair> {
        pairs.iter().map(|(key, value)| (key.as_bytes().to_vec(), value.as_bytes().to_vec())).collect()
    }

    #[test]
    fn env_lines_survive_a_shell() {
        let value = "it's \"$HOME\" `x` \\ two\nlines";
        let text = render_env(&to_byte_pairs(&[("app/db/host", value), ("app/1st", "x")]), b"app/").unwrap();
        assert!(text.starts_with("DB_HOST='it"), "{text}");
        assert!(text.ends_with("\n_1ST=x\n"), "{text}");
        let output = Command::new("sh").arg("-c").arg(format!("{text}\nprintf %s \"$DB_HOST\"")).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), value);
    }

    #[test]
    fn keys_that_map_to_the_same_name_are_rejected() {
        let error = render_env(&to_byte_pairs(&[("a/b", "1"), ("a_b", "2")]), b"").unwrap_err();
        assert_eq!(error.to_string(), "a_b: a/b maps to the same name, A_B; use -o json or yaml");
        assert!(render_properties(&to_byte_pairs(&[("a/b", "1"), ("a.b", "2")]), b"").is_err());
        assert!(render_yaml(&to_byte_pairs(&[("a/b", "1"), ("a.b", "2")]), b"").is_ok());
    }

    #[test]
    fn only_yaml_can_render_binary_values() {
        let binary = vec![(b"k".to_vec(), b"\xff\x00".to_vec())];
        assert!(render_env(&binary, b"").is_err() && render_properties(&binary, b"").is_err());
        assert_eq!(render_yaml(&binary, b"").unwrap(), "\"k\": !!binary /wA=\n");
        assert!(render_env(&[(b"k".to_vec(), b"a\0b".to_vec())], b"").is_err());
    }

    #[test]
    fn properties_escape_special_characters() {
        let text = render_properties(&to_byte_pairs(&[("a/b c", " grün=1 \u{1f600}\\"), ("#x:y", "2")]), b"").unwrap();
        assert_eq!(text, "a.b\\ c=\\ gr\\u00fcn=1 \\ud83d\\ude00\\\\\n\\#x\\:y=2\n");
    }

    #[test]
    fn rendered_yaml_round_trips() {
        let text =
            render_yaml(&to_byte_pairs(&[("app/on", "yes"), ("app/n: #1", "two\nlines\t\"q\"")]), b"app/").unwrap();
        let back: BTreeMap<String, String> = serde_saphyr::from_str(&text).unwrap();
        assert_eq!(back["on"], "yes");
        assert_eq!(
            render_yaml(&to_byte_pairs(&[("a", "1\u{85}2\u{7f}")]), b"").unwrap(),
            "\"a\": \"1\\u00852\\u007f\"\n"
        );
        assert_eq!(back["n: #1"], "two\nlines\t\"q\"");
        assert_eq!(render_yaml(&[], b"").unwrap(), "{}\n");
    }

    #[test]
    fn key_equal_to_the_prefix_keeps_its_full_name() {
        assert_eq!(render_env(&to_byte_pairs(&[("app/", "1")]), b"app/").unwrap(), "APP=1\n");
    }
}
