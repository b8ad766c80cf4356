//! What a member measures about itself for `doctor`. Counts are totals since the member started, unless they say
//! otherwise. A field that a member does not send reads as 0, which must never cause a finding by itself.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Vitals {
    pub is_unoptimised: bool,
    pub memory_used_bytes: u64,
    /// 0 if the member has no limit.
    pub memory_limit_bytes: u64,
    pub disk_reserve_bytes: u64,
    pub open_files: u64,
    /// 0 if the system does not report it.
    pub open_files_max: u64,
    pub log_time_ahead_seconds: u64,
    /// The lag of the slowest watch in any group.
    pub watch_lag_revisions: u64,
    /// Requests that any group has refused for lack of memory or connections.
    pub refusals: u64,
    pub panics: u64,
    pub lost_audit_lines: u64,
    /// Snapshots of the whole cluster that clients have requested.
    pub snapshots_sent: u64,
    /// It is equal on members with the same cluster secret, and 0 without one.
    pub cluster_secret_checksum: u64,
    pub is_erasure_incomplete: bool,
    /// Whether the cluster has groups other than 0, on any member.
    pub has_other_groups: bool,
    /// What is wrong with the backups of the groups that the member leads.
    pub backup_warning: Option<String>,
    /// The settings whose secret files every user of the host can read.
    pub exposed_secret_files: Vec<String>,
    /// Why the member could not start again, besides its certificates.
    pub start_obstacles: Vec<String>,
    pub stopped_namespaces: Vec<String>,
    pub near_limits: Vec<NearLimit>,
    /// The member's replicas by their groups, including group 0.
    pub replicas: BTreeMap<u64, ReplicaVitals>,
    pub flushes: FlushCounts,
    pub recent: RecentVitals,
    pub damage: DamageVitals,
}

impl Vitals {
    /// Returns zeros if the member has no replica of the group.
    pub fn replica(&self, group: u64) -> ReplicaVitals {
        self.replicas.get(&group).copied().unwrap_or_default()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaVitals {
    /// It is 0 for group 0, whose index is in the status.
    pub applied_index: u64,
    pub leader_changes: u64,
    /// The Unix time of the newest verified image in the backup. Only the group's leader knows it.
    pub backup_image_time_seconds: u64,
    /// The objects in the backup from before it had a key. Only the group's leader knows them.
    pub unencrypted_backup_objects: u64,
}

/// A limit that a namespace has reached, or is near.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NearLimit {
    pub namespace: String,
    /// What is limited, such as `keys`.
    pub name: String,
    pub used: u64,
    pub limit: u64,
    pub is_reached: bool,
}

/// The flushes of the logs of all groups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FlushCounts {
    pub all: u64,
    pub above_100_ms: u64,
    pub above_1_s: u64,
}

/// What has happened in the last ten minutes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecentVitals {
    pub leader_changes: u64,
    pub refusals: u64,
    /// Leases that expired together with many others.
    pub mass_expired_leases: u64,
    /// The mean time of the latest flushes in the slowest group.
    pub flush_seconds: f64,
    /// The mean time of the latest heartbeats, by the peer's name.
    pub round_trip_seconds: BTreeMap<String, f64>,
}

/// Damage to the member's files, in all of its groups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DamageVitals {
    /// How often damaged data was found, at most once a minute.
    pub incidents: u64,
    pub repaired: u64,
    pub unrepaired: u64,
    pub blocked_replicas: u64,
    pub lost_versions: u64,
    pub lost_keys: u64,
    /// The Unix time at which the last scrub ended, or 0.
    pub scrub_end_time_seconds: u64,
}
