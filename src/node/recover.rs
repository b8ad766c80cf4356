//! What is left of a cluster that lost its quorum, as the beginning of a new one.
//!
//! A surviving member's newest good snapshot and all of its log, committed or not, become a fresh data
//! directory of a sole voter. Invariants: the old directory keeps what it holds; what the lost members
//! had acknowledged and this one had not received is gone, so the revision rises as with a backup, and
//! nobody owns anything any more. The new cluster has identities of its own: members of the old one that
//! come back cannot talk to it.

use super::identity::DataDir;
use super::restore::{self, Outcome, Plan, RestoreError, Source, Target};
use super::stores::with_log;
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
    /// Of the cluster that is left.
    pub cluster_id: u64,
    /// The newest log entry that was found.
    pub last_index: u64,
    pub last_term: u64,
    /// What the old member held, and the new cluster's revision.
    pub found_revision: Revision,
    pub revision: Revision,
    pub keys: u64,
}

/// Makes the data directory `into` of a new cluster of one from that of a member which has ended.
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
    let target = Target::create(into)?;
    if !from.join("IDENTITY").exists() {
        return Err(RestoreError::Io(format!("{} is no member's data directory: it has no IDENTITY", from.display())));
    }
    let old = DataDir::open(from)?;
    let cluster_id = old.identity(&SystemEntropy)?.cluster_id;
    let store = restore::open_store(target.open_engine()?)?;
    let (state, source) = rebuild_state(&old, cluster_id, store).map_err(RestoreError::reading)?;
    if state.applied().is_none() {
        return Err(RestoreError::Io(format!("{} holds no log and no snapshot", from.display())));
    }
    target.write(state, source, plan)
}

/// Builds the state at the end of the member's log.
fn rebuild_state(old: &DataDir, cluster_id: u64, store: Arc<BlockStore>) -> Result<(Machines, Source), Fault> {
    let (snapshots, options) = (SnapshotStore::open(Arc::new(RealDisk), old.snapshot())?, restore::machine_options());
    let found = snapshots.newest_verified()?;
    for damaged in &found.damaged {
        tracing::warn!(path = %damaged.path.display(), fault = %damaged.fault, "snapshot damaged, passed over");
    }
    let mut state = match found.snapshot {
        Some((_, reader)) => Machines::restore(store, &options, reader)?,
        None => Machines::new(store, &options),
    };
    let stopped_at = with_log(old, |wal| replay_with_restores(wal, &snapshots, &options, &mut state))?;
    let source = Source { stopped_at, ..Source::new(cluster_id, &state) };
    Ok((state, source))
}
