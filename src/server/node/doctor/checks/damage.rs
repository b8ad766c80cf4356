//! Checks for damaged data: what is lost, what waits for repair, and disks that keep damaging it.

use super::connectivity::format_replace_command;
use super::maintenance::format_rough_duration;
use crate::doctor::facts::{ClusterFacts, MemberReport};
use crate::doctor::finding::{Finding, Level, format_count};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use std::collections::BTreeMap;
use tenure_env::parse_timestamp;
use tenure_messages::cluster::{LostKey, MemberRole};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::quote;

/// A disk that has damaged data this often since the member started counts as failing.
const FAILING_DISK_INCIDENTS: u64 = 3;
/// A scrub ends at least once a day, and this leaves it time.
const SCRUB_OVERDUE_MS: u64 = 2 * 24 * 3_600_000;

/// Gives each lost key a finding, so that each has its command.
pub(super) fn check_lost_keys(examined: &ClusterFacts) -> Vec<Finding> {
    let reports = || examined.member_reports().map(|(_, own)| own);
    let listed = reports().flat_map(|own| &own.status.lost_keys);
    let listed: BTreeMap<_, _> = listed.map(|lost| ((&lost.namespace, &lost.key, &lost.key_base64), lost)).collect();
    let backup_options = reports().find_map(MemberReport::format_backup_options);
    let mut findings: Vec<_> =
        listed.values().map(|lost| describe_lost_key(lost, backup_options.as_deref(), &examined.view.id)).collect();
    let count = reports().map(|own| own.vitals.damage.lost_keys).max().unwrap_or(0);
    if let Some(unlisted @ 1..) = count.checked_sub(listed.len() as u64) {
        let more = if listed.is_empty() { "key" } else { "more key" };
        let problem = format!("disk damage has destroyed every copy of the value of {}", format_count(unlisted, more));
        let advice = "`tenure doctor` lists up to 100 of them at a time, for a user with the role `on-call` or more";
        findings.push(Finding::new(Level::Now, "values-damaged", problem).with_advice(advice));
    }
    findings
}

fn describe_lost_key(lost: &LostKey, backup_options: Option<&str>, cluster: &str) -> Finding {
    let decoded = lost.key_base64.as_ref().and_then(|encoded| BASE64_STANDARD.decode(encoded).ok());
    let key = decoded.as_deref().or(lost.key.as_deref().map(str::as_bytes)).unwrap_or_default();
    // A printed command can name only this part of the key.
    let text = key.utf8_chunks().next().and_then(|chunk| chunk.valid().split(char::is_control).next()).unwrap_or("");
    let (is_text, word) = (text.len() == key.len(), quote(text.as_bytes()));
    let name = if is_text { word.clone() } else { format!("'{}'", key.escape_ascii()) };
    let (place, option) = match lost.namespace.as_str() {
        DEFAULT_NAME => Default::default(),
        name => (format!(" in the namespace {name}"), format!(" --ns {name}")),
    };
    let problem = format!(
        "disk damage has destroyed every copy of the value of the key {name}{place}. Until that is mended, no full \
         backup can be taken"
    );
    let finding = Finding::new(Level::Now, "values-damaged", problem);
    let keys = if text.is_empty() { "--all-keys".to_owned() } else { format!("--prefix={word}") };
    match backup_options {
        Some(backups) => finding
            .with_advice("write it again, delete the key, or get the value from the backup:")
            .with_command(format!("tenure{option} restore{backups} {keys} --lost-values --confirm {cluster}")),
        None if is_text => {
            let end_of_options = if text.starts_with('-') { "-- " } else { "" };
            finding
                .with_advice("write it again: `tenure get KEY --rev N` reads an older value. Or else delete the key:")
                .with_command(format!("tenure{option} del {end_of_options}{word}"))
        }
        None => finding.with_advice("write it again, or else delete the key"),
    }
}

