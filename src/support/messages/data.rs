//! Namespaces, schemas, and the results of changes to many keys.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// Returns a pair of fields such as `key` and `key_base64`. The second is for bytes that are not UTF-8.
pub fn to_text_or_base64(bytes: &[u8]) -> (Option<String>, Option<String>) {
    str::from_utf8(bytes).map_or_else(|_| (None, Some(BASE64_STANDARD.encode(bytes))), |text| (Some(text.into()), None))
}

/// Returns the JSON field name and value for `bytes`, such as `("value_base64", "/w==")`.
pub fn bytes_to_json_field(name: &str, bytes: &[u8]) -> (String, String) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (name.to_owned(), text.to_owned()),
        Err(_) => (format!("{name}_base64"), BASE64_STANDARD.encode(bytes)),
    }
}

pub fn from_text_or_base64(text: Option<&str>, base64: Option<&str>) -> Vec<u8> {
    text.map(Vec::from).or_else(|| BASE64_STANDARD.decode(base64?).ok()).unwrap_or_default()
}

/// The reply to a delete. A delete of keys may add `previous`, so the server writes that one by hand.
#[derive(Debug, Serialize, Deserialize)]
pub struct Deleted {
    pub deleted: u64,
    pub revision: i64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NamespaceList {
    pub namespaces: Vec<Namespace>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Namespace {
    pub name: String,
    pub revision: i64,
    pub compacted_revision: i64,
    pub keys: u64,
    pub bytes: u64,
    pub leases: u64,
    pub max_keys: Option<u64>,
    pub max_bytes: u64,
    pub max_leases: Option<u64>,
    pub max_history: Option<String>,
    pub max_requests: Option<u64>,
    pub max_watches: Option<u64>,
    pub hosts: Vec<String>,
    /// No other namespace has this id, or will get it. `default` has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub color: Option<String>,
    /// The namespace was found damaged and is read-only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// No member of the namespace's group has reported its usage, which is then all zeros.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unavailable: bool,
    pub group: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggested_group: Option<u64>,
    /// The members that answer without relaying. A list leaves them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<NamespaceMember>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct NamespaceMember {
    pub name: String,
    pub client_url: String,
}

/// The reply of `/v1/schemas`. It has `secret` and `marked` only if the request names a key.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SchemaList {
    pub revision: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub marked: Option<bool>,
    pub items: Vec<SchemaInfo>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct SchemaInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope_base64: Option<String>,
    pub revision: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub valid: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<Box<RawValue>>,
}

impl SchemaInfo {
    pub fn scope_bytes(&self) -> Vec<u8> {
        from_text_or_base64(self.scope.as_deref(), self.scope_base64.as_deref())
    }
}
