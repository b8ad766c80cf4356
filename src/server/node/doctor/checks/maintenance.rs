//! Checks on what an operator must maintain: certificates, backups, settings and access control.

use crate::config::{KEYS, parse};
use crate::doctor::facts::{ClusterFacts, MemberReport};
use crate::doctor::finding::{Finding, Level, format_count, join_with_and};
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_env::parse_timestamp;
use tenure_messages::cluster::{BackupTrouble, Certificate};
use tenure_model::{quote, to_millis};
use tenure_telemetry::build_info::INSTALL_COMMAND;

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// Warning periods before a certificate expires: the last days, time to renew it by hand, and time to verify that
/// renewal works.
const CERTIFICATE_NOW: Duration = Duration::from_secs(2 * 24 * 3_600);
const CERTIFICATE_SOON: Duration = Duration::from_secs(14 * 24 * 3_600);
const CERTIFICATE_NOTE: Duration = Duration::from_secs(30 * 24 * 3_600);
/// Missing backups are only a note until a member has been up for this long.
const BACKUP_GRACE_PERIOD: Duration = DAY;
/// Time allowed to take a backup image, upload it and read it back.
const IMAGE_TIME_ALLOWED: Duration = Duration::from_secs(3_600);

/// Settings that are expected to differ between members.
const PER_MEMBER_SETTINGS: &[&str] = &[
    "name",
    "data-dir",
    "encryption-key-file",
    "old-encryption-key-file",
    "listen-client",
    "advertise-client",
    "listen-peer",
    "advertise-peer",
    "listen-metrics",
    "listen-namespace",
    "proxy-protocol",
    "initial-cluster",
    "initial-root-password-file",
    "bootstrap-expect",
    "join",
    "join-token",
    "autopilot",
    "zone",
    "log-format",
    "log-level",
    "memory-limit",
];
/// The defaults of these settings follow each member's memory limit, so they may differ.
const MEMORY_SIZED_SETTINGS: &[&str] = &["value-cache-bytes", "admission-bytes"];

pub(super) fn format_rough_duration(ms: u64) -> String {
    let (days, hours) = (ms / to_millis(DAY), ms / 3_600_000);
    match (days, hours) {
        (2.., _) => format!("{days} days"),
        (_, 2..) => format!("{hours} hours"),
        _ if ms >= 120_000 => format!("{} minutes", ms / 60_000),
        _ => format_count(ms / 1_000, "second"),
    }
}

pub(super) fn check_certificates(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, own) in examined.member_reports() {
        if let Some(why) = &own.status.certificate_failure {
            let problem =
                format!("{name} is still using its old certificate because it cannot load the new one ({why})");
            let advice = "replace the file with a valid one. The member loads it within a second, without a restart";
            findings
                .push(Finding::new(Level::Soon, "certificate-files", problem).with_members([name]).with_advice(advice));
        }
        let now = own.status.time.as_deref().and_then(parse_timestamp);
        let ending = |certificate| check_certificate_expiry(name, certificate, now?);
        findings.extend(own.status.certificates.iter().filter_map(ending));
    }
    findings
}

/// Reports members and endpoints that could not be examined because of a certificate problem.
pub(super) fn check_tls_handshakes(examined: &ClusterFacts) -> Vec<Finding> {
    let finding = |target: &str, why: &str| {
        let problem = format!("the TLS connection to {target} failed: {why}");
        Some(Finding::new(Level::Now, "certificate", problem).with_advice(advice_for_tls_failure(why)?))
    };
    let members = examined.members.iter().filter_map(|member| {
        Some(finding(&member.info.name, &member.failure_reason)?.with_members([&member.info.name]))
    });
    members.chain(examined.silent_endpoints.iter().filter_map(|silent| finding(&silent.url, &silent.reason))).collect()
}

