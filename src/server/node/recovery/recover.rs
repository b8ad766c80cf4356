//! Starts a new cluster from a surviving member's data after the quorum is lost.
//!
//! The member's newest good snapshot and its log up to any damage, committed or not, become a fresh data directory with a single
//! voter. Its replicas of other groups add their namespaces. Invariants: the old directory is only read. Writes that the lost members acknowledged but this one never
//! received are gone, so the revision is bumped as in a restore, and nobody owns anything any more. The new cluster has
//! new ids, so returning members of the old one cannot talk to it.

use super::backups::write_snapshot_file;
use super::left_out::LeftOutGroup;
use super::restore::{self, Outcome, Plan, RestoreError, Source, TargetDir};
use crate::config::Settings;
use crate::data_dir::encryption;
use crate::data_dir::identity;
use crate::data_dir::keys::KeyFiles;
use crate::data_dir::permissions::GROUPS_DIR;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_machine::Machines;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Fault, Revision, quote};
use tenure_raft::{NewStore, OwnFiles, RecoveredState, copy_readable_log};
use tenure_storage::disk::Disk;
use tenure_storage::encryption::{EncryptedDisk, Keyring};
use tenure_storage::realdisk::RealDisk;
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::{Wal, WalError, WalOptions};

/// The log is replayed from a copy, whose segments need little spare room.
const COPY_SEGMENT_BYTES: u64 = 8 << 20;
const UNKNOWN_CLUSTER: u64 = 0;

/// Creates the data directory `into` for a new cluster from a stopped member's directory. The new member starts alone,
/// whatever the plan's `initial_cluster` says.
///
/// # Errors
/// If the old directory is in use or holds nothing that can be read, or the new one is not empty.
pub fn recover_member(from: &Path, into: &Path, plan: &Plan) -> Result<Outcome, RestoreError> {
    let target = TargetDir::create(into, plan)?;
    let _lock = identity::lock_for_reading(from)?;
    let keys = &encryption::read_keys(from, &plan.key_files)?.to_keyring();
    // The table of groups is in group 0, which may be behind or cut at damage.
    let groups = list_group_dirs(from)?;
    let (mut state, mut source) =
        load_replica(from, keys, GROUP_0, &target.scratch_dir()).map_err(|error| match error {
            RestoreError::BadSnapshot(cause) if !groups.is_empty() => {
                let groups = groups.iter().map(GroupId::to_string).collect::<Vec<_>>().join(", ");
                RestoreError::BadSnapshot(format!("{cause}; save the other groups with --group: {groups}"))
            }
            error => error,
        })?;
    for group in groups {
        let loaded =
            load_replica(&group_dir(from, group), keys, group, &target.scratch_dir().join(format!("group-{group}")));
        let (namespaces, reason) = match loaded {
            Ok((other, found)) if [found.cluster_id, UNKNOWN_CLUSTER].contains(&source.cluster_id) => {
                source.cut_at_damage.extend(found.cut_at_damage);
                source.uncertain_writes.extend(found.uncertain_writes);
                let (table, mut unlisted) = (state.reader().view(), other.reader().view().namespaces());
                unlisted.retain(|(_, id)| table.name_of_namespace(*id).is_none());
                state.add_stores_of_group(other);
                if unlisted.is_empty() {
                    continue;
                }
                let reason = "group 0 does not list them: they are newer than its state, or were deleted";
                (unlisted.into_iter().map(|(name, _)| name.to_string()).collect(), reason.to_owned())
            }
            Ok(_) => (Vec::new(), "its files belong to another cluster".to_owned()),
            Err(error) => (Vec::new(), error.to_string()),
        };
        source.left_out_groups.push(LeftOutGroup { group, namespaces, reason });
    }
    let source = Source {
        namespaces: state.readers().list_names(),
        missing_namespaces: state.list_missing_namespaces(),
        lost_keys: state.readers().list_lost_keys(),
        namespaces_with_tokens: state.readers().list_namespaces_with_tokens(),
        ..source
    };
    target.write_state(state, source, plan)
}

/// Writes the namespaces in a stopped member's replica of a group to a scratch file in the directory `scratch`. Also
/// returns their names.
///
/// # Errors
/// If the replica is missing, in use or damaged.
pub fn recover_group(
    from: &Path,
    key_files: &KeyFiles,
    group: GroupId,
    scratch: &Path,
) -> Result<(PathBuf, Source, Vec<String>), RestoreError> {
    let dir = group_dir(from, group);
    if !dir.exists() {
        return Err(RestoreError::Io(format!("{} has no replica of group {group}", from.display())));
    }
    let _lock = identity::lock_for_reading(&dir)?;
    let keys = encryption::read_keys(from, key_files)?.to_keyring();
    let (state, source) = load_replica(&dir, &keys, group, &scratch.join("history"))?;
    let file = write_snapshot_file(&state, source.cluster_id, None, &scratch.join("snapshot"));
    let names = state.reader().view().namespaces().into_iter().map(|(name, _)| name.to_string()).collect();
    Ok((file.map_err(|fault| RestoreError::from_write_fault(&fault))?, source, names))
}

fn group_dir(data_dir: &Path, group: GroupId) -> PathBuf {
    data_dir.join(GROUPS_DIR).join(group.to_string())
}

fn list_group_dirs(data_dir: &Path) -> Result<BTreeSet<GroupId>, RestoreError> {
    let dir = data_dir.join(GROUPS_DIR);
    let names = std::fs::read_dir(&dir).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
    let names: Vec<_> = match names {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Vec::new(),
        names => names.map_err(|error| RestoreError::Io(format!("list {}: {error}", dir.display())))?,
    };
    Ok(names.iter().filter_map(|name| name.to_str()?.parse().ok()).collect())
}

