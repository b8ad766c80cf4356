//! Lists and deletes the files that an erasure cannot reach through a log or a snapshot store. It must not know when
//! that is safe.

use super::identity;
use super::permissions::GROUPS_DIR;
use crate::recovery::{backup_reader, backups};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use tenure_backup::remove_scratch_dir;
use tenure_dial::internal::{create_temp_file, sync_dir};
use tenure_model::Fault;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_service::erasure::{Duty, LooseFiles, OtherReplica};

#[derive(Debug)]
pub(crate) struct DataDirFiles {
    pub(crate) root: PathBuf,
    pub(crate) cluster_id: u64,
    pub(crate) has_backup_location: bool,
}

impl DataDirFiles {
    fn replica_dir(&self, group: GroupId) -> PathBuf {
        if group == GROUP_0 { self.root.clone() } else { self.root.join(GROUPS_DIR).join(group.to_string()) }
    }

    /// The file is empty, and exists while the duty is unfinished.
    fn marker_path(&self, duty: Duty) -> PathBuf {
        self.root.join(match duty {
            Duty::OwnFiles => "erasing",
            Duty::AllMembers => "erasing-all",
        })
    }

    fn find_group_of_lost_replica(&self, path: &Path) -> Option<GroupId> {
        let (group, _) = path.file_name()?.to_str()?.split_once(".lost.")?;
        // Deleting a link would leave the data where it is.
        group.parse().ok().filter(|_| !path.is_symlink() && identity::belongs_to_cluster(path, self.cluster_id))
    }
}

impl LooseFiles for DataDirFiles {
    fn set_unfinished(&self, duty: Duty, is_unfinished: bool) -> Result<(), Fault> {
        let path = self.marker_path(duty);
        let changed = match (self.is_unfinished(duty), is_unfinished) {
            (false, true) => create_temp_file(&path, 0o600).map(drop),
            (true, false) => fs::remove_file(&path),
            _ => return Ok(()),
        };
        changed
            .and_then(|()| sync_dir(&self.root))
            .map_err(|error| Fault::io(format!("change {}", path.display()), &error))
    }

    fn is_unfinished(&self, duty: Duty) -> bool {
        self.marker_path(duty).exists()
    }

    fn list_engines(&self, group: GroupId) -> Result<Vec<PathBuf>, Fault> {
        list_dir(&self.replica_dir(group).join("state"))
    }

    fn remove_backup_scratch(&self, group: GroupId) -> Result<(), Fault> {
        remove_durably(&self.replica_dir(group).join(backups::SCRATCH_DIR))
    }

    fn find_dry_run(&self) -> Result<Option<PathBuf>, Fault> {
        let dir = self.root.join(backup_reader::SCRATCH_DIR);
        // Only a member with a backup location removes it at startup.
        if !self.has_backup_location {
            remove_durably(&dir)?;
        }
        Ok((!list_dir(&dir)?.is_empty()).then_some(dir))
    }

    fn list_other_replicas(&self, groups: &[GroupId]) -> Result<Vec<OtherReplica>, Fault> {
        let mut paths = list_dir(&self.root.join(GROUPS_DIR))?;
        // This leaves out what is not named after a group, such as the `lost+found` of a mounted volume.
        paths.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(char::is_numeric)));
        paths.retain(|path| groups.iter().all(|group| self.replica_dir(*group) != *path));
        let describe = |path: PathBuf| OtherReplica { lost_from: self.find_group_of_lost_replica(&path), path };
        Ok(paths.into_iter().map(describe).collect())
    }

    fn remove_lost_replica(&self, path: &Path) -> Result<(), Fault> {
        // The next start deletes what a crash leaves under this name.
        let removed = path.with_added_extension(super::replica_dirs::REMOVED);
        fs::rename(path, &removed).map_err(|error| Fault::io(format!("rename {}", path.display()), &error))?;
        remove_durably(&removed)
    }
}

/// Lists a directory and then syncs it, so that a power cut cannot bring back a file that is not listed.
fn list_dir(dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let listed = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    match listed.and_then(|paths| sync_dir(dir).map(|()| paths)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|error| Fault::io(format!("list {}", dir.display()), &error)),
    }
}

fn remove_durably(dir: &Path) -> Result<(), Fault> {
    let sync_parent = |()| dir.parent().map_or(Ok(()), sync_dir);
    remove_scratch_dir(dir)
        .and_then(sync_parent)
        .map_err(|error| Fault::io(format!("delete {}", dir.display()), &error))
}
