//! Flattens nested names and values into keys, whatever the file's format.

use super::converted::{Converted, FILE_BYTES_MAX, NULL_NOTE, Pair};
use serde_json::Value;
use tenure_model::limits::KEY_BYTES_MAX;
use tenure_schema::literals::to_json_literal;
use tenure_schema::scalars::choose_type_hint;
use tenure_schema::tree::{Member, Tree};

const AMBIGUOUS_NOTE: &str = "in a list, a value such as 0644 or 1_000 is stored as a string, because YAML's versions \
    read it differently. For a number, write 0o644 or 1000. For a string, put it in quotes";

/// Makes one key per value, by joining the names on its path. The tree starts on `line`.
pub(super) fn flatten(tree: Tree, line: usize, separator: &str) -> Result<Converted, String> {
    let Tree::Map(members) = tree else {
        return Err(format!("line {line}: the top level must be a map of names to values"));
    };
    let mut flattener = Flattener { separator, converted: Converted::default(), key_bytes: 0 };
    flattener.add_members(b"", &[], members)?;
    Ok(flattener.converted)
}

/// Writes the tree as JSON. Returns `None` if it holds bytes that are not UTF-8.
fn write_json(tree: &Tree, json: &mut String) -> Option<()> {
    let quoted = |text: &[u8]| Some(Value::from(std::str::from_utf8(text).ok()?).to_string());
    match tree {
        Tree::Text(text) => json.push_str(&quoted(text)?),
        Tree::Literal(text) => json.push_str(to_json_literal(text).as_ref().unwrap_or(text)),
        Tree::Ambiguous(text) => json.push_str(&quoted(text.as_bytes())?),
        Tree::List(items) => {
            json.push('[');
            for (at, item) in items.iter().enumerate() {
                json.extend((at > 0).then_some(','));
                write_json(item, json)?;
            }
            json.push(']');
        }
        Tree::Map(members) => {
            json.push('{');
            for (at, member) in members.iter().enumerate() {
                json.extend((at > 0).then_some(','));
                json.extend([&quoted(&member.name)?, ":"]);
                write_json(&member.value, json)?;
            }
            json.push('}');
        }
    }
    Some(())
}

struct Flattener<'a> {
    separator: &'a str,
    converted: Converted,
    /// Total size of the keys so far. Each key repeats the names above it, so this can be far larger than the file.
    key_bytes: u64,
}

impl Flattener<'_> {
    fn add_members(&mut self, prefix: &[u8], folder_ends: &[usize], members: Vec<Member>) -> Result<(), String> {
        for Member { name, line, value } in members {
            let key = [prefix, &name].concat();
            check_key_length(line, &key)?;
            self.key_bytes += key.len() as u64;
            check_total_key_bytes(line, self.key_bytes)?;
            let (content_type, folders) =
                (choose_type_hint(&value), folder_ends.iter().map(|end| key.len() - end).collect());
            let pair = match value {
                Tree::Text(value) => Pair::new(line, key, value),
                Tree::Literal(null) if null == "null" => {
                    self.converted.add_note(line, NULL_NOTE);
                    Pair::new(line, key, "")
                }
                Tree::Literal(text) | Tree::Ambiguous(text) => Pair::new(line, key, text),
                Tree::Map(members) if !members.is_empty() => {
                    self.add_members(
                        &[&key, self.separator.as_bytes()].concat(),
                        &[folder_ends, &[key.len()]].concat(),
                        members,
                    )?;
                    continue;
                }
                // Lists and empty maps cannot be flattened, so they are stored as JSON.
                whole => {
                    self.note_ambiguous_numbers(line, &whole);
                    let mut json = String::new();
                    let refusal = || format!("line {line}: a list is stored as JSON, which cannot hold binary data");
                    write_json(&whole, &mut json).ok_or_else(refusal)?;
                    Pair::new(line, key, json).with_field("content_type", Some("application/json"))
                }
            };
            self.converted.pairs.push(Pair { content_type, folders: Some(folders), ..pair });
        }
        Ok(())
    }

    /// No schema or program can read such a value as a number later, because values within a list are not converted.
    fn note_ambiguous_numbers(&mut self, line: usize, tree: &Tree) {
        match tree {
            Tree::Ambiguous(_) => self.converted.add_note(line, AMBIGUOUS_NOTE),
            Tree::List(items) => items.iter().for_each(|item| self.note_ambiguous_numbers(line, item)),
            Tree::Map(members) => members.iter().for_each(|each| self.note_ambiguous_numbers(each.line, &each.value)),
            Tree::Text(_) | Tree::Literal(_) => {}
        }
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
