//! Turns the keys under a prefix back into nested data.
//!
//! Invariant: reading the YAML or JSON gives the same keys and values, except that JSON respells words such as `True`.
//! Where a key is also a folder, the keys in that folder keep the slash in their names.

use super::numbers::{YAML_COPIED_BYTES_MAX, spell_value};
use super::prefix_schema::PrefixSchema;
use super::render::{YAML_NAME_CHARS_MAX, escape_for_yaml, quote_for_yaml};
use super::{Form, Layout, convert};
use crate::client::Entry;
use crate::exit::CliError;
use crate::output::escape_bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use tenure_schema::literals::{read_ambiguous_number, to_json_literal};
use tenure_schema::scalars::is_type_hint;
use tenure_schema::yaml::YamlReader;

/// Words that a reader of YAML 1.1 does not take as text.
const YAML_WORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];

#[derive(Debug)]
pub enum Nested<'a> {
    Leaf { entry: &'a Entry, is_text: bool },
    Map(BTreeMap<String, Nested<'a>>),
}

fn name_entries<'a>(entries: &'a [Entry], prefix: &[u8]) -> Result<Vec<(&'a str, &'a Entry)>, CliError> {
    let name = |entry: &'a Entry| {
        let name = entry.key.as_deref().and_then(|key| key.get(prefix.len()..));
        let problem = || format!("{}: the name is not text; use `tenure export`", escape_bytes(&entry.key_bytes()));
        Ok((name.ok_or_else(|| CliError::other(problem()))?, entry))
    };
    entries.iter().map(name).collect()
}

/// Returns the data for a template's `config()`.
pub fn read_document(entries: &[Entry], prefix: &[u8], schema: &PrefixSchema) -> Result<Value, CliError> {
    entries.iter().try_for_each(|entry| require_text(entry).map(drop))?;
    Ok(schema.read(name_entries(entries, prefix)?.into_iter()).json)
}

/// Returns the settings of a key that is named like a YAML or TOML file, or null if it is not valid.
/// A list, an empty file or one with several documents has none.
pub fn parse_stored_file(entry: &Entry) -> Option<Value> {
    let extension = entry.key.as_deref()?.rsplit_once('.')?.1.to_ascii_lowercase();
    let content_type = matches!(&*extension, "yaml" | "yml" | "toml").then(|| format!("application/{extension}"))?;
    let file = Entry { content_type: Some(content_type), ..entry.clone() };
    let mut settings = PrefixSchema::default().read([("file", &file)].into_iter()).json["file"].take();
    // A file that cannot be parsed comes back as its text.
    let is_invalid = settings.as_str().is_some_and(|text| Some(text) == entry.value.as_deref());
    spell_value(&mut settings, entry);
    let is_invalid = is_invalid && (extension == "toml" || !has_several_documents(entry.value.as_deref()?));
    if is_invalid { Some(Value::Null) } else { Some(settings).filter(Value::is_object) }
}

fn has_several_documents(yaml: &str) -> bool {
    let mut reader = YamlReader::new(yaml, YAML_COPIED_BYTES_MAX);
    let mut documents = std::iter::from_fn(|| reader.read_document().transpose());
    documents.try_fold(0, |count, document| document.map(|_| count + 1)).is_ok_and(|count| count > 1)
}

impl<'a> Nested<'a> {
    pub fn from_entries(entries: &'a [Entry], prefix: &[u8], schema: &PrefixSchema) -> Result<Self, CliError> {
        let named = name_entries(entries, prefix)?;
        let typed_keys = schema.read(named.iter().copied()).typed_keys;
        let to_leaf = |(name, entry): (&str, _)| {
            (schema.split_key(name), Self::Leaf { entry, is_text: !typed_keys.contains(name.as_bytes()) })
        };
        Ok(Self::from_paths(named.into_iter().map(to_leaf).collect(), 0))
    }

    /// The first `depth` names of all paths are the same.
    fn from_paths(leaves: Vec<(Vec<String>, Self)>, depth: usize) -> Self {
        let ends_here = leaves.iter().filter(|(path, _)| path.len() == depth + 1);
        let keys: BTreeSet<String> = ends_here.map(|(path, _)| path[depth].clone()).collect();
        let (mut members, mut folders) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (path, leaf) in leaves {
            if keys.contains(&path[depth]) {
                members.insert(path[depth..].join("/"), leaf);
            } else {
                folders.entry(path[depth].clone()).or_default().push((path, leaf));
            }
        }
        members.extend(folders.into_iter().map(|(name, inner)| (name, Self::from_paths(inner, depth + 1))));
        Self::Map(members)
    }

    /// Returns the data for a template's `tree()`: values that are stored as JSON are parsed, and the others are text.
    pub fn to_data(&self) -> Result<Value, CliError> {
        match self {
            Self::Leaf { entry, .. } => {
                let text = require_text(entry)?;
                Ok(is_json(entry).then(|| serde_json::from_str(text).ok()).flatten().unwrap_or_else(|| text.into()))
            }
            Self::Map(members) => members.iter().map(|(name, inner)| Ok((name.clone(), inner.to_data()?))).collect(),
        }
    }

    pub fn to_json_text(&self) -> Result<String, CliError> {
        let mut text = String::new();
        self.write_json(&mut text, 0)?;
        Ok(text + "\n")
    }

