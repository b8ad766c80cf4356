//! An in-memory disk that tracks synced and unsynced state separately.
//!
//! `crash` discards unsynced pages, creations, renames and removals, either all of them or a chosen subset. After a
//! failed sync the pages stay readable but never reach the disk, as on Linux. Every mutating operation is counted, so
//! that a test can cut the power after any of them or make any of them fail. Directories themselves are durable at
//! once. It must not know what the files mean.

use super::disk::{Disk, DiskFile};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Which unsynced state survives a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Survivors {
    Nothing,
    Everything,
    /// Each unsynced page, file length and directory change survives at random, using this seed.
    Seeded(u64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Injected {
    /// An I/O error; the operation has no effect.
    Eio,
    /// No space left; the operation has no effect.
    Enospc,
    /// The owner's quota is used up; the operation has no effect.
    Edquot,
    /// A write stops after this many bytes, with an error. Other operations fail as with `Eio`.
    ShortWrite(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Create,
    Rename,
    Remove,
    SyncDir,
    Write,
    SyncData,
    Allocate,
    SetLen,
}

/// A cheap handle; clones share the disk. `fork` copies it.
#[derive(Debug, Clone)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Clone)]
struct State {
    page_bytes: usize,
    capacity: Option<u64>,
    dirs: BTreeSet<PathBuf>,
    files: BTreeMap<u64, Inode>,
    next_node: u64,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    unsynced_dir_changes: Vec<DirChange>,
    trace: Vec<(Operation, PathBuf)>,
    cut_after: Option<u64>,
    injected: BTreeMap<u64, Injected>,
    read_error: bool,
    /// Incremented by every crash or restart, which invalidates older file handles.
    epoch: u64,
}

type Pages = BTreeMap<u64, Box<[u8]>>;

#[derive(Debug, Clone, Default)]
struct Inode {
    pages: Pages,
    len: u64,
    synced_pages: Pages,
    synced_len: u64,
    dirty: BTreeSet<u64>,
    is_unreadable: bool,
}

#[derive(Debug, Clone)]
enum DirChange {
    Link(PathBuf, u64),
    Rename { from: PathBuf, to: PathBuf, node: u64 },
    Unlink(PathBuf),
}

#[derive(Debug)]
struct SimFile {
    state: Arc<Mutex<State>>,
    node: u64,
    path: PathBuf,
    epoch: u64,
}

/// Returns a reproducible coin toss, using splitmix64.
fn flip_coin(seed: &mut u64) -> bool {
    *seed = seed.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let mut mixed = *seed;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    (mixed ^ (mixed >> 31)) & 1 == 1
}

fn not_found_error(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("{} does not exist", path.display()))
}

fn disk_full_error() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "injected: no space left")
}

impl Default for SimDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl SimDisk {
    #[must_use]
    pub fn new() -> Self {
        Self::with_page_bytes(4096)
    }

    /// Creates a disk where unsynced data survives in units of `page_bytes`: 4096, or 512 to simulate torn pages.
    #[must_use]
    pub(crate) fn with_page_bytes(page_bytes: usize) -> Self {
        let state = State {
            page_bytes: page_bytes.max(1),
            capacity: None,
            dirs: BTreeSet::new(),
            files: BTreeMap::new(),
            next_node: 1,
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            unsynced_dir_changes: Vec::new(),
            trace: Vec::new(),
            cut_after: None,
            injected: BTreeMap::new(),
            read_error: false,
            epoch: 0,
        };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Returns an independent copy, including unsynced state.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self { state: Arc::new(Mutex::new(self.state.lock().clone())) }
    }

    /// Simulates a power loss and restart. Open handles become invalid and injected faults are cleared. Of the unsynced
    /// state, only `survivors` remain, and they become durable.
    pub fn crash(&self, survivors: Survivors) {
        self.state.lock().crash(survivors);
    }

    /// Simulates killing and restarting the process while the machine keeps running. Open handles become invalid.
    /// Unsynced state stays readable and unsynced.
    pub fn restart_process(&self) {
        self.state.lock().reset_faults();
    }

    /// Returns the number of mutating operations so far.
    #[must_use]
    pub fn operation_count(&self) -> u64 {
        self.state.lock().trace.len() as u64
    }

    /// Returns all mutating operations so far, in order.
    #[must_use]
    pub fn trace(&self) -> Vec<(Operation, PathBuf)> {
        self.state.lock().trace.clone()
    }

