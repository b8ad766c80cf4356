//! Reads and writes the small files of a data directory, encrypted if the member has a key. It must not know what they
//! hold.

use std::io;
use std::path::Path;
use std::sync::Arc;
use tenure_dial::internal::{replace_file, sync_dir};
use tenure_storage::disk::read_fully;
use tenure_storage::encryption::{EncryptedDisk, Keyring};
use tenure_storage::realdisk::RealDisk;

const BYTES_MAX: u64 = 1 << 20;
/// The extension of a file while it is written.
pub(super) const NEW_EXTENSION: &str = "new";

/// Reads a file past the page cache. Returns `None` if it does not exist.
pub(crate) fn read(path: &Path, keys: &Keyring) -> io::Result<Option<Vec<u8>>> {
    let file = match EncryptedDisk::wrap(Arc::new(RealDisk), keys).open_read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    file.evict_from_cache(0, BYTES_MAX);
    let mut bytes = vec![0; usize::try_from(file.len()?.min(BYTES_MAX)).map_err(io::Error::other)?];
    let filled = read_fully(&*file, &mut bytes, 0)?;
    bytes.truncate(filled);
    Ok(Some(bytes))
}

/// Writes a file atomically and durably, readable only by its owner.
pub(crate) fn write(path: &Path, keys: &Keyring, content: &[u8]) -> io::Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(dir)?;
    replace_file(path, &path.with_extension(NEW_EXTENSION), 0o600, &keys.encrypt_file(content))?;
    sync_dir(dir)
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
