//! Output files that are never seen half written.

use crate::exit::CliError;
use std::ffi::OsStr;
use std::fs::{File, Permissions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use tenure_dial::internal::{create_temp_file, flush_and_rename, sync_dir};

const LINKS_MAX: usize = 40;

/// Unlike `canonicalize`, this also follows a link to a file that does not exist yet.
pub fn follow_links(path: &Path) -> PathBuf {
    let follow = |path: &PathBuf| Some(path.parent()?.join(std::fs::read_link(path).ok()?));
    std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).last().unwrap_or_default()
}

/// An output file that appears under its name only when it is complete and on disk. Only its owner can read it, unless
/// it replaces a file that others may read. Anything but a regular file, such as a pipe, is written directly.
#[derive(Debug)]
pub struct AtomicFile {
    path: PathBuf,
    /// The temporary path, until the file is published.
    temp_path: Option<PathBuf>,
    writer: BufWriter<File>,
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.writer.flush()
    }
}

impl AtomicFile {
    pub fn create(path: &Path) -> Result<Self, CliError> {
        let name = [path.file_name().unwrap_or_default(), OsStr::new(".part")].join(OsStr::new(""));
        Self::create_via(path, path.with_file_name(name))
    }

    /// Like `create`, with this name for the incomplete file.
    pub fn create_via(path: &Path, part: PathBuf) -> Result<Self, CliError> {
        if path.file_name().is_none() {
            return Err(CliError::Usage(format!("{} does not name a file", path.display())));
        }
        let is_special = std::fs::metadata(path).is_ok_and(|there| !there.is_file());
        let part = (!is_special).then_some(part);
        let file = match &part {
            Some(part) => create_private_file(part),
            None => File::options().write(true).open(path),
        };
        let shown = part.as_deref().unwrap_or(path).display();
        let file = file.map_err(|error| CliError::io(&shown.to_string(), &error))?;
        Ok(Self { path: path.to_owned(), temp_path: part, writer: BufWriter::with_capacity(1 << 20, file) })
    }

    pub fn file(&self) -> &File {
        self.writer.get_ref()
    }

    pub fn write_bytes(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.writer.write_all(bytes).map_err(|error| CliError::io(&self.path.display().to_string(), &error))
    }

    pub fn write_line(&mut self, line: &[u8]) -> Result<(), CliError> {
        self.write_bytes(line)?;
        self.write_bytes(b"\n")
    }

    /// Returns an absolute path at which another program can read what has been written so far.
    pub fn flush_for_inspection(&mut self) -> Result<PathBuf, CliError> {
        let shown = self.path.display().to_string();
        let part = self.temp_path.as_ref().ok_or_else(|| CliError::other(format!("{shown} is not a regular file")))?;
        self.writer.flush().and_then(|()| std::path::absolute(part)).map_err(|error| CliError::io(&shown, &error))
    }

    /// Renames the file into place, and syncs both the file and its directory.
    pub fn commit(mut self) -> Result<(), CliError> {
        self.try_commit().map_err(|error| CliError::io(&self.path.display().to_string(), &error))
    }

    pub fn try_commit(&mut self) -> std::io::Result<()> {
        self.writer.flush()?;
        let Some(part) = &self.temp_path else { return Ok(()) };
        if !self.owns_temp_file(part) {
            return Err(std::io::Error::other("another command is writing to the same file"));
        }
        if let Ok(there) = std::fs::metadata(&self.path) {
            self.writer.get_ref().set_permissions(there.permissions())?;
        }
        flush_and_rename(self.file(), part, &self.path)?;
        self.temp_path = None;
        let directory = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        sync_dir(directory.unwrap_or(Path::new(".")))
    }

    /// Checks that `part` is still our file. Another command that writes the same target replaces it.
    fn owns_temp_file(&self, part: &Path) -> bool {
        let named = std::fs::symlink_metadata(part).map(|named| (named.dev(), named.ino()));
        let ours = self.writer.get_ref().metadata().map(|ours| (ours.dev(), ours.ino()));
        matches!((named, ours), (Ok(named), Ok(ours)) if named == ours)
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        if let Some(part) = self.temp_path.as_ref().filter(|part| self.owns_temp_file(part)) {
            // A partial file is useless. If it cannot be removed, its `.part` name identifies it.
            std::fs::remove_file(part).ok();
        }
    }
}

/// Creates a file that only its owner can ever read, whatever the umask is.
fn create_private_file(path: &Path) -> std::io::Result<File> {
    let file = create_temp_file(path, 0o600)?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    Ok(file)
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_file_appears_complete_or_not_at_all() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out.ndjson");
        let mut dropped = AtomicFile::create(&path).unwrap();
        dropped.write_line(b"half").unwrap();
        drop(dropped);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        let mut whole = AtomicFile::create(&path).unwrap();
        whole.write_line(b"whole").unwrap();
        assert!(!path.exists());
        whole.commit().unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"whole\n");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn new_file_is_private_and_existing_file_keeps_its_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        // A file left by a killed command may be readable by anyone.
        std::fs::write(dir.path().join("out.part"), "old").unwrap();
        let target = AtomicFile::create(&path).unwrap();
        assert_eq!(mode(&dir.path().join("out.part")), 0o600);
        target.commit().unwrap();
        assert_eq!(mode(&path), 0o600);
        std::fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        AtomicFile::create(&path).unwrap().commit().unwrap();
        assert_eq!(mode(&path), 0o640);
    }

    #[test]
    fn one_of_two_concurrent_writers_fails() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        let (mut first, mut second) = (AtomicFile::create(&path).unwrap(), AtomicFile::create(&path).unwrap());
        first.write_line(b"first").unwrap();
        second.write_line(b"second").unwrap();
        assert!(first.commit().unwrap_err().to_string().contains("another command"));
        second.commit().unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"second\n");
    }
}