    /// Cuts the power after the first `count` operations. All later ones fail without effect, until a crash.
    pub fn cut_power_after(&self, count: u64) {
        self.state.lock().cut_after = Some(count);
    }

    /// Makes the operation with this number fail. Numbers start at 0.
    pub fn inject_fault(&self, operation: u64, injected: Injected) {
        self.state.lock().injected.insert(operation, injected);
    }

    /// Makes all reads fail, or work again.
    #[cfg(test)]
    pub(crate) fn fail_reads(&self, fail: bool) {
        self.state.lock().read_error = fail;
    }

    /// Makes all reads of one file fail until `make_readable`, as bad sectors do.
    pub fn make_unreadable(&self, path: &Path) {
        let state = &mut *self.state.lock();
        if let Some(node) = state.names.get(path).and_then(|node| state.files.get_mut(node)) {
            node.is_unreadable = true;
        }
    }

    pub fn make_readable(&self) {
        self.state.lock().files.values_mut().for_each(|node| node.is_unreadable = false);
    }

    /// Sets the disk's total size. Growth beyond it fails as on a full disk.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// Returns a file's bytes as a reader would see them now.
    #[must_use]
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state.lock();
        let node = state.files.get(state.names.get(path)?)?;
        let mut bytes = vec![0; usize::try_from(node.len).ok()?];
        node.read(&mut bytes, 0, state.page_bytes);
        Some(bytes)
    }

    /// Creates a file that is already written and synced.
    pub fn create_synced_file(&self, path: &Path, bytes: &[u8]) {
        let mut state = self.state.lock();
        let page_bytes = state.page_bytes;
        let mut node = Inode::default();
        node.write(bytes, 0, page_bytes);
        node.sync();
        let id = state.add_inode(node);
        state.names.insert(path.to_owned(), id);
        state.durable_names.insert(path.to_owned(), id);
    }
}

impl State {
    fn is_powered(&self) -> bool {
        self.cut_after.is_none_or(|count| (self.trace.len() as u64) < count)
    }

    /// Counts an operation and applies any injected fault. Returns an error if it must fail, or the length of a short
    /// write.
    fn begin_operation(&mut self, operation: Operation, path: &Path) -> io::Result<Option<usize>> {
        let number = self.trace.len() as u64;
        if !self.is_powered() {
            return Err(io::Error::other("the power is off"));
        }
        self.trace.push((operation, path.to_owned()));
        match self.injected.get(&number) {
            None => Ok(None),
            Some(Injected::Enospc) => Err(disk_full_error()),
            Some(Injected::Edquot) => Err(io::ErrorKind::QuotaExceeded.into()),
            Some(Injected::ShortWrite(bytes)) if operation == Operation::Write => Ok(Some(*bytes)),
            Some(Injected::Eio | Injected::ShortWrite(_)) => Err(io::Error::other("injected: I/O error")),
        }
    }

    fn add_inode(&mut self, node: Inode) -> u64 {
        let id = self.next_node;
        self.next_node += 1;
        self.files.insert(id, node);
        id
    }

    fn used_bytes(&self) -> u64 {
        let page = self.page_bytes as u64;
        self.names.values().filter_map(|id| self.files.get(id)).map(|node| node.len.div_ceil(page) * page).sum()
    }

    fn check_capacity(&self, node: u64, len: u64) -> io::Result<()> {
        let now = self.files.get(&node).map_or(0, |node| node.len);
        match self.capacity {
            Some(capacity) if len > now && self.used_bytes() + (len - now) > capacity => Err(disk_full_error()),
            _ => Ok(()),
        }
    }

    fn reset_faults(&mut self) {
        self.epoch += 1;
        self.cut_after = None;
        self.injected.clear();
        self.read_error = false;
    }

    fn crash(&mut self, survivors: Survivors) {
        let mut seed = if let Survivors::Seeded(seed) = survivors { seed } else { 0 };
        let mut survives = || match survivors {
            Survivors::Nothing => false,
            Survivors::Everything => true,
            Survivors::Seeded(_) => flip_coin(&mut seed),
        };
        for change in std::mem::take(&mut self.unsynced_dir_changes) {
            if survives() {
                change.apply(&mut self.durable_names);
            }
        }
        for node in self.files.values_mut() {
            node.crash(&mut survives);
        }
        self.names = self.durable_names.clone();
        let live: BTreeSet<u64> = self.names.values().copied().collect();
        self.files.retain(|id, _| live.contains(id));
        self.reset_faults();
    }

