//! Writes the records of an image: every readable version, in revision order.
//!
//! Invariant: a block that is referred to is never read here. The index alone says which of its records belong to the
//! image. This module must not know where the image goes.

use super::outline::{KEYS_PER_YIELD, LostRecords};
use super::{BLOCK_BYTES, RECORDS};
use crate::levels;
use crate::state::index::Direction;
use crate::state::root::Root;
use crate::state::scalars::Numbers;
use bytes::Bytes;
use std::cell::Cell;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_model::{Fault, KeyRange, limits};
use tenure_storage::blocks::{
    BlockExport, CopiedSpan, EncodedBlock, LargeBlock, WalkedBlock, WalkedContent, next_place,
};
use tenure_storage::record::{Block, Place, Record, encode_block};
use tenure_storage::snapshot::Reference;
use tenure_storage::value_files::Extent;

/// How many of the store's blocks make one span. The store is locked while it replaces a span, and the last copied
/// block of each is only partly full.
const BLOCKS_PER_SPAN: usize = 64;

pub(super) struct WrittenRecords {
    pub(super) count: u64,
    /// The spans of the referenced blocks that need outlines, in order.
    pub(super) outlined: Vec<RangeInclusive<Place>>,
    pub(super) spans: Vec<CopiedSpan>,
}

/// Copies the block store's blocks into the image unchanged, except that unreadable records at or below the compacted
/// revision are left out. With an `export`, it refers to large blocks instead. With `next_offset`, the file offset of
/// the next block to be emitted, it returns where the copies are.
pub(super) fn write_records(
    root: &Root,
    lost: &LostRecords,
    mut export: Option<&mut BlockExport>,
    next_offset: Option<&Cell<u64>>,
    go_on: &dyn Fn() -> Result<(), Fault>,
    emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
) -> Result<WrittenRecords, Fault> {
    let (Numbers { revision, compacted, feature_level, .. }, store) = (root.numbers, &root.values.store);
    let mut out = BlockPacker::new(next_offset, emit);
    let mut retained = RetainedVersions { root, lost, go_on, places: None };
    let mut next = (0, 0);
    loop {
        go_on()?;
        // A block that spans the compacted or the last revision is copied. There is at most one of each.
        let is_on_one_side =
            |block: &LargeBlock| block.last.0 <= revision && (block.first.0 > compacted || block.last.0 <= compacted);
        if let Some(export) = &mut export {
            let before = next;
            for block in export.list_large_blocks(store, next)?.into_iter().take_while(is_on_one_side) {
                next = next_place(block.last);
                let kept = if block.first.0 > compacted { None } else { retained.find_in(&block)? };
                if kept.is_none_or(|kept| !kept.is_empty()) {
                    let span = (feature_level >= levels::OUTLINED_SNAPSHOTS).then_some((block.first, block.last));
                    let records = kept.map_or(block.records.into(), |kept| kept.len() as u64);
                    let (file, slot) = export.refer_to(block)?;
                    out.add_reference(Extent::new(file, slot, kept.map(<[Place]>::to_vec), span), records)?;
                }
            }
            if next != before {
                continue;
            }
        }
        let walked = store.first_block_from(next)?.filter(|block| block.first.0 <= revision);
        let Some(WalkedBlock { first, last, content }) = walked else { return out.finish() };
        next = next_place(last);
        // This block may have grown since the image was taken. Its span then cannot be swapped, so keep that short.
        if last.0 > revision || matches!(content, WalkedContent::Records(_)) {
            out.end_span()?;
        }
        out.extend_span(first..=last.min((revision, u32::MAX)))?;
        match content {
            // Everything written after the compacted revision is still readable.
            WalkedContent::Encoded(block) if first.0 > compacted && last.0 <= revision => {
                out.add_whole_block(&block)?
            }
            WalkedContent::Encoded(block) => out.add_readable_records(root, &block.records_from(first)?)?,
            WalkedContent::Records(records) => out.add_readable_records(root, &records)?,
        }
    }
}

fn is_readable(root: &Root, record: &Record) -> bool {
    let Numbers { revision, compacted, .. } = root.numbers;
    let key = || root.index.get(&record.key);
    record.main <= revision
        && (record.main > compacted
            || key().is_some_and(|key| key.is_version_retained(record.main, record.sub, compacted)))
}

/// The readable versions at or below the compacted revision. Each key has at most one.
struct RetainedVersions<'a> {
    root: &'a Root,
    lost: &'a LostRecords,
    go_on: &'a dyn Fn() -> Result<(), Fault>,
    /// Their positions in order, once they have been asked for.
    places: Option<Vec<Place>>,
}

impl RetainedVersions<'_> {
    /// Returns the readable records of a compacted block, or `None` if all are readable.
    fn find_in(&mut self, block: &LargeBlock) -> Result<Option<&[Place]>, Fault> {
        if self.places.is_none() {
            self.places = Some(self.list_places()?);
        }
        let places = self.places.as_deref().unwrap_or_default();
        let rest = &places[places.partition_point(|place| *place < block.first)..];
        let within = &rest[..rest.partition_point(|place| *place <= block.last)];
        Ok(Some(within).filter(|within| within.len() != block.records as usize))
    }

    fn list_places(&self) -> Result<Vec<Place>, Fault> {
        let compacted = self.root.numbers.compacted;
        let mut places = Vec::new();
        for (count, key) in self.root.index.iter(&KeyRange::all(), Direction::Forward, 0).enumerate() {
            if count.is_multiple_of(KEYS_PER_YIELD) {
                (self.go_on)()?;
            }
            let version = key.version_at(compacted).filter(|at| key.is_version_retained(at.main, at.sub, compacted));
            places.extend(version.map(|at| (at.main, at.sub)).filter(|place| !self.lost.contains_key(place)));
        }
        places.sort_unstable();
        Ok(places)
    }
}