/// Returns the remedy if a connection failed because of a certificate. The phrases are those of `net::tls`.
pub(super) fn advice_for_tls_failure(failure: &str) -> Option<&'static str> {
    const REMEDIES: &[(&str, &str)] = &[
        (
            "the certificate expired",
            "renew the member's certificate (`tenure cert issue --server NAME --san HOST`) and replace its --tls-cert \
             and --tls-key files. The member reloads them within a second, without a restart",
        ),
        (
            "shown to it has expired",
            "renew your client certificate (`tenure cert issue --client USER`), and pass it with --cert and --key",
        ),
        (
            "does not trust the authority",
            "use a client certificate issued by a CA in the member's --tls-client-ca file, or add your CA to that file",
        ),
        ("is not trusted", "run doctor again with `--ca FILE`, where FILE is the certificate of the member's CA"),
    ];
    REMEDIES.iter().find(|(phrase, _)| failure.contains(phrase)).map(|(_, remedy)| *remedy)
}

fn check_certificate_expiry(
    name: &str,
    Certificate { usage, subject, not_after }: &Certificate,
    now: u64,
) -> Option<Finding> {
    let left = parse_timestamp(not_after)?.saturating_sub(now);
    let (level, when) = match Duration::from_millis(left) {
        Duration::ZERO => (Level::Now, "has expired, so TLS connections that rely on it fail".to_owned()),
        now if now < CERTIFICATE_NOW => (Level::Now, format!("expires in {}", format_rough_duration(left))),
        soon if soon < CERTIFICATE_SOON => (Level::Soon, format!("expires in {}", format_rough_duration(left))),
        later if later < CERTIFICATE_NOTE => (Level::Note, format!("expires in {}", format_rough_duration(left))),
        _ => return None,
    };
    let problem = format!("the {usage} certificate of {name} ({subject}) {when}");
    let advice =
        "renew the certificate and replace its files. The member reloads them within a second, without a restart";
    Some(Finding::new(level, "certificate", problem).with_members([name]).with_advice(advice))
}

/// Reports ports that other hosts can reach without authentication or TLS, and users with the role `operator`.
pub(super) fn check_access_control(examined: &ClusterFacts) -> Vec<Finding> {
    let (mut open, mut loopback_only, mut plain) = (Vec::new(), Vec::new(), Vec::new());
    for (name, own) in examined.member_reports() {
        if !own.is_exposed() {
            continue;
        }
        if !examined.has_authentication && !own.requires_certificates() {
            if own.is_open_without_authentication() { &mut open } else { &mut loopback_only }.push(name);
        }
        if !own.has_tls() && examined.has_authentication {
            plain.push(name);
        }
    }
    let mut findings = Vec::new();
    if !open.is_empty() {
        let problem = format!(
            "authentication is off, so anyone who can reach {} can read and change all data",
            join_with_and(&open)
        );
        let advice = "either require client certificates with --tls-client-ca, or enable authentication:";
        let finding = Finding::new(Level::Soon, "authentication", problem).with_members(open).with_advice(advice);
        findings.push(finding.with_command("tenure auth enable"));
    }
    if !loopback_only.is_empty() {
        let problem = format!(
            "authentication is off, so clients on other hosts are refused by {}",
            join_with_and(&loopback_only)
        );
        let advice = "to let them read and change all data, set --allow-open-access. To let them log in, run:";
        let finding = Finding::new(Level::Soon, "authentication", problem).with_members(loopback_only);
        findings.push(finding.with_advice(advice).with_command("tenure auth enable"));
    }
    if !examined.operators.is_empty() {
        let names = join_with_and(&examined.operators);
        let (users, have, need) =
            if examined.operators.len() == 1 { ("user", "has", "needs") } else { ("users", "have", "need") };
        let problem = format!(
            "{users} {names} {have} the `operator` role. An operator could gain root access to the store by adding their \
             own server as a member"
        );
        let advice = format!(
            "unless {names} {need} to add members, assign the more limited `on-call` role instead, with `tenure user \
             roles`. To see each user's current roles, run:"
        );
        let finding = Finding::new(Level::Note, "operators", problem);
        findings.push(finding.with_advice(advice).with_command("tenure user ls"));
    }
    if !plain.is_empty() {
        let problem =
            format!("TLS is off on {}, so clients send passwords and tokens unencrypted", join_with_and(&plain));
        let advice = "set --tls-cert and --tls-key on each member. With `--tls-mode allow`, clients can switch to TLS \
                      one at a time. To create a certificate, run:";
        let finding = Finding::new(Level::Soon, "tls", problem).with_members(plain).with_advice(advice);
        findings.push(finding.with_command("tenure cert issue --server NAME --san HOST"));
    }
    findings
}