    fn require_parent_dir(&self, path: &Path) -> io::Result<()> {
        match path.parent() {
            Some(dir) if !dir.as_os_str().is_empty() && !self.dirs.contains(dir) => Err(not_found_error(dir)),
            _ => Ok(()),
        }
    }
}

impl DirChange {
    fn parent_dir(&self) -> Option<&Path> {
        match self {
            Self::Link(path, _) | Self::Unlink(path) | Self::Rename { to: path, .. } => path.parent(),
        }
    }

    /// Applies the change. It has no effect if an earlier change that it depends on was lost.
    fn apply(self, names: &mut BTreeMap<PathBuf, u64>) {
        match self {
            Self::Link(path, node) => {
                names.insert(path, node);
            }
            Self::Rename { from, to, node } => {
                // The crash may have undone this file's creation. `from` can then be an older file with the same name,
                // which must stay where it is.
                if names.get(&from) == Some(&node) {
                    names.remove(&from);
                    names.insert(to, node);
                }
            }
            Self::Unlink(path) => {
                names.remove(&path);
            }
        }
    }
}

impl Inode {
    fn read(&self, buf: &mut [u8], offset: u64, page_bytes: usize) -> usize {
        let readable = usize::try_from(self.len.saturating_sub(offset)).map_or(buf.len(), |left| left.min(buf.len()));
        let mut done = 0;
        while done < readable {
            let (page, within) = page_and_offset(offset + done as u64, page_bytes);
            let step = (page_bytes - within).min(readable - done);
            let target = &mut buf[done..done + step];
            match self.pages.get(&page) {
                Some(bytes) => target.copy_from_slice(&bytes[within..within + step]),
                None => target.fill(0),
            }
            done += step;
        }
        readable
    }

    fn write(&mut self, buf: &[u8], offset: u64, page_bytes: usize) {
        let mut done = 0;
        while done < buf.len() {
            let (page, within) = page_and_offset(offset + done as u64, page_bytes);
            let step = (page_bytes - within).min(buf.len() - done);
            let bytes = self.pages.entry(page).or_insert_with(|| vec![0; page_bytes].into());
            bytes[within..within + step].copy_from_slice(&buf[done..done + step]);
            self.dirty.insert(page);
            done += step;
        }
        self.len = self.len.max(offset + buf.len() as u64);
    }

    fn set_len(&mut self, len: u64, page_bytes: usize) {
        if len < self.len {
            let (last, within) = page_and_offset(len, page_bytes);
            self.pages.retain(|page, _| *page <= last);
            if let Some(bytes) = self.pages.get_mut(&last) {
                bytes[within..].fill(0);
                self.dirty.insert(last);
            }
        }
        self.len = len;
    }

    fn sync(&mut self) {
        for page in std::mem::take(&mut self.dirty) {
            if let Some(bytes) = self.pages.get(&page) {
                self.synced_pages.insert(page, bytes.clone());
            }
        }
        // Pages cut off by a shorter length must not come back when the file grows again.
        let kept = &self.pages;
        self.synced_pages.retain(|page, _| kept.contains_key(page));
        self.synced_len = self.len;
    }

    fn crash(&mut self, survives: &mut dyn FnMut() -> bool) {
        for page in std::mem::take(&mut self.dirty) {
            if survives()
                && let Some(bytes) = self.pages.get(&page)
            {
                self.synced_pages.insert(page, bytes.clone());
            }
        }
        if self.len != self.synced_len && survives() {
            self.synced_len = self.len;
        }
        self.pages = self.synced_pages.clone();
        self.len = self.synced_len;
    }
}

fn page_and_offset(offset: u64, page_bytes: usize) -> (u64, usize) {
    let page_bytes = page_bytes as u64;
    (offset / page_bytes, usize::try_from(offset % page_bytes).unwrap_or(0))
}

