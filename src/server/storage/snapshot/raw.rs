//! Streams the bytes of a self-contained snapshot, for another member or a backup. It must not know where they go.

use super::assembly::Assembly;
use super::reader::BUFFER_BYTES;
use super::temporary::TemporaryFile;
use crate::disk::DiskFile;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::Fault;

/// An iterator over the bytes of a self-contained snapshot, in chunks. The receiver verifies the digest.
#[derive(Debug)]
pub struct RawSnapshot {
    file: Arc<dyn DiskFile>,
    offset: u64,
    length: u64,
    /// The source of the bytes if the file is a published snapshot.
    assembly: Option<Box<Assembly>>,
    /// Set if the file is temporary. It is then removed when this is dropped.
    _temporary: Option<TemporaryFile>,
}

impl RawSnapshot {
    pub(super) fn from_temporary(file: Arc<dyn DiskFile>, temporary: TemporaryFile) -> Result<Self, Fault> {
        Ok(Self { _temporary: Some(temporary), ..Self::open(file)? })
    }

    pub(super) fn open(file: Arc<dyn DiskFile>) -> Result<Self, Fault> {
        let length = file.len().map_err(|error| Fault::io("measure a snapshot", &error))?;
        Ok(Self { file, offset: 0, length, assembly: None, _temporary: None })
    }

    pub(super) fn from_assembly(file: Arc<dyn DiskFile>, assembly: Assembly, length: u64) -> Self {
        Self { file, offset: 0, length, assembly: Some(Box::new(assembly)), _temporary: None }
    }

    /// Returns the size of the whole file.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns another reader at the start of a temporary file, which lasts only as long as the first reader.
    pub fn reopen(&self) -> Self {
        Self { file: Arc::clone(&self.file), offset: 0, length: self.length, assembly: None, _temporary: None }
    }

    /// Reads the digest at the end of a temporary file.
    pub fn read_digest(&self) -> Result<[u8; 32], Fault> {
        let mut end = self.reopen();
        end.seek(self.length.saturating_sub(32));
        let bytes = end.collect::<Result<Vec<_>, _>>()?.concat();
        bytes.try_into().map_err(|_| Fault::corrupt("a snapshot", "it ends early"))
    }

    /// Continues from this file offset, to resume an interrupted download.
    pub fn seek(&mut self, offset: u64) {
        self.offset = offset.min(self.length);
    }

    fn read_chunk(&mut self) -> Result<Bytes, Fault> {
        let wanted = usize::try_from(self.length - self.offset).unwrap_or(BUFFER_BYTES).min(BUFFER_BYTES);
        let chunk = match &mut self.assembly {
            Some(assembly) => assembly.read_at(self.offset, BUFFER_BYTES)?,
            None => {
                let mut buffer = vec![0; wanted];
                let read = self.file.read_at(&mut buffer, self.offset);
                buffer.truncate(read.map_err(|error| Fault::io("read a snapshot", &error))?);
                buffer.into()
            }
        };
        if chunk.is_empty() { Err(Fault::corrupt("a snapshot", "it ends early")) } else { Ok(chunk) }
    }
}

impl Iterator for RawSnapshot {
    type Item = Result<Bytes, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.offset >= self.length {
            return None;
        }
        let chunk = self.read_chunk();
        self.offset = chunk.as_ref().map_or(self.length, |chunk| self.offset + chunk.len() as u64);
        Some(chunk)
    }
}
