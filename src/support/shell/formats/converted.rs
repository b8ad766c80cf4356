//! The result of converting a file: its entries, and notes on what the store cannot represent.

use crate::client::bytes_to_json_field;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The size limit for a file that is converted, since it is held in memory as a whole.
pub const FILE_BYTES_MAX: u64 = 256 << 20;
/// A note names this many lines and counts the rest.
const NOTED_LINES_MAX: usize = 20;
pub(super) const NULL_NOTE: &str = "null is stored as an empty value";

/// A key and its value, as read from a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// The entry's line number in the file.
    pub line: usize,
    /// Other fields of the entry, as the file gives them.
    pub(super) fields: Map<String, Value>,
    /// The content type that keeps the value from being misread. Only `apply` stores it.
    pub content_type: Option<&'static str>,
    /// Where the name of each map around the value ends, counted from the key's end. `None` if the format has no maps.
    pub folders: Option<Vec<usize>>,
    /// Whether it is null only because nothing follows its name, as in YAML's `db:`.
    pub is_implicit_null: bool,
    /// Whether a manifest names the key without a value.
    pub is_blank: bool,
    /// If it is a list that was joined from numbered properties, the keys that those would have on their own.
    pub item_keys: Vec<Vec<u8>>,
    /// Whether it is a secret whose value the file leaves out. `value` is then empty.
    pub(super) is_masked: bool,
}

impl Pair {
    pub(super) fn new(line: usize, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self {
            key: key.into(),
            value: value.into(),
            line,
            fields: Map::new(),
            content_type: None,
            folders: None,
            is_implicit_null: false,
            is_blank: false,
            item_keys: Vec::new(),
            is_masked: false,
        }
    }

    pub(super) fn with_field(mut self, field: &str, value: Option<impl Into<Value>>) -> Self {
        self.fields.extend(value.map(|value| (field.to_owned(), value.into())));
        self
    }

    pub fn with_secret(self, is_secret: bool) -> Self {
        self.with_field("secret", is_secret.then_some(true))
    }

    /// Fails if the file has set this key before, on `earlier_line`.
    pub(super) fn check_is_new(&self, earlier_line: Option<usize>) -> Result<(), String> {
        let Some(earlier) = earlier_line else { return Ok(()) };
        Err(format!(
            "line {}: {} is given twice, also in line {earlier}",
            self.line,
            String::from_utf8_lossy(&self.key)
        ))
    }

    pub fn check_is_decrypted(&self) -> Result<(), String> {
        super::reject_ciphertext(&self.value).map_err(|why| format!("line {}: {why}", self.line))
    }

    /// Returns the NDJSON line to send to the import API.
    pub fn to_ndjson(&self) -> String {
        let mut members = self.fields.clone();
        let value = (!self.is_masked).then_some(("value", &self.value));
        for (name, bytes) in [("key", &self.key)].into_iter().chain(value) {
            let (name, text) = bytes_to_json_field(name, bytes);
            members.insert(name, text.into());
        }
        Value::from(members).to_string() + "\n"
    }
}

#[derive(Debug, Default)]
pub struct Converted {
    pub pairs: Vec<Pair>,
    /// What the store cannot represent or other tools read differently, with the lines where it occurs.
    pub(super) notes: BTreeMap<&'static str, Vec<usize>>,
    /// Whether the file is a listing that says that it has left out keys.
    pub is_partial: bool,
    /// An error for each chosen profile that the file does not mention. `None` if it has no documents to choose from.
    pub unknown_profiles: Option<BTreeMap<String, String>>,
}

impl Converted {
    pub(super) fn add_note(&mut self, line: usize, text: &'static str) {
        let lines = self.notes.entry(text).or_default();
        if lines.last() != Some(&line) {
            lines.push(line);
        }
    }

    /// Keeps the last value of each name that is given several times.
    pub(super) fn keep_last_values(mut self) -> Self {
        let mut positions = BTreeMap::new();
        for pair in std::mem::take(&mut self.pairs) {
            let at = *positions.entry(pair.key.clone()).or_insert(self.pairs.len());
            let Some(earlier) = self.pairs.get(at) else {
                self.pairs.push(pair);
                continue;
            };
            if earlier.value != pair.value {
                self.add_note(pair.line, "an earlier line gives this name another value; the last one is stored");
            }
            self.pairs[at] = pair;
        }
        self
    }

    pub(super) fn add_notes_of(&mut self, other: &Self) {
        for (text, lines) in &other.notes {
            self.notes.entry(text).or_default().extend(lines);
        }
    }

    pub fn format_notes(&self) -> impl Iterator<Item = String> {
        self.notes.iter().map(|(text, lines)| {
            let named = lines.iter().take(NOTED_LINES_MAX).map(usize::to_string).collect::<Vec<_>>().join(", ");
            match lines.len() {
                1 => format!("line {named}: {text}"),
                ..=NOTED_LINES_MAX => format!("lines {named}: {text}"),
                count => format!("lines {named} and {} more: {text}", count - NOTED_LINES_MAX),
            }
        })
    }
}