pub(super) fn check_start_obstacles(examined: &ClusterFacts) -> Vec<Finding> {
    let advice = "do not stop or restart it. Put back the file that it was started with, or correct its settings. See \
                  \"A member could not start again\" in docs/on-call.md";
    let describe = |name: &str, obstacle: &String| {
        let problem = format!("{name} could not start again: {obstacle}");
        Finding::new(Level::Now, "start-blocked", problem).with_members([name]).with_advice(advice)
    };
    let reports = examined.member_reports();
    reports.flat_map(|(name, own)| own.vitals.start_obstacles.iter().map(move |it| describe(name, it))).collect()
}

/// Reports files with keys or secrets that every user of a member's host can read.
pub(super) fn check_secret_files(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, own) in examined.member_reports() {
        for setting in &own.vitals.exposed_secret_files {
            let options = own.setting(setting);
            let file = options.split(',').find_map(|option| option.strip_prefix("priv-key=")).unwrap_or(options);
            let problem =
                format!("the secret file {file} (--{setting}) on {name} is readable by every user of that host");
            let finding = Finding::new(Level::Soon, "secret-file", problem).with_members([name]).with_advice(
                "replace the secret if someone else may have read it, and restrict the file's permissions on that host:",
            );
            findings.push(finding.with_command(format!("chmod o-r {}", quote(file.as_bytes()))));
        }
    }
    findings
}

pub(super) fn check_backups(examined: &ClusterFacts) -> Vec<Finding> {
    // Each group's leader writes that group's backups, and any member may find that its location is another.
    let alarmed = examined.member_reports().filter(|(_, own)| own.has_alarm("backup-behind"));
    let mut findings: Vec<Finding> = alarmed.map(|(name, own)| describe_backup_alarm(name, own)).collect();
    for (group, leader) in examined.group_leaders().filter(|(_, leader)| !leader.setting("backup-to").is_empty()) {
        // A group may be much younger than its leader, so a missing first image is left to the alarm.
        let taken = Some(leader.vitals.replica(group).backup_image_time_seconds).filter(|at| *at > 0);
        findings.extend(taken.and_then(|taken| check_backup_image_age(leader, taken, &format!(" of group {group}"))));
    }
    let Some((_, leader)) = examined.leader() else { return findings };
    if !leader.setting("backup-to").is_empty() {
        let taken = leader.vitals.replica(0).backup_image_time_seconds;
        findings.extend(check_backup_image_age(leader, taken, ""));
    } else if findings.is_empty() {
        findings.extend(check_missing_backups(examined));
    }
    findings
}

fn describe_backup_alarm(name: &str, own: &MemberReport) -> Finding {
    let why = own.vitals.backup_warning.as_deref().unwrap_or("see the member's log for the cause");
    let (problem, advice) = match own.status.backup_trouble.unwrap_or(BackupTrouble::Upload) {
        BackupTrouble::Settings => (
            format!("the latest writes are not being backed up by {name}: {why}"),
            format!("restart {name} with the cluster's backup settings. To change those, restart all members"),
        ),
        BackupTrouble::Timeline => {
            (format!("two stores share one backup location: {why}"), "see \"Timelines\" in docs/backups.md".to_owned())
        }
        BackupTrouble::Key => (
            format!("there is a problem with the backup encryption key: {why}"),
            "see \"Encrypt\" in docs/backups.md".to_owned(),
        ),
        BackupTrouble::Location => (
            format!("the members do not share their backup location. On {name}: {why}"),
            "until they do, only the leader's copy is up to date. See \"Continuous backup\" in docs/backups.md"
                .to_owned(),
        ),
        BackupTrouble::Upload => {
            let location = own.setting("backup-to");
            let advice = if location.contains("://") {
                format!("check that {name} can reach {location} and has permission to write to it")
            } else {
                format!("check that {location} is a directory, and that {name} can write to it")
            };
            (format!("continuous backup is failing: {why}"), advice)
        }
    };
    Finding::new(Level::Now, "backup-behind", problem).with_members([name]).with_advice(advice)
}

