//! Log recovery: pure functions from the bytes of segments to the state that they describe.
//!
//! A bad record at the end of the last segment is a torn write and is truncated, unless a later record proves that it
//! had been durable. Any other inconsistency is an error. No allocation exceeds the input's size by more than the index
//! of its entries. It must not write.

use super::index::{EntryLocation, LogIndex, Position};
use super::payload::decrypt_entry;
use super::record::{self, Checkpoint, Kind};
use super::segment::{self, HeaderError};
use super::{Damage, Missing, WalError};
use crate::encryption::Keyring;
use bytes::Bytes;

/// The result of replaying one segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentEnd {
    /// Where the next record goes.
    pub offset: u32,
    pub allocated: u32,
    pub seed: u32,
    pub last_crc: u32,
    /// The start of the last record's group. Bytes from here on are not proven durable.
    pub group: u32,
    /// Whether the last record is a mark, which proves that everything before it is durable.
    pub marked: bool,
    /// The end of the garbage after `offset`. Equal to `offset` if there is none.
    pub torn_end: u32,
}

#[derive(Debug)]
pub(super) struct Replay {
    pub index: LogIndex,
    pub vote: Option<Bytes>,
    pub committed: Option<Bytes>,
    has_checkpoint: bool,
    cache_bytes: usize,
    cut_damage: bool,
    keys: Keyring,
}

const MAX_POSITION: Position = Position { segment: u32::MAX, offset: u32::MAX };

/// Returns where the trailing zeros of `bytes` begin, but at least `from`.
pub(super) fn find_nonzero_end(bytes: &[u8], from: usize) -> usize {
    const ZEROS: [u8; 4096] = [0; 4096];
    let mut end = bytes.len();
    while end > from {
        let start = end.saturating_sub(ZEROS.len()).max(from);
        let chunk = &bytes[start..end];
        if chunk != &ZEROS[..chunk.len()] {
            return start + chunk.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
        }
        end = start;
    }
    from
}

pub(super) fn saturating_offset(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}

/// Returns the offset of a later record that was written when the bad record at `bad` was already durable.
pub(super) fn find_later_durable_record(bytes: &[u8], seed: u32, bad: usize, end: usize) -> Option<u32> {
    let candidates = (bad..end).step_by(record::ALIGNMENT).skip(1);
    candidates.map(|at| (saturating_offset(at), bytes.get(at..))).find_map(|(offset, rest)| {
        let header = record::decode_header(rest?, seed, offset)?;
        // A record of the same group proves nothing, because a crash can leave any part of an unsynced write on disk.
        (header.group > saturating_offset(bad)).then_some(offset)
    })
}

impl Replay {
    /// `cut_damage` plants a bug: damage in the middle is cut like a torn tail.
    pub(super) fn new(cache_bytes: usize, cut_damage: bool, keys: Keyring) -> Self {
        Self {
            index: LogIndex::default(),
            vote: None,
            committed: None,
            has_checkpoint: false,
            cache_bytes,
            cut_damage,
            keys,
        }
    }

    /// Replays one segment after those before it. `sealed` is the next segment's header, if there is one.
    pub(super) fn replay_segment(
        &mut self,
        number: u32,
        bytes: &[u8],
        sealed: Option<&segment::Header>,
    ) -> Result<SegmentEnd, WalError> {
        let (header, seed) = decode_segment_header(number, bytes)?;
        // A segment has its full length before it gets its name, so a crash cannot leave it shorter. Replaying what is
        // left could silently drop acknowledged records.
        if bytes.len() > u32::MAX as usize || bytes.len() < header.allocated as usize {
            let expected = u64::from(header.allocated);
            return Err(WalError::Truncated { segment: number, expected, actual: bytes.len() as u64 });
        }

        let records = match sealed {
            // The next segment continues from `previous_end`, and the writer leaves only zeros after it. If stray bytes
            // there decoded as a record, recovery would refuse a log that is complete.
            Some(next) => bytes.get(..next.previous_end as usize).unwrap_or(bytes),
            None => bytes,
        };
        let mut end = SegmentEnd {
            offset: segment::FIRST_RECORD_OFFSET,
            allocated: header.allocated,
            seed,
            last_crc: seed,
            group: segment::FIRST_RECORD_OFFSET,
            marked: false,
            torn_end: 0,
        };
        while let Some((header, payload)) =
            records.get(end.offset as usize..).and_then(|rest| record::decode_record(rest, seed, end.offset))
        {
            let at = Position { segment: number, offset: end.offset };
            self.apply_record(at, &header, payload)?;
            let footprint = u32::try_from(record::size_on_disk(payload.len())).unwrap_or(u32::MAX);
            end.offset = end.offset.saturating_add(footprint);
            end.last_crc = header.crc;
            end.group = header.group;
            // A mark that shares its write with earlier records does not prove that those were durable.
            end.marked = header.kind == Kind::Mark && header.group == at.offset;
        }

        self.validate_segment_end(number, records, &mut end, sealed)?;
        Ok(end)
    }

    fn validate_segment_end(
        &self,
        number: u32,
        bytes: &[u8],
        end: &mut SegmentEnd,
        sealed: Option<&segment::Header>,
    ) -> Result<(), WalError> {
        let damaged = |later| WalError::DamagedMiddle { segment: number, offset: end.offset, later };
        if let Some(next) = sealed {
            // The next segment was started only after this one was durable, so this one cannot have a torn tail.
            let whole = end.offset == next.previous_end && end.last_crc == next.previous_crc;
            return if whole { Ok(()) } else { Err(damaged(Damage::NextSegment)) };
        }

        let bad = end.offset as usize;
        if end.offset == segment::FIRST_RECORD_OFFSET {
            // A segment only gets its name after its checkpoint is durable.
            return Err(damaged(Damage::Checkpoint));
        }

        // A bad record that was once durable may have been acknowledged. Cutting the log there would lose it and every
        // record after it.
        let data_end = find_nonzero_end(bytes, bad.min(bytes.len()));
        if let Some(later) = find_later_durable_record(bytes, end.seed, bad, data_end)
            && !self.cut_damage
        {
            return Err(damaged(Damage::Record(later)));
        }
        end.torn_end = saturating_offset(data_end).max(end.offset);
        Ok(())
    }

