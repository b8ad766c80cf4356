//! Replaces all files of a directory at once, as the kubelet does for a volume.
//!
//! ```text
//! ..tenure.123/db/host      a generation: a complete set of files, which never changes
//! ..data -> ..tenure.123    one rename of this link changes all files
//! db/host -> ../..data/db/host    the path that programs open
//! ```
//!
//! Unlike the kubelet's, the visible folders are real, so that other files can stay in them. A kill at any point leaves
//! `..data` at a complete generation. Only the links of added and deleted files may then be missing or dangle, and
//! `update_links` mends that.
//!
//! Invariant: other people's files stay. Of the visible entries, this module removes only its own links, the folders
//! that this leaves empty, and an empty folder where a file belongs. It must not know keys.

use super::file_set::{FileData, FileSet};
use crate::env::{Clock as _, SystemClock};
use crate::exit::CliError;
use rustix::fs::{FlockOperation, Timespec, Timestamps, UTIME_NOW, flock, futimens};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use tenure_dial::internal::sync_dir;

pub(super) const CURRENT_LINK: &str = "..data";
const NEXT_LINK: &str = "..data.next";
const GENERATION_PREFIX: &str = "..tenure.";
/// A replaced generation stays for this long, so that a reader that has resolved the link can finish.
const REPLACED_KEPT_FOR_S: u64 = 10;
const FOLDER_MODE: u32 = 0o755;

pub(super) struct Directory<'a> {
    root: &'a Path,
    lock: OnceCell<File>,
    /// The replaced generations whose stale links have already been removed.
    cleared_generations: RefCell<BTreeSet<PathBuf>>,
}

/// A generation that is not current yet. It is removed unless it is committed.
pub(super) struct NewGeneration<'a> {
    directory: &'a Directory<'a>,
    pub(super) path: PathBuf,
}

impl<'a> Directory<'a> {
    pub(super) fn new(root: &'a Path) -> Self {
        Self { root, lock: OnceCell::new(), cleared_generations: RefCell::default() }
    }

    fn to_error(&self, error: &io::Error) -> CliError {
        CliError::io(&self.root.display().to_string(), error)
    }

    /// The lock keeps other processes of `render` out of the directory.
    fn create_and_lock(&self) -> Result<(), CliError> {
        let opened = fs::create_dir_all(self.root).and_then(|()| File::open(self.root));
        let file = opened.map_err(|error| self.to_error(&error))?;
        // Other errors come from a file system without locks.
        if self.lock.get().is_none()
            && flock(&file, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::WOULDBLOCK)
        {
            return Err(CliError::other(format!("another render is writing to {}", self.root.display())));
        }
        self.lock.get_or_init(|| file);
        Ok(())
    }

    fn find_current(&self) -> Option<PathBuf> {
        let name = fs::read_link(self.root.join(CURRENT_LINK)).ok()?;
        is_generation(&name).then(|| self.root.join(name))
    }

    pub(super) fn read_current(&self) -> Option<FileSet> {
        let generation = self.find_current()?;
        let read = |path: PathBuf| {
            let file = generation.join(&path);
            let mode = file.symlink_metadata().ok().filter(fs::Metadata::is_file)?.mode() & 0o777;
            Some((path, FileData { mode, contents: fs::read(file).ok()? }))
        };
        list_files(&generation).ok()?.into_iter().map(read).collect::<Option<_>>().map(FileSet)
    }

