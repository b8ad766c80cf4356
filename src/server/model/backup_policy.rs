//! What the cluster remembers of its continuous backups, from feature level 5 on. Each member has settings of its own, and
//! this is what they are held against. The alarms of the backups are here too. It must not know how backups are written.

use super::codec::Since;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The timeline that a cluster writes to until it finds another history there.
pub const FIRST_TIMELINE: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPolicy {
    /// An absolute path, or a URL without credentials.
    pub location: String,
    pub is_encrypted: bool,
    /// The public key of the age identity, or a word for any passphrase. `None` until all members have the same.
    #[serde(with = "Since::<6>")]
    pub key_id: Option<String>,
}

impl BackupPolicy {
    /// Returns the key that the backups in a location must have, if it is recorded.
    pub fn find_key_id(&self, location: &str) -> Option<&str> {
        self.key_id.as_deref().filter(|_| self.location == location.trim_end_matches('/'))
    }
}

/// How far group 0's backup went when its leader last listed its own location.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedEnd {
    pub timeline: u32,
    /// The newest log entry in any object.
    pub index: u64,
    /// How long ago the listing began.
    pub age: Duration,
}

/// What a backup alarm is about. It decides the doctor's advice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BackupTrouble {
    /// This member's settings differ from the cluster's.
    Settings,
    /// A copy of the cluster writes to the same location.
    Timeline,
    Key,
    /// This member's location is not the one that the leader writes to.
    Location,
    /// Anything else that keeps data from reaching the location.
    #[serde(other)]
    Upload,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupAlarm {
    pub trouble: BackupTrouble,
    pub text: String,
}

impl BackupTrouble {
    pub fn with_text(self, text: String) -> BackupAlarm {
        BackupAlarm { trouble: self, text }
    }
}

/// Says why a leader with this key uploads nothing.
pub fn describe_wrong_key(key_id: &str) -> String {
    format!(
        "this member leads with another key in --backup-key-file ({key_id}) than the backups have, so it uploads nothing"
    )
}
