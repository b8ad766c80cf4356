//! Reads a snapshot file as a stream. Only one buffer and the current block are held in memory.

use super::format::{
    COUNTS_BYTES, CRC_BYTES, DIGEST_BYTES, FRAME_BYTES, Format, HEADER_FIXED_BYTES, Hasher, block_crc,
    encode_trailer_counts, parse_fixed_header, trailer_padding_len,
};
use super::references::{Reference, ReferencedFiles, is_local};
use super::{SnapshotMeta, SnapshotSummary, VerifiedSnapshot};
use crate::disk::{Disk, DiskFile, is_host_fault, read_fully};
use crate::panic_message;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::JoinHandle;
use tenure_model::{Fault, codec, limits};

pub(super) const BUFFER_BYTES: usize = 256 << 10;
const NOT_SELF_CONTAINED: &str = "it is a member's own snapshot, which works only in its data directory. Take a backup \
    with `tenure snapshot save`, or rebuild a stopped member's data with `tenure recover`";

/// Reads the whole of a file and checks every block and the digest.
///
/// # Errors
/// `Fault::Corrupt` if it is damaged, `Fault::Io` if it cannot be read.
pub fn verify_file(disk: &dyn Disk, path: &Path) -> Result<SnapshotSummary, Fault> {
    read_file(disk, path)?.verify()
}

/// Streams the blocks of a snapshot file at any path. Its digest is checked at the end of the stream.
///
/// # Errors
/// `Fault::Corrupt` if its header is damaged, `Fault::Io` if it cannot be read.
pub fn read_file(disk: &dyn Disk, path: &Path) -> Result<SnapshotReader, Fault> {
    let what = path.display().to_string();
    let file = disk.open_read(path).map_err(|error| Fault::io(format!("open {what}"), &error))?;
    SnapshotReader::new(&file, what, || {}, None)
}

/// A sequential reader that hashes the file as it goes.
#[derive(Debug)]
struct HashingReader {
    file: Arc<dyn DiskFile>,
    display_name: String,
    offset: u64,
    length: u64,
    buffer: Vec<u8>,
    consumed: usize,
    /// `None` if the file's digest has been verified before.
    digest: Option<Hasher>,
}

impl HashingReader {
    fn corruption_fault(&self, detail: &str) -> Fault {
        Fault::corrupt(self.display_name.as_str(), detail)
    }

    /// Returns the number of bytes not yet consumed.
    fn remaining_bytes(&self) -> u64 {
        let buffered = u64::try_from(self.buffer.len() - self.consumed).unwrap_or(0);
        self.length.saturating_sub(self.offset) + buffered
    }

    /// Returns the number of bytes consumed so far.
    fn position(&self) -> u64 {
        self.length.saturating_sub(self.remaining_bytes())
    }

    /// Reads the next `length` bytes without adding them to the digest.
    fn read_unhashed(&mut self, length: usize) -> Result<Vec<u8>, Fault> {
        // `length` comes from the file, so check it before allocating.
        if u64::try_from(length).is_ok_and(|length| length > self.remaining_bytes()) {
            return Err(self.corruption_fault("it ends early"));
        }
        let mut out = Vec::with_capacity(length);
        while out.len() < length {
            if self.consumed == self.buffer.len() {
                self.fill_buffer()?;
            }
            let wanted = (length - out.len()).min(self.buffer.len() - self.consumed);
            out.extend_from_slice(&self.buffer[self.consumed..self.consumed + wanted]);
            self.consumed += wanted;
        }
        Ok(out)
    }

    fn read_hashed(&mut self, length: usize) -> Result<Vec<u8>, Fault> {
        let out = self.read_unhashed(length)?;
        self.digest.iter_mut().for_each(|digest| digest.update(&out));
        Ok(out)
    }

    fn fill_buffer(&mut self) -> Result<(), Fault> {
        let left = usize::try_from(self.length.saturating_sub(self.offset)).unwrap_or(BUFFER_BYTES);
        self.buffer.resize(left.min(BUFFER_BYTES), 0);
        self.consumed = 0;
        let read = self.file.read_at(&mut self.buffer, self.offset);
        let read = read.map_err(|error| Fault::io(format!("read {}", self.display_name), &error))?;
        self.buffer.truncate(read);
        self.offset += u64::try_from(read).unwrap_or(0);
        if read == 0 { Err(self.corruption_fault("it ends early")) } else { Ok(()) }
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let bytes = self.read_hashed(N)?;
        bytes.try_into().map_err(|_| self.corruption_fault("it ends early"))
    }
}

