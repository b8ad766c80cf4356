//! Reads the keys of a prefix as its schema does. This module must not know where the schema or the keys come from.

use crate::client::Entry;
use bytes::Bytes;
use tenure_model::KeyValue;
use tenure_schema::{PrefixDocument, Schema};

#[derive(Debug)]
pub struct PrefixSchema {
    schema: Schema,
    /// The part of the prefix that lies below the schema's scope. It is empty or ends in a slash.
    folder: String,
}

pub fn to_key_value(key: Vec<u8>, entry: &Entry) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: entry.value_bytes().into(),
        value_size: entry.value_len(),
        content_type: entry.content_type.clone(),
        create_revision: 0,
        mod_revision: 0,
        version: 0,
        lease: 0,
    }
}

impl Default for PrefixSchema {
    /// A prefix without a schema is read like one whose schema says nothing.
    fn default() -> Self {
        Self::new(Schema::compile(b"{}").expect("the empty schema is valid"), String::new())
    }
}

impl PrefixSchema {
    pub fn new(schema: Schema, folder: String) -> Self {
        Self { schema, folder }
    }

    /// Returns the names on the path of a key below the prefix. Joined with slashes, they give the key.
    pub fn split_key(&self, key: &str) -> Vec<String> {
        let (whole, mut skipped) = (format!("{}{key}", self.folder), self.folder.len());
        let cut_folder = |name: &str| {
            let rest = name.get(skipped..).map(str::to_owned);
            skipped = skipped.saturating_sub(name.len() + 1);
            rest
        };
        self.schema.split_key(&whole).into_iter().filter_map(cut_folder).collect()
    }

    /// Both `entries` and the result name keys without the prefix.
    pub fn read<'a>(&self, entries: impl Iterator<Item = (&'a str, &'a Entry)>) -> PrefixDocument {
        // Any scope will do, because the keys are only cut off after it.
        let start = format!("/{}", self.folder);
        let entries: Vec<_> =
            entries.map(|(name, entry)| to_key_value(format!("{start}{name}").into(), entry)).collect();
        let PrefixDocument { mut json, typed_keys } = self.schema.read_document(&Bytes::from_static(b"/"), &entries);
        for name in self.schema.split_key(self.folder.trim_end_matches('/')).into_iter().filter(|name| !name.is_empty())
        {
            json = json.get_mut(name).map(serde_json::Value::take).unwrap_or_default();
        }
        PrefixDocument { json, typed_keys: typed_keys.iter().map(|key| key.slice(start.len()..)).collect() }
    }
}
