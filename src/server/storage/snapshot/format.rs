//! The byte layout of a snapshot file. Integers are little-endian, and sizes are in bytes.
//!
//! - Header: magic (8), format version (4), metadata length (4), metadata, crc32c of all preceding bytes (4).
//! - Block: length (4, never 0), crc32c (4) over the block's number (8) and its bytes, the bytes.
//! - Trailer: 0 (4), number of blocks (8), sum of their lengths (8), zeros up to a multiple of 512, SHA-256 of all
//!   preceding bytes (32).
//!
//! Nothing follows the trailer. etcd's client uses the padded length to recognise that a backup ends with a digest.
//!
//! Version 3 has the same layout, but a block may refer to value files (`references`). Such a file never leaves its
//! member.

use super::SnapshotMeta;
use ring::digest::{Context, SHA256};
use std::fmt;
use tenure_model::{Fault, codec, limits};

const MAGIC: [u8; 8] = *b"TENURESN";
pub(super) const HEADER_FIXED_BYTES: usize = 16;
pub(super) const CRC_BYTES: usize = 4;
pub(super) const FRAME_BYTES: usize = 8;
pub(super) const COUNTS_BYTES: usize = 16;
pub(super) const DIGEST_BYTES: usize = 32;
const ALIGNMENT: u64 = 512;

/// The format versions. Version 1 had no padding in its trailer, and was never released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    SelfContained = 2,
    WithReferences = 3,
}

/// A running SHA-256. It is ring's, which has vector code for processors without SHA instructions.
#[derive(Clone)]
pub(super) struct Hasher(Context);

impl Hasher {
    pub(super) fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest of all bytes so far.
    pub(super) fn finish(&self) -> [u8; DIGEST_BYTES] {
        self.0.clone().finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hasher")
    }
}

pub(super) fn encode_header(meta: &SnapshotMeta, format: Format) -> Result<Vec<u8>, Fault> {
    let meta = codec::encode(meta)?;
    if meta.len() > limits::SNAPSHOT_META_BYTES_MAX {
        return Err(Fault::Invariant("the snapshot's meta is too large".into()));
    }
    let mut out = MAGIC.to_vec();
    out.extend_from_slice(&(format as u32).to_le_bytes());
    out.extend_from_slice(&encode_length(meta.len())?);
    out.extend_from_slice(&meta);
    let crc = crc32c::crc32c(&out);
    out.extend_from_slice(&crc.to_le_bytes());
    Ok(out)
}

/// Validates the fixed part of a header and returns the format and the length of the metadata.
pub(super) fn parse_fixed_header(what: &str, fixed: &[u8]) -> Result<(Format, usize), Fault> {
    let corrupt = |detail: &str| Fault::corrupt(what, detail);
    let (magic, rest) = fixed.split_first_chunk::<8>().ok_or_else(|| corrupt("it is too short"))?;
    let (format, rest) = rest.split_first_chunk::<4>().ok_or_else(|| corrupt("it is too short"))?;
    let (length, _) = rest.split_first_chunk::<4>().ok_or_else(|| corrupt("it is too short"))?;
    if magic == b"age-encr" {
        return Err(corrupt(
            "it is encrypted: use `tenure restore --from` with --backup-key-file for a backup, or `age -d` for a snapshot",
        ));
    }
    if crate::encryption::KeyId::from_message(fixed).is_some() {
        return Err(corrupt("it is a member's own encrypted file: use `tenure recover` with --encryption-key-file"));
    }
    // etcd's snapshot is a bbolt database, which begins with the header of its meta page 0.
    if *magic == [0; 8] && *format == [4, 0, 0, 0] {
        return Err(corrupt(
            "it is a snapshot of etcd, which only etcd can read. To copy its keys: (1) `etcdutl snapshot restore FILE \
             --data-dir old.etcd` (`etcdctl` in etcd 3.4); (2) `etcd --data-dir old.etcd \
             --listen-peer-urls http://localhost:12380 \
             --listen-client-urls http://localhost:12379 --advertise-client-urls http://localhost:12379`; (3) with \
             Tenure running, `tenure import --from-etcd localhost:12379 --until-synced`",
        ));
    }
    if *magic != MAGIC {
        return Err(corrupt("it is not a snapshot file"));
    }
    let version = u32::from_le_bytes(*format);
    let format = [Format::SelfContained, Format::WithReferences].into_iter().find(|format| *format as u32 == version);
    let format = format.ok_or_else(|| corrupt(&format!("format version {version} is unknown to this release")))?;
    let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
    if length > limits::SNAPSHOT_META_BYTES_MAX {
        return Err(corrupt("its header has an invalid length"));
    }
    Ok((format, length))
}

pub(super) fn block_crc(number: u64, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), bytes)
}

pub(super) fn encode_block_frame(number: u64, bytes: &[u8]) -> Result<[u8; FRAME_BYTES], Fault> {
    if bytes.is_empty() || bytes.len() > limits::SNAPSHOT_BLOCK_BYTES_MAX {
        return Err(Fault::Invariant(format!("a snapshot block of {} bytes", bytes.len())));
    }
    let mut out = [0; FRAME_BYTES];
    out[..4].copy_from_slice(&encode_length(bytes.len())?);
    out[4..].copy_from_slice(&block_crc(number, bytes).to_le_bytes());
    Ok(out)
}

/// Encodes the start of the trailer: the end marker and the counts.
pub(super) fn encode_trailer_counts(blocks: u64, payload_bytes: u64) -> Vec<u8> {
    let mut out = 0u32.to_le_bytes().to_vec();
    out.extend_from_slice(&blocks.to_le_bytes());
    out.extend_from_slice(&payload_bytes.to_le_bytes());
    out
}

/// Returns the number of zero bytes between the counts, which end at `position`, and the digest.
pub(super) fn trailer_padding_len(position: u64) -> usize {
    usize::try_from(position.next_multiple_of(ALIGNMENT) - position).unwrap_or_default()
}

fn encode_length(length: usize) -> Result<[u8; 4], Fault> {
    let length = u32::try_from(length).map_err(|_| Fault::Invariant("a part of a snapshot above 4 GiB".into()))?;
    Ok(length.to_le_bytes())
}
