//! The peer handshake. When a stream opens, each end states its own identity and the one that it expects of the other
//! end.
//!
//! It travels in one header of every stream. No stream outlives the process at either end, or a change in what the
//! caller knows about the peer. Invariant: a refusal says which fact differs, and what to do about it.

use std::fmt;
use tenure_raft::{Incarnation, MemberId, Peer};
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

/// The protocol version. Increase it when members of two releases would misunderstand each other.
const PROTOCOL: u32 = 1;
const HEADER: &str = "tenure-peer";

/// The identity that a member claims: its cluster, its id, and the data directory that it runs on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    pub cluster_id: u64,
    pub node_id: MemberId,
    /// The random number that was chosen when the data directory was created.
    pub incarnation: Incarnation,
}

impl Identity {
    /// Returns the identity that this member expects `peer` to have.
    pub(super) fn expected_for_peer(self, peer: &Peer) -> Self {
        Self { cluster_id: self.cluster_id, node_id: peer.id, incarnation: peer.member.incarnation }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{:x}.{:x}", self.cluster_id, self.node_id, self.incarnation.0)
    }
}

/// Why the handshake failed. It is reported at both ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HandshakeError(pub(super) String);

impl HandshakeError {
    /// The refusal for an endpoint that does not speak the peer protocol.
    pub(super) fn not_a_peer_port() -> Self {
        let hint = "check that the address is the member's --listen-peer address, not a client port or another program";
        Self(format!("the other end did not identify itself; {hint}"))
    }
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The handshake header: the sender's own identity, and the identity that it expects of the receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) from: Identity,
    pub(super) to: Identity,
}

impl Hello {
    pub(super) fn to_header(self) -> MetadataValue<Ascii> {
        let text = format!("{PROTOCOL};{};{}", self.from, self.to);
        text.parse().expect("digits, dots and semicolons are visible ASCII")
    }

    pub(super) fn insert_header(header: &MetadataValue<Ascii>, metadata: &mut MetadataMap) {
        metadata.insert(HEADER, header.clone());
    }

    pub(super) fn from_metadata(metadata: &MetadataMap) -> Result<Self, HandshakeError> {
        let missing = HandshakeError::not_a_peer_port;
        let text = metadata.get(HEADER).and_then(|value| value.to_str().ok()).ok_or_else(missing)?;
        let mut parts = text.split(';');
        let version = parts.next().unwrap_or_default();
        if version != PROTOCOL.to_string() {
            let hint = "upgrade the older member";
            return Err(HandshakeError(format!(
                "peer protocol {version} is incompatible with protocol {PROTOCOL}; {hint}"
            )));
        }
        let mut identity = || parts.next().and_then(parse_identity).ok_or_else(missing);
        Ok(Self { from: identity()?, to: identity()? })
    }

    /// Checks that the sender is in the same cluster and means to reach this member.
    pub(super) fn check_recipient(&self, me: Identity) -> Result<(), HandshakeError> {
        let Self { from, to } = self;
        if from.cluster_id != me.cluster_id {
            let hint = "correct the peer URLs, or give the member that was added last an empty data directory";
            return Err(HandshakeError(format!(
                "cluster id differs: member {:x} belongs to cluster {:x}, member {:x} to {:x}; {hint}",
                from.node_id, from.cluster_id, me.node_id, me.cluster_id
            )));
        }
        if to.node_id != me.node_id {
            let hint = "two members have swapped their peer URLs, or one is registered with another's";
            return Err(HandshakeError(format!(
                "node id differs: member {:x} was called as member {:x}; {hint}",
                me.node_id, to.node_id
            )));
        }
        check_incarnation(me.node_id, me.incarnation, to.incarnation)
    }
}

/// Checks that a member still has the incarnation number that it joined with. Passes if the member is known by a key,
/// or has not joined yet.
pub(super) fn check_incarnation(id: MemberId, own: Incarnation, known: Incarnation) -> Result<(), HandshakeError> {
    if own == known || known.is_awaiting_join() || known.key_hash().is_some() || own.is_awaiting_join() {
        return Ok(());
    }
    Err(HandshakeError(format!(
        "incarnation differs: member {id:x} is using a different data directory from the one it joined with; remove \
         it and add it again, with an empty data directory, as a new member"
    )))
}

fn parse_identity(text: &str) -> Option<Identity> {
    let mut parts = text.split('.');
    let mut number = || u128::from_str_radix(parts.next()?, 16).ok();
    let (cluster, node, incarnation) = (number()?, number()?, number()?);
    Some(Identity {
        cluster_id: u64::try_from(cluster).ok()?,
        node_id: u64::try_from(node).ok()?,
        incarnation: Incarnation(incarnation),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const N1: Identity = Identity { cluster_id: 0xc, node_id: 1, incarnation: Incarnation(0xa1) };
    const N2: Identity = Identity { cluster_id: 0xc, node_id: 2, incarnation: Incarnation(u128::MAX >> 2) };

    #[test]
    fn hello_header_round_trips() {
        let hello = Hello { from: N1, to: N2 };
        let mut metadata = MetadataMap::new();
        Hello::insert_header(&hello.to_header(), &mut metadata);
        assert_eq!(Hello::from_metadata(&metadata).unwrap(), hello);
        assert_eq!(hello.check_recipient(N2), Ok(()));
    }

    #[test]
    fn identity_mismatch_error_names_the_field() {
        let refused = |from, to, me| Hello { from, to }.check_recipient(me).unwrap_err().0;
        let other = Identity { cluster_id: 0xd, ..N1 };
        assert!(refused(other, N2, N2).starts_with("cluster id differs"));
        assert!(refused(N1, N1, N2).starts_with("node id differs"));
        let old = Identity { incarnation: Incarnation(5), ..N2 };
        assert!(refused(N1, old, N2).starts_with("incarnation differs: member 2"));
        let by_key = Identity { incarnation: Incarnation::from_key_hash(5), ..N2 };
        assert_eq!(
            Hello { from: N1, to: by_key }.check_recipient(N2),
            Ok(()),
            "the key was looked at when they connected"
        );
    }

    #[test]
    fn garbage_and_other_protocols_are_refused() {
        for text in ["", "1", "1;;", "1;a.b.c;", "1;1.2.3;g.1.1", "1;1.2;1.2", "2;1.2.3;1.2.3"] {
            let mut metadata = MetadataMap::new();
            metadata.insert(HEADER, text.parse().unwrap());
            assert!(Hello::from_metadata(&metadata).is_err(), "{text}");
        }
        assert!(Hello::from_metadata(&MetadataMap::new()).is_err());
    }
}
