//! Turns the keys of a scope into one JSON document, as `docs/configuration.md` defines it. Schemas, `get --tree` and
//! templates all read keys through this module.
//!
//! Invariant: every value is in the document, or is reported. The clients let a folder hide a key of the same name, but a
//! program that reads that key would get a value that nobody has checked.
//!
//! This module must not know how keys are stored.

use super::cost::TOO_COMPLEX;
use super::findings::{Finding, Part, Path};
use super::formats::{Format, YamlOptions};
use super::graph::{Field, SchemaGraph};
use super::names::{DEPTH_MAX, split_key};
use super::scalars::Scalar;
use super::tree_size::OBJECT_BYTES;
use bytes::Bytes;
use jsonschema::JsonType;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::KeyValue;
use tenure_model::key::rules::Scope;
use tenure_model::limits::CHECK_STEPS_MAX;

pub(super) struct Document<'a> {
    pub(super) graph: &'a SchemaGraph,
    pub(super) scope: &'a Scope,
    root: KeyNode<'a>,
    /// The work of splitting the keys into names.
    split_steps: usize,
}

/// A key, a folder of keys, or both.
#[derive(Default)]
struct KeyNode<'a> {
    entry: Option<&'a KeyValue>,
    /// Other keys that differ from it only in their slashes, as `a/b` and `a//b` do.
    duplicates: Vec<&'a KeyValue>,
    children: BTreeMap<String, KeyNode<'a>>,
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
    /// The values that the schema may take either as text or as JSON.
    pub(super) ambiguous: BTreeSet<Path>,
    /// The keys whose values were not read as text.
    pub(super) typed_keys: BTreeSet<Bytes>,
    /// The places of masked values. They are `null` in `json`.
    pub(super) masked: BTreeSet<Path>,
    /// YAML's aliases have used up what they may copy.
    pub(super) is_copy_limit_reached: bool,
    /// Whether a rule of some folder may look at several of its values together.
    pub(super) has_joint_rule: bool,
    /// Whether the first reading has failed, and ambiguous values were read the other way.
    pub(super) is_reread: bool,
    /// What it counts towards `last_valid::COST_MAX`.
    pub(super) cost: usize,
}

/// Estimates the memory of the document of these sorted entries, without what YAML's aliases copy.
pub(super) fn estimate_document_bytes(entries: &[KeyValue]) -> usize {
    let estimate_tree_bytes = |KeyValue { key, value, content_type, .. }: &KeyValue| {
        // Without a declared format, the schema decides whether the file name counts.
        let declared = content_type.as_deref().and_then(Format::from_content_type);
        let formats = [declared.unwrap_or(Format::Json)].into_iter().chain(declared.or(Format::from_file_name(key)));
        formats.map(|format| format.estimate_tree_bytes(value)).max().unwrap_or(0)
    };
    estimate_unparsed_bytes(entries) + entries.iter().map(estimate_tree_bytes).sum::<usize>()
}

/// Like `estimate_document_bytes`, without the trees inside the values.
pub(super) fn estimate_unparsed_bytes(entries: &[KeyValue]) -> usize {
    const KEY_BYTES: usize = 384;
    const NAME_BYTES: usize = 64;
    let count_folders = |key: &[u8]| key.iter().filter(|byte| **byte == b'/').take(DEPTH_MAX).count();
    let (mut bytes, mut previous) = (0, &[][..]);
    for KeyValue { key, value, .. } in entries {
        let shared = key.iter().zip(previous).take_while(|(a, b)| a == b).count();
        // A new folder is a map of keys, and a map of JSON.
        bytes += count_folders(&key[shared..]) * (2 * OBJECT_BYTES + KEY_BYTES);
        bytes += KEY_BYTES + count_folders(key) * NAME_BYTES + 4 * key.len() + value.len();
        previous = key;
    }
    bytes
}

/// Whether a key with this value may have keys below it. Consul and ZooKeeper keep an empty key for each folder, and
/// `apply` stores an empty map as `{}`.
pub(super) fn is_folder_value(value: &[u8]) -> bool {
    matches!(value, b"" | b"{}")
}

impl<'a> Document<'a> {
    pub(super) fn new(graph: &'a SchemaGraph, scope: &'a Scope, entries: &'a [KeyValue]) -> Self {
        let (mut root, mut steps_left) = (KeyNode::default(), CHECK_STEPS_MAX);
        for entry in entries {
            let key = String::from_utf8_lossy(scope.strip_from(&entry.key).unwrap_or_default());
            let names = split_key(graph, &key, &mut steps_left).into_iter().filter(|name| !name.is_empty());
            let node = names.fold(&mut root, |node, name| node.children.entry(name.to_owned()).or_default());
            node.duplicates.extend(node.entry.replace(entry));
        }
        Self { graph, scope, root, split_steps: CHECK_STEPS_MAX - steps_left }
    }

