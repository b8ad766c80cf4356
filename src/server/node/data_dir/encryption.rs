//! Brings a data directory's files to the key that the member was started with, or to none.
//!
//! Small files are written again at the start. The log, snapshots and value files are replaced as usual, or at once by an
//! erasure. Invariant: a change counts as finished only once the files themselves have shown that.
//! This module must not know how a file is encrypted.

use super::identity::DataDir;
use super::keys::{KeyError, KeyFiles, MemberKeys, inside_data_dir_error, missing_keys_error};
use super::permissions::{DEPARTED_MARKER, GROUPS_DIR, KEY_COPY_FILE, KEY_FILE, RESTORE_MARKER, TLS_KEY_FILE};
use super::private_files;
use crate::config::Settings;
use crate::recovery::{backup_reader, backups};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::{Backoff, sync_dir};
use tenure_env::TaskSet;
use tenure_messages::cluster::{Encryption, EncryptionState};
use tenure_service::Service;
use tenure_storage::disk::Disk;
use tenure_storage::encryption::{KeyId, Keyring, find_key_of_file};
use tenure_storage::realdisk::RealDisk;
use tenure_storage::wal::has_only_entries_with_key;

const SECRET_FILES: [&str; 4] = [KEY_FILE, KEY_COPY_FILE, RESTORE_MARKER, TLS_KEY_FILE];
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A search reads whole log segments, so it is seldom repeated while the file that it has found is still there.
const SEARCH_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(60));

/// Returns the sorted paths in a directory, which may be missing.
fn list_dir(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<_> = match std::fs::read_dir(dir) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Vec::new(),
        entries => entries?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?,
    };
    paths.sort();
    Ok(paths)
}

/// Returns the data directory, and those of its other replicas. They include the ones that were set aside.
fn list_replica_dirs(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut dirs = list_dir(&root.join(GROUPS_DIR))?;
    dirs.retain(|dir| dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with(char::is_numeric)));
    dirs.insert(0, root.to_owned());
    Ok(dirs)
}

fn read_key_of_file(path: &Path, keys: &Keyring) -> io::Result<Option<KeyId>> {
    find_key_of_file(&*RealDisk.open_read(path)?, keys)
}

/// Reads a directory's keys, and makes sure that they are those of its files. It changes nothing.
pub(crate) fn read_keys(root: &Path, files: &KeyFiles) -> Result<MemberKeys, KeyError> {
    let keys = MemberKeys::read(root, files)?;
    let keyring = keys.to_keyring();
    // A file that cannot be read is left to the code that needs it. The log checks its own entries.
    let dirs =
        list_replica_dirs(root).unwrap_or_default().into_iter().filter(|dir| dir == root || dir.extension().is_none());
    let snapshots = dirs.flat_map(|dir| list_dir(&dir.join("snapshot")).unwrap_or_default());
    let lacks_key = |path: &PathBuf| matches!(read_key_of_file(path, &keyring), Ok(Some(key)) if !keyring.has_key(key));
    match SECRET_FILES.map(|name| root.join(name)).into_iter().chain(snapshots).find(lacks_key) {
        Some(path) => {
            Err(missing_keys_error(root, &format!("the file KEYS is missing or lacks the key of {}", path.display())))
        }
        None => Ok(keys),
    }
}

/// Like `apply_keys`, for a member that starts.
pub(crate) fn apply_settings(data: &mut DataDir, config: &Settings) -> Result<MemberKeys, KeyError> {
    // Such a file would be stolen with the data. The member could also take it for its own, and encrypt it.
    let is_inside = |file: &Path| {
        let places = [file.parent().and_then(|dir| dir.canonicalize().ok()), file.canonicalize().ok()];
        data.root.canonicalize().is_ok_and(|root| places.iter().flatten().any(|place| place.starts_with(&root)))
    };
    let mut secrets = config.list_secret_files().into_iter().filter(|_| config.key_files.current.is_some());
    if let Some((name, file)) = secrets.find(|(_, file)| is_inside(file)) {
        return Err(inside_data_dir_error(&format!("--{name}"), &file));
    }
    apply_keys(data, &config.key_files).map_err(|mut error| {
        if data.root.join(DEPARTED_MARKER).exists() {
            error.hint += ". This member has left its cluster, so you can also delete the directory or its volume";
        }
        error
    })
}

/// Has the directory encrypt as the key files say, from now on. No replica may be open.
pub(crate) fn apply_keys(data: &mut DataDir, files: &KeyFiles) -> Result<MemberKeys, KeyError> {
    let keys = read_keys(&data.root, files)?;
    keys.store_changes()?;
    data.keyring = keys.to_keyring();
    if keys.state().is_some_and(|state| state != EncryptionState::On) {
        // This changes the identity's format before any file is encrypted. The start reports a failure later.
        data.load_identity().ok();
        remove_scratch_files(&data.root).map_err(|error| KeyError::io(&data.root, &error))?;
        for path in SECRET_FILES.map(|name| data.root.join(name)) {
            // The file may be a damaged copy, which must not stop the start. `find_old_file` reports it.
            if let Err(error) = rewrite_with_current_key(&path, &data.keyring) {
                tracing::warn!(path = %path.display(), %error, "failed to change the encryption of a file");
            }
        }
    }
    Ok(keys)
}

