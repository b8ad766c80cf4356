//! Lets a new member prove itself to a member that has not heard of it yet. That member was offline while the new one
//! joined, and may be needed for an election before it has caught up.
//!
//! Each new member gets an endorsement signed by an existing member, plus the endorsements that this member joined
//! with. Invariant: a removed member's introduction is not accepted by any member that knows of the removal.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use std::fmt;
use tenure_net::tls::{MemberKey, PublicKey, Signature, TlsError};

/// The longest chain of endorsements. Older ones are dropped, so that the chain takes less than half of the header size
/// limit.
const ENDORSEMENTS_MAX: usize = 48;
const ENDORSEMENT_BYTES: usize = 32 + 8 + 64;

/// One member's signed endorsement of another member's key.
#[derive(Clone, PartialEq, Eq)]
struct Endorsement {
    signer: PublicKey,
    /// The log index of a membership that includes the new member.
    membership_index: u64,
    signature: Signature,
}

/// A chain of endorsements, newest first. The first vouches for the member that presents it, and each later one for the
/// signer of the previous one.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Introduction(Vec<Endorsement>);

fn build_signed_payload(cluster_id: u64, key: u128, at: u64) -> Vec<u8> {
    [&b"tenure: a member"[..], &cluster_id.to_be_bytes(), &key.to_be_bytes(), &at.to_be_bytes()].concat()
}

impl Introduction {
    /// Creates the introduction for the member whose key has the hash `key`: a new endorsement by `signer`, followed by
    /// the signer's own introduction, `own`.
    ///
    /// # Errors
    /// If the endorsement cannot be signed.
    pub fn issue(signer: &MemberKey, own: &Self, cluster_id: u64, key: u128, at: u64) -> Result<Self, TlsError> {
        let newest = Endorsement {
            signer: signer.public(),
            membership_index: at,
            signature: signer.sign(&build_signed_payload(cluster_id, key, at))?,
        };
        Ok(Self(std::iter::once(newest).chain(own.0.iter().cloned()).take(ENDORSEMENTS_MAX).collect()))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this is a valid chain from `key` to a key that `knows` accepts. Its first endorsement must also be newer
    /// than the membership at log index `since`.
    pub(super) fn verify_chain(
        &self,
        cluster_id: u64,
        key: u128,
        since: Option<u64>,
        knows: impl Fn(u128) -> bool,
    ) -> bool {
        if self.0.first().is_none_or(|newest| since.is_some_and(|since| newest.membership_index <= since)) {
            return false;
        }
        let mut key = key;
        for Endorsement { signer: by, membership_index: at, signature } in &self.0 {
            if !by.has_signed(&build_signed_payload(cluster_id, key, *at), signature) {
                return false;
            }
            key = by.hash();
            if knows(key) {
                return true;
            }
        }
        false
    }

    #[must_use]
    pub fn to_base64(&self) -> String {
        let bytes = |Endorsement { signer: by, membership_index: at, signature }: &Endorsement| {
            [&by.0[..], &at.to_be_bytes(), signature].concat()
        };
        BASE64_URL_SAFE_NO_PAD.encode(self.0.iter().flat_map(bytes).collect::<Vec<u8>>())
    }

    #[must_use]
    pub fn from_base64(text: &str) -> Option<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (statements, []) = bytes.as_chunks::<ENDORSEMENT_BYTES>() else { return None };
        let statement = |bytes: &[u8; ENDORSEMENT_BYTES]| {
            let (by, rest) = bytes.split_first_chunk()?;
            let (at, signature) = rest.split_first_chunk()?;
            let (at, signature) = (u64::from_be_bytes(*at), signature.try_into().ok()?);
            Some(Endorsement { signer: PublicKey(*by), membership_index: at, signature })
        };
        statements.iter().take(ENDORSEMENTS_MAX).map(statement).collect::<Option<_>>().map(Self)
    }
}

impl fmt::Debug for Introduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|statement| (statement.signer, statement.membership_index))).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::generate_member_key;
    use super::*;

    #[test]
    fn chain_verifies_only_from_its_subject_to_a_known_member() {
        let [founder, second, third, stranger] = [(); 4].map(|()| generate_member_key());
        let to_second = Introduction::issue(&founder, &Introduction::default(), 7, second.hash(), 10).unwrap();
        let to_third = Introduction::issue(&second, &to_second, 7, third.hash(), 20).unwrap();
        let to_third = Introduction::from_base64(&to_third.to_base64()).unwrap();
        let knows = |who: &MemberKey| {
            let hash = who.hash();
            move |key: u128| key == hash
        };
        assert!(to_third.verify_chain(7, third.hash(), Some(19), knows(&founder)));
        assert!(to_third.verify_chain(7, third.hash(), None, knows(&second)));
        assert!(!to_third.verify_chain(7, third.hash(), Some(20), knows(&founder)), "who knows as much would know it");
        assert!(!to_third.verify_chain(8, third.hash(), None, knows(&founder)), "of another cluster");
        assert!(!to_third.verify_chain(7, stranger.hash(), None, knows(&founder)), "of another key");
        assert!(!to_third.verify_chain(7, third.hash(), None, knows(&stranger)));
        assert!(!Introduction::default().verify_chain(7, third.hash(), None, |_| true));
        let by_stranger = Introduction::issue(&stranger, &to_second, 7, third.hash(), 20).unwrap();
        assert!(
            !by_stranger.verify_chain(7, third.hash(), None, knows(&founder)),
            "the founder never spoke for its signer"
        );
    }

    #[test]
    fn chain_length_is_bounded_and_garbage_fails_to_parse() {
        let own = generate_member_key();
        let mut introduction = Introduction::default();
        for at in 0..60 {
            introduction = Introduction::issue(&own, &introduction, 7, own.hash(), at).unwrap();
        }
        let text = introduction.to_base64();
        assert!(text.len() < tenure_model::limits::HEAD_BYTES_MAX / 2, "{}", text.len());
        assert_eq!(Introduction::from_base64(&text), Some(introduction));
        assert_eq!(Introduction::from_base64(""), Some(Introduction::default()));
        for garbage in ["a", "ab cd", &text[..text.len() - 4]] {
            assert_eq!(Introduction::from_base64(garbage), None, "{garbage}");
        }
    }
}
