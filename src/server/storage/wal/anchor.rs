//! The anchor: a small file beside the segments, with a second copy of the vote and of the log's durable end.
//!
//! It is overwritten in place after each flush of the log, and before anything is acknowledged. It is itself flushed
//! only with a vote, and when the log is opened, scrubbed or closed.
//!
//! Invariants: its end is never ahead of what is durable, although a power cut can leave it behind. Its vote is never
//! older than one that was acknowledged. An intact log opens without it.

use super::index::Position;
use crate::model::{Fault, codec};
use crate::storage::disk::{Disk, DiskFile, is_disk_full, read_fully};
use bytes::{Buf, Bytes};
use crc32c::crc32c;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An earlier release adds to the log without updating the anchor, which must then no longer count. 0.5.0 deletes all
/// files with this suffix when it starts, and the releases before it leave `OLD_SPARE_NAME`.
pub(super) const FILE_NAME: &str = "ANCHOR.spare";
const OLD_SPARE_NAME: &str = "next.spare";
const NEW_FILE_NAME: &str = "ANCHOR.tmp";
/// The file is padded to one sector, which a disk writes whole, and which needs no more space later.
const SECTOR_BYTES: usize = 512;
const READ_BYTES_MAX: usize = 4096;
/// This much of the last entry is kept, so that the layer above can tell which one it was.
const HEAD_BYTES: usize = 32;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Anchor {
    pub end: Position,
    pub vote: Option<Bytes>,
    /// See `Wal::set_replicated`.
    pub is_replicated: bool,
    /// Set only while the log is closed, when nothing can have come after `end`.
    pub closed_at: Option<LogEnd>,
}

/// Where the entries of a log end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogEnd {
    pub(crate) next_index: u64,
    /// The first bytes of the last entry, if they are known.
    pub(crate) last_head: Option<Bytes>,
}

impl LogEnd {
    pub(super) fn new(next_index: u64, last_entry: Option<&[u8]>) -> Self {
        Self { next_index, last_head: last_entry.map(|bytes| bytes.iter().copied().take(HEAD_BYTES).collect()) }
    }
}

/// Whether a directory with these files should have an anchor that can be read.
pub(super) fn is_expected(names: &[String]) -> bool {
    names.iter().any(|name| name == FILE_NAME) && names.iter().all(|name| name != OLD_SPARE_NAME)
}

impl Anchor {
    /// Reads the file past the page cache. Returns `None` if it is missing, damaged or out of date.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Option<Self> {
        disk.open_read(&dir.join(OLD_SPARE_NAME)).err()?;
        let (file, mut buffer) = (disk.open_read(&dir.join(FILE_NAME)).ok()?, [0; READ_BYTES_MAX]);
        file.evict_from_cache(0, READ_BYTES_MAX as u64);
        let filled = read_fully(&*file, &mut buffer, 0).ok()?;
        let mut bytes = &buffer[..filled];
        let (len, crc) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u32_le().ok()?);
        codec::decode("the log's anchor", bytes.get(..len as usize).filter(|body| crc32c(body) == crc)?).ok()
    }

    fn write_to(&self, file: &dyn DiskFile) -> io::Result<()> {
        let body = codec::encode(self).map_err(io::Error::other)?;
        let len = super::state::len_to_u32(body.len());
        let mut bytes = [&len.to_le_bytes()[..], &crc32c(&body).to_le_bytes(), &body].concat();
        bytes.resize(bytes.len().max(SECTOR_BYTES), 0);
        file.write_at(&bytes, 0)
    }

    /// Puts a new file in the place of the old one, atomically and durably.
    pub(super) fn replace_file(&self, disk: &dyn Disk, dir: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let path = dir.join(NEW_FILE_NAME);
        if disk.open_read(&path).is_ok() {
            disk.remove(&path)?;
        }
        let file = disk.create(&path)?;
        self.write_to(&*file)?;
        file.sync_data()?;
        disk.rename(&path, &dir.join(FILE_NAME))?;
        disk.sync_dir(dir).map(|()| file)
    }
}

/// The anchor of an open log.
#[derive(Debug)]
pub(super) struct AnchorFile {
    pub content: Anchor,
    dir: PathBuf,
    /// `None` until `attach`, and for as long as the disk has no room for the file.
    file: Option<Arc<dyn DiskFile>>,
}

impl AnchorFile {
    pub(super) fn new(content: Anchor, dir: PathBuf) -> Self {
        Self { content, dir, file: None }
    }

    /// Opens the file, or creates it if it is missing or damaged, and makes the content durable.
    pub(super) fn attach(&mut self, disk: &dyn Disk) -> Result<(), Fault> {
        if Anchor::read(disk, &self.dir).is_some() {
            self.file = Some(disk.open(&self.dir.join(FILE_NAME)).map_err(|error| self.to_fault(&error))?);
            return self.write_and_sync();
        }
        match self.content.replace_file(disk, &self.dir) {
            Ok(file) => self.file = Some(file),
            // A member must be able to start on a full disk, in order to free space.
            Err(error) if is_disk_full(&error) => {}
            Err(error) => return Err(self.to_fault(&error)),
        }
        Ok(())
    }

    /// Whether the file under its name has what was last written. Only a flushed file is really read from the disk.
    pub(super) fn is_intact(&self, disk: &dyn Disk) -> bool {
        self.file.is_some() && Anchor::read(disk, &self.dir).as_ref() == Some(&self.content)
    }

    pub(super) fn handle(&self) -> Option<Arc<dyn DiskFile>> {
        self.file.clone()
    }

    pub(super) fn write(&self) -> Result<(), Fault> {
        self.file.iter().try_for_each(|file| self.content.write_to(&**file)).map_err(|error| self.to_fault(&error))
    }

    pub(super) fn write_and_sync(&self) -> Result<(), Fault> {
        self.write()?;
        self.file.iter().try_for_each(|file| file.sync_data()).map_err(|error| self.to_fault(&error))
    }

    fn to_fault(&self, error: &io::Error) -> Fault {
        Fault::io(format!("log: write {}", self.dir.join(FILE_NAME).display()), error)
    }
}
