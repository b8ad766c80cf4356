//! Decodes the record blocks of an image into index entries. Blocks are independent, so several threads can do it.
//!
//! This module must not know the order of the blocks, or the state that they are loaded into.

use super::{WRITTEN_TWICE, corrupt_image_error, to_u64};
use crate::image::BLOCK_LENGTH_BYTES;
use crate::state::hash;
use crate::state::index::{self, Caching, Details, Head, History, INLINE_VALUE_BYTES_MAX, KeyRecord};
use crate::writer::ContentTypes;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::Fault;
use tenure_storage::blocks::{EncodedBlock, Remains};
use tenure_storage::disk::is_host_fault;
use tenure_storage::record::{Block, Place, Record, RecordKind};
use tenure_storage::value_files::{Extent, StoredBlock, ValueFile};

/// A block of the image that holds records.
pub(super) enum RecordBlock {
    /// `lies_at` is the file offset of `content`, if the history stays in that file.
    Inline {
        content: Bytes,
        lies_at: Option<u64>,
    },
    Referenced(Vec<ReferencedBlock>),
}

/// An extent, and the result of opening its file.
type ReferencedBlock = (Result<Arc<ValueFile>, Fault>, Extent);

/// One decoded block of the image: its record blocks, and each key's newest version in it, sorted by key. Older
/// versions are kept only as locations, so a frequently written key costs little memory.
#[derive(Default)]
pub(super) struct DecodedBlock {
    pub(super) blocks: Vec<EncodedBlock>,
    pub(super) versions: Vec<KeyRecord>,
    pub(super) records: u64,
    /// The records in `blocks` that do not belong to the image.
    pub(super) left_out: Vec<Place>,
    /// The referenced blocks that cannot be read, and why.
    pub(super) damaged: Vec<(Remains, Fault)>,
    /// The bytes of the records whose values are cached.
    pub(super) value_bytes: u64,
}

/// Where the values that are being loaded go in the cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CacheRoom {
    InRecords,
    InSlots,
    None,
}

impl RecordBlock {
    /// `room` is for the values of an inline block. Those in value files are cached when they are first read.
    pub(super) fn decode(&self, room: CacheRoom, give_way: fn()) -> Result<DecodedBlock, Fault> {
        let mut decoded = DecodedBlock::default();
        match self {
            Self::Inline { content, lies_at } => {
                let records = decoded.read_inline_blocks(content, *lies_at, give_way)?;
                decoded.index_records(&records, room)?;
            }
            Self::Referenced(extents) => {
                let records = decoded.read_referenced_blocks(extents, give_way)?;
                decoded.index_records(&records, CacheRoom::None)?;
            }
        }
        Ok(decoded)
    }
}

impl DecodedBlock {
    fn read_inline_blocks(
        &mut self,
        content: &Bytes,
        lies_at: Option<u64>,
        give_way: fn(),
    ) -> Result<Vec<Record>, Fault> {
        let mut records = Vec::new();
        let mut rest = content.clone();
        while !rest.is_empty() {
            give_way();
            let within = to_u64(content.len() - rest.len());
            let inner = take_next_block(&mut rest).ok_or_else(|| corrupt_image_error("a block is cut short"))?;
            let block = Block::open(inner.clone())?;
            let encoded = EncodedBlock::new(inner);
            let mut encoded = match lies_at {
                Some(at) => encoded.with_stored_id(at.saturating_add(within)),
                None => encoded,
            };
            block.for_each(|record| {
                encoded.count_record(&record);
                records.push(record);
            })?;
            self.blocks.push(encoded);
        }
        Ok(records)
    }

    fn read_referenced_blocks(&mut self, extents: &[ReferencedBlock], give_way: fn()) -> Result<Vec<Record>, Fault> {
        let mut records = Vec::new();
        for (file, extent) in extents {
            give_way();
            let (blocks, file) = match file.clone().and_then(|file| Ok((file.read_extent(extent)?, file))) {
                Ok(read) => read,
                Err(cause) if is_host_fault(&cause) => return Err(cause),
                Err(cause) => {
                    let remains = Remains::from_extent(extent.clone(), file.clone().ok());
                    self.damaged.push((remains.ok_or_else(|| cause.clone())?, cause));
                    continue;
                }
            };
            for StoredBlock { slot, block } in blocks {
                let mut encoded = EncodedBlock::from_slot(Arc::clone(&file), slot);
                block.for_each(|record| {
                    encoded.count_record(&record);
                    if extent.includes(record.place()) {
                        records.push(record)
                    } else {
                        self.left_out.push(record.place())
                    }
                })?;
                self.blocks.push(encoded);
            }
        }
        Ok(records)
    }

    fn index_records(&mut self, records: &[Record], room: CacheRoom) -> Result<(), Fault> {
        if !records.iter().all(is_valid_record) {
            return Err(corrupt_image_error("a record that contradicts itself"));
        }
        self.records = to_u64(records.len());
        // A key's versions stay in revision order.
        let mut order: Vec<usize> = (0..records.len()).collect();
        order.sort_by(|a, b| records[*a].key.cmp(&records[*b].key));
        let mut content_types = ContentTypes::default();
        for versions in order.chunk_by(|a, b| records[*a].key == records[*b].key) {
            let [older @ .., newest] = versions else { continue };
            let record = &records[*newest];
            if versions.windows(2).any(|pair| records[pair[0]].main == records[pair[1]].main) {
                return Err(corrupt_image_error(WRITTEN_TWICE));
            }
            let content_type = record.content_type.as_deref().map(|declared| content_types.intern(declared));
            let history = History::from_versions(older.iter().map(|at| to_version_ref(&records[*at])));
            self.versions.push(build_key_record(record, Details { lease: record.lease, content_type, history }, room)?);
            if room != CacheRoom::None {
                self.value_bytes += to_u64(record.approximate_size());
            }
        }
        Ok(())
    }
}

fn is_valid_record(record: &Record) -> bool {
    (record.version > 0) == (record.kind == RecordKind::Put) && !record.key.is_empty()
}

fn to_version_ref(record: &Record) -> index::VersionRef {
    index::VersionRef { main: record.main, sub: record.sub, tombstone: record.kind != RecordKind::Put }
}

fn take_next_block(rest: &mut Bytes) -> Option<Bytes> {
    let length = u32::from_le_bytes(*rest.first_chunk::<BLOCK_LENGTH_BYTES>()?);
    let end = usize::try_from(length).ok()?.checked_add(BLOCK_LENGTH_BYTES).filter(|end| *end <= rest.len())?;
    Some(rest.split_to(end).slice(BLOCK_LENGTH_BYTES..))
}

fn build_key_record(record: &Record, details: Details, room: CacheRoom) -> Result<KeyRecord, Fault> {
    let head = Head {
        main: record.main,
        create: record.create_revision,
        version: record.version,
        hash: hash::split_into_halves(hash::hash_record(record)),
        value_size: u32::try_from(record.value.len()).map_err(|_| corrupt_image_error("a value above 4 GiB"))?,
        sub: record.sub,
    };
    let caching = match room {
        CacheRoom::None => Caching::Later,
        CacheRoom::InRecords if record.value.len() <= INLINE_VALUE_BYTES_MAX => Caching::Inline(&record.value),
        // A slice would keep a whole block of the image alive.
        CacheRoom::InRecords | CacheRoom::InSlots => Caching::Slot(Bytes::copy_from_slice(&record.value)),
    };
    Ok(KeyRecord::new(&record.key, head, details, caching))
}
