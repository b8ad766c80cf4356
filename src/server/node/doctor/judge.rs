//! Turns the collected facts into findings. Every check is a pure function of its argument.

mod care;
mod groups;
mod reach;
mod room;
#[cfg(test)]
mod tests;

use super::facts::ClusterFacts;
use super::finding::Finding;

type Check = fn(&ClusterFacts) -> Vec<Finding>;

/// Equally urgent findings keep this order, which puts causes before their consequences.
const CHECKS: &[Check] = &[
    reach::check_wrong_cluster,
    reach::check_split_restore,
    care::check_certificates,
    care::check_tls_handshakes,
    room::check_disk_stalls,
    room::check_storage_space,
    reach::check_quorum,
    groups::check_groups,
    reach::check_reachability,
    reach::check_corruption_alarms,
    room::check_slow_fsyncs,
    reach::check_replication_lag,
    reach::check_clock_skew,
    care::check_access_control,
    care::check_backups,
    room::check_snapshot_failures,
    room::check_watch_lag,
    room::check_open_file_limit,
    room::check_rejected_requests,
    reach::check_leader_changes,
    care::check_settings_match,
    reach::check_versions,
    reach::check_voters_and_learners,
    care::check_panics_and_audit_loss,
];

/// Runs all checks and returns the findings, most urgent first.
pub fn run_checks(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings: Vec<Finding> = CHECKS.iter().flat_map(|check| check(examined)).collect();
    findings.sort_by_key(|finding| finding.level);
    findings
}
