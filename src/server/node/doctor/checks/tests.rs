//! Tests every check by changing one thing in a healthy cluster.

use super::run_checks;
use crate::config::KEYS;
use crate::doctor::facts::{
    ClockOffset, ClusterFacts, ForeignStore, MemberFacts, MemberReport, SilentEndpoint, index_settings,
    resolve_wildcard_host,
};
use crate::doctor::finding::{Finding, Level};
use tenure_messages::cluster::vitals::{DamageVitals, FlushCounts, ReplicaVitals, Vitals};
use tenure_messages::cluster::{Certificate, ClusterMember, Id, LostKey, MemberRole, MemberStanding, Setting, Status};

const DAY_MS: u64 = 24 * 3_600_000;

/// Returns a healthy member with default settings, except for its name and `backup-to`.
fn healthy_member_report(name: &str, is_leader: bool) -> MemberReport {
    let status = Status {
        name: name.to_owned(),
        leader: Some("n1".to_owned()),
        is_leader,
        feature_level: 3,
        feature_level_max: 3,
        db_bytes: 1 << 27,
        db_bytes_in_use: 1 << 20,
        quota_bytes: 2 << 30,
        disk_free_bytes: Some(50 << 30),
        disk_total_bytes: Some(100 << 30),
        uptime_ms: 10 * DAY_MS,
        time: Some("2026-12-20T12:00:00.000Z".to_owned()),
        ..Status::default()
    };
    let setting = |name: &str, value: &str| {
        let (value, source) = (Some(value.to_owned()), "default".to_owned());
        (
            name.to_owned(),
            serde_json::from_value::<Setting>(serde_json::json!({ "name": name, "value": value, "source": source }))
                .unwrap(),
        )
    };
    let mut settings: std::collections::BTreeMap<_, _> =
        KEYS.iter().map(|key| setting(key.name, key.default)).collect();
    settings.extend([setting("name", name), setting("backup-to", "s3://backups/a")]);
    let vitals = Box::new(Vitals {
        open_files: 20,
        open_files_max: 65_536,
        replicas: [(0, ReplicaVitals { backup_image_time_seconds: 1_797_764_400, ..ReplicaVitals::default() })].into(),
        flushes: FlushCounts { all: 1_000, above_100_ms: 1, above_1_s: 0 },
        ..Vitals::default()
    });
    let clock = ClockOffset { ahead_ms: 1_000_000, error_ms: 2 };
    MemberReport { status, settings, vitals_before_pause: vitals.clone(), vitals, clock }
}

pub(super) fn set_memory_percent(report: &mut MemberReport, percent: u64) {
    (report.vitals.memory_used_bytes, report.vitals.memory_limit_bytes) = (percent << 20, 100 << 20);
}

/// Returns the vitals of the leader's replica of group 0.
pub(super) fn leading_replica_mut(examined: &mut ClusterFacts) -> &mut ReplicaVitals {
    report_mut(examined, 1).vitals.replicas.get_mut(&0).unwrap()
}

pub(super) fn healthy_cluster(count: usize) -> ClusterFacts {
    let member = |at: usize| {
        let name = format!("n{at}");
        let known = ClusterMember {
            id: Id(at as u64),
            name: name.clone(),
            role: MemberRole::Voter,
            state: if at == 1 { MemberStanding::Leader } else { MemberStanding::Follower },
            peer_url: format!("http://10.0.0.{at}:2380"),
            client_url: format!("http://10.0.0.{at}:2379"),
            version: Some("0.2.0".to_owned()),
            lag_entries: Some(3),
            ..ClusterMember::default()
        };
        MemberFacts {
            info: known,
            lag_after_pause: Some(5),
            report: Some(healthy_member_report(&name, at == 1)),
            ..MemberFacts::default()
        }
    };
    let members = (1..=count).map(member).collect();
    ClusterFacts { members, has_authentication: true, ..ClusterFacts::default() }
}

pub(super) fn report_mut(examined: &mut ClusterFacts, at: usize) -> &mut MemberReport {
    examined.members[at - 1].report.as_mut().unwrap()
}

pub(super) fn set_setting(own: &mut MemberReport, name: &str, value: &str) {
    own.settings.get_mut(name).unwrap().value = Some(value.to_owned());
    own.settings.get_mut(name).unwrap().source = "flag".to_owned();
}

