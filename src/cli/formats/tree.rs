//! A tree of nested names and values, independent of the file format.

use super::converted::{Converted, FILE_BYTES_MAX, Pair};
use crate::model::limits::KEY_BYTES_MAX;
use serde_json::Value;

/// Maximum nesting depth.
const DEPTH_MAX: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Tree {
    Text(Vec<u8>),
    /// A number, `true`, `false` or `null`, as it was written.
    Literal(String),
    List(Vec<Tree>),
    Map(Vec<Member>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) name: Vec<u8>,
    pub(super) line: usize,
    pub(super) value: Tree,
}

impl Tree {
    pub(super) fn from_text(text: &str) -> Self {
        Self::Text(text.as_bytes().to_vec())
    }

    /// Flattens the tree into one key per value, by joining the names on its path. The tree starts on `line`.
    pub(super) fn flatten(self, line: usize, separator: &str) -> Result<Converted, String> {
        let Self::Map(members) = self else {
            return Err(format!("line {line}: the top level must be a map of names to values"));
        };
        let mut flattener = Flattener { separator, converted: Converted::default(), key_bytes: 0 };
        flattener.add_members(b"", members)?;
        Ok(flattener.converted)
    }

    /// Writes the tree as JSON. Returns `None` if it holds bytes that are not UTF-8.
    fn write_json(&self, json: &mut String) -> Option<()> {
        let quoted = |text: &[u8]| Some(Value::from(std::str::from_utf8(text).ok()?).to_string());
        match self {
            Self::Text(text) => json.push_str(&quoted(text)?),
            Self::Literal(text) => json.push_str(to_json_literal(text).as_ref().unwrap_or(text)),
            Self::List(items) => {
                json.push('[');
                for (at, item) in items.iter().enumerate() {
                    json.extend((at > 0).then_some(','));
                    item.write_json(json)?;
                }
                json.push(']');
            }
            Self::Map(members) => {
                json.push('{');
                for (at, member) in members.iter().enumerate() {
                    json.extend((at > 0).then_some(','));
                    json.extend([&quoted(&member.name)?, ":"]);
                    member.value.write_json(json)?;
                }
                json.push('}');
            }
        }
        Some(())
    }
}

struct Flattener<'a> {
    separator: &'a str,
    converted: Converted,
    /// Total size of the keys so far. Each key repeats the names above it, so this can be far larger than the file.
    key_bytes: u64,
}

impl Flattener<'_> {
    fn add_members(&mut self, prefix: &[u8], members: Vec<Member>) -> Result<(), String> {
        for Member { name, line, value } in members {
            let key = [prefix, &name].concat();
            check_key_length(line, &key)?;
            self.key_bytes += key.len() as u64;
            check_total_key_bytes(line, self.key_bytes)?;
            let pair = match value {
                Tree::Text(value) => Pair::new(line, key, value),
                Tree::Literal(null) if null == "null" => {
                    self.converted.add_note(line, "null is stored as an empty value");
                    Pair::new(line, key, "")
                }
                Tree::Literal(text) => Pair::new(line, key, text),
                Tree::Map(members) if !members.is_empty() => {
                    self.add_members(&[&key, self.separator.as_bytes()].concat(), members)?;
                    continue;
                }
                // Lists and empty maps cannot be flattened, so they are stored as JSON.
                whole => {
                    let mut json = String::new();
                    let refusal = || format!("line {line}: a list is stored as JSON, which cannot hold binary data");
                    whole.write_json(&mut json).ok_or_else(refusal)?;
                    Pair::new(line, key, json).with_field("content_type", Some("application/json"))
                }
            };
            self.converted.pairs.push(pair);
        }
        Ok(())
    }
}

pub(super) fn check_key_length(line: usize, key: &[u8]) -> Result<(), String> {
    if key.len() > KEY_BYTES_MAX {
        return Err(format!(
            "line {line}: the key is {} bytes long, the limit is {KEY_BYTES_MAX}; shorten it",
            key.len()
        ));
    }
    Ok(())
}

pub(super) fn check_total_key_bytes(line: usize, bytes: u64) -> Result<(), String> {
    if bytes > FILE_BYTES_MAX {
        return Err(format!("line {line}: the keys exceed the limit of {} MiB; split the file", FILE_BYTES_MAX >> 20));
    }
    Ok(())
}

pub(super) fn check_depth(line: usize, depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        return Err(format!("line {line}: the nesting exceeds the limit of {DEPTH_MAX} levels; flatten it"));
    }
    Ok(())
}

/// Spells a number, a boolean or `null` of YAML or TOML as JSON does. Returns `None` for any other text.
pub(super) fn to_json_literal(text: &str) -> Option<String> {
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
