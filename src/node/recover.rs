//! Starts a new cluster from a surviving member's data after the quorum is lost.
//!
//! The member's newest good snapshot and its whole log, committed or not, become a fresh data directory with a single
//! voter. Invariants: the old directory keeps its data. Writes that the lost members acknowledged but this one never
//! received are gone, so the revision is bumped as in a restore, and nobody owns anything any more. The new cluster has
//! new ids, so returning members of the old one cannot talk to it.

use super::identity::DataDir;
use super::restore::{self, Outcome, Plan, RestoreError, Source, TargetDir};
use super::stores::with_offline_log;
use crate::env::SystemEntropy;
use crate::machine::Machines;
use crate::model::{Fault, Revision};
use crate::raft::replay_with_restores;
use crate::storage::blocks::BlockStore;
use crate::storage::realdisk::RealDisk;
use crate::storage::snapshot::SnapshotStore;
use std::path::Path;
use std::sync::Arc;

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
    if !from.join("IDENTITY").exists() {
        return Err(RestoreError::Io(format!(
            "{} is not a member's data directory: it has no IDENTITY file",
            from.display()
        )));
    }
    let old = DataDir::open(from)?;
    let cluster_id = old.load_or_create_identity(&SystemEntropy)?.cluster_id;
    let store = restore::open_store(target.open_engine()?)?;
    let (state, source) = rebuild_state(&old, cluster_id, store).map_err(RestoreError::from_read_fault)?;
    if state.applied().is_none() {
        return Err(RestoreError::Io(format!("{} holds no log and no snapshot", from.display())));
    }
    target.write_state(state, source, plan)
}

/// Builds the state at the end of the member's log.
fn rebuild_state(old: &DataDir, cluster_id: u64, store: Arc<BlockStore>) -> Result<(Machines, Source), Fault> {
    let (snapshots, options) = (SnapshotStore::open(Arc::new(RealDisk), old.snapshot())?, restore::machine_options());
    let found = snapshots.newest_verified()?;
    for damaged in &found.damaged {
        tracing::warn!(path = %damaged.path.display(), fault = %damaged.fault, "skipping a damaged snapshot");
    }
    let mut state = match found.snapshot {
        Some((_, reader)) => Machines::restore(store, &options, reader)?,
        None => Machines::new(store, &options),
    };
    let stopped_at = with_offline_log(old, |wal| replay_with_restores(wal, &snapshots, &options, &mut state))?;
    let source = Source { stopped_at, ..Source::new(cluster_id, &state) };
    Ok((state, source))
}
