//! Loads the key that a leader encrypts with, and keeps the key object present.
//!
//! Invariant: a leader without the key of the existing backups uploads nothing. Its images would otherwise replace the
//! ones that the right key can read. This module must not know what is uploaded.

use super::{GroupShipper, TermState};
use crate::catalog::Catalog;
use crate::encryption::{self, Seal};
use crate::error::BackupError;
use crate::{names, verify};
use std::time::Duration;
use tenure_model::backup_policy::describe_wrong_key;
use tenure_model::group::GROUP_0;
use tenure_storage::mutant::PlantedBug;

const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long the alarm for a missing key object lasts: if the object could be restored, and if it could not.
const KEY_RESTORED_ALARM: Duration = Duration::from_secs(60);
const KEY_LOST_ALARM: Duration = Duration::from_secs(3600);

fn missing_key_error() -> BackupError {
    BackupError::Wanted(
        "this member leads without --backup-key-file, but the backups are encrypted, so it uploads nothing. To stop \
         encrypting, give all members a new --backup-to"
            .to_owned(),
    )
}

impl GroupShipper {
    /// Fails if this member's key is not the one that the cluster has recorded. Returns whether it has recorded one.
    fn require_recorded_key(&self, key_id: Option<&str>) -> Result<bool, BackupError> {
        let view = self.cluster.reader().view();
        let Some(policy) = &view.group_table().backup_policy else { return Ok(false) };
        if policy.is_encrypted && self.key_file.is_none() {
            return Err(missing_key_error());
        }
        match (policy.find_key_id(&self.place.public_name()), key_id) {
            (Some(recorded), Some(own)) if recorded != own => Err(BackupError::Wanted(describe_wrong_key(own))),
            // A key file that cannot be read has no id. Loading it reports the real error.
            (recorded, _) => Ok(recorded.is_some()),
        }
    }

    /// The cluster records its key only once all members have it. Until then, the newest image says which it is.
    async fn require_key_of_newest_image(
        &self,
        work: &TermState,
        seal: &Seal,
        key_id: &str,
    ) -> Result<(), BackupError> {
        let folder = work.timeline.group_folder(GROUP_0);
        let found = Catalog::fetch_images(&self.place, &folder).await?;
        let Some(newest) = found.newest_verified_image() else { return Ok(()) };
        match verify::fetch_proof(&self.place, seal, &folder, newest).await {
            Err(BackupError::Wanted(_)) => Err(BackupError::Wanted(describe_wrong_key(key_id))),
            // The key is still unchecked, and images made with a wrong one would displace those of the right one.
            Err(error @ BackupError::Store { .. }) => Err(error),
            // A missing or damaged proof says nothing against the key, and must not stop the backups.
            _ => Ok(()),
        }
    }

    pub(super) async fn get_or_load_keys<'a>(&self, work: &'a TermState) -> Result<&'a Seal, BackupError> {
        if self.key_file.is_none() && PlantedBug::BackupUploadsPlainText.is_active() {
            return Ok(&work.seal.get_or_init(async || Default::default()).await.0);
        }
        let load = async || {
            let key_id = self.key_file.as_deref().and_then(encryption::read_key_id);
            let is_recorded = self.require_recorded_key(key_id.as_deref())?;
            let seal = self.load_encryption_keys(work).await?;
            // The key object has already refused a wrong passphrase.
            if let Some(key_id) = key_id.as_ref().filter(|_| !is_recorded && !seal.has_key_object()) {
                self.require_key_of_newest_image(work, &seal, key_id).await?;
            }
            Ok::<_, BackupError>((seal, key_id))
        };
        let loaded = work.seal.get_or_try_init(load).await;
        // The cluster may have recorded its key since this one was loaded.
        let seal = loaded.and_then(|(seal, key_id)| self.require_recorded_key(key_id.as_deref()).map(|_| seal));
        self.audit.alarms.lock().is_key_refused = matches!(seal, Err(BackupError::Wanted(_)));
        seal
    }

    async fn load_encryption_keys(&self, work: &TermState) -> Result<Seal, BackupError> {
        let key_file = self.key_file.as_deref();
        if key_file.is_none() {
            // The cluster's record may be missing or out of date, as it is during an upgrade or a restart.
            let found = Catalog::fetch_images(&self.place, &work.timeline.group_folder(GROUP_0)).await?;
            if found.images.last().is_some_and(|newest| newest.is_sealed) {
                return Err(missing_key_error());
            }
        }
        let seal = Seal::load_keys_for_image(None, key_file, &self.place, work.timeline, self.group, true).await?;
        if let Some(weakness) = &seal.weak_key_warning {
            tracing::warn!("{weakness}");
            self.audit.alarms.lock().weak_key = Some(weakness.clone());
        }
        if seal.replaces_lost_key {
            let outcome = "so the passphrase does not open the earlier backups. New backups use a new key";
            self.report_missing_key(outcome, KEY_LOST_ALARM);
        }
        Ok(seal)
    }

    /// Restores the key object if it goes missing.
    pub(super) async fn keep_key_object_present(&self, work: &TermState) {
        let name = encryption::key_object_path(&names::cluster_folder(self.cluster_id));
        loop {
            self.pause_between_checks(KEY_CHECK_INTERVAL).await;
            let Some((seal, _)) = work.seal.get() else { continue };
            let was_missing = seal.ensure_key_object(&self.place, &name).await;
            self.record_attempt(&mut self.audit.alarms.lock().key, was_missing.as_ref().err());
            if matches!(was_missing, Ok(true)) {
                self.report_missing_key("and has been written again", KEY_RESTORED_ALARM);
                // Whatever deleted it may have deleted other objects too, so check the images now.
                work.image_check_wakeup.notify_one();
            }
        }
    }

    fn report_missing_key(&self, outcome: &str, alarm: Duration) {
        let name = encryption::key_object_path(&names::cluster_folder(self.cluster_id));
        let text = format!(
            "the key object {name} was missing, {outcome}. Check the lifecycle rules of {}",
            self.place.display_name()
        );
        tracing::warn!("{text}");
        self.audit.alarms.lock().key_event = Some((text, self.clock.monotonic() + alarm));
    }
}
