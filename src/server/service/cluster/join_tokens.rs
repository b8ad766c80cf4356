//! Join tokens. Each lets one newly added member join the cluster.
//!
//! A member signs the token, and the others accept it as long as the signer is still a member, so nothing is stored.
//! Invariants: a token becomes invalid when it expires, once it has been used, and when its member is removed; it is
//! presented only to members that existed when it was created.

use crate::Membership;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_net::tls::{MemberKey, PublicKey, Signature, TlsError};
use tenure_raft::{Member, MemberId};

const TOKEN_TTL: Duration = Duration::from_secs(24 * 3_600);
const FORMAT_VERSION: u8 = 1;
/// The maximum number of members that a token lists for the new member to present it to.
const MEMBERS_MAX: usize = 9;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The id of the member that is expected to join.
    pub place: MemberId,
    /// The expiry in seconds since 1970.
    expires_at_s: u64,
    /// The key hashes of the members that the token may be presented to.
    pub members: Vec<u128>,
    signer: PublicKey,
    signature: Signature,
}

fn build_signed_payload(cluster_id: u64, place: MemberId, ends: u64, members: &[u128]) -> Vec<u8> {
    let members = members.iter().flat_map(|key| key.to_be_bytes());
    let head = [&b"tenure: join"[..], &cluster_id.to_be_bytes(), &place.to_be_bytes(), &ends.to_be_bytes()].concat();
    head.into_iter().chain(members).collect()
}

impl Invitation {
    fn sign(
        signer: &MemberKey,
        cluster_id: u64,
        place: MemberId,
        ends: u64,
        members: Vec<u128>,
    ) -> Result<Self, TlsError> {
        let signature = signer.sign(&build_signed_payload(cluster_id, place, ends, &members))?;
        Ok(Self { place, expires_at_s: ends, members, signer: signer.public(), signature })
    }

    fn encode(&self) -> String {
        let head = [
            &[FORMAT_VERSION][..],
            &self.place.to_be_bytes(),
            &self.expires_at_s.to_be_bytes(),
            &self.signer.0,
            &self.signature,
        ];
        let members = self.members.iter().flat_map(|key| key.to_be_bytes());
        BASE64_URL_SAFE_NO_PAD.encode(head.concat().into_iter().chain(members).collect::<Vec<u8>>())
    }

    /// Parses a join token.
    ///
    /// # Errors
    /// The text is truncated, or is not a join token.
    pub fn parse(text: &str) -> Result<Self, String> {
        let read = || {
            let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.trim()).ok()?;
            let (&FORMAT_VERSION, rest) = bytes.split_first()? else { return None };
            let (place, rest) = rest.split_first_chunk()?;
            let (ends, rest) = rest.split_first_chunk()?;
            let (by, rest) = rest.split_first_chunk()?;
            let (signature, members) = rest.split_first_chunk()?;
            let (members, []) = members.as_chunks() else { return None };
            let members: Vec<u128> = members.iter().map(|key| u128::from_be_bytes(*key)).collect();
            let (place, ends) = (u64::from_be_bytes(*place), u64::from_be_bytes(*ends));
            let is_short = (1..=MEMBERS_MAX).contains(&members.len());
            is_short.then_some(Self {
                place,
                expires_at_s: ends,
                members,
                signer: PublicKey(*by),
                signature: *signature,
            })
        };
        read().ok_or_else(|| "the token is incomplete, or does not come from `tenure member add`".to_owned())
    }

    /// Checks that the member with this key hash may join with this token.
    ///
    /// # Errors
    /// A message with the reason and what to do.
    pub fn check(
        &self,
        cluster_id: u64,
        members: &BTreeMap<MemberId, Member>,
        key: u128,
        now: Duration,
    ) -> Result<(), String> {
        let anew = "add the member again with `tenure member add`, which prints a new token";
        let is_ours = members.values().any(|member| member.incarnation.key_hash() == Some(self.signer.hash()));
        let said = build_signed_payload(cluster_id, self.place, self.expires_at_s, &self.members);
        if !is_ours || !self.signer.has_signed(&said, &self.signature) {
            return Err(format!("the token was not issued by a current member of this cluster; {anew}"));
        }
        let Some(place) = members.get(&self.place) else {
            return Err(format!("the member that the token is for was removed; {anew}"));
        };
        if !place.incarnation.is_awaiting_join() && place.incarnation.key_hash() != Some(key) {
            return Err(format!("the token was already used by {}; {anew}", place.name));
        }
        if now.as_secs() >= self.expires_at_s {
            return Err(format!("the token has expired; remove {} and {anew}", place.name));
        }
        Ok(())
    }
}

