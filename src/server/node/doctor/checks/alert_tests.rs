//! Holds `doctor` and the alert rules together: each rule's fault must get the rule's severity from `doctor` too.

use super::run_checks;
use super::tests::{certificates_expiring_at, healthy_cluster, make_unreachable, report_mut, set_memory_percent};
use crate::doctor::facts::ClusterFacts;
use crate::doctor::finding::Level;
use crate::doctor::metrics_page::Metrics;
use serde_json::json;

/// These rules are about Prometheus itself, or need more than one look at the cluster.
const WITHOUT_CHECK: &str = "NotScraped MemberNotScraped GroupStuck RequestsSlow GrpcSlow PeerSlow ProposalsFailed \
    CommitSlow StoreGrowing LeasesLate";

fn raise_alarm(all: &mut ClusterFacts, alarm: &str) {
    report_mut(all, 1).status.alarms = vec![alarm.to_owned()];
}

fn set_metrics(all: &mut ClusterFacts, page: &str) {
    let leader = report_mut(all, 1);
    (leader.metrics_before, leader.metrics_after) = (Metrics::parse(page), Metrics::parse(page));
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
        "LeaderChanges" => (set_metrics(all, "tenure_raft_leader_changes_total 4000"), "elections"),
        "FsyncSlow" => {
            let (name, below_1_s) = ("tenure_wal_fsync_duration_seconds", if is_critical { 980 } else { 1_000 });
            let buckets = format!("{name}_bucket{{le=\"0.1\"}} 980\n{name}_bucket{{le=\"1.0\"}} {below_1_s}");
            (set_metrics(all, &format!("{name}_count 1000\n{buckets}")), "flush")
        }
        "DiskStalled" => (raise_alarm(all, "slow-disk"), "disk-stall"),
        "QuotaLow" => (report_mut(all, 1).status.db_bytes_in_use = (2 << 30) / 100 * 96, "quota"),
        "NamespaceNearLimit" | "NamespaceFull" => {
            let labels = r#"{tenure_namespace="a",limit="keys"}"#;
            let samples = [("usage", 9), ("limit", 10), ("limit_reached", u8::from(alert == "NamespaceFull"))];
            let page = samples.map(|(name, value)| format!("tenure_namespace_{name}{labels} {value}\n")).concat();
            (set_metrics(all, &page), "namespace-limit")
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
        "LogDamaged" => (raise_alarm(all, "log-damaged"), "log-damaged"),
        "AutopilotBlocked" => {
            raise_alarm(all, "autopilot-blocked");
            report_mut(all, 1).status.autopilot = Some("on".to_owned());
            (report_mut(all, 1).status.autopilot_blockers = Some(vec!["no room".to_owned()]), "autopilot-blocked")
        }
        "SnapshotFailed" => (report_mut(all, 1).status.snapshot_failure = Some("no room".to_owned()), "snapshot"),
        "WatchersBehind" => (set_metrics(all, "tenure_watch_lag_revisions 1001"), "watch-lag"),
        "Corrupt" => (raise_alarm(all, "corrupt"), "corrupt"),
        "WrongCluster" => (all.members[1].other_cluster = Some("c2".to_owned()), "wrong-cluster"),
        "SecondCluster" => (raise_alarm(all, "second-cluster"), "second-cluster"),
        "RenewalsDelayed" => (raise_alarm(all, "renewals-delayed"), "renewals-delayed"),
        "SplitRestore" => (raise_alarm(all, "split-restore"), "split-restore"),
        "NamespaceStopped" => (raise_alarm(all, "namespace-stopped"), "namespace-stopped"),
        "BackupBehind" => (raise_alarm(all, "backup-behind"), "backup-behind"),
        "BackupTooOld" | "GroupBackupTooOld" => {
            (set_metrics(all, "tenure_backup_image_time_seconds 1"), "backup-image")
        }
        "CertificateExpiring" => {
            let end = if is_critical { "2026-12-21T12:00:00Z" } else { "2026-12-30T12:00:00Z" };
            (report_mut(all, 1).status.certificates = certificates_expiring_at(end), "certificate")
        }
        "AuditLost" => (set_metrics(all, "tenure_audit_lost_total 1"), "audit"),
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
