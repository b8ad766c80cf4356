//! Snapshot files. Each is a full image of the state machine at one log position. It may leave its large values in
//! value files in the same directory, and refer to them (`references`, `values`).
//!
//! A file is written under a temporary name, flushed and renamed. Its directory is then flushed, and the file is read
//! back before it counts.
//!
//! Invariants:
//! - A file that `newest_verified` returns or `second_newest_verified` counts has a valid digest.
//! - Damage is never skipped silently.
//! - What `read` and `read_raw` return is self-contained.
//! - The newest two good files are kept, and nothing older.
//!
//! It must not know what is in the blocks, or the Raft library.

mod assembly;
mod check;
mod closable_disk;
mod format;
mod leftovers;
mod lenient;
mod raw;
mod reader;
mod references;
mod temporary;
mod values;
mod voided;
mod writer;

pub use leftovers::SnapshotSizes;
pub use lenient::{Frame, LenientFile};
pub use raw::RawSnapshot;
pub use reader::{SnapshotBytes, SnapshotReader};
pub use reader::{read_file, verify_file};
pub use references::{LOCAL_KIND, Reference, ReferencedFiles};
pub use writer::{SnapshotImport, SnapshotWriter, VerifiedImport};

use super::disk::{Disk, DiskFile, is_host_fault, remove_incrementally};
use super::value_files::ValueFiles;
use bytes::Bytes;
use closable_disk::ClosableDisk;
use format::Format;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use tenure_model::{Fault, LogPosition, Revision};

const SUFFIX: &str = ".snap";
const TEMPORARY_SUFFIX: &str = ".tmp";
/// The suffix of a staged backup, which is kept for a log entry that refers to it.
const STAGED_SUFFIX: &str = ".staged";
/// A marker file. If it exists, this member's state was found to be wrong.
const SUSPECT_MARKER: &str = "SUSPECT";
/// A file whose presence means that the member has lost log entries that it acknowledged.
const ROLLED_BACK_MARKER: &str = "ROLLED-BACK";
/// How many good files are kept. The log is purged up to the older one.
const SNAPSHOTS_KEPT: usize = 2;

/// The metadata in a snapshot's header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    pub cluster_id: u64,
    /// The last log entry whose effects are included.
    pub last: LogPosition,
    pub membership: Bytes,
    pub revision: Revision,
    /// Only used for display.
    pub created_wall_ms: u64,
    /// Opaque data for the layer above.
    pub extra: Bytes,
}

/// The summary of a complete, verified file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotSummary {
    pub meta: SnapshotMeta,
    pub blocks: u64,
    /// The total size of the blocks, and the size of the file.
    pub payload_bytes: u64,
    pub file_bytes: u64,
    pub digest: [u8; format::DIGEST_BYTES],
}

/// Identifies a snapshot file. Ids sort by index, then term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    pub index: u64,
    pub term: u64,
}

impl SnapshotId {
    #[must_use]
    pub fn from_meta(meta: &SnapshotMeta) -> Self {
        Self { index: meta.last.index, term: meta.last.term }
    }

    #[must_use]
    pub fn file_name(self) -> String {
        format!("{:020}-{:020}{SUFFIX}", self.index, self.term)
    }

    fn parse(name: &str) -> Option<Self> {
        let (index, term) = name.strip_suffix(SUFFIX)?.split_once('-')?;
        let id = Self { index: index.parse().ok()?, term: term.parse().ok()? };
        (id.file_name() == name).then_some(id)
    }
}

/// A published file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotFile {
    pub id: SnapshotId,
    pub path: PathBuf,
    pub bytes: u64,
    /// The result of this process's verification of the file. `None` if it has not been verified yet.
    pub good: Option<bool>,
}

/// An unusable file and the reason. It should be reported to the operator.
#[derive(Debug, Clone)]
pub struct Damaged {
    pub path: PathBuf,
    pub fault: Fault,
}

/// The result of a search: the snapshot, if any, and the damaged files that were skipped.
#[derive(Debug)]
pub struct Found<T> {
    pub snapshot: Option<T>,
    pub damaged: Vec<Damaged>,
}

