//! The disk interface of the log and the snapshots. It is a small trait, so that tests can inject crashes, short writes
//! and errors, and lose unsynced data.

use rustix::io::Errno;
use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tenure_model::Fault;

const HOST_ERRORS: [Errno; 8] =
    [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOSPC, Errno::DQUOT, Errno::ACCESS, Errno::PERM, Errno::ROFS];

pub trait Disk: Debug + Send + Sync + 'static {
    /// Creates a file for reading and writing. Fails if it exists.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens an existing file read-only.
    fn open_read(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;
    /// Returns the sorted names of the files in `dir`, without directories.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Returns the bytes available to an unprivileged writer under `path`.
    fn free_bytes(&self, path: &Path) -> io::Result<u64>;
}

#[expect(clippy::len_without_is_empty, reason = "a file's length is asked for, never whether it is empty")]
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Reads up to `buf.len()` bytes; 0 at the end of the file.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all of `buf`, or fails; a failed write may have written a part.
    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()>;
    /// Flushes the data, and the metadata needed to read it back (fdatasync).
    fn sync_data(&self) -> io::Result<()>;
    /// Reserves space up to `len` so that later writes need no allocation; the file reads as zeros there.
    fn allocate(&self, len: u64) -> io::Result<()>;
    fn set_len(&self, len: u64) -> io::Result<()>;
    fn len(&self) -> io::Result<u64>;
    /// Asks the system to drop its cached copy of this range, so that the next read comes from the disk.
    fn evict_from_cache(&self, _offset: u64, _len: u64) {}
    /// A write that begins at a multiple of this leaves the earlier bytes alone, even if a crash interrupts it.
    fn append_alignment(&self) -> usize {
        1
    }
    /// Returns a handle that also reads damaged parts, if this one does not. Nothing that it reads has been checked.
    fn for_salvage(&self) -> Option<Arc<dyn DiskFile>> {
        None
    }
}

/// Returns whether the error means that the disk is full or the owner's quota is used up.
pub(super) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Like `is_disk_full`.
pub fn is_disk_full_fault(fault: &Fault) -> bool {
    matches!(fault, Fault::Io { errno: Some(errno), .. } if is_disk_full(&io::Error::from_raw_os_error(*errno)))
}

/// Whether the error is due to a limit of the host or to missing permissions, and so says nothing about the file.
pub fn is_host_error(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| HOST_ERRORS.contains(&errno))
}

/// Like `is_host_error`.
pub fn is_host_fault(fault: &Fault) -> bool {
    matches!(fault, Fault::Io { errno: Some(errno), .. } if HOST_ERRORS.contains(&Errno::from_raw_os_error(*errno)))
}

/// Fills `out` from file offset `at`. Returns the bytes read, which are fewer only at the end of the file.
///
/// # Errors
/// Any I/O error.
pub fn read_fully(file: &dyn DiskFile, out: &mut [u8], at: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < out.len() {
        match file.read_at(&mut out[filled..], at + filled as u64)? {
            0 => break,
            count => filled += count,
        }
    }
    Ok(filled)
}

/// How much of a large file is written between syncs. Syncs of all other files wait while that much is flushed.
pub(super) const SYNC_STEP_BYTES: u64 = 1 << 20;
/// How much of a file is freed at once, for the same reason.
const FREE_STEP_BYTES: u64 = 8 * SYNC_STEP_BYTES;

/// Removes a file that has no readers left, freeing its space in steps.
///
/// # Errors
/// Any I/O error. The file may then be partly truncated.
pub fn remove_incrementally(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    // With encryption, opening reads a part of the file, which may be damaged.
    let Ok(file) = disk.open(path) else { return disk.remove(path) };
    let mut length = file.len()?;
    while let Some(rest) = length.checked_sub(FREE_STEP_BYTES) {
        file.set_len(rest)?;
        file.sync_data()?;
        length = rest;
    }
    drop(file);
    disk.remove(path)
}

/// The largest unit in which Linux caches a file. It drops only the units that lie wholly within a range.
pub(super) const CACHE_UNIT_BYTES: u64 = 2 << 20;
