//! A generation: the hidden folder that holds one complete set of a directory's files.
//!
//! The directory's visible folders are links into it, so other people's files can land here too. A generation therefore
//! gets a list of its own files before any link leads to it, and hands all others to its successor.
//!
//! This module must not know which generation is current, or the links.

use super::file_set::{FileData, FileSet};
use rustix::fs::{Access, Mode, access};
use rustix::process::umask;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use tenure_dial::internal::sync_dir;
use tenure_env::{Clock as _, SystemClock};

const NAME_PREFIX: &str = "..tenure.";
/// The paths of the generation's own files, each followed by a NUL.
const OWN_LIST: &str = "..files";
const OWN_LIST_PART: &str = "..files_tmp";
/// Each flush takes milliseconds. With more paths than this, we flush the whole file system once, although that also
/// waits for the writes of other programs.
#[cfg(target_os = "linux")]
const SINGLE_FLUSHES_MAX: usize = 32;

#[derive(PartialEq)]
pub(super) struct Generation {
    pub(super) path: PathBuf,
}

impl Generation {
    /// Returns `None` if no generation can have this name.
    pub(super) fn from_name(root: &Path, name: &Path) -> Option<Self> {
        let name = name.to_str().filter(|name| name.starts_with(NAME_PREFIX) && !name.contains('/'))?;
        Some(Self { path: root.join(name) })
    }

