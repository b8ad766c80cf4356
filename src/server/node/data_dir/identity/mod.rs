//! The data directory's IDENTITY file, and the lock that keeps out a second process.
//!
//! The identity is stored twice, in the data root and next to the log. Each copy has its checksum in a file beside it,
//! because earlier releases refuse a new field. A damaged or missing copy is written again if its checksum shows that it
//! was the same as the other. Otherwise the member has lost part of its disk, or has parts of two, and refuses to start:
//! a voter that comes back under its old name without its log can elect a leader that lacks acknowledged writes.

use super::permissions::{self, IDENTITY_SUM_FILE};
use super::{keys, private_files};
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use tenure_dial::internal::{create_temp_file, sync_dir};
use tenure_env::Entropy;
use tenure_storage::disk::Disk;
use tenure_storage::encryption::{EncryptedDisk, Keyring};
use tenure_storage::realdisk::RealDisk;
use thiserror::Error;

const FILE: &str = "IDENTITY";
const NEW_FILE: &str = "IDENTITY.tmp";
const FORMAT: u32 = 1;
/// The format that the files name while the directory has keys, so that earlier releases refuse it. Nothing else differs,
/// and an `Identity` in memory always has `FORMAT`.
const ENCRYPTED_FORMAT: u32 = 2;