/// A cheap handle on the directory of snapshots.
#[derive(Debug, Clone)]
pub struct SnapshotStore {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    disk: Arc<ClosableDisk>,
    dir: PathBuf,
    yield_hooks: YieldHooks,
    value_files: Arc<ValueFiles>,
    /// Set when a published snapshot could not be read for sending.
    has_failed_read: Arc<AtomicBool>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    verifications: BTreeMap<SnapshotId, Verification>,
    temporary_files: u64,
    /// The temporary path of the snapshot that was begun last to replace the older one.
    next_snapshot: Option<PathBuf>,
    /// Files that were opened and may still have readers or a writer, with their current paths.
    open_files: Vec<(PathBuf, Weak<dyn DiskFile>)>,
    /// Removed files whose space is freed once their readers are gone.
    pending_removals: Vec<PathBuf>,
}

impl State {
    fn track_open_file(&mut self, path: &Path, file: &Arc<dyn DiskFile>) {
        self.open_files.retain(|(_, file)| file.strong_count() > 0);
        self.open_files.push((path.to_owned(), Arc::downgrade(file)));
    }

    fn is_open(&self, path: &Path) -> bool {
        self.open_files.iter().any(|(opened, file)| opened == path && file.strong_count() > 0)
    }

    fn update_open_file_path(&mut self, from: &Path, to: &Path) {
        for (path, _) in self.open_files.iter_mut().filter(|(path, _)| path == from) {
            to.clone_into(path);
        }
    }
}

#[derive(Debug, Clone)]
enum Verification {
    Good(Arc<VerifiedSnapshot>),
    Damaged(Fault),
}

/// What verifying a snapshot file has found.
#[derive(Debug)]
struct VerifiedSnapshot {
    summary: SnapshotSummary,
    /// Whether its format allows references.
    has_references: bool,
    /// The numbers of the value files that it refers to, and how many of their bytes.
    value_files: Vec<u64>,
    referenced_bytes: u64,
    /// Whether it fails to load if one of those bytes is damaged, as snapshots below feature level 6 do.
    needs_intact_values: bool,
    /// The size of its self-contained form, once that has been measured.
    assembled_bytes: OnceLock<u64>,
}

impl VerifiedSnapshot {
    /// Describes a self-contained file.
    fn new(summary: SnapshotSummary) -> Self {
        Self {
            summary,
            has_references: false,
            value_files: Vec::new(),
            referenced_bytes: 0,
            needs_intact_values: false,
            assembled_bytes: OnceLock::new(),
        }
    }
}

/// Hooks that keep work on large files from delaying requests.
#[derive(Debug, Clone, Copy)]
pub struct YieldHooks {
    /// Yields the CPU. Called between reads of blocks.
    pub give_way: fn(),
    /// Runs the sync of one part of a file, and may pause afterwards.
    pub take_turns: fn(&dyn Fn() -> io::Result<()>) -> io::Result<()>,
}

const NO_YIELD: YieldHooks = YieldHooks { give_way: || {}, take_turns: |sync| sync() };

impl SnapshotStore {
    /// Creates the directory if needed, and removes files that a crash left half-written.
    ///
    /// # Errors
    /// A disk fault.
    pub fn open(disk: Arc<dyn Disk>, dir: impl Into<PathBuf>) -> Result<Self, Fault> {
        Self::open_with_hooks(disk, dir, NO_YIELD)
    }

