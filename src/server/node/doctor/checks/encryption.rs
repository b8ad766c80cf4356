//! Says which members encrypt their data directories, and whether files or backups from before a change are left.

use crate::doctor::facts::ClusterFacts;
use crate::doctor::finding::{Finding, Level, join_with_and};
use tenure_messages::cluster::EncryptionState::{self, ChangingKey, On, TurningOff, TurningOn};

pub(super) fn check_encryption(examined: &ClusterFacts) -> Vec<Finding> {
    let list_members = |wanted: Option<EncryptionState>| -> Vec<&str> {
        let reports = examined.member_reports();
        reports
            .filter(|(_, own)| own.status.encryption.as_ref().map(|of| of.state) == wanted)
            .map(|(name, _)| name)
            .collect()
    };
    let (encrypted, plain) = (list_members(Some(On)), list_members(None));
    let mut findings = Vec::new();
    for (state, level, what) in [
        (TurningOn, Level::Soon, "unencrypted files from before encryption was turned on"),
        (ChangingKey, Level::Note, "files that the old key file can still open, together with an old copy of KEYS"),
        (TurningOff, Level::Soon, "encrypted files, so --old-encryption-key-file is still needed"),
    ] {
        let members = list_members(Some(state));
        if !members.is_empty() {
            let problem = format!("the disks of {} still have {what}", join_with_and(&members));
            let finding = Finding::new(level, "encryption-unfinished", problem).with_members(members);
            let advice = "once all members have restarted, replace those files at once. This discards no history:";
            findings.push(finding.with_advice(advice).with_command("tenure compact --keep 3650d --erase --yes"));
        }
    }
    let is_used =
        !encrypted.is_empty() || [TurningOn, ChangingKey].iter().any(|state| !list_members(Some(*state)).is_empty());
    if is_used && list_members(Some(TurningOff)).is_empty() && !plain.is_empty() {
        let problem =
            format!("the data is not encrypted on {}, although it is on other members", join_with_and(&plain));
        let finding = Finding::new(Level::Soon, "encryption-missing", problem).with_members(plain);
        findings.push(finding.with_advice("restart each of those members with --encryption-key-file"));
    }
    if !encrypted.is_empty() {
        let problem = format!(
            "the data is encrypted on {}, and Tenure has left no unencrypted file there",
            join_with_and(&encrypted)
        );
        findings.push(Finding::new(Level::Note, "encrypted", problem).with_members(encrypted));
    }
    findings
}

pub(super) fn check_earlier_backups(examined: &ClusterFacts) -> Vec<Finding> {
    let mut leaders = examined.group_leaders().chain(examined.leader().map(|(_, leader)| (0, leader)));
    let found = leaders.find(|(group, leader)| leader.vitals.replica(*group).unencrypted_backup_objects > 0);
    let describe = |location: &str| {
        let problem = format!("{location} still has unencrypted backups from before there was a backup key");
        Finding::new(Level::Soon, "backup-unencrypted", problem).with_advice(
            "anyone who can read them can read the data. They go once --backup-keep has passed. To be rid of them now, \
             see \"Encrypt\" in docs/backups.md",
        )
    };
    found.map(|(_, leader)| describe(leader.setting("backup-to"))).into_iter().collect()
}