/// Held while identity files are written or compared, because the scrub also visits replicas that are being created.
static WRITING: parking_lot::ReentrantMutex<()> = parking_lot::ReentrantMutex::new(());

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
         back by hand. Move the data directory away, and run `tenure member replace`. If this is the only member, run \
         `tenure recover`, or start from a backup with `tenure snapshot restore`"
    )]
    HalfMissing { missing: PathBuf, present: PathBuf },
    #[error(
        "{0} and {1} differ: the log and the data root come from different members\nhint: put back the matching directories, or start from a backup with `tenure snapshot restore`"
    )]
    Differ(PathBuf, PathBuf),
    #[error(
        "{0} is damaged: {1}\nhint: `tenure recover` brings the data back. If other members hold it too, replace this member instead"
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
    /// What its files are encrypted with.
    pub(crate) keyring: Keyring,
    lock: File,
    /// What was last loaded or saved.
    identity: Mutex<Option<Identity>>,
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
                Ok(Self { root: root.to_path_buf(), keyring: Keyring::default(), lock, identity: Mutex::default() })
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

    /// Returns the disk for the files in `snapshot`.
    pub(crate) fn snapshot_disk(&self) -> Arc<dyn Disk> {
        EncryptedDisk::wrap(Arc::new(RealDisk), &self.keyring)
    }

    #[must_use]
    pub fn state(&self) -> PathBuf {
        self.root.join("state")
    }

    /// Where a restore keeps its files until it has saved the identity.
    pub(crate) fn restore_scratch(&self) -> PathBuf {
        self.state().join("restore")
    }

    pub(crate) fn has_unfinished_restore(&self) -> bool {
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
        let _writing = WRITING.lock();
        let identity = match self.compare_copies() {
            Err(_) if mend_from_other_copy(&self.root)? => self.compare_copies()?,
            compared => compared?,
        };
        // An earlier release writes no checksums. A start can do without them, as on a full disk.
        if let Some(Err(error)) = identity.as_ref().map(|identity| write_checksums(&self.root, identity)) {
            tracing::warn!(%error, "failed to write the identity's checksum");
        }
        self.identity.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&identity);
        self.update_format()?;
        Ok(identity)
    }

    /// Writes the files again if the directory has got keys or lost them.
    pub(super) fn update_format(&self) -> Result<(), IdentityError> {
        let _writing = WRITING.lock();
        let Some(identity) = self.identity.lock().unwrap_or_else(PoisonError::into_inner).clone() else {
            return Ok(());
        };
        let is_outdated = |dir: &PathBuf| {
            read_as_stored(&dir.join(FILE))
                .is_ok_and(|stored| stored.is_some_and(|stored| stored.format != choose_format(&self.root)))
        };
        if list_copy_dirs(&self.root).iter().any(is_outdated) { write_copies(&self.root, &identity) } else { Ok(()) }
    }

    /// Writes the files again unless they have what was last loaded or saved. Returns whether it has.
    pub(super) fn mend_identity(&self) -> Result<bool, IdentityError> {
        let _writing = WRITING.lock();
        let identity = self.identity.lock().unwrap_or_else(PoisonError::into_inner).clone();
        identity.map_or(Ok(false), |identity| mend_copies(&self.root, &identity))
    }

    /// Whether `root` is still the directory that was locked, and not another that has taken its place.
    pub(super) fn is_still_at_its_path(&self) -> bool {
        let [locked, named] = [self.lock.metadata(), self.root.join("LOCK").metadata()];
        locked.is_ok_and(|locked| named.is_ok_and(|named| (locked.dev(), locked.ino()) == (named.dev(), named.ino())))
    }

    fn compare_copies(&self) -> Result<Option<Identity>, IdentityError> {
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
        let _writing = WRITING.lock();
        *self.identity.lock().unwrap_or_else(PoisonError::into_inner) = Some(identity.clone());
        write_copies(&self.root, identity)
    }

    fn is_being_saved(&self, identity: &Identity) -> bool {
        read_identity(&self.root.join(NEW_FILE)).is_ok_and(|staged| staged.as_ref() == Some(identity))
    }

    /// Deletes the log and the snapshots, durably. The identity stays.
    pub(crate) fn discard_state(&self) -> Result<(), IdentityError> {
        for dir in [self.wal(), self.snapshot()] {
            let clear = || {
                for entry in std::fs::read_dir(&dir)? {
                    let entry = entry?;
                    if entry.file_type()?.is_file() && !entry.file_name().to_string_lossy().starts_with(FILE) {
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
    pub(crate) fn is_empty(&self) -> Result<bool, IdentityError> {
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

/// Keeps a member from starting on a directory for as long as the result lives. It changes nothing there.
pub(crate) fn lock_for_reading(root: &Path) -> Result<Option<File>, IdentityError> {
    let path = root.join("LOCK");
    let lock = match File::open(&path) {
        // A running member would have created the file.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        lock => lock.map_err(io_error(format!("open {}", path.display())))?,
    };
    match lock.try_lock_shared() {
        Ok(()) => Ok(Some(lock)),
        Err(std::fs::TryLockError::WouldBlock) => Err(IdentityError::InUse(root.to_path_buf())),
        Err(std::fs::TryLockError::Error(error)) => Err(io_error(format!("lock {}", path.display()))(error)),
    }
}

/// Whether the member in this directory has joined a cluster.
pub(crate) fn has_joined(root: &Path) -> bool {
    find_best_copy(root).is_some_and(|identity| identity.bootstrapped)
}

/// Whether a store was created in this directory, even if one copy of its identity is lost.
pub(crate) fn exists_in(root: &Path) -> bool {
    root.join(FILE).exists() || root.join("wal").join(FILE).exists()
}

/// Whether a directory has a readable copy of its identity, and none that names another cluster.
pub(super) fn belongs_to_cluster(root: &Path, cluster_id: u64) -> bool {
    let copies = list_readable_copies(root);
    !copies.is_empty() && copies.iter().all(|identity| identity.cluster_id == cluster_id)
}

fn list_copy_dirs(root: &Path) -> [PathBuf; 2] {
    [root.join("wal"), root.to_owned()]
}

fn read_copy(dir: &Path) -> Option<Identity> {
    read_identity(&dir.join(FILE)).ok()?
}

fn list_readable_copies(root: &Path) -> Vec<Identity> {
    list_copy_dirs(root).iter().filter_map(|dir| read_copy(dir)).collect()
}

fn format_checksum(identity: &Identity) -> String {
    format!("{:08x}\n", crc32c::crc32c(&serde_json::to_vec(identity).unwrap_or_default()))
}

fn has_checksum_of(dir: &Path, identity: &Identity) -> bool {
    read_uncached(&dir.join(IDENTITY_SUM_FILE)).is_ok_and(|text| text == Some(format_checksum(identity)))
}

/// Returns the identity that both directories show, each by its copy or by its checksum.
fn find_checked_copy(root: &Path) -> Option<Identity> {
    let shows =
        |dir: &Path, identity: &Identity| has_checksum_of(dir, identity) || read_copy(dir).as_ref() == Some(identity);
    list_readable_copies(root).into_iter().find(|identity| list_copy_dirs(root).iter().all(|dir| shows(dir, identity)))
}

/// Returns the copy that is most likely right, and changes nothing.
fn find_best_copy(root: &Path) -> Option<Identity> {
    find_checked_copy(root).or_else(|| list_readable_copies(root).into_iter().next())
}

/// Returns the cluster that the directory belongs to, if a copy can be read. It changes nothing.
pub(crate) fn read_cluster_id(root: &Path) -> Result<Option<u64>, IdentityError> {
    match &list_readable_copies(root)[..] {
        // Damage that leaves a copy readable does not change two numbers.
        [wal, own] if wal.node_id != own.node_id && wal.incarnation != own.incarnation => {
            Err(IdentityError::Differ(root.join(FILE), root.join("wal").join(FILE)))
        }
        _ => Ok(find_best_copy(root).map(|identity| identity.cluster_id)),
    }
}

/// Returns whether a file was damaged, and could be written again.
pub(super) fn mend_from_other_copy(root: &Path) -> Result<bool, IdentityError> {
    let _writing = WRITING.lock();
    find_checked_copy(root).map_or(Ok(false), |identity| mend_copies(root, &identity))
}

fn mend_copies(root: &Path, identity: &Identity) -> Result<bool, IdentityError> {
    let is_intact = |dir: &PathBuf| read_copy(dir).as_ref() == Some(identity) && has_checksum_of(dir, identity);
    let Some(dir) = list_copy_dirs(root).into_iter().find(|dir| !is_intact(dir)) else { return Ok(false) };
    write_copies(root, identity)?;
    tracing::error!(path = %dir.join(FILE).display(), "could not read a copy of the identity, and wrote it again");
    Ok(true)
}

fn choose_format(root: &Path) -> u32 {
    if keys::exist_in(root) { ENCRYPTED_FORMAT } else { FORMAT }
}

fn write_copies(root: &Path, identity: &Identity) -> Result<(), IdentityError> {
    let (dirs, stored) = (list_copy_dirs(root), Identity { format: choose_format(root), ..identity.clone() });
    dirs.iter().try_for_each(|dir| stage_identity(dir, &stored))?;
    dirs.iter().try_for_each(|dir| publish_identity(dir))?;
    write_checksums(root, identity)
}

/// Nothing is flushed, because a checksum matters only once a copy is damaged, and each start writes a lost one again.
fn write_checksums(root: &Path, identity: &Identity) -> Result<(), IdentityError> {
    for dir in list_copy_dirs(root).iter().filter(|dir| !has_checksum_of(dir, identity)) {
        let path = dir.join(IDENTITY_SUM_FILE);
        let opened = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&path);
        let written = opened.and_then(|mut file| file.write_all(format_checksum(identity).as_bytes()));
        written.map_err(io_error(format!("write {}", path.display())))?;
    }
    Ok(())
}

/// Reads a small text file past the page cache. Returns `None` if it does not exist.
fn read_uncached(path: &Path) -> io::Result<Option<String>> {
    Ok(private_files::read(path, &Keyring::default())?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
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

fn read_identity(path: &Path) -> Result<Option<Identity>, IdentityError> {
    Ok(read_as_stored(path)?.map(|identity| Identity { format: FORMAT, ..identity }))
}

fn read_as_stored(path: &Path) -> Result<Option<Identity>, IdentityError> {
    let Some(text) = read_uncached(path).map_err(io_error(format!("read {}", path.display())))? else {
        return Ok(None);
    };
    let identity: Identity =
        serde_json::from_str(&text).map_err(|error| IdentityError::Damaged(path.to_path_buf(), error.to_string()))?;
    if ![FORMAT, ENCRYPTED_FORMAT].contains(&identity.format) {
        let problem = format!("format {} is unknown to this release", identity.format);
        return Err(IdentityError::Damaged(path.to_path_buf(), problem));
    }
    Ok(Some(identity))
}

/// Writes the identity durably under a temporary name. `replace_file` would not do: both copies are staged before
/// either is renamed, so that the next start can finish an interrupted creation.
fn stage_identity(dir: &Path, identity: &Identity) -> Result<(), IdentityError> {
    let path = dir.join(NEW_FILE);
    let text =
        serde_json::to_string(identity).map_err(|error| IdentityError::Damaged(path.clone(), error.to_string()))?;
    let written = create_temp_file(&path, 0o600).and_then(|mut file| {
        writeln!(file, "{text}")?;
        file.sync_all()?;
        sync_dir(dir)
    });
    written.map_err(io_error(format!("write {}", path.display())))
}

fn publish_identity(dir: &Path) -> Result<(), IdentityError> {
    let path = dir.join(FILE);
    let renamed = std::fs::rename(dir.join(NEW_FILE), &path).and_then(|()| sync_dir(dir));
    renamed.map_err(io_error(format!("write {}", path.display())))
}

#[cfg(test)]
mod tests;
