//! Finds the intact blocks of history in a damaged snapshot, and fills the holes between them from other snapshots.
//!
//! Each block of history has a checksum of its own, so damage costs only the blocks that it touches. Invariant: nothing
//! here vouches for a mended image. Loading it does, by its counts and its state hash. This module must not know which
//! records are wanted.

use super::{BLOCK_BYTES, BLOCK_LENGTH_BYTES, END, HEADER, Header, NAMESPACE, RECORDS};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, NamespaceId, Revision, codec, limits};
use tenure_storage::blocks::next_place;
use tenure_storage::disk::is_host_fault;
use tenure_storage::record::{Block, Place, Record, encode_block, guess_records, has_same_checksum};
use tenure_storage::snapshot::{Frame, LenientFile, Reference, ReferencedFiles};
use tenure_storage::value_files::Extent;

const LENGTH_BYTES: u64 = BLOCK_LENGTH_BYTES as u64;
/// The length of a block and its header.
const START_BYTES: usize = BLOCK_LENGTH_BYTES + Block::HEADER_BYTES;

/// A snapshot file, and where its intact blocks of history are.
pub struct SalvagedImage {
    file: LenientFile,
    value_files: Option<ReferencedFiles>,
    /// By their file offsets. The extents of a reference count on from its offset.
    blocks: BTreeMap<u64, FoundBlock>,
    /// The offsets at which the damaged parts of the file begin, and whose records they held.
    damage: BTreeMap<u64, Option<Origin>>,
}

/// The store that a part of the image was taken from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) namespace: NamespaceId,
    pub(crate) revision: Revision,
    pub(crate) compacted: Revision,
}

pub(crate) struct FoundBlock {
    pub(crate) span: RangeInclusive<Place>,
    origin: Option<Origin>,
    /// Whether the lengths before it lead to it. Otherwise it may be a part of some value.
    is_in_sequence: bool,
    source: Source,
}

enum Source {
    /// The file offsets of the block with its length.
    Inline(Range<u64>),
    Referenced(Extent),
}

impl FoundBlock {
    /// Returns `None` if damage has left it open whose records these are.
    pub(crate) fn certain_origin(&self) -> Option<Origin> {
        self.origin.filter(|_| self.is_in_sequence)
    }

    fn overlaps(&self, places: &RangeInclusive<Place>) -> bool {
        self.span.start() <= places.end() && places.start() <= self.span.end()
    }
}

/// Returns the length of the block that seems to begin here.
fn peek_length(bytes: &[u8]) -> Option<u64> {
    let (length, header) = bytes.split_first_chunk()?;
    Block::peek_size(header).filter(|size| *size == u64::from(u32::from_le_bytes(*length)))
}

impl SalvagedImage {
    pub fn scan(file: LenientFile, is_stopping: &dyn Fn() -> bool) -> Result<Self, Fault> {
        let value_files = file.header().ok().and_then(|(_, handle)| handle.value_files());
        let mut image = Self { file, value_files, blocks: BTreeMap::new(), damage: BTreeMap::new() };
        let (mut blocks, mut namespace, mut origin) = (BTreeMap::new(), Some(DEFAULT_ID), None);
        for frame in image.file.frames() {
            if is_stopping() {
                return Err(Fault::Invariant("a snapshot was searched during shutdown".into()));
            }
            match frame? {
                Frame::Intact(at, bytes) => match bytes[0] {
                    END => (namespace, origin) = (None, None),
                    NAMESPACE => (namespace, origin) = (Some(codec::decode("a namespace", &bytes.slice(1..))?), None),
                    HEADER => {
                        let Header { numbers, .. } = codec::decode("the image's header", &bytes.slice(1..))?;
                        let (revision, compacted) = (numbers.revision, numbers.compacted);
                        origin = namespace.take().map(|namespace| Origin { namespace, revision, compacted });
                    }
                    RECORDS => image.find_blocks(at + 1..at + bytes.len() as u64, origin, true, &mut blocks)?,
                    _ => {
                        let reference = Reference::parse(&bytes)?.filter(|reference| reference.kind == RECORDS);
                        for (at, extent) in (at..).zip(reference.into_iter().flat_map(|found| found.extents)) {
                            let Some((first, last)) = extent.span else { continue };
                            let source = Source::Referenced(extent);
                            blocks.insert(at, FoundBlock { span: first..=last, origin, is_in_sequence: true, source });
                        }
                    }
                },
                Frame::Damaged(Range { start, end }) => {
                    image.damage.insert(start, origin);
                    let has_records = image.file.read(start..start + 1)?[..] == [RECORDS];
                    image.find_blocks(start + 1..end, origin, has_records, &mut blocks)?;
                }
                Frame::Rest(range) => {
                    image.damage.insert(range.start, None);
                    image.find_blocks(range, None, false, &mut blocks)?;
                }
            }
        }
        Ok(Self { blocks, ..image })
    }