impl Membership<'_> {
    /// Makes a join token for a member that was added and has not joined yet. `None` while members have no keys.
    #[must_use]
    pub fn invite(self, place: MemberId) -> Option<String> {
        let (parts, cluster_id) = (self.core.parts(), self.core.member().cluster_id);
        let members = self.core.cluster().roster().list();
        // List this member first, because it is sure to know of the new member.
        let own = members.get(&self.core.member().id)?.incarnation.key_hash()?;
        let others = members.values().filter_map(|member| member.incarnation.key_hash()).filter(|key| *key != own);
        let known = std::iter::once(own).chain(others).take(MEMBERS_MAX).collect();
        let ends = parts.clock.wall_ms() / 1_000 + TOKEN_TTL.as_secs();
        Invitation::sign(&parts.key, cluster_id, place, ends, known).ok().map(|invitation| invitation.encode())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_raft::Incarnation;

    fn generate_member_key() -> MemberKey {
        MemberKey::from_pem(&MemberKey::generate_pem().unwrap()).unwrap()
    }

    #[test]
    fn join_token_admits_one_member_until_it_expires() {
        let (signer, newcomer, other, now) =
            (generate_member_key(), generate_member_key(), generate_member_key(), Duration::from_secs(1_000));
        let member = |name: &str, incarnation| Member { name: name.into(), incarnation, ..Member::default() };
        let mut members = BTreeMap::from([
            (1, member("n1", Incarnation::from_key_hash(signer.hash()))),
            (4, member("n4", Incarnation::EXPECTED.with_auto_promote())),
        ]);
        let made = |by: &MemberKey, ends| Invitation::sign(by, 7, 4, ends, vec![signer.hash()]).unwrap();
        let token = Invitation::parse(&made(&signer, 1_001).encode()).unwrap();
        assert_eq!((token.place, &token.members[..]), (4, &[signer.hash()][..]));
        assert_eq!(token.check(7, &members, newcomer.hash(), now), Ok(()));
        let refused = |token: &Invitation, members: &BTreeMap<_, _>, key: &MemberKey| {
            token.check(7, members, key.hash(), now).unwrap_err()
        };
        assert!(refused(&made(&signer, 1_000), &members, &newcomer).contains("has expired"));
        assert!(refused(&made(&other, 1_001), &members, &newcomer).contains("not issued by a current member"));
        assert!(token.check(8, &members, newcomer.hash(), now).is_err(), "of another cluster");
        let changed = Invitation { expires_at_s: 9_999, ..token.clone() };
        assert!(refused(&changed, &members, &newcomer).contains("not issued by a current member"));
        members.insert(4, member("n4", Incarnation::from_key_hash(newcomer.hash())));
        assert!(refused(&token, &members, &other).contains("was already used"));
        assert_eq!(token.check(7, &members, newcomer.hash(), now), Ok(()), "its answer may have been lost");
        members.remove(&4);
        assert!(refused(&token, &members, &newcomer).contains("was removed"));
    }

    #[test]
    fn truncated_join_token_is_rejected() {
        let signer = generate_member_key();
        let text = Invitation::sign(&signer, 7, 4, 1, vec![1, 2, 3]).unwrap().encode();
        assert!(Invitation::parse(&format!(" {text}\n")).is_ok());
        for wrong in ["", "token", &text[1..], &text[..text.len() - 3], &text[..150]] {
            assert!(Invitation::parse(wrong).is_err(), "{wrong}");
        }
    }
}
