//! A file in the user's state directory that belongs to one rendered file, and outlasts this process.
//!
//! Invariant: it is private, and never beside the rendered file. This module must not know what it holds.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use rustix::process::geteuid;
use sha2::{Digest as _, Sha256};
use std::fs::{DirBuilder, Metadata};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use tenure_shell::atomic_file::AtomicFile;
use tenure_shell::exit::CliError;

pub(super) struct StateFile {
    /// The start of its name.
    kind: &'static str,
    /// The rendered file.
    file: PathBuf,
}

impl StateFile {
    pub(super) fn new(kind: &'static str, file: &Path) -> Self {
        Self { kind, file: file.to_owned() }
    }

    pub(super) fn exists(&self) -> bool {
        self.find_copies().next().is_some()
    }

    pub(super) fn read(&self) -> Option<Vec<u8>> {
        self.find_copies().find_map(|copy| std::fs::read(copy).ok())
    }

    pub(super) fn remove(&self) {
        for copy in self.find_copies() {
            std::fs::remove_file(copy).ok();
        }
    }

    fn find_copies(&self) -> impl Iterator<Item = PathBuf> {
        self.list_places().filter(|place| is_in_own_directory(place) && place.exists())
    }

    pub(super) fn save(&self, contents: &[u8]) -> Result<(), CliError> {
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
        let name = format!("{}.{digest}", self.kind);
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
