//! Decides which callers the peer port admits.
//!
//! Invariants: if the membership has a key for a member, that member is admitted only with that key; once the
//! membership has a key for this member, so that the others use TLS with it, no caller is admitted without a key; a
//! removed member is never admitted again.

use super::hello::{HandshakeError, Identity, check_incarnation};
use super::introduction::Introduction;
use std::collections::BTreeMap;
use tenure_raft::{Incarnation, MemberId};

/// The membership as this member knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownMembership {
    pub members: BTreeMap<MemberId, Incarnation>,
    /// The log index of the newest committed membership.
    pub since: Option<u64>,
}

/// The key hashes of the other members, as this member received them when it joined. It uses them to recognise those
/// members until it has the membership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JoinTimeKeys(pub Vec<u128>);

/// The member that is calling.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) claimed_identity: Identity,
    /// The hash of the key that the caller presented, or `None` without TLS.
    pub(super) key_hash: Option<u128>,
    pub(super) introduction: Introduction,
}

impl Caller {
    pub(super) fn check_admission(
        &self,
        me: MemberId,
        known: &KnownMembership,
        met: &JoinTimeKeys,
    ) -> Result<(), HandshakeError> {
        let Identity { cluster_id, node_id: id, incarnation } = self.claimed_identity;
        let own = known.members.get(&me);
        let met = if own.is_none() { &met.0[..] } else { &[] };
        let is_known_by_key = own.map_or(!met.is_empty(), |own| own.key_hash().is_some());
        let before = known.members.get(&id).copied().filter(|before| !before.is_awaiting_join());
        let Some(key) = self.key_hash else {
            if is_known_by_key {
                let why = "presented no key: it is not a member, or its release is too old for this cluster";
                return Err(HandshakeError(format!("member {id:x} {why}")));
            }
            return check_incarnation(id, incarnation, before.unwrap_or_default());
        };
        match before {
            Some(before) => match before.key_hash() {
                Some(before) if before == key => Ok(()),
                Some(_) => Err(HandshakeError(format!(
                    "member {id:x} presented a different key from the one it joined with: restore its data directory, \
                     or remove it and add it again with an empty one"
                ))),
                None => check_incarnation(id, incarnation, before),
            },
            None if !is_known_by_key => Ok(()),
            None => {
                let knows =
                    |key| met.contains(&key) || known.members.values().any(|member| member.key_hash() == Some(key));
                if met.contains(&key) || self.introduction.verify_chain(cluster_id, key, known.since, knows) {
                    return Ok(());
                }
                Err(HandshakeError(format!("member {id:x} is not a member of this cluster, or was removed")))
            }
        }
    }
}
