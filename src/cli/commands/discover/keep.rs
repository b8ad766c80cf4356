//! A file that follows a template, and whoever is to hear of it.
//!
//! Invariant: the file is whole at any time. What cannot be filled or written leaves it as it was, and is said.

use super::super::transfer::Target;
use super::roster::Roster;
use super::template;
use crate::cli::args::Discover;
use crate::cli::exit::CliError;
use crate::cli::session::note;
use crate::env::host_time;
use rustix::process::{Pid, kill_process};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::sync::watch;

/// Many changes in a row are not waited for longer than so many times the pause that ends them.
const DEBOUNCE_MAX: u32 = 10;
/// Until a program is told again that could not be told.
const AGAIN: Duration = Duration::from_secs(1);
const AGAIN_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Kept<'a> {
    pub(super) args: &'a Discover,
    pub(super) template: &'a Path,
    pub(super) file: &'a Path,
}

impl Kept<'_> {
    /// Without end.
    pub(super) async fn follow(&self, mut rosters: watch::Receiver<Option<Roster>>) -> CliError {
        let mut again = AGAIN;
        let mut is_due = false;
        loop {
            if !self.change(&mut rosters, is_due.then_some(again)).await {
                return CliError::other("nobody tells of changes any more");
            }
            let roster = rosters.borrow_and_update().clone().unwrap_or_default();
            match self.fill(&roster) {
                Ok(has_changed) => is_due |= has_changed,
                Err(error) => note(&format!("discover: {}; {} stays as it is", error.message(), self.file.display())),
            }
            if is_due {
                match self.notify().await {
                    Ok(()) => (is_due, again) = (false, AGAIN),
                    Err(error) => {
                        note(&format!("discover: {}; trying again", error.message()));
                        again = (again * 2).min(AGAIN_MAX);
                    }
                }
            }
        }
    }

    /// Waits for changes to come to an end, or until a program is due; false if there will be none.
    async fn change(&self, rosters: &mut watch::Receiver<Option<Roster>>, due: Option<Duration>) -> bool {
        let first = match due {
            Some(due) => tokio::time::timeout(due, rosters.changed()).await,
            None => Ok(rosters.changed().await),
        };
        match first {
            Err(_) => return true,
            Ok(Err(_)) => return false,
            Ok(Ok(())) => {}
        }
        let latest = host_time() + self.args.debounce * DEBOUNCE_MAX;
        loop {
            rosters.mark_unchanged();
            let quiet = self.args.debounce.min(latest.saturating_sub(host_time()));
            match tokio::time::timeout(quiet, rosters.changed()).await {
                Err(_) => return true,
                Ok(changed) if changed.is_err() => return false,
                Ok(_) => {}
            }
        }
    }

    /// Once, and tells whoever is to know.
    pub(super) async fn once(&self, roster: &Roster) -> Result<(), CliError> {
        if self.fill(roster)? { self.notify().await } else { Ok(()) }
    }

    /// Whether the file is another now.
    fn fill(&self, roster: &Roster) -> Result<bool, CliError> {
        for name in &self.args.services {
            let count = roster.of(name).count();
            if count < self.args.at_least {
                return Err(CliError::other(format!(
                    "{name} has {count} of at least {} instances",
                    self.args.at_least
                )));
            }
        }
        let text = template::filled(self.template, &self.args.services, roster)?;
        // The file itself is replaced, not a link to it.
        let file = std::fs::canonicalize(self.file).unwrap_or_else(|_| PathBuf::from(self.file));
        if std::fs::read(&file).is_ok_and(|there| there == text.as_bytes()) {
            return Ok(false);
        }
        let former = std::fs::metadata(&file).ok();
        let mut target = Target::create(&file)?;
        target.bytes(text.as_bytes())?;
        target.publish()?;
        if let Some(former) = former {
            // Only root can give it back to somebody else.
            std::os::unix::fs::chown(&file, Some(former.uid()), Some(former.gid())).ok();
        }
        Ok(true)
    }

    async fn notify(&self) -> Result<(), CliError> {
        if let (Some(signal), Some(path)) = (self.args.signal, &self.args.pid_file) {
            let shown = path.display().to_string();
            let text = crate::env::read_small_text(path).map_err(|error| CliError::io(&shown, &error))?;
            let pid = text.trim().parse().ok().filter(|pid| *pid > 0).and_then(Pid::from_raw);
            let pid = pid.ok_or_else(|| CliError::other(format!("{shown} has no number of a process")))?;
            return kill_process(pid, signal).map_err(|error| CliError::io(&shown, &error.into()));
        }
        let Some((program, arguments)) = self.args.command.split_first() else { return Ok(()) };
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        match command.status().await {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(CliError::other(format!("{} failed: {status}", program.display()))),
            Err(error) => Err(CliError::not_started(program, &error)),
        }
    }
}
