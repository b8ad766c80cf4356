//! History records, each the state of one key at one revision, and the encoding of blocks of records.
//!
//! Invariants: records are immutable and ordered by their `Place`. A block holds at least one record, in strictly
//! ascending order. Decoding never panics and never allocates more than the size of its input. It must not know the
//! engine, where blocks are kept, or which records are still needed.
//!
//! Block layout, with little-endian integers and sizes in bytes: version (1), count (4), first main (8), first sub (4),
//! body length (4), the body, crc32c of all preceding bytes (4).
//!
//! Each record in the body has: the length of the rest as a varint, main as a delta from the previous record, sub,
//! flags, the distance from create revision to main, version, lease (8 bytes, if any), time and author (if known),
//! content type (if any), the key with its length, and the value up to the record's end.
//!
//! If any record has a time and author, the block has version 2. Its body then starts with the earliest time and a list
//! of authors, which records refer to by number.

use bytes::Bytes;
use std::sync::Arc;
use tenure_model::{DeleteReason, Fault, LeaseId, Revision, Stamp};

/// A record's position in history: its revision, and its index within the transaction.
pub type Place = (Revision, u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordKind {
    Put,
    Tombstone(DeleteReason),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub main: Revision,
    pub sub: u32,
    pub kind: RecordKind,
    pub create_revision: Revision,
    pub version: i64,
    /// The key's lease, or 0 if it has none.
    pub lease: LeaseId,
    pub content_type: Option<Arc<str>>,
    pub key: Bytes,
    pub value: Bytes,
    pub stamp: Stamp,
}

/// The block format versions, without and with stamps (time and author).
const PLAIN_FORMAT: u8 = 1;
const STAMPED_FORMAT: u8 = 2;
const HEADER_BYTES: usize = 21;
const TRAILER_BYTES: usize = 4;
/// The maximum encoded size of a record's numbers, flags and lengths.
const FIXED_BYTES_MAX: usize = 64;
const VARINT_BYTES_MAX: usize = 10;

const KIND_MASK: u8 = 0b11;
const HAS_LEASE: u8 = 0b100;
const HAS_CONTENT_TYPE: u8 = 0b1000;
const HAS_STAMP: u8 = 0b1_0000;
const KNOWN_FLAGS: u8 = KIND_MASK | HAS_LEASE | HAS_CONTENT_TYPE | HAS_STAMP;

impl Record {
    #[must_use]
    pub fn place(&self) -> Place {
        (self.main, self.sub)
    }

    /// Returns the approximate size of this record in a block. All size accounting uses it.
    #[must_use]
    pub fn approximate_size(&self) -> usize {
        let content_type = self.content_type.as_ref().map_or(0, |content_type| content_type.len() + 1);
        let lease = if self.lease == 0 { 0 } else { 8 };
        // The 12 below covers the length, deltas, sub, flags, version and key length at their typical sizes.
        let stamp = if self.stamp.at_ms == 0 { 0 } else { 4 };
        12 + content_type + lease + stamp + self.key.len() + self.value.len()
    }

    /// Returns a copy that owns its key and value, so that it does not keep a larger buffer alive.
    #[must_use]
    pub fn deep_copy(&self) -> Self {
        Self { key: Bytes::copy_from_slice(&self.key), value: Bytes::copy_from_slice(&self.value), ..self.clone() }
    }

    fn encode(&self, previous_main: Revision, stamps: &StampTable, out: &mut Vec<u8>) {
        let mut head = FieldBuffer::default();
        head.push_varint(self.main.wrapping_sub(previous_main).cast_unsigned());
        head.push_varint(u64::from(self.sub));
        let mut flags = match self.kind {
            RecordKind::Put => 0,
            RecordKind::Tombstone(DeleteReason::Deleted) => 1,
            RecordKind::Tombstone(DeleteReason::Expired) => 2,
            RecordKind::Tombstone(DeleteReason::LeaseRevoked) => 3,
        };
        if self.lease != 0 {
            flags |= HAS_LEASE;
        }
        if self.content_type.is_some() {
            flags |= HAS_CONTENT_TYPE;
        }
        if self.stamp.at_ms != 0 {
            flags |= HAS_STAMP;
        }
        head.push(&[flags]);
        head.push_varint(self.main.wrapping_sub(self.create_revision).cast_unsigned());
        head.push_varint(self.version.cast_unsigned());
        if self.lease != 0 {
            head.push(&self.lease.to_le_bytes());
        }
        if self.stamp.at_ms != 0 {
            head.push_varint(self.stamp.at_ms - stamps.earliest_ms);
            head.push_varint(stamps.author_number(self.stamp.author.as_ref()));
        }
        let content_type = self.content_type.as_deref().map(str::as_bytes);
        let content_type_bytes = content_type.map_or(0, |bytes| varint_len(bytes.len()) + bytes.len());
        let rest =
            head.as_bytes().len() + content_type_bytes + varint_len(self.key.len()) + self.key.len() + self.value.len();
        write_varint(out, length_to_u64(rest));
        out.extend_from_slice(head.as_bytes());
        if let Some(bytes) = content_type {
            write_varint(out, length_to_u64(bytes.len()));
            out.extend_from_slice(bytes);
        }
        write_varint(out, length_to_u64(self.key.len()));
        out.extend_from_slice(&self.key);
        out.extend_from_slice(&self.value);
    }
}

/// The stamp data that a block's records share: the earliest time and the list of authors.
#[derive(Debug, Clone, Default)]
struct StampTable {
    earliest_ms: u64,
    authors: Vec<Arc<str>>,
}

impl StampTable {
    fn from_records(records: &[Arc<Record>]) -> Self {
        let mut stamps = Self::default();
        for Stamp { at_ms, author } in records.iter().map(|record| &record.stamp).filter(|stamp| stamp.at_ms != 0) {
            stamps.earliest_ms = if stamps.earliest_ms == 0 { *at_ms } else { stamps.earliest_ms.min(*at_ms) };
            if let Some(author) = author.as_ref().filter(|author| !stamps.authors.contains(author)) {
                stamps.authors.push(Arc::clone(author));
            }
        }
        stamps
    }

    /// Returns the author's number, starting at 1. 0 means no author.
    fn author_number(&self, author: Option<&Arc<str>>) -> u64 {
        author
            .and_then(|author| self.authors.iter().position(|known| known == author))
            .map_or(0, |at| length_to_u64(at + 1))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        write_varint(out, self.earliest_ms);
        write_varint(out, length_to_u64(self.authors.len()));
        for author in &self.authors {
            write_varint(out, length_to_u64(author.len()));
            out.extend_from_slice(author.as_bytes());
        }
    }

    fn decode(from: &mut Cursor<'_>) -> Option<Self> {
        let since_ms = from.read_varint()?;
        // Each author takes at least one byte, which bounds the allocation whatever the count claims.
        let count = from.read_length().filter(|count| *count <= from.bytes.len())?;
        let mut authors = Vec::with_capacity(count);
        for _ in 0..count {
            let length = from.read_length()?;
            authors.push(std::str::from_utf8(from.read_bytes(length)?).ok()?.into());
        }
        Some(Self { earliest_ms: since_ms, authors })
    }
}

/// Encodes records as a block. There must be at least one, and they must be in strictly ascending order.
///
/// # Errors
/// A fault if there is no record, the order is violated or the block would exceed 4 GiB.
pub fn encode_block(records: &[Arc<Record>]) -> Result<Bytes, Fault> {
    let first = records.first().ok_or_else(|| Fault::Invariant("a block of no records".into()))?;
    let estimate: usize = records.iter().map(|record| record.approximate_size() + FIXED_BYTES_MAX / 4).sum();
    let mut out = Vec::with_capacity(HEADER_BYTES + estimate + TRAILER_BYTES);
    let stamps = StampTable::from_records(records);
    out.push(if stamps.earliest_ms == 0 { PLAIN_FORMAT } else { STAMPED_FORMAT });
    out.extend_from_slice(&length_to_u32(records.len())?.to_le_bytes());
    out.extend_from_slice(&first.main.to_le_bytes());
    out.extend_from_slice(&first.sub.to_le_bytes());
    out.extend_from_slice(&[0; 4]);
    if stamps.earliest_ms != 0 {
        stamps.encode(&mut out);
    }
    let mut previous: Option<Place> = None;
    for record in records {
        if previous.is_some_and(|previous| previous >= record.place()) {
            return Err(Fault::Invariant(format!("records out of order at {:?}", record.place())));
        }
        record.encode(previous.map_or(first.main, |(main, _)| main), &stamps, &mut out);
        previous = Some(record.place());
    }
    let body = length_to_u32(out.len() - HEADER_BYTES)?;
    out[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&body.to_le_bytes());
    let crc = crc32c::crc32c(&out);
    out.extend_from_slice(&crc.to_le_bytes());
    Ok(out.into())
}

/// A block with a valid checksum and header. Records are decoded on demand.
#[derive(Debug, Clone)]
pub struct Block {
    bytes: Bytes,
    first: Place,
    count: u32,
    stamps: StampTable,
    /// The offset of the first record.
    records_at: usize,
}

impl Block {
    pub const HEADER_BYTES: usize = HEADER_BYTES;

    /// Returns the encoded size of the block whose header `bytes` seem to begin with.
    pub fn peek_size(bytes: &[u8]) -> Option<u64> {
        let [PLAIN_FORMAT | STAMPED_FORMAT, fields @ ..] = bytes else { return None };
        let Header { length, .. } = Cursor { bytes: fields }.read_header()?;
        Some(u64::from(length) + length_to_u64(HEADER_BYTES + TRAILER_BYTES))
    }

    /// Verifies the checksum and header of an encoded block.
    ///
    /// # Errors
    /// A fault if the bytes are damaged or are not a block of a known format.
    pub fn open(bytes: Bytes) -> Result<Self, Fault> {
        let corrupt = |detail: &str| Fault::corrupt("a block of history", detail);
        if bytes.first().is_some_and(|version| ![PLAIN_FORMAT, STAMPED_FORMAT].contains(version)) {
            return Err(corrupt("its format version is unknown to this release"));
        }
        let Some(body) = bytes.len().checked_sub(HEADER_BYTES + TRAILER_BYTES) else {
            return Err(corrupt("it is too short"));
        };
        let (covered, crc) = bytes.split_at(HEADER_BYTES + body);
        let mut fields = Cursor { bytes: &covered[1..] };
        let Header { count, main, sub, length } = fields.read_header().ok_or_else(|| corrupt("it is too short"))?;
        if u32::from_le_bytes(crc.try_into().map_err(|_| corrupt("it is too short"))?) != crc32c::crc32c(covered) {
            return Err(corrupt("its checksum does not match"));
        }
        if usize::try_from(length).ok() != Some(body) || count == 0 {
            return Err(corrupt("its header does not fit its body"));
        }
        let mut rest = Cursor { bytes: &covered[HEADER_BYTES..] };
        let stamps = match covered[0] {
            STAMPED_FORMAT => StampTable::decode(&mut rest).ok_or_else(malformed_record_fault)?,
            _ => StampTable::default(),
        };
        let records_at = covered.len() - rest.bytes.len();
        Ok(Self { first: (main, sub), count, stamps, records_at, bytes })
    }

    #[must_use]
    pub fn first_place(&self) -> Place {
        self.first
    }

    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the number of records according to the header.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns the encoded size in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the record at `place`. It is copied out of the block unless it makes up most of it.
    ///
    /// # Errors
    /// A fault if the block is malformed up to that record.
    pub fn find(&self, place: Place) -> Result<Option<Record>, Fault> {
        let mut entries = self.entries();
        while let Some(entry) = entries.next_entry()? {
            if entry.place >= place {
                return if entry.place == place {
                    Ok(Some(self.detach_if_small(entry.decode(self)?)))
                } else {
                    Ok(None)
                };
            }
        }
        Ok(None)
    }

    /// Returns the records from `place` on, in order, copied out of the block as by `find`.
    ///
    /// # Errors
    /// A fault if the block is malformed.
    pub fn records_from(&self, place: Place) -> Result<Vec<Arc<Record>>, Fault> {
        let mut out = Vec::new();
        let mut entries = self.entries();
        while let Some(entry) = entries.next_entry()? {
            if entry.place >= place {
                out.push(Arc::new(self.detach_if_small(entry.decode(self)?)));
            }
        }
        Ok(out)
    }

    /// Calls `visit` with each record from `place` on, in order, until it returns false. The records share the block's
    /// buffer, so pass one through `detach_if_small` before keeping it.
    ///
    /// # Errors
    /// A fault if the block is malformed up to the last record visited.
    pub(crate) fn visit_from(&self, place: Place, mut visit: impl FnMut(Record) -> bool) -> Result<(), Fault> {
        let mut entries = self.entries();
        while let Some(entry) = entries.next_entry()? {
            if entry.place >= place && !visit(entry.decode(self)?) {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Calls `visit` with every record, in order. The records share the block's buffer.
    ///
    /// # Errors
    /// A fault if the block is malformed.
    pub fn for_each(&self, mut visit: impl FnMut(Record)) -> Result<(), Fault> {
        let mut entries = self.entries();
        while let Some(entry) = entries.next_entry()? {
            visit(entry.decode(self)?);
        }
        Ok(())
    }

    /// Copies a record out of the block's buffer, unless it makes up most of the block.
    pub(crate) fn detach_if_small(&self, record: Record) -> Record {
        // A slice would keep the whole block in memory for one small record.
        if record.value.len() * 2 >= self.bytes.len() { record } else { record.deep_copy() }
    }

    fn entries(&self) -> RawRecords<'_> {
        let body = &self.bytes[self.records_at..self.bytes.len() - TRAILER_BYTES];
        RawRecords { cursor: Cursor { bytes: body }, previous: None, first: self.first, remaining: self.count }
    }
}

/// Whether two encoded blocks have the same length, and end with the same checksum.
pub fn has_same_checksum(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.last_chunk::<TRAILER_BYTES>() == b.last_chunk()
}

/// Decodes what it can of a block that fails its checksum. Any field of any record may be wrong, so the caller must
/// have another way to verify them.
pub fn guess_records(bytes: Bytes) -> Vec<Record> {
    let mut fields = Cursor { bytes: bytes.get(1..).unwrap_or_default() };
    let Some(Header { count, mut main, sub, .. }) = fields.read_header() else { return Vec::new() };
    let stamps = if bytes[0] == PLAIN_FORMAT { None } else { StampTable::decode(&mut fields) };
    let block =
        Block { bytes: bytes.clone(), first: (main, sub), count, stamps: stamps.unwrap_or_default(), records_at: 0 };
    let mut records = Vec::new();
    while let Some(encoded) = fields.read_length().and_then(|length| fields.read_bytes(length)) {
        let mut rest = Cursor { bytes: encoded };
        let (Some(distance), Some(Ok(sub))) = (rest.read_varint(), rest.read_varint().map(u32::try_from)) else {
            continue;
        };
        main = main.wrapping_add(distance.cast_signed());
        records.extend(RawRecord { place: (main, sub), rest }.parse_fields(&block));
    }
    records
}

struct RawRecords<'a> {
    cursor: Cursor<'a>,
    previous: Option<Place>,
    first: Place,
    remaining: u32,
}

struct RawRecord<'a> {
    place: Place,
    /// The record's remaining bytes, starting at the flags.
    rest: Cursor<'a>,
}

impl<'a> RawRecords<'a> {
    fn next_entry(&mut self) -> Result<Option<RawRecord<'a>>, Fault> {
        if self.remaining == 0 {
            return if self.cursor.bytes.is_empty() { Ok(None) } else { Err(malformed_record_fault()) };
        }
        self.remaining -= 1;
        let entry = self.parse_next().ok_or_else(malformed_record_fault)?;
        Ok(Some(entry))
    }

    fn parse_next(&mut self) -> Option<RawRecord<'a>> {
        let length = self.cursor.read_length()?;
        let mut rest = Cursor { bytes: self.cursor.read_bytes(length)? };
        let distance = rest.read_varint()?.cast_signed();
        let previous_main = self.previous.map_or(self.first.0, |(main, _)| main);
        let place = (previous_main.wrapping_add(distance), u32::try_from(rest.read_varint()?).ok()?);
        let in_order = match self.previous {
            Some(previous) => place > previous,
            None => place == self.first,
        };
        self.previous = Some(place);
        in_order.then_some(RawRecord { place, rest })
    }
}

