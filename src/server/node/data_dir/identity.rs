//! The data directory's IDENTITY file, and the lock that keeps out a second process.
//!
//! The identity is stored twice, in the data root and next to the log, and both copies are fsynced. A member that is
//! missing one has lost part of its disk and refuses to start: a voter that comes back under its old name without its
//! log can elect a leader that lacks acknowledged writes.

use super::permissions;
use crate::env::Entropy;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use thiserror::Error;

const FILE: &str = "IDENTITY";
const NEW_FILE: &str = "IDENTITY.tmp";
const FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    pub format: u32,
    /// 0 until the member belongs to a cluster.
    pub cluster_id: u64,
    pub node_id: u64,
    /// A random number for each new data directory. It distinguishes two disks with the same node id.
    pub incarnation: u64,
    /// Whether the first log entry is durable. From then on, an empty log means that the log was lost.
    pub bootstrapped: bool,
    /// Whether this member must initialise the cluster, if that has not happened yet.
    #[serde(default)]
    pub founder: bool,
}

impl Identity {
    /// Creates a random identity that belongs to no cluster.
    #[must_use]
    pub fn fresh(entropy: &dyn Entropy) -> Self {
        let id = || u64::try_from(entropy.positive_id()).unwrap_or(1);
        let (node_id, incarnation) = (id() >> 10 | 1, id());
        Self { format: FORMAT, cluster_id: 0, node_id, incarnation, bootstrapped: false, founder: false }
    }

    /// Returns this identity as the founder of a new cluster with a random id.
    #[must_use]
    pub fn into_founder(self, entropy: &dyn Entropy) -> Self {
        let cluster_id = u64::try_from(entropy.positive_id()).unwrap_or(1);
        Self { cluster_id, founder: true, ..self }
    }
}

#[derive(Debug, Error)]
pub enum IdentityError {
    #[error(
        "another process is using the data directory {0} (its LOCK file is held)\nhint: stop that process, or give this one another --data-dir"
    )]
    InUse(PathBuf),
    #[error(
        "{missing} is missing but {present} exists: part of this member's disk is lost\nhint: do not copy the file \
         back by hand; restore the whole data directory, or move it away and start from a backup with `tenure \
         snapshot restore`"
    )]
    HalfMissing { missing: PathBuf, present: PathBuf },
    #[error(
        "{0} and {1} differ: the log and the data root come from different members\nhint: put back the matching directories, or start from a backup with `tenure snapshot restore`"
    )]
    Differ(PathBuf, PathBuf),
    #[error(
        "{0} is damaged: {1}\nhint: restore the whole data directory, or start from a backup with `tenure snapshot restore`"
    )]
    Damaged(PathBuf, String),
    #[error(
        "{0} holds a log or snapshots but no IDENTITY file\nhint: use an empty --data-dir, or restore the whole \
         directory"
    )]
    Unnamed(PathBuf),
    #[error("{context}: {source}")]
    Io { context: String, source: io::Error },
}

fn io_error(context: String) -> impl FnOnce(io::Error) -> IdentityError {
    move |source| IdentityError::Io { context, source }
}

/// Holds the data directory for this process until dropped.
#[derive(Debug)]
pub struct DataDir {
    pub root: PathBuf,
    _lock: File,
}

impl DataDir {
    /// Creates the directory if needed, locks it, and makes it accessible only to its owner.
    pub fn open(root: &Path) -> Result<Self, IdentityError> {
        for dir in [root.to_path_buf(), root.join("wal"), root.join("snapshot"), root.join("state")] {
            make_dir(&dir)?;
        }
        let path = root.join("LOCK");
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(&path)
            .map_err(io_error(format!("open {}", path.display())))?;
        match lock.try_lock() {
            Ok(()) => {
                permissions::restrict_permissions(root);
                Ok(Self { root: root.to_path_buf(), _lock: lock })
            }
            Err(std::fs::TryLockError::WouldBlock) => Err(IdentityError::InUse(root.to_path_buf())),
            Err(std::fs::TryLockError::Error(error)) => Err(io_error(format!("lock {}", path.display()))(error)),
        }
    }

    #[must_use]
    pub fn wal(&self) -> PathBuf {
        self.root.join("wal")
    }

    #[must_use]
    pub fn snapshot(&self) -> PathBuf {
        self.root.join("snapshot")
    }

    #[must_use]
    pub fn state(&self) -> PathBuf {
        self.root.join("state")
    }

    /// Where a restore keeps its files until it has saved the identity.
    pub(in crate::node) fn restore_scratch(&self) -> PathBuf {
        self.state().join("restore")
    }

    pub(in crate::node) fn has_unfinished_restore(&self) -> bool {
        self.restore_scratch().exists() && !self.wal().join(FILE).exists()
    }

    /// Reads the identity, or creates one if the directory has never been used.
    pub fn load_or_create_identity(&self, entropy: &dyn Entropy) -> Result<Identity, IdentityError> {
        if let Some(identity) = self.load_identity()? {
            return Ok(identity);
        }
        let identity = Identity::fresh(entropy);
        self.save(&identity)?;
        Ok(identity)
    }

