//! The state hash: an additive 128-bit hash of the current state, updated incrementally.
//!
//! Invariants: it depends only on logical state, never on how proposals were batched, what has been trimmed, or whether
//! the state was restored. Each part is prefixed with its kind, and each variable-length field with its length, so no
//! two parts have the same encoding.

use tenure_model::Stamp;
use tenure_storage::record::Record;
use twox_hash::XxHash3_128;

const SEED: u64 = 0x7465_6e75_7265_0001;

/// The wrapping sum of the hashes of all parts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct HashSum(u128);

impl HashSum {
    pub(crate) fn add(&mut self, part: u128) {
        self.0 = self.0.wrapping_add(part);
    }

    pub(crate) fn add_all(&mut self, parts: Self) {
        self.add(parts.0);
    }

    pub(crate) fn remove_all(&mut self, parts: Self) {
        self.remove(parts.0);
    }

    pub(crate) fn remove(&mut self, part: u128) {
        self.0 = self.0.wrapping_sub(part);
    }

    /// Returns the final hash, which combines the sum with the state's scalar values.
    pub(crate) fn finish(self, numbers: &[u64]) -> u128 {
        let mut part = ItemHasher::with_capacity(ItemKind::Whole, size_of::<u128>() + size_of_val(numbers));
        part.bytes.extend_from_slice(&self.0.to_le_bytes());
        for number in numbers {
            part.bytes.extend_from_slice(&number.to_le_bytes());
        }
        part.finish()
    }
}

/// The kind of item that an `ItemHasher` encodes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ItemKind {
    Whole,
    Record,
    Lease,
    Attachment,
    Idempotency,
    User,
    Role,
    Token,
    AuthSettings,
    Steps,
    Owner,
    ValueLimit,
    Key,
    Namespace,
    Limits,
    Stopped,
    Login,
    Groups,
    Closed,
    Guest,
    Message,
    Color,
    Parked,
    Clock,
}

/// The encoding of one hashed item. Each table defines the hash of its own entries.
pub(crate) struct ItemHasher {
    bytes: Vec<u8>,
}

impl ItemHasher {
    pub(crate) fn new(kind: ItemKind) -> Self {
        Self::with_capacity(kind, 0)
    }

    fn with_capacity(kind: ItemKind, room: usize) -> Self {
        let kind = match kind {
            ItemKind::Whole => 0,
            ItemKind::Record => 1,
            ItemKind::Lease => 2,
            ItemKind::Attachment => 3,
            ItemKind::Idempotency => 4,
            ItemKind::User => 5,
            ItemKind::Role => 6,
            ItemKind::Token => 7,
            ItemKind::AuthSettings => 8,
            ItemKind::Steps => 9,
            ItemKind::Owner => 10,
            ItemKind::ValueLimit => 11,
            ItemKind::Key => 12,
            ItemKind::Namespace => 13,
            ItemKind::Limits => 14,
            ItemKind::Stopped => 15,
            ItemKind::Login => 16,
            ItemKind::Groups => 17,
            ItemKind::Closed => 18,
            ItemKind::Guest => 19,
            ItemKind::Message => 20,
            ItemKind::Color => 21,
            ItemKind::Parked => 22,
            ItemKind::Clock => 23,
        };
        let mut bytes = Vec::with_capacity(1 + room);
        bytes.push(kind);
        Self { bytes }
    }

    pub(crate) fn add_number(mut self, number: i64) -> Self {
        self.bytes.extend_from_slice(&number.to_le_bytes());
        self
    }

    pub(crate) fn add_bytes(mut self, field: &[u8]) -> Self {
        self.bytes.reserve(field.len() + 8);
        self.bytes.extend_from_slice(&u64::try_from(field.len()).unwrap_or(u64::MAX).to_le_bytes());
        self.bytes.extend_from_slice(field);
        self
    }

    /// Adds a last field that earlier releases lack.
    pub(crate) fn add_number_unless_zero(self, number: i64) -> Self {
        if number == 0 { self } else { self.add_number(number) }
    }

    pub(crate) fn finish(self) -> u128 {
        XxHash3_128::oneshot_with_seed(SEED, &self.bytes)
    }
}

/// Hashes a key's current record as it is stored.
pub(crate) fn hash_record(record: &Record) -> u128 {
    let content_type = record.content_type.as_deref().unwrap_or_default().as_bytes();
    // Six numbers, and three lengths.
    let room = 72 + content_type.len() + record.key.len() + record.value.len();
    let part = ItemHasher::with_capacity(ItemKind::Record, room)
        .add_number(record.main)
        .add_number(i64::from(record.sub))
        .add_number(record.create_revision)
        .add_number(record.version)
        .add_number(record.lease)
        .add_number(i64::from(record.content_type.is_some()))
        .add_bytes(content_type)
        .add_bytes(&record.key)
        .add_bytes(&record.value);
    // Records without a stamp keep the hash that they had before stamps existed.
    match &record.stamp {
        Stamp { at_ms: 0, .. } => part.finish(),
        Stamp { at_ms, author } => {
            part.add_number(at_ms.cast_signed()).add_bytes(author.as_deref().unwrap_or_default().as_bytes()).finish()
        }
    }
}

pub(crate) fn split_into_halves(hash: u128) -> [u64; 2] {
    let bytes = hash.to_le_bytes();
    let (low, high) = bytes.split_at(8);
    [low, high].map(|half| u64::from_le_bytes(half.try_into().expect("half of 16 bytes")))
}

pub(crate) fn join_halves([low, high]: [u64; 2]) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_round_trips_through_its_halves() {
        let hash = 0x0123_4567_89ab_cdef_fedc_ba98_7654_3210;
        assert_eq!(join_halves(split_into_halves(hash)), hash);
    }

    /// The hash is compared between members of different releases: it must never change by accident.
    #[test]
    fn hash_matches_its_pinned_value() {
        let attachment = ItemHasher::new(ItemKind::Attachment).add_number(1).add_bytes(b"key").finish();
        assert_eq!(format!("{attachment:032x}"), PINNED);
    }

    const PINNED: &str = "3241639c88669932c3720205ae834ae6";
}
