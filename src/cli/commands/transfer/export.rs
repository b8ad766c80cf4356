//! `export`, which streams entries as NDJSON, and helpers for commands that write or read large files.

use crate::args::Export;
use crate::client::{Entry, Lines, Method, Request};
use crate::commands::folders::reject_listed_neighbours;
use crate::commands::keys::write::format_key_count;
use crate::commands::masking::flag_secrets;
use crate::exit::{CliError, NOT_FOUND};
use crate::formats::export_marks::add_mark;
use crate::output::progress::Progress;
use crate::output::{Mode, escape_bytes};
use crate::session::{Session, print_note, print_warning, with_read_options};
use std::ffi::OsStr;
use std::fs::{File, Permissions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use tenure_dial::internal::{create_temp_file, flush_and_rename, sync_dir};
use tokio::io::{AsyncRead, ReadBuf};

pub(in crate::commands) const NDJSON: &str = "application/x-ndjson";

pub(crate) async fn export(session: &mut Session, args: &Export) -> Result<(), CliError> {
    session.mode.require_one_of(&[Mode::Human, Mode::Ndjson])?;
    let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
    let request = with_read_options(Request::new(Method::Get, "/v1/kv").with("prefix", prefix), &args.read)
        .header("Accept", NDJSON)
        .streaming();
    let mut printed = request.clone();
    printed.save_as.clone_from(&args.file);
    if session.print_if_curl(&printed)? {
        return Ok(());
    }
    reject_listed_neighbours(session, prefix, with_read_options(Request::new(Method::Get, "/v1/kv"), &args.read))
        .await?;
    let stream = session.open_stream(&flag_secrets(request)).await?;
    let revision = stream.header("tenure-revision").map(str::to_owned);
    // On a terminal, the white space that holds the count would show as gaps.
    let has_count = args.file.is_some() || !session.out.is_terminal();
    let total = stream.header("tenure-count").and_then(|count| count.parse().ok()).filter(|_| has_count);
    let mut lines = Lines::new(stream);
    let mut target = args.file.as_deref().map(AtomicFile::create).transpose()?;
    // On standard output, the data itself shows the progress.
    let mut progress = target.is_some().then(|| Progress::for_bytes("exporting", None));
    let mut count: u64 = 0;
    while let Some(line) = lines.next().await? {
        count += 1;
        if let Some(key) = find_masked_key(&line) {
            print_warning(&format!(
                "{} is exported without its value, because you may read it only masked",
                escape_bytes(&key)
            ));
        }
        let line = add_mark(&line, count, total.unwrap_or(0));
        match &mut target {
            Some(target) => target.write_line(&line)?,
            None => session.out.print_raw_json_line(&line)?,
        }
        if let Some(progress) = &mut progress {
            progress.advance(line.len() + 1);
        }
    }
    drop(progress);
    let has_data = |path: &&Path| std::fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0);
    if let Some(path) = args.file.as_deref().filter(|_| count == 0).filter(has_data) {
        let problem = format!("there are no keys to export, so {} was left as it is", path.display());
        let hint = "check the prefix and the namespace, or remove the file if the export may be empty";
        return Err(CliError::new(NOT_FOUND, problem).with_hint(hint.to_owned()));
    }
    if let Some(target) = target {
        target.commit()?;
        let at = revision.map(|revision| format!(" at revision {revision}")).unwrap_or_default();
        print_note(&format!("exported {}{at}", format_key_count(count)));
    }
    Ok(())
}

/// Parses only the lines of secrets. Within a value, the quotes of that field would be escaped.
fn find_masked_key(line: &[u8]) -> Option<Vec<u8>> {
    let line = str::from_utf8(line).ok().filter(|line| line.contains(r#""secret":true"#))?;
    serde_json::from_str::<Entry>(line).ok().filter(Entry::is_masked).map(|entry| entry.key_bytes())
}

/// The longest chain of symbolic links that is followed. Linux has the same limit.
const LINKS_MAX: usize = 40;

/// Unlike `canonicalize`, this also follows a link to a file that does not exist yet.
pub(in crate::commands) fn follow_links(path: &Path) -> PathBuf {
    let follow = |path: &PathBuf| Some(path.parent()?.join(std::fs::read_link(path).ok()?));
    std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).last().unwrap_or_default()
}

/// An output file that appears under its name only when it is complete and on disk. Only its owner can read it, unless
/// it replaces a file that others may read. Anything but a regular file, such as a pipe, is written directly.
#[derive(Debug)]
pub(in crate::commands) struct AtomicFile {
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
    pub(in crate::commands) fn create(path: &Path) -> Result<Self, CliError> {
        let name = [path.file_name().unwrap_or_default(), OsStr::new(".part")].join(OsStr::new(""));
        Self::create_via(path, path.with_file_name(name))
    }

    /// Like `create`, with this name for the incomplete file.
    pub(in crate::commands) fn create_via(path: &Path, part: PathBuf) -> Result<Self, CliError> {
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

    pub(in crate::commands) fn file(&self) -> &File {
        self.writer.get_ref()
    }

    pub(in crate::commands) fn write_bytes(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.writer.write_all(bytes).map_err(|error| CliError::io(&self.path.display().to_string(), &error))
    }

    fn write_line(&mut self, line: &[u8]) -> Result<(), CliError> {
        self.write_bytes(line)?;
        self.write_bytes(b"\n")
    }

    /// Returns an absolute path at which another program can read what has been written so far.
    pub(in crate::commands) fn flush_for_inspection(&mut self) -> Result<PathBuf, CliError> {
        let shown = self.path.display().to_string();
        let part = self.temp_path.as_ref().ok_or_else(|| CliError::other(format!("{shown} is not a regular file")))?;
        self.writer.flush().and_then(|()| std::path::absolute(part)).map_err(|error| CliError::io(&shown, &error))
    }

    /// Renames the file into place, and syncs both the file and its directory.
    pub(in crate::commands) fn commit(mut self) -> Result<(), CliError> {
        self.try_commit().map_err(|error| CliError::io(&self.path.display().to_string(), &error))
    }

    pub(in crate::commands) fn try_commit(&mut self) -> std::io::Result<()> {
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

/// Opens a file for reading and returns its length, if known.
pub(in crate::commands) async fn open_with_length(path: &Path) -> Result<(tokio::fs::File, Option<u64>), CliError> {
    let shown = path.display().to_string();
    let file = tokio::fs::File::open(path).await.map_err(|error| CliError::io(&shown, &error))?;
    let metadata = file.metadata().await.ok();
    if metadata.as_ref().is_some_and(std::fs::Metadata::is_dir) {
        return Err(CliError::other(format!("{shown} is a directory; name a file")));
    }
    Ok((file, metadata.map(|metadata| metadata.len())))
}

/// A reader that shows progress.
pub(in crate::commands) struct ProgressReader<R> {
    inner: R,
    progress: Progress,
}

impl<R> ProgressReader<R> {
    pub(in crate::commands) fn new(inner: R, total: Option<u64>) -> Self {
        Self { inner, progress: Progress::for_bytes("importing", total) }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for ProgressReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(context, buffer);
        let read = buffer.filled().len() - before;
        if read > 0 {
            self.progress.advance(read);
        }
        polled
    }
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
