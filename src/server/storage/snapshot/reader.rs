//! Reads a snapshot file as a stream. Only one buffer and the current block are held in memory.

use super::format::{
    COUNTS_BYTES, CRC_BYTES, DIGEST_BYTES, FRAME_BYTES, HEADER_FIXED_BYTES, block_crc, encode_trailer_counts,
    parse_meta_length, trailer_padding_len,
};
use super::temporary::TemporaryFile;
use super::{SnapshotMeta, SnapshotSummary};
use crate::model::{Fault, codec, limits};
use crate::storage::disk::{Disk, DiskFile, read_fully};
use crate::storage::panic_message;
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::JoinHandle;

const BUFFER_BYTES: usize = 256 << 10;

/// Reads the whole of a file and checks every block and the digest.
///
/// # Errors
/// `Fault::Corrupt` if it is damaged, `Fault::Io` if it cannot be read.
pub fn verify_file(disk: &dyn Disk, path: &Path) -> Result<SnapshotSummary, Fault> {
    let what = path.display().to_string();
    let file = disk.open_read(path).map_err(|error| Fault::io(format!("open {what}"), &error))?;
    verify_open_file(&file, what, || {})
}

pub(super) fn verify_open_file(
    file: &Arc<dyn DiskFile>,
    what: String,
    give_way: fn(),
) -> Result<SnapshotSummary, Fault> {
    let mut reader = SnapshotReader::new(file, what, give_way)?;
    for block in &mut reader {
        block?;
    }
    reader.into_summary()
}

/// Streams the blocks of a snapshot file at any path. Its digest is checked at the end of the stream.
///
/// # Errors
/// `Fault::Corrupt` if its header is damaged, `Fault::Io` if it cannot be read.
pub fn read_file(disk: &dyn Disk, path: &Path) -> Result<SnapshotReader, Fault> {
    let what = path.display().to_string();
    let file = disk.open_read(path).map_err(|error| Fault::io(format!("open {what}"), &error))?;
    SnapshotReader::new(&file, what, || {})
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
    digest: Sha256,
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
        self.digest.update(&out);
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
}

impl SnapshotReader {
    pub(super) fn new(file: &Arc<dyn DiskFile>, what: String, give_way: fn()) -> Result<Self, Fault> {
        let length = file.len().map_err(|error| Fault::io(format!("measure {what}"), &error))?;
        let digest = Sha256::new();
        let file = Arc::clone(file);
        let mut source =
            HashingReader { file, display_name: what, offset: 0, length, buffer: Vec::new(), consumed: 0, digest };
        let mut head = source.read_hashed(HEADER_FIXED_BYTES)?;
        let meta_length = parse_meta_length(&source.display_name, &head)?;
        head.extend(source.read_hashed(meta_length)?);
        let crc = u32::from_le_bytes(source.read_array::<CRC_BYTES>()?);
        if crc != crc32c::crc32c(&head) {
            return Err(source.corruption_fault("the checksum of its header does not match"));
        }
        let meta = codec::decode(&source.display_name, &head[HEADER_FIXED_BYTES..])?;
        let header_bytes = head.len();
        Ok(Self { source, meta, header_bytes, blocks: 0, payload_bytes: 0, digest: None, failed: None, give_way })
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
        let found: [u8; DIGEST_BYTES] = self.source.digest.clone().finalize().into();
        if self.source.read_unhashed(DIGEST_BYTES)? != found {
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
        (self.give_way)();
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
    meta: SnapshotMeta,
    blocks: Option<Receiver<Result<Bytes, Fault>>>,
    thread: Option<JoinHandle<()>>,
}

impl ReadAhead {
    fn start(reader: SnapshotReader, blocks: usize) -> Result<Self, Fault> {
        let meta = reader.meta.clone();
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
        Ok(Self { meta, blocks: Some(receive), thread: Some(thread) })
    }

    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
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
}

impl SnapshotBytes {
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

/// An iterator over a file's raw bytes in chunks. Nothing is checked here: the receiver verifies the digest.
#[derive(Debug)]
pub struct RawSnapshot {
    file: Arc<dyn DiskFile>,
    offset: u64,
    length: u64,
    /// Set if the file is temporary. It is then removed when this is dropped.
    _temporary: Option<TemporaryFile>,
}

impl RawSnapshot {
    pub(super) fn from_temporary(file: Arc<dyn DiskFile>, temporary: TemporaryFile) -> Result<Self, Fault> {
        Ok(Self { _temporary: Some(temporary), ..Self::open(file)? })
    }

    pub(super) fn open(file: Arc<dyn DiskFile>) -> Result<Self, Fault> {
        let length = file.len().map_err(|error| Fault::io("measure a snapshot", &error))?;
        Ok(Self { file, offset: 0, length, _temporary: None })
    }

    /// Returns the size of the whole file.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns another reader at the file's start. A temporary file lasts only as long as the first reader.
    pub(crate) fn reopen(&self) -> Self {
        Self { file: Arc::clone(&self.file), offset: 0, length: self.length, _temporary: None }
    }

    /// Reads the digest at the file's end.
    pub(crate) fn read_digest(&self) -> Result<[u8; 32], Fault> {
        let mut end = self.reopen();
        end.seek(self.length.saturating_sub(32));
        let bytes = end.collect::<Result<Vec<_>, _>>()?.concat();
        bytes.try_into().map_err(|_| Fault::corrupt("a snapshot", "it ends early"))
    }

    /// Continues from this file offset, to resume an interrupted download.
    pub fn seek(&mut self, offset: u64) {
        self.offset = offset.min(self.length);
    }
}

impl Iterator for RawSnapshot {
    type Item = Result<Bytes, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.offset >= self.length {
            return None;
        }
        let wanted = usize::try_from(self.length - self.offset).unwrap_or(BUFFER_BYTES).min(BUFFER_BYTES);
        let mut buffer = vec![0; wanted];
        let read = self.file.read_at(&mut buffer, self.offset).map_err(|error| Fault::io("read a snapshot", &error));
        let read = match read {
            Ok(0) => Err(Fault::corrupt("a snapshot", "it ends early")),
            read => read,
        };
        match read {
            Ok(read) => {
                buffer.truncate(read);
                self.offset += u64::try_from(read).unwrap_or(0);
                Some(Ok(buffer.into()))
            }
            Err(fault) => {
                self.offset = self.length;
                Some(Err(fault))
            }
        }
    }
}
