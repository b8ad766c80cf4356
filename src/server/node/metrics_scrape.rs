//! Collects this member's state for a metrics scrape.

use tenure_raft::Consensus;
use tenure_service::{
    APPLY_STALLED, AUTOPILOT_BLOCKED, BACKUP, CERTIFICATE, DISK_LOW, LOG_DAMAGED, MEMORY_FULL, MEMORY_LOW,
    NAMESPACE_STOPPED, RENEWALS_DELAYED, SECOND_CLUSTER, SNAPSHOT_FAILED, SPLIT_RESTORE, Service, VALUES_DAMAGED,
    WRONG_CLUSTER,
};
use tenure_telemetry::Metrics;
use tenure_telemetry::member::{MemberSample, ReplicationStatus};
use tenure_telemetry::recent::Reading;
use tenure_telemetry::totals::DurationSum;

/// Every alarm that `Status::alarms` can contain.
const ALARMS: [&str; 18] = [
    "storage-full",
    "corrupt",
    "slow-disk",
    SNAPSHOT_FAILED,
    CERTIFICATE,
    BACKUP,
    NAMESPACE_STOPPED,
    SPLIT_RESTORE,
    SECOND_CLUSTER,
    DISK_LOW,
    WRONG_CLUSTER,
    MEMORY_LOW,
    MEMORY_FULL,
    LOG_DAMAGED,
    VALUES_DAMAGED,
    AUTOPILOT_BLOCKED,
    RENEWALS_DELAYED,
    APPLY_STALLED,
];

pub(super) fn collect_for_metrics(service: &Service, consensus: &Consensus) -> MemberSample {
    let status = service.health().status();
    // A leader without a quorum hears from nobody, so it does not report which members are up.
    let states = if status.is_leader { consensus.roster().local_states() } else { None };
    let followed = states.into_iter().flatten().map(|state| ReplicationStatus {
        name: state.member.name,
        is_reachable: state.in_reach,
        lag_entries: state.lag,
    });
    MemberSample {
        files_bytes: status.db_bytes,
        logical_bytes: status.db_bytes_in_use,
        quota_bytes: status.quota_bytes,
        leases: status.leases,
        alarms: ALARMS.map(|alarm| (alarm, status.alarms.contains(&alarm))).into(),
        peers: consensus.roster().other_members().map(|peer| (peer.id, peer.member.name)).collect(),
        followed: followed.collect(),
    }
}

pub(super) fn read_totals(metrics: &Metrics, service: &Service, consensus: &Consensus) -> Reading {
    let replicas = service.groups().sample_metrics().replicas;
    let logs = replicas.iter().map(|replica| (replica.group, &replica.metrics)).chain([(0, metrics)]);
    let round_trips = consensus
        .roster()
        .other_members()
        .map(|peer| (peer.member.name, DurationSum::from_histogram(&metrics.peers.calls_to(peer.id).round_trip)));
    Reading {
        leader_changes: metrics.leader_changes.get(),
        refusals: logs.clone().map(|(_, of)| of.admission_refused.get()).sum(),
        mass_expired_leases: service.health().count_mass_expired_leases(),
        flushes: logs.map(|(group, of)| (group, DurationSum::from_histogram(&of.wal_fsync))).collect(),
        round_trips: round_trips.collect(),
    }
}