    pub fn file(&self) -> &LenientFile {
        &self.file
    }

    pub fn is_damaged(&self) -> bool {
        !self.damage.is_empty()
    }

    pub(crate) fn blocks(&self) -> impl Iterator<Item = &FoundBlock> {
        self.blocks.values()
    }

    fn find_blocks(
        &self,
        Range { start: mut at, end }: Range<u64>,
        origin: Option<Origin>,
        mut is_in_sequence: bool,
        found: &mut BTreeMap<u64, FoundBlock>,
    ) -> Result<(), Fault> {
        while at < end {
            if let Some(block) = self.read_inline_block(at..end)? {
                let (next, mut last) = (at + LENGTH_BYTES + block.size() as u64, block.first_place());
                if block.for_each(|record| last = record.place()).is_ok() {
                    let (span, source) = (block.first_place()..=last, Source::Inline(at..next));
                    found.insert(at, FoundBlock { span, origin, is_in_sequence, source });
                }
                at = next;
            } else if is_in_sequence && let Some(length) = self.read_length(at..end)? {
                at += LENGTH_BYTES + length;
            } else {
                (at, is_in_sequence) = (self.find_block_start(at + 1..end)?, false);
            }
        }
        Ok(())
    }

    /// Returns the length of the block at the start of `range`, if its header agrees and it fits.
    fn read_length(&self, Range { start, end }: Range<u64>) -> Result<Option<u64>, Fault> {
        let length = peek_length(&self.file.read(start..start + START_BYTES as u64)?);
        Ok(length.filter(|length| {
            *length <= limits::SNAPSHOT_BLOCK_BYTES_MAX as u64 && start + LENGTH_BYTES + length <= end
        }))
    }

    fn read_inline_block(&self, range: Range<u64>) -> Result<Option<Block>, Fault> {
        let start = range.start + LENGTH_BYTES;
        let Some(length) = self.read_length(range)? else { return Ok(None) };
        Ok(Block::open(self.file.read(start..start + length)?).ok())
    }

    /// Returns the first offset at which a block seems to begin, or else the end of `range`.
    fn find_block_start(&self, Range { start, end }: Range<u64>) -> Result<u64, Fault> {
        for at in (start..end).step_by(BLOCK_BYTES) {
            let bytes = self.file.read(at..end.min(at + (BLOCK_BYTES + START_BYTES) as u64))?;
            if let Some(found) = bytes.windows(START_BYTES).position(|window| peek_length(window).is_some()) {
                return Ok(at + found as u64);
            }
        }
        Ok(end)
    }

    /// Returns nothing if the block is damaged after all.
    pub(crate) fn read_records(&self, found: &FoundBlock) -> Result<Vec<Arc<Record>>, Fault> {
        let (blocks, extent) = match (&found.source, self.value_files.clone()) {
            (Source::Inline(range), _) => (Vec::from_iter(self.read_inline_block(range.clone())?), None),
            (Source::Referenced(_), None) => (Vec::new(), None),
            (Source::Referenced(extent), Some(mut files)) => {
                match files.open(extent.file).and_then(|file| file.read_extent(extent)) {
                    Err(fault) if is_host_fault(&fault) => return Err(fault),
                    read => (read.into_iter().flatten().map(|stored| stored.block).collect(), Some(extent)),
                }
            }
        };
        let mut records = Vec::new();
        for block in blocks {
            records.extend(block.records_from(block.first_place())?);
        }
        records.retain(|record| extent.is_none_or(|extent| extent.includes(record.place())));
        Ok(records)
    }

    /// Returns the image's blocks, with the damaged history taken from `donors`. The stream fails at any other damage.
    pub fn mend<'a>(&'a self, donors: &'a [Self]) -> impl Iterator<Item = Result<Bytes, Fault>> + 'a {
        self.file.frames().map(move |frame| match frame? {
            Frame::Intact(_, bytes) => Ok(bytes),
            Frame::Damaged(range) => self.mend_frame(range, donors),
            Frame::Rest(range) => Err(self.unmendable_fault(range.start)),
        })
    }

    fn unmendable_fault(&self, at: u64) -> Fault {
        self.file.corruption_fault(format!("no other snapshot has what is damaged at byte {at}"))
    }

