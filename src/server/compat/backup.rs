//! The released types for backups, which cannot get more fields, and the functions that take them.

use crate::backup::rebuild::RestoreRequest;
use crate::backup::{
    AuditState, BackupError, GroupShipper, Place, Rebuilt, RestorePoint, Retention, rebuild_with_summary,
};
use crate::env::{Clock, TaskSet};
use crate::model::KeyValue;
use crate::model::backup_periods::IdleNotices;
use crate::model::group::GROUP_0;
use crate::node::backups::Restored;
use crate::node::restore::{Outcome, Plan, RestoreError};
use crate::raft::Consensus;
use crate::storage::snapshot::SnapshotStore;
use crate::telemetry::Metrics;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

/// A callback that gets the current backup alarm, or `None` if there is none.
pub type AlarmCallback = Arc<dyn Fn(Option<String>) + Send + Sync>;

pub struct Shipper {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    pub cluster_id: u64,
    pub retention: Retention,
    /// A scratch directory for images that are being verified.
    pub scratch: PathBuf,
    pub consensus: Consensus,
    pub snapshots: SnapshotStore,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub tasks: TaskSet,
    /// Receives the current backup alarm.
    pub told: AlarmCallback,
}

impl fmt::Debug for Shipper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shipper").field("place", &self.place).finish_non_exhaustive()
    }
}

impl Shipper {
    /// Ships the backups of group 0 whenever this member leads, until it stops.
    pub async fn run(self) {
        let Self { place, key_file, cluster_id, retention, scratch, consensus, snapshots, clock, metrics, tasks, told } =
            self;
        let shipper = GroupShipper {
            group: GROUP_0,
            cluster: consensus.clone(),
            place,
            key_file,
            cluster_id,
            retention,
            scratch,
            consensus,
            snapshots,
            clock,
            metrics,
            tasks,
            on_alarm: Box::new(move |alarm| told(alarm.map(|alarm| alarm.text))),
            on_chain_start: Box::new(|_| ()),
            idle_notices: watch::channel(IdleNotices::new()).1,
            audit: AuditState::default(),
        };
        Box::pin(shipper.run()).await;
    }
}

/// Which state to rebuild, and from where.
#[derive(Debug, Clone)]
pub struct RebuildRequest {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    /// The cluster's id. `None` selects the only cluster in the backup.
    pub cluster: Option<u64>,
    /// The log time to restore to. `None` selects the newest state.
    pub at_ms: Option<u64>,
    /// If set, only this namespace is rebuilt, as a store of its own.
    pub namespace: Option<String>,
}

impl From<&RebuildRequest> for RestoreRequest {
    fn from(wanted: &RebuildRequest) -> Self {
        let RebuildRequest { place, key_file, cluster, at_ms, namespace } = wanted.clone();
        Self { cluster, at_ms, namespace, ..Self::new(place, key_file) }
    }
}

/// Rebuilds the state. `dir` holds working files, which are needed for as long as the state is in use.
///
/// # Errors
/// If the backup does not cover that moment, or is damaged.
pub async fn rebuild(wanted: &RebuildRequest, dir: &Path, tasks: &TaskSet) -> Result<Rebuilt, BackupError> {
    Ok(rebuild_with_summary(&wanted.into(), dir, tasks).await?.0)
}

/// Restores a backup into a fresh data directory, from which a single member boots.
///
/// # Errors
/// If the backup has no such state, or the directory is not empty or cannot be written.
pub async fn restore_into(
    wanted: &RebuildRequest,
    dir: &Path,
    name: &str,
    tasks: &TaskSet,
) -> Result<Restored, RestoreError> {
    let Outcome { source, revision, keys, .. } = restore_backup(wanted, dir, Plan::new(name), tasks).await?;
    Ok(Restored { cluster: source.cluster_id, moment: source.moment, revision, keys })
}

/// Makes a fresh data directory from a continuous backup.
///
/// # Errors
/// As `restore_into`.
pub async fn restore_backup(
    wanted: &RebuildRequest,
    dir: &Path,
    plan: Plan,
    tasks: &TaskSet,
) -> Result<Outcome, RestoreError> {
    Ok(RestoreRequest::from(wanted).write_data_dir(dir, plan, tasks).await?.0)
}

/// Writes a backup as a snapshot file into an empty directory.
///
/// # Errors
/// As `restore_into`.
pub async fn restore_to_file(
    wanted: &RebuildRequest,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<(PathBuf, Restored), RestoreError> {
    Ok(RestoreRequest::from(wanted).write_file(dir, tasks).await?.0)
}

/// Returns the keys in a backup that start with `prefix`. Skips keys attached to leases, because a backup must not make
/// anybody an owner.
///
/// # Errors
/// As `restore_into`.
pub async fn read_backup_keys(
    wanted: &RebuildRequest,
    prefix: &[u8],
    dir: &Path,
    tasks: &TaskSet,
) -> Result<(Vec<KeyValue>, RestorePoint), RestoreError> {
    Ok(RestoreRequest::from(wanted).read_keys(prefix, dir, tasks).await?.0)
}