/// Removes what only an earlier process has needed.
fn remove_scratch_files(root: &Path) -> io::Result<()> {
    for replica in list_replica_dirs(root)? {
        for name in ["state", backups::SCRATCH_DIR, backup_reader::SCRATCH_DIR] {
            for path in list_dir(&replica.join(name))? {
                if path.is_dir() { std::fs::remove_dir_all(path)? } else { std::fs::remove_file(path)? }
            }
        }
    }
    Ok(())
}

fn rewrite_with_current_key(path: &Path, keys: &Keyring) -> io::Result<()> {
    private_files::remove(&path.with_extension(private_files::NEW_EXTENSION))?;
    match private_files::read(path, keys)? {
        Some(content) if read_key_of_file(path, keys)? != keys.current_key() => {
            private_files::write(path, keys, &content)
        }
        _ => Ok(()),
    }
}

/// Returns a file that may have another key than the current one, or none. If there is no such file, a power cut cannot
/// bring one back.
fn find_old_file(root: &Path, keys: &Keyring) -> io::Result<Option<PathBuf>> {
    let is_current = |path: &Path| -> io::Result<bool> {
        Ok(path.metadata()?.len() == 0 || read_key_of_file(path, keys)? == keys.current_key())
    };
    let is_current_segment = |path: &Path| -> io::Result<bool> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_segment = name.contains(".wal") && !name.contains(".anchor");
        Ok(!is_segment || has_only_entries_with_key(&std::fs::read(path)?, keys.current_key()))
    };
    let mut secret_files = SECRET_FILES.iter().map(|name| root.join(name)).filter(|path| path.exists());
    if let Some(old) = secret_files.find(|path| !is_current(path).unwrap_or(false)) {
        return Ok(Some(old));
    }
    for replica in list_replica_dirs(root)? {
        for (name, is_current) in [("snapshot", &is_current as &dyn Fn(&Path) -> _), ("wal", &is_current_segment)] {
            let dir = replica.join(name);
            // A file that was renamed meanwhile counts as old, so that the search is repeated.
            if let Some(old) =
                list_dir(&dir)?.into_iter().find(|path| !path.is_dir() && !is_current(path).unwrap_or(false))
            {
                return Ok(Some(old));
            }
            if dir.exists() {
                sync_dir(&dir)?;
            }
        }
    }
    list_dir(&root.join(GROUPS_DIR))?.first().map_or(Ok(()), |_| sync_dir(&root.join(GROUPS_DIR)))?;
    Ok(None)
}

/// Finishes the change unless an old file is left, and returns that file.
fn try_finish_change(data: &DataDir, keys: &MemberKeys) -> io::Result<Option<PathBuf>> {
    // A listing can miss a file that is being renamed, but not twice.
    for _ in 0..2 {
        if let Some(old) = find_old_file(&data.root, &data.keyring)? {
            return Ok(Some(old));
        }
    }
    keys.finish_change()?;
    data.update_format().map_err(io::Error::other)?;
    Ok(None)
}

/// Puts the state of the encryption in the member's status.
pub(crate) fn report_state(keys: &MemberKeys, service: &Service, old_file: Option<String>) {
    service.health().set_encryption(keys.state().map(|state| Encryption { state, old_file }));
}

/// Keeps the status current, until no file is left from before the last change of the encryption.
pub(crate) async fn watch_change(data: Arc<DataDir>, keys: Arc<MemberKeys>, service: Service, tasks: TaskSet) {
    let mut backoff = SEARCH_BACKOFF;
    while keys.state().is_some_and(|state| state != EncryptionState::On) {
        let (dir, member_keys) = (Arc::clone(&data), Arc::clone(&keys));
        let Some(found) = tasks.run_blocking(move || try_finish_change(&dir, &member_keys)).await else { return };
        let old = match found {
            Ok(None) => {
                let state = if keys.state().is_some() { "encrypted with the current key" } else { "unencrypted" };
                tracing::info!("all data in this member's directory is now {state}");
                return report_state(&keys, &service, None);
            }
            Ok(Some(old)) => old,
            Err(error) => {
                tracing::warn!(%error, "failed to check which files are encrypted");
                data.root.clone()
            }
        };
        report_state(&keys, &service, Some(old.strip_prefix(&data.root).unwrap_or(&old).display().to_string()));
        let is_gone = async {
            tokio::time::sleep(POLL_INTERVAL).await;
            while tokio::fs::try_exists(&old).await.unwrap_or(true) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(backoff.next_pause(), is_gone).await.ok();
    }
}
