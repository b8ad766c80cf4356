//! Companions: further instances of this program that do one job for it, such as cleaning up after SIGKILL.
//!
//! A special first argument selects a companion before normal argument parsing. It exits when its standard input ends,
//! which this process's exit causes. This module must not know what a companion does.

pub(crate) mod revoker;

use crate::exit::CliError;
use crate::signals::Signals;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// `name` is what `ps` shows. The companion does not get our output, so that it keeps no pipeline waiting.
pub(crate) fn build_command(name: &str, argument: &str) -> std::io::Result<Command> {
    let mut command = Command::new(current_binary_path()?);
    command.arg0(name).arg(argument).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    Ok(command)
}

/// Blocks until the parent is gone, and returns all that it has written to this companion.
pub(crate) fn wait_for_parent_exit() -> Result<String, CliError> {
    // systemd sends SIGTERM to all processes of a unit. The handlers stay installed.
    Signals::listen()?;
    std::io::read_to_string(std::io::stdin()).map_err(|error| CliError::io("standard input", &error))
}

/// Returns a path to the running binary, even if its file has been replaced since.
pub(crate) fn current_binary_path() -> std::io::Result<PathBuf> {
    let running = Path::new("/proc/self/exe");
    if running.exists() { Ok(running.to_owned()) } else { std::env::current_exe() }
}