pub(super) fn make_unreachable(examined: &mut ClusterFacts, at: usize) {
    let member = &mut examined.members[at - 1];
    member.report = None;
    member.info.state = MemberStanding::Unreachable;
    member.failure_reason = "Connection refused".to_owned();
}

fn levels_and_checks(findings: &[Finding]) -> Vec<(Level, &'static str)> {
    findings.iter().map(|finding| (finding.level, finding.check)).collect()
}

#[test]
fn healthy_cluster_has_no_findings() {
    assert_eq!(run_checks(&healthy_cluster(3)), []);
    assert_eq!(run_checks(&healthy_cluster(5)), []);
    assert_eq!(levels_and_checks(&run_checks(&healthy_cluster(1))), [(Level::Note, "single")]);
    assert_eq!(run_checks(&ClusterFacts::default()), []);
}

/// A change to a healthy cluster, and the one finding it must cause: its level, its check and part of its text.
type Case = (fn(&mut ClusterFacts), Level, &'static str, &'static str);

#[track_caller]
fn assert_single_findings(cases: &[Case]) {
    for (change, level, check, part) in cases {
        let mut examined = healthy_cluster(3);
        change(&mut examined);
        let findings = run_checks(&examined);
        assert_eq!(levels_and_checks(&findings), [(*level, *check)], "{part}: {findings:#?}");
        let Finding { problem, advice, .. } = &findings[0];
        assert!(problem.contains(part) && !advice.is_empty(), "{part} is not in: {problem}");
    }
}

#[test]
fn unreachable_or_diverging_members_are_reported() {
    assert_single_findings(&[
        (|all| make_unreachable(all, 2), Level::Now, "unreachable", "If another voter fails, writes will stop"),
        (|all| all.members[1].report = None, Level::Soon, "not-examined", "n2 could not be checked"),
        (|all| report_mut(all, 3).status.leader = None, Level::Now, "cut-off", "n3 responds to clients"),
        (
            |all| {
                report_mut(all, 2).status.broken_links = vec!["n3".to_owned(), "gone".to_owned()];
                report_mut(all, 3).status.broken_links = vec!["n2".to_owned()];
            },
            Level::Soon,
            "broken-link",
            "between n2 and n3,",
        ),
        (
            |all| (report_mut(all, 1).status.term, report_mut(all, 3).status.leader) = (2, Some("n2".to_owned())),
            Level::Note,
            "disagreement",
            "n1 leads, but n3 still takes n2",
        ),
        (|all| report_mut(all, 2).status.alarms = vec!["corrupt".to_owned()], Level::Now, "corrupt", "n2"),
        (
            |all| report_mut(all, 2).status.alarms = vec!["namespace-stopped".to_owned()],
            Level::Now,
            "namespace-stopped",
            "one of the namespaces",
        ),
        (
            |all| all.silent_endpoints.push(SilentEndpoint { url: "http://x:1".into(), reason: "refused".into() }),
            Level::Now,
            "endpoint",
            "x:1",
        ),
        (
            |all| (all.members[2].info.lag_entries, all.members[2].lag_after_pause) = (Some(5_000), Some(6_000)),
            Level::Soon,
            "lag",
            "n3 is 6000 log entries behind the leader and is not",
        ),
        (
            |all| report_mut(all, 3).clock.ahead_ms -= 90_040,
            Level::Soon,
            "clock",
            "n3 is 90 seconds behind the other members",
        ),
        (|all| report_mut(all, 3).clock.ahead_ms += 1_290, Level::Soon, "clock", "n3 is 1.2 seconds ahead of"),
        (
            |all| all.members[0].info.version = Some("0.1.0".to_owned()),
            Level::Soon,
            "releases",
            "0.1.0 on n1, 0.2.0 on n2 and n3",
        ),
        (
            |all| all.members[1].info.peer_url = "http://10.0.0.1:2480".to_owned(),
            Level::Soon,
            "one-host",
            "n1 and n2 run on the same host (10.0.0.1)",
        ),
    ]);
    // Entries in flight are not lag, and a slow response is not clock skew.
    let mut busy = healthy_cluster(3);
    busy.members[2].lag_after_pause = Some(9_000);
    report_mut(&mut busy, 2).clock = ClockOffset { ahead_ms: 1_000_900, error_ms: 500 };
    assert_eq!(run_checks(&busy), []);
}

