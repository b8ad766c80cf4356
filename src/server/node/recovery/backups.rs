//! Restores continuous backups into a data directory or a snapshot file: the public face of `point_in_time`.

use super::restore::RestoreError;
use std::path::{Path, PathBuf};
use tenure_backup::BackupError;
use tenure_backup::scratch;
use tenure_env::{Clock as _, SystemClock};
use tenure_machine::Machines;
use tenure_model::{Fault, Revision};
use tenure_raft::SavedNamespace;
use tenure_storage::snapshot::{SnapshotId, SnapshotMeta, SnapshotStore};

pub(crate) use tenure_backup::RestorePoint;
pub use tenure_backup::{Place, list_cluster_ids};

/// Subdirectory of the data directory for backup images that are read back.
pub(crate) const SCRATCH_DIR: &str = "backup";

/// The result of restoring a backup.
#[derive(Debug, Clone, Copy)]
pub struct Restored {
    pub cluster: u64,
    /// The point in the backup that was restored.
    pub moment: RestorePoint,
    /// The revision of the new store.
    pub revision: Revision,
    pub keys: u64,
}

impl From<BackupError> for RestoreError {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Damaged { .. } => Self::BadSnapshot(error.to_string()),
            BackupError::Fault(fault) => Self::from_read_fault(fault),
            BackupError::Wanted(_) | BackupError::Gone(_) | BackupError::Store { .. } => Self::Io(error.to_string()),
        }
    }
}

/// Writes a scratch file. `saved` describes the state if it is a single namespace.
pub(super) fn write_snapshot_file(
    machines: &Machines,
    cluster_id: u64,
    saved: Option<&SavedNamespace>,
    dir: &Path,
) -> Result<PathBuf, Fault> {
    let store = SnapshotStore::open(scratch::disk(), dir)?;
    let last = machines.applied().unwrap_or_default();
    let mut writer = store.begin_snapshot(SnapshotMeta {
        cluster_id,
        last,
        membership: machines.membership().map(|(_, bytes)| bytes).unwrap_or_default(),
        revision: machines.reader().view().revision(),
        created_wall_ms: SystemClock::new().wall_ms(),
        // No member has built this file.
        extra: saved.map(|saved| saved.encode(0)).transpose()?.unwrap_or_default().into(),
    })?;
    machines.image().write_to(&|| Ok(()), &mut |bytes| writer.write_block(bytes))?;
    writer.finish()?;
    Ok(dir.join(SnapshotId { index: last.index, term: last.term }.file_name()))
}