    /// Writes a new generation. Unchanged files become hard links, so they need no flush and keep their times.
    pub(super) fn stage(&self, files: &FileSet) -> Result<NewGeneration<'_>, CliError> {
        self.create_and_lock()?;
        let current = self.find_current();
        if current.is_none() && self.root.join(CURRENT_LINK).symlink_metadata().is_ok() {
            return Err(self.foreign_file_error(Path::new(CURRENT_LINK)));
        }
        files.0.keys().try_for_each(|path| self.check_place(path))?;
        let former = current.zip(self.read_current());
        let write = || {
            let new = NewGeneration { directory: self, path: self.create_generation()? };
            let mut folders = BTreeSet::from([new.path.clone()]);
            for (path, data) in &files.0 {
                folders.extend(create_folders(&new.path, path)?);
                let same = former.as_ref().filter(|(_, files)| files.0.get(path) == Some(data));
                if same.is_none_or(|(old, _)| fs::hard_link(old.join(path), new.path.join(path)).is_err()) {
                    write_file(&new.path.join(path), data)?;
                }
            }
            folders.iter().try_for_each(|folder| sync_dir(folder))?;
            Ok(new)
        };
        write().map_err(|error| self.to_error(&error))
    }

    fn create_generation(&self) -> io::Result<PathBuf> {
        let mut number = SystemClock::new().wall_ms();
        loop {
            let path = self.root.join(format!("{GENERATION_PREFIX}{number}"));
            if create_folder(&path)? {
                return Ok(path);
            }
            number += 1;
        }
    }

    fn foreign_file_error(&self, path: &Path) -> CliError {
        CliError::other(format!("{} is in the way, and was not written by render", self.root.join(path).display()))
            .with_hint("move it away, or rename the key".to_owned())
    }

    fn is_own_link(&self, path: &Path) -> bool {
        fs::read_link(self.root.join(path)).is_ok_and(|target| target == to_link_target(path))
    }

    /// Fails if somebody else's file or link has the path, or that of one of its folders.
    fn check_place(&self, path: &Path) -> Result<(), CliError> {
        let mut place = PathBuf::new();
        for name in path {
            place.push(name);
            let Ok(found) = self.root.join(&place).symlink_metadata() else { return Ok(()) };
            if !found.is_dir() {
                return if self.is_own_link(&place) { Ok(()) } else { Err(self.foreign_file_error(&place)) };
            }
        }
        // A folder gives way to a file only if it has nothing but the links of deleted files.
        let inside = list_files(&self.root.join(path)).map_err(|error| self.to_error(&error))?;
        let is_own = inside.iter().all(|inner| self.is_own_link(&path.join(inner)));
        if is_own { Ok(()) } else { Err(self.foreign_file_error(path)) }
    }

    /// Makes the links match the current generation, and removes generations that were replaced some time ago. Returns
    /// whether a link was missing.
    pub(super) fn update_links(&self) -> Result<bool, CliError> {
        let Some(current) = self.find_current() else { return Ok(false) };
        self.create_and_lock()?;
        let paths = list_files(&current).map_err(|error| self.to_error(&error))?;
        self.remove_replaced(&current, &paths).map_err(|error| self.to_error(&error))?;
        let missing: Vec<_> = paths.iter().filter(|path| !self.is_own_link(path)).collect();
        for path in &missing {
            self.check_place(path)?;
            let link = self.root.join(path);
            remove_empty_folders(&link);
            let linked = create_folders(self.root, path).and_then(|_| symlink(to_link_target(path), link));
            linked.map_err(|error| self.to_error(&error))?;
        }
        Ok(!missing.is_empty())
    }

    fn remove_replaced(&self, current: &Path, paths: &BTreeSet<PathBuf>) -> io::Result<()> {
        let now_s = SystemClock::new().wall_ms() / 1000;
        for found in fs::read_dir(self.root)? {
            let (generation, name) = found.map(|found| (found.path(), found.file_name()))?;
            if generation == current || !is_generation(name.as_ref()) {
                continue;
            }
            if !self.cleared_generations.borrow().contains(&generation) {
                list_files(&generation)?.difference(paths).try_for_each(|path| self.remove_link(path))?;
                self.cleared_generations.borrow_mut().insert(generation.clone());
            }
            if generation.metadata()?.mtime().unsigned_abs().abs_diff(now_s) > REPLACED_KEPT_FOR_S {
                // A late reader must find the whole generation gone, and not some of its files.
                let doomed = generation.with_added_extension("gone");
                fs::rename(&generation, &doomed)?;
                self.cleared_generations.borrow_mut().remove(&generation);
                fs::remove_dir_all(doomed)?;
            }
        }
        Ok(())
    }

    fn remove_link(&self, path: &Path) -> io::Result<()> {
        if self.is_own_link(path) {
            fs::remove_file(self.root.join(path))?;
            let mut folders = path.ancestors().skip(1).filter(|folder| !folder.as_os_str().is_empty());
            folders.try_for_each(|folder| fs::remove_dir(self.root.join(folder))).ok();
        }
        Ok(())
    }
}

impl NewGeneration<'_> {
    pub(super) fn commit(self) -> Result<(), CliError> {
        let (root, now) = (self.directory.root, Timespec { tv_sec: 0, tv_nsec: UTIME_NOW });
        // A replaced generation's modification time says when it was replaced.
        if let Some(Ok(former)) = self.directory.find_current().map(File::open) {
            futimens(former, &Timestamps { last_access: now, last_modification: now }).ok();
        }
        fs::remove_file(root.join(NEXT_LINK)).ok();
        symlink(self.path.file_name().unwrap_or_default(), root.join(NEXT_LINK))
            .and_then(|()| fs::rename(root.join(NEXT_LINK), root.join(CURRENT_LINK)))
            .and_then(|()| sync_dir(root))
            .map_err(|error| self.directory.to_error(&error))
    }
}

impl Drop for NewGeneration<'_> {
    fn drop(&mut self) {
        if self.directory.find_current().as_ref() != Some(&self.path) {
            fs::remove_dir_all(&self.path).ok();
        }
    }
}

fn is_generation(name: &Path) -> bool {
    name.to_str().is_some_and(|name| name.starts_with(GENERATION_PREFIX) && !name.contains('/'))
}

fn to_link_target(path: &Path) -> PathBuf {
    path.iter().skip(1).map(|_| "..").collect::<PathBuf>().join(CURRENT_LINK).join(path)
}

/// Returns the relative paths of everything but folders. It follows no links.
fn list_files(root: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let (mut files, mut folders) = (BTreeSet::new(), vec![PathBuf::new()]);
    while let Some(folder) = folders.pop() {
        for found in fs::read_dir(root.join(&folder))? {
            let found = found?;
            let path = folder.join(found.file_name());
            if found.file_type()?.is_dir() {
                folders.push(path);
            } else {
                files.insert(path);
            }
        }
    }
    Ok(files)
}

/// A kill can leave a folder without its last link. Where the folder stays, creating the link reports that.
fn remove_empty_folders(path: &Path) {
    if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        fs::read_dir(path).into_iter().flatten().flatten().for_each(|inner| remove_empty_folders(&inner.path()));
        fs::remove_dir(path).ok();
    }
}

/// Returns false if it exists already. The files' own modes decide who may read them, whatever the umask.
fn create_folder(path: &Path) -> io::Result<bool> {
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        created => created.and_then(|()| fs::set_permissions(path, Permissions::from_mode(FOLDER_MODE))).map(|()| true),
    }
}

/// Creates the folders that a file below `root` needs, and returns the new ones.
fn create_folders(root: &Path, file: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut folder, mut created) = (root.to_owned(), Vec::new());
    for name in file.parent().into_iter().flatten() {
        folder.push(name);
        created.extend(create_folder(&folder)?.then(|| folder.clone()));
    }
    Ok(created)
}

fn write_file(path: &Path, FileData { mode, contents }: &FileData) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(*mode).open(path)?;
    file.write_all(contents)?;
    file.set_permissions(Permissions::from_mode(*mode))?;
    file.sync_all()
}
