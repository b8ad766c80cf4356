//! The directories of this member's replicas in groups other than 0. `group/N` is laid out like the data directory.
//!
//! Invariants: a directory is used only by the member and the cluster that created it; one that may hold data is never
//! deleted unless its replica was removed; a crash during a removal leaves the whole replica or none. It must not know
//! which replicas the member should have.

use super::identity::{DataDir, Identity, IdentityError};
use super::permissions::GROUPS_DIR;
use super::stores;
use crate::config::Settings;
use crate::error::{NodeError, io_error};
use crate::fatal;
use crate::recovery::recover::suggest_recover;
use crate::start::{build_machine_options, build_raft_options};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_env::Clock;
use tenure_model::Fault;
use tenure_model::group::{GroupId, ReplicaId};
use tenure_peer::PeerTransport;
use tenure_raft::{DiskStall, has_had_entries};
use tenure_service::groups::{ReplicaParts, ReplicaStore};
use tenure_storage::disk::{is_host_error, is_host_fault};
use tenure_storage::encryption::Keyring;
use tenure_storage::wal::WalError;
use tenure_telemetry::{Metrics, Registry};

/// The extension of a directory that is being deleted.
pub(super) const REMOVED: &str = "removed";
/// Smaller than group 0's, because a member has a log for each group.
const SEGMENT_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(crate) struct ReplicaDirs {
    pub(crate) config: Settings,
    pub(crate) member: Identity,
    pub(crate) keyring: Keyring,
    pub(crate) clock: Arc<dyn Clock>,
    /// Group 0's transport and disk watchdog. Each replica gets its own, with the same settings.
    pub(crate) transport: PeerTransport,
    pub(crate) disk: DiskStall,
}

impl ReplicaDirs {
    fn parent(&self) -> PathBuf {
        self.config.data_dir.join(GROUPS_DIR)
    }

    fn path_of(&self, group: GroupId) -> PathBuf {
        self.parent().join(group.to_string())
    }

    fn open_dir(&self, path: &Path) -> Result<DataDir, IdentityError> {
        let mut dir = DataDir::open(path)?;
        dir.keyring = self.keyring.clone();
        Ok(dir)
    }

    /// The member's id takes the place of the incarnation.
    fn build_identity(&self, replica: ReplicaId) -> Identity {
        Identity {
            node_id: replica,
            incarnation: self.member.node_id,
            bootstrapped: false,
            founder: false,
            ..self.member
        }
    }

    fn open_files(&self, dir: &DataDir, replica: ReplicaId) -> Result<ReplicaParts, NodeError> {
        // Only group 0's metrics are exported.
        let (metrics, disk) = (Metrics::new(&mut Registry::default()), self.disk.for_another_log());
        let mut buffers = self.config.shares.other_groups;
        buffers.log_segment_bytes = buffers.log_segment_bytes.min(SEGMENT_BYTES);
        let mut machine = build_machine_options(&self.config);
        machine.value_cache_bytes = buffers.value_cache_bytes.unwrap_or(machine.value_cache_bytes);
        let stores::Stores { wal, recovered, snapshots, new_store } =
            stores::open(dir, buffers, &self.clock, &metrics, &disk)?;
        Ok(ReplicaParts {
            options: build_raft_options(&self.config, &self.build_identity(replica), disk),
            wal,
            recovered,
            snapshots,
            new_store,
            machine,
            transport: Arc::new(self.transport.with_own_connections()),
            metrics,
            fatal: fatal::build_fault_handler(),
        })
    }

    fn open_existing(&self, path: &Path) -> Result<Option<ReplicaParts>, NodeError> {
        let dir = self.open_dir(path)?;
        if dir.is_empty()? {
            return discard(path).map(|()| None);
        }
        let why = match dir.load_identity() {
            Ok(Some(identity)) if identity == self.build_identity(identity.node_id) => {
                let parts = match self.open_files(&dir, identity.node_id) {
                    Err(NodeError::Log(WalError::Io(fault))) if is_host_fault(&fault) => return Err(fault.into()),
                    Err(NodeError::Log(_)) if has_no_segments(&dir) => return self.set_aside(path, "it has no log"),
                    Err(NodeError::Log(error)) => return Err(suggest_recover(error, &self.config).into()),
                    parts => parts?,
                };
                if has_had_entries(&parts.recovered) {
                    return Ok(Some(parts));
                }
                parts.wal.close();
                // Even a snapshot that cannot be read now may have data.
                if parts.snapshots.list_ids()?.is_empty() {
                    return discard(path).map(|()| None);
                }
                "it has a snapshot, but no log".to_owned()
            }
            Ok(_) => "it belongs to another member or cluster".to_owned(),
            Err(error @ IdentityError::Io { .. }) => return Err(error.into()),
            Err(error) => error.to_string().lines().next().unwrap_or_default().to_owned(),
        };
        self.set_aside(path, &why)
    }

