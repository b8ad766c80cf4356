//! The state that callers and the writer share: the log as callers see it, and the encoded records that are not yet
//! written.
//!
//! A record gets its position on disk when it is queued, under the lock, so the order on disk is the call order. The
//! records queued between two writes form a group, which has one piece for each segment that it touches. A group is
//! written only after the previous one is durable, so a piece's start is the `group` of its records.

use super::index::{EntryLocation, LogIndex, Position};
use super::payload::PreparedEntry;
use super::record::{self, Checkpoint, Kind};
use super::{CompletionCallback, WalOptions, segment};
use crate::disk::DiskFile;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::Fault;

/// Where the next record goes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tail {
    pub segment: u32,
    pub offset: u32,
    /// The segment's allocated length. Only a record too long for any segment extends past it.
    pub limit: u32,
    pub seed: u32,
    pub last_crc: u32,
}

impl Tail {
    pub(super) fn position(&self) -> Position {
        Position { segment: self.segment, offset: self.offset }
    }
}

/// The consecutive bytes that a group puts into one segment.
pub(super) struct SegmentWrite {
    pub segment: u32,
    pub seed: u32,
    pub start: u32,
    pub bytes: Vec<u8>,
    pub entries: bool,
    /// The last vote among its records.
    pub vote: Option<Bytes>,
    /// Set if `Wal::set_replicated` has changed that fact.
    pub is_replicated: Option<bool>,
    /// Segments below this number can be deleted once this piece is durable.
    pub delete_before: u32,
    pub done: Vec<CompletionCallback>,
}

impl SegmentWrite {
    pub(super) fn end_position(&self) -> Position {
        Position { segment: self.segment, offset: self.start + len_to_u32(self.bytes.len()) }
    }

    /// Returns whether this piece begins a segment, and so starts with the segment's header.
    pub(super) fn begins_segment(&self) -> bool {
        self.start == 0 && !self.bytes.is_empty()
    }
}

impl std::fmt::Debug for SegmentWrite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Piece({}@{}, {} bytes)", self.segment, self.start, self.bytes.len())
    }
}

#[derive(Debug, Clone)]
pub(super) struct OpenSegment {
    pub file: Arc<dyn DiskFile>,
    pub seed: u32,
    /// Where the records of the segment before it end.
    pub previous_end: u32,
    pub allocated: u32,
}

#[derive(Debug)]
pub(super) enum Lifecycle {
    Open,
    Closing,
    Failed(Fault),
}

#[derive(Debug)]
pub(super) struct State {
    pub index: LogIndex,
    pub vote: Option<Bytes>,
    pub committed: Option<Bytes>,
    pub committed_unsaved: bool,
    pub tail: Tail,
    /// The size of the spare, and of every segment that is queued but has no file yet. It changes only while there is
    /// neither, so that a file is as long as its header says.
    pub segment_bytes: u32,
    pub pieces: Vec<SegmentWrite>,
    /// Bytes queued or being written.
    pub queued_bytes: usize,
    /// Everything before this position is durable.
    pub written: Position,
    /// Nothing was written since the last mark.
    pub marked: bool,
    pub is_replicated: bool,
    pub spare_ready: bool,
    pub files: BTreeMap<u32, OpenSegment>,
    pub life: Lifecycle,
    /// Whether the writer is asleep and must be woken for new work.
    pub writer_waits: bool,
    /// A buffer kept for reuse by the next piece.
    pub recycled: Vec<u8>,
}

/// Converts a size within a segment. `WalOptions` and `WAL_RECORD_BYTES_MAX` keep such sizes far below 4 GiB.
pub(super) fn len_to_u32(len: usize) -> u32 {
    u32::try_from(len).expect("segments and records are bounded below 4 GiB")
}

impl State {
    pub(super) fn new(index: LogIndex, tail: Tail, options: &WalOptions, files: BTreeMap<u32, OpenSegment>) -> Self {
        Self {
            index,
            vote: None,
            committed: None,
            committed_unsaved: false,
            tail,
            segment_bytes: options.segment_bytes_clamped(),
            pieces: Vec::new(),
            queued_bytes: 0,
            written: tail.position(),
            marked: false,
            is_replicated: false,
            spare_ready: false,
            files,
            life: Lifecycle::Open,
            writer_waits: false,
            recycled: Vec::new(),
        }
    }

    pub(super) fn build_checkpoint(&self) -> Checkpoint {
        Checkpoint {
            vote: self.vote.clone(),
            committed: self.committed.clone(),
            purged: self.index.last_purge().cloned(),
            live: self.index.live_range(),
        }
    }

    /// Returns the oldest segment that is needed to recover everything queued so far.
    fn oldest_needed_segment(&self) -> u32 {
        self.index.oldest_segment().unwrap_or(self.tail.segment)
    }

    /// Returns the piece for the next record or callback, creating it if needed.
    fn current_segment_write(&mut self) -> &mut SegmentWrite {
        let Tail { segment, offset, seed, .. } = self.tail;
        if self.pieces.last().is_none_or(|piece| piece.segment != segment) {
            let bytes = std::mem::take(&mut self.recycled);
            let piece = SegmentWrite {
                segment,
                seed,
                start: offset,
                bytes,
                entries: false,
                vote: None,
                is_replicated: None,
                delete_before: 0,
                done: Vec::new(),
            };
            self.pieces.push(piece);
        }
        self.pieces.last_mut().expect("one was pushed if there was none")
    }

