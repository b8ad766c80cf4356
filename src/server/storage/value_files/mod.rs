//! Value files: append-only files with the history blocks that hold large values. A snapshot refers to those blocks
//! instead of copying them, so a large value is written once to the log and once here.
//!
//! A file is named `N.values.new` until a snapshot refers to it, and `N.values` from then on. What a crash leaves:
//!
//! | After this step | The next start finds |
//! |---|---|
//! | blocks are appended | a `.new` file, which it removes, or unused bytes at the end of a file. The log has the data |
//! | the file is synced and renamed | a file that no snapshot refers to. It goes after the next snapshot |
//! | the directory is synced, and the snapshot is published | every block that the snapshot refers to |
//! | the removal of an old snapshot is synced | files that only it referred to, perhaps partly truncated |
//!
//! Invariants:
//! - Bytes that were appended never change, and a file from an earlier run is never appended to.
//! - A file is removed only when it has no handle, and no snapshot in the directory refers to it.
//!
//! This module must not know which records are still needed, or the layout of a snapshot.

mod extent;
mod file;

pub(crate) use extent::Slot;
pub use extent::{Extent, StoredBlock};
pub(crate) use file::NamedFile;
pub use file::ValueFile;

use super::disk::{Disk, DiskFile, remove_incrementally};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use tenure_model::Fault;

const SUFFIX: &str = ".values";
const NEW_SUFFIX: &str = ".values.new";

/// The value files in one directory.
#[derive(Debug)]
pub struct ValueFiles {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    registry: Mutex<Registry>,
}

#[derive(Debug, Default)]
struct Registry {
    last_number: u64,
    files: BTreeMap<u64, Entry>,
}

#[derive(Debug, Default)]
struct Entry {
    handle: Weak<ValueFile>,
    /// The file's size when its last handle was dropped.
    bytes: u64,
    is_new: bool,
}

impl Entry {
    fn is_idle(&self) -> bool {
        self.handle.strong_count() == 0
    }
}

fn parse_number(name: &str, suffix: &str) -> Option<u64> {
    let number = name.strip_suffix(suffix)?.parse().ok()?;
    (name == format!("{number:010}{suffix}")).then_some(number)
}

impl ValueFiles {
    /// Finds the files in `dir`, without changing any.
    pub fn find(disk: Arc<dyn Disk>, dir: PathBuf) -> Result<Arc<Self>, Fault> {
        let mut registry = Registry::default();
        for name in disk.list(&dir).map_err(|error| Fault::io(format!("list {}", dir.display()), &error))? {
            let new_number = parse_number(&name, NEW_SUFFIX);
            let Some(number) = new_number.or_else(|| parse_number(&name, SUFFIX)) else { continue };
            // A file that cannot be opened is reported when a snapshot needs it.
            let bytes = disk.open_read(&dir.join(name)).and_then(|file| file.len()).unwrap_or(0);
            registry.files.insert(number, Entry { bytes, is_new: new_number.is_some(), ..Entry::default() });
            registry.last_number = registry.last_number.max(number);
        }
        Ok(Arc::new(Self { disk, dir, registry: Mutex::new(registry) }))
    }

    fn path(&self, number: u64, is_new: bool) -> PathBuf {
        self.dir.join(format!("{number:010}{}", if is_new { NEW_SUFFIX } else { SUFFIX }))
    }

    /// Creates an empty file.
    pub fn create(self: &Arc<Self>) -> Result<Arc<ValueFile>, Fault> {
        let mut registry = self.registry.lock();
        registry.last_number += 1;
        let (number, path) = (registry.last_number, self.path(registry.last_number, true));
        let file = self.disk.create(&path).map_err(|error| Fault::io(format!("create {}", path.display()), &error))?;
        let file = Arc::new(ValueFile::new(Arc::clone(self), number, file, 0));
        registry.files.insert(number, Entry { handle: Arc::downgrade(&file), is_new: true, ..Entry::default() });
        Ok(file)
    }

