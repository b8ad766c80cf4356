//! Chooses the key and the value for each benchmark operation.

use bytes::Bytes;
use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_model::KeyRange;
use tenure_shell::exit::CliError;

/// Number of keys per request while the key space is being filled.
pub(super) const FILL_TXN_KEYS: u64 = 128;
/// Number of distinct keys that `bench replay` writes.
pub(super) const REPLAY_KEYS: u64 = 1000;

/// `count` keys of one length: a prefix and a number padded with zeros.
#[derive(Debug)]
pub(super) struct Keyspace {
    prefix: String,
    digits: usize,
    count: u64,
    next: AtomicU64,
}

impl Keyspace {
    pub(super) fn new(prefix: &str, key_size: u64, count: u64) -> Result<Self, CliError> {
        let key_size = usize::try_from(key_size).unwrap_or(usize::MAX);
        let needed = (count - 1).to_string().len();
        let digits = key_size.checked_sub(prefix.len()).filter(|digits| *digits >= needed).ok_or_else(|| {
            CliError::Usage(format!("--key-size {key_size} is too small for the prefix {prefix:?} and {needed} digits"))
        })?;
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'-' | b'_');
        if !prefix.bytes().all(plain) || prefix.contains("//") || prefix.starts_with('/') {
            return Err(CliError::Usage(
                "--key-prefix may contain only letters, digits, '-', '_' and single slashes".to_owned(),
            ));
        }
        Ok(Self { prefix: prefix.to_owned(), digits, count, next: AtomicU64::new(0) })
    }

    pub(super) fn next_sequential_index(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed) % self.count
    }

    pub(super) fn random_index(&self, rng: &mut Rng) -> u64 {
        rng.next() % self.count
    }

    pub(super) fn reset_sequence(&self) {
        self.next.store(0, Ordering::Relaxed);
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the range that covers all keys.
    pub(super) fn range(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.clone())
    }

    pub(super) fn key_bytes(&self, number: u64) -> Bytes {
        let mut key = Vec::with_capacity(self.prefix.len() + self.digits);
        self.write_key(number, &mut key);
        key.into()
    }

    pub(super) fn write_key(&self, number: u64, out: &mut Vec<u8>) {
        // Writing to a Vec cannot fail.
        write!(out, "{}{number:0width$}", self.prefix, width = self.digits).ok();
    }
}

/// The values that one client writes: windows into a buffer that all clients share.
#[derive(Debug, Clone)]
pub(super) struct Values {
    buffer: Bytes,
    size: usize,
    rng: Rng,
}

impl Values {
    /// How far the windows of random values are spread.
    const SPREAD_BYTES: usize = 16 << 20;

    pub(super) fn from_one(value: &[u8]) -> Self {
        Self { buffer: Bytes::copy_from_slice(value), size: value.len(), rng: Rng::new(0) }
    }

    pub(super) fn random(size: usize, mut rng: Rng) -> Self {
        let buffer = std::iter::repeat_with(|| rng.next().to_le_bytes()).flatten().take(size + Self::SPREAD_BYTES);
        Self { buffer: buffer.collect(), size, rng }
    }

    pub(super) fn with_seed(&self, seed: u64) -> Self {
        Self { rng: Rng::new(seed), ..self.clone() }
    }

    pub(super) fn next_value(&mut self) -> Bytes {
        let start = usize::try_from(self.rng.next() >> 32).unwrap_or(0) % (self.buffer.len() - self.size + 1);
        self.buffer.slice(start..start + self.size)
    }
}

/// A SplitMix64 generator. It takes a few instructions per number, and an even spread is all we need.
#[derive(Debug, Clone)]
pub(super) struct Rng(u64);

impl Rng {
    pub(super) fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_asked_length_and_order() {
        let keys = Keyspace::new("b/", 10, 3).unwrap();
        let written: Vec<String> = (0..4)
            .map(|_| {
                let mut key = Vec::new();
                keys.write_key(keys.next_sequential_index(), &mut key);
                String::from_utf8(key).unwrap()
            })
            .collect();
        assert_eq!(written, ["b/00000000", "b/00000001", "b/00000002", "b/00000000"]);
        assert!(Keyspace::new("b/", 8, 1_000_000).is_ok());
        assert!(Keyspace::new("b/", 8, 1_000_001).is_err());
        assert!(Keyspace::new("b b", 32, 1).is_err());
    }

    #[test]
    fn random_numbers_repeat_by_seed_and_spread() {
        let keys = Keyspace::new("b/", 32, 10).unwrap();
        let draw = |seed| {
            let mut rng = Rng::new(seed);
            (0..1000).map(|_| keys.random_index(&mut rng)).collect::<Vec<_>>()
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
        for wanted in 0..10 {
            let hits = draw(7).iter().filter(|number| **number == wanted).count();
            assert!((60..140).contains(&hits), "{wanted}: {hits}");
        }
    }
}
