//! Keys and key ranges. Keys are bytes. `KeyRange` is the only interval type for reads, deletes, watches and
//! permissions.

pub mod rules;
pub mod services;
pub mod spelling;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The prefix of the keys of locks, elections, semaphores, guards and rate limits. A range includes these keys only
/// if its start also has this prefix (`KeyRange::visible_parts`).
pub const HIDDEN_PREFIX: &[u8] = b"_tenure/";
/// From feature level 4 on, putting a number to this key makes the store jump to that revision, if it is in the future.
pub const REVISION_KEY: &str = "_tenure/revision";
/// From feature level 4 on, a role with a rule to write exactly this key may compact.
pub const COMPACT_KEY: &str = "_tenure/compact";
/// Rate limits are stored under this prefix.
pub const RATE_LIMIT_PREFIX: &str = "_tenure/ratelimits/";
pub const HIDDEN_END: &[u8] = b"_tenure0";

/// The half-open interval `[start, end)` of keys in byte order; `end: None` is unbounded.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyRange {
    pub start: Bytes,
    pub end: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range that contains only `key`.
    #[must_use]
    pub fn key(key: impl Into<Bytes>) -> Self {
        let start: Bytes = key.into();
        let mut end = Vec::with_capacity(start.len() + 1);
        end.extend_from_slice(&start);
        end.push(0);
        Self { start, end: Some(end.into()) }
    }

    /// Returns the range of all keys that begin with `prefix`. An empty prefix matches every key.
    #[must_use]
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let start: Bytes = prefix.into();
        let end = prefix_end(&start);
        Self { start, end }
    }

    #[must_use]
    pub fn all() -> Self {
        Self { start: Bytes::new(), end: None }
    }

    /// Returns the key if the range can contain only that one key.
    #[must_use]
    pub fn single_key(&self) -> Option<&Bytes> {
        let end = self.end.as_ref()?;
        let (last, head) = end.split_last()?;
        (*last == 0 && head == &self.start[..]).then_some(&self.start)
    }

    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.start[..] && self.end.as_ref().is_none_or(|end| key < &end[..])
    }

    /// Returns whether the range cannot contain any key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end[..] <= self.start[..])
    }

    /// Returns the parts of this range that its caller can see. Hidden keys are cut out unless the range's start begins
    /// with `HIDDEN_PREFIX`. There are at most two parts, in key order, and none is empty.
    #[must_use]
    pub fn visible_parts(&self) -> Vec<KeyRange> {
        if self.is_empty() {
            return Vec::new();
        }
        let covers_hidden = !self.start.starts_with(HIDDEN_PREFIX)
            && &self.start[..] < HIDDEN_END
            && self.end.as_ref().is_none_or(|end| &end[..] > HIDDEN_PREFIX);
        if !covers_hidden {
            return vec![self.clone()];
        }
        let below = KeyRange { start: self.start.clone(), end: Some(Bytes::from_static(HIDDEN_PREFIX)) };
        let above = KeyRange { start: Bytes::from_static(HIDDEN_END), end: self.end.clone() };
        [below, above].into_iter().filter(|part| !part.is_empty()).collect()
    }

    /// Returns whether the range has no keys but hidden ones.
    pub fn has_only_hidden_keys(&self) -> bool {
        self.start.starts_with(HIDDEN_PREFIX) && self.end.as_ref().is_some_and(|end| &end[..] <= HIDDEN_END)
    }

    /// Returns the keys that are in both ranges, or `None` if there are none.
    pub fn intersect(&self, other: &Self) -> Option<Self> {
        let (start, end) = ((&self.start).max(&other.start).clone(), self.end.iter().chain(&other.end).min().cloned());
        Some(Self { start, end }).filter(|common| !common.is_empty())
    }

    /// Returns whether `key` is in the range and is not cut out as a hidden key.
    #[must_use]
    pub fn contains_visible(&self, key: &[u8]) -> bool {
        self.contains(key) && (!key.starts_with(HIDDEN_PREFIX) || self.start.starts_with(HIDDEN_PREFIX))
    }
}