    /// Like `open`, but calls the hooks in `courtesy` while reading and writing.
    ///
    /// # Errors
    /// Same as `open`.
    pub fn open_with_hooks(disk: Arc<dyn Disk>, dir: impl Into<PathBuf>, courtesy: YieldHooks) -> Result<Self, Fault> {
        let dir = dir.into();
        disk.create_dir_all(&dir).map_err(|error| Fault::io("create the snapshot directory", &error))?;
        if let Some(parent) = dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            disk.sync_dir(parent).map_err(|error| Fault::io("flush the data directory", &error))?;
        }
        let store = Self::find_files(disk, dir, courtesy)?;
        store.inner.value_files.remove_new_files()?;
        for name in store.inner.list_file_names()? {
            if name.ends_with(TEMPORARY_SUFFIX) {
                store.inner.remove_file(&store.inner.dir.join(name))?;
            }
        }
        Ok(store)
    }

    /// Like `open`, but changes nothing in the directory, which must exist.
    pub fn open_for_reading(disk: Arc<dyn Disk>, dir: PathBuf) -> Result<Self, Fault> {
        Self::find_files(disk, dir, NO_YIELD)
    }

    fn find_files(disk: Arc<dyn Disk>, dir: PathBuf, yield_hooks: YieldHooks) -> Result<Self, Fault> {
        let disk = Arc::new(ClosableDisk::new(disk));
        let value_files = ValueFiles::find(disk.clone(), dir.clone())?;
        let (has_failed_read, state) = Default::default();
        Ok(Self { inner: Arc::new(Inner { disk, dir, yield_hooks, value_files, has_failed_read, state }) })
    }

    /// Stops this store and its clones from opening, creating, renaming or removing files, so that another store can
    /// reuse the directory's path. Files that are already open stay usable. This waits for disk calls in progress.
    pub fn close(&self) {
        self.inner.disk.close();
    }

    pub fn is_closed(&self) -> bool {
        self.inner.disk.is_closed()
    }

    /// Starts writing a snapshot. Dropping the writer before it is finished leaves nothing behind.
    ///
    /// # Errors
    /// A disk fault.
    pub fn begin_snapshot(&self, meta: SnapshotMeta) -> Result<SnapshotWriter, Fault> {
        SnapshotWriter::begin(Arc::clone(&self.inner), meta, Format::SelfContained)
    }

    /// Starts importing a snapshot file that was created elsewhere.
    ///
    /// # Errors
    /// A disk fault.
    pub fn import(&self) -> Result<SnapshotImport, Fault> {
        SnapshotImport::begin(Arc::clone(&self.inner))
    }

    /// Returns the published files, newest first.
    ///
    /// # Errors
    /// A disk fault.
    pub fn list(&self) -> Result<Vec<SnapshotFile>, Fault> {
        let mut files = Vec::new();
        for id in self.inner.list_ids_newest_first()? {
            let path = self.inner.snapshot_path(id);
            let file = self.inner.open_file(&path)?;
            let bytes = file.len().map_err(|error| Fault::io("measure a snapshot", &error))?;
            let good =
                self.inner.state.lock().verifications.get(&id).map(|checked| matches!(checked, Verification::Good(_)));
            files.push(SnapshotFile { id, path, bytes, good });
        }
        Ok(files)
    }

    /// Returns the newest file with a valid digest, ready to be read. If there are only damaged files, the log must
    /// reach back to the beginning, or this member must not start.
    ///
    /// # Errors
    /// A disk fault outside the snapshot files themselves.
    pub fn newest_verified(&self) -> Result<Found<(SnapshotSummary, SnapshotReader)>, Fault> {
        loop {
            let found = self.newest_loadable()?;
            match &found.snapshot {
                Some((summary, _)) if !self.has_intact_values(SnapshotId::from_meta(&summary.meta))? => {}
                _ => return Ok(found),
            }
        }
    }

    /// Like `newest_verified`, but does not read the value files. Loading the snapshot verifies them. If that fails, ask
    /// `has_damaged_values`, and then call this again.
    pub fn newest_loadable(&self) -> Result<Found<(SnapshotSummary, SnapshotReader)>, Fault> {
        let found = self.inner.find_nth_newest_valid(1)?;
        let snapshot = match found.snapshot {
            None => None,
            Some(summary) => {
                let reader = self.read(SnapshotId::from_meta(&summary.meta))?;
                Some((summary, reader))
            }
        };
        Ok(Found { snapshot, damaged: found.damaged })
    }

    /// Returns the older of the newest two good files. The log may be purged up to its position, and no further.
    ///
    /// # Errors
    /// A disk fault outside the snapshot files themselves.
    pub fn second_newest_verified(&self) -> Result<Found<SnapshotSummary>, Fault> {
        self.inner.find_nth_newest_valid(SNAPSHOTS_KEPT)
    }

    /// Removes the snapshots that match `unwanted`.
    ///
    /// # Errors
    /// A disk fault.
    pub fn discard(&self, unwanted: impl Fn(SnapshotId) -> bool) -> Result<(), Fault> {
        for id in self.inner.list_ids_newest_first()?.into_iter().filter(|id| unwanted(*id)) {
            self.inner.remove_file_when_unused(&self.inner.snapshot_path(id))?;
            self.inner.state.lock().verifications.remove(&id);
        }
        self.inner.sync_dir()
    }

    /// Streams the blocks of a staged backup, if this member has it.
    ///
    /// # Errors
    /// A disk fault, or a damaged header.
    pub fn read_staged(&self, digest: &[u8; 32]) -> Result<Option<SnapshotReader>, Fault> {
        let Some(path) = self.inner.find_staged_backup(digest)? else { return Ok(None) };
        let give_way = self.inner.yield_hooks.give_way;
        SnapshotReader::new(&self.inner.open_file(&path)?, path.display().to_string(), give_way, None).map(Some)
    }

    /// Streams the raw bytes of a staged backup, if this member has it.
    ///
    /// # Errors
    /// A disk fault.
    pub fn read_staged_raw(&self, digest: &[u8; 32]) -> Result<Option<RawSnapshot>, Fault> {
        let Some(path) = self.inner.find_staged_backup(digest)? else { return Ok(None) };
        RawSnapshot::open(self.inner.open_file(&path)?).map(Some)
    }

    pub fn list_staged(&self) -> Result<Vec<[u8; 32]>, Fault> {
        Ok(self.inner.list_file_names()?.iter().filter_map(|name| parse_staged_file_name(name)).collect())
    }

    /// Removes the staged backups whose digests match `unwanted`.
    ///
    /// # Errors
    /// A disk fault.
    pub fn remove_staged(&self, unwanted: impl Fn(&[u8; 32]) -> bool) -> Result<(), Fault> {
        for name in self.inner.list_file_names()? {
            if parse_staged_file_name(&name).is_some_and(|digest| unwanted(&digest)) {
                self.inner.remove_file_when_unused(&self.inner.dir.join(name))?;
            }
        }
        self.inner.sync_dir()
    }

    /// Returns whether `set_suspect` has marked the state as suspect.
    ///
    /// # Errors
    /// A disk fault.
    pub fn is_suspect(&self) -> Result<bool, Fault> {
        self.has_marker(SUSPECT_MARKER)
    }

    /// Returns whether `mark_rolled_back` was ever called on this directory.
    pub fn is_rolled_back(&self) -> Result<bool, Fault> {
        self.has_marker(ROLLED_BACK_MARKER)
    }

    /// Durably records that the member has lost log entries that it acknowledged.
    pub fn mark_rolled_back(&self) -> Result<(), Fault> {
        self.set_marker(ROLLED_BACK_MARKER, true)
    }

    /// Durably marks the state in these snapshots as suspect, or clears the marker.
    ///
    /// # Errors
    /// A disk fault.
    pub fn set_suspect(&self, suspect: bool) -> Result<(), Fault> {
        self.set_marker(SUSPECT_MARKER, suspect)
    }

    fn has_marker(&self, marker: &str) -> Result<bool, Fault> {
        Ok(self.inner.list_file_names()?.iter().any(|name| name == marker))
    }

    fn set_marker(&self, marker: &str, is_set: bool) -> Result<(), Fault> {
        let path = self.inner.dir.join(marker);
        match (is_set, self.has_marker(marker)?) {
            (true, false) => {
                self.inner.disk.create(&path).map_err(|error| Fault::io(format!("create {marker}"), &error))?;
            }
            (false, true) => self.inner.remove_file(&path)?,
            _ => return Ok(()),
        }
        self.inner.sync_dir()
    }

    /// Streams the blocks of one file. Its digest is checked at the end of the stream.
    ///
    /// # Errors
    /// A disk fault, or a damaged header.
    pub fn read(&self, id: SnapshotId) -> Result<SnapshotReader, Fault> {
        let opened = self.inner.read(id, ReferencedFiles::new(Arc::clone(&self.inner.value_files)));
        opened.inspect_err(|_| self.inner.note_failed_read(id))
    }

    /// Streams the bytes of one snapshot as a self-contained file, for download. Each block is verified on the way.
    ///
    /// # Errors
    /// A disk fault.
    pub fn read_raw(&self, id: SnapshotId) -> Result<RawSnapshot, Fault> {
        self.assemble(id).inspect_err(|_| self.inner.note_failed_read(id))
    }
}

