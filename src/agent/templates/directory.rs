//! Replaces all files of a directory at once, with the layout and the steps of the kubelet's volumes. Programs that
//! watch their files rely on both.
//!
//! ```text
//! ..tenure.123/db/host      a generation: a complete set of files
//! ..data -> ..tenure.123    one rename of this link changes all files
//! db -> ..data/db           one link for each top-level file or folder
//! ```
//!
//! | Step of an update | What a kill leaves |
//! |---|---|
//! | 1. write a new generation | the old files, and a generation that nothing leads to |
//! | 2. rename `..data_tmp`, a link to it, to `..data` | the new files, but those of new entries have no link |
//! | 3. link new entries, and unlink deleted ones | the new files, and the old generation |
//! | 4. remove the old generation | the new files, and a part of the old generation |
//!
//! `tidy` takes steps 3 and 4. It looks only at the disk, so it also finishes the update of a killed process.
//!
//! Invariant: other people's files stay. This module must not know keys.

use super::file_set::{FileModes, FileSet};
use super::generation::{Generation, list_names, with_umask_allowing};
use rustix::fs::{FlockOperation, Mode, flock};
use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tenure_dial::internal::sync_dir;
use tenure_shell::exit::CliError;

pub(super) const CURRENT_LINK: &str = "..data";
const NEXT_LINK: &str = "..data_tmp";

pub(super) struct Directory<'a> {
    root: &'a Path,
    modes: FileModes,
    lock: OnceCell<File>,
    /// A rollout calls `tidy` while `--check` reads the new generation, which must not count as a leftover.
    has_new_generation: Cell<bool>,
}

/// A generation that is not current yet. It is removed unless it is committed.
pub(super) struct NewGeneration<'a> {
    directory: &'a Directory<'a>,
    generation: Generation,
}

impl<'a> Directory<'a> {
    pub(super) fn new(root: &'a Path, modes: FileModes) -> Self {
        Self { root, modes, lock: OnceCell::new(), has_new_generation: Cell::new(false) }
    }

    fn to_error(&self, error: &io::Error) -> CliError {
        CliError::io(&self.root.display().to_string(), error)
    }

    /// The lock keeps other processes of `render` out of the directory.
    fn create_and_lock(&self) -> Result<(), CliError> {
        // Whoever the user lets read the files must be able to reach them.
        let mut access = Mode::empty();
        access.set(Mode::RGRP | Mode::XGRP, self.modes.has_chosen(0o040));
        access.set(Mode::ROTH | Mode::XOTH, self.modes.has_chosen(0o004));
        let created = with_umask_allowing(access, || fs::create_dir_all(self.root));
        let file = created.and_then(|()| File::open(self.root)).map_err(|error| self.to_error(&error))?;
        // Other errors come from a file system without locks.
        if self.lock.get().is_none()
            && flock(&file, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::WOULDBLOCK)
        {
            return Err(CliError::other(format!("another render is writing to {}", self.root.display())));
        }
        self.lock.get_or_init(|| file);
        Ok(())
    }

    /// Fails if the link is somebody else's, or cannot be read. Then we cannot tell which generations are leftovers.
    fn find_current(&self) -> Result<Option<Generation>, CliError> {
        let current = match fs::read_link(self.root.join(CURRENT_LINK)) {
            Ok(name) => Generation::from_name(self.root, &name),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            // It is no link.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => None,
            Err(error) => return Err(self.to_error(&error)),
        };
        let current = current.ok_or_else(|| self.foreign_file_error(Path::new(CURRENT_LINK)))?;
        Ok(current.path.try_exists().map_err(|error| self.to_error(&error))?.then_some(current))
    }

    pub(super) fn read_current(&self) -> Option<FileSet> {
        self.find_current().ok()??.read()
    }