/// An iterator over the blocks of one file. Each block is checked before it is returned. The counts and the digest are
/// checked after the last block, so the file is only known to be intact if the stream ends without an error.
#[derive(Debug)]
pub struct SnapshotReader {
    source: HashingReader,
    meta: SnapshotMeta,
    header_bytes: usize,
    blocks: u64,
    payload_bytes: u64,
    digest: Option<[u8; DIGEST_BYTES]>,
    failed: Option<Fault>,
    /// Called before each block.
    give_way: fn(),
    /// The value files that the blocks may refer to. `None` for a self-contained file.
    value_files: Option<ReferencedFiles>,
    /// Whether references are returned as they are stored, instead of the blocks that they stand for.
    keeps_references: bool,
}

impl SnapshotReader {
    /// Without `value_files`, the file must be self-contained.
    pub(super) fn new(
        file: &Arc<dyn DiskFile>,
        what: String,
        give_way: fn(),
        value_files: Option<ReferencedFiles>,
    ) -> Result<Self, Fault> {
        let length = file.len().map_err(|error| Fault::io(format!("measure {what}"), &error))?;
        let digest = Some(Hasher::new());
        let file = Arc::clone(file);
        let mut source =
            HashingReader { file, display_name: what, offset: 0, length, buffer: Vec::new(), consumed: 0, digest };
        let mut head = source.read_hashed(HEADER_FIXED_BYTES)?;
        let (format, meta_length) = parse_fixed_header(&source.display_name, &head)?;
        head.extend(source.read_hashed(meta_length)?);
        let crc = u32::from_le_bytes(source.read_array::<CRC_BYTES>()?);
        if crc != crc32c::crc32c(&head) {
            return Err(source.corruption_fault("the checksum of its header does not match"));
        }
        let meta = codec::decode(&source.display_name, &head[HEADER_FIXED_BYTES..])?;
        let header_bytes = head.len();
        let value_files = match format {
            Format::SelfContained => None,
            Format::WithReferences => Some(value_files.ok_or_else(|| source.corruption_fault(NOT_SELF_CONTAINED))?),
        };
        Ok(Self {
            source,
            meta,
            header_bytes,
            blocks: 0,
            payload_bytes: 0,
            digest: None,
            failed: None,
            give_way,
            value_files,
            keeps_references: false,
        })
    }

    /// Returns a new reader at the start of the same file.
    pub(super) fn reopen(&self) -> Result<Self, Fault> {
        Self::new(&self.source.file, self.source.display_name.clone(), self.give_way, self.value_files.clone())
    }

    /// Returns references as they are stored. The caller reads their blocks through `random_access_handle`.
    pub fn keep_references(self) -> Self {
        Self { keeps_references: true, ..self }
    }

    /// Checks only the blocks' checksums, and not the digest. Use it for a file that this process has verified.
    pub fn skip_digest(mut self) -> Self {
        self.source.digest = None;
        self
    }

