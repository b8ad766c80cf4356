//! Turns the collected facts into findings. Every check is a pure function of its argument.

#[cfg(test)]
mod alert_tests;
mod apply;
mod autopilot;
mod connectivity;
mod damage;
mod encryption;
mod groups;
mod latency;
mod leases;
mod maintenance;
mod resources;
#[cfg(test)]
mod tests;
mod voters;

use super::facts::ClusterFacts;
use super::finding::Finding;

/// Maximum lag of a member that counts as caught up, since some entries are always in flight. A learner within it may
/// be promoted.
const LAG_ENTRIES_MAX: u64 = 1_000;

type Check = fn(&ClusterFacts) -> Vec<Finding>;

/// Equally urgent findings keep this order, which puts causes before their consequences.
const CHECKS: &[Check] = &[
    connectivity::check_wrong_cluster,
    connectivity::check_split_restore,
    connectivity::check_second_cluster,
    maintenance::check_certificates,
    maintenance::check_start_obstacles,
    maintenance::check_tls_handshakes,
    resources::check_disk_stalls,
    resources::check_storage_space,
    resources::check_memory,
    resources::check_namespace_limits,
    damage::check_damaged_logs,
    apply::check_stalls,
    connectivity::check_links,
    connectivity::check_quorum,
    groups::check_groups,
    connectivity::check_reachability,
    connectivity::check_silent_endpoints,
    connectivity::check_leader_agreement,
    autopilot::check_autopilot,
    connectivity::check_corrupt_members,
    connectivity::check_stopped_namespaces,
    resources::check_slow_fsyncs,
    connectivity::check_replication_lag,
    connectivity::check_clock_skew,
    connectivity::check_log_time,
    maintenance::check_access_control,
    maintenance::check_secret_files,
    encryption::check_encryption,
    encryption::check_earlier_backups,
    maintenance::check_backups,
    damage::check_lost_keys,
    damage::check_unrepaired_damage,
    damage::check_disk_wear,
    damage::check_scrubs,
    resources::check_snapshot_failures,
    resources::check_watch_lag,
    resources::check_open_file_limit,
    resources::check_rejected_requests,
    leases::check_delayed_renewals,
    leases::check_mass_expiry,
    connectivity::check_leader_changes,
    maintenance::check_settings_match,
    maintenance::check_secrets_match,
    maintenance::check_erasure,
    connectivity::check_versions,
    voters::check_voters_and_learners,
    maintenance::check_panics_and_audit_loss,
    maintenance::check_unoptimised_builds,
];

/// What can be checked if no member that answered has caught up. The rest would be about a cluster without voters.
const CHECKS_WITHOUT_VOTERS: &[Check] = &[
    connectivity::check_wrong_cluster,
    maintenance::check_certificates,
    maintenance::check_start_obstacles,
    maintenance::check_tls_handshakes,
    resources::check_disk_stalls,
    resources::check_storage_space,
    damage::check_damaged_logs,
    apply::check_stalls,
    connectivity::report_unknown_cluster,
    connectivity::check_silent_endpoints,
];

/// Runs all checks and returns the findings, most urgent first.
pub fn run_checks(examined: &ClusterFacts) -> Vec<Finding> {
    let knows_voters = examined.members.is_empty() || examined.voters().next().is_some();
    let checks = if knows_voters { CHECKS } else { CHECKS_WITHOUT_VOTERS };
    let mut findings: Vec<Finding> = checks.iter().flat_map(|check| check(examined)).collect();
    findings.sort_by_key(|finding| finding.level);
    findings
}
