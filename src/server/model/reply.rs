//! The keys that reads and commands reply with.

use super::{LeaseId, Revision};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A key with its value and metadata at some revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyValue {
    pub key: Bytes,
    /// The value. Empty with `keys_only`, but `value_size` still gives its length.
    pub value: Bytes,
    pub value_size: u64,
    pub content_type: Option<String>,
    pub create_revision: Revision,
    pub mod_revision: Revision,
    /// 1 at creation, one more with every put.
    pub version: i64,
    pub lease: LeaseId,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RangeReply {
    pub kvs: Vec<KeyValue>,
    /// The number of keys in the range at that revision, ignoring the limit and filters.
    pub count: u64,
    pub more: bool,
}