#[test]
fn scarce_resources_are_reported() {
    assert_single_findings(&[
        (|all| report_mut(all, 1).status.db_bytes_in_use = 1_800 << 20, Level::Soon, "quota", "(87%)"),
        (
            |all| {
                let leader = report_mut(all, 1);
                (leader.status.db_bytes_in_use, leader.status.alarms) = (2 << 30, vec!["storage-full".to_owned()]);
            },
            Level::Now,
            "quota",
            "add data are refused",
        ),
        (
            |all| report_mut(all, 2).status.disk_free_bytes = Some(600 << 20),
            Level::Soon,
            "disk",
            "n2 is low on disk space: 600.00 MiB of",
        ),
        (
            |all| report_mut(all, 2).status.disk_free_bytes = Some(100 << 20),
            Level::Now,
            "disk",
            "will exit if the disk fills up",
        ),
        (
            |all| set_memory_percent(report_mut(all, 2), 80),
            Level::Soon,
            "memory",
            "n2 uses 80.00 MiB of its 100.00 MiB",
        ),
        (|all| set_memory_percent(report_mut(all, 2), 95), Level::Now, "memory", "this member may be killed"),
        (
            |all| {
                set_memory_percent(report_mut(all, 2), 85);
                report_mut(all, 2).status.alarms = vec!["memory-full".to_owned()];
            },
            Level::Now,
            "memory",
            "(85%). Writes that add data are refused",
        ),
        (
            |all| report_mut(all, 2).status.alarms = vec!["values-damaged".to_owned()],
            Level::Now,
            "values-damaged",
            "n2",
        ),
        (|all| report_mut(all, 2).status.alarms = vec!["slow-disk".to_owned()], Level::Now, "disk-stall", "n2"),
        (
            |all| report_mut(all, 3).vitals.flushes = FlushCounts { all: 400, above_100_ms: 100, above_1_s: 0 },
            Level::Soon,
            "flush",
            "25% of 400 fsyncs took longer than 100 ms since the member started 10 days ago",
        ),
        (
            |all| report_mut(all, 2).status.snapshot_failure = Some("no room".to_owned()),
            Level::Soon,
            "snapshot",
            "no room",
        ),
        (
            |all| {
                let own = report_mut(all, 3);
                (own.vitals_before_pause.watch_lag_revisions, own.vitals.watch_lag_revisions) = (4_000, 5_000);
            },
            Level::Soon,
            "watch-lag",
            "5000 revisions behind",
        ),
        (|all| report_mut(all, 2).vitals.open_files = 60_000, Level::Soon, "open-files", "60000"),
        (|all| report_mut(all, 2).vitals.open_files_max = 1_024, Level::Note, "open-files", "1024"),
        (|all| report_mut(all, 2).vitals.refusals = 7, Level::Soon, "refused", "refused 7 requests"),
    ]);
}

#[test]
fn damage_is_reported_by_how_much_it_has_cost() {
    fn damage(all: &mut ClusterFacts) -> &mut DamageVitals {
        &mut report_mut(all, 2).vitals.damage
    }
    let mut all = healthy_cluster(3);
    *damage(&mut all) =
        DamageVitals { incidents: 1, repaired: 4, scrub_end_time_seconds: 1_797_764_400, ..DamageVitals::default() };
    assert!(
        run_checks(&all)[0].problem.ends_with("repaired: 4. Versions lost: 0. Its last scrub ended 60 minutes ago")
    );
    assert_single_findings(&[
        (|all| damage(all).incidents = 2, Level::Note, "disk-damage", "2 times"),
        (|all| damage(all).incidents = 3, Level::Soon, "failing-disk", "3 times"),
        (|all| damage(all).scrub_end_time_seconds = 1_797_500_000, Level::Soon, "scrub", "3 days ago"),
        (|all| damage(all).lost_keys = 2, Level::Now, "values-damaged", "of 2 keys"),
        (|all| damage(all).blocked_replicas = 1, Level::Now, "values-damaged", "n2 serves no requests"),
    ]);
    damage(&mut all).blocked_replicas = 1;
    make_unreachable(&mut all, 3);
    assert!(run_checks(&all).iter().any(|finding| finding.command == "tenure member remove n3"));
}