    /// Starts the next segment with a checkpoint of the state so far.
    pub(super) fn begin_segment(&mut self) {
        let checkpoint = self.build_checkpoint().encode();
        let previous = self.tail;
        let header = segment::Header {
            segment: previous.segment + 1,
            allocated: self.segment_bytes,
            previous_end: previous.offset,
            previous_crc: previous.last_crc,
        };
        let (bytes, seed) = header.encode();
        self.tail = Tail { segment: header.segment, offset: 0, limit: header.allocated, seed, last_crc: seed };
        self.current_segment_write().bytes.extend_from_slice(&bytes);
        self.tail.offset = segment::FIRST_RECORD_OFFSET;
        self.queued_bytes += bytes.len();
        self.encode_at_tail(Kind::Checkpoint, 0, &checkpoint, record::payload_crc(&checkpoint));
        let oldest_needed = self.oldest_needed_segment();
        self.current_segment_write().delete_before = oldest_needed;
    }

    /// Queues a record, in a new segment if this one is full. Returns its position.
    pub(super) fn queue_record(&mut self, kind: Kind, index: u64, payload: &[u8], payload_crc: u32) -> EntryLocation {
        let footprint = record::size_on_disk(payload.len()) as u64;
        let full = u64::from(self.tail.offset) + footprint > u64::from(self.tail.limit);
        if full {
            // The checkpoint must describe the log before this record, so callers change the state only afterwards.
            // Otherwise recovery would find that the checkpoint contradicts the previous segment.
            self.begin_segment();
        }
        self.encode_at_tail(kind, index, payload, payload_crc)
    }

    fn encode_at_tail(&mut self, kind: Kind, index: u64, payload: &[u8], payload_crc: u32) -> EntryLocation {
        let Tail { segment, offset, seed, .. } = self.tail;
        let piece = self.current_segment_write();
        let group = piece.start.max(segment::FIRST_RECORD_OFFSET);
        let header = record::Header { kind, len: len_to_u32(payload.len()), index, group, payload_crc, crc: 0 };
        let crc = record::encode_record(&mut piece.bytes, seed, offset, &header, payload);
        piece.entries |= kind.is_entry();
        let footprint = record::size_on_disk(payload.len());
        self.tail.offset += len_to_u32(footprint);
        self.tail.last_crc = crc;
        self.queued_bytes += footprint;
        self.marked = false;
        EntryLocation { at: Position { segment, offset }, len: header.len }
    }

    /// Registers `done` to be called when everything queued so far is durable.
    pub(super) fn call_when_durable(&mut self, done: CompletionCallback) {
        self.current_segment_write().done.push(done);
    }

    pub(super) fn append(&mut self, PreparedEntry { index, bytes, encrypted, payload_crc }: PreparedEntry) {
        let slot = match encrypted {
            Some(payload) => self.queue_record(Kind::EncryptedEntry, index, &payload, payload_crc),
            None => self.queue_record(Kind::Entry, index, &bytes, payload_crc),
        };
        self.index.push(index, slot, bytes);
    }

    pub(super) fn save_vote(&mut self, vote: Bytes) {
        self.queue_record(Kind::Vote, 0, &vote, record::payload_crc(&vote));
        self.current_segment_write().vote = Some(vote.clone());
        self.vote = Some(vote);
    }

    pub(super) fn set_replicated(&mut self, is_replicated: bool) {
        if std::mem::replace(&mut self.is_replicated, is_replicated) != is_replicated {
            self.current_segment_write().is_replicated = Some(is_replicated);
        }
    }

    pub(super) fn truncate(&mut self, from: u64) {
        self.queue_record(Kind::Truncate, from, &[], record::payload_crc(&[]));
        self.index.truncate(from);
    }

    pub(super) fn purge(&mut self, upto: u64, position: Bytes) {
        self.queue_record(Kind::Purge, upto, &position, record::payload_crc(&position));
        self.index.purge(upto, position);
        // The writer deletes the segments only once the purge is durable. If they went first, a crash would leave a log
        // with missing entries, which recovery refuses.
        let oldest_needed = self.oldest_needed_segment();
        self.current_segment_write().delete_before = oldest_needed;
    }

    /// Takes everything queued as one group, adding the committed position if it has changed.
    pub(super) fn take_write_group(&mut self) -> Vec<SegmentWrite> {
        if self.committed_unsaved
            && let Some(committed) = self.committed.clone()
        {
            self.queue_record(Kind::Committed, 0, &committed, record::payload_crc(&committed));
            self.committed_unsaved = false;
        }
        std::mem::take(&mut self.pieces)
    }

    /// Queues a mark, which records that everything before it is durable, and takes the group.
    pub(super) fn take_group_with_durable_mark(&mut self) -> Vec<SegmentWrite> {
        self.queue_record(Kind::Mark, 0, &[], record::payload_crc(&[]));
        let group = self.take_write_group();
        self.marked = true;
        group
    }
}
