//! Keeps the data directory private to its owner, because it holds values, password hashes and secrets.
//!
//! Invariants: only the member's own files are changed. A permission that cannot be changed is logged, and never keeps
//! the member from starting.

use super::private_files::NEW_EXTENSION;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

pub(super) const KEY_FILE: &str = "peer.key";
pub(super) const KEY_COPY_FILE: &str = "peer.key.copy";
pub(crate) const KEYS_FILE: &str = "KEYS";
pub(crate) const KEYS_COPY_FILE: &str = "KEYS.copy";
pub(crate) const TLS_KEY_FILE: &str = "tls/server.key";
pub(super) const IDENTITY_SUM_FILE: &str = "IDENTITY.crc";
pub(super) const PEERS_FILE: &str = "peers";
pub(crate) const RESTORE_MARKER: &str = "RESTORED";
pub(super) const DEPARTED_MARKER: &str = "DEPARTED";
pub(super) const AUTOPILOT_MARKER: &str = "AUTOPILOT";
pub(crate) const GROUPS_DIR: &str = "group";

const GROUP_AND_WORLD_BITS: u32 = 0o077;
const DIRS: [&str; 5] = ["wal", "snapshot", "state", "tls", GROUPS_DIR];
const FILES: [&str; 13] = [
    "IDENTITY",
    "IDENTITY.tmp",
    "LOCK",
    crate::tasks::rescue::SOCKET_FILE,
    KEY_FILE,
    KEY_COPY_FILE,
    KEYS_FILE,
    KEYS_COPY_FILE,
    IDENTITY_SUM_FILE,
    PEERS_FILE,
    RESTORE_MARKER,
    DEPARTED_MARKER,
    AUTOPILOT_MARKER,
];
/// What `mkfs` leaves in the root of a volume.
const LOST_AND_FOUND: &str = "lost+found";

/// Sets the umask so that other users cannot read new files, whatever umask the process inherited.
pub(crate) fn make_new_files_private() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

/// Removes group and world permissions left by an earlier release, a copy or a volume driver.
pub(super) fn restrict_permissions(root: &Path) {
    let dirs = DIRS.map(|dir| root.join(dir));
    let files = dirs.iter().flat_map(|dir| list_regular_files(dir)).chain(FILES.map(|file| root.join(file)));
    let still_open: Vec<_> =
        files.chain(dirs.clone()).filter_map(|path| Some((make_owner_only(&path).err()?, path.clone()))).collect();
    if let Some((error, path)) = still_open.first() {
        let (path, count) = (path.display(), still_open.len());
        tracing::warn!(%path, %error, count, "other users can read data files: fix their owner or mode");
    }
    let closed = if has_only_member_files(root) {
        make_owner_only(root)
    } else {
        Err(io::Error::other("it also contains other files"))
    };
    if let Err(error) = closed {
        let path = root.display();
        tracing::info!(%path, %error, "the data directory itself stays open to others, but its files are private");
    }
}

/// Lists the regular files in `dir`. Skips symlinks.
fn list_regular_files(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file())).map(|entry| entry.path())
}

/// Returns whether `root` holds only our files. The operator may have chosen a directory that has other uses too.
fn has_only_member_files(root: &Path) -> bool {
    let is_unfinished = |name: &str| FILES.iter().any(|file| Path::new(file).with_extension(NEW_EXTENSION) == *name);
    let is_ours =
        |name: &str| DIRS.contains(&name) || FILES.contains(&name) || name == LOST_AND_FOUND || is_unfinished(name);
    let mut entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    entries.all(|entry| entry.file_name().to_str().is_some_and(is_ours))
}

fn make_owner_only(path: &Path) -> io::Result<()> {
    let mode = match std::fs::metadata(path) {
        Ok(metadata) => metadata.permissions().mode(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if mode & GROUP_AND_WORLD_BITS == 0 {
        return Ok(());
    }
    std::fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_WORLD_BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn only_the_members_own_files_are_made_private() {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().join("data");
        let open = |path: &str, mode: u32| {
            std::fs::set_permissions(root.join(path), Permissions::from_mode(mode)).unwrap();
        };
        std::fs::create_dir_all(root.join("wal")).unwrap();
        for file in ["LOCK", "wal/1.wal", "foreign"] {
            std::fs::write(root.join(file), "").unwrap();
            open(file, 0o664);
        }
        std::os::unix::fs::symlink(root.join("foreign"), root.join("wal/link")).unwrap();
        open("wal", 0o775);
        open("", 0o755);
        restrict_permissions(&root);
        assert_eq!(["LOCK", "wal/1.wal", "wal"].map(|path| read_mode(&root.join(path))), [0o600, 0o600, 0o700]);
        assert_eq!(["foreign", ""].map(|path| read_mode(&root.join(path))), [0o664, 0o755], "it is not ours alone");
        std::fs::remove_file(root.join("foreign")).unwrap();
        restrict_permissions(&root);
        assert_eq!(read_mode(&root), 0o700);
    }
}