#[test]
fn key_that_all_members_have_lost_gets_one_finding_with_its_command() {
    let mut all = healthy_cluster(3);
    all.view.id = "c1".to_owned();
    for at in 1..=3 {
        let (own, key) = (report_mut(&mut all, at), Some("my key".to_owned()));
        own.status.lost_keys = vec![LostKey {
            namespace: "team".to_owned(),
            key,
            key_base64: None,
            mod_revision: i64::try_from(at).unwrap(),
        }];
    }
    let findings = run_checks(&all);
    assert_eq!(levels_and_checks(&findings), [(Level::Now, "values-damaged")]);
    let command = "tenure --ns team restore --from s3://backups/a --prefix='my key' --lost-values --confirm c1";
    assert_eq!(findings[0].command, command);
    (1..=3).for_each(|at| report_mut(&mut all, at).status.lost_keys[0].key_base64 = Some("YWL/Yw==".to_owned()));
    let finding = &run_checks(&all)[0];
    assert!(finding.problem.contains(r"'ab\xffc'") && finding.command.contains(" --prefix=ab "), "{finding:?}");
}

pub(super) fn certificates_expiring_at(not_after: &str) -> Vec<Certificate> {
    let (usage, subject) = ("server".to_owned(), "CN=n1".to_owned());
    vec![Certificate { usage, subject, not_after: not_after.to_owned() }]
}

