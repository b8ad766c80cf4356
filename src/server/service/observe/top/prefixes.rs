//! Computes the size of each prefix in one ordered pass over all keys.
//!
//! Invariant: the keys are sorted, so those under a prefix are contiguous. A prefix's sums are known when its run ends,
//! and only the prefixes of one key are open at a time, so memory use does not depend on the number of keys.

use bytes::Bytes;

/// The number of prefixes kept by bytes, and again by key count.
const LARGEST_KEPT: usize = 64;
/// The maximum depth. Further slashes in a key do not start new prefixes.
const LEVELS_MAX: usize = 16;
/// A prefix is left out if a longer one holds this much of it, since the longer one is more informative.
const NEARLY_ALL_PERCENT: u64 = 90;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrefixSize {
    /// The prefix, which ends with a slash.
    pub prefix: Bytes,
    pub keys: u64,
    /// The total size of the keys and their newest values.
    pub bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct PrefixSizer {
    /// The most recently added key.
    last_key: Bytes,
    open: Vec<OpenPrefix>,
    largest: Vec<PrefixSize>,
}

/// A prefix of the last key.
#[derive(Debug, Default)]
struct OpenPrefix {
    length: usize,
    sum: Sum,
    /// The sum of the largest nested prefix that has been closed, by bytes.
    largest_child: Sum,
}

#[derive(Debug, Clone, Copy, Default)]
struct Sum {
    keys: u64,
    bytes: u64,
}

impl Sum {
    fn is_nearly_all_of(self, whole: Self) -> bool {
        let is_nearly = |part: u64, whole: u64| part.saturating_mul(100) >= whole.saturating_mul(NEARLY_ALL_PERCENT);
        is_nearly(self.keys, whole.keys) && is_nearly(self.bytes, whole.bytes)
    }
}

impl PrefixSizer {
    /// Adds a key. Keys must come in ascending order.
    pub(super) fn add_key(&mut self, key: &Bytes, bytes: u64) {
        while self.open.last().is_some_and(|open| key.get(..open.length) != self.last_key.get(..open.length)) {
            self.close_innermost_prefix();
        }
        let known = self.open.last().map_or(0, |open| open.length);
        for (at, _) in key[known..].iter().enumerate().filter(|(_, byte)| **byte == b'/') {
            if self.open.len() == LEVELS_MAX {
                break;
            }
            self.open.push(OpenPrefix { length: known + at + 1, ..OpenPrefix::default() });
        }
        self.last_key = key.clone();
        if let Some(open) = self.open.last_mut() {
            open.sum.keys += 1;
            open.sum.bytes += bytes;
        }
    }

    fn close_innermost_prefix(&mut self) {
        let Some(OpenPrefix { length, sum, largest_child: most_within }) = self.open.pop() else { return };
        if let Some(around) = self.open.last_mut() {
            around.sum.keys += sum.keys;
            around.sum.bytes += sum.bytes;
            if sum.bytes > around.largest_child.bytes {
                around.largest_child = sum;
            }
        }
        if most_within.is_nearly_all_of(sum) {
            return;
        }
        let prefix = Bytes::copy_from_slice(&self.last_key[..length]);
        self.largest.push(PrefixSize { prefix, keys: sum.keys, bytes: sum.bytes });
        if self.largest.len() >= 8 * LARGEST_KEPT {
            self.keep_largest();
        }
    }

    /// Keeps the largest prefixes by either measure, sorted by bytes in descending order.
    fn keep_largest(&mut self) {
        self.largest.sort_unstable_by(|a, b| b.keys.cmp(&a.keys).then_with(|| a.prefix.cmp(&b.prefix)));
        let fewest = self.largest.get(LARGEST_KEPT - 1).map_or(0, |size| size.keys);
        self.largest.sort_unstable_by(|a, b| b.bytes.cmp(&a.bytes).then_with(|| a.prefix.cmp(&b.prefix)));
        let (mut at, mut by_keys) = (0, 0);
        self.largest.retain(|size| {
            at += 1;
            let is_kept = at <= LARGEST_KEPT || size.keys >= fewest && by_keys < LARGEST_KEPT;
            by_keys += usize::from(at > LARGEST_KEPT && is_kept);
            is_kept
        });
    }

    pub(super) fn finish(mut self) -> Vec<PrefixSize> {
        while !self.open.is_empty() {
            self.close_innermost_prefix();
        }
        self.keep_largest();
        self.largest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use tenure_env::{Entropy as _, SeededEntropy};

    fn compute_sizes(keys: &BTreeMap<String, u64>) -> Vec<(String, u64, u64)> {
        let mut summing = PrefixSizer::default();
        keys.iter().for_each(|(key, bytes)| summing.add_key(&Bytes::copy_from_slice(key.as_bytes()), *bytes));
        let text = |size: PrefixSize| (String::from_utf8(size.prefix.to_vec()).unwrap(), size.keys, size.bytes);
        summing.finish().into_iter().map(text).collect()
    }

    #[test]
    fn prefix_dominated_by_a_nested_prefix_is_omitted() {
        let sizes = [("a/b/c/1", 50), ("a/b/c/2", 49), ("a/x", 1), ("b", 7), ("c/1", 5), ("c/d/1", 5), ("c/d/2", 1)];
        let keys = sizes.iter().map(|(key, bytes)| ((*key).to_owned(), *bytes)).collect();
        let own = |prefix: &str, keys, bytes| (prefix.to_owned(), keys, bytes);
        // `a/b/` is left out because it holds only `a/b/c/`. `a/` stays because that is only two thirds of its keys.
        assert_eq!(
            compute_sizes(&keys),
            [own("a/", 3, 100), own("a/b/c/", 2, 99), own("c/", 3, 11), own("c/d/", 2, 6)]
        );
    }

    /// Compares with sums that are computed separately for each prefix.
    #[test]
    fn sizes_are_exact_and_include_the_largest_prefixes() {
        for seed in 0..tenure_test_support::settings::short_or_long(8, 40) {
            let entropy = SeededEntropy::new(seed);
            let part = || char::from(b'a' + u8::try_from(entropy.next_u64() % 9).unwrap()).to_string();
            let mut keys = BTreeMap::new();
            for _ in 0..3_000 {
                let parts: Vec<String> = (0..1 + entropy.next_u64() % 5).map(|_| part()).collect();
                keys.insert(parts.join("/"), entropy.next_u64() % 1_000);
            }
            let mut exact = BTreeMap::<&str, (u64, u64)>::new();
            for (key, bytes) in &keys {
                for (at, _) in key.match_indices('/') {
                    let (count, sum) = exact.entry(&key[..=at]).or_default();
                    (*count, *sum) = (*count + 1, *sum + bytes);
                }
            }
            let found = compute_sizes(&keys);
            assert!(found.len() <= 2 * LARGEST_KEPT && found.len() >= LARGEST_KEPT.min(exact.len()));
            for (prefix, keys, bytes) in &found {
                assert_eq!(exact[prefix.as_str()], (*keys, *bytes), "seed {seed}: {prefix}");
            }
            for largest in [exact.iter().max_by_key(|(_, size)| size.0), exact.iter().max_by_key(|(_, size)| size.1)] {
                let (largest, _) = largest.unwrap();
                assert!(found.iter().any(|(prefix, ..)| prefix.starts_with(largest)), "seed {seed}: {largest}");
            }
        }
    }
}
