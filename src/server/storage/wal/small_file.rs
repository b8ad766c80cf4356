//! A small file beside the segments: a length, a checksum and an encoded value. It must not know what the value means.

use crate::disk::{Disk, DiskFile, is_host_error, read_fully};
use bytes::Buf;
use crc32c::crc32c;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tenure_model::{Fault, codec};

/// A file is padded to one sector, which a disk writes whole, and which needs no more space later.
const SECTOR_BYTES: usize = 512;
const READ_BYTES_MAX: u64 = 1 << 20;

/// Reads a file past the page cache. Returns `None` if it is missing, damaged or unreadable.
///
/// # Errors
/// Only for `is_host_error`.
pub(super) fn read<T: DeserializeOwned>(disk: &dyn Disk, path: &Path) -> Result<Option<T>, Fault> {
    match read_bytes(disk, path) {
        Err(error) if is_host_error(&error) => Err(Fault::io(format!("log: read {}", path.display()), &error)),
        bytes => Ok(bytes.ok().and_then(|bytes| decode(&bytes))),
    }
}

fn read_bytes(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open_read(path)?;
    let mut bytes = vec![0; usize::try_from(file.len()?.min(READ_BYTES_MAX)).map_err(io::Error::other)?];
    file.evict_from_cache(0, READ_BYTES_MAX);
    let filled = read_fully(&*file, &mut bytes, 0)?;
    bytes.truncate(filled);
    Ok(bytes)
}

fn decode<T: DeserializeOwned>(mut bytes: &[u8]) -> Option<T> {
    let (len, crc) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u32_le().ok()?);
    codec::decode("a file of the log", bytes.get(..len as usize).filter(|body| crc32c(body) == crc)?).ok()
}

pub(super) fn overwrite(file: &dyn DiskFile, value: &impl Serialize) -> io::Result<()> {
    let body = codec::encode(value).map_err(io::Error::other)?;
    let len = super::state::len_to_u32(body.len());
    let mut bytes = [&len.to_le_bytes()[..], &crc32c(&body).to_le_bytes(), &body].concat();
    bytes.resize(bytes.len().max(SECTOR_BYTES), 0);
    file.write_at(&bytes, 0)
}

/// Puts a new file in the place of the old one, atomically and durably.
pub(super) fn replace(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    value: &impl Serialize,
) -> io::Result<Arc<dyn DiskFile>> {
    let new = dir.join(name).with_extension("tmp");
    if disk.open_read(&new).is_ok() {
        disk.remove(&new)?;
    }
    let file = disk.create(&new)?;
    overwrite(&*file, value)?;
    file.sync_data()?;
    disk.rename(&new, &dir.join(name))?;
    disk.sync_dir(dir).map(|()| file)
}
