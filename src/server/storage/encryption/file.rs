//! Encrypts files that are only appended to, such as snapshots and value files. The layers above see the unencrypted
//! bytes and offsets, so their checksums, digests and transfers stay the same.
//!
//! A file is a sequence of chunks. Each is one message of 4 KiB, so that a lost page of the disk costs only one. The last
//! may be shorter. All chunks of a file have the same key, and a file without one is read as it is.
//!
//! Invariant: a chunk that has changed reads as zeros, like a lost page, and the checksums above find that. Only
//! `DiskFile::for_salvage` gives what is left of it. This module must not know what the files hold.

use super::{HEADER_BYTES, KeyId, Keyring, MARKER_BYTES, OVERHEAD_BYTES};
use crate::disk::{CACHE_UNIT_BYTES, Disk, DiskFile, read_fully};
use std::io;
use std::path::Path;
use std::sync::Arc;

const CHUNK_BYTES: usize = 4096;
const CONTENT_BYTES: usize = CHUNK_BYTES - OVERHEAD_BYTES;
/// A read or write of the file covers at most this many chunks, which bounds its buffer.
const CHUNKS_AT_ONCE: usize = 64;

#[derive(Debug)]
pub struct EncryptedDisk {
    inner: Arc<dyn Disk>,
    keys: Keyring,
}

impl EncryptedDisk {
    /// Returns `inner` itself if there are no keys.
    pub fn wrap(inner: Arc<dyn Disk>, keys: &Keyring) -> Arc<dyn Disk> {
        if keys.is_empty() { inner } else { Arc::new(Self { inner, keys: keys.clone() }) }
    }

    fn wrap_file(&self, inner: Arc<dyn DiskFile>, key: Option<KeyId>) -> Arc<dyn DiskFile> {
        let Some(key) = key.filter(|key| self.keys.has_key(*key)) else { return inner };
        Arc::new(EncryptedFile { inner, keys: self.keys.clone(), key, is_salvaging: false })
    }

    fn wrap_existing(&self, file: Arc<dyn DiskFile>) -> io::Result<Arc<dyn DiskFile>> {
        let key = if file.len()? == 0 { self.keys.current_key() } else { find_key_of_file(&*file, &self.keys)? };
        Ok(self.wrap_file(file, key))
    }
}

/// Returns the key that a file is encrypted with, which may be missing from `keys`.
///
/// # Errors
/// If no part that would tell can be read.
pub fn find_key_of_file(file: &dyn DiskFile, keys: &Keyring) -> io::Result<Option<KeyId>> {
    let read_marker = |chunk: u64| {
        let mut marker = [0; MARKER_BYTES];
        read_fully(file, &mut marker, chunk * CHUNK_BYTES as u64).map(|_| KeyId::from_message(&marker))
    };
    let first = read_marker(0);
    if matches!(first, Ok(Some(_))) {
        return first;
    }
    // The first chunk may be damaged. Further on, a user's value could look like a marker, but not of one of our keys.
    let last = file.len()?.saturating_sub(1) / CHUNK_BYTES as u64;
    let others = [1, last / 2, last].into_iter().filter(|chunk| (1..=last).contains(chunk));
    let markers: Vec<_> = others.filter_map(|chunk| read_marker(chunk).ok()).collect();
    if markers.is_empty() { first } else { Ok(markers.into_iter().flatten().find(|key| keys.has_key(*key))) }
}

impl Disk for EncryptedDisk {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap_file(self.inner.create(path)?, self.keys.current_key()))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.wrap_existing(self.inner.open(path)?)
    }

    fn open_read(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.wrap_existing(self.inner.open_read(path)?)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.inner.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_dir(dir)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.inner.free_bytes(path)
    }
}

#[derive(Debug, Clone)]
struct EncryptedFile {
    inner: Arc<dyn DiskFile>,
    keys: Keyring,
    key: KeyId,
    is_salvaging: bool,
}

/// Returns the chunk that has this offset of the content, and the offset within that chunk's content.
fn locate(offset: u64) -> (u64, usize) {
    (offset / CONTENT_BYTES as u64, usize::try_from(offset % CONTENT_BYTES as u64).unwrap_or_default())
}

fn chunk_offset(chunk: u64) -> u64 {
    chunk.saturating_mul(CHUNK_BYTES as u64)
}

impl Keyring {
    /// Returns the bytes of a whole file with this content, which are the content itself if there is no current key.
    pub fn encrypt_file(&self, content: &[u8]) -> Vec<u8> {
        self.encrypt_chunks(0, content)
    }

