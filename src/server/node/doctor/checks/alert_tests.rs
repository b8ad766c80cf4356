//! Holds `doctor` and the alert rules together: each rule's fault must get the rule's severity from `doctor` too.

use super::run_checks;
use super::tests::{
    certificates_expiring_at, healthy_cluster, leading_replica_mut, make_unreachable, report_mut, set_memory_percent,
};
use crate::doctor::facts::ClusterFacts;
use crate::doctor::finding::Level;
use serde_json::json;
use tenure_messages::cluster::vitals::{FlushCounts, NearLimit};

/// These rules are about Prometheus itself, or need more than one look at the cluster.
const WITHOUT_CHECK: &str = "NotScraped MemberNotScraped GroupStuck RequestsSlow GrpcSlow PeerSlow ProposalsFailed \
    CommitSlow StoreGrowing LeasesLate";

fn raise_alarm(all: &mut ClusterFacts, alarm: &str) {
    report_mut(all, 1).status.alarms = vec![alarm.to_owned()];
}

fn add_group(all: &mut ClusterFacts, leader: Option<&str>, state_of_n3: &str) {
    let replicas = [("n1", "leader"), ("n2", "follower"), ("n3", state_of_n3)];
    let replicas = replicas.map(|(member, state)| json!({ "member": member, "state": state, "role": "voter" }));
    let members = ["n1", "n2", "n3"];
    let group = json!({ "id": 1, "state": "ready", "leader": leader, "namespaces": 1, "members": members, "replicas": replicas });
    all.groups = vec![serde_json::from_value(group).unwrap()];
}

fn lose_leader(all: &mut ClusterFacts) {
    for own in all.members.iter_mut().filter_map(|member| member.report.as_mut()) {
        (own.status.leader, own.status.is_leader) = (None, false);
    }
}

/// Causes the fault that makes a rule fire at this severity. Returns the check that must report it.
fn cause_fault(all: &mut ClusterFacts, alert: &str, is_critical: bool) -> &'static str {
    let ((), check) = match alert {
        "InsufficientMembers" => {
            [2, 3].into_iter().for_each(|at| make_unreachable(all, at));
            (lose_leader(all), "no-quorum")
        }
        "MembersDown" => (make_unreachable(all, 3), "unreachable"),
        "NoLeader" => (lose_leader(all), "no-leader"),
        "GroupNoLeader" => (add_group(all, None, "follower"), "group-no-leader"),
        "GroupReplicaMissing" => {
            make_unreachable(all, 3);
            (add_group(all, Some("n1"), "unreachable"), "group-replica-down")
        }
        "LeaderChanges" => (leading_replica_mut(all).leader_changes = 4_000, "elections"),
        "FsyncSlow" => {
            let flushes = FlushCounts { all: 1_000, above_100_ms: 20, above_1_s: if is_critical { 20 } else { 0 } };
            (report_mut(all, 1).vitals.flushes = flushes, "flush")
        }
        "DiskStalled" => (raise_alarm(all, "slow-disk"), "disk-stall"),
        "QuotaLow" => (report_mut(all, 1).status.db_bytes_in_use = (2 << 30) / 100 * 96, "quota"),
        "NamespaceNearLimit" | "NamespaceFull" => {
            let (namespace, name) = ("a".to_owned(), "keys".to_owned());
            let near = NearLimit { namespace, name, used: 9, limit: 10, is_reached: alert == "NamespaceFull" };
            (report_mut(all, 1).vitals.near_limits.push(near), "namespace-limit")
        }
        "DiskLow" => (report_mut(all, 1).status.disk_free_bytes = Some(400 << 20), "disk"),
        "MemberDiskFull" => (report_mut(all, 1).status.disk_free_bytes = Some(200 << 20), "disk"),
        "MemoryLow" => (set_memory_percent(report_mut(all, 1), if is_critical { 92 } else { 80 }), "memory"),
        "MemoryFull" => {
            raise_alarm(all, "memory-full");
            (set_memory_percent(report_mut(all, 1), 85), "memory")
        }
        "StorageFull" => {
            report_mut(all, 1).status.db_bytes_in_use = 2 << 30;
            (raise_alarm(all, "storage-full"), "quota")
        }
        "ValuesDamaged" => (raise_alarm(all, "values-damaged"), "values-damaged"),
        "ApplyStalled" => (report_mut(all, 1).status.apply_stall = Some("log entry 7".to_owned()), "apply-stalled"),
        "StartBlocked" => (report_mut(all, 1).vitals.start_obstacles.push("no key".to_owned()), "start-blocked"),
        "LogDamaged" => (raise_alarm(all, "log-damaged"), "log-damaged"),
        "AutopilotBlocked" => {
            raise_alarm(all, "autopilot-blocked");
            report_mut(all, 1).status.autopilot = Some("on".to_owned());
            (report_mut(all, 1).status.autopilot_blockers = Some(vec!["no room".to_owned()]), "autopilot-blocked")
        }
        "SnapshotFailed" => (report_mut(all, 1).status.snapshot_failure = Some("no room".to_owned()), "snapshot"),
        "WatchersBehind" => {
            report_mut(all, 1).vitals_before_pause.watch_lag_revisions = 1_001;
            (report_mut(all, 1).vitals.watch_lag_revisions = 1_001, "watch-lag")
        }
        "Corrupt" => (raise_alarm(all, "corrupt"), "corrupt"),
        "WrongCluster" => (all.members[1].other_cluster = Some("c2".to_owned()), "wrong-cluster"),
        "SecondCluster" => (raise_alarm(all, "second-cluster"), "second-cluster"),
        "RenewalsDelayed" => (raise_alarm(all, "renewals-delayed"), "renewals-delayed"),
        "SplitRestore" => (raise_alarm(all, "split-restore"), "split-restore"),
        "NamespaceStopped" => (raise_alarm(all, "namespace-stopped"), "namespace-stopped"),
        "BackupBehind" => (raise_alarm(all, "backup-behind"), "backup-behind"),
        "BackupTooOld" | "GroupBackupTooOld" => {
            (leading_replica_mut(all).backup_image_time_seconds = 1, "backup-image")
        }
        "CertificateExpiring" => {
            let end = if is_critical { "2026-12-21T12:00:00Z" } else { "2026-12-30T12:00:00Z" };
            (report_mut(all, 1).status.certificates = certificates_expiring_at(end), "certificate")
        }
        "AuditLost" => (report_mut(all, 1).vitals.lost_audit_lines = 1, "audit"),
        _ => panic!("give Tenure{alert} a fault here, or list it in WITHOUT_CHECK"),
    };
    check
}

#[test]
fn doctor_and_the_alert_rules_agree_on_severities() {
    let rules = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/prometheus/alerts.yaml"));
    let (rules, mut compared) = (rules.unwrap(), 0);
    for rule in rules.split("- alert: Tenure").skip(1) {
        let (alert, is_critical) = (rule.lines().next().unwrap(), rule.contains("severity: critical"));
        // `doctor` does not report a stall that has ended.
        if WITHOUT_CHECK.split(' ').any(|name| name == alert) || (alert, is_critical) == ("DiskStalled", false) {
            continue;
        }
        let mut all = healthy_cluster(3);
        let check = cause_fault(&mut all, alert, is_critical);
        let level = run_checks(&all).iter().find(|finding| finding.check == check).map(|finding| finding.level);
        assert_eq!(level, Some(if is_critical { Level::Now } else { Level::Soon }), "Tenure{alert}");
        compared += 1;
    }
    assert!(compared > 25, "only {compared} rules were found");
}
