//! The name of a segment file, and the 64-byte header before its first record.
//!
//! The header stores the exact end of the previous segment and the checksum of its last record, so that a truncated,
//! swapped or missing segment is detected. The header's own checksum seeds the checksums of the segment's records. The
//! header's size, its magic, and the places of its version and checksum are the same in all format versions.

use bytes::{Buf, BufMut};
use crc32c::crc32c;

pub(super) const HEADER_BYTES: usize = 64;
/// Where the first record starts.
pub(super) const FIRST_RECORD_OFFSET: u32 = 64;
pub(super) const FORMAT_VERSION: u32 = 1;
const MAGIC: [u8; 8] = *b"TENURWAL";
const SUFFIX: &str = ".wal";

/// The suffix of the preallocated file that becomes the next segment. Its name has that segment's number, which shows
/// whether the one before it is missing. Releases up to 0.4.0 called it `next.spare`.
pub(super) const SPARE_SUFFIX: &str = ".spare";

/// The suffix of a segment that is no longer part of the log, while its space is being freed.
pub(super) const DROPPED_SUFFIX: &str = ".dropped";

/// The suffix of the segments of a damaged log that a new one has replaced.
pub(super) const DAMAGED_SUFFIX: &str = ".damaged";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Header {
    pub segment: u32,
    /// The length to which the file was preallocated with zeros.
    pub allocated: u32,
    pub previous_end: u32,
    pub previous_crc: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeaderError {
    Damaged,
    UnknownVersion(u32),
}

impl Header {
    /// Returns the encoded header, and the seed of this segment's record checksums.
    pub(super) fn encode(&self) -> ([u8; HEADER_BYTES], u32) {
        let mut bytes = [0; HEADER_BYTES];
        let mut out = &mut bytes[..];
        out.put_slice(&MAGIC);
        out.put_u32_le(FORMAT_VERSION);
        out.put_u32_le(self.segment);
        out.put_u32_le(self.allocated);
        out.put_u32_le(self.previous_end);
        out.put_u32_le(self.previous_crc);
        let crc = crc32c(&bytes[..HEADER_BYTES - 4]);
        bytes[HEADER_BYTES - 4..].copy_from_slice(&crc.to_le_bytes());
        (bytes, crc)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<(Self, u32), HeaderError> {
        let bytes = bytes.get(..HEADER_BYTES).ok_or(HeaderError::Damaged)?;
        let mut crc_field = &bytes[HEADER_BYTES - 4..];
        let crc = crc_field.get_u32_le();
        if bytes[..8] != MAGIC || crc != crc32c(&bytes[..HEADER_BYTES - 4]) {
            return Err(HeaderError::Damaged);
        }
        let mut fields = &bytes[8..];
        let version = fields.get_u32_le();
        if version != FORMAT_VERSION {
            return Err(HeaderError::UnknownVersion(version));
        }
        let header = Self {
            segment: fields.get_u32_le(),
            allocated: fields.get_u32_le(),
            previous_end: fields.get_u32_le(),
            previous_crc: fields.get_u32_le(),
        };
        Ok((header, crc))
    }
}

pub(super) fn file_name(segment: u32) -> String {
    format!("{segment:010}{SUFFIX}")
}

pub(super) fn dropped_file_name(segment: u32) -> String {
    format!("{}{DROPPED_SUFFIX}", file_name(segment))
}

pub(super) fn spare_file_name(segment: u32) -> String {
    format!("{}{SPARE_SUFFIX}", file_name(segment))
}

/// Returns the last segment that a spare shows to have existed. A spare is created only once the segment before it has
/// its name.
pub(super) fn find_last_by_spare(names: &[String]) -> Option<u32> {
    names.iter().filter_map(|name| parse_file_name(name.strip_suffix(SPARE_SUFFIX)?)?.checked_sub(1)).max()
}

/// Returns the segment number in a file name, or `None` if the file is not a segment.
pub(super) fn parse_file_name(name: &str) -> Option<u32> {
    let digits = name.strip_suffix(SUFFIX)?;
    let well_formed = digits.len() == 10 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if well_formed { digits.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips_and_every_bit_flip_is_detected() {
        let header = Header { segment: 3, allocated: 4096, previous_end: 640, previous_crc: 0xDEAD_BEEF };
        let (bytes, seed) = header.encode();
        assert_eq!(Header::decode(&bytes), Ok((header, seed)));
        for at in 0..bytes.len() * 8 {
            let mut bad = bytes;
            bad[at / 8] ^= 1 << (at % 8);
            assert_eq!(Header::decode(&bad), Err(HeaderError::Damaged));
        }
        assert_eq!(Header::decode(&bytes[..63]), Err(HeaderError::Damaged));
    }

    /// Pins the on-disk layout. Never edit this test: a new format version gets its own.
    #[test]
    fn header_layout_matches_golden_bytes() {
        let (bytes, _) = Header { segment: 3, allocated: 4096, previous_end: 640, previous_crc: 0xDEAD_BEEF }.encode();
        assert_eq!(bytes[..28], GOLDEN);
        assert_eq!(bytes[28..60], [0; 32]);
        assert_eq!(bytes[60..], [174, 122, 146, 235]);
    }

    const GOLDEN: [u8; 28] =
        [84, 69, 78, 85, 82, 87, 65, 76, 1, 0, 0, 0, 3, 0, 0, 0, 0, 16, 0, 0, 128, 2, 0, 0, 239, 190, 173, 222];

    #[test]
    fn unknown_format_version_is_reported() {
        let (mut bytes, _) = Header { segment: 1, allocated: 0, previous_end: 0, previous_crc: 0 }.encode();
        bytes[8] = 9;
        let crc = crc32c(&bytes[..60]);
        bytes[60..].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(Header::decode(&bytes), Err(HeaderError::UnknownVersion(9)));
    }

    #[test]
    fn names_map_to_segments_and_back() {
        assert_eq!(file_name(42), "0000000042.wal");
        assert_eq!(parse_file_name("0000000042.wal"), Some(42));
        assert_eq!(parse_file_name("4294967295.wal"), Some(u32::MAX));
        for other in [
            "42.wal",
            "4294967296.wal",
            "IDENTITY",
            &spare_file_name(42),
            "+000000042.wal",
            "0000000042.wal.bak",
            &dropped_file_name(42),
        ] {
            assert_eq!(parse_file_name(other), None, "{other}");
        }
    }
}
