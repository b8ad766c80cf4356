//! The anchor: a small file beside the segments, with a second copy of the vote and of the log's durable end.
//!
//! It is overwritten in place after each flush of the log, and before anything is acknowledged. It is itself flushed
//! only with a vote, and when the log is opened, scrubbed or closed.
//!
//! Invariants: its end is never ahead of what is durable, although a power cut can leave it behind. Its vote is never
//! older than one that was acknowledged. An intact log opens without it.

use super::index::Position;
use super::payload::ENTRY_HEAD_BYTES;
use super::small_file;
use crate::disk::{Disk, DiskFile, is_disk_full};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_model::Fault;

/// An earlier release adds to the log without updating the anchor, which must then no longer count. 0.5.0 deletes all
/// files with this suffix when it starts, and the releases before it leave `OLD_SPARE_NAME`.
pub(super) const FILE_NAME: &str = "ANCHOR.spare";
const OLD_SPARE_NAME: &str = "next.spare";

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
pub struct LogEnd {
    pub next_index: u64,
    /// The head of the last entry, if it is known. By that, the layer above can tell which entry it was.
    pub last_head: Option<Bytes>,
}

impl LogEnd {
    pub(super) fn new(next_index: u64, last_entry: Option<&[u8]>) -> Self {
        Self { next_index, last_head: last_entry.map(|bytes| bytes.iter().copied().take(ENTRY_HEAD_BYTES).collect()) }
    }
}

/// Whether a directory with these files should have an anchor that can be read.
pub(super) fn is_expected(names: &[String]) -> bool {
    names.iter().any(|name| name == FILE_NAME) && names.iter().all(|name| name != OLD_SPARE_NAME)
}

impl Anchor {
    /// Reads the file past the page cache. Returns `None` if it is missing, damaged or out of date.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, Fault> {
        let anchor = small_file::read(disk, &dir.join(FILE_NAME))?;
        Ok(anchor.filter(|_| disk.open_read(&dir.join(OLD_SPARE_NAME)).is_err()))
    }

    pub(super) fn replace_file(&self, disk: &dyn Disk, dir: &Path) -> io::Result<Arc<dyn DiskFile>> {
        small_file::replace(disk, dir, FILE_NAME, self)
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
        if Anchor::read(disk, &self.dir)?.is_some() {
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
    pub(super) fn is_intact(&self, disk: &dyn Disk) -> Result<bool, Fault> {
        Ok(self.file.is_some() && Anchor::read(disk, &self.dir)?.as_ref() == Some(&self.content))
    }

    pub(super) fn handle(&self) -> Option<Arc<dyn DiskFile>> {
        self.file.clone()
    }

    pub(super) fn write(&self) -> Result<(), Fault> {
        self.file
            .iter()
            .try_for_each(|file| small_file::overwrite(&**file, &self.content))
            .map_err(|error| self.to_fault(&error))
    }

    pub(super) fn write_and_sync(&self) -> Result<(), Fault> {
        self.write()?;
        self.file.iter().try_for_each(|file| file.sync_data()).map_err(|error| self.to_fault(&error))
    }

    fn to_fault(&self, error: &io::Error) -> Fault {
        Fault::io(format!("log: write {}", self.dir.join(FILE_NAME).display()), error)
    }
}
