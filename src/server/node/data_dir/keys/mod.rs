//! The file `KEYS`, which has this member's data keys, encrypted with the key from `--encryption-key-file`.
//!
//! ```text
//! version (1 byte) | generation (8) | encrypted content | crc32c (4)
//! ```
//!
//! Invariants:
//! - A wrong or missing key is found before anything is written, and is never taken for damage.
//! - Both copies have a data key before it is used. The intact copy with the highest generation counts, so a crash
//!   between the two writes leaves the old state or the new one.
//! - An older data key stays while encryption is on, because an operator may put back a replica that was moved away.
//!
//! This module must not know which files have which key.

use super::permissions::{KEYS_COPY_FILE, KEYS_FILE};
use super::private_files;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use tenure_dial::internal::sync_dir;
use tenure_env::draw_secret;
use tenure_messages::cluster::EncryptionState;
use tenure_model::codec;
use tenure_storage::disk::is_host_error;
use tenure_storage::encryption::{DataKey, KeyId, Keyring};
use thiserror::Error;

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 9;

/// The files that `--encryption-key-file` and `--old-encryption-key-file` name.
#[derive(Debug, Clone, Default)]
pub struct KeyFiles {
    pub current: Option<PathBuf>,
    pub old: Option<PathBuf>,
}

#[derive(Debug, Error)]
#[error("{problem}\nhint: {hint}")]
pub struct KeyError {
    pub problem: String,
    pub hint: String,
}

impl KeyError {
    pub(super) fn new(problem: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { problem: problem.into(), hint: hint.into() }
    }

    pub(super) fn io(path: &Path, error: &dyn std::fmt::Display) -> Self {
        Self::new(format!("{}: {error}", path.display()), "check the disk and the file's permissions, and try again")
    }
}

/// Parses a key of 32 bytes, in base64 or hex. A passphrase is refused, because it could be guessed.
fn parse_key(text: &str) -> Option<DataKey> {
    let text = text.trim().as_bytes();
    let decoded = [data_encoding::HEXLOWER_PERMISSIVE.decode(text).ok(), BASE64_STANDARD.decode(text).ok()];
    decoded.into_iter().flatten().find_map(|bytes| bytes.try_into().ok()).map(DataKey)
}

/// Other errors name the file, and would so put the key in a log.
pub(crate) fn reject_key_as_path(setting: &str, file: &Path) -> Result<(), KeyError> {
    if file.to_str().and_then(parse_key).is_none() || file.exists() {
        return Ok(());
    }
    Err(KeyError::new(format!("{setting} must name a file, but seems to be the secret itself"), "put it in a file"))
}

pub(super) fn inside_data_dir_error(flag: &str, file: &Path) -> KeyError {
    KeyError::new(
        format!("{flag} {}: it is inside the data directory, where it would be stolen with the data", file.display()),
        "move it to another disk, or get it from systemd's credentials, a Kubernetes Secret or Vault's agent",
    )
}