/// Reports an overdue full image. A restore needs the newest image and the log since then.
fn check_backup_image_age(leader: &MemberReport, taken: u64, of_group: &str) -> Option<Finding> {
    let every = parse_duration(leader.setting("backup-every")).ok()?;
    let (now, uptime) = (leader.status.time.as_deref().and_then(parse_timestamp)?, leader.status.uptime_ms);
    let problem = if taken == 0 {
        if uptime < to_millis(IMAGE_TIME_ALLOWED) {
            return None;
        }
        "the backup has no full image yet, so it cannot be restored".to_owned()
    } else {
        let age = now.saturating_sub(taken.saturating_mul(1000));
        if age < to_millis(every * 2 + IMAGE_TIME_ALLOWED) {
            return None;
        }
        format!(
            "a full backup{of_group} is overdue: the latest one is {} old. A restore must replay all changes since \
             then, so it will take longer than usual",
            format_rough_duration(age)
        )
    };
    let advice = "check the leader's log for backup errors. To see the state of the backups, run:";
    let finding = Finding::new(Level::Soon, "backup-image", problem).with_advice(advice);
    Some(finding.with_command(format!("tenure backup status{}", leader.format_backup_options()?)))
}

/// Reports missing backups when `backup-to` is not set. Snapshots of the whole cluster count as manual backups.
fn check_missing_backups(examined: &ClusterFacts) -> Option<Finding> {
    if examined.member_reports().any(|(_, own)| own.vitals.snapshots_sent > 0) {
        return None;
    }
    let oldest = examined.member_reports().map(|(_, own)| own.status.uptime_ms).max().unwrap_or(0);
    let advice = "set --backup-to on all members for continuous backups, or save a snapshot regularly:";
    let (level, problem) = if oldest < to_millis(BACKUP_GRACE_PERIOD) {
        (Level::Note, "no backups are configured".to_owned())
    } else {
        (
            Level::Soon,
            format!(
                "no backups are configured, and no snapshot has been saved in the last {}",
                format_rough_duration(oldest)
            ),
        )
    };
    Some(
        Finding::new(level, "backup-none", problem)
            .with_advice(advice)
            .with_command("tenure snapshot save backup.snap"),
    )
}

/// Reports settings that should be the same on all members but differ.
pub(super) fn check_settings_match(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for key in KEYS.iter().filter(|key| !PER_MEMBER_SETTINGS.contains(&key.name)) {
        let is_file = key.value_name.contains("FILE");
        let mut values: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (name, own) in examined.member_reports() {
            // A member that does not know the setting runs another release, which another check reports.
            let Some(setting) = own.settings.get(key.name) else { continue };
            let value = setting.value.as_deref().unwrap_or_default();
            // File paths may differ between members, so only compare whether they are set.
            let value = if is_file && !value.is_empty() { "set" } else { value };
            let same = values.keys().find(|known| are_values_equivalent(known, value)).cloned();
            values.entry(same.unwrap_or_else(|| value.to_owned())).or_default().push(name);
        }
        let is_set = |own: &MemberReport| own.settings.get(key.name).is_some_and(|setting| setting.source != "default");
        let is_sized_by_default =
            MEMORY_SIZED_SETTINGS.contains(&key.name) && !examined.member_reports().any(|(_, own)| is_set(own));
        if values.len() < 2 || is_sized_by_default {
            continue;
        }
        let shown = |value: &str| if value.is_empty() { "not set".to_owned() } else { value.to_owned() };
        let each: Vec<String> =
            values.iter().map(|(value, names)| format!("{} on {}", shown(value), join_with_and(names))).collect();
        let problem = format!("the setting --{} differs between members: {}", key.name, each.join(", "));
        let remedy = if key.live {
            "only the leader's value is in effect. Set the same value in each member's configuration file, and send \
             SIGHUP to reload it"
        } else {
            "the cluster may behave differently depending on which member handles a request. Set the same value on all \
             members, and restart them one at a time"
        };
        let advice = format!("{remedy}. To see the settings of the member that answers, run:");
        let finding = Finding::new(Level::Soon, "settings", problem).with_advice(advice);
        findings.push(finding.with_command("tenure config show"));
    }
    findings
}