    /// Reads the identity. Returns `None` if the directory has never been used.
    pub(super) fn load_identity(&self) -> Result<Option<Identity>, IdentityError> {
        let (root_path, wal_path) = (self.root.join(FILE), self.wal().join(FILE));
        match (read_identity(&root_path)?, read_identity(&wal_path)?) {
            // A crash came between the two renames of `save`.
            (root, Some(wal)) if root.as_ref() != Some(&wal) && self.is_being_saved(&wal) => {
                publish_identity(&self.root)?;
                Ok(Some(wal))
            }
            (Some(root), Some(wal)) => {
                // If a release before 0.5.0 crashed while saving, only the log's copy may have `bootstrapped` set.
                let same = Identity { bootstrapped: wal.bootstrapped, ..root.clone() } == wal;
                if same { Ok(Some(wal)) } else { Err(IdentityError::Differ(root_path, wal_path)) }
            }
            (None, None) if self.is_empty()? => Ok(None),
            (None, None) => Err(IdentityError::Unnamed(self.root.clone())),
            // Nothing else was written yet, so nothing can have been lost.
            (None, Some(wal)) if !wal.bootstrapped && self.is_empty()? => {
                self.save(&wal)?;
                Ok(Some(wal))
            }
            (None, Some(_)) => Err(IdentityError::HalfMissing { missing: root_path, present: wal_path }),
            (Some(_), None) => Err(IdentityError::HalfMissing { missing: wal_path, present: root_path }),
        }
    }

    /// Writes both copies durably. If a crash comes after the log's is replaced, the next start replaces the other.
    pub fn save(&self, identity: &Identity) -> Result<(), IdentityError> {
        stage_identity(&self.root, identity)?;
        stage_identity(&self.wal(), identity)?;
        publish_identity(&self.wal())?;
        publish_identity(&self.root)
    }

    fn is_being_saved(&self, identity: &Identity) -> bool {
        read_identity(&self.root.join(NEW_FILE)).is_ok_and(|staged| staged.as_ref() == Some(identity))
    }

    /// Deletes the log and the snapshots, durably. The identity stays.
    pub(in crate::node) fn discard_state(&self) -> Result<(), IdentityError> {
        for dir in [self.wal(), self.snapshot()] {
            let clear = || {
                for entry in std::fs::read_dir(&dir)? {
                    let entry = entry?;
                    if entry.file_type()?.is_file() && entry.file_name() != FILE {
                        std::fs::remove_file(entry.path())?;
                    }
                }
                sync_dir(&dir)
            };
            clear().map_err(io_error(format!("clear {}", dir.display())))?;
        }
        Ok(())
    }

