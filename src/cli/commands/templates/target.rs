//! Puts a rendered text into its file, and tells a program about it.
//!
//! Invariant: the file is always complete. If writing or the check fails, it stays as it was.

use crate::commands::transfer::export::AtomicFile;
use crate::exit::CliError;
use crate::session::destination;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::{OsStr, OsString};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;

/// Returns whether the file changed. `check` is a shell command, in which `{}` stands for the new file.
pub(in crate::commands) async fn replace_file(file: &Path, text: &str, check: Option<&str>) -> Result<bool, CliError> {
    // Replace the target of a symlink, not the link itself.
    let file = std::fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    if std::fs::read(&file).is_ok_and(|there| there == text.as_bytes()) {
        return Ok(false);
    }
    let former = std::fs::metadata(&file).ok();
    let mut target = AtomicFile::create(&file)?;
    target.write_bytes(text.as_bytes())?;
    if let Some(check) = check {
        // The path is an argument, so the shell never interprets it.
        let (script, candidate) = (check.replace("{}", "\"$1\""), target.flush_for_inspection()?);
        let arguments = [OsStr::new("-c"), script.as_ref(), OsStr::new("sh"), candidate.as_ref()];
        run_command(OsStr::new("sh"), &arguments, "the check").await?;
    }
    target.commit()?;
    if let Some(former) = former {
        // Only root can restore another user's ownership, so a failure is ignored.
        std::os::unix::fs::chown(&file, Some(former.uid()), Some(former.gid())).ok();
    }
    Ok(true)
}

/// Sends the signal to the process whose id is in the file, or else runs the command, if there is one.
pub(in crate::commands) async fn notify_program(
    signal: Option<(Signal, &Path)>,
    command: &[OsString],
) -> Result<(), CliError> {
    if let Some((signal, path)) = signal {
        let shown = path.display().to_string();
        let text = crate::env::read_small_text(path).map_err(|error| CliError::io(&shown, &error))?;
        let pid = text.trim().parse().ok().filter(|pid| *pid > 0).and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| CliError::other(format!("{shown} does not contain a process ID")))?;
        return kill_process(pid, signal).map_err(|error| CliError::io(&shown, &error.into()));
    }
    let Some((program, arguments)) = command.split_first() else { return Ok(()) };
    run_command(program, arguments, &program.display().to_string()).await
}

async fn run_command(program: &OsStr, arguments: &[impl AsRef<OsStr>], shown: &str) -> Result<(), CliError> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    destination::pass_to_child(command.as_std_mut());
    match command.status().await {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(CliError::other(format!("{shown} failed: {status}"))),
        Err(error) => Err(CliError::from_spawn_error(program, &error)),
    }
}
