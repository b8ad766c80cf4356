//! Writes keys as a ConfigMap and a Secret. A key that Kubernetes cannot hold is an error, and is never left out. This
//! module must not know how the keys were read.

use super::{KEY_RULE, NAME_BYTES_MAX, is_valid_key};
use crate::client::{Entry, quote};
use crate::exit::CliError;
use crate::formats::render::quote_for_yaml;
use crate::output::escape_bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use std::collections::BTreeMap;

/// The most data that Kubernetes allows in one object.
const DATA_BYTES_MAX: usize = 1 << 20;
/// The most that Kubernetes allows in the names and values of an object's annotations.
const ANNOTATION_BYTES_MAX: usize = 256 << 10;
/// A client-side `kubectl apply` copies the object into this annotation, as JSON.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// kubectl adds the namespace to that copy. We do not know it, so we count the longest.
const NAMESPACE_BYTES_MAX: usize = 63;

pub fn parse_object_name(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        !label.is_empty() && label.chars().all(is_allowed) && label.trim_matches('-') == label
    };
    let is_valid = text.len() <= NAME_BYTES_MAX && text.split('.').all(is_label);
    is_valid
        .then(|| text.to_owned())
        .ok_or("a name in Kubernetes has lower-case letters, digits, - and ., such as shop")
}

/// Returns YAML with a ConfigMap and a Secret. A slash in a key becomes a dot.
///
/// An empty Secret is printed too, because `kubectl apply` removes keys only from the objects that it is given.
pub fn write_manifest(name: &str, entries: &[Entry], prefix: &[u8], warn: impl Fn(&str)) -> Result<String, CliError> {
    let (mut config_map, mut secret, mut keys_by_name) = (Object::default(), Object::default(), BTreeMap::new());
    for entry in entries {
        let key = entry.key_bytes();
        let refuse = |why: &str| {
            let hint = format!("rename it, or add --exclude {}", quote(&key));
            Err(CliError::other(format!("{}: {why}", escape_bytes(&key))).with_hint(hint))
        };
        let field = String::from_utf8_lossy(&key[prefix.len()..]).replace('/', ".");
        if !is_valid_key(field.as_bytes()) {
            return refuse(KEY_RULE);
        }
        if let Some(other) = keys_by_name.insert(field.clone(), key.clone()) {
            return refuse(&format!("{} maps to the same name, {field}", escape_bytes(&other)));
        }
        let value = entry.value_bytes();
        match str::from_utf8(&value) {
            _ if entry.is_secret => secret.add("data", &field, &STANDARD.encode(&value), value.len()),
            Ok(text) => config_map.add("data", &field, text, value.len()),
            Err(_) => config_map.add("binaryData", &field, &STANDARD.encode(&value), value.len()),
        }
    }
    if let Some((field, key)) = keys_by_name.iter().find(|(_, key)| key[prefix.len()..].contains(&b'/')) {
        warn(&format!("Kubernetes allows no slash in a key, so keys such as {} become {field}", escape_bytes(key)));
    }
    Ok(format!("{}---\n{}", config_map.to_yaml("ConfigMap", name, &warn)?, secret.to_yaml("Secret", name, &warn)?))
}

#[derive(Default)]
struct Object {
    /// The names and texts below `data` and below `binaryData`. A field without keys is absent.
    sections: BTreeMap<&'static str, Vec<(String, String)>>,
    data_bytes: usize,
}

impl Object {
    fn add(&mut self, section: &'static str, name: &str, text: &str, data_bytes: usize) {
        self.sections.entry(section).or_default().push((name.to_owned(), text.to_owned()));
        self.data_bytes += data_bytes;
    }

    /// Returns the size of the annotation that `kubectl apply` adds.
    fn measure_annotation(&self, kind: &str, name: &str) -> usize {
        let metadata = json!({ "annotations": {}, "name": name, "namespace": "n".repeat(NAMESPACE_BYTES_MAX) });
        let mut object = json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata });
        for (section, entries) in &self.sections {
            object[section] = entries.iter().cloned().collect();
        }
        // Go's encoder writes these as `\u003c` and so on. It did so for `\b` and `\f` too before Go 1.22.
        let count_extra_bytes = |c: char| match c {
            '<' | '>' | '&' => 5,
            '\u{8}' | '\u{c}' => 4,
            '\u{2028}' | '\u{2029}' => 3,
            _ => 0,
        };
        let chars = self.sections.values().flatten().flat_map(|(_, text)| text.chars());
        LAST_APPLIED.len() + format!("{object}\n").len() + chars.map(count_extra_bytes).sum::<usize>()
    }

    fn to_yaml(&self, kind: &str, name: &str, warn: impl Fn(&str)) -> Result<String, CliError> {
        if self.data_bytes > DATA_BYTES_MAX {
            let problem = format!("the {kind} would have {} bytes, and Kubernetes allows 1 MiB", self.data_bytes);
            return Err(CliError::other(problem).with_hint("use a longer --prefix, or --exclude large keys".to_owned()));
        }
        if self.measure_annotation(kind, name) > ANNOTATION_BYTES_MAX {
            warn(&format!("the {kind} is too large for a client-side `kubectl apply`, so add --server-side to it"));
        }
        let mut sections = String::new();
        for (section, entries) in &self.sections {
            sections += &format!("{section}:\n");
            sections.extend(entries.iter().map(|(name, text)| format!("  \"{name}\": {}\n", quote_for_yaml(text))));
        }
        let sections = if sections.is_empty() { "data: {}\n" } else { &sections };
        Ok(format!("apiVersion: v1\nkind: {kind}\nmetadata:\n  name: \"{name}\"\n{sections}"))
    }
}
