//! Keeps the cluster's record of its continuous backups, and says where a member's settings fall short of it.
//!
//! Invariants: one member is enough to turn backups or encryption on. Turning either off, changing the location, or naming
//! the key takes all members, so one that was started with the wrong settings cannot do it. It must not know how backups
//! are written.

use crate::{Context, ContinuousBackup, PlantedBug, Service};
use std::time::Duration;
use tenure_model::Failure;
use tenure_model::backup_policy::{BackupPolicy, describe_wrong_key};
use tenure_model::group::GroupCommand;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs on every member until it is stopped.
pub async fn run(service: Service) {
    service.settings().wait_for_baseline_level().await;
    let mut logged = None;
    loop {
        if let Err(failure) = update_record(&service).await {
            tracing::debug!(%failure, "failed to record the backup settings, will retry");
        }
        let shortfall = service.health().find_backup_shortfall();
        if let Some(text) = shortfall.as_ref().filter(|_| shortfall != logged) {
            tracing::warn!("{text}");
        }
        logged = shortfall;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

async fn update_record(service: &Service) -> Result<(), Failure> {
    let (backups, core) = (service.continuous_backup(), &service.core);
    let own = backups.own_policy();
    let is_addition = || only_adds(own.as_ref(), backups.recorded_policy().as_ref());
    let is_due = || own != backups.recorded_policy() && (core.is_leader() || is_addition());
    if !is_due() {
        return Ok(());
    }
    // A member that is catching up may not have the record yet.
    core.read_barrier(&Context::system(PROPOSE_TIMEOUT)).await?;
    if !is_due() {
        return Ok(());
    }
    let own = if is_addition() {
        // One member's key may be the wrong one.
        own.map(|own| BackupPolicy { key_id: None, ..own })
    } else {
        let answers = service.reports().collect_backup_policies().await;
        if !answers.iter().all(|answer| answer.report.as_ref() == Ok(&own)) {
            return Ok(());
        }
        own
    };
    service.groups().propose(&GroupCommand::SetBackupPolicy(own.clone()), PROPOSE_TIMEOUT).await?;
    match own {
        Some(BackupPolicy { location, is_encrypted, key_id }) => {
            tracing::info!(location, encrypted = is_encrypted, key_id, "the cluster has recorded its backup settings");
        }
        None => tracing::warn!("continuous backups are now off, because no member has --backup-to"),
    }
    Ok(())
}

/// Whether `own` turns backups or encryption on, and changes nothing else.
fn only_adds(own: Option<&BackupPolicy>, recorded: Option<&BackupPolicy>) -> bool {
    own.is_some_and(|own| {
        recorded.is_none_or(|recorded| own.location == recorded.location && own.is_encrypted && !recorded.is_encrypted)
    })
}

impl ContinuousBackup<'_> {
    pub(crate) fn own_policy(self) -> Option<BackupPolicy> {
        self.settings().map(|settings| BackupPolicy {
            location: settings.location.trim_end_matches('/').to_owned(),
            is_encrypted: settings.key_file.is_some(),
            key_id: self.key_id(),
        })
    }

    pub(crate) fn recorded_policy(self) -> Option<BackupPolicy> {
        self.core.group_table().backup_policy.clone()
    }

    /// Says why the cluster's backups lack the writes of a group that this member leads.
    pub(crate) fn describe_shortfall(self) -> Option<String> {
        let recorded = self.recorded_policy()?;
        let BackupPolicy { location, is_encrypted, .. } = &recorded;
        Some(match self.own_policy() {
            None if PlantedBug::BackupMissesLeaderWithoutLocation.is_active() => return None,
            None => format!("this member leads without --backup-to, but the cluster is backed up to {location}"),
            Some(own) if *is_encrypted && !own.is_encrypted => {
                "this member leads without --backup-key-file, but the cluster's backups are encrypted, so it uploads nothing"
                    .to_owned()
            }
            Some(own) if own.location != *location => {
                format!("this member leads with --backup-to {}, but the cluster is backed up to {location}", own.location)
            }
            Some(own) => {
                let (key_id, wanted) = (own.key_id?, recorded.find_key_id(location)?);
                (key_id != wanted).then(|| describe_wrong_key(&key_id))?
            }
        })
    }

    /// Returns the backup settings that a new member needs, as flags with their values.
    pub fn list_flags_for_new_member(self) -> Vec<(&'static str, String)> {
        let Some(policy) = self.recorded_policy().or_else(|| self.own_policy()) else { return Vec::new() };
        let own = self.settings();
        // Only a member with the setting knows where the key file is.
        let key_file = own.and_then(|own| own.key_file.clone()).unwrap_or_else(|| "KEY_FILE".to_owned());
        let mut flags = vec![("backup-to", policy.location)];
        flags.extend(policy.is_encrypted.then_some(("backup-key-file", key_file)));
        flags.extend(own.into_iter().flat_map(|own| own.retention_flags.clone()));
        flags
    }
}
