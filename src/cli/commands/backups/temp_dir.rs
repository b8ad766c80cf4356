//! A temporary directory for the files of a restore. It must not know what they hold.

use std::path::{Path, PathBuf};

/// The path of a temporary directory, which is deleted when this is dropped.
pub(super) struct TempDirGuard(PathBuf);

impl TempDirGuard {
    pub(in crate::commands) fn new(purpose: &str) -> Self {
        Self(std::env::temp_dir().join(format!("tenure-{purpose}-{}", std::process::id())))
    }

    pub(in crate::commands) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDirGuard {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}
