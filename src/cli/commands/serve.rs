//! `serve`: turns the settings into a checked configuration and runs the node.

use crate::allocator;
use crate::server_flags::ServerFlags;
use crate::server_flags::to_cli_error;
use rustix::process::getppid;
use std::sync::Arc;
use tenure_node::config::Settings;
use tenure_shell::exit::CliError;
use tenure_telemetry::stderr;

pub(crate) fn run(flags: ServerFlags) -> Result<(), CliError> {
    if let Some(parent) = flags.parent_pid() {
        exit_with_parent(parent)?;
    }
    allocator::prepare_for_member()?;
    stderr::start_queue();
    let read_settings = move || Settings::from_config(&flags.clone().into_config()?);
    tenure_node::run(read_settings().map_err(to_cli_error)?, Arc::new(read_settings))
        .map_err(|error| CliError::other(error.to_string()))
}

/// Asks the kernel to kill this process when its parent exits, even if the parent is killed.
#[cfg(target_os = "linux")]
fn exit_with_parent(parent: u32) -> Result<(), CliError> {
    use rustix::process::{Signal, set_parent_process_death_signal};
    let asked = set_parent_process_death_signal(Some(Signal::KILL));
    asked.map_err(|error| CliError::io("arrange to exit with the parent process", &error.into()))?;
    // The parent may have exited before that call.
    check_parent(parent)
}

/// Polls the parent's id, because only Linux has a parent-death signal. This also ends a paused member that has its own
/// process group: the kernel resumes a group that becomes orphaned.
#[cfg(not(target_os = "linux"))]
fn exit_with_parent(parent: u32) -> Result<(), CliError> {
    use rustix::process::{Signal, getpid, kill_process};
    const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(100);
    check_parent(parent)?;
    let thread = std::thread::Builder::new().name("parent-watch".to_owned()).spawn(move || {
        while check_parent(parent).is_ok() {
            std::thread::sleep(POLL_INTERVAL);
        }
        kill_process(getpid(), Signal::KILL).ok();
    });
    thread.map(drop).map_err(|error| CliError::io("arrange to exit with the parent process", &error))
}

/// Fails if `parent` is no longer the parent of this process.
fn check_parent(parent: u32) -> Result<(), CliError> {
    let lives = getppid().is_some_and(|known| u32::try_from(known.as_raw_nonzero().get()) == Ok(parent));
    if lives { Ok(()) } else { Err(CliError::other("the process that started this member has exited")) }
}