impl Disk for SimDisk {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        state.require_parent_dir(path)?;
        if state.names.contains_key(path) {
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, format!("{} exists", path.display())));
        }
        state.begin_operation(Operation::Create, path)?;
        let node = state.add_inode(Inode::default());
        state.names.insert(path.to_owned(), node);
        state.unsynced_dir_changes.push(DirChange::Link(path.to_owned(), node));
        Ok(Arc::new(SimFile { state: self.state.clone(), node, path: path.to_owned(), epoch: state.epoch }))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.state.lock();
        let node = *state.names.get(path).ok_or_else(|| not_found_error(path))?;
        Ok(Arc::new(SimFile { state: self.state.clone(), node, path: path.to_owned(), epoch: state.epoch }))
    }

    fn open_read(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state.lock();
        if !state.dirs.contains(dir) {
            return Err(not_found_error(dir));
        }
        let inside = state.names.keys().filter(|path| path.parent() == Some(dir));
        let mut names: Vec<String> = inside.filter_map(|path| path.file_name()?.to_str().map(str::to_owned)).collect();
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        for ancestor in dir.ancestors() {
            state.dirs.insert(ancestor.to_owned());
        }
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        state.require_parent_dir(to)?;
        let node = *state.names.get(from).ok_or_else(|| not_found_error(from))?;
        state.begin_operation(Operation::Rename, to)?;
        let change = DirChange::Rename { from: from.to_owned(), to: to.to_owned(), node };
        change.clone().apply(&mut state.names);
        state.unsynced_dir_changes.push(change);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        if !state.names.contains_key(path) {
            return Err(not_found_error(path));
        }
        state.begin_operation(Operation::Remove, path)?;
        state.names.remove(path);
        state.unsynced_dir_changes.push(DirChange::Unlink(path.to_owned()));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        state.begin_operation(Operation::SyncDir, dir)?;
        let changes = std::mem::take(&mut state.unsynced_dir_changes).into_iter();
        let (synced, left): (Vec<DirChange>, Vec<DirChange>) =
            changes.partition(|change| change.parent_dir() == Some(dir));
        state.unsynced_dir_changes = left;
        for change in synced {
            change.apply(&mut state.durable_names);
        }
        Ok(())
    }

    fn free_bytes(&self, _path: &Path) -> io::Result<u64> {
        let state = self.state.lock();
        Ok(state.capacity.map_or(u64::MAX >> 1, |capacity| capacity.saturating_sub(state.used_bytes())))
    }
}

impl SimFile {
    fn lock_if_handle_valid(&self) -> io::Result<parking_lot::MutexGuard<'_, State>> {
        let state = self.state.lock();
        if state.epoch == self.epoch { Ok(state) } else { Err(io::Error::other("the machine was restarted")) }
    }

    fn inode_mut<'a>(&self, state: &'a mut State) -> io::Result<&'a mut Inode> {
        state.files.get_mut(&self.node).ok_or_else(|| not_found_error(&self.path))
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut state = self.lock_if_handle_valid()?;
        if state.read_error || self.inode_mut(&mut state)?.is_unreadable {
            return Err(io::Error::other("injected: read error"));
        }
        let page_bytes = state.page_bytes;
        Ok(self.inode_mut(&mut state)?.read(buf, offset, page_bytes))
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.lock_if_handle_valid()?;
        let short = state.begin_operation(Operation::Write, &self.path)?;
        state.check_capacity(self.node, offset + buf.len() as u64)?;
        let page_bytes = state.page_bytes;
        let node = self.inode_mut(&mut state)?;
        match short {
            None => {
                node.write(buf, offset, page_bytes);
                Ok(())
            }
            Some(bytes) => {
                node.write(&buf[..bytes.min(buf.len())], offset, page_bytes);
                Err(io::Error::other("injected: short write"))
            }
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.lock_if_handle_valid()?;
        let power_is_on = state.is_powered();
        let begun = state.begin_operation(Operation::SyncData, &self.path);
        let node = self.inode_mut(&mut state)?;
        match begun {
            Ok(_) => node.sync(),
            // The kernel marks the pages as clean, so a later sync would find nothing to do.
            Err(_) if power_is_on => node.dirty.clear(),
            Err(_) => {}
        }
        begun.map(|_| ())
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let mut state = self.lock_if_handle_valid()?;
        state.begin_operation(Operation::Allocate, &self.path)?;
        state.check_capacity(self.node, len)?;
        let node = self.inode_mut(&mut state)?;
        node.len = node.len.max(len);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.lock_if_handle_valid()?;
        state.begin_operation(Operation::SetLen, &self.path)?;
        state.check_capacity(self.node, len)?;
        let page_bytes = state.page_bytes;
        self.inode_mut(&mut state)?.set_len(len, page_bytes);
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        let mut state = self.lock_if_handle_valid()?;
        Ok(self.inode_mut(&mut state)?.len)
    }
}

#[cfg(test)]
mod tests;