impl Inner {
    fn snapshot_path(&self, id: SnapshotId) -> PathBuf {
        self.dir.join(id.file_name())
    }

    fn list_file_names(&self) -> Result<Vec<String>, Fault> {
        self.disk.list(&self.dir).map_err(|error| Fault::io("list the snapshot directory", &error))
    }

    fn list_ids_newest_first(&self) -> Result<Vec<SnapshotId>, Fault> {
        let mut ids: Vec<_> = self.list_file_names()?.iter().filter_map(|name| SnapshotId::parse(name)).collect();
        ids.sort_unstable_by(|a, b| b.cmp(a));
        Ok(ids)
    }

    fn open_file(&self, path: &Path) -> Result<Arc<dyn DiskFile>, Fault> {
        self.open_file_as(path, |file| file)
    }

    fn open_file_as(
        &self,
        path: &Path,
        view: fn(Arc<dyn DiskFile>) -> Arc<dyn DiskFile>,
    ) -> Result<Arc<dyn DiskFile>, Fault> {
        let mut state = self.state.lock();
        let opened = self.disk.open_read(path).map(view);
        let file = opened.map_err(|error| Fault::io(format!("open {}", path.display()), &error))?;
        state.track_open_file(path, &file);
        Ok(file)
    }

    fn read(&self, id: SnapshotId, value_files: ReferencedFiles) -> Result<SnapshotReader, Fault> {
        let path = self.snapshot_path(id);
        let give_way = self.yield_hooks.give_way;
        SnapshotReader::new(&self.open_file(&path)?, path.display().to_string(), give_way, Some(value_files))
    }

