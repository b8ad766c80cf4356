//! Writes JSON responses, with fields in the order of the API contract.

use crate::json::Writer;
use tenure_env::format_timestamp;
use tenure_model::auth::qualified_names::Author;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{DeleteReason, KeyValue, LeaseId, Revision, Stamp};

/// How much of a value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueDisplay {
    Shown,
    /// Only its size.
    Omitted,
    /// Only that it is secret.
    Masked,
    /// The value, and that it is secret.
    Marked,
}

impl ValueDisplay {
    pub(crate) fn from_keys_only(keys_only: bool) -> Self {
        if keys_only { Self::Omitted } else { Self::Shown }
    }

    /// A value that the service has masked is always written as masked.
    pub(crate) fn write_value(self, json: &mut Writer, value: &[u8], size: u64) {
        let display = if size == KeyValue::MASKED_SIZE { Self::Masked } else { self };
        match display {
            Self::Shown | Self::Marked => json.write_utf8_or_base64("value", "value_base64", value),
            Self::Omitted => json.write_u64("size", size),
            Self::Masked => {}
        }
        display.write_secret_flag(json);
    }

    pub(crate) fn write_secret_flag(self, json: &mut Writer) {
        if matches!(self, Self::Masked | Self::Marked) {
            json.write_bool("secret", true);
        }
    }
}

pub(crate) fn write_entry(json: &mut Writer, kv: &KeyValue, values: ValueDisplay) {
    write_entry_with_ttl(json, kv, values, None);
}

/// Writes an entry with its lease's TTL, if that is known.
pub(crate) fn write_entry_with_ttl(json: &mut Writer, kv: &KeyValue, values: ValueDisplay, ttl_ms: Option<u64>) {
    json.begin_object();
    json.write_store_key(&kv.key);
    values.write_value(json, &kv.value, kv.value_size);
    if let Some(content_type) = &kv.content_type {
        json.write_string("content_type", content_type);
    }
    json.write_i64("create_revision", kv.create_revision);
    json.write_i64("mod_revision", kv.mod_revision);
    json.write_i64("version", kv.version);
    write_lease_id(json, kv.lease);
    if let Some(ttl_ms) = ttl_ms {
        json.write_u64("ttl_ms", ttl_ms);
    }
    json.end_object();
}

/// Estimates the size of entries as JSON, so that the buffer does not have to grow repeatedly.
pub(crate) fn estimate_json_size(items: &[KeyValue]) -> usize {
    items.iter().map(|kv| kv.key.len() + kv.value.len() + 128).sum()
}

pub(crate) fn entry_to_json(kv: &KeyValue, values: ValueDisplay) -> Vec<u8> {
    let mut json = Writer::with_capacity(estimate_json_size(std::slice::from_ref(kv)));
    write_entry(&mut json, kv, values);
    json.into_bytes()
}

/// Writes a lease id as hexadecimal text. Ids are random 63-bit numbers, which JavaScript would round.
pub(crate) fn write_lease_id(json: &mut Writer, lease: LeaseId) {
    if lease != 0 {
        json.write_string("lease", &format!("{lease:016x}"));
    }
}

/// Writes the time and the author of a change, if they are known.
pub(crate) fn write_time_and_author(json: &mut Writer, stamp: &Stamp) {
    if stamp.at_ms != 0 {
        json.write_string("at", &format_timestamp(stamp.at_ms));
    }
    if let Some(author) = &stamp.author {
        let Author { name, is_cluster_user: is_visitor } = Author::parse(author);
        json.write_string("by", name);
        if is_visitor {
            json.write_string("by_namespace", DEFAULT_NAME);
        }
    }
}

/// Returns the API's name for the reason why a key was deleted.
pub(crate) fn delete_reason_name(reason: DeleteReason) -> &'static str {
    match reason {
        DeleteReason::Deleted => "deleted",
        DeleteReason::Expired => "expired",
        DeleteReason::LeaseRevoked => "lease_revoked",
    }
}

#[derive(Debug)]
pub(crate) struct PutResult<'a> {
    pub key: &'a [u8],
    pub revision: Revision,
    pub version: i64,
    pub(crate) created: bool,
    pub lease: LeaseId,
    pub(crate) expires_at: Option<&'a str>,
    pub(crate) previous: Option<&'a KeyValue>,
}

pub(crate) fn write_put_result(json: &mut Writer, put: &PutResult<'_>) {
    json.begin_object();
    json.write_store_key(put.key);
    json.write_i64("revision", put.revision);
    json.write_i64("version", put.version);
    json.write_bool("created", put.created);
    write_lease_id(json, put.lease);
    if let Some(expires_at) = put.expires_at {
        json.write_string("expires_at", expires_at);
    }
    if let Some(previous) = put.previous {
        json.write_field_name("previous");
        write_entry(json, previous, ValueDisplay::Shown);
    }
    json.end_object();
}

pub(crate) fn write_delete_result(json: &mut Writer, deleted: u64, revision: Revision, previous: Option<&[KeyValue]>) {
    json.begin_object();
    json.write_u64("deleted", deleted);
    json.write_i64("revision", revision);
    if let Some(previous) = previous {
        json.write_field_name("previous");
        json.begin_array();
        previous.iter().for_each(|kv| write_entry(json, kv, ValueDisplay::Shown));
        json.end_array();
    }
    json.end_object();
}

#[derive(Debug)]
pub(crate) struct CounterResult<'a> {
    pub key: &'a [u8],
    pub value: i64,
    pub(crate) previous: i64,
    pub revision: Revision,
    pub(crate) clamped: bool,
}

pub(crate) fn write_counter_result(json: &mut Writer, counter: &CounterResult<'_>) {
    json.begin_object();
    json.write_store_key(counter.key);
    json.write_i64("value", counter.value);
    json.write_i64("previous", counter.previous);
    json.write_i64("revision", counter.revision);
    json.write_bool("clamped", counter.clamped);
    json.end_object();
}

/// Writes the short response to a replayed request whose full result was too large to keep.
pub(crate) fn write_outcome_only_replay(json: &mut Writer, key: Option<&[u8]>, revision: Revision) {
    json.begin_object();
    if let Some(key) = key {
        json.write_store_key(key);
    }
    json.write_i64("revision", revision);
    json.write_bool("outcome_only", true);
    json.end_object();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_json_matches_the_documented_format() {
        let mut kv = KeyValue {
            key: "a".into(),
            value: "1".into(),
            value_size: 1,
            content_type: Some("application/json".into()),
            create_revision: 2,
            mod_revision: 3,
            version: 2,
            lease: 0,
        };
        let expected = r#"{"key":"a","value":"1","content_type":"application/json","create_revision":2,"mod_revision":3,"version":2}"#;
        assert_eq!(String::from_utf8(entry_to_json(&kv, ValueDisplay::Shown)).unwrap(), expected);
        kv.lease = 0x3f9a;
        kv.content_type = None;
        let mut json = Writer::default();
        write_entry(&mut json, &kv, ValueDisplay::Omitted);
        let expected =
            r#"{"key":"a","size":1,"create_revision":2,"mod_revision":3,"version":2,"lease":"0000000000003f9a"}"#;
        assert_eq!(String::from_utf8(json.into_bytes()).unwrap(), expected);
    }
}
