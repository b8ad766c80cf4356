//! Namespaces, schemas, and the results of changes to many keys.

use serde::{Deserialize, Serialize};

/// The reply to a delete. One of keys may also have their previous entries, so the server writes that by hand.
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
