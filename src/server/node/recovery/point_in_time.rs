//! Restores a moment of the continuous backups into a data directory, a snapshot file or a list of keys, and says exactly
//! what that gave.

use super::backups::{Restored, write_snapshot_file};
use super::namespace_auth::protect_namespace;
use super::restore::{Outcome, Plan, RestoreError, Source, TargetDir};
use crate::backup::rebuild::RestoreRequest;
use crate::backup::rebuild::summary::RestoreSummary;
use crate::backup::{Rebuilt, RestorePoint, rebuild_groups, rebuild_with_summary};
use crate::env::TaskSet;
use crate::model::namespace::DEFAULT_NAME;
use crate::model::{Caller, KeyRange, KeyValue, RangeOp};
use std::path::{Path, PathBuf};

fn create_scratch_dir(scratch: &Path) -> Result<(), RestoreError> {
    std::fs::create_dir_all(scratch).map_err(|error| RestoreError::Io(format!("{}: {error}", scratch.display())))
}

impl RestoreRequest {
    pub(super) async fn rebuild(&self, dir: &Path, tasks: &TaskSet) -> Result<(Rebuilt, RestoreSummary), RestoreError> {
        create_scratch_dir(dir)?;
        Ok(rebuild_with_summary(self, dir, tasks).await?)
    }

    /// Makes a fresh data directory.
    ///
    /// # Errors
    /// If the backup has no such state, or the directory is not empty or cannot be written.
    pub async fn write_data_dir(
        &self,
        dir: &Path,
        plan: Plan,
        tasks: &TaskSet,
    ) -> Result<(Outcome, RestoreSummary), RestoreError> {
        let target = TargetDir::create(dir)?;
        let (Rebuilt { mut machines, cluster, moment }, summary) = self.rebuild(&target.scratch_dir(), tasks).await?;
        let written = tasks.run_blocking(move || {
            let mut source = Source { moment, ..Source::new(cluster, &machines) };
            let may_enable_auth = plan.may_enable_auth && summary.is_cluster_auth_enabled;
            source.record_namespace_auth(protect_namespace(&mut machines, may_enable_auth));
            target.mark_restored(&machines, &source, &plan)?;
            Ok((target.write_state(machines, source, &plan)?, summary))
        });
        written.await.unwrap_or_else(|| Err(RestoreError::Io("writing the data directory panicked".to_owned())))
    }

    /// Writes a snapshot file into an empty directory.
    ///
    /// # Errors
    /// As `write_data_dir`.
    pub async fn write_file(
        &self,
        dir: &Path,
        tasks: &TaskSet,
    ) -> Result<((PathBuf, Restored), RestoreSummary), RestoreError> {
        let (Rebuilt { machines, cluster, moment }, summary) = self.rebuild(&dir.join("work"), tasks).await?;
        let dir = dir.to_owned();
        let written = tasks.run_blocking(move || {
            let file = write_snapshot_file(&machines, cluster, &dir);
            let file = file.map_err(|fault| RestoreError::from_write_fault(&fault))?;
            Ok(((file, Restored { cluster, moment, revision: moment.revision, keys: machines.count_keys() }), summary))
        });
        written.await.unwrap_or_else(|| Err(RestoreError::Io("writing the file panicked".to_owned())))
    }

    /// Returns the keys that start with `prefix`. Skips keys attached to leases, because a backup must not make anybody
    /// an owner.
    ///
    /// # Errors
    /// As `write_data_dir`.
    pub async fn read_keys(
        &self,
        prefix: &[u8],
        dir: &Path,
        tasks: &TaskSet,
    ) -> Result<((Vec<KeyValue>, RestorePoint), RestoreSummary), RestoreError> {
        create_scratch_dir(dir)?;
        let (Rebuilt { machines, moment, .. }, summary) = match self.namespace {
            Some(_) => rebuild_with_summary(self, dir, tasks).await?,
            None => rebuild_groups(self, Some(DEFAULT_NAME), dir, tasks).await?,
        };
        let range = RangeOp::at_latest_revision(KeyRange::prefix(prefix.to_vec()));
        let found = machines.reader().view().range(&Caller::System, &range);
        let found = found.map_err(|failure| RestoreError::Io(failure.to_string()))?;
        Ok(((found.kvs.into_iter().filter(|entry| entry.lease == 0).collect(), moment), summary))
    }
}
