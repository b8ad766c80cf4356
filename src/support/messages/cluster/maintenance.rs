//! A member's status, settings and hash, and the results of a compaction, a restore and an erasure.

use super::Id;
use super::vitals::Vitals;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub name: String,
    pub id: Id,
    pub cluster_id: String,
    pub version: String,
    pub etcd_version: String,
    pub leader: Option<String>,
    pub is_leader: bool,
    pub learner: bool,
    pub term: u64,
    pub raft_index: u64,
    pub applied_index: u64,
    pub revision: i64,
    pub compacted_revision: i64,
    pub feature_level: u32,
    /// The highest supported feature level.
    pub feature_level_max: u32,
    pub db_bytes: u64,
    pub db_bytes_in_use: u64,
    pub quota_bytes: u64,
    pub keys: u64,
    pub leases: u64,
    pub watchers: u64,
    pub uptime_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_total_bytes: Option<u64>,
    pub time: Option<String>,
    pub alarms: Vec<String>,
    /// `None` while autopilot is off, and so are its blockers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autopilot: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autopilot_blockers: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub broken_links: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost_keys: Vec<LostKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_trouble: Option<BackupTrouble>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_failure: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub apply_stall: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<Certificate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_failure: Option<String>,
    /// `None` if the member encrypts nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// They are sent only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vitals: Option<Box<Vitals>>,
}

impl Status {
    pub fn has_alarm(&self, alarm: &str) -> bool {
        self.alarms.iter().any(|raised| raised == alarm)
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LostKey {
    pub namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    pub mod_revision: i64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BackupTrouble {
    Settings,
    Timeline,
    Key,
    Location,
    #[serde(other)]
    Upload,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Encryption {
    pub state: EncryptionState,
    /// A file in the data directory that is left from before the last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_file: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EncryptionState {
    /// Every file has the newest data key.
    On,
    TurningOn,
    /// Every file is encrypted, but some have an older data key.
    ChangingKey,
    TurningOff,
    /// A state of a later release.
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Certificate {
    pub usage: String,
    pub subject: String,
    pub not_after: String,
}

/// What readers use of `/v1/config`.
#[derive(Debug, Deserialize)]
pub struct Settings {
    pub settings: Vec<Setting>,
    #[serde(default)]
    pub directory: PathBuf,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
pub struct Setting {
    pub name: String,
    pub value: Option<String>,
    pub source: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct HashReply {
    /// 32 lower-case hex digits.
    pub hash: String,
    pub revision: i64,
    pub compacted_revision: i64,
    pub applied_index: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Compaction {
    pub compacted_revision: i64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Restored {
    pub revision: i64,
    pub backup_time: String,
    pub left_out: serde_json::Value,
    pub restored_accounts: Vec<String>,
    /// Release 0.8.0 does not send this.
    #[serde(default)]
    pub kept_rules: Vec<KeptRule>,
    pub missing_members: Vec<String>,
}

/// A guard or a schema that a restore leaves as it is, and that differs from the backup's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptRule {
    pub namespace: String,
    pub kind: RuleKind,
    pub prefix: String,
    /// What has happened to the rule since the backup.
    pub change: RuleChange,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RuleKind {
    Guard,
    Schema,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RuleChange {
    Added,
    Changed,
    Removed,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct EraseStatus {
    /// The newest erasure that a member knows of, or 0.
    pub id: u64,
    pub state: EraseState,
    pub members: Vec<MemberErasure>,
    /// The locations of the continuous backups, which are not erased.
    pub backups: BTreeSet<String>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberErasure {
    pub name: String,
    pub state: EraseState,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    pub problems: Vec<String>,
    pub deleted_replicas: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EraseState {
    Done,
    Running,
    /// Only a member has this state. It makes the erasure incomplete.
    Unreachable,
    #[serde(other)]
    Incomplete,
}