    fn write_json(&self, out: &mut String, indent: usize) -> Result<(), CliError> {
        match self {
            Self::Leaf { entry, is_text } => {
                let text = require_text(entry)?;
                out.push_str(&format_bare(entry, text, *is_text, Form::Json).unwrap_or_else(|| quote_for_yaml(text)));
            }
            Self::Map(members) if members.is_empty() => out.push_str("{}"),
            Self::Map(members) => {
                for (at, (name, inner)) in members.iter().enumerate() {
                    let (opening, margin) = (if at == 0 { '{' } else { ',' }, " ".repeat(indent + 2));
                    out.push_str(&format!("{opening}\n{margin}{}: ", quote_for_yaml(name)));
                    inner.write_json(out, indent + 2)?;
                }
                out.push_str(&format!("\n{}}}", " ".repeat(indent)));
            }
        }
        Ok(())
    }

    pub fn to_yaml(&self) -> String {
        let mut text = String::new();
        self.write_yaml(&mut text, 0);
        if text.is_empty() { "{}\n".to_owned() } else { text }
    }

    fn write_yaml(&self, out: &mut String, indent: usize) {
        let (Self::Map(members), margin) = (self, " ".repeat(indent)) else { return };
        for (name, inner) in members {
            let name = format_yaml_text(name);
            out.push_str(&match name.chars().count() > YAML_NAME_CHARS_MAX {
                true => format!("{margin}? {name}\n{margin}:"),
                false => format!("{margin}{name}:"),
            });
            if let Self::Leaf { entry, is_text } = inner {
                out.push(' ');
                out.push_str(&match entry.value.as_deref() {
                    Some(text) => {
                        format_bare(entry, text, *is_text, Form::Yaml).unwrap_or_else(|| format_yaml_text(text))
                    }
                    None => format!("!!binary {}", STANDARD.encode(entry.value_bytes())),
                });
            }
            out.push('\n');
            inner.write_yaml(out, indent + 2);
        }
    }
}

pub fn require_text(entry: &Entry) -> Result<&str, CliError> {
    let problem = || CliError::other(format!("{}: the value is not text", escape_bytes(&entry.key_bytes())));
    entry.value.as_deref().ok_or_else(problem)
}

fn is_json(entry: &Entry) -> bool {
    entry.content_type.as_deref() == Some("application/json")
}

/// Writes a value without quotes, if it is not text and is read back unchanged.
fn format_bare(entry: &Entry, text: &str, is_text: bool, form: Form) -> Option<String> {
    let word = if text.is_empty() { "null" } else { text };
    if entry.content_type.as_deref().is_some_and(|kind| kind.ends_with("yaml") && is_type_hint(kind, text.as_bytes())) {
        return match to_json_literal(word) {
            // A word such as `0755` is a number to some readers of the file, so it is written as it was.
            None if form == Form::Yaml => Some(word.to_owned()),
            None => read_ambiguous_number(word).filter(|_| !is_text).map(|number| number.to_string()),
            Some(json) => (!is_text).then(|| if form == Form::Yaml { word.to_owned() } else { json }),
        };
    }
    let is_candidate = !is_text && serde_json::from_str::<Value>(text).is_ok();
    let (bare, layout) =
        (is_candidate.then(|| escape_for_yaml(text))?, Layout { separator: "/", profiles: &[], documents: None });
    let read = convert(&format!("{{\"v\": {bare}}}"), form, layout).ok()?;
    matches!(&read.pairs[..], [pair] if pair.key == b"v" && pair.value == text.as_bytes()).then_some(bare)
}

fn format_yaml_text(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && !YAML_WORDS.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_plain { text.to_owned() } else { quote_for_yaml(text) }
}

/// Keeps the spellings in the data that was made from `nested`.
pub fn spell_nested(json: &mut Value, nested: &Nested<'_>) {
    match nested {
        Nested::Leaf { entry, .. } => spell_value(json, entry),
        Nested::Map(members) => members.iter().for_each(|(name, inner)| spell_nested(&mut json[name], inner)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn entry(key: &str, value: &str, is_json: bool) -> Entry {
        let content_type = is_json.then(|| "application/json".to_owned());
        Entry { key: Some(format!("p/{key}")), value: Some(value.to_owned()), content_type, ..Entry::default() }
    }

    #[test]
    fn folders_become_maps() {
        let pairs = [("db/pool", "20"), ("db/host", "db1"), ("on", "no"), ("on/call", "007"), ("ports", "[1,2]")];
        let entries = pairs.map(|(key, value)| entry(key, value, key == "ports"));
        let expected = "db:\n  host: db1\n  pool: 20\n\"on\": \"no\"\non/call: \"007\"\nports: [1,2]\n";
        assert_eq!(Nested::from_entries(&entries, b"p/", &PrefixSchema::default()).unwrap().to_yaml(), expected);
    }

    proptest! {
        #[test]
        fn output_reads_back_as_the_same_keys(
            pairs in prop::collection::btree_map(
                "(a|b|/|<<|1|null|ü| ){1,5}",
                (r#"1\.10|-0|1e3|null|~| 1|\[1, 2\]|\[1\.0,"a",null\]|\{\}|\{"a":1\}|True|(?s:.{0,6})"#, any::<bool>()),
                1..8,
            )
        ) {
            let entries: Vec<_> = pairs.iter().map(|(key, (value, is_json))| entry(key, value, *is_json)).collect();
            let tree = Nested::from_entries(&entries, b"p/", &PrefixSchema::default()).unwrap();
            for (form, text) in [(Form::Yaml, tree.to_yaml()), (Form::Json, tree.to_json_text().unwrap())] {
                let read = convert(&text, form, Layout { separator: "/", profiles: &[], documents: None }).unwrap();
                let read: BTreeMap<_, _> = read.pairs.into_iter().map(|pair| (pair.key, pair.value)).collect();
                let expected = pairs.iter().map(|(key, (value, _))| (key.clone().into_bytes(), value.clone().into_bytes()));
                prop_assert_eq!(read, expected.collect::<BTreeMap<_, _>>(), "{}", text);
            }
        }
    }
}