#[test]
fn certificate_backup_and_config_problems_are_reported() {
    assert_single_findings(&[
        (
            |all| report_mut(all, 1).status.certificates = certificates_expiring_at("2026-12-20T11:00:00Z"),
            Level::Now,
            "certificate",
            "has expired",
        ),
        (
            |all| report_mut(all, 1).status.certificates = certificates_expiring_at("2026-12-22T13:00:00Z"),
            Level::Soon,
            "certificate",
            "in 2 days",
        ),
        (
            |all| report_mut(all, 1).status.certificates = certificates_expiring_at("2027-01-10T13:00:00Z"),
            Level::Note,
            "certificate",
            "in 21 days",
        ),
        (
            |all| report_mut(all, 2).status.certificate_failure = Some("no key".to_owned()),
            Level::Soon,
            "certificate-files",
            "no key",
        ),
        (
            |all| {
                all.has_authentication = false;
                set_setting(report_mut(all, 2), "listen-client", "127.0.0.1:2379,0.0.0.0:2379");
                (1..=3).for_each(|at| set_setting(report_mut(all, at), "allow-open-access", "true"));
            },
            Level::Soon,
            "authentication",
            "anyone who can reach n2",
        ),
        (
            |all| {
                all.has_authentication = false;
                set_setting(report_mut(all, 2), "listen-client", "0.0.0.0:2379");
            },
            Level::Soon,
            "authentication",
            "clients on other hosts are refused by n2",
        ),
        (
            |all| set_setting(report_mut(all, 3), "listen-namespace", "team=10.0.0.3:2381"),
            Level::Soon,
            "tls",
            "TLS is off on n3",
        ),
        (
            |all| {
                let leader = report_mut(all, 1);
                leader.status.alarms = vec!["backup-behind".to_owned()];
                leader.vitals.backup_warning = Some("403".to_owned());
            },
            Level::Now,
            "backup-behind",
            "403",
        ),
        (
            |all| {
                let leader = report_mut(all, 1);
                leader.status.alarms = vec!["backup-behind".to_owned()];
                leader.status.backup_trouble = serde_json::from_str(r#""timeline""#).unwrap();
                leader.vitals.backup_warning = Some("the key object".to_owned());
            },
            Level::Now,
            "backup-behind",
            "two stores share one backup location",
        ),
        (
            |all| {
                let leader = report_mut(all, 1);
                leader.status.alarms = vec!["backup-behind".to_owned()];
                leader.status.backup_trouble = serde_json::from_str(r#""settings""#).unwrap();
            },
            Level::Now,
            "backup-behind",
            "not being backed up by",
        ),
        (
            |all| leading_replica_mut(all).backup_image_time_seconds = 1_797_439_680,
            Level::Soon,
            "backup-image",
            "3 days old",
        ),
        (
            |all| {
                all.members.iter_mut().for_each(|member| set_setting(member.report.as_mut().unwrap(), "backup-to", ""))
            },
            Level::Soon,
            "backup-none",
            "in the last 10 days",
        ),
        (
            |all| set_setting(report_mut(all, 3), "quota-bytes", "4GiB"),
            Level::Soon,
            "settings",
            "quota-bytes differs between members: 2GiB on n1 and n2, 4GiB on n3",
        ),
        (
            |all| set_setting(report_mut(all, 3), "audit-log", "/var/log/audit"),
            Level::Soon,
            "settings",
            "audit-log differs between members: not set on n1 and n2, set on n3",
        ),
        (|all| report_mut(all, 2).vitals.panics = 1, Level::Soon, "panics", "1 request failed"),
        (|all| report_mut(all, 2).vitals.lost_audit_lines = 4, Level::Soon, "audit", "4 lines"),
        (|all| leading_replica_mut(all).leader_changes = 2_000, Level::Soon, "elections", "2000 times"),
    ]);
}

#[test]
fn differing_secrets_and_unfinished_work_are_reported() {
    fn set_checksums(all: &mut ClusterFacts, checksums: [u64; 3]) {
        for (at, checksum) in (1..).zip(checksums) {
            report_mut(all, at).vitals.cluster_secret_checksum = checksum;
        }
    }
    assert_single_findings(&[
        (|all| set_checksums(all, [7, 9, 7]), Level::Soon, "cluster-secret", "on n2 differs from that on n1 and n3"),
        (|all| report_mut(all, 2).vitals.is_erasure_incomplete = true, Level::Soon, "erasure", "incomplete"),
        (
            |all| (1..=3).for_each(|at| set_setting(report_mut(all, at), "backup-to", "")),
            Level::Soon,
            "backup-none",
            "no snapshot has been saved",
        ),
    ]);
    let mut same = healthy_cluster(3);
    set_checksums(&mut same, [7, 0, 7]);
    assert_eq!(run_checks(&same), []);
}

#[test]
fn commands_name_the_backups_by_absolute_paths() {
    let setting = |name, value| serde_json::json!({ "name": name, "value": value, "source": "flag" });
    let settings = [setting("backup-to", "backups"), setting("backup-key-file", "/etc/key")];
    let document = serde_json::json!({ "settings": settings, "directory": "/srv" });
    let settings = index_settings(serde_json::from_value(document).unwrap());
    let options = MemberReport { settings, ..MemberReport::default() }.format_backup_options();
    assert_eq!(options.unwrap(), " --from /srv/backups --backup-key-file /etc/key");
}

#[test]
fn equivalent_settings_and_manual_backups_are_not_reported() {
    let mut same = healthy_cluster(3);
    set_setting(report_mut(&mut same, 2), "quota-bytes", "2147483648");
    set_setting(report_mut(&mut same, 2), "auth-token-ttl", "300s");
    set_setting(report_mut(&mut same, 2), "log-level", "debug");
    set_setting(report_mut(&mut same, 2), "initial-root-password-file", "/etc/tenure/root-password");
    assert_eq!(run_checks(&same), []);
    let mut by_hand = healthy_cluster(3);
    (1..=3).for_each(|at| set_setting(report_mut(&mut by_hand, at), "backup-to", ""));
    report_mut(&mut by_hand, 3).vitals.snapshots_sent = 1;
    assert_eq!(run_checks(&by_hand), []);
    let mut certified = healthy_cluster(3);
    certified.has_authentication = false;
    for at in 1..=3 {
        let settings = [("listen-client", "0.0.0.0:2379"), ("tls-cert", "a"), ("tls-client-ca", "b")];
        settings.iter().for_each(|(name, value)| set_setting(report_mut(&mut certified, at), name, value));
    }
    assert_eq!(run_checks(&certified), []);
}

#[test]
fn lost_quorum_is_reported_first() {
    let mut lost = healthy_cluster(3);
    [2, 3].into_iter().for_each(|at| make_unreachable(&mut lost, at));
    let left = report_mut(&mut lost, 1);
    (left.status.leader, left.status.is_leader) = (None, false);
    let findings = run_checks(&lost);
    assert_eq!(
        levels_and_checks(&findings),
        [(Level::Now, "no-quorum"), (Level::Now, "unreachable"), (Level::Now, "unreachable")]
    );
    assert!(findings[0].advice.contains("start n2 and n3"), "{}", findings[0].advice);
    assert!(findings.iter().all(|finding| !finding.command.contains("replace")), "{findings:#?}");
    let mut split = healthy_cluster(3);
    for at in 1..=3 {
        let own = report_mut(&mut split, at);
        (own.status.leader, own.status.is_leader) = (None, false);
    }
    report_mut(&mut split, 1).status.missing = vec!["n2".to_owned(), "n3".to_owned()];
    let findings = run_checks(&split);
    assert_eq!(levels_and_checks(&findings), [(Level::Now, "no-leader")]);
    assert!(findings[0].advice.contains("n1 cannot reach n2 and n3"), "{}", findings[0].advice);
}

#[test]
fn causes_come_before_consequences() {
    let mut all = healthy_cluster(3);
    let status = &mut report_mut(&mut all, 3).status;
    (status.leader, status.alarms) = (None, vec!["slow-disk".to_owned()]);
    status.certificates = certificates_expiring_at("2026-12-20T11:00:00Z");
    assert_eq!(
        levels_and_checks(&run_checks(&all)),
        ["certificate", "disk-stall", "cut-off"].map(|check| (Level::Now, check))
    );
}

#[test]
fn full_disks_are_not_blamed_on_the_quota() {
    let mut all = healthy_cluster(3);
    (1..=3).for_each(|at| report_mut(&mut all, at).status.alarms = vec!["storage-full".to_owned()]);
    (2..=3).for_each(|at| report_mut(&mut all, at).status.disk_free_bytes = Some(100 << 20));
    report_mut(&mut all, 1).status.db_bytes_in_use = 1_800 << 20;
    let findings = run_checks(&all);
    assert_eq!(levels_and_checks(&findings), [(Level::Now, "disk"), (Level::Now, "disk"), (Level::Soon, "quota")]);
    assert!(findings[0].problem.contains("add data are refused"), "{findings:#?}");
}

#[test]
fn unoptimised_members_are_named_in_one_note() {
    let mut all = healthy_cluster(3);
    [1, 3].into_iter().for_each(|at| report_mut(&mut all, at).vitals.is_unoptimised = true);
    let findings = super::maintenance::check_unoptimised_builds(&all);
    assert_eq!(levels_and_checks(&findings), [(Level::Note, "unoptimised")]);
    assert_eq!(findings[0].members, ["n1", "n3"]);
}

#[test]
fn wiping_a_foreign_store_is_advised_only_if_it_displaces_a_lost_member() {
    let advice = |all: &ClusterFacts| {
        let first = run_checks(all).remove(0);
        assert_eq!(first.check, "wrong-cluster");
        first.advice
    };
    let mut all = healthy_cluster(3);
    all.foreign_stores.push(ForeignStore {
        url: "http://x:1".to_owned(),
        cluster_id: "b".to_owned(),
        is_misplaced: false,
    });
    assert!(advice(&all).contains("--endpoints"));
    (all.members[2].report, all.members[2].other_cluster) = (None, Some("b".to_owned()));
    assert!(advice(&all).contains("advertise-client"));
    make_unreachable(&mut all, 3);
    assert!(advice(&all).contains("empty its data directory"));
    assert_eq!(run_checks(&all).len(), 1);
    make_unreachable(&mut all, 1);
    report_mut(&mut all, 2).status.leader = None;
    assert!(advice(&all).contains("stop the former members"));
}

#[test]
fn a_wildcard_client_url_gets_the_peer_host() {
    assert_eq!(resolve_wildcard_host("https://0.0.0.0:2379", "http://n1:2380").unwrap(), "https://n1:2379");
    assert_eq!(resolve_wildcard_host("http://[::]:2379", "http://[fd00::1]:2380").unwrap(), "http://[fd00::1]:2379");
    assert_eq!(resolve_wildcard_host("https://10.0.0.1:2379", "http://n1:2380"), None);
}

#[test]
fn two_voters_beside_a_healthy_drained_member_are_reported() {
    let mut examined = healthy_cluster(3);
    report_mut(&mut examined, 1).status.autopilot = Some("on".to_owned());
    examined.members[2].info.role = MemberRole::Learner;
    let finding = run_checks(&examined).into_iter().find(|finding| finding.check == "even-voters").unwrap();
    assert_eq!((finding.level, &*finding.command), (Level::Note, "tenure member drain n3 --cancel"));
}

#[test]
fn voters_and_learners_are_counted() {
    let even = run_checks(&healthy_cluster(4));
    assert_eq!(levels_and_checks(&even), [(Level::Soon, "even-voters")]);
    assert!(even[0].problem.contains("1 failure, which is no more than it would with 3 voters"), "{}", even[0].problem);
    let mut learning = healthy_cluster(4);
    learning.members[3].info.role = MemberRole::Learner;
    let ready = run_checks(&learning);
    assert_eq!(
        (levels_and_checks(&ready), ready[0].command.as_str()),
        (vec![(Level::Note, "learner")], "tenure member promote n4")
    );
    let mut waiting = healthy_cluster(3);
    (1..=3).for_each(|at| report_mut(&mut waiting, at).status.feature_level = 2);
    assert_eq!(run_checks(&waiting), [], "it rises in a moment");
    make_unreachable(&mut waiting, 2);
    waiting.members[1].info.version = None;
    assert_eq!(levels_and_checks(&run_checks(&waiting)), [(Level::Now, "unreachable"), (Level::Soon, "feature-level")]);
}

#[test]
fn a_member_that_reaches_no_quorum_does_not_advise_recovery() {
    let mut examined = ClusterFacts { examiner: Some("n1".to_owned()), ..healthy_cluster(3) };
    make_unreachable(&mut examined, 2);
    make_unreachable(&mut examined, 3);
    let status = &mut report_mut(&mut examined, 1).status;
    (status.leader, status.is_leader) = (None, false);
    let findings = run_checks(&examined);
    assert_eq!((findings[0].check, findings[0].command.as_str()), ("no-quorum", "tenure doctor"));
    assert!(findings[0].advice.contains("n1 is cut off"), "{}", findings[0].advice);
}

#[test]
fn a_member_that_cannot_report_counts_as_running() {
    let mut examined = ClusterFacts { examiner: Some("n1".to_owned()), ..healthy_cluster(3) };
    for member in &mut examined.members[1..] {
        (member.report, member.cannot_report) = (None, true);
    }
    assert_eq!(levels_and_checks(&run_checks(&examined)), [(Level::Soon, "not-examined"); 2]);
    let status = &mut report_mut(&mut examined, 1).status;
    (status.leader, status.is_leader) = (None, false);
    assert_eq!(run_checks(&examined)[0].check, "no-leader");
}

#[test]
fn log_time_far_ahead_of_the_clocks_is_reported() {
    let examine = |seconds: u64| {
        let mut cluster = healthy_cluster(3);
        report_mut(&mut cluster, 2).vitals.log_time_ahead_seconds = seconds;
        format!("{:?}", super::connectivity::check_log_time(&cluster))
    };
    assert_eq!(examine(60), "[]");
    let found = examine(5 * 3_600);
    assert!(found.contains("5 hours ahead") && found.contains("n2") && !found.contains("n1"), "{found}");

    let mut cluster = healthy_cluster(3);
    let behind = report_mut(&mut cluster, 2);
    behind.vitals.log_time_ahead_seconds = 86_400;
    behind.clock.ahead_ms -= 86_400_000;
    assert_eq!(super::connectivity::check_log_time(&cluster), []);
}

#[test]
fn slow_disks_and_links_are_named_only_when_elections_suffer() {
    for (flush_seconds, round_trip_seconds, cause) in
        [(0.25, 0.0, "an fsync takes 250 ms on n2"), (0.0, 0.4, "a round trip takes 400 ms between n2 and n3")]
    {
        let assert_named = |examined: &ClusterFacts, check| {
            let findings = run_checks(examined);
            let advice = &findings.iter().find(|finding| finding.check == check).expect(check).advice;
            assert!(advice.contains(cause) && !advice.contains("logs"), "{advice}");
        };
        let mut examined = healthy_cluster(3);
        let recent = &mut report_mut(&mut examined, 2).vitals.recent;
        recent.flush_seconds = flush_seconds;
        recent.round_trip_seconds.insert("n3".to_owned(), round_trip_seconds);
        let found = Vec::from_iter(run_checks(&examined).into_iter().map(|finding| (finding.level, finding.check)));
        assert_eq!(found, Vec::from_iter((flush_seconds > 0.0).then_some((Level::Note, "flush"))));
        for (since_start, recently) in [(4_000, 0), (0, 6)] {
            leading_replica_mut(&mut examined).leader_changes = since_start;
            report_mut(&mut examined, 1).vitals.recent.leader_changes = recently;
            assert_named(&examined, "elections");
        }
        make_unreachable(&mut examined, 1);
        [2, 3].into_iter().for_each(|at| report_mut(&mut examined, at).status.leader = None);
        assert_named(&examined, "no-leader");
    }
}
