//! Lets a new member prove itself to a member that has not heard of it yet. That member was offline while the new one
//! joined, and may be needed for an election before it has caught up.
//!
//! Each new member gets an endorsement signed by an existing member, plus the endorsements that this member joined
//! with. Invariant: a removed member's introduction is not accepted by any member that knows of the removal.

use crate::net::tls::{MemberKey, PublicKey, Signature, TlsError};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use std::fmt;

/// The longest chain of endorsements. Older ones are dropped, so that the chain takes less than half of the header size
/// limit.
const STATEMENTS_MAX: usize = 48;
const STATEMENT_BYTES: usize = 32 + 8 + 64;

/// One member's signed endorsement of another member's key.
#[derive(Clone, PartialEq, Eq)]
struct Statement {
    by: PublicKey,
    /// The log index of a membership that includes the new member.
    at: u64,
    signature: Signature,
}

/// A chain of endorsements, newest first. The first vouches for the member that presents it, and each later one for the
/// signer of the previous one.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Introduction(Vec<Statement>);

fn said(cluster_id: u64, key: u128, at: u64) -> Vec<u8> {
    [&b"tenure: a member"[..], &cluster_id.to_be_bytes(), &key.to_be_bytes(), &at.to_be_bytes()].concat()
}

impl Introduction {
    /// Creates the introduction for the member whose key has the hash `key`: a new endorsement by `signer`, followed by
    /// the signer's own introduction, `own`.
    ///
    /// # Errors
    /// If the endorsement cannot be signed.
    pub fn by(signer: &MemberKey, own: &Self, cluster_id: u64, key: u128, at: u64) -> Result<Self, TlsError> {
        let newest = Statement { by: signer.public(), at, signature: signer.sign(&said(cluster_id, key, at))? };
        Ok(Self(std::iter::once(newest).chain(own.0.iter().cloned()).take(STATEMENTS_MAX).collect()))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this is a valid chain from `key` to a key that `knows` accepts. Its first endorsement must also be newer
    /// than the membership at log index `since`.
    pub(super) fn leads(&self, cluster_id: u64, key: u128, since: Option<u64>, knows: impl Fn(u128) -> bool) -> bool {
        if self.0.first().is_none_or(|newest| since.is_some_and(|since| newest.at <= since)) {
            return false;
        }
        let mut key = key;
        for Statement { by, at, signature } in &self.0 {
            if !by.has_signed(&said(cluster_id, key, *at), signature) {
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
    pub fn text(&self) -> String {
        let bytes = |Statement { by, at, signature }: &Statement| [&by.0[..], &at.to_be_bytes(), signature].concat();
        BASE64_URL_SAFE_NO_PAD.encode(self.0.iter().flat_map(bytes).collect::<Vec<u8>>())
    }

    #[must_use]
    pub fn read(text: &str) -> Option<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (statements, []) = bytes.as_chunks::<STATEMENT_BYTES>() else { return None };
        let statement = |bytes: &[u8; STATEMENT_BYTES]| {
            let (by, rest) = bytes.split_first_chunk()?;
            let (at, signature) = rest.split_first_chunk()?;
            let (at, signature) = (u64::from_be_bytes(*at), signature.try_into().ok()?);
            Some(Statement { by: PublicKey(*by), at, signature })
        };
        statements.iter().take(STATEMENTS_MAX).map(statement).collect::<Option<_>>().map(Self)
    }
}

impl fmt::Debug for Introduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|statement| (statement.by, statement.at))).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::key;
    use super::*;

    #[test]
    fn it_leads_to_who_is_known_and_from_nobody_else() {
        let [founder, second, third, stranger] = [(); 4].map(|()| key());
        let to_second = Introduction::by(&founder, &Introduction::default(), 7, second.hash(), 10).unwrap();
        let to_third = Introduction::by(&second, &to_second, 7, third.hash(), 20).unwrap();
        let to_third = Introduction::read(&to_third.text()).unwrap();
        let knows = |who: &MemberKey| {
            let hash = who.hash();
            move |key: u128| key == hash
        };
        assert!(to_third.leads(7, third.hash(), Some(19), knows(&founder)));
        assert!(to_third.leads(7, third.hash(), None, knows(&second)));
        assert!(!to_third.leads(7, third.hash(), Some(20), knows(&founder)), "who knows as much would know it");
        assert!(!to_third.leads(8, third.hash(), None, knows(&founder)), "of another cluster");
        assert!(!to_third.leads(7, stranger.hash(), None, knows(&founder)), "of another key");
        assert!(!to_third.leads(7, third.hash(), None, knows(&stranger)));
        assert!(!Introduction::default().leads(7, third.hash(), None, |_| true));
        let by_stranger = Introduction::by(&stranger, &to_second, 7, third.hash(), 20).unwrap();
        assert!(!by_stranger.leads(7, third.hash(), None, knows(&founder)), "the founder never spoke for its signer");
    }

    #[test]
    fn it_is_bounded_and_garbage_is_none() {
        let own = key();
        let mut introduction = Introduction::default();
        for at in 0..60 {
            introduction = Introduction::by(&own, &introduction, 7, own.hash(), at).unwrap();
        }
        let text = introduction.text();
        assert!(text.len() < crate::model::limits::HEAD_BYTES_MAX / 2, "{}", text.len());
        assert_eq!(Introduction::read(&text), Some(introduction));
        assert_eq!(Introduction::read(""), Some(Introduction::default()));
        for garbage in ["a", "ab cd", &text[..text.len() - 4]] {
            assert_eq!(Introduction::read(garbage), None, "{garbage}");
        }
    }
}