    /// Returns a file that a snapshot refers to. It is not removed while the handle lives.
    pub fn open(self: &Arc<Self>, number: u64) -> Result<Arc<ValueFile>, Fault> {
        let mut registry = self.registry.lock();
        // The number of a missing file is not used again, so that an operator can put the file back.
        registry.last_number = registry.last_number.max(number);

        let path = || self.path(number, false);
        // A file gets its final name before a snapshot refers to it, so a `.new` file cannot be the one that is meant.
        let entry = registry.files.get_mut(&number).filter(|entry| !entry.is_new);
        let entry = entry.ok_or_else(|| Fault::corrupt(path().display().to_string(), "the file is missing"))?;

        // The registry tracks one handle per file. With a second one, the file could be removed while the first is
        // still in use.
        if let Some(file) = entry.handle.upgrade() {
            return Ok(file);
        }
        let opened = self.disk.open_read(&path()).and_then(|file| Ok((file.len()?, file)));
        let (length, file) = opened.map_err(|error| Fault::io(format!("open {}", path().display()), &error))?;
        let file = Arc::new(ValueFile::new(Arc::clone(self), number, file, length));
        entry.handle = Arc::downgrade(&file);
        Ok(file)
    }

    fn open_by_name(&self, number: u64) -> Result<Arc<dyn DiskFile>, Fault> {
        // The lock keeps the file from being renamed meanwhile.
        let registry = self.registry.lock();
        let path = self.path(number, registry.files.get(&number).is_some_and(|entry| entry.is_new));
        self.disk.open_read(&path).map_err(|error| Fault::io(format!("open {}", path.display()), &error))
    }

    /// Prepares these files for a snapshot that refers to them: makes their contents and their final names durable.
    pub fn make_durable<'a>(
        &self,
        files: impl Iterator<Item = &'a ValueFile>,
        go_on: &dyn Fn() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        for file in files {
            go_on()?;
            file.sync()?;
            let mut registry = self.registry.lock();
            let Some(entry) = registry.files.get_mut(&file.number()).filter(|entry| entry.is_new) else { continue };
            let (from, to) = (self.path(file.number(), true), self.path(file.number(), false));
            self.disk.rename(&from, &to).map_err(|error| Fault::io(format!("rename {}", from.display()), &error))?;
            entry.is_new = false;
        }

        // This is needed even if nothing was renamed here, because an earlier call may have failed after a rename.
        self.disk.sync_dir(&self.dir).map_err(|error| Fault::io("flush the snapshot directory", &error))
    }

    /// Returns the numbers of the files that have no handle.
    pub(crate) fn list_idle(&self) -> Vec<u64> {
        self.registry.lock().files.iter().filter(|(_, entry)| entry.is_idle()).map(|(number, _)| *number).collect()
    }

    /// Returns the size of the files that have no handle. Only snapshots can still need them.
    pub fn idle_bytes(&self) -> u64 {
        self.registry.lock().files.values().filter(|entry| entry.is_idle()).map(|entry| entry.bytes).sum()
    }

    /// Removes the files that no snapshot has ever referred to, unless they have a handle.
    pub(crate) fn remove_new_files(&self) -> Result<(), Fault> {
        let is_new = |number: &u64| self.registry.lock().files.get(number).is_some_and(|entry| entry.is_new);
        self.list_idle().into_iter().filter(is_new).try_for_each(|number| self.remove_if_idle(number))
    }

    /// Removes a file unless it has a handle. No snapshot may refer to it.
    pub(crate) fn remove_if_idle(&self, number: u64) -> Result<(), Fault> {
        // The entry is checked and taken under one lock, so that `open` cannot return a file that is being truncated.
        let taken = self.registry.lock().files.extract_if(number..=number, |_, entry| entry.is_idle()).next();
        let Some((_, entry)) = taken else { return Ok(()) };
        let path = self.path(number, entry.is_new);
        match remove_incrementally(&*self.disk, &path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                // Without its entry, nothing would try to remove the file again until the next start.
                self.registry.lock().files.insert(number, entry);
                Err(Fault::io(format!("remove {}", path.display()), &error))
            }
            _ => Ok(()),
        }
    }

    /// Returns the number of the most recently created file.
    pub fn last_number(&self) -> u64 {
        self.registry.lock().last_number
    }
}

/// Returns the number in a value file's name, or `None` if it is the name of another file.
pub(super) fn parse_file_name(name: &str) -> Option<u64> {
    parse_number(name, SUFFIX).or_else(|| parse_number(name, NEW_SUFFIX))
}
