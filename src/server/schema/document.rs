//! Turns the keys of a scope into one JSON document, as the clients' `config()` does: `db/pool` is `db.pool`, and the
//! schema decides whether a value is text or JSON.
//!
//! Invariant: every value is in the document, or is reported. The clients let a folder hide a key of the same name, but a
//! program that reads that key would get a value that nobody has checked.
//!
//! This module must not know how keys are stored.

use super::cost::TOO_COMPLEX;
use super::findings::{Finding, Path};
use super::formats::Format;
use super::outline::{Field, Outline};
use crate::model::KeyValue;
use crate::model::key::rules::Scope;
use crate::model::limits::CHECK_STEPS_MAX;
use jsonschema::JsonType;
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// As in the clients, deeper keys keep their remaining slashes.
const DEPTH_MAX: usize = 32;

pub(super) fn split_key(rest: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    rest.splitn(DEPTH_MAX, |byte| *byte == b'/').filter(|part| !part.is_empty()).map(String::from_utf8_lossy)
}

pub(super) struct Document<'a> {
    pub(super) outline: &'a Outline,
    pub(super) scope: &'a Scope,
    root: Place<'a>,
}

/// A key, a folder of keys, or both.
#[derive(Default)]
struct Place<'a> {
    entry: Option<&'a KeyValue>,
    /// Two keys differ only in their slashes, as `a/b` and `a//b` do.
    is_duplicate: bool,
    children: BTreeMap<Cow<'a, str>, Place<'a>>,
}

/// The key that holds a place of the document.
pub(super) struct Holder<'a> {
    pub(super) entry: &'a KeyValue,
    /// How many names of the path lead to the key. The others are inside its value.
    pub(super) depth: usize,
}

#[derive(Default)]
pub(super) struct Reading {
    pub(super) json: Value,
    /// The values that could not be read.
    pub(super) findings: Vec<Finding>,
    /// The values that were read as JSON, although the schema may also take them as text.
    pub(super) ambiguous: BTreeSet<Path>,
}

impl<'a> Document<'a> {
    pub(super) fn new(outline: &'a Outline, scope: &'a Scope, entries: &'a [KeyValue]) -> Self {
        let mut root = Place::default();
        for entry in entries {
            let names = split_key(scope.strip_from(&entry.key).unwrap_or_default());
            let place = names.fold(&mut root, |place, name| place.children.entry(name).or_default());
            place.is_duplicate |= place.entry.replace(entry).is_some();
        }
        Self { outline, scope, root }
    }

    /// Builds the document. The ambiguous values at the paths in `as_text` stay text.
    pub(super) fn read(&self, as_text: &BTreeSet<Path>) -> Reading {
        let mut reader = Reader { as_text, path: Vec::new(), steps: 0, reading: Reading::default() };
        let json = reader.read_place(&self.root, &self.outline.root_field());
        if reader.steps > CHECK_STEPS_MAX {
            reader.report(TOO_COMPLEX);
        }
        Reading { json, ..reader.reading }
    }

    /// Returns `None` for a folder, and for a key that does not exist.
    pub(super) fn find_holder(&self, path: &[String]) -> Option<Holder<'a>> {
        let (mut place, mut depth) = (&self.root, 0);
        while !place.children.is_empty() {
            place = place.children.get(path.get(depth)?.as_str())?;
            depth += 1;
        }
        Some(Holder { entry: place.entry?, depth })
    }
}

struct Reader<'a> {
    as_text: &'a BTreeSet<Path>,
    path: Path,
    steps: usize,
    reading: Reading,
}

impl Reader<'_> {
    fn report(&mut self, reason: &str) {
        self.reading.findings.push(Finding::new(self.path.clone(), reason));
    }

    fn read_place(&mut self, place: &Place<'_>, field: &Field<'_>) -> Value {
        if place.is_duplicate {
            self.report("is set by two keys that differ only in their slashes");
        }
        match place.entry {
            Some(entry) if place.children.is_empty() => {
                return self.read_value(entry, field).inspect_err(|reason| self.report(reason)).unwrap_or_default();
            }
            // Consul and ZooKeeper keep an empty key for each folder, and `apply` stores an empty map as `{}`.
            Some(entry) if !matches!(&entry.value[..], b"" | b"{}") => {
                self.report("cannot have both a value and keys below it")
            }
            _ => {}
        }
        let (mut members, steps_per_child) = (Map::new(), field.count_steps());
        for (name, child) in &place.children {
            if self.steps > CHECK_STEPS_MAX {
                break;
            }
            let field = field.find_child(name);
            self.steps += steps_per_child + field.count_steps();
            self.path.push(name.to_string());
            let value = self.read_place(child, &field);
            members.extend(self.path.pop().map(|name| (name, value)));
        }
        members.into()
    }

    fn read_value(&mut self, entry: &KeyValue, field: &Field<'_>) -> Result<Value, String> {
        let (types, declared) = (field.list_types(), entry.content_type.as_deref().and_then(Format::from_content_type));
        let text = match str::from_utf8(&entry.value) {
            Ok(text) => text,
            Err(_) if types.is_empty() && declared.is_none() => return Ok(String::from_utf8_lossy(&entry.value).into()),
            Err(_) => return Err("is not UTF-8 text".to_owned()),
        };
        let may_be_text = types.contains(JsonType::String);
        let must_be_nested = !may_be_text && (types.contains(JsonType::Object) || types.contains(JsonType::Array));
        // etcd's API and the files of a directory have no content types.
        let guess =
            || Format::from_file_name(&entry.key).or(text.trim_start().starts_with(['{', '[']).then_some(Format::Json));
        if let Some(format) = declared.or_else(|| must_be_nested.then(guess).flatten()) {
            return format.parse(text);
        }
        if may_be_text && (types.len() == 1 || self.as_text.contains(&self.path)) {
            return Ok(text.into());
        }
        // `20.0` is an integer to JSON Schema, but not to the programs that read it.
        let is_wanted = |json: &Value| {
            let is_integer = json.is_i64() || json.is_u64();
            types.is_empty() || types.contains(json.into()) || (is_integer && types.contains(JsonType::Integer))
        };
        let json = serde_json::from_str(text).ok().filter(|json: &Value| !json.is_string() && is_wanted(json));
        if may_be_text && json.is_some() {
            self.reading.ambiguous.insert(self.path.clone());
        }
        Ok(json.unwrap_or_else(|| text.into()))
    }
}