    /// Builds the document. The ambiguous values at the paths in `flipped` are read the other way.
    pub(super) fn read(&self, flipped: &BTreeSet<Path>, steps_max: usize, copied_bytes_max: usize) -> Reading {
        let (path, reading, copied_bytes_left) = (Vec::new(), Reading::default(), copied_bytes_max);
        let mut reader = Reader { flipped, path, steps: 0, steps_max, copied_bytes_left, reading };
        let json = reader.read_node(&self.root, &self.graph.root_field());
        if reader.steps > steps_max {
            reader.reading.findings.push(Finding::new(Vec::new(), TOO_COMPLEX).with_part(Part::Unknown));
        }
        let cost = self.split_steps + reader.steps + (copied_bytes_max - reader.copied_bytes_left);
        Reading { json, cost, is_copy_limit_reached: reader.copied_bytes_left == 0, ..reader.reading }
    }

    fn find_node(&self, path: &[String]) -> Option<&KeyNode<'a>> {
        path.iter().try_fold(&self.root, |node, name| node.children.get(name))
    }

    pub(super) fn is_folder(&self, path: &[String]) -> bool {
        self.find_node(path).is_some_and(|node| !node.children.is_empty())
    }

    /// Returns the keys that have exactly this path.
    pub(super) fn iter_entries_at(&self, path: &[String]) -> impl Iterator<Item = &'a KeyValue> {
        self.find_node(path).into_iter().flat_map(|node| node.duplicates.iter().copied().chain(node.entry))
    }

    /// Returns `None` for a folder, and for a key that does not exist.
    pub(super) fn find_holder(&self, path: &[String]) -> Option<Holder<'a>> {
        let (mut node, mut depth) = (&self.root, 0);
        while !node.children.is_empty() {
            node = node.children.get(path.get(depth)?.as_str())?;
            depth += 1;
        }
        Some(Holder { entry: node.entry?, depth })
    }
}

struct Reader<'a> {
    flipped: &'a BTreeSet<Path>,
    path: Path,
    steps: usize,
    steps_max: usize,
    copied_bytes_left: usize,
    reading: Reading,
}

impl Reader<'_> {
    fn report(&mut self, reason: &str) {
        self.reading.findings.push(Finding::new(self.path.clone(), reason).with_part(Part::Stored));
    }

    fn read_node(&mut self, node: &KeyNode<'_>, field: &Field<'_>) -> Value {
        if !node.duplicates.is_empty() {
            self.report("is set by two keys that differ only in their slashes");
        }
        if node.entry.is_some_and(KeyValue::is_masked) && node.children.is_empty() {
            self.reading.masked.insert(self.path.clone());
            return Value::Null;
        }
        if let Some(entry) = node.entry {
            let value = self.read_value(entry, field);
            if value.as_ref().is_ok_and(|value| !value.is_string()) {
                self.reading.typed_keys.insert(entry.key.clone());
            }
            if node.children.is_empty() {
                let value = value.inspect_err(|reason| self.report(reason));
                return value.unwrap_or_else(|_| String::from_utf8_lossy(&entry.value).into());
            }
            if !is_folder_value(&entry.value) {
                self.report("cannot have both a value and keys below it");
            }
        }
        self.reading.has_joint_rule |= field.has_joint_rule();
        // A map is built faster from all its sorted members than from one at a time.
        let (mut members, steps_per_child) = (Vec::with_capacity(node.children.len()), field.count_steps());
        for (name, child) in &node.children {
            if self.steps > self.steps_max {
                break;
            }
            let field = field.find_child(name);
            self.steps += steps_per_child + field.count_steps();
            self.path.push(name.clone());
            let value = self.read_node(child, &field);
            members.extend(self.path.pop().map(|name| (name, value)));
        }
        Map::from_iter(members).into()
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
        let guessed = (declared.is_none() && must_be_nested).then(guess).flatten();
        let scalar = Scalar::read(text, entry.content_type.as_deref()).filter(|_| guessed.is_none());
        let Some(Scalar { json, prefers_text }) = scalar else {
            return self.read_file(declared.or(guessed).unwrap_or(Format::Json), text, field);
        };
        // `20.0` is an integer to JSON Schema, but not to the programs that read it.
        let is_wanted = |json: &Value| {
            let is_integer = json.is_i64() || json.is_u64();
            types.is_empty() || types.contains(json.into()) || (is_integer && types.contains(JsonType::Integer))
        };
        let Some(json) = json.filter(|json| is_wanted(json) || (declared.is_some() && !may_be_text)) else {
            return Ok(text.into());
        };
        if may_be_text {
            self.reading.ambiguous.insert(self.path.clone());
        }
        let is_text = (may_be_text || types.is_empty()) && prefers_text != self.flipped.contains(&self.path);
        Ok(if is_text { text.into() } else { json })
    }

    fn read_file(&mut self, format: Format, text: &str, field: &Field<'_>) -> Result<Value, String> {
        let Self { steps, steps_max, copied_bytes_left, .. } = self;
        let wants_number = &mut |path: &[String]| {
            let inner = path.iter().try_fold(field.clone(), |field, name| {
                *steps += 1 + field.count_steps();
                (*steps <= *steps_max).then(|| field.find_child(name))
            });
            inner
                .map(|field| field.list_types())
                .is_some_and(|types| !types.is_empty() && !types.contains(JsonType::String))
        };
        format.parse(text, YamlOptions { copied_bytes_left, wants_number })
    }
}
