//! The encoding of one log entry in the write-ahead log.
//!
//! Layout: version (1 byte), payload kind (1), term (8), node (8), index (8), payload. Integers are little-endian. A
//! batch's payload is its encoded bytes, unchanged, and a membership is encoded with `wire`. Decoding never
//! panics and does not copy a batch.

use crate::protocol::types::{LogBatch, LogId, Types, to_log_id, to_position};
use crate::protocol::wire;
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::alias::EntryOf;
use tenure_model::log::{Batch, Proposal};
use tenure_model::{Fault, LogPosition};
use tenure_storage::wal::WalEntry;

pub(crate) type Entry = EntryOf<Types>;

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 26;
const _: () = assert!(HEADER_BYTES == tenure_storage::wal::ENTRY_HEAD_BYTES);
const BLANK: u8 = 0;
const BATCH: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// # Errors
/// Only if a membership cannot be encoded, which would be a bug.
pub(crate) fn encode(entry: &Entry) -> Result<Bytes, Fault> {
    Ok(match &entry.payload {
        EntryPayload::Blank => encode_parts(BLANK, &entry.log_id, &[]),
        EntryPayload::Normal(batch) => encode_parts(BATCH, &entry.log_id, &batch.bytes),
        EntryPayload::Membership(membership) => encode_parts(MEMBERSHIP, &entry.log_id, &wire::encode(membership)?),
    })
}

fn encode_parts(kind: u8, log_id: &LogId, payload: &[u8]) -> Bytes {
    let at = to_position(log_id);
    let mut out = Vec::with_capacity(HEADER_BYTES + payload.len());
    out.extend_from_slice(&[FORMAT, kind]);
    out.extend_from_slice(&at.term.to_le_bytes());
    out.extend_from_slice(&at.node.to_le_bytes());
    out.extend_from_slice(&at.index.to_le_bytes());
    out.extend_from_slice(payload);
    out.into()
}

/// # Errors
/// A fault for any bytes that `encode` did not produce.
pub(crate) fn decode(bytes: &Bytes) -> Result<Entry, Fault> {
    let (kind, log_id) = decode_header(bytes)?;
    let payload = bytes.slice(HEADER_BYTES..);
    let payload = match kind {
        BLANK if payload.is_empty() => EntryPayload::Blank,
        BATCH => EntryPayload::Normal(LogBatch { bytes: payload }),
        MEMBERSHIP => EntryPayload::Membership(wire::decode("membership entry", &payload)?),
        _ => return Err(corrupt_entry_error(format!("payload kind {kind} is unknown to this release"))),
    };
    Ok(Entry { log_id, payload })
}

/// Returns the encoded entry with `change` made to the proposal at `position`.
pub(crate) fn amend(bytes: &Bytes, position: usize, change: fn(&mut Proposal)) -> Result<Bytes, Fault> {
    let Entry { log_id, payload: EntryPayload::Normal(batch) } = decode(bytes)? else { return Ok(bytes.clone()) };
    let mut batch = Batch::decode(&batch.bytes)?;
    batch.proposals.get_mut(position).into_iter().for_each(change);
    let encoded = batch.encode()?;
    Ok(encode_parts(BATCH, &log_id, &encoded))
}

/// Returns the entry as it is applied, given the index and position of every proposal that was voided.
pub(crate) fn without_voided(logged: &WalEntry, voided: &[(u64, usize)]) -> Result<Bytes, Fault> {
    let mut own = voided.iter().filter(|(index, _)| *index == logged.index);
    own.try_fold(logged.bytes.clone(), |bytes, (_, position)| amend(&bytes, *position, Proposal::void))
}

pub(crate) fn is_batch(bytes: &[u8]) -> bool {
    decode_header(bytes).is_ok_and(|(kind, _)| kind == BATCH)
}

/// Decodes only the log id and ignores the payload.
pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, Fault> {
    decode_header(bytes).map(|(_, log_id)| log_id)
}

fn decode_header(bytes: &[u8]) -> Result<(u8, LogId), Fault> {
    let Some(head) = bytes.first_chunk::<HEADER_BYTES>() else {
        return Err(corrupt_entry_error(format!("{} bytes are too few", bytes.len())));
    };
    if head[0] != FORMAT {
        return Err(corrupt_entry_error(format!("format version {} is unknown to this release", head[0])));
    }
    let word = |at: usize| {
        let mut word = [0; 8];
        word.copy_from_slice(&head[at..at + 8]);
        u64::from_le_bytes(word)
    };
    Ok((head[1], to_log_id(LogPosition { term: word(2), node: word(10), index: word(18) })))
}

fn corrupt_entry_error(detail: String) -> Fault {
    Fault::corrupt("log entry", detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::incarnation::Incarnation;
    use crate::protocol::types::Member;
    use openraft::Membership;
    use proptest::prelude::*;
    use std::collections::{BTreeMap, BTreeSet};

    fn build_log_id(term: u64, node: u64, index: u64) -> LogId {
        to_log_id(LogPosition { term, node, index })
    }

    #[test]
    fn every_payload_kind_round_trips() {
        let member = Member {
            name: "a".into(),
            peer_url: "p".into(),
            client_url: "c".into(),
            incarnation: Incarnation(u128::MAX),
        };
        let membership = Membership::new(vec![BTreeSet::from([7])], BTreeMap::from([(7, member)])).unwrap();
        for payload in [
            EntryPayload::Blank,
            EntryPayload::Normal(LogBatch { bytes: Bytes::from_static(b"batch") }),
            EntryPayload::Membership(membership),
        ] {
            let entry = Entry { log_id: build_log_id(3, 7, 11), payload };
            let bytes = encode(&entry).unwrap();
            assert_eq!(decode(&bytes).unwrap(), entry);
            assert_eq!(decode_log_id(&bytes).unwrap(), entry.log_id);
        }
    }

    #[test]
    fn unknown_or_truncated_entries_fail_to_decode() {
        let good = encode(&Entry { log_id: build_log_id(1, 2, 3), payload: EntryPayload::Blank }).unwrap();
        for (at, to) in [(0, 2), (1, 9)] {
            let mut bad = good.to_vec();
            bad[at] = to;
            assert!(decode(&bad.into()).is_err());
        }
        assert!(decode(&good.slice(..25)).is_err());
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            drop(decode(&bytes.into()));
        }

        #[test]
        fn positions_round_trip_through_log_ids(term: u64, node: u64, index: u64) {
            let at = LogPosition { term, node, index };
            prop_assert_eq!(to_position(&to_log_id(at)), at);
        }
    }
}