    fn mend_frame(&self, Range { start, end }: Range<u64>, donors: &[Self]) -> Result<Bytes, Fault> {
        let (mut mended, mut at) = (vec![RECORDS], start + 1);
        let intact = self.blocks.range(start..end).filter_map(|(_, found)| match &found.source {
            Source::Inline(range) => Some(range.clone()),
            Source::Referenced(_) => None,
        });
        for range in intact.chain(std::iter::once(end..end)) {
            if at < range.start {
                let block = self.fill_hole(at..range.start, donors)?.ok_or_else(|| self.unmendable_fault(at))?;
                let length = u32::try_from(block.len()).map_err(|_| self.unmendable_fault(at))?;
                mended.extend_from_slice(&length.to_le_bytes());
                mended.extend_from_slice(&block);
            }
            at = range.end;
            mended.extend_from_slice(&self.file.read(range)?);
        }
        if mended.len() > 1 { Ok(mended.into()) } else { Err(self.unmendable_fault(start)) }
    }

    fn fill_hole(&self, hole: Range<u64>, donors: &[Self]) -> Result<Option<Bytes>, Fault> {
        let damaged = self.file.read(hole.start + LENGTH_BYTES..hole.end)?;
        for donor in donors.iter().filter(|donor| !std::ptr::eq(*donor, self)) {
            let mut block = donor.correct_block(&damaged)?;
            if block.is_none() {
                block = self.copy_between_neighbours(&hole, donor)?;
            }
            if block.is_some() {
                return Ok(block);
            }
        }
        Ok(None)
    }

    /// Replaces the records of another file's damaged block by this image's copies, and returns the result if it has
    /// that block's checksum. This works even if a compaction has come between the two.
    fn correct_block(&self, damaged: &Bytes) -> Result<Option<Bytes>, Fault> {
        let mut records: Vec<_> = guess_records(damaged.clone()).into_iter().map(Arc::new).collect();
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return Ok(None) };
        let (places, guesses) = (first.place()..=last.place(), records.clone());
        let overlapping: Vec<_> = self.blocks().filter(|found| found.overlaps(&places)).collect();
        // Namespaces have the same positions, so each is tried by itself.
        for blocks in overlapping.chunk_by(|a, b| a.origin == b.origin && a.span.end() < b.span.start()) {
            records.clone_from(&guesses);
            for found in blocks {
                for copy in self.read_records(found)? {
                    if let Ok(at) = guesses.binary_search_by_key(&copy.place(), |guess| guess.place()) {
                        records[at] = copy;
                    }
                }
            }
            if let Some(block) = encode_block(&records).ok().filter(|block| has_same_checksum(block, damaged)) {
                return Ok(Some(block));
            }
        }
        Ok(None)
    }

    /// Fills the damaged range `hole` from `donor`, the other snapshot: returns its records that lie between the blocks
    /// before and after the hole. If a compaction has removed some of them from only one snapshot, the mended image has
    /// the wrong number of records.
    fn copy_between_neighbours(&self, hole: &Range<u64>, donor: &Self) -> Result<Option<Bytes>, Fault> {
        let before = self.blocks.range(..hole.start).next_back().map(|(_, found)| found);
        let after = self.blocks.range(hole.end..).next().map(|(_, found)| found);
        let Some((_, &Some(own))) = self.damage.range(..=hole.start).next_back() else { return Ok(None) };
        let [before, after] = [before, after].map(|found| found.filter(|found| found.origin == Some(own)));
        let first = before.map_or((0, 0), |found| next_place(*found.span.end()));
        let end = after.map_or((own.revision + 1, 0), |found| *found.span.start());
        // An older donor must reach the hole's end and this image's compaction revision. That does not prove that its
        // records are right, which is left to the load of the mended image.
        let is_usable = |theirs: Origin| {
            theirs.namespace == own.namespace && theirs.revision >= own.compacted.max(end.0.min(own.revision))
        };
        let (mut records, mut bytes) = (Vec::new(), 0);
        for found in donor.blocks().filter(|found| found.overlaps(&(first..=end))) {
            if !found.certain_origin().is_some_and(is_usable) {
                continue;
            }
            for record in donor.read_records(found)?.into_iter().filter(|record| (first..end).contains(&record.place()))
            {
                bytes += (record.key.len() + record.value.len()) as u64;
                records.push(record);
            }
            if bytes > hole.end - hole.start {
                return Ok(None);
            }
        }
        Ok(encode_block(&records).ok())
    }
}
