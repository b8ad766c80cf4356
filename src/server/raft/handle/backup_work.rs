//! What a group's continuous backup is doing on this replica, so that an erasure or a purge can wait for it.
//!
//! This module must not know where backups are stored.

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub struct BackupWork {
    /// The first entry that has yet to be shipped, or `None` unless this replica ships the log.
    next_entry: Mutex<Option<u64>>,
    /// Held while an image is uploaded and read back.
    pub image_lock: tokio::sync::Mutex<()>,
}

impl BackupWork {
    pub fn set_next_entry(&self, index: Option<u64>) {
        *self.next_entry.lock() = index;
    }

    pub(super) fn next_entry(&self) -> Option<u64> {
        *self.next_entry.lock()
    }

    pub fn has_shipped(&self, index: u64) -> bool {
        self.next_entry().is_some_and(|next| next > index)
    }

    pub(super) fn needs_entry(&self, index: u64) -> bool {
        self.next_entry().is_some_and(|next| next <= index)
    }
}
