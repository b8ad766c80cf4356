//! Splits a snapshot file for a running cluster with several Raft groups, each of which restores its own part.
//!
//! This module must not know how the parts reach the cluster.

use super::backups::write_snapshot_file;
use super::restore::{RestoreError, load_snapshot_file, open_scratch_engine};
use std::path::{Path, PathBuf};
use tenure_backup::scratch;
use tenure_machine::Machines;
use tenure_model::group::GroupId;
use tenure_service::backup::consent::BackupFacts;
use tenure_storage::snapshot::verify_file;

/// A loaded snapshot file. Its parts are written to a directory that the caller removes.
#[derive(Debug)]
pub struct SnapshotSplitter {
    machines: Machines,
    pub facts: BackupFacts,
    dir: PathBuf,
}

impl SnapshotSplitter {
    pub fn open(file: &Path, dir: &Path) -> Result<Self, RestoreError> {
        let meta = verify_file(&*scratch::disk(), file).map_err(RestoreError::from_read_fault)?.meta;
        let machines = load_snapshot_file(file, open_scratch_engine(&dir.join("history"))?)?;
        Ok(Self { facts: BackupFacts::new(&meta, &machines), machines, dir: dir.to_owned() })
    }

    #[must_use]
    pub fn is_whole_cluster(&self) -> bool {
        !self.machines.is_single_group()
    }

    /// Returns the namespaces that the file lists without their data.
    #[must_use]
    pub fn list_missing_namespaces(&self) -> Vec<String> {
        self.machines.list_missing_namespaces()
    }

    /// Moves a namespace to a file of its own. Returns `None` if the snapshot lacks its data.
    pub fn write_namespace(&mut self, name: &str, group: GroupId) -> Result<Option<PathBuf>, RestoreError> {
        let part = self.machines.split_off_namespace(name, group);
        part.map(|part| self.write(&part, &format!("namespace-{name}"))).transpose()
    }

    /// Writes what `write_namespace` has left.
    pub fn write_rest(&self) -> Result<PathBuf, RestoreError> {
        self.write(&self.machines, "rest")
    }

    fn write(&self, machines: &Machines, folder: &str) -> Result<PathBuf, RestoreError> {
        write_snapshot_file(machines, self.facts.cluster_id, None, &self.dir.join(folder))
            .map_err(|fault| RestoreError::from_write_fault(&fault))
    }
}
