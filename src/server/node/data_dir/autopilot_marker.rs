//! Remembers that this member has created its cluster with `--autopilot`, until the cluster has applied that. Without
//! the marker, a restart in between could not tell the new cluster from an old one, where the flag has no effect.
//!
//! Invariant: the marker is durable before the cluster's first log entry. It must not know how autopilot is turned on.

use super::permissions::AUTOPILOT_MARKER;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use tenure_dial::internal::sync_dir;

pub(crate) fn create(root: &Path) -> io::Result<()> {
    File::create(root.join(AUTOPILOT_MARKER))?;
    sync_dir(root)
}

pub(crate) fn exists(root: &Path) -> bool {
    root.join(AUTOPILOT_MARKER).exists()
}

/// The removal need not be durable, because a repeated request to turn autopilot on changes nothing.
pub(crate) fn remove(root: &Path) -> io::Result<()> {
    fs::remove_file(root.join(AUTOPILOT_MARKER))
}
