//! Writes keys as a ConfigMap and a Secret. A key that Kubernetes cannot hold is an error, and is never left out. This
//! module must not know how the keys were read.

use super::{KEY_RULE, NAME_BYTES_MAX, is_valid_key};
use crate::client::{Entry, quote};
use crate::exit::CliError;
use crate::formats::render::quote_for_yaml;
use crate::output::escape_bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;

/// The most data that Kubernetes allows in one object.
const DATA_BYTES_MAX: usize = 1 << 20;
/// `kubectl apply` copies an object into an annotation of at most 256 KiB, as JSON. That escapes more than YAML does.
const CLIENT_SIDE_BYTES_MAX: usize = 200 << 10;

pub(crate) fn parse_object_name(text: &str) -> Result<String, &'static str> {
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
pub(crate) fn write_manifest(
    name: &str,
    entries: &[Entry],
    prefix: &[u8],
    warn: impl Fn(&str),
) -> Result<String, CliError> {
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
    /// The YAML lines below `data` and below `binaryData`. A field without keys is absent.
    sections: BTreeMap<&'static str, String>,
    data_bytes: usize,
}

impl Object {
    fn add(&mut self, section: &'static str, name: &str, text: &str, data_bytes: usize) {
        *self.sections.entry(section).or_default() += &format!("  \"{name}\": {}\n", quote_for_yaml(text));
        self.data_bytes += data_bytes;
    }

    fn to_yaml(&self, kind: &str, name: &str, warn: impl Fn(&str)) -> Result<String, CliError> {
        if self.data_bytes > DATA_BYTES_MAX {
            let problem = format!("the {kind} would have {} bytes, and Kubernetes allows 1 MiB", self.data_bytes);
            return Err(CliError::other(problem).with_hint("use a longer --prefix, or --exclude large keys".to_owned()));
        }
        let sections: String = self.sections.iter().map(|(section, lines)| format!("{section}:\n{lines}")).collect();
        if sections.len() > CLIENT_SIDE_BYTES_MAX {
            warn(&format!("the {kind} is large, so `kubectl apply` may need --server-side"));
        }
        let sections = if sections.is_empty() { "data: {}\n" } else { &sections };
        Ok(format!("apiVersion: v1\nkind: {kind}\nmetadata:\n  name: \"{name}\"\n{sections}"))
    }
}
