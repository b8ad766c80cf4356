//! Turns an entry into the payload of its record and back, encrypting it if the member has a key.
//!
//! The record's checksum is of the encrypted bytes. So damage is found without a key, and a payload that has its checksum
//! but cannot be decrypted is never damage. An entry's head stays readable, because it says where a damaged log ended.
//! This module must not know what an entry holds.

use super::record::{self, Kind};
use super::recover::{find_nonzero_end, saturating_offset};
use super::segment;
use crate::encryption::{KeyId, Keyring, OVERHEAD_BYTES};
use bytes::Bytes;

/// An entry begins with a head of this size, which is never encrypted, and which the anchor keeps. The layer above must
/// ensure that each entry has one, and that it holds no users' data.
pub const ENTRY_HEAD_BYTES: usize = 26;

/// An entry with what its record needs, prepared before the log's lock is taken.
pub(super) struct PreparedEntry {
    pub index: u64,
    pub bytes: Bytes,
    pub encrypted: Option<Vec<u8>>,
    pub payload_crc: u32,
}

fn build_context(index: u64, head: &[u8]) -> [u8; 8 + ENTRY_HEAD_BYTES] {
    let mut context = [0; _];
    context[..8].copy_from_slice(&index.to_le_bytes());
    context[8..8 + head.len()].copy_from_slice(head);
    context
}

impl PreparedEntry {
    pub(super) fn new(keys: &Keyring, index: u64, bytes: Bytes) -> Self {
        let encrypted = keys.current_key().map(|_| {
            let (head, rest) = bytes.split_at(bytes.len().min(ENTRY_HEAD_BYTES));
            let mut payload = Vec::with_capacity(bytes.len() + OVERHEAD_BYTES);
            payload.extend_from_slice(head);
            keys.encrypt(&build_context(index, head), rest, &mut payload);
            payload
        });
        let payload_crc = record::payload_crc(encrypted.as_deref().unwrap_or(&bytes));
        Self { index, bytes, encrypted, payload_crc }
    }
}

fn split_head(payload: &[u8]) -> (&[u8], &[u8]) {
    payload.split_at(payload.len().saturating_sub(OVERHEAD_BYTES).min(ENTRY_HEAD_BYTES))
}

/// Returns the entry in the payload of a `Kind::EncryptedEntry`. `None` if it was changed, or its key is missing.
pub(super) fn decrypt_entry(keys: &Keyring, index: u64, payload: &[u8]) -> Option<Bytes> {
    let (head, _) = split_head(payload);
    let mut bytes = payload.to_vec();
    let content = keys.decrypt(&build_context(index, head), &mut bytes[head.len()..])?;
    let (address, length) = (content.as_ptr().addr(), content.len());
    // The head moves up to the content, which is not copied again.
    let start = address - bytes.as_ptr().addr() - head.len();
    bytes[start..start + head.len()].copy_from_slice(head);
    Some(Bytes::from(bytes).slice(start..start + head.len() + length))
}

/// Whether every entry in the bytes of a segment has this key, or is unencrypted if it is `None`. The answer is no if
/// damage hides a part.
pub fn has_only_entries_with_key(bytes: &[u8], key: Option<KeyId>) -> bool {
    let end = find_nonzero_end(bytes, 0);
    let Ok((_, seed)) = segment::Header::decode(bytes) else { return end == 0 };
    let mut at = segment::HEADER_BYTES;
    while at < end {
        let Some((header, payload)) = record::decode_record(&bytes[at..], seed, saturating_offset(at)) else {
            return false;
        };
        let found = (header.kind == Kind::EncryptedEntry).then(|| KeyId::from_message(split_head(payload).1)).flatten();
        if header.kind.is_entry() && found != key {
            return false;
        }
        at += record::size_on_disk(payload.len());
    }
    true
}