    /// Writes a new generation.
    pub(super) fn stage(&self, files: &FileSet) -> Result<NewGeneration<'_>, CliError> {
        self.create_and_lock()?;
        let entries: BTreeSet<_> = files.0.keys().filter_map(|path| path.iter().next()).collect();
        entries.into_iter().try_for_each(|name| self.check_place(name.as_ref()))?;
        if let Some(current) = self.find_current()?
            && let Some(obstacle) = current.find_obstacle(files).map_err(|error| self.to_error(&error))?
        {
            return Err(self.foreign_file_error(&obstacle));
        }
        let generation = Generation::create(self.root).map_err(|error| self.to_error(&error))?;
        let new = NewGeneration { directory: self, generation };
        self.has_new_generation.set(true);
        new.generation.write(files).map_err(|error| self.to_error(&error))?;
        Ok(new)
    }

    fn foreign_file_error(&self, path: &Path) -> CliError {
        CliError::other(format!("{} is in the way, and was not written by render", self.root.join(path).display()))
            .with_hint("move it away, or rename the key".to_owned())
    }

    fn is_own_link(&self, name: &Path) -> bool {
        fs::read_link(self.root.join(name)).is_ok_and(|target| target == to_link_target(name))
    }

    /// Fails if somebody else's file is where the link of a top-level entry belongs.
    fn check_place(&self, name: &Path) -> Result<(), CliError> {
        let place = self.root.join(name);
        let Ok(found) = place.symlink_metadata() else { return Ok(()) };
        let is_empty_folder = found.is_dir() && list_names(&place).is_ok_and(|names| names.is_empty());
        if is_empty_folder || self.is_own_link(name) { Ok(()) } else { Err(self.foreign_file_error(name)) }
    }

    /// Makes the links match the current generation, and removes all other generations. A step that fails does not
    /// keep the others from freeing space. `on_new_link` is called for each link that was missing.
    ///
    /// A generation that cannot be removed does not harm the current files, so its error is returned inside `Ok`.
    pub(super) fn tidy(&self, on_new_link: impl Fn()) -> Result<Option<CliError>, CliError> {
        if self.has_new_generation.get() || !self.root.exists() {
            return Ok(None);
        }
        self.create_and_lock()?;
        let current = self.find_current()?;
        let names = list_names(self.root).map_err(|error| self.to_error(&error))?;
        let generations = names.iter().filter_map(|name| Generation::from_name(self.root, name));
        let leftovers: Vec<_> = generations.filter(|generation| Some(generation) != current.as_ref()).collect();
        let linked = current.map_or(Ok(()), |current| {
            current.record_own_files().map_err(|error| self.to_error(&error))?;
            // Whatever cannot be moved makes `remove` fail below.
            leftovers.iter().for_each(|old| drop(old.move_foreign_to(&current)));
            self.update_links(&current, &names, on_new_link)
        });
        fs::remove_file(self.root.join(NEXT_LINK)).ok();
        let remove = |old: &Generation| old.remove().map_err(|it| CliError::io(&old.path.display().to_string(), &it));
        let removed = leftovers.iter().map(remove).fold(Ok(()), Result::and);
        linked.map(|()| removed.err())
    }

    fn update_links(&self, current: &Generation, names: &[PathBuf], on_new_link: impl Fn()) -> Result<(), CliError> {
        let entries = current.list_entries().map_err(|error| self.to_error(&error))?;
        let mut result = Ok(());
        for name in entries.iter().filter(|name| !self.is_own_link(name)) {
            let link = || self.create_link(name).map(|()| on_new_link()).map_err(|error| self.to_error(&error));
            result = result.and(self.check_place(name).and_then(|()| link()));
        }
        for name in names.iter().filter(|name| !entries.contains(*name) && self.is_own_link(name)) {
            result = result.and(fs::remove_file(self.root.join(name)).map_err(|error| self.to_error(&error)));
        }
        result
    }

    /// `check_place` must have accepted the name.
    fn create_link(&self, name: &Path) -> io::Result<()> {
        let link = self.root.join(name);
        if link.is_dir() {
            fs::remove_dir(&link)?;
        }
        symlink(to_link_target(name), link)
    }
}

impl NewGeneration<'_> {
    pub(super) fn path(&self) -> &Path {
        &self.generation.path
    }

    /// Makes it current. `Directory::tidy` must follow.
    pub(super) fn commit(self) -> Result<(), CliError> {
        let root = self.directory.root;
        self.generation
            .record_own_files()
            .and_then(|()| symlink(self.path().file_name().unwrap_or_default(), root.join(NEXT_LINK)))
            .and_then(|()| fs::rename(root.join(NEXT_LINK), root.join(CURRENT_LINK)))
            .and_then(|()| sync_dir(root))
            .map_err(|error| self.directory.to_error(&error))
    }
}

impl Drop for NewGeneration<'_> {
    fn drop(&mut self) {
        self.directory.has_new_generation.set(false);
        if self.directory.find_current().is_ok_and(|current| current.as_ref() != Some(&self.generation)) {
            fs::remove_file(self.directory.root.join(NEXT_LINK)).ok();
            self.generation.remove().ok();
        }
    }
}

fn to_link_target(path: &Path) -> PathBuf {
    Path::new(CURRENT_LINK).join(path)
}