impl RawRecord<'_> {
    fn decode(mut self, block: &Block) -> Result<Record, Fault> {
        self.parse_fields(block).ok_or_else(malformed_record_fault)
    }

    fn parse_fields(&mut self, block: &Block) -> Option<Record> {
        let (main, sub) = self.place;
        let rest = &mut self.rest;
        let flags = *rest.read_bytes(1)?.first()?;
        if flags & !KNOWN_FLAGS != 0 {
            return None;
        }
        let kind = match flags & KIND_MASK {
            0 => RecordKind::Put,
            1 => RecordKind::Tombstone(DeleteReason::Deleted),
            2 => RecordKind::Tombstone(DeleteReason::Expired),
            _ => RecordKind::Tombstone(DeleteReason::LeaseRevoked),
        };
        let create_revision = main.wrapping_sub(rest.read_varint()?.cast_signed());
        let version = rest.read_varint()?.cast_signed();
        let lease =
            if flags & HAS_LEASE == 0 { 0 } else { LeaseId::from_le_bytes(rest.read_bytes(8)?.try_into().ok()?) };
        let stamp = if flags & HAS_STAMP == 0 {
            Stamp::default()
        } else {
            let at_ms = block.stamps.earliest_ms.checked_add(rest.read_varint()?)?;
            let author = match rest.read_length()?.checked_sub(1) {
                Some(at) => Some(Arc::clone(block.stamps.authors.get(at)?)),
                None => None,
            };
            Stamp { at_ms, author }
        };
        let content_type = if flags & HAS_CONTENT_TYPE == 0 {
            None
        } else {
            let length = rest.read_length()?;
            Some(Arc::from(std::str::from_utf8(rest.read_bytes(length)?).ok()?))
        };
        let key_length = rest.read_length()?;
        let key = block.bytes.slice_ref(rest.read_bytes(key_length)?);
        let value = block.bytes.slice_ref(rest.bytes);
        Some(Record { main, sub, kind, create_revision, version, lease, content_type, key, value, stamp })
    }
}

