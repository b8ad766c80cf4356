//! Replaces a file by writing a temporary one and renaming it. It must not know what the file contains. It is in this
//! crate because the server, the client and the command line all need it.
//!
//! Invariant: a reader finds the old contents or all of the new ones, even after a power cut.

use std::fs::{self, File};
use std::io::{ErrorKind, Result, Write as _};
use std::path::Path;

/// Gives `path` new contents.
///
/// Processes that share `path` must each use their own `temp_path`. A power cut can bring the old contents back until
/// `sync_dir` is called. That is left to the caller, because a directory may be writable but not readable.
pub fn replace_file(path: &Path, temp_path: &Path, mode: u32, contents: &[u8]) -> Result<()> {
    let mut file = create_temp_file(temp_path, mode)?;
    let replaced = file.write_all(contents).and_then(|()| flush_and_rename(&file, temp_path, path));
    replaced.inspect_err(|_| drop(fs::remove_file(temp_path)))
}

/// Creates a file with `mode`, less the umask. It deletes what a killed process left, which may have a wider mode.
pub fn create_temp_file(path: &Path, #[cfg_attr(not(unix), expect(unused_variables))] mode: u32) -> Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    match options.write(true).create_new(true).open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            fs::remove_file(path).and_then(|()| options.open(path))
        }
        created => created,
    }
}

pub fn flush_and_rename(file: &File, temp_path: &Path, path: &Path) -> Result<()> {
    file.sync_all()?;
    fs::rename(temp_path, path)
}

/// Makes the creations, renames and deletions in a directory durable.
pub fn sync_dir(dir: &Path) -> Result<()> {
    File::open(dir)?.sync_all()
}