    fn remove_file(&self, path: &Path) -> Result<(), Fault> {
        self.disk.remove(path).map_err(|error| Fault::io(format!("remove {}", path.display()), &error))
    }

    /// Removes a file that may be large. While it still has readers, it is kept under a temporary name.
    fn remove_file_when_unused(&self, path: &Path) -> Result<(), Fault> {
        let doomed = self.next_temporary_path();
        {
            let mut state = self.state.lock();
            let renamed = self.disk.rename(path, &doomed);
            renamed.map_err(|error| Fault::io(format!("remove {}", path.display()), &error))?;
            state.update_open_file_path(path, &doomed);
            state.pending_removals.push(doomed);
        }
        // Sync the rename before truncating, so that a name that reappears after a crash refers to a complete file.
        self.sync_dir()?;
        self.free_unused_removed_files()
    }

    /// Frees the space of removed files that have no readers left.
    fn free_unused_removed_files(&self) -> Result<(), Fault> {
        let free: Vec<PathBuf> = {
            let mut state = self.state.lock();
            let State { open_files: opened, pending_removals: doomed, .. } = &mut *state;
            opened.retain(|(_, file)| file.strong_count() > 0);
            doomed.extract_if(.., |path| opened.iter().all(|(opened, _)| opened != path)).collect()
        };
        for path in free {
            let removed = remove_incrementally(&*self.disk, &path);
            removed.map_err(|error| Fault::io(format!("remove {}", path.display()), &error))?;
        }
        Ok(())
    }

    /// Renames a temporary file, which may have readers, to its final name, unless an earlier attempt has done that.
    fn rename_to_final_path(&self, temporary: &Path, path: &Path, file: &Arc<dyn DiskFile>) -> std::io::Result<()> {
        let mut state = self.state.lock();
        if !state.open_files.iter().any(|(opened, known)| opened == path && known.ptr_eq(&Arc::downgrade(file))) {
            self.disk.rename(temporary, path)?;
            state.track_open_file(path, file);
        }
        Ok(())
    }

    fn next_temporary_path(&self) -> PathBuf {
        let mut state = self.state.lock();
        state.temporary_files += 1;
        self.dir.join(format!("{}{SUFFIX}{TEMPORARY_SUFFIX}", state.temporary_files))
    }

    fn find_staged_backup(&self, digest: &[u8; 32]) -> Result<Option<PathBuf>, Fault> {
        let name = staged_file_name(digest);
        Ok(self.list_file_names()?.contains(&name).then(|| self.dir.join(name)))
    }

    /// Renames a flushed temporary file to its digest, in the snapshot directory.
    fn stage_backup(&self, temporary: &Path, file: &Arc<dyn DiskFile>, digest: &[u8; 32]) -> Result<(), Fault> {
        let path = self.dir.join(staged_file_name(digest));
        self.rename_to_final_path(temporary, &path, file).map_err(|error| Fault::io("stage a backup", &error))?;
        self.sync_dir()
    }

    /// Returns the n-th newest good file, verifying files as needed.
    fn find_nth_newest_valid(&self, n: usize) -> Result<Found<SnapshotSummary>, Fault> {
        let mut damaged = Vec::new();
        let mut good = 0;
        for id in self.list_ids_newest_first()? {
            match self.verify_cached(id)? {
                Verification::Good(verified) => {
                    good += 1;
                    if good == n {
                        return Ok(Found { snapshot: Some(verified.summary.clone()), damaged });
                    }
                }
                Verification::Damaged(fault) => damaged.push(Damaged { path: self.snapshot_path(id), fault }),
            }
        }
        Ok(Found { snapshot: None, damaged })
    }

