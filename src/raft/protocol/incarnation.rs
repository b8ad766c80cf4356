//! The incarnation identifies a member's data directory. It is stored in the membership.
//!
//! Invariant: values written by earlier releases keep their bytes and their meaning.

use serde::{Deserialize, Serialize};
use std::fmt;

const KEY: u128 = 1 << 127;
const TO_VOTE: u128 = 1 << 126;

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
    pub fn of_key(hash: u128) -> Self {
        Self(hash | KEY)
    }

    /// Returns the hash of the member's key, or `None` if the incarnation is not based on a key.
    #[must_use]
    pub fn key(self) -> Option<u128> {
        (self.0 & KEY != 0).then_some(self.0 & !(KEY | TO_VOTE))
    }

    #[must_use]
    pub fn is_expected(self) -> bool {
        self.without_vote() == Self::EXPECTED
    }

    /// Returns a copy with the flag that promotes this learner to a voter once it has caught up.
    #[must_use]
    pub fn to_vote(self) -> Self {
        Self(self.0 | TO_VOTE)
    }

    #[must_use]
    pub fn is_to_vote(self) -> bool {
        self.0 & TO_VOTE != 0
    }

    /// Whether both identify the same data directory. Ignores the promotion flag.
    #[must_use]
    pub fn is(self, other: Self) -> bool {
        self.without_vote() == other.without_vote()
    }

    fn without_vote(self) -> Self {
        Self(self.0 & !TO_VOTE)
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
    use crate::model::codec;

    #[test]
    fn the_kinds_are_told_apart() {
        let (drawn, key) = (Incarnation::from(u64::MAX), Incarnation::of_key(0));
        assert!(drawn.key().is_none() && !drawn.is_expected() && !drawn.is_to_vote());
        assert!(key.key() == Some(0) && !key.is_expected() && !key.is_to_vote());
        let awaited = Incarnation::EXPECTED.to_vote();
        assert!(awaited.is_expected() && awaited.is_to_vote() && awaited.key().is_none());
        assert!(key.to_vote().is(key) && !key.is(drawn));
    }

    #[test]
    fn it_is_written_as_the_number_it_was() {
        assert_eq!(codec::encode(&Incarnation::from(7)).unwrap(), codec::encode(&7_u128).unwrap());
    }
}
