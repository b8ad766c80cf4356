//! The restores that a group has announced in its log, and that may still be activated.
//!
//! A restore's entry names a file that is not in the log. Invariant: the entry takes effect only while its restore is
//! open, and is otherwise refused without the file. So the log alone says which files a member must keep. This module
//! must not know how a file gets to the members.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// It is never reused within a group.
pub type RestoreId = u64;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreTable {
    last_id: RestoreId,
    pub open: BTreeMap<RestoreId, OpenRestore>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenRestore {
    /// The replica that has received the backup, and runs the restore.
    pub owner: u64,
    pub digest: [u8; 32],
}

impl RestoreTable {
    pub fn begin(&mut self, restore: OpenRestore) -> RestoreId {
        self.last_id += 1;
        self.open.insert(self.last_id, restore);
        self.last_id
    }

    pub fn needs_file(&self, digest: &[u8; 32]) -> bool {
        self.open.values().any(|restore| restore.digest == *digest)
    }
}
