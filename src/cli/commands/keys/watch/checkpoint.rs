//! The file in which a watch records its position.
//!
//! Invariant: the file never holds a revision whose changes have not been handled. After a crash it may hold an earlier
//! one, so some changes are seen again.

use crate::env::{Clock as _, SystemClock};
use crate::exit::CliError;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Minimum interval between writes, so that a busy watch does not write the file for every change.
const WRITE_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Checkpoint {
    path: PathBuf,
    revision: Option<i64>,
    written_revision: Option<i64>,
    clock: SystemClock,
    written_at: Option<Duration>,
}

impl Checkpoint {
    /// Reads the file, if there is one.
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let revision = match crate::env::read_small_text(path) {
            Ok(text) => Some(text.trim().parse().ok().filter(|revision| *revision >= 0).ok_or_else(|| {
                CliError::Usage(format!("{} is not a watch checkpoint: it does not contain a revision", path.display()))
            })?),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(CliError::io(&path.display().to_string(), &error)),
        };
        let clock = SystemClock::new();
        Ok(Self { path: path.to_owned(), revision, written_revision: revision, clock, written_at: None })
    }

    pub(super) fn revision(&self) -> Option<i64> {
        self.revision
    }

    /// Records that all changes up to `revision` have been handled.
    pub(super) fn advance_to(&mut self, revision: i64) -> Result<(), CliError> {
        self.revision = Some(revision);
        let now = self.clock.monotonic();
        if self.written_at.is_none_or(|at| now.saturating_sub(at) >= WRITE_EVERY) {
            self.written_at = Some(now);
            return self.flush();
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Result<(), CliError> {
        let Some(revision) = self.revision.filter(|_| self.revision != self.written_revision) else { return Ok(()) };
        let context = self.path.display().to_string();
        self.write_atomically(revision).map_err(|error| CliError::io(&context, &error))?;
        self.written_revision = Some(revision);
        Ok(())
    }

    /// Writes the file atomically: a reader sees either the old revision or the new one.
    fn write_atomically(&self, revision: i64) -> std::io::Result<()> {
        let mut name = self.path.as_os_str().to_owned();
        name.push(".tmp");
        let mut file = std::fs::File::create(&name)?;
        writeln!(file, "{revision}")?;
        file.sync_data()?;
        std::fs::rename(&name, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoint_survives_reopening() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("position");
        let mut checkpoint = Checkpoint::open(&path).unwrap();
        assert_eq!(checkpoint.revision(), None);
        for revision in [3, 4, 9] {
            checkpoint.advance_to(revision).unwrap();
        }
        checkpoint.flush().unwrap();
        assert_eq!(Checkpoint::open(&path).unwrap().revision(), Some(9));
        std::fs::write(&path, "nine").unwrap();
        assert_eq!(Checkpoint::open(&path).unwrap_err().exit_code(), 2);
    }
}