fn malformed_record_fault() -> Fault {
    Fault::corrupt("a block of history", "a record in it is malformed")
}

struct Header {
    count: u32,
    main: Revision,
    sub: u32,
    length: u32,
}

struct Cursor<'a> {
    bytes: &'a [u8],
}

impl<'a> Cursor<'a> {
    fn read_bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.bytes.split_at_checked(length)?;
        self.bytes = rest;
        Some(taken)
    }

    fn read_header(&mut self) -> Option<Header> {
        let count = u32::from_le_bytes(self.read_bytes(4)?.try_into().ok()?);
        let main = Revision::from_le_bytes(self.read_bytes(8)?.try_into().ok()?);
        let sub = u32::from_le_bytes(self.read_bytes(4)?.try_into().ok()?);
        let length = u32::from_le_bytes(self.read_bytes(4)?.try_into().ok()?);
        Some(Header { count, main, sub, length })
    }

    fn read_varint(&mut self) -> Option<u64> {
        let mut value = 0u64;
        for (position, byte) in self.bytes.iter().take(VARINT_BYTES_MAX).enumerate() {
            let bits = u64::from(byte & 0x7f);
            let shift = 7 * u32::try_from(position).ok()?;
            if position == VARINT_BYTES_MAX - 1 && bits > 1 {
                return None;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                self.bytes = &self.bytes[position + 1..];
                return Some(value);
            }
        }
        None
    }

    fn read_length(&mut self) -> Option<usize> {
        usize::try_from(self.read_varint()?).ok()
    }
}