    /// Whether there is neither a log nor a snapshot.
    pub(in crate::node) fn is_empty(&self) -> Result<bool, IdentityError> {
        for dir in [self.wal(), self.snapshot()] {
            let entries = std::fs::read_dir(&dir).map_err(io_error(format!("list {}", dir.display())))?;
            for entry in entries {
                let entry = entry.map_err(io_error(format!("list {}", dir.display())))?;
                if !entry.file_name().to_string_lossy().starts_with(FILE) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

/// Whether the member in this directory has joined a cluster.
pub(in crate::node) fn has_joined(root: &Path) -> bool {
    read_identity(&root.join(FILE)).is_ok_and(|identity| identity.is_some_and(|identity| identity.bootstrapped))
}

/// Whether a store was created in this directory, even if one copy of its identity is lost.
pub(super) fn exists_in(root: &Path) -> bool {
    root.join(FILE).exists() || root.join("wal").join(FILE).exists()
}

/// Whether a directory has a readable copy of its identity, and none that names another cluster.
pub(super) fn belongs_to_cluster(root: &Path, cluster_id: u64) -> bool {
    let paths = [root.join(FILE), root.join("wal").join(FILE)];
    let copies: Vec<_> = paths.iter().filter_map(|path| read_identity(path).ok()?).collect();
    !copies.is_empty() && copies.iter().all(|identity| identity.cluster_id == cluster_id)
}

/// Creates a directory and its missing parents, so that they survive a power cut.
fn make_dir(dir: &Path) -> Result<(), IdentityError> {
    let missing: Vec<_> = dir.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
    made.map_err(io_error(format!("create {}", dir.display())))?;
    for path in missing {
        match sync_dir(&path.join("..")) {
            // A parent that we may write to but not read cannot be opened for a sync.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            synced => synced.map_err(io_error(format!("sync the parent of {}", path.display())))?,
        }
    }
    Ok(())
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

fn read_identity(path: &Path) -> Result<Option<Identity>, IdentityError> {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error(format!("read {}", path.display()))(error)),
    };
    let identity: Identity =
        serde_json::from_str(&text).map_err(|error| IdentityError::Damaged(path.to_path_buf(), error.to_string()))?;
    if identity.format != FORMAT {
        let problem = format!("format {} is unknown to this release", identity.format);
        return Err(IdentityError::Damaged(path.to_path_buf(), problem));
    }
    Ok(Some(identity))
}

/// Writes the identity durably under a temporary name.
fn stage_identity(dir: &Path, identity: &Identity) -> Result<(), IdentityError> {
    let path = dir.join(NEW_FILE);
    let text =
        serde_json::to_string(identity).map_err(|error| IdentityError::Damaged(path.clone(), error.to_string()))?;
    let written = (|| {
        let mut file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&path)?;
        file.write_all(text.as_bytes())?;
        file.write_all(b"\n")?;
        file.sync_all()?;
        sync_dir(dir)
    })();
    written.map_err(io_error(format!("write {}", path.display())))
}

fn publish_identity(dir: &Path) -> Result<(), IdentityError> {
    let path = dir.join(FILE);
    let renamed = std::fs::rename(dir.join(NEW_FILE), &path).and_then(|()| sync_dir(dir));
    renamed.map_err(io_error(format!("write {}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::SeededEntropy;

    #[test]
    fn restore_is_unfinished_until_it_has_saved_the_identity() {
        let (temp, (_other, _, identity)) = (tempfile::tempdir().unwrap(), open_temp_data_dir());
        let dir = DataDir::open(temp.path()).unwrap();
        assert!(!dir.has_unfinished_restore());
        std::fs::create_dir(dir.restore_scratch()).unwrap();
        assert!(dir.has_unfinished_restore());
        dir.save(&identity).unwrap();
        assert!(!dir.has_unfinished_restore());
    }

    fn open_temp_data_dir() -> (tempfile::TempDir, DataDir, Identity) {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path()).unwrap();
        let identity = dir.load_or_create_identity(&SeededEntropy::new(1)).unwrap();
        (temp, dir, identity)
    }

    #[test]
    fn identity_is_created_only_once() {
        let (_temp, dir, first) = open_temp_data_dir();
        assert_eq!(dir.load_or_create_identity(&SeededEntropy::new(2)).unwrap(), first);
    }

    #[test]
    fn second_lock_on_the_data_dir_is_rejected() {
        let (temp, _dir, _) = open_temp_data_dir();
        assert!(matches!(DataDir::open(temp.path()), Err(IdentityError::InUse(_))));
    }

    #[test]
    fn missing_identity_copy_is_rejected_once_bootstrapped() {
        for lost in ["IDENTITY", "wal/IDENTITY"] {
            let (temp, dir, identity) = open_temp_data_dir();
            dir.save(&Identity { bootstrapped: true, ..identity }).unwrap();
            std::fs::remove_file(temp.path().join(lost)).unwrap();
            let refused = dir.load_or_create_identity(&SeededEntropy::new(2));
            assert!(matches!(refused, Err(IdentityError::HalfMissing { .. })), "{lost}: {refused:?}");
        }
    }

    #[test]
    fn interrupted_identity_creation_is_completed() {
        let (temp, dir, identity) = open_temp_data_dir();
        std::fs::remove_file(temp.path().join("IDENTITY")).unwrap();
        assert_eq!(dir.load_or_create_identity(&SeededEntropy::new(2)).unwrap(), identity);
        assert!(temp.path().join("IDENTITY").exists());
    }

    #[test]
    fn crash_after_any_step_of_a_save_leaves_the_old_or_the_new_identity() {
        for steps in 1..=3 {
            let (_temp, dir, old) = open_temp_data_dir();
            let new = old.clone().into_founder(&SeededEntropy::new(3));
            std::fs::write(dir.wal().join("1.wal"), "x").unwrap();
            stage_identity(&dir.root, &new).unwrap();
            if steps >= 2 {
                stage_identity(&dir.wal(), &new).unwrap();
            }
            if steps >= 3 {
                publish_identity(&dir.wal()).unwrap();
            }
            let expected = Some(if steps >= 3 { new } else { old });
            assert_eq!(dir.load_identity().unwrap(), expected, "after {steps} steps");
            assert_eq!(read_identity(&dir.root.join(FILE)).unwrap(), expected, "after {steps} steps");
        }
    }

    #[test]
    fn damaged_mismatched_or_missing_identity_is_rejected() {
        let (temp, dir, identity) = open_temp_data_dir();
        std::fs::write(temp.path().join("wal/IDENTITY"), "{}").unwrap();
        assert!(matches!(dir.load_or_create_identity(&SeededEntropy::new(2)), Err(IdentityError::Damaged(..))));
        stage_identity(&dir.wal(), &Identity { incarnation: identity.incarnation + 1, ..identity }).unwrap();
        publish_identity(&dir.wal()).unwrap();
        assert!(matches!(dir.load_or_create_identity(&SeededEntropy::new(2)), Err(IdentityError::Differ(..))));
        std::fs::remove_file(temp.path().join("IDENTITY")).unwrap();
        std::fs::remove_file(temp.path().join("wal/IDENTITY")).unwrap();
        std::fs::write(temp.path().join("wal/1.seg"), "x").unwrap();
        assert!(matches!(dir.load_or_create_identity(&SeededEntropy::new(2)), Err(IdentityError::Unnamed(_))));
    }
}