    pub(super) fn has_references(&self) -> bool {
        self.value_files.is_some()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Reads all blocks, including those in value files, and returns the file's summary.
    pub(super) fn verify(mut self) -> Result<SnapshotSummary, Fault> {
        self.try_for_each(|block| block.map(drop))?;
        self.into_summary()
    }

    /// Like `verify`, but does not read the value files. If the snapshot cannot load without them, they must exist and
    /// be long enough.
    pub(super) fn verify_without_values(mut self) -> Result<VerifiedSnapshot, Fault> {
        let (mut referenced_bytes, mut needs_intact_values) = (0, false);
        let mut value_files = BTreeSet::new();
        while let Some(block) = self.next_stored_block()? {
            let Some((reference, files)) = self.parse_reference(&block)? else { continue };
            for extent in &reference.extents {
                let opened = files.open(extent.file);
                match &opened {
                    Err(fault) if is_host_fault(fault) => return Err(fault.clone()),
                    // The file is missing.
                    Err(Fault::Corrupt { .. }) => {}
                    // One that cannot be opened now is still needed, and must not be removed.
                    _ => drop(value_files.insert(extent.file)),
                }
                if extent.span.is_none() {
                    needs_intact_values = true;
                    opened?.check_reaches(extent)?;
                }
            }
            referenced_bytes += reference.bytes();
        }
        let has_references = self.has_references();
        Ok(VerifiedSnapshot {
            has_references,
            value_files: value_files.into_iter().collect(),
            referenced_bytes,
            needs_intact_values,
            ..VerifiedSnapshot::new(self.into_summary()?)
        })
    }

    /// Skips the next block, and returns the length that it has once its references are resolved.
    pub(super) fn measure_next_block(&mut self) -> Result<Option<u64>, Fault> {
        let Some(block) = self.next_portable_block()? else { return Ok(None) };
        match self.parse_reference(&block)? {
            Some((reference, files)) => files.measure(&reference).map(Some),
            None => Ok(Some(block.len() as u64)),
        }
    }

    fn parse_reference(&mut self, block: &[u8]) -> Result<Option<(Reference, &mut ReferencedFiles)>, Fault> {
        let Some(files) = &mut self.value_files else { return Ok(None) };
        Ok(Reference::parse(block)?.map(|reference| (reference, files)))
    }

    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Returns a handle for random access to the same file later.
    #[must_use]
    pub fn random_access_handle(&self) -> SnapshotBytes {
        let HashingReader { file, display_name: what, length, .. } = &self.source;
        let first_block = u64::try_from(self.header_bytes + CRC_BYTES + FRAME_BYTES).unwrap_or(u64::MAX);
        SnapshotBytes {
            file: Arc::clone(file),
            display_name: what.clone(),
            file_bytes: *length,
            first_block_offset: first_block,
            value_files: self.value_files.clone(),
            matches_stream: self.keeps_references || self.value_files.is_none(),
        }
    }

    /// Reads ahead on a thread of its own, at most `blocks` blocks.
    ///
    /// # Errors
    /// A fault if the thread cannot be started.
    pub fn read_ahead(self, blocks: usize) -> Result<ReadAhead, Fault> {
        ReadAhead::start(self, blocks)
    }

    fn into_summary(self) -> Result<SnapshotSummary, Fault> {
        match (self.failed, self.digest) {
            (Some(fault), _) => Err(fault),
            (None, None) => Err(self.source.corruption_fault("it was not read to its end")),
            (None, Some(digest)) => Ok(SnapshotSummary {
                meta: self.meta,
                blocks: self.blocks,
                payload_bytes: self.payload_bytes,
                file_bytes: self.source.length,
                digest,
            }),
        }
    }

    fn next_block(&mut self) -> Result<Option<Bytes>, Fault> {
        if self.keeps_references {
            return self.next_stored_block();
        }
        let Some(block) = self.next_portable_block()? else { return Ok(None) };
        match self.parse_reference(&block)? {
            Some((reference, files)) => files.resolve(&reference).map(Some),
            None => Ok(Some(block)),
        }
    }

    /// Skips the blocks that the self-contained form lacks.
    fn next_portable_block(&mut self) -> Result<Option<Bytes>, Fault> {
        loop {
            match self.next_stored_block()? {
                Some(block) if self.has_references() && is_local(&block) => {}
                block => return Ok(block),
            }
        }
    }

    /// Drops the system's cached copy of the file, so that this reader reads the disk.
    pub(super) fn evict_from_cache(&self) {
        self.source.file.evict_from_cache(0, self.source.length);
    }

    fn next_stored_block(&mut self) -> Result<Option<Bytes>, Fault> {
        (self.give_way)();
        let length = u32::from_le_bytes(self.source.read_array()?);
        if length == 0 {
            return self.verify_trailer().map(|()| None);
        }
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        if length > limits::SNAPSHOT_BLOCK_BYTES_MAX {
            return Err(self.source.corruption_fault(&format!("block {} is too long", self.blocks)));
        }
        let crc = u32::from_le_bytes(self.source.read_array::<CRC_BYTES>()?);
        let bytes = self.source.read_hashed(length)?;
        if crc != block_crc(self.blocks, &bytes) {
            return Err(self.source.corruption_fault(&format!("the checksum of block {} does not match", self.blocks)));
        }
        self.blocks += 1;
        self.payload_bytes += u64::try_from(length).unwrap_or(0);
        Ok(Some(bytes.into()))
    }

    fn verify_trailer(&mut self) -> Result<(), Fault> {
        let promised = self.source.read_hashed(COUNTS_BYTES)?;
        if promised != encode_trailer_counts(self.blocks, self.payload_bytes)[4..] {
            return Err(self.source.corruption_fault("it has the wrong number of blocks"));
        }
        self.source.read_hashed(trailer_padding_len(self.source.position()))?;
        let computed = self.source.digest.take().map(|digest| digest.finish());
        let found = self.source.read_array::<DIGEST_BYTES>()?;
        if computed.is_some_and(|computed| computed != found) {
            return Err(self.source.corruption_fault("its digest does not match"));
        }
        if self.source.remaining_bytes() != 0 {
            return Err(self.source.corruption_fault("it has extra data after its end"));
        }
        self.digest = Some(found);
        Ok(())
    }
}

impl Iterator for SnapshotReader {
    type Item = Result<Bytes, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.digest.is_some() || self.failed.is_some() {
            return None;
        }
        let block = self.next_block();
        if let Err(fault) = &block {
            self.failed = Some(fault.clone());
        }
        block.transpose()
    }
}