    pub(super) fn create(root: &Path) -> io::Result<Self> {
        let mut number = SystemClock::new().wall_ms();
        loop {
            let path = root.join(format!("{NAME_PREFIX}{number}"));
            match create_folder(&path, &mut DirBuilder::new()) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                created => return created.map(|()| Self { path }),
            }
        }
    }

    /// Unchanged files are written anew too, so that a watch on any file sees that file deleted at the next update.
    pub(super) fn write(&self, files: &FileSet) -> io::Result<()> {
        let mut last_parent = None;
        for (path, FileData { mode, contents }) in &files.0 {
            if last_parent.replace(path.parent()) != Some(path.parent()) {
                self.create_parent(path)?;
            }
            let mut file = File::options().write(true).create_new(true).mode(*mode).open(self.path.join(path))?;
            file.write_all(contents)?;
            file.set_permissions(Permissions::from_mode(*mode))?;
        }
        let written: BTreeSet<_> = files.0.keys().flat_map(|path| path.ancestors()).collect();
        #[cfg(target_os = "linux")]
        if written.len() > SINGLE_FLUSHES_MAX {
            return Ok(rustix::fs::syncfs(File::open(&self.path)?)?);
        }
        written.into_iter().try_for_each(|path| {
            let place = self.path.join(path);
            if files.0.contains_key(path) { File::open(place)?.sync_all() } else { sync_dir(&place) }
        })
    }

    fn create_parent(&self, path: &Path) -> io::Result<()> {
        let folder = self.path.join(path.parent().unwrap_or(Path::new("")));
        create_folder(&folder, DirBuilder::new().recursive(true))
    }

    /// Records that the files which are here now are its own, unless it has such a list already.
    pub(super) fn record_own_files(&self) -> io::Result<()> {
        if self.path.join(OWN_LIST).try_exists()? {
            return Ok(());
        }
        let own = self.list_own()?;
        let list: Vec<u8> =
            own.iter().flat_map(|path| [path.as_os_str().as_bytes(), b"\0"]).flatten().copied().collect();
        // With half a list, the rest of our files would count as somebody else's.
        let mut part = with_umask_allowing(Mode::RGRP | Mode::ROTH, || File::create(self.path.join(OWN_LIST_PART)))?;
        part.write_all(&list)?;
        part.sync_all()?;
        fs::rename(self.path.join(OWN_LIST_PART), self.path.join(OWN_LIST))?;
        sync_dir(&self.path)
    }

    fn list_own(&self) -> io::Result<BTreeSet<PathBuf>> {
        match fs::read(self.path.join(OWN_LIST)) {
            Ok(list) => {
                let paths = list.split(|byte| *byte == 0).filter(|path| !path.is_empty());
                Ok(paths.map(|path| OsStr::from_bytes(path).into()).collect())
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Ok(list_files(&self.path)?.into_iter().filter(|path| !is_reserved(path)).collect())
            }
            Err(error) => Err(error),
        }
    }

    /// Leaves out files that somebody has deleted. Returns `None` if one cannot be read.
    pub(super) fn read(&self) -> Option<FileSet> {
        let mut files = FileSet::default();
        for path in list_files(&self.path).ok()?.intersection(&self.list_own().ok()?) {
            let file = self.path.join(path);
            let mode = file.symlink_metadata().ok().filter(fs::Metadata::is_file)?.mode() & 0o777;
            files.0.insert(path.clone(), FileData { mode, contents: fs::read(file).ok()? });
        }
        Some(files)
    }

    /// Returns the names of the top-level files and folders.
    pub(super) fn list_entries(&self) -> io::Result<BTreeSet<PathBuf>> {
        Ok(list_names(&self.path)?.into_iter().filter(|name| !is_reserved(name)).collect())
    }

    /// Returns what others have put here. Their folders count as a whole, unless one of `next_files` belongs in them.
    fn list_foreign(&self, next_files: &BTreeSet<PathBuf>) -> io::Result<Vec<PathBuf>> {
        if !self.path.join(OWN_LIST).try_exists()? {
            return Ok(Vec::new());
        }
        let own = self.list_own()?;
        let (mut foreign, mut unseen) = (Vec::new(), Vec::from_iter(self.list_entries()?));
        while let Some(path) = unseen.pop() {
            let is_folder = self.path.join(&path).symlink_metadata()?.is_dir();
            let is_top_level = path.iter().count() == 1;
            if is_folder && (is_top_level || has_file_below(&own, &path) || has_file_below(next_files, &path)) {
                unseen.extend(list_names(&self.path.join(&path))?.into_iter().map(|name| path.join(name)));
            } else if is_folder || !own.contains(&path) {
                foreign.push(path);
            }
        }
        Ok(foreign)
    }

    /// Returns somebody else's file that could not be moved to a successor with these files.
    pub(super) fn find_obstacle(&self, next: &FileSet) -> io::Result<Option<PathBuf>> {
        let next_files = next.0.keys().cloned().collect();
        let is_taken =
            |path: &Path| has_file_below(&next_files, path) || path.ancestors().any(|it| next_files.contains(it));
        // Moving a folder rewrites its entry `..`.
        let is_stuck = |place: PathBuf| {
            place.symlink_metadata().is_ok_and(|found| found.is_dir()) && access(&place, Access::WRITE_OK).is_err()
        };
        Ok(self.list_foreign(&next_files)?.into_iter().find(|path| is_taken(path) || is_stuck(self.path.join(path))))
    }

    pub(super) fn move_foreign_to(&self, successor: &Self) -> io::Result<()> {
        let move_one = |path: &PathBuf| {
            successor.create_parent(path)?;
            let place = successor.path.join(path);
            if place.symlink_metadata().is_ok() { Ok(()) } else { fs::rename(self.path.join(path), place) }
        };
        self.list_foreign(&successor.list_own()?)?.iter().map(move_one).fold(Ok(()), Result::and)
    }

    /// If other people's files are still here, it removes only its own, and fails.
    pub(super) fn remove(&self) -> io::Result<()> {
        let Some(foreign) = self.list_foreign(&BTreeSet::new())?.pop() else { return fs::remove_dir_all(&self.path) };
        for path in list_files(&self.path)?.intersection(&self.list_own()?) {
            fs::remove_file(self.path.join(path))?;
        }
        Err(io::Error::other(format!("{} in it was not written by render; move that away", foreign.display())))
    }
}

/// No key has such a name.
fn is_reserved(path: &Path) -> bool {
    path.as_os_str().as_bytes().starts_with(b"..")
}

fn has_file_below(files: &BTreeSet<PathBuf>, folder: &Path) -> bool {
    files.range(folder.to_owned()..).next().is_some_and(|file| file != folder && file.starts_with(folder))
}

/// Anybody may enter the folder, so the files' own modes decide who may read them.
fn create_folder(path: &Path, builder: &mut DirBuilder) -> io::Result<()> {
    with_umask_allowing(Mode::all(), || builder.mode(0o755).create(path))
}

/// Runs `create` with a umask that lets `permissions` through. A later chmod would not do: it clears the inherited
/// setgid bit of a folder whose group we are not in. The umask is the whole process's, but no other thread of `render`
/// creates files.
pub(super) fn with_umask_allowing<T>(permissions: Mode, create: impl FnOnce() -> T) -> T {
    let former = umask(Mode::RWXG | Mode::RWXO);
    umask(former - permissions);
    let created = create();
    umask(former);
    created
}

pub(super) fn list_names(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|found| Ok(found?.file_name().into())).collect()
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
