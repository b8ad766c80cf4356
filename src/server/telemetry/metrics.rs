//! Every metric of a node, with its name and what it counts.

use super::SECONDS;
use super::peers::PeerMetrics;
use prometheus_client::metrics::{counter::Counter, gauge::Gauge, histogram::Histogram};
use prometheus_client::registry::{Registry, Unit};
use std::sync::atomic::AtomicU64;

/// A node's metrics. Cloning is cheap, because every metric is a shared handle.
#[derive(Debug, Clone)]
pub struct Metrics {
    pub wal_fsync: Histogram,
    pub wal_bytes: Counter,
    pub wal_stall: Gauge<f64, AtomicU64>,
    pub wal_stalls: Counter,
    pub proposals_committed: Counter,
    pub proposals_failed: Counter,
    pub proposals_pending: Gauge,
    pub batch_proposals: Histogram,
    pub apply_duration: Histogram,
    pub engine_commit: Histogram,
    pub snapshot_build: Histogram,
    pub revision: Gauge,
    pub compacted_revision: Gauge,
    pub keys: Gauge,
    pub logical_bytes: Gauge,
    pub has_leader: Gauge,
    pub is_leader: Gauge,
    pub leader_changes: Counter,
    pub state_comparisons: Counter,
    pub state_agreed_index: Gauge,
    pub corrupt: Gauge,
    pub watchers: Gauge,
    pub watch_events: Counter,
    pub watch_catchups: Counter,
    pub admission_refused: Counter,
    pub backup_lag: Gauge<f64, AtomicU64>,
    pub backup_image_time: Gauge,
    /// Only `doctor` reads it.
    pub backup_unencrypted_objects: Gauge,
    pub backup_failures: Counter,
    pub audit_lines: Counter,
    pub audit_lost: Counter,
    pub leases_expired: Counter,
    pub lease_keepalives: Counter,
    pub claim_waiters: Gauge,
    pub claim_handovers: Counter,
    pub claim_wait: Histogram,
    pub lease_lateness: Histogram,
    pub disk_free: Gauge,
    pub disk_reserve: Gauge,
    pub peers: PeerMetrics,
}

