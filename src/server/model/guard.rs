//! Guards: prefixes that accept only writes that carry the fence of one lock, semaphore or election. A guard is the key
//! `_tenure/guards/<prefix>`, and its value is the claim's name with its tag, not percent-encoded. They count from
//! feature level 4 on.
//!
//! Invariant: keys below `_tenure/` are never guarded, so no guard can block claims or its own removal. This module
//! must not know how guards are looked up or enforced.

use super::{ClaimKind, ClaimName, Rejection};
use bytes::Bytes;

pub const GUARD_PREFIX: &str = "_tenure/guards/";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guard {
    pub prefix: Bytes,
    pub claim: ClaimName,
}

impl Guard {
    /// Reads a guard from its key and value, or returns `None` for another key. A malformed value names a claim that
    /// nobody can hold, so it does not leave the prefix open.
    #[must_use]
    pub fn from_entry(key: &[u8], value: &[u8]) -> Option<Self> {
        let prefix = Bytes::copy_from_slice(key.strip_prefix(GUARD_PREFIX.as_bytes())?);
        let text = String::from_utf8_lossy(value);
        let (kind, name) = ClaimKind::split_tag(&text);
        Some(Self { prefix, claim: ClaimName::new(kind, name) })
    }

    /// Returns the key of the guard of `prefix`.
    #[must_use]
    pub fn key(prefix: &[u8]) -> Bytes {
        [GUARD_PREFIX.as_bytes(), prefix].concat().into()
    }

    /// Returns the rejection of a write that lacks this guard's fence.
    pub fn missing_fence_error(&self) -> Rejection {
        let (prefix, claim) = (String::from_utf8_lossy(&self.prefix), &self.claim);
        let problem = format!("keys below {prefix:?} accept only writes that carry the fence of {claim}");
        Rejection::FenceRequired(problem)
    }
}