fn read_key_file(flag: &str, file: &Path, data_dir: &Path) -> Result<DataKey, KeyError> {
    reject_key_as_path(flag, file)?;
    let refuse = |why: &str, hint: &str| KeyError::new(format!("{flag} {}: {why}", file.display()), hint);
    let bytes = tenure_env::read_small_file(file)
        .map_err(|error| refuse(&error.to_string(), "name a file with the key that this user can read"))?;
    if file.canonicalize().is_ok_and(|file| data_dir.canonicalize().is_ok_and(|dir| file.starts_with(dir))) {
        return Err(inside_data_dir_error(flag, file));
    }
    let hint = if exist_in(data_dir) {
        "the data directory is encrypted, so do not overwrite a file that may be its only key. Compare it with your copy"
    } else {
        "create a key with `openssl rand -base64 32 > FILE`"
    };
    let key = parse_key(&tenure_dial::files::decode_text(&bytes).unwrap_or_default());
    key.ok_or_else(|| refuse("it must have 32 random bytes, in base64 or hex", hint))
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Content {
    /// The newest is the first.
    data_keys: Vec<DataKey>,
    /// Whether some files may still be unencrypted.
    has_plain_files: bool,
    /// Whether some files may still have another data key than the newest.
    has_files_with_old_key: bool,
}

/// What `KEYS` has, or is about to have.
#[derive(Debug, Clone)]
struct Stored {
    generation: u64,
    content: Content,
    /// The key from the key file.
    outer_key: DataKey,
    bytes: Vec<u8>,
}

impl Stored {
    fn new(generation: u64, content: Content, outer_key: DataKey) -> io::Result<Self> {
        let header = [&[VERSION][..], &generation.to_le_bytes()].concat();
        let (mut bytes, encoded) = (header.clone(), codec::encode(&content).map_err(io::Error::other)?);
        Keyring::new(Some(&outer_key), &[], draw_secret()).encrypt(&header, &encoded, &mut bytes);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        Ok(Self { generation, content, outer_key, bytes })
    }

    fn decrypt(generation: u64, bytes: &[u8], outer_key: DataKey) -> Option<Self> {
        let (header, message) = bytes.split_last_chunk::<4>()?.0.split_at_checked(HEADER_BYTES)?;
        let mut message = message.to_vec();
        let encoded = Keyring::new(Some(&outer_key), &[], draw_secret()).decrypt(header, &mut message)?;
        Some(Self { generation, content: codec::decode(KEYS_FILE, encoded).ok()?, outer_key, bytes: bytes.to_vec() })
    }

    /// Writes the copies that differ. Returns whether there were any.
    fn write(&self, root: &Path) -> io::Result<bool> {
        let is_intact = |path: &PathBuf| read_copy(path).is_ok_and(|bytes| bytes.as_ref() == Some(&self.bytes));
        let others: Vec<_> = list_copies(root).into_iter().filter(|path| !is_intact(path)).collect();
        others.iter().try_for_each(|path| private_files::write(path, &Keyring::default(), &self.bytes))?;
        Ok(!others.is_empty())
    }
}

fn list_copies(root: &Path) -> [PathBuf; 2] {
    [KEYS_FILE, KEYS_COPY_FILE].map(|name| root.join(name))
}

fn read_copy(path: &Path) -> io::Result<Option<Vec<u8>>> {
    private_files::read(path, &Keyring::default())
}

/// Whether the directory has data keys, so that an earlier release must not open it.
pub(super) fn exist_in(root: &Path) -> bool {
    list_copies(root).iter().any(|path| path.exists())
}

/// Returns the generation and the bytes of each.
fn read_intact_copies(root: &Path) -> Result<Vec<(u64, Vec<u8>)>, KeyError> {
    let mut copies = Vec::new();
    for path in list_copies(root) {
        match read_copy(&path) {
            Err(error) if is_host_error(&error) => return Err(KeyError::io(&path, &error)),
            read => copies.extend(read.ok().flatten()),
        }
    }
    let parse = |bytes: Vec<u8>| {
        let (checked, crc) = bytes.split_last_chunk()?;
        let generation = u64::from_le_bytes(*checked.get(1..)?.first_chunk()?);
        (crc32c::crc32c(checked) == u32::from_le_bytes(*crc)).then_some((generation, bytes))
    };
    Ok(copies.into_iter().filter_map(parse).collect())
}

/// Returns the copy that counts. `None` if the directory has no keys.
fn read_newest_copy(root: &Path) -> Result<Option<(u64, Vec<u8>)>, KeyError> {
    match read_intact_copies(root)?.into_iter().max() {
        None if exist_in(root) => Err(missing_keys_error(root, "neither KEYS nor KEYS.copy can be read")),
        Some((_, bytes)) if bytes[0] != VERSION => {
            Err(KeyError::new(format!("a later release has encrypted {}", root.display()), "start that release"))
        }
        newest => Ok(newest),
    }
}

pub(super) fn missing_keys_error(root: &Path, why: &str) -> KeyError {
    KeyError::new(
        format!("{} is encrypted, but {why}. Nothing was changed", root.display()),
        "if you have moved the files KEYS and KEYS.copy, put them back. Otherwise move the directory away and run \
         `tenure member replace`, or restore a backup",
    )
}

/// The keys of a data directory.
#[derive(Debug)]
pub(crate) struct MemberKeys {
    root: PathBuf,
    /// The key from `--encryption-key-file`.
    wanted: Option<DataKey>,
    stored: Mutex<Option<Stored>>,
}

impl MemberKeys {
    /// Reads the directory's keys, and changes nothing.
    pub(crate) fn read(root: &Path, files: &KeyFiles) -> Result<Self, KeyError> {
        let read = |flag, file: &Option<PathBuf>| file.as_ref().map(|file| read_key_file(flag, file, root)).transpose();
        let wanted = read("--encryption-key-file", &files.current)?;
        let keys = |stored| Self { root: root.to_owned(), wanted: wanted.clone(), stored: Mutex::new(stored) };
        let Some((generation, bytes)) = read_newest_copy(root)? else { return Ok(keys(None)) };

        let needed = bytes.get(HEADER_BYTES..).and_then(KeyId::from_message);
        // The old key's file is read only if it is needed, so that it may be gone afterwards.
        let key = match wanted.clone().filter(|key| Some(key.id()) == needed) {
            None => read("--old-encryption-key-file", &files.old)?,
            key => key,
        };
        let stored = key.and_then(|key| Stored::decrypt(generation, &bytes, key));
        stored.map(|stored| keys(Some(stored))).ok_or_else(|| wrong_key_error(root, files))
    }

    /// Stores what the key files ask for: the first data key, a new one for a new key file, or the end of encryption.
    pub(crate) fn store_changes(&self) -> Result<(), KeyError> {
        let mut stored = self.stored.lock();
        let (mut content, generation) = match &*stored {
            Some(stored) => (stored.content.clone(), stored.generation + 1),
            None => (Content { data_keys: Vec::new(), has_plain_files: true, has_files_with_old_key: false }, 1),
        };
        let outer_key = stored.as_ref().map(|stored| stored.outer_key.clone());
        match &self.wanted {
            // Whoever has the old key file and an old `KEYS` must not be able to read what is written from now on.
            Some(_) if self.wanted != outer_key => {
                content.has_files_with_old_key = !content.data_keys.is_empty();
                content.data_keys.insert(0, DataKey(draw_secret()));
            }
            Some(_) => {}
            None => content.has_plain_files = true,
        }
        let Some(outer_key) = self.wanted.clone().or(outer_key) else { return Ok(()) };
        let failed = |error: io::Error| KeyError::io(&self.root.join(KEYS_FILE), &error);
        if let Some(unchanged) = stored.as_ref().filter(|stored| stored.content == content) {
            // One copy is enough to start with, as on a full disk, unless an older one could take its place.
            if let Err(error) = unchanged.write(&self.root) {
                if read_intact_copies(&self.root)?.iter().any(|(generation, _)| *generation < unchanged.generation) {
                    return Err(failed(error));
                }
                tracing::warn!(%error, "failed to write a second copy of the file KEYS");
            }
            return Ok(());
        }
        let changed = Stored::new(generation, content, outer_key).map_err(failed)?;
        changed.write(&self.root).map_err(failed)?;
        *stored = Some(changed);
        Ok(())
    }

    /// Returns a keyring with all data keys. It writes with the newest, unless encryption is being turned off.
    pub(crate) fn to_keyring(&self) -> Keyring {
        self.stored.lock().as_ref().map_or_else(Keyring::default, |Stored { content, .. }| {
            let current = content.data_keys.first().filter(|_| self.wanted.is_some());
            Keyring::new(current, &content.data_keys, draw_secret())
        })
    }

    /// Returns `None` if nothing in the directory is encrypted.
    pub(crate) fn state(&self) -> Option<EncryptionState> {
        self.stored.lock().as_ref().map(|Stored { content, .. }| match content {
            _ if self.wanted.is_none() => EncryptionState::TurningOff,
            Content { has_plain_files: true, .. } => EncryptionState::TurningOn,
            Content { has_files_with_old_key: true, .. } => EncryptionState::ChangingKey,
            Content { .. } => EncryptionState::On,
        })
    }

    /// Records that every file has the key that `to_keyring` writes with.
    pub(crate) fn finish_change(&self) -> io::Result<()> {
        let mut stored = self.stored.lock();
        let Some(Stored { generation, content, outer_key, .. }) = stored.clone() else { return Ok(()) };
        if self.wanted.is_none() {
            list_copies(&self.root).iter().try_for_each(|path| private_files::remove(path))?;
            sync_dir(&self.root)?;
            *stored = None;
            return Ok(());
        }
        let content = Content { has_plain_files: false, has_files_with_old_key: false, ..content };
        let finished = Stored::new(generation + 1, content, outer_key)?;
        finished.write(&self.root)?;
        *stored = Some(finished);
        Ok(())
    }

    /// Writes a damaged copy again. Returns whether there was one.
    pub(super) fn mend(&self) -> io::Result<bool> {
        let was_damaged = self.stored.lock().as_ref().map_or(Ok(false), |stored| stored.write(&self.root))?;
        if was_damaged {
            tracing::error!("could not read a copy of the file KEYS, and wrote it again");
        }
        Ok(was_damaged)
    }
}

fn wrong_key_error(root: &Path, files: &KeyFiles) -> KeyError {
    let given: Vec<_> = files.current.iter().chain(&files.old).map(|file| file.display().to_string()).collect();
    if given.is_empty() {
        return KeyError::new(
            format!("{} is encrypted, but no key was given. Nothing was changed", root.display()),
            "give its key with --encryption-key-file. To turn encryption off, give it with \
             --old-encryption-key-file until `tenure doctor` no longer asks for that",
        );
    }
    KeyError::new(
        format!(
            "{} is encrypted with another key than that in {}. Nothing was changed",
            root.display(),
            given.join(" or ")
        ),
        "give its key with --encryption-key-file. To change the key, give the one that it has now with \
         --old-encryption-key-file",
    )
}

#[cfg(test)]
mod tests;
