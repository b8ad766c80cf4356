//! A temporary directory that only its owner can enter, and that does not outlast this process.
//!
//! A cleaner process waits for the end of a pipe from this one, and then deletes the directory. Unlike a signal handler,
//! that also works after SIGKILL, and cannot race with threads that are still writing. This module must not know what the
//! files hold.

use crate::exit::CliError;
use crate::signals::Signals;
use crate::warden::current_binary_path;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tenure_env::{Entropy as _, SystemEntropy};

pub const CLEANER_ARGUMENT: &str = "__clean-up";

#[derive(Debug)]
pub struct TempDir {
    path: PathBuf,
    /// `None` if no process could be started. Dropping this value still deletes the directory.
    cleaner: Option<Child>,
}

impl TempDir {
    pub fn create(purpose: &str) -> Result<Self, CliError> {
        let name = format!("{purpose}-{:016x}", SystemEntropy.next_u64());
        let path = build_path(&name);
        // The parents are created separately, because a recursive builder would accept a directory that is there already.
        let created = std::fs::create_dir_all(std::env::temp_dir())
            .and_then(|()| std::fs::DirBuilder::new().mode(0o700).create(&path));
        created.map_err(|error| {
            CliError::io(&path.display().to_string(), &error)
                .with_hint("set TMPDIR to a directory that you can write to".to_owned())
        })?;
        Ok(Self { path, cleaner: start_cleaner(&name).ok() })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.path));
        // `Child::wait` first closes the cleaner's standard input, which tells it to finish.
        drop(self.cleaner.as_mut().map(Child::wait));
    }
}

fn build_path(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("tenure-{name}"))
}

/// The cleaner has its own process group, so that a signal to ours does not reach it. It does not get our output, so
/// that it keeps no pipeline waiting.
fn start_cleaner(name: &str) -> std::io::Result<Child> {
    let mut command = Command::new(current_binary_path()?);
    command.arg0("tenure-cleaner").args([CLEANER_ARGUMENT, name]).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

/// The cleaner's work.
pub fn run_cleaner() -> Result<(), CliError> {
    let name = std::env::args_os().nth(2).and_then(|name| name.into_string().ok()).filter(|name| !name.contains('/'));
    let name = name.ok_or_else(|| CliError::other("expected the name of a temporary directory"))?;
    // systemd sends SIGTERM to all processes of a unit. The handlers stay installed.
    Signals::listen_as_companion()?;
    std::io::read_to_string(std::io::stdin()).map_err(|error| CliError::io("standard input", &error))?;
    std::fs::remove_dir_all(build_path(&name)).map_err(|error| CliError::io(&name, &error))
}