    fn apply_record(&mut self, at: Position, header: &record::Header, payload: &[u8]) -> Result<(), WalError> {
        let inconsistent = |detail| WalError::Inconsistent { segment: at.segment, offset: at.offset, detail };
        let first_in_segment = at.offset == segment::FIRST_RECORD_OFFSET;
        if first_in_segment != (header.kind == Kind::Checkpoint) {
            return Err(inconsistent("a checkpoint must be the first record, and only the first"));
        }
        match header.kind {
            Kind::Entry | Kind::EncryptedEntry => self.apply_entry(at, header, payload)?,
            Kind::Vote => self.vote = Some(Bytes::copy_from_slice(payload)),
            Kind::Committed => self.committed = Some(Bytes::copy_from_slice(payload)),
            Kind::Truncate => self.index.truncate(header.index),
            // The index after the purge would overflow.
            Kind::Purge if header.index == u64::MAX => return Err(inconsistent("a purge of the greatest index")),
            Kind::Purge => self.index.purge(header.index, Bytes::copy_from_slice(payload)),
            Kind::Checkpoint => {
                let checkpoint = Checkpoint::decode(payload).ok_or_else(|| inconsistent("an unreadable checkpoint"))?;
                self.apply_checkpoint(checkpoint).map_err(inconsistent)?;
            }
            Kind::Mark => {}
        }
        Ok(())
    }

    fn apply_entry(&mut self, at: Position, header: &record::Header, payload: &[u8]) -> Result<(), WalError> {
        let expected = self.index.next_index().unwrap_or(header.index);
        if header.index != expected || header.index == u64::MAX {
            let found = header.index;
            return Err(WalError::Gap { segment: at.segment, offset: at.offset, expected, found });
        }
        let bytes = match header.kind {
            Kind::EncryptedEntry => decrypt_entry(&self.keys, header.index, payload)
                .ok_or(WalError::CannotDecrypt { segment: at.segment, offset: at.offset })?,
            _ => Bytes::copy_from_slice(payload),
        };
        self.index.push(header.index, EntryLocation { at, len: header.len }, bytes);
        self.index.evict_cached(MAX_POSITION, self.cache_bytes);
        Ok(())
    }

    fn apply_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), &'static str> {
        // The oldest checkpoint stands in for the deleted segments, so there is nothing to compare it with.
        if !self.has_checkpoint {
            self.has_checkpoint = true;
            self.index = LogIndex::from_checkpoint(&checkpoint);
            (self.vote, self.committed) = (checkpoint.vote, checkpoint.committed);
            return Ok(());
        }

        if checkpoint.vote != self.vote {
            return Err("the checkpoint's vote is not the one of the segments before");
        }
        if checkpoint.purged.as_ref() != self.index.last_purge() || checkpoint.live != self.index.live_range() {
            return Err("the checkpoint's range of entries is not the one of the segments before");
        }

        // The committed position changes without a record of its own until the next write, so a checkpoint may be ahead
        // of the records before it.
        self.committed = checkpoint.committed;
        Ok(())
    }

    /// Checks, after the last segment, that every live entry was found. `oldest` is the first existing segment.
    pub(super) fn check_no_entries_missing(&self, oldest: u32) -> Result<(), WalError> {
        match self.index.first_index() {
            Some(first) if self.index.missing_entry_count() > 0 => {
                Err(WalError::MissingSegment { before: oldest, missing: Missing::Entries { from: first } })
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn decode_segment_header(number: u32, bytes: &[u8]) -> Result<(segment::Header, u32), WalError> {
    let (header, seed) = segment::Header::decode(bytes).map_err(|problem| match problem {
        HeaderError::Damaged => WalError::DamagedHeader { segment: number },
        HeaderError::UnknownVersion(version) => WalError::ForeignVersion { segment: number, version },
    })?;
    if header.segment != number {
        return Err(WalError::Misnamed { segment: number, header: header.segment });
    }
    Ok((header, seed))
}

/// A fuzzing entry point. Treats arbitrary bytes as the segments of one log, each as long as its header says, and runs
/// recovery on them. The result does not matter, only that recovery returns.
pub fn fuzz_recover(bytes: &[u8]) {
    drop(replay_concatenated_segments(bytes));
}

pub(super) fn replay_concatenated_segments(bytes: &[u8]) -> Result<Replay, WalError> {
    let mut replay = Replay::new(1 << 16, false, Keyring::default());
    let oldest = segment::Header::decode(bytes).map_or(1, |(header, _)| header.segment);
    let (mut number, mut rest) = (oldest, bytes);
    loop {
        let (header, _) = decode_segment_header(number, rest)?;
        let (this, later) = rest.split_at((header.allocated as usize).min(rest.len()));
        let next = number.checked_add(1).and_then(|next| decode_segment_header(next, later).ok());
        replay.replay_segment(number, this, next.as_ref().map(|(header, _)| header))?;
        match next {
            Some((header, _)) => (number, rest) = (header.segment, later),
            None => break,
        }
    }
    replay.check_no_entries_missing(oldest)?;
    Ok(replay)
}