/// A buffer for a record's numeric fields, whose total length must be known before they are written.
struct FieldBuffer {
    bytes: [u8; FIXED_BYTES_MAX],
    length: usize,
}

impl Default for FieldBuffer {
    fn default() -> Self {
        Self { bytes: [0; FIXED_BYTES_MAX], length: 0 }
    }
}

impl FieldBuffer {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes[self.length..self.length + bytes.len()].copy_from_slice(bytes);
        self.length += bytes.len();
    }

    fn push_varint(&mut self, mut value: u64) {
        loop {
            let low = value.to_le_bytes()[0] & 0x7f;
            value >>= 7;
            if value == 0 {
                self.push(&[low]);
                return;
            }
            self.push(&[low | 0x80]);
        }
    }

    fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

fn write_varint(out: &mut Vec<u8>, mut value: u64) {
    loop {
        let low = value.to_le_bytes()[0] & 0x7f;
        value >>= 7;
        if value == 0 {
            out.push(low);
            return;
        }
        out.push(low | 0x80);
    }
}

fn varint_len(value: usize) -> usize {
    let bits = usize::BITS - value.leading_zeros();
    usize::try_from(bits.div_ceil(7).max(1)).unwrap_or(VARINT_BYTES_MAX)
}

fn length_to_u64(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

fn length_to_u32(length: usize) -> Result<u32, Fault> {
    u32::try_from(length).map_err(|_| Fault::Invariant("a block above 4 GiB".into()))
}

#[cfg(test)]
mod tests;