/// Gathers blocks of records into larger ones of the image. It holds either copied records or references, never both.
struct BlockPacker<'a> {
    block: Vec<u8>,
    readable: Vec<Arc<Record>>,
    readable_bytes: usize,
    extents: Vec<Extent>,
    extent_bytes: u64,
    count: u64,
    outlined: Vec<RangeInclusive<Place>>,
    /// The file offset of the next emitted block. `None` unless the store will read from this snapshot.
    next_offset: Option<&'a Cell<u64>>,
    spans: Vec<CopiedSpan>,
    /// How many of the store's blocks the last span has, or 0 once it has ended.
    span_blocks: usize,
    emit: &'a mut dyn FnMut(&[u8]) -> Result<(), Fault>,
}

impl<'a> BlockPacker<'a> {
    fn new(next_offset: Option<&'a Cell<u64>>, emit: &'a mut dyn FnMut(&[u8]) -> Result<(), Fault>) -> Self {
        Self {
            block: vec![RECORDS],
            readable: Vec::new(),
            readable_bytes: 0,
            extents: Vec::new(),
            extent_bytes: 0,
            count: 0,
            outlined: Vec::new(),
            next_offset,
            spans: Vec::new(),
            span_blocks: 0,
            emit,
        }
    }

    /// Adds the store's next block, which has the records at `places`, to the last span. A span is a run of adjacent
    /// blocks that the store replaces at once. If the last one is full or has ended, this begins a new one.
    fn extend_span(&mut self, places: RangeInclusive<Place>) -> Result<(), Fault> {
        if self.next_offset.is_none() {
            return Ok(());
        }
        if self.span_blocks == BLOCKS_PER_SPAN {
            self.end_span()?;
        }
        match self.spans.last_mut().filter(|_| self.span_blocks > 0) {
            Some(span) => span.places = *span.places.start()..=*places.end(),
            None => self.spans.push(CopiedSpan { places, blocks: Vec::new() }),
        }
        self.span_blocks += 1;
        Ok(())
    }

    /// Ends the span, so that no copied block crosses its boundary.
    fn end_span(&mut self) -> Result<(), Fault> {
        if std::mem::take(&mut self.span_blocks) > 0 { self.encode_buffered_records() } else { Ok(()) }
    }

    fn add_whole_block(&mut self, block: &Block) -> Result<(), Fault> {
        self.flush_references()?;
        self.encode_buffered_records()?;
        self.count += u64::from(block.count());
        self.append_block(block.bytes())
    }

    fn add_readable_records(&mut self, root: &Root, records: &[Arc<Record>]) -> Result<(), Fault> {
        for record in records.iter().filter(|record| is_readable(root, record)) {
            self.flush_references()?;
            self.readable_bytes += record.approximate_size();
            self.count += 1;
            self.readable.push(record.clone());
            if self.readable_bytes >= limits::BLOCK_BYTES_TARGET {
                self.encode_buffered_records()?;
            }
        }
        Ok(())
    }

    fn add_reference(&mut self, extent: Extent, records: u64) -> Result<(), Fault> {
        self.end_span()?;
        self.flush_records()?;
        self.count += records;
        self.outlined.extend(extent.span.map(|(first, last)| first..=last));
        self.extent_bytes += u64::from(extent.length);
        self.extents.push(extent);
        if self.extent_bytes >= BLOCK_BYTES as u64 { self.flush_references() } else { Ok(()) }
    }

    fn encode_buffered_records(&mut self) -> Result<(), Fault> {
        if self.readable.is_empty() {
            return Ok(());
        }
        let block = encode_block(&self.readable)?;
        self.readable.clear();
        self.readable_bytes = 0;
        self.append_block(&block)
    }

    fn append_block(&mut self, block: &Bytes) -> Result<(), Fault> {
        let length = u32::try_from(block.len()).map_err(|_| Fault::Invariant("a block above 4 GiB".into()))?;
        if let Some((next_offset, span)) = self.next_offset.zip(self.spans.last_mut()) {
            let mut copy = EncodedBlock::new(Bytes::new()).with_stored_id(next_offset.get() + self.block.len() as u64);
            Block::open(block.clone())?.for_each(|record| copy.count_record(&record))?;
            span.blocks.push(copy);
        }
        self.block.extend_from_slice(&length.to_le_bytes());
        self.block.extend_from_slice(block);
        if self.block.len() >= BLOCK_BYTES { self.flush_records() } else { Ok(()) }
    }

    fn flush_records(&mut self) -> Result<(), Fault> {
        self.encode_buffered_records()?;
        if self.block.len() > 1 {
            (self.emit)(&self.block)?;
            self.block.truncate(1);
        }
        Ok(())
    }

    fn flush_references(&mut self) -> Result<(), Fault> {
        if self.extents.is_empty() {
            return Ok(());
        }
        self.extent_bytes = 0;
        (self.emit)(&Reference { kind: RECORDS, extents: std::mem::take(&mut self.extents) }.encode()?)
    }

    fn finish(mut self) -> Result<WrittenRecords, Fault> {
        self.flush_records()?;
        self.flush_references()?;
        Ok(WrittenRecords { count: self.count, outlined: self.outlined, spans: self.spans })
    }
}
