//! The files that stand for the keys of a prefix. They travel as one byte string, so that everything that compares,
//! saves and rolls out a template's text serves them too.
//!
//! Invariant: every path stays within the directory, and none is both a file and a folder. This module must not know
//! the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use tenure_shell::client::Entry;
use tenure_shell::exit::CliError;
use tenure_shell::output::escape_bytes;

const DEFAULT_MODE: u32 = 0o644;
const DEFAULT_SECRET_MODE: u32 = 0o600;
const NAME_BYTES_MAX: usize = 255;
/// It keeps the encoding of an empty set from being empty, which would mean that nothing was written yet.
const HEADER: &[u8] = b"files\n";

/// The permissions that the user has chosen. Those of other files never apply to secret ones.
#[derive(Clone, Copy)]
pub(super) struct FileModes {
    pub(super) plain: Option<u32>,
    pub(super) secret: Option<u32>,
}

impl FileModes {
    fn choose(self, entry: &Entry) -> u32 {
        if entry.is_secret { self.secret.unwrap_or(DEFAULT_SECRET_MODE) } else { self.plain.unwrap_or(DEFAULT_MODE) }
    }

    pub(super) fn has_chosen(self, permission: u32) -> bool {
        [self.plain, self.secret].into_iter().flatten().any(|mode| mode & permission != 0)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct FileData {
    pub(super) mode: u32,
    pub(super) contents: Vec<u8>,
}

/// The files by their paths, relative to the directory.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct FileSet(pub(super) BTreeMap<PathBuf, FileData>);

impl FileSet {
    /// A secret key that is also a folder gets no file, and a line in `notes`. `apply` leaves such a key behind when a
    /// value becomes a map, because it deletes no secrets.
    pub(super) fn from_entries(
        entries: &[Entry],
        prefix: &str,
        modes: FileModes,
        notes: &mut BTreeSet<String>,
    ) -> Result<Self, CliError> {
        let (mut files, mut secrets) = (BTreeMap::new(), BTreeSet::new());
        for entry in entries.iter().filter(|entry| !entry.is_folder_marker()) {
            let key = entry.key_bytes();
            let refuse = |why: &str| CliError::other(format!("{} cannot be a file: {why}", escape_bytes(&key)));
            let path = to_path(&key[prefix.len()..]).map_err(refuse)?;
            // A folder's own key sorts before the keys in it.
            if let Some(folder) = path.ancestors().find(|folder| files.contains_key(*folder)) {
                let shown = escape_bytes(folder.as_os_str().as_bytes());
                if !secrets.contains(folder) {
                    return Err(refuse(&format!("its folder {prefix}{shown} is a key too")));
                }
                notes.insert(format!("skipping the secret {prefix}{shown}: it is also the folder of other keys"));
                files.remove(folder);
            }
            secrets.extend(entry.is_secret.then(|| path.to_owned()));
            files.insert(path.to_owned(), FileData { mode: modes.choose(entry), contents: entry.value_bytes() });
        }
        Ok(Self(files))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = HEADER.to_vec();
        for (path, FileData { mode, contents }) in &self.0 {
            bytes.extend(mode.to_le_bytes());
            for part in [path.as_os_str().as_bytes(), contents] {
                bytes.extend((part.len() as u64).to_le_bytes());
                bytes.extend_from_slice(part);
            }
        }
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        fn split_part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
            let (length, rest) = bytes.split_first_chunk()?;
            rest.split_at_checked(usize::try_from(u64::from_le_bytes(*length)).ok()?)
        }
        let (mut files, mut bytes) = (BTreeMap::new(), bytes.strip_prefix(HEADER)?);
        while let Some((mode, rest)) = bytes.split_first_chunk() {
            let (path, rest) = split_part(rest)?;
            let (contents, rest) = split_part(rest)?;
            let data = FileData { mode: u32::from_le_bytes(*mode), contents: contents.to_vec() };
            files.insert(to_path(path).ok()?.to_owned(), data);
            bytes = rest;
        }
        Some(Self(files))
    }
}

fn to_path(relative_key: &[u8]) -> Result<&Path, &'static str> {
    for name in relative_key.split(|byte| *byte == b'/') {
        match name {
            b"" => return Err("one of its names is empty"),
            // The directory's own entries begin with two dots.
            b"." | [b'.', b'.', ..] => return Err("a name must not be `.`, or begin with `..`"),
            _ if name.len() > NAME_BYTES_MAX || name.contains(&0) => {
                return Err("a name must have at most 255 bytes, and no NUL");
            }
            _ => {}
        }
    }
    Ok(Path::new(OsStr::from_bytes(relative_key)))
}