    fn encrypt_chunks(&self, first: u64, content: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(content.len().div_ceil(CONTENT_BYTES) * CHUNK_BYTES);
        for (number, part) in (first..).zip(content.chunks(CONTENT_BYTES)) {
            self.encrypt(&number.to_le_bytes(), part, &mut out);
        }
        out
    }
}

impl EncryptedFile {
    /// Decrypts a chunk in place. Returns whether it was intact.
    fn decrypt_chunk(&self, number: u64, chunk: &mut [u8]) -> bool {
        if self.is_salvaging {
            return self.keys.decrypt_unchecked(self.key, chunk).is_some();
        }
        self.keys.decrypt(&number.to_le_bytes(), chunk).is_some()
    }

    /// Returns the first `length` bytes of a chunk's content, which must be intact.
    fn read_start_of_chunk(&self, number: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut chunk = vec![0; CHUNK_BYTES];
        let filled = read_fully(&*self.inner, &mut chunk, chunk_offset(number))?;
        let content = self.keys.decrypt(&number.to_le_bytes(), &mut chunk[..filled]);
        let start = content.and_then(|content| content.get(..length)).map(<[u8]>::to_vec);
        start.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the end of the file is not what was written"))
    }
}

impl DiskFile for EncryptedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let (first, mut skip) = locate(offset);
        let mut chunks = vec![0; (skip + buf.len()).div_ceil(CONTENT_BYTES).min(CHUNKS_AT_ONCE) * CHUNK_BYTES];
        let read = read_fully(&*self.inner, &mut chunks, chunk_offset(first))?;
        let mut filled = 0;
        for (number, chunk) in (first..).zip(chunks[..read].chunks_mut(CHUNK_BYTES)) {
            let length = chunk.len().saturating_sub(OVERHEAD_BYTES + skip).min(buf.len() - filled);
            let out = &mut buf[filled..filled + length];
            if length > 0 && self.decrypt_chunk(number, chunk) {
                out.copy_from_slice(&chunk[HEADER_BYTES + skip..][..length]);
            } else {
                out.fill(0);
            }
            (filled, skip) = (filled + length, 0);
        }
        Ok(filled)
    }

    /// The write must reach the end of the file, or of a chunk. One that begins within a chunk writes that chunk again,
    /// and a crash can then lose what it had: see `append_alignment`.
    fn write_at(&self, mut buf: &[u8], offset: u64) -> io::Result<()> {
        if self.keys.current_key() != Some(self.key) {
            return Err(io::Error::other("the file is encrypted with an old key"));
        }
        let (mut number, within) = locate(offset);
        if within > 0 && !buf.is_empty() {
            let mut content = self.read_start_of_chunk(number, within)?;
            content.extend_from_slice(buf.split_off(..buf.len().min(CONTENT_BYTES - within)).unwrap_or_default());
            self.inner.write_at(&self.keys.encrypt_chunks(number, &content), chunk_offset(number))?;
            number += 1;
        }
        for (first, part) in (number..).step_by(CHUNKS_AT_ONCE).zip(buf.chunks(CHUNKS_AT_ONCE * CONTENT_BYTES)) {
            self.inner.write_at(&self.keys.encrypt_chunks(first, part), chunk_offset(first))?;
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }

    fn allocate(&self, _len: u64) -> io::Result<()> {
        Err(io::Error::other("an encrypted file grows only by writes"))
    }

    /// Rounds down to whole chunks, which suits a file that is being removed.
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(chunk_offset(locate(len).0))
    }

    fn len(&self) -> io::Result<u64> {
        let (bytes, chunk) = (self.inner.len()?, CHUNK_BYTES as u64);
        Ok(bytes / chunk * CONTENT_BYTES as u64 + (bytes % chunk).saturating_sub(OVERHEAD_BYTES as u64))
    }

    fn evict_from_cache(&self, offset: u64, len: u64) {
        // The system drops only those of its units that lie wholly within the range, so it is widened to them.
        let start = chunk_offset(locate(offset).0) / CACHE_UNIT_BYTES * CACHE_UNIT_BYTES;
        let end = chunk_offset(locate(offset.saturating_add(len)).0 + 1).next_multiple_of(CACHE_UNIT_BYTES);
        self.inner.evict_from_cache(start, end - start);
    }

    fn append_alignment(&self) -> usize {
        CONTENT_BYTES
    }

    fn for_salvage(&self) -> Option<Arc<dyn DiskFile>> {
        Some(Arc::new(Self { is_salvaging: true, ..self.clone() }))
    }
}
