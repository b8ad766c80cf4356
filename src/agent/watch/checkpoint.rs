//! The file in which a watch records its position. It holds only the revision. The store's name is in
//! `FILE.store`.
//!
//! Invariant: the file never holds a revision whose changes have not been handled. After a crash it may hold an earlier
//! one, so some changes are seen again.

use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_client::internal::follow::Position;
use tenure_dial::internal::replace_file;
use tenure_env::{Clock as _, SystemClock};
use tenure_shell::exit::CliError;

/// Minimum interval between writes, so that a busy watch does not write the file for every change.
const WRITE_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Checkpoint {
    path: PathBuf,
    position: Option<Position>,
    written: Option<Position>,
    clock: SystemClock,
    written_at: Option<Duration>,
}

impl Checkpoint {
    /// Reads the file, if there is one.
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let revision = match tenure_env::read_small_text(path) {
            Ok(text) => Some(text.trim().parse().ok().filter(|revision| *revision >= 0).ok_or_else(|| {
                CliError::Usage(format!("{} is not a watch checkpoint: it does not contain a revision", path.display()))
            })?),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(CliError::io(&path.display().to_string(), &error)),
        };
        let store = tenure_env::read_small_text(store_path(path)).ok().map(|text| text.trim().into());
        let position = revision.map(|revision| Position { revision, store });
        Ok(Self {
            path: path.to_owned(),
            written: position.clone(),
            position,
            clock: SystemClock::new(),
            written_at: None,
        })
    }

    pub(super) fn position(&self) -> Option<Position> {
        self.position.clone()
    }

    /// Records that all changes up to `position` have been handled.
    pub(super) fn advance_to(&mut self, position: Position) -> Result<(), CliError> {
        self.position = Some(position);
        let now = self.clock.monotonic();
        if self.written_at.is_none_or(|at| now.saturating_sub(at) >= WRITE_EVERY) {
            self.written_at = Some(now);
            return self.flush();
        }
        Ok(())
    }

    /// Returns to an earlier position. `None` is that of a watch which has not finished its first listing.
    pub(super) fn go_back_to(&mut self, position: Option<Position>) -> Result<(), CliError> {
        self.position = position;
        if self.position.is_none() && self.written.take().is_some() {
            std::fs::remove_file(&self.path).map_err(|error| CliError::io(&self.path.display().to_string(), &error))?;
        }
        self.flush()
    }

    pub(super) fn flush(&mut self) -> Result<(), CliError> {
        let Some(position) = self.position.as_ref().filter(|_| self.position != self.written) else { return Ok(()) };
        // The revision comes first. After a crash in between, an old revision must not pass for one of the new store.
        write_atomically(&self.path, &position.revision.to_string())?;
        if self.written.as_ref().is_none_or(|written| written.store != position.store) {
            match &position.store {
                Some(store) => write_atomically(&store_path(&self.path), store)?,
                None => drop(std::fs::remove_file(store_path(&self.path))),
            }
        }
        self.written.clone_from(&self.position);
        Ok(())
    }
}

fn store_path(path: &Path) -> PathBuf {
    path.with_added_extension("store")
}

/// A reader sees either the old line or the new one.
fn write_atomically(path: &Path, line: &str) -> Result<(), CliError> {
    replace_file(path, &path.with_added_extension("tmp"), 0o666, format!("{line}\n").as_bytes())
        .map_err(|error| CliError::io(&path.display().to_string(), &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoint_survives_reopening() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("position");
        let mut checkpoint = Checkpoint::open(&path).unwrap();
        assert_eq!(checkpoint.position(), None);
        let at = |revision| Position { revision, store: Some("a".into()) };
        for revision in [3, 4, 9] {
            checkpoint.advance_to(at(revision)).unwrap();
        }
        checkpoint.flush().unwrap();
        assert_eq!(Checkpoint::open(&path).unwrap().position(), Some(at(9)));
        std::fs::write(&path, "nine").unwrap();
        assert_eq!(Checkpoint::open(&path).unwrap_err().exit_code(), 2);
    }
}
