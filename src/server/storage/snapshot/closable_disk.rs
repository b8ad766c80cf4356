//! The disk of one snapshot store, which can be closed for good.
//!
//! A removed replica's directory is deleted, and the group's next replica gets the same path and the same file names.
//! Work of the old replica may outlive that, such as loading a snapshot, which cannot be cancelled. Its clean-up would
//! remove or rename the new replica's files.
//!
//! Invariant: once `close` has returned, every `Disk` method fails. Open files stay usable. This module must not know
//! what the files hold.

use crate::disk::{Disk, DiskFile};
use parking_lot::RwLock;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Each call holds the read lock while it runs, so that `close` can wait for it.
#[derive(Debug)]
pub(super) struct ClosableDisk(RwLock<Option<Arc<dyn Disk>>>);

impl ClosableDisk {
    pub(super) fn new(disk: Arc<dyn Disk>) -> Self {
        Self(RwLock::new(Some(disk)))
    }

    pub(super) fn close(&self) {
        *self.0.write() = None;
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.read().is_none()
    }

    /// After `close`, a call fails with the same kind of error as in a deleted directory.
    fn call_if_open<T>(&self, call: impl FnOnce(&dyn Disk) -> io::Result<T>) -> io::Result<T> {
        match &*self.0.read() {
            Some(disk) => call(&**disk),
            None => Err(io::Error::new(io::ErrorKind::NotFound, "the snapshot store is closed")),
        }
    }
}

impl Disk for ClosableDisk {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.call_if_open(|disk| disk.create(path))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.call_if_open(|disk| disk.open(path))
    }

    fn open_read(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.call_if_open(|disk| disk.open_read(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.call_if_open(|disk| disk.list(dir))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.call_if_open(|disk| disk.create_dir_all(dir))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call_if_open(|disk| disk.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.call_if_open(|disk| disk.remove(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.call_if_open(|disk| disk.sync_dir(dir))
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.call_if_open(|disk| disk.free_bytes(path))
    }
}