/// Merges the visible parts of `ranges` into disjoint ranges, in key order.
#[must_use]
pub fn union(ranges: &[KeyRange]) -> Vec<KeyRange> {
    let mut parts: Vec<KeyRange> = ranges.iter().flat_map(KeyRange::visible_parts).collect();
    parts.sort();
    let mut union: Vec<KeyRange> = Vec::with_capacity(parts.len());
    for part in parts {
        match union.last_mut() {
            // Adjacent ranges are not merged: a range starting before the hidden prefix would hide the keys that the
            // next one shows.
            Some(last) if last.end.as_ref().is_none_or(|end| part.start < *end) => {
                let further = last.end.is_some() && (part.end.is_none() || part.end > last.end);
                if further {
                    last.end = part.end;
                }
            }
            _ => union.push(part),
        }
    }
    union
}

/// Returns the smallest key greater than every key with this prefix, or `None` if there is none.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Option<Bytes> {
    let keep = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut end = prefix[..=keep].to_vec();
    end[keep] += 1;
    Some(end.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_of_only_ff_bytes_has_no_upper_bound() {
        assert_eq!(prefix_end(b""), None);
        assert_eq!(prefix_end(b"\xff\xff"), None);
        assert_eq!(prefix_end(b"a\xff").as_deref(), Some(&b"b"[..]));
    }

    #[test]
    fn single_key_is_recognised() {
        assert_eq!(KeyRange::key("a").single_key().map(|k| &k[..]), Some(&b"a"[..]));
        assert_eq!(KeyRange::prefix("a").single_key(), None);
        assert!(KeyRange::key("a").contains(b"a"));
        assert!(!KeyRange::key("a").contains(b"a\0"));
    }

    #[test]
    fn union_contains_each_visible_key_exactly_once() {
        let range = |start: &'static str, end: &'static str| KeyRange { start: start.into(), end: Some(end.into()) };
        let ranges = [
            KeyRange::all(),
            KeyRange::prefix("a"),
            KeyRange::key("a"),
            range("a", "b"),
            range("b", "c"),
            range("c", "a"),
            KeyRange::prefix("_tenure/"),
            KeyRange::key("_tenure/x"),
            range("_tenure/x", "b"),
            KeyRange::prefix("_"),
        ];
        let keys =
            [&b"\0"[..], b"_", b"_tenure/", b"_tenure/x", b"_tenure/y", b"_tenure0", b"a", b"a1", b"b", b"bz", b"c"];
        for picks in 0..1_u32 << ranges.len() {
            let picked: Vec<KeyRange> = ranges
                .iter()
                .enumerate()
                .filter(|(at, _)| picks >> at & 1 == 1)
                .map(|(_, range)| range.clone())
                .collect();
            let union = union(&picked);
            assert!(union.is_sorted());
            for key in keys {
                let wanted = usize::from(picked.iter().any(|range| range.contains_visible(key)));
                let shown = union.iter().filter(|range| range.contains_visible(key)).count();
                assert_eq!(shown, wanted, "{key:?} in {picked:?}: {union:?}");
            }
        }
    }

    #[test]
    fn hidden_keys_are_visible_only_to_ranges_starting_in_their_prefix() {
        let all = KeyRange::all();
        assert!(!all.contains_visible(b"_tenure/locks/a"));
        assert!(all.contains_visible(b"_tenure"));
        assert!(all.contains_visible(b"_tenure0"));
        assert!(KeyRange::prefix("_tenure/").contains_visible(b"_tenure/locks/a"));
        assert!(KeyRange::key("_tenure/x").contains_visible(b"_tenure/x"));
        assert!(!KeyRange::prefix("_").contains_visible(b"_tenure/x"));
        for key in [&b""[..], b"_", b"_tenure", b"_tenure/", b"_tenure/z", b"_tenure0", b"z"] {
            for range in [KeyRange::all(), KeyRange::prefix("_"), KeyRange::prefix("_tenure/a"), KeyRange::key("z")] {
                let by_parts = range.visible_parts().iter().any(|part| part.contains(key));
                assert_eq!(by_parts, range.contains_visible(key), "{key:?} in {range:?}");
            }
        }
    }
}