impl Metrics {
    /// Creates all metrics and registers them under `tenure_…`.
    #[must_use]
    pub fn new(registry: &mut Registry) -> Self {
        let registry = registry.sub_registry_with_prefix("tenure");
        let mut counter = |name: &str, help: &str| {
            let metric = Counter::default();
            registry.register(name, help, metric.clone());
            metric
        };
        let proposals_committed = counter("raft_proposals_committed", "Completed writes");
        let proposals_failed =
            counter("raft_proposals_failed", "Writes that failed as unavailable, and may have been applied");
        let leader_changes = counter("raft_leader_changes", "Leader changes seen");
        let state_comparisons =
            counter("state_comparisons", "Comparisons of the members' states by this member, leading");
        let watch_events = counter("watch_events", "Events delivered to watch streams");
        let watch_catchups = counter("watch_catchups", "Times a watcher fell behind and was served from history");
        let audit_lines = counter("audit_lines", "Lines of the audit log");
        let backup_failures = counter("backup_failures", "Times the backup could not go on and tried again");
        let audit_lost = counter("audit_lost", "Lines of the audit log that could not be written");
        let admission_refused =
            counter("admission_refused", "Requests refused, and watchers cut off, for lack of memory or connections");
        let wal_stalls =
            counter("wal_stalls", "Times the log's disk hung for two election timeouts, or the state's disk for 10 s");
        let leases_expired = counter("leases_expired", "Leases that expired while this member was the leader");
        let claim_handovers = counter("claim_handovers", "Claims that were waited for and came to hold");
        let lease_keepalives = counter("lease_keepalives", "Renewals of leases that were answered");
        let wal_bytes = Counter::default();
        registry.register_with_unit("wal_written", "Bytes written to the log", Unit::Bytes, wal_bytes.clone());
        let mut gauge = |name: &str, help: &str| {
            let metric = Gauge::default();
            registry.register(name, help, metric.clone());
            metric
        };
        let proposals_pending = gauge("raft_proposals_pending", "Proposals waiting for their outcome");
        let revision = gauge("store_revision", "Current revision of the default namespace");
        let compacted_revision =
            gauge("store_compacted_revision", "Newest compacted revision of the default namespace");
        let keys = gauge("store_keys", "Keys in the default namespace");
        let has_leader = gauge("raft_has_leader", "1 if this member is in contact with a leader that has a quorum");
        let is_leader = gauge("raft_is_leader", "1 if this member leads");
        let state_agreed_index = gauge("state_agreed_index", "Newest log entry at which the states were found equal");
        let corrupt = gauge("state_corrupt", "1 if this member's state differs, or may differ, from the majority's");
        let claim_waiters = gauge("claim_waiters", "Calls that wait for a lock, semaphore or election");
        let watchers = gauge("watch_streams", "Open watch streams and blocking reads");
        let logical_bytes = Gauge::default();
        registry.register_with_unit(
            "store_logical",
            "Keys and history of the default namespace, as the quota counts them",
            Unit::Bytes,
            logical_bytes.clone(),
        );
        let backup_lag = Gauge::<f64, AtomicU64>::default();
        let help = "Age of the oldest write that is not backed up. The leader reports it, or a member without one";
        registry.register_with_unit("backup_lag", help, Unit::Seconds, backup_lag.clone());
        let backup_image_time = Gauge::default();
        let help = "Unix time of the newest verified image in the backup. Only the leader reports it";
        registry.register_with_unit("backup_image_time", help, Unit::Seconds, backup_image_time.clone());
        let (disk_free, disk_reserve) = (Gauge::default(), Gauge::default());
        let help = "Free space on the disk of the data directory";
        registry.register_with_unit("disk_free", help, Unit::Bytes, disk_free.clone());
        let help = "With less free disk space than this, the member counts as nearly full";
        registry.register_with_unit("disk_reserve", help, Unit::Bytes, disk_reserve.clone());
        let peers = PeerMetrics::default();
        let help = "Bytes of messages to other members";
        registry.register_with_unit("peer_sent", help, Unit::Bytes, peers.sent_bytes.clone());
        let help = "Bytes of messages from other members";
        registry.register_with_unit("peer_received", help, Unit::Bytes, peers.received_bytes.clone());
        registry.register("build", "The release that runs", super::build_info::new_info_metric());
        let wal_stall = Gauge::<f64, AtomicU64>::default();
        let help = "How long a disk has hung, once that counts as a stall; otherwise 0";
        registry.register_with_unit("wal_stall", help, Unit::Seconds, wal_stall.clone());
        let mut seconds = |name: &str, help: &str| {
            let metric = Histogram::new(SECONDS);
            registry.register_with_unit(name, help, Unit::Seconds, metric.clone());
            metric
        };
        let wal_fsync = seconds("wal_fsync_duration", "Time of one flush of the log: its write and fdatasync");
        let apply_duration = seconds("apply_duration", "Time to apply one log entry");
        let engine_commit =
            seconds("engine_commit_duration", "Time to write history, which happens after the response");
        let snapshot_build = seconds("snapshot_build_duration", "Time to write one Raft snapshot");
        let claim_wait = seconds("claim_wait", "From queueing a claim to holding it, for calls that waited");
        let lease_lateness = seconds("lease_expiry_lateness", "From a lease's end to the deletion of its keys");
        let batch_proposals = Histogram::new([1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0]);
        registry.register("raft_batch_proposals", "Proposals in one log entry", batch_proposals.clone());
        Self {
            wal_fsync,
            wal_bytes,
            wal_stall,
            wal_stalls,
            proposals_committed,
            proposals_failed,
            proposals_pending,
            batch_proposals,
            apply_duration,
            engine_commit,
            snapshot_build,
            revision,
            compacted_revision,
            keys,
            logical_bytes,
            has_leader,
            is_leader,
            leader_changes,
            state_comparisons,
            state_agreed_index,
            corrupt,
            watchers,
            watch_events,
            watch_catchups,
            admission_refused,
            backup_lag,
            backup_image_time,
            backup_unencrypted_objects: Gauge::default(),
            backup_failures,
            audit_lines,
            audit_lost,
            leases_expired,
            lease_keepalives,
            claim_waiters,
            claim_handovers,
            claim_wait,
            lease_lateness,
            disk_free,
            disk_reserve,
            peers,
        }
    }
}
