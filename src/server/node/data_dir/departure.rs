//! Lets a member that was drained and removed join again when somebody starts it on its old data directory, as
//! Kubernetes does with the volume that it kept after scaling down.
//!
//! Invariants: only what every other member has too is deleted, so the replicas of other groups stay; the marker goes
//! last, so an interrupted start clears the directory again. It must not know why the member was removed.

use super::identity::DataDir;
use super::permissions::{
    AUTOPILOT_MARKER, DEPARTED_MARKER, IDENTITY_SUM_FILE, KEY_COPY_FILE, KEY_FILE, PEERS_FILE, RESTORE_MARKER,
};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use tenure_dial::internal::sync_dir;

pub(crate) fn mark_departed(root: &Path) -> io::Result<()> {
    File::create(root.join(DEPARTED_MARKER))?;
    sync_dir(root)
}

/// Empties a directory that has the marker. Returns whether it had.
pub(crate) fn clear_if_departed(data: &DataDir) -> io::Result<bool> {
    let marker = data.root.join(DEPARTED_MARKER);
    if !marker.try_exists()? {
        return Ok(false);
    }
    for dir in [data.wal(), data.snapshot()] {
        for entry in fs::read_dir(&dir)? {
            let path = entry?.path();
            if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
        }
        sync_dir(&dir)?;
    }
    for file in ["IDENTITY", IDENTITY_SUM_FILE, KEY_FILE, KEY_COPY_FILE, PEERS_FILE, RESTORE_MARKER, AUTOPILOT_MARKER]
        .map(|file| data.root.join(file))
    {
        if file.try_exists()? {
            fs::remove_file(file)?;
        }
    }
    sync_dir(&data.root)?;
    fs::remove_file(marker)?;
    sync_dir(&data.root).map(|()| true)
}
