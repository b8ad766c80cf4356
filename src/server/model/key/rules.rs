//! The keys that hold rules about other keys. They count from feature level 5 on.
//!
//! - `_tenure/schemas/<scope>` holds a JSON Schema. A scope that ends in `/` is a prefix, and any other is one key.
//! - `_tenure/secrets/<pattern>` marks the keys that match as secret. Its value is ignored.
//! - `_tenure/restored-schemas/<scope>@<revision>` holds the schema that a restored backup had, if the scope has another one now.
//!   It checks nothing, and only keeps the values from before the restore secret.
//!
//! Invariant: no rule covers keys below `_tenure/`. This module must not know how rules are looked up or enforced.

use super::{HIDDEN_PREFIX, KeyRange};
use crate::pattern::PATTERN_BYTES_MAX;
use bytes::Bytes;

pub const SCHEMA_PREFIX: &str = "_tenure/schemas/";
pub const SECRET_PREFIX: &str = "_tenure/secrets/";
pub const RESTORED_SCHEMA_PREFIX: &str = "_tenure/restored-schemas/";
const SPECIAL_BYTES: &[u8] = b"*?\\";

/// The keys that one schema describes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope(pub Bytes);

impl Scope {
    pub fn from_schema_key(key: &[u8]) -> Option<Self> {
        key.strip_prefix(SCHEMA_PREFIX.as_bytes()).map(|scope| Self(Bytes::copy_from_slice(scope)))
    }

    pub fn to_schema_key(&self) -> Bytes {
        [SCHEMA_PREFIX.as_bytes(), &self.0].concat().into()
    }

    pub fn to_restored_schema_prefix(&self) -> Bytes {
        [RESTORED_SCHEMA_PREFIX.as_bytes(), &self.0, b"@"].concat().into()
    }

    pub fn is_valid(&self) -> bool {
        !self.0.is_empty() && !self.0.starts_with(HIDDEN_PREFIX)
    }

    pub fn is_prefix(&self) -> bool {
        self.0.is_empty() || self.0.ends_with(b"/")
    }

    pub fn to_range(&self) -> KeyRange {
        if self.is_prefix() { KeyRange::prefix(self.0.clone()) } else { KeyRange::key(self.0.clone()) }
    }

    /// Returns the part of `key` below this scope, or `None` if the scope does not cover it.
    pub fn strip_from<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        key.strip_prefix(&self.0[..]).filter(|rest| rest.is_empty() || self.is_prefix())
    }
}

pub fn is_rule_key(key: &[u8]) -> bool {
    key.starts_with(SCHEMA_PREFIX.as_bytes()) || key.starts_with(SECRET_PREFIX.as_bytes())
}

/// Whether a pattern is just the name of a key. Such a mark is looked up and not matched, so any number of them is cheap.
pub fn is_plain_name(pattern: &[u8]) -> bool {
    (1..=PATTERN_BYTES_MAX).contains(&pattern.len()) && !pattern.iter().any(|byte| SPECIAL_BYTES.contains(byte))
}

/// Returns the key of the mark for exactly this key, or for its beginning if a pattern cannot be that long.
pub fn to_mark_key(key: &[u8]) -> Bytes {
    let escape = |text: &[u8]| -> Vec<u8> {
        text.iter().flat_map(|byte| SPECIAL_BYTES.contains(byte).then_some(b'\\').into_iter().chain([*byte])).collect()
    };
    let ends = (0..key.len().min(PATTERN_BYTES_MAX)).rev();
    let beginnings = ends.map(|end| [escape(&key[..end]), b"*".to_vec()].concat());
    let pattern = [escape(key)].into_iter().chain(beginnings).find(|pattern| pattern.len() <= PATTERN_BYTES_MAX);
    [SECRET_PREFIX.as_bytes(), &pattern.unwrap_or_default()].concat().into()
}

/// Returns a range that contains every key that a `KeyPattern` can match.
#[must_use]
pub fn find_pattern_range(pattern: &[u8]) -> KeyRange {
    match pattern.iter().position(|byte| SPECIAL_BYTES.contains(byte)) {
        Some(wildcard) => KeyRange::prefix(pattern[..wildcard].to_vec()),
        None => KeyRange::key(pattern.to_vec()),
    }
}

/// Returns the keys that the rule in `key` is about, or `None` for another key.
pub fn find_ruled_range(key: &[u8]) -> Option<KeyRange> {
    let secrets = || key.strip_prefix(SECRET_PREFIX.as_bytes()).map(find_pattern_range);
    Scope::from_schema_key(key).map(|scope| scope.to_range()).or_else(secrets)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyPattern;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn mark_of_a_key_matches_that_key(key in r"[ab*?\\€]{1,200}") {
            let mark = to_mark_key(key.as_bytes());
            prop_assert!(KeyPattern::parse(&mark[SECRET_PREFIX.len()..]).unwrap().matches(key.as_bytes()));
        }
    }

    #[test]
    fn wildcards_in_a_key_are_escaped() {
        assert_eq!(to_mark_key(b"a/*"), "_tenure/secrets/a/\\*");
    }
}
