//! The prefix that addresses a message to one replica of a group other than 0.
//!
//! Invariant: it starts with a byte that no message of group 0 starts with. It must not know the message behind it.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tenure_model::group::{GroupId, ReplicaId};

/// Group 0's messages start with the version of `model::codec`, which counts up from 1.
const MARKER: u8 = 0xff;
const ADDRESS_BYTES: usize = 1 + size_of::<GroupId>() + size_of::<ReplicaId>();

/// The response of a member that does not run the replica. Every other response has at least the codec's version.
pub(super) const NO_SUCH_REPLICA: Bytes = Bytes::new();

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) group: GroupId,
    pub(super) replica: ReplicaId,
}

impl Address {
    pub(super) fn prepend_to(self, message: &[u8]) -> Bytes {
        let mut bytes = BytesMut::with_capacity(ADDRESS_BYTES + message.len());
        bytes.put_u8(MARKER);
        bytes.put_u64(self.group);
        bytes.put_u64(self.replica);
        bytes.put_slice(message);
        bytes.freeze()
    }

    /// Returns the address and the message behind it, or `None` for a message to group 0.
    pub(super) fn split_off(addressed: &Bytes) -> Option<(Self, Bytes)> {
        let mut rest = (addressed.first() == Some(&MARKER)).then(|| addressed.slice(1..))?;
        let address = Self { group: rest.try_get_u64().ok()?, replica: rest.try_get_u64().ok()? };
        Some((address, rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::codec;

    #[test]
    fn only_addressed_messages_have_an_address() {
        let (address, message) = (Address { group: 2, replica: 1 << 53 | 7 }, codec::encode(&u64::MAX).unwrap());
        assert_eq!(Address::split_off(&address.prepend_to(&message)), Some((address, message.clone().into())));
        assert_eq!(Address::split_off(&message.into()), None);
        assert_eq!(Address::split_off(&address.prepend_to(&[]).slice(..ADDRESS_BYTES - 1)), None);
    }
}
