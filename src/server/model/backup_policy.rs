//! What the cluster remembers of its continuous backups, from feature level 5 on. Each member has settings of its own, and
//! this is what they are held against. It must not know how backups are written.

use serde::{Deserialize, Serialize};

/// The timeline that a cluster writes to until it finds another history there.
pub(crate) const FIRST_TIMELINE: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupPolicy {
    /// An absolute path, or a URL without credentials.
    pub(crate) location: String,
    pub(crate) is_encrypted: bool,
}