    fn set_aside(&self, path: &Path, why: &str) -> Result<Option<ReplicaParts>, NodeError> {
        let kept = path.with_extension(format!("lost.{}", self.clock.wall_ms() / 1_000));
        rename_durably(path, &kept)?;
        tracing::warn!(kept = %kept.display(), "moved a replica's directory aside and will rejoin its group: {why}");
        Ok(None)
    }

    fn create_empty(&self, path: &Path, replica: ReplicaId) -> Result<ReplicaParts, NodeError> {
        let dir = self.open_dir(path)?;
        dir.save(&self.build_identity(replica))?;
        sync_dir(&self.parent()).and_then(|()| sync_dir(&self.config.data_dir))?;
        self.open_files(&dir, replica)
    }

    fn list_and_clean_up(&self) -> io::Result<Vec<GroupId>> {
        let entries = match fs::read_dir(self.parent()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut groups = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == REMOVED) {
                fs::remove_dir_all(&path)?;
            }
            let group = path.file_name().and_then(|name| name.to_str()?.parse().ok());
            groups.extend(group.filter(|group| *group > 0 && self.path_of(*group) == path));
        }
        Ok(groups)
    }
}

impl ReplicaStore for ReplicaDirs {
    fn list_groups(&self) -> Result<Vec<GroupId>, Fault> {
        self.list_and_clean_up().map_err(|error| to_fault(&self.parent(), &error))
    }

    fn open(&self, group: GroupId) -> Result<Option<ReplicaParts>, Fault> {
        let path = self.path_of(group);
        if !path.try_exists().map_err(|error| to_fault(&path, &error))? {
            return Ok(None);
        }
        self.open_existing(&path).map_err(|error| match error {
            NodeError::Fault(fault) if is_host_fault(&fault) => fault,
            NodeError::Log(error @ WalError::CannotDecrypt { .. }) => {
                Fault::Invariant(format!("{}: {error}", path.display()))
            }
            NodeError::Identity(IdentityError::Io { context, source }) if is_host_error(&source) => {
                Fault::io(context, &source)
            }
            error => to_fault(
                &path,
                &format!(
                    "{error}\nhint: if the group's other replicas are sound, move this directory away to rejoin it"
                ),
            ),
        })
    }

    fn create(&self, group: GroupId, replica: ReplicaId) -> Result<ReplicaParts, Fault> {
        let path = self.path_of(group);
        self.create_empty(&path, replica).map_err(|error| to_fault(&path, &error))
    }

    fn remove(&self, group: GroupId) -> Result<(), Fault> {
        let path = self.path_of(group);
        discard(&path).map_err(|error| to_fault(&path, &error))
    }
}

fn has_no_segments(dir: &DataDir) -> bool {
    fs::read_dir(dir.wal())
        .is_ok_and(|files| files.flatten().all(|file| file.path().extension() != Some("wal".as_ref())))
}

fn to_fault(path: &Path, error: &dyn std::fmt::Display) -> Fault {
    Fault::corrupt("a replica's directory", format!("{}: {error}", path.display()))
}

/// Deletes a directory. It is renamed first, so that a crash cannot leave a part of the log under its name.
fn discard(path: &Path) -> Result<(), NodeError> {
    let removed = path.with_extension(REMOVED);
    // A leftover would make the rename fail.
    fs::remove_dir_all(&removed).ok();
    rename_durably(path, &removed)?;
    if let Err(error) = fs::remove_dir_all(&removed) {
        tracing::warn!(path = %removed.display(), %error, "could not delete a directory; the next start will retry");
    }
    Ok(())
}

fn rename_durably(from: &Path, to: &Path) -> Result<(), NodeError> {
    fs::rename(from, to).map_err(io_error(format!("rename {}", from.display()), ""))?;
    to.parent().map_or(Ok(()), sync_dir)
}

fn sync_dir(dir: &Path) -> Result<(), NodeError> {
    tenure_dial::internal::sync_dir(dir).map_err(io_error(format!("sync {}", dir.display()), ""))
}
