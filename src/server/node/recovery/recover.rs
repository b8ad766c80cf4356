//! Starts a new cluster from a surviving member's data after the quorum is lost.
//!
//! The member's newest good snapshot and its whole log, committed or not, become a fresh data directory with a single
//! voter. Its replicas of other groups add their namespaces. Invariants: the old directory keeps its data. Writes that the lost members acknowledged but this one never
//! received are gone, so the revision is bumped as in a restore, and nobody owns anything any more. The new cluster has
//! new ids, so returning members of the old one cannot talk to it.

use super::backups::write_snapshot_file;
use super::restore::{self, Outcome, Plan, RestoreError, Source, TargetDir};
use crate::env::SystemEntropy;
use crate::machine::Machines;
use crate::model::group::GroupId;
use crate::model::{Fault, Revision};
use crate::node::data_dir::identity::DataDir;
use crate::node::data_dir::permissions::GROUPS_DIR;
use crate::node::data_dir::stores::with_offline_log;
use crate::raft::{NewStore, OwnFiles, RecoveredState};
use crate::storage::realdisk::RealDisk;
use crate::storage::snapshot::SnapshotStore;
use crate::storage::wal::Wal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Clone)]
pub struct RecoverReport {
    /// The id of the old cluster.
    pub cluster_id: u64,
    /// The newest log entry that was found.
    pub last_index: u64,
    pub last_term: u64,
    /// The old member's revision. `revision` is the new cluster's.
    pub found_revision: Revision,
    pub revision: Revision,
    pub keys: u64,
}

/// Creates the data directory `into` for a new single-member cluster from a stopped member's directory.
///
/// # Errors
/// If the old directory is in use, has no identity or is damaged, or the new one is not empty.
pub fn recover_offline(from: &Path, into: &Path, name: &str) -> Result<RecoverReport, RestoreError> {
    let Outcome { source, revision, keys, .. } = recover_member(from, into, &Plan::new(name))?;
    Ok(RecoverReport {
        cluster_id: source.cluster_id,
        last_index: source.last.index,
        last_term: source.last.term,
        found_revision: source.moment.revision,
        revision,
        keys,
    })
}

/// As `recover_offline`. The new member starts alone, whatever the plan's `initial_cluster` says.
///
/// # Errors
/// As `recover_offline`.
pub fn recover_member(from: &Path, into: &Path, plan: &Plan) -> Result<Outcome, RestoreError> {
    let target = TargetDir::create(into)?;
    let (mut state, mut source) = load_replica(from, &target.scratch_dir())?;
    let table = Arc::clone(state.reader().view().group_table());
    for group in table.groups.keys().filter(|group| group_dir(from, **group).exists()) {
        match load_replica(&group_dir(from, *group), &target.scratch_dir().join(format!("group-{group}"))) {
            Ok((other, Source { cluster_id, uncertain_writes, .. })) if cluster_id == source.cluster_id => {
                source.uncertain_writes.extend(uncertain_writes);
                state.add_stores_of_group(other);
            }
            Ok(_) => tracing::warn!(group, "skipping a replica of another cluster"),
            Err(error) => tracing::warn!(group, %error, "skipping a replica that cannot be read"),
        }
    }
    let source = Source {
        missing_namespaces: state.list_missing_namespaces(),
        lost_keys: state.readers().list_lost_keys(),
        namespaces_with_tokens: state.readers().list_namespaces_with_tokens(),
        ..source
    };
    target.write_state(state, source, plan)
}

/// Writes the namespaces in a stopped member's replica of a group to a snapshot file in the directory `scratch`. Also
/// returns their names.
///
/// # Errors
/// If the replica is missing, in use or damaged.
pub fn recover_group(
    from: &Path,
    group: GroupId,
    scratch: &Path,
) -> Result<(PathBuf, Source, Vec<String>), RestoreError> {
    let dir = group_dir(from, group);
    if !dir.exists() {
        return Err(RestoreError::Io(format!("{} has no replica of group {group}", from.display())));
    }
    let (state, source) = load_replica(&dir, &scratch.join("history"))?;
    let file = write_snapshot_file(&state, source.cluster_id, &scratch.join("snapshot"));
    let names = state.reader().view().namespaces().into_iter().map(|(name, _)| name.to_string()).collect();
    Ok((file.map_err(|fault| RestoreError::from_write_fault(&fault))?, source, names))
}

fn group_dir(data_dir: &Path, group: GroupId) -> PathBuf {
    data_dir.join(GROUPS_DIR).join(group.to_string())
}

/// Loads a data directory, or a replica's directory in it. `scratch` holds the state's history.
fn load_replica(dir: &Path, scratch: &Path) -> Result<(Machines, Source), RestoreError> {
    if !dir.join("IDENTITY").exists() {
        return Err(RestoreError::Io(format!(
            "{} is not a member's data directory: it has no IDENTITY file",
            dir.display()
        )));
    }
    let old = DataDir::open(dir)?;
    let cluster_id = old.load_or_create_identity(&SystemEntropy)?.cluster_id;
    let (state, source) = rebuild_state(&old, cluster_id, scratch).map_err(RestoreError::from_read_fault)?;
    if state.applied().is_none() {
        return Err(RestoreError::Io(format!("{} holds no log and no snapshot", dir.display())));
    }
    Ok((state, source))
}

/// Builds the state at the end of the member's log.
fn rebuild_state(old: &DataDir, cluster_id: u64, scratch: &Path) -> Result<(Machines, Source), Fault> {
    let snapshots = SnapshotStore::open(Arc::new(RealDisk), old.snapshot())?;
    let (scratch, stores) = (scratch.to_owned(), AtomicU64::new(0));
    let new_store: NewStore = Arc::new(move || {
        let dir = scratch.join(format!("store-{}", stores.fetch_add(1, Ordering::Relaxed)));
        let opened = restore::open_scratch_engine(&dir).and_then(restore::open_store);
        opened.map_err(|error| Fault::io("create a scratch store", &std::io::Error::other(error)))
    });
    let recover =
        |wal: &Wal| OwnFiles::new(wal.clone(), snapshots, new_store, restore::machine_options()).recover_state();
    let RecoveredState { machines, stopped_at, uncertain_writes } = with_offline_log(old, recover)?;
    let source = Source { stopped_at, uncertain_writes, ..Source::new(cluster_id, &machines) };
    Ok((machines, source))
}