pub(super) fn check_unrepaired_damage(examined: &ClusterFacts) -> Vec<Finding> {
    let absent =
        examined.members.iter().find(|member| member.info.role == MemberRole::Voter && member.report.is_none());
    let report = |(name, own): (&str, &MemberReport)| {
        let damage = own.vitals.damage;
        let is_blocked = damage.blocked_replicas > 0;
        let problem = if is_blocked {
            format!("{name} serves no requests, because a write needs a value that is damaged on its disk")
        } else if own.has_alarm("values-damaged") && (damage.unrepaired > 0 || damage.lost_keys == 0) {
            format!("{name} has damaged data that it could not repair, so it writes and sends no Raft snapshots")
        } else {
            return None;
        };
        let finding = Finding::new(Level::Now, "values-damaged", problem).with_members([name]);
        Some(match absent.map(|member| &member.info.name) {
            Some(absent) => finding
                .with_advice(format!("start {absent}, which may have the last good copy. If its data is gone, remove it:"))
                .with_command(format!("tenure member remove {}", quote(absent.as_bytes()))),
            None if is_blocked => finding.with_advice(
                "if this lasts on all members, stop them and run `tenure recover`: see \"Damaged files\" in docs/on-call.md",
            ),
            None => finding.with_advice("if this lasts, see \"Damaged files\" in docs/on-call.md"),
        })
    };
    examined.member_reports().filter_map(report).collect()
}

pub(super) fn check_damaged_logs(examined: &ClusterFacts) -> Vec<Finding> {
    let report = |(name, _): (&str, &MemberReport)| {
        let problem = format!("{name} has lost log entries to disk damage, and waits for a leader that has them");
        let advice = "start all other members. If the disk had read errors that have passed, restart this member. If the \
                      alarm still lasts, see \"Damaged files\" in docs/on-call.md";
        Finding::new(Level::Now, "log-damaged", problem).with_members([name]).with_advice(advice)
    };
    examined.member_reports().filter(|(_, own)| own.has_alarm("log-damaged")).map(report).collect()
}

/// Returns how long ago a member's last scrub ended.
fn find_scrub_age_ms(own: &MemberReport) -> Option<u64> {
    let ended = Some(own.vitals.damage.scrub_end_time_seconds).filter(|ended| *ended > 0)?;
    Some(own.status.time.as_deref().and_then(parse_timestamp)?.saturating_sub(ended.saturating_mul(1000)))
}

/// Reports the damage that each member has found, and what became of it.
pub(super) fn check_disk_wear(examined: &ClusterFacts) -> Vec<Finding> {
    let report = |(name, own): (&str, &MemberReport)| {
        let damage = own.vitals.damage;
        let incidents = Some(damage.incidents).filter(|incidents| *incidents > 0)?;
        let scrub = match find_scrub_age_ms(own) {
            Some(age_ms) => format!("Its last scrub ended {} ago", format_rough_duration(age_ms)),
            None => "Its first scrub has not ended yet".to_owned(),
        };
        let problem = format!(
            "{name} has found damaged data on its disk {} since it started. Versions and files repaired: {}. Versions \
             lost: {}. {scrub}",
            format_count(incidents, "time"),
            damage.repaired,
            damage.lost_versions,
        );
        let finding = match incidents {
            ..FAILING_DISK_INCIDENTS => Finding::new(Level::Note, "disk-damage", problem)
                .with_advice("check the disk's health. The member's log has the details"),
            _ if examined.members.len() == 1 => Finding::new(Level::Soon, "failing-disk", problem).with_advice(
                "the disk is probably failing: take a backup, and move the data directory to another disk",
            ),
            _ => Finding::new(Level::Soon, "failing-disk", problem)
                .with_advice("the disk is probably failing. Give the member a new one:")
                .with_command(format_replace_command(name)),
        };
        Some(finding.with_members([name]))
    };
    examined.member_reports().filter_map(report).collect()
}

pub(super) fn check_scrubs(examined: &ClusterFacts) -> Vec<Finding> {
    let report = |(name, own): (&str, &MemberReport)| {
        let age = format_rough_duration(find_scrub_age_ms(own).filter(|age_ms| *age_ms > SCRUB_OVERDUE_MS)?);
        let problem = format!("the last scrub on {name} ended {age} ago, so damage to its files may go unnoticed");
        let advice = "check that its disk is not overloaded, and look for errors in its log";
        Some(Finding::new(Level::Soon, "scrub", problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(report).collect()
}