/// Reports members whose cluster secrets differ. That would otherwise show only when one of them has to rejoin.
pub(super) fn check_secrets_match(examined: &ClusterFacts) -> Vec<Finding> {
    let mut holders: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
    for (name, own) in examined.member_reports() {
        holders.entry(own.vitals.cluster_secret_checksum).or_default().push(name);
    }
    let mut holders: Vec<_> = holders.split_off(&1).into_values().collect();
    holders.sort_by_key(Vec::len);
    let Some(most) = holders.pop().filter(|_| !holders.is_empty()) else { return Vec::new() };
    let (others, most) = (holders.concat(), join_with_and(most));
    let problem = format!(
        "the cluster secret on {} differs from that on {most}, so a member that loses its disk may be unable to rejoin",
        join_with_and(&others)
    );
    let advice = "copy the same --cluster-secret-file to all members, and restart the changed ones one at a time";
    vec![Finding::new(Level::Soon, "cluster-secret", problem).with_members(others).with_advice(advice)]
}

pub(super) fn check_erasure(examined: &ClusterFacts) -> Vec<Finding> {
    if examined.member_reports().all(|(_, own)| !own.vitals.is_erasure_incomplete) {
        return Vec::new();
    }
    let problem = "the last erasure is incomplete, so the files of some members may still hold the erased values";
    let advice = "once all members are up, erase again. This discards no further history:";
    vec![
        Finding::new(Level::Soon, "erasure", problem)
            .with_advice(advice)
            .with_command("tenure compact --keep 3650d --erase --yes"),
    ]
}

/// Compares two values by meaning: `1GiB` equals 1073741824, and `60s` equals `1m`.
fn are_values_equivalent(a: &str, b: &str) -> bool {
    let same_bytes = || parse::bytes(a).is_ok_and(|a| parse::bytes(b) == Ok(a));
    a == b || same_bytes() || parse_duration(a).is_ok_and(|a| parse_duration(b) == Ok(a))
}

/// Reports panics and lost audit log lines since each member started.
pub(super) fn check_panics_and_audit_loss(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, own) in examined.member_reports() {
        let panics = own.vitals.panics;
        if panics > 0 {
            let requests = format_count(panics, "request");
            let problem = format!("{requests} failed with an internal error on {name} since it started");
            let advice =
                "this is a bug in Tenure. Please report it, and include the log lines around `a handler panicked`";
            findings.push(Finding::new(Level::Soon, "panics", problem).with_members([name]).with_advice(advice));
        }
        let lost = own.vitals.lost_audit_lines;
        if lost > 0 {
            let lines = format_count(lost, "line");
            let problem = format!("{name} has failed to write {lines} to its audit log since it started");
            let advice =
                "free up space on the audit log's disk. To refuse changes that cannot be logged, set --audit-strict";
            findings.push(Finding::new(Level::Soon, "audit", problem).with_members([name]).with_advice(advice));
        }
    }
    findings
}

/// Reports the members that were built with the `dev` profile.
pub(super) fn check_unoptimised_builds(examined: &ClusterFacts) -> Vec<Finding> {
    let names: Vec<&str> =
        examined.member_reports().filter(|(_, own)| own.vitals.is_unoptimised).map(|(name, _)| name).collect();
    if names.is_empty() {
        return Vec::new();
    }
    let problem = format!("the build on {} is not optimised, so it is several times slower", join_with_and(&names));
    let advice = "that is enough for trying Tenure. For production or a benchmark, run this in your checkout, and restart with the program that it installs:";
    vec![
        Finding::new(Level::Note, "unoptimised", problem)
            .with_members(names)
            .with_advice(advice)
            .with_command(INSTALL_COMMAND),
    ]
}
