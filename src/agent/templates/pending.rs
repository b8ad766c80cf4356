//! Remembers that a file's reload is due, and what the file held before, so that both outlast this process.
//!
//! Invariant: nothing is put beside the file, because a program may load its whole directory. The copy is private.
//! This module must not know how a program is reloaded.

use super::state_file::StateFile;
use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};
use std::path::PathBuf;
use tenure_shell::exit::CliError;

/// An extended attribute of the file. It keeps the reload due if the copy is lost, as when a container is replaced.
const DUE_ATTRIBUTE: &str = "user.tenure.reload-due";

pub(super) struct PendingReload {
    file: PathBuf,
    copy: StateFile,
}

impl PendingReload {
    pub(super) fn load(file: PathBuf) -> Self {
        let pending = Self { copy: StateFile::new("before-reload", &file), file };
        // A copy that has outlasted its file must not become the fallback of a new one.
        if !pending.file.exists() {
            pending.clear();
        }
        pending
    }

    pub(super) fn is_due(&self) -> bool {
        self.copy.exists() || self.has_due_attribute()
    }

    /// The contents are empty if there was no file.
    pub(super) fn read_former(&self) -> Option<Vec<u8>> {
        self.copy.read()
    }

    /// Keeps the file's contents, unless older ones are still kept.
    pub(super) fn save_former(&self, read: impl FnOnce() -> Option<Vec<u8>>) -> Result<(), CliError> {
        if self.copy.exists() {
            return Ok(());
        }
        self.copy.save(&read().unwrap_or_default())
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
        self.copy.remove();
    }

    fn has_due_attribute(&self) -> bool {
        getxattr(&self.file, DUE_ATTRIBUTE, &mut [0_u8][..]).is_ok()
    }
}