/// A reader on its own thread, so that decoding and reading overlap. The thread stops when this is dropped.
#[derive(Debug)]
pub struct ReadAhead {
    blocks: Option<Receiver<Result<Bytes, Fault>>>,
    thread: Option<JoinHandle<()>>,
}

impl ReadAhead {
    fn start(reader: SnapshotReader, blocks: usize) -> Result<Self, Fault> {
        let (send, receive) = sync_channel(blocks.max(1));
        let thread = std::thread::Builder::new()
            .name("snapshot-read".into())
            .spawn(move || {
                // Stop when the receiver is dropped.
                for block in reader {
                    if send.send(block).is_err() {
                        return;
                    }
                }
            })
            .map_err(|error| Fault::io("start reading ahead", &error))?;
        Ok(Self { blocks: Some(receive), thread: Some(thread) })
    }

    fn join_thread(&mut self) -> Option<Fault> {
        self.blocks = None;
        let panic = self.thread.take()?.join().err()?;
        Some(Fault::Invariant(format!("reading a snapshot panicked: {}", panic_message(&*panic))))
    }
}

impl Iterator for ReadAhead {
    type Item = Result<Bytes, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.blocks.as_ref()?.recv() {
            Ok(block) => Some(block),
            // A stream cut off by a panic must not look like a normal end.
            Err(_) => self.join_thread().map(Err),
        }
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        drop(self.join_thread());
    }
}

/// Unchecked random access to a snapshot file. The file stays readable while this handle lives, even if it is renamed
/// or removed.
#[derive(Debug)]
pub struct SnapshotBytes {
    file: Arc<dyn DiskFile>,
    display_name: String,
    file_bytes: u64,
    first_block_offset: u64,
    value_files: Option<ReferencedFiles>,
    matches_stream: bool,
}

impl SnapshotBytes {
    /// Returns the value files that the snapshot may refer to, or `None` if it is self-contained.
    pub fn value_files(&self) -> Option<ReferencedFiles> {
        self.value_files.clone()
    }

    /// Returns whether the reader returns the blocks as they are in the file, so that their offsets can be computed.
    pub fn matches_stream(&self) -> bool {
        self.matches_stream
    }

    /// Returns a handle that goes with other blocks than those in the file.
    pub(super) fn without_offsets(self) -> Self {
        Self { matches_stream: false, ..self }
    }

    #[must_use]
    pub fn display_name(&self) -> &str {
        &self.display_name
    }

    /// Returns the file's size.
    #[must_use]
    pub fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Returns the offset of the first block's payload.
    #[must_use]
    pub fn first_block_offset(&self) -> u64 {
        self.first_block_offset
    }

    /// Returns the number of framing bytes between one block's payload and the next.
    #[must_use]
    pub fn block_frame_bytes(&self) -> u64 {
        u64::try_from(FRAME_BYTES).unwrap_or(u64::MAX)
    }

    /// Fills `out` from file offset `place`.
    ///
    /// # Errors
    /// `Fault::Io` if the file cannot be read, `Fault::Corrupt` if it ends too early.
    pub fn read(&self, out: &mut [u8], place: u64) -> Result<(), Fault> {
        let filled = read_fully(&*self.file, out, place);
        let filled = filled.map_err(|error| Fault::io(format!("read {}", self.display_name), &error))?;
        if filled < out.len() { Err(Fault::corrupt(self.display_name.as_str(), "it ends early")) } else { Ok(()) }
    }
}
