//! Remembers that a file's reload is due, and what the file held before, so that both outlast this process.
//!
//! Invariant: nothing is put beside the file, because a program may load its whole directory. The copy is private.
//! This module must not know how a program is reloaded.

use crate::commands::transfer::export::AtomicFile;
use crate::exit::CliError;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};
use rustix::process::geteuid;
use sha2::{Digest as _, Sha256};
use std::fs::{DirBuilder, Metadata};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

/// An extended attribute of the file. It keeps the reload due if the copy is lost, as when a container is replaced.
const DUE_ATTRIBUTE: &str = "user.tenure.reload-due";

pub(super) struct PendingReload {
    file: PathBuf,
}

impl PendingReload {
    pub(super) fn load(file: PathBuf) -> Self {
        let pending = Self { file };
        // A copy that has outlasted its file must not become the fallback of a new one.
        if !pending.file.exists() {
            pending.clear();
        }
        pending
    }

    pub(super) fn is_due(&self) -> bool {
        self.find_copies().next().is_some() || self.has_due_attribute()
    }

    /// The contents are empty if there was no file.
    pub(super) fn read_former(&self) -> Option<Vec<u8>> {
        self.find_copies().find_map(|copy| std::fs::read(copy).ok())
    }

    /// Keeps the file's contents, unless older ones are still kept.
    pub(super) fn save_former(&self, read: impl FnOnce() -> Option<Vec<u8>>) -> Result<(), CliError> {
        if self.find_copies().next().is_some() {
            return Ok(());
        }
        self.save_copy(&read().unwrap_or_default())
    }

    /// Does nothing on a file system without extended attributes.
    pub(super) fn set_due_attribute(&self) {
        setxattr(&self.file, DUE_ATTRIBUTE, b"1", XattrFlags::empty()).ok();
    }

    /// If this fails, the next start merely reloads once more.
    pub(super) fn clear(&self) {
        if self.has_due_attribute() {
            removexattr(&self.file, DUE_ATTRIBUTE).ok();
        }
        for copy in self.find_copies() {
            std::fs::remove_file(copy).ok();
        }
    }

    fn has_due_attribute(&self) -> bool {
        getxattr(&self.file, DUE_ATTRIBUTE, &mut [0_u8][..]).is_ok()
    }

    fn find_copies(&self) -> impl Iterator<Item = PathBuf> {
        self.list_places().filter(|place| is_in_own_directory(place) && place.exists())
    }

    fn save_copy(&self, contents: &[u8]) -> Result<(), CliError> {
        let create = |place: PathBuf| {
            DirBuilder::new().recursive(true).mode(0o700).create(place.parent()?).ok()?;
            is_in_own_directory(&place).then(|| AtomicFile::create(&place).ok())?
        };
        let copy = self.list_places().find_map(create);
        let mut copy = copy.ok_or_else(|| CliError::other("set XDG_STATE_HOME to a directory that you can write"))?;
        copy.write_bytes(contents)?;
        copy.commit()
    }

    /// Returns the paths that the copy may have, the best first.
    fn list_places(&self) -> impl Iterator<Item = PathBuf> {
        // The file itself may not exist yet.
        let directory = std::fs::canonicalize(self.file.with_file_name(".")).unwrap_or_default();
        let file = directory.join(self.file.file_name().unwrap_or_default());
        let digest = BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(file.as_os_str().as_encoded_bytes()));
        let name = format!("before-reload.{digest}");
        let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|state| state.is_absolute());
        // Under sudo, HOME may be somebody else's. Several hosts may share it.
        let home = std::env::home_dir().filter(|home| home.metadata().is_ok_and(|home| is_own_directory(&home)));
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let places = [
            state.map(|state| state.join(format!("tenure/{name}"))),
            home.map(|home| home.join(format!(".local/state/tenure/{name}.{host}"))),
            Some(std::env::temp_dir().join(format!("tenure-{}/{name}", geteuid().as_raw()))),
        ];
        places.into_iter().flatten()
    }
}

/// Another user who made the directory could choose what the program falls back to.
fn is_in_own_directory(path: &Path) -> bool {
    path.parent().and_then(|parent| parent.symlink_metadata().ok()).is_some_and(|parent| is_own_directory(&parent))
}

fn is_own_directory(metadata: &Metadata) -> bool {
    metadata.is_dir() && metadata.uid() == geteuid().as_raw()
}