/// Adds the command that opens a member's data to the error of a damaged log.
pub(crate) fn suggest_recover(error: WalError, config: &Settings) -> WalError {
    if matches!(
        error,
        WalError::Io(Fault::Io { .. }) | WalError::ForeignVersion { .. } | WalError::CannotDecrypt { .. }
    ) {
        return error;
    }
    let dir = std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    let dir = dir.components().as_path().as_os_str().as_encoded_bytes();
    let (from, into, name) = (quote(dir), quote(&[dir, b"-recovered"].concat()), quote(config.name.as_bytes()));
    let mut command = format!("tenure recover --data-dir {from} --into {into} --name {name} --force-new-cluster");
    let KeyFiles { current, old } = &config.key_files;
    for (flag, file) in [("encryption-key-file", current), ("old-encryption-key-file", old)] {
        command.extend(file.as_ref().map(|file| format!(" --{flag} {}", quote(file.as_os_str().as_encoded_bytes()))));
    }
    let hint = format!(
        "if this directory was copied while its member ran, as by rsync, that is the cause: the copy lacks writes that \
         were acknowledged meanwhile. To start a new cluster with the data that can be read, run `{command}`"
    );
    Fault::Invariant(format!("{error}\nhint: {hint}")).into()
}

/// Loads a data directory, or a replica's directory in it. `scratch` holds the state's history.
fn load_replica(
    dir: &Path,
    keys: &Keyring,
    group: GroupId,
    scratch: &Path,
) -> Result<(Machines, Source), RestoreError> {
    if !identity::exists_in(dir) && !dir.join("wal").is_dir() {
        return Err(RestoreError::Io(format!(
            "{} is not a member's data directory: it has no IDENTITY file",
            dir.display()
        )));
    }
    let cluster_id = identity::read_cluster_id(dir)?;
    let (state, source) =
        rebuild_state(dir, keys, group, cluster_id, scratch).map_err(RestoreError::from_read_fault)?;
    if state.applied().is_none() && !source.cut_at_damage.is_empty() {
        return Err(RestoreError::BadSnapshot("neither a snapshot nor the start of the log can be read".to_owned()));
    }
    if state.applied().is_none() {
        return Err(RestoreError::Io(format!("{} holds no log and no snapshot", dir.display())));
    }
    Ok((state, source))
}

/// Builds the state at the end of the member's log.
fn rebuild_state(
    old: &Path,
    keys: &Keyring,
    group: GroupId,
    cluster_id: Option<u64>,
    scratch: &Path,
) -> Result<(Machines, Source), Fault> {
    // An empty directory stands in for one that is missing.
    let find_dir = |name: &str| {
        let (dir, empty) = (old.join(name), scratch.join("empty"));
        let found = dir
            .try_exists()
            .and_then(|exists| if exists { Ok(dir) } else { RealDisk.create_dir_all(&empty).map(|()| empty) });
        found.map_err(|error| Fault::io(format!("open {}", old.join(name).display()), &error))
    };
    let snapshots =
        SnapshotStore::open_for_reading(EncryptedDisk::wrap(Arc::new(RealDisk), keys), find_dir("snapshot")?)?;
    let in_snapshot = snapshots.newest_loadable()?.snapshot.map(|(summary, _)| summary.meta.cluster_id);
    let cluster_id = in_snapshot.or(cluster_id).unwrap_or(UNKNOWN_CLUSTER);

    // Every fault is also returned to the caller.
    let copy = WalOptions {
        segment_bytes: COPY_SEGMENT_BYTES,
        keys: tenure_backup::scratch::KEYS.clone(),
        ..WalOptions::new(scratch.join("wal"), Arc::new(|_| {}))
    };
    let to_fault = |error| match error {
        WalError::Io(fault) => fault,
        other => Fault::corrupt("the log", other.to_string()),
    };
    let is_cut = copy_readable_log(&RealDisk, &find_dir("wal")?, keys, &copy, &snapshots).map_err(to_fault)?;
    let (wal, _) = Wal::open(Arc::new(RealDisk), copy).map_err(to_fault)?;

    let (scratch, stores) = (scratch.to_owned(), AtomicU64::new(0));
    let new_store: NewStore = Arc::new(move || {
        let dir = scratch.join(format!("store-{}", stores.fetch_add(1, Ordering::Relaxed)));
        let opened = restore::open_scratch_engine(&dir).and_then(restore::open_store);
        opened.map_err(|error| Fault::io("create a scratch store", &std::io::Error::other(error)))
    });
    let RecoveredState { machines, stopped_at, uncertain_writes } =
        OwnFiles::new(wal, snapshots, new_store, restore::machine_options()).recover_state()?;
    let cut_at_damage = if is_cut { list_revisions(&machines, group) } else { Vec::new() };
    let source = Source { stopped_at, uncertain_writes, cut_at_damage, ..Source::new(cluster_id, &machines) };
    Ok((machines, source))
}

/// Returns the revision of each namespace in a group's state.
fn list_revisions(state: &Machines, group: GroupId) -> Vec<(Arc<str>, Revision)> {
    let (readers, table) = (state.readers(), state.reader().view());
    let others =
        table.namespaces().into_iter().filter_map(|(name, id)| Some((name, readers.get(id)?.view().revision())));
    (group == GROUP_0).then(|| (DEFAULT_NAME.into(), table.revision())).into_iter().chain(others).collect()
}
