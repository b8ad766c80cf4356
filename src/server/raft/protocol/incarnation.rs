//! The incarnation identifies a member's data directory. It is stored in the membership.
//!
//! Invariant: values written by earlier releases keep their bytes and their meaning.

use serde::{Deserialize, Serialize};
use std::fmt;

const KEY_FLAG: u128 = 1 << 127;
const AUTO_PROMOTE_FLAG: u128 = 1 << 126;

/// Identifies a member's data directory. It is zero until the member has joined, and then a hash of the key in that
/// directory. Members that joined before there were keys have a random 64-bit number instead, chosen when the directory
/// was created.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation(pub u128);

impl Incarnation {
    /// The incarnation of a member that has not joined yet.
    pub const EXPECTED: Self = Self(0);

    /// Builds an incarnation from the 126-bit hash of a member's key.
    #[must_use]
    pub fn from_key_hash(hash: u128) -> Self {
        Self(hash | KEY_FLAG)
    }

    /// Returns the hash of the member's key, or `None` if the incarnation is not based on a key.
    #[must_use]
    pub fn key_hash(self) -> Option<u128> {
        (self.0 & KEY_FLAG != 0).then_some(self.0 & !(KEY_FLAG | AUTO_PROMOTE_FLAG))
    }

    #[must_use]
    pub fn is_awaiting_join(self) -> bool {
        self.without_auto_promote() == Self::EXPECTED
    }

    /// Returns a copy with the flag that promotes this learner to a voter once it has caught up.
    #[must_use]
    pub fn with_auto_promote(self) -> Self {
        Self(self.0 | AUTO_PROMOTE_FLAG)
    }

    #[must_use]
    pub(crate) fn has_auto_promote(self) -> bool {
        self.0 & AUTO_PROMOTE_FLAG != 0
    }

    /// Whether both identify the same data directory. Ignores the promotion flag.
    #[must_use]
    pub fn is_same_directory(self, other: Self) -> bool {
        self.without_auto_promote() == other.without_auto_promote()
    }

    pub(crate) fn without_auto_promote(self) -> Self {
        Self(self.0 & !AUTO_PROMOTE_FLAG)
    }
}

impl From<u64> for Incarnation {
    fn from(drawn: u64) -> Self {
        Self(drawn.into())
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::codec;

    #[test]
    fn random_keyed_and_unjoined_incarnations_are_distinguished() {
        let (drawn, key) = (Incarnation::from(u64::MAX), Incarnation::from_key_hash(0));
        assert!(drawn.key_hash().is_none() && !drawn.is_awaiting_join() && !drawn.has_auto_promote());
        assert!(key.key_hash() == Some(0) && !key.is_awaiting_join() && !key.has_auto_promote());
        let awaited = Incarnation::EXPECTED.with_auto_promote();
        assert!(awaited.is_awaiting_join() && awaited.has_auto_promote() && awaited.key_hash().is_none());
        assert!(key.with_auto_promote().is_same_directory(key) && !key.is_same_directory(drawn));
    }

    #[test]
    fn incarnation_is_encoded_as_a_plain_u128() {
        assert_eq!(codec::encode(&Incarnation::from(7)).unwrap(), codec::encode(&7_u128).unwrap());
    }
}
