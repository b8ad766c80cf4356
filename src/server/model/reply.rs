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
    /// `MASKED_SIZE` if the value is masked.
    pub value_size: u64,
    pub content_type: Option<String>,
    pub create_revision: Revision,
    pub mod_revision: Revision,
    /// 1 at creation, one more with every put.
    pub version: i64,
    pub lease: LeaseId,
}

impl KeyValue {
    /// The `value_size` of a masked entry. No value is this long, so the entry never passes for a whole, empty value.
    pub const MASKED_SIZE: u64 = u64::MAX;

    /// Removes the value and its size, for a caller who must not see them. Apply never does that.
    pub fn into_masked(self) -> Self {
        Self { value: Bytes::new(), value_size: Self::MASKED_SIZE, ..self }
    }

    pub fn is_masked(&self) -> bool {
        self.value_size == Self::MASKED_SIZE
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RangeReply {
    pub kvs: Vec<KeyValue>,
    /// The number of keys in the range at that revision, ignoring the limit and filters.
    pub count: u64,
    pub more: bool,
}
