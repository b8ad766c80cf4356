//! The encoding of a log segment: a sequence of entries, each as members store it.

use super::error::BackupError;
use bytes::{Buf, Bytes};
use sha2::{Digest, Sha256};
use tenure_model::Revision;
use tenure_raft::has_commands;
use tenure_storage::wal::WalEntry;

/// Identifies the format and its version.
const MAGIC: &[u8; 8] = b"TENLOG\x00\x01";
const CHECKSUM_BYTES: usize = 4;
/// The prefix of a note that holds a revision. A note is encoded as an entry with index 0, so 0.2.0 skips it as already
/// applied.
const REVISION_NOTE: &[u8] = b"revision:";
/// The prefix of the note that says which history a segment continues. It is the segment's first entry.
const CONTINUES_NOTE: &[u8] = b"continues:";

/// Identifies a history by the SHA-256 of its last entry with commands. That entry has a position and a time in
/// milliseconds, so no other history has the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct HistoryDigest([u8; 32]);

impl HistoryDigest {
    pub(super) fn from_entry(entry: &WalEntry) -> Self {
        Self(Sha256::digest(&entry.bytes).into())
    }

    pub(super) fn to_hex(self) -> String {
        self.0.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    pub(super) fn parse(hex: &str) -> Option<Self> {
        let bytes = (0..32).map(|at| u8::from_str_radix(hex.get(2 * at..2 * at + 2)?, 16).ok());
        bytes.collect::<Option<Vec<u8>>>()?.try_into().ok().map(Self)
    }
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct SegmentContent {
    /// The history before the first entry, if the writer knew it. Releases up to 0.3.0 did not say.
    pub(super) continues: Option<HistoryDigest>,
    pub(super) entries: Vec<WalEntry>,
    /// The default namespace's revision after the last entry, if the writer knew it.
    pub(super) revision: Option<Revision>,
}

impl SegmentContent {
    pub(super) fn encode(&self) -> Vec<u8> {
        let note = self
            .revision
            .map(|revision| WalEntry { index: 0, bytes: [REVISION_NOTE, &revision.to_le_bytes()].concat().into() });
        let link =
            self.continues.map(|digest| WalEntry { index: 0, bytes: [CONTINUES_NOTE, &digest.0].concat().into() });
        encode_entries(link.iter().chain(&self.entries).chain(&note))
    }

    /// Returns the history up to the entry `index`, which is in this segment or directly before it.
    pub(super) fn find_history_at(&self, index: u64) -> Option<HistoryDigest> {
        let last = self.entries.iter().rfind(|entry| entry.index <= index && has_commands(&entry.bytes));
        last.map(HistoryDigest::from_entry).or(self.continues)
    }

    /// Whether this segment is known to continue something other than `history`, which ends with the entry `index`.
    pub(super) fn departs_from(&self, history: Option<HistoryDigest>, index: u64) -> bool {
        history.zip(self.find_history_at(index)).is_some_and(|(theirs, ours)| theirs != ours)
    }

    pub(super) fn decode(name: &str, bytes: Bytes) -> Result<Self, BackupError> {
        let mut entries = decode_entries(name, bytes)?;
        let revision = entries.last().and_then(parse_revision_note);
        let continues = entries.first().and_then(parse_continues_note);
        // Notes can be anywhere, because earlier releases keep those of the segments that they merge.
        entries.retain(|entry| parse_revision_note(entry).is_none() && parse_continues_note(entry).is_none());
        Ok(Self { continues, entries, revision })
    }
}

fn parse_continues_note(entry: &WalEntry) -> Option<HistoryDigest> {
    entry.bytes.strip_prefix(CONTINUES_NOTE).filter(|_| entry.index == 0)?.try_into().ok().map(HistoryDigest)
}

fn parse_revision_note(entry: &WalEntry) -> Option<Revision> {
    let number = entry.bytes.strip_prefix(REVISION_NOTE).filter(|_| entry.index == 0)?;
    number.try_into().ok().map(Revision::from_le_bytes)
}

/// Writes the magic, then each entry's index, length and bytes, then a CRC-32C of all that. Numbers are little-endian.
fn encode_entries<'a>(entries: impl IntoIterator<Item = &'a WalEntry>) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    for WalEntry { index, bytes: entry } in entries {
        bytes.extend_from_slice(&index.to_le_bytes());
        bytes.extend_from_slice(&u64::try_from(entry.len()).unwrap_or(u64::MAX).to_le_bytes());
        bytes.extend_from_slice(entry);
    }
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

fn decode_entries(name: &str, mut bytes: Bytes) -> Result<Vec<WalEntry>, BackupError> {
    let damaged = |why: &str| BackupError::damaged(name, why);
    let body = bytes.len().checked_sub(CHECKSUM_BYTES).ok_or_else(|| damaged("it is truncated"))?;
    let told = bytes.split_off(body).get_u32_le();
    if crc32c::crc32c(&bytes) != told {
        return Err(damaged("its checksum does not match"));
    }
    if !bytes.starts_with(MAGIC) {
        return Err(damaged("it is not a log file, or a later release wrote it"));
    }
    bytes.advance(MAGIC.len());
    let mut entries = Vec::new();
    while bytes.has_remaining() {
        let head = bytes.try_get_u64_le().and_then(|index| Ok((index, bytes.try_get_u64_le()?)));
        let (index, length) = head.map_err(|_| damaged("an entry is truncated"))?;
        let length = usize::try_from(length).ok().filter(|length| *length <= bytes.len());
        let length = length.ok_or_else(|| damaged("an entry is truncated"))?;
        entries.push(WalEntry { index, bytes: bytes.split_to(length) });
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bit_flip_and_truncation_is_detected() {
        let entries = [(7, &b"seven"[..]), (8, b""), (9, b"nine")];
        let entries = entries.map(|(index, bytes)| WalEntry { index, bytes: Bytes::from_static(bytes) });
        let whole = encode_entries(&entries);
        let read = decode_entries("s", whole.clone().into()).unwrap();
        assert!(read.iter().map(|entry| (entry.index, &entry.bytes)).eq(entries.iter().map(|e| (e.index, &e.bytes))));
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            assert!(decode_entries("s", flipped.into()).is_err(), "a flip at {at}");
            assert!(decode_entries("s", whole[..at].to_vec().into()).is_err(), "cut at {at}");
        }
    }
}