    fn verify_cached(&self, id: SnapshotId) -> Result<Verification, Fault> {
        if let Some(checked) = self.state.lock().verifications.get(&id) {
            return Ok(checked.clone());
        }
        let checked = match self.verify(id) {
            Ok(verified) => Verification::Good(Arc::new(verified)),
            Err(fault) if is_host_fault(&fault) => return Err(fault),
            // An unreadable sector counts as damage here, because the older file may still be intact.
            Err(fault) => Verification::Damaged(fault),
        };
        self.state.lock().verifications.insert(id, checked.clone());
        Ok(checked)
    }

    /// Stops counting a snapshot that could not be read, unless the fault is the host's.
    fn note_damage(&self, id: SnapshotId, fault: &Fault) {
        if !is_host_fault(fault) {
            self.state.lock().verifications.insert(id, Verification::Damaged(fault.clone()));
        }
    }

    fn verify(&self, id: SnapshotId) -> Result<VerifiedSnapshot, Fault> {
        let verified = self.read(id, ReferencedFiles::new(Arc::clone(&self.value_files)))?.verify_without_values()?;
        if SnapshotId::from_meta(&verified.summary.meta) != id {
            let name = self.snapshot_path(id).display().to_string();
            return Err(Fault::corrupt(name, "its log position does not match its name"));
        }
        Ok(verified)
    }

    /// Renames a flushed temporary file to its final name, verifies it unless it is `verified`, and removes the
    /// snapshots and value files that are no longer needed.
    fn publish(
        &self,
        temporary: &Path,
        file: &Arc<dyn DiskFile>,
        meta: &SnapshotMeta,
        verified: Option<&SnapshotSummary>,
    ) -> Result<SnapshotSummary, Fault> {
        let id = SnapshotId::from_meta(meta);
        let newest = self.list_ids_newest_first()?.into_iter().find(|id| !self.is_known_damaged(*id));
        if let Some(newest) = newest.filter(|newest| *newest > id) {
            return Err(Fault::Invariant(format!("snapshot {id:?} is older than {newest:?}")));
        }
        let path = self.snapshot_path(id);
        self.state.lock().verifications.remove(&id);
        self.rename_to_final_path(temporary, &path, file).map_err(|error| Fault::io("publish a snapshot", &error))?;
        self.sync_dir()?;
        let verified =
            verified.map_or_else(|| self.verify(id), |summary| Ok(VerifiedSnapshot::new(summary.clone())))?;
        let summary = verified.summary.clone();
        self.state.lock().verifications.insert(id, Verification::Good(Arc::new(verified)));
        self.prune_old_snapshots()?;
        self.remove_unused_value_files()?;
        Ok(summary)
    }

    fn is_known_damaged(&self, id: SnapshotId) -> bool {
        matches!(self.state.lock().verifications.get(&id), Some(Verification::Damaged(_)))
    }

    fn sync_dir(&self) -> Result<(), Fault> {
        self.disk.sync_dir(&self.dir).map_err(|error| Fault::io("flush the snapshot directory", &error))
    }

    /// Removes all but the newest two files that are not known to be damaged.
    fn prune_old_snapshots(&self) -> Result<(), Fault> {
        self.free_unused_removed_files()?;
        let ids = self.list_ids_newest_first()?;
        let mut kept = 0;
        for id in ids {
            if !self.is_known_damaged(id) && kept < SNAPSHOTS_KEPT {
                kept += 1;
                continue;
            }
            self.remove_file_when_unused(&self.snapshot_path(id))?;
            self.state.lock().verifications.remove(&id);
        }
        self.sync_dir()
    }
}

fn staged_file_name(digest: &[u8; 32]) -> String {
    let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    hex + STAGED_SUFFIX
}

fn parse_staged_file_name(name: &str) -> Option<[u8; 32]> {
    let hex = name.strip_suffix(STAGED_SUFFIX).filter(|hex| hex.len() == 64)?;
    let mut digest = [0; 32];
    for (at, byte) in digest.iter_mut().enumerate() {
        *byte = u8::from_str_radix(hex.get(2 * at..2 * at + 2)?, 16).ok()?;
    }
    Some(digest)
}

#[cfg(test)]
mod tests;
