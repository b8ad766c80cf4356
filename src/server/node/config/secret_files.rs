//! Finds the files with keys and secrets that other users of the host can read.

use super::settings::Settings;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

const OTHERS_MAY_READ: u32 = 0o004;
const OTHERS_MAY_ENTER: u32 = 0o001;

/// Whether every user can read a file. Access for its group is how keys are shared on purpose.
pub(crate) fn is_world_readable(file: &Path) -> bool {
    let Ok(file) = file.canonicalize() else { return false };
    let allows = |path: &Path, bit: u32| std::fs::metadata(path).is_ok_and(|found| found.mode() & bit != 0);
    allows(&file, OTHERS_MAY_READ) && file.ancestors().skip(1).all(|folder| allows(folder, OTHERS_MAY_ENTER))
}

impl Settings {
    /// Returns the files that must stay secret, each with the setting that names it.
    pub(crate) fn list_secret_files(&self) -> Vec<(&'static str, PathBuf)> {
        let named = |name: &'static str| {
            let shown = self.shown.iter().find(|shown| shown.name == name && !shown.value.is_empty())?;
            Some((name, PathBuf::from(&shown.value)))
        };
        let files = [
            // Without a file of its own, a key is in that of its certificate.
            named("tls-key").or_else(|| named("tls-cert")),
            named("peer-tls-key").or_else(|| named("peer-tls-cert")),
            named("cluster-secret-file"),
            named("initial-root-password-file"),
            named("backup-key-file"),
            named("encryption-key-file"),
            named("old-encryption-key-file"),
            self.auth_token.as_ref().and_then(|token| Some(("auth-token", token.private.clone()?))),
        ];
        files.into_iter().flatten().collect()
    }
}
