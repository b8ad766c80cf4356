//! Runs a short command in the background, and keeps the end of its output.
//!
//! Invariants: the command has a process group of its own and no standard input, so it takes nothing from the terminal.
//! Its whole process tree is killed at its timeout, when it exits, and when this process does. This module must not
//! know what the command is for.

use super::protocol::Group;
use super::{CommandEnd, WrappedCommand, build_warden_command};
use crate::exit::CliError;
use rustix::process::Signal;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;
use tenure_env::host_time;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::{Receiver, pipe};

const OUTPUT_BYTES_MAX: usize = 4096;
/// On Linux, a process can enlarge a pipe to this size.
const PIPE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub struct CapturedCommand {
    command: WrappedCommand,
    /// The command's standard output and standard error.
    pipe: Receiver,
    output: Vec<u8>,
}

impl CapturedCommand {
    /// The warden enforces the timeout, even while this process is paused.
    pub fn start(words: &[OsString], timeout: Duration) -> io::Result<Self> {
        let (sender, pipe) = pipe()?;
        let sender = sender.into_blocking_fd()?;
        let mut warden = build_warden_command(words, Group::OwnSignalAll, Duration::ZERO)?;
        warden.stdout(sender.try_clone()?).stderr(sender);
        let command = WrappedCommand::spawn(warden, File::open("/dev/null")?.as_fd())?;
        command.set_deadline(host_time().saturating_add(timeout));
        Ok(Self { command: WrappedCommand { may_leave_processes: false, ..command }, pipe, output: Vec::new() })
    }

    pub fn kill(&self) {
        self.command.stop(Signal::KILL);
    }

    /// Waits until the whole process tree has ended. May be cancelled and called again.
    pub async fn wait_for_exit(&mut self) -> Result<CommandEnd, CliError> {
        let (mut buffer, mut is_open) = (vec![0; OUTPUT_BYTES_MAX], true);
        let end = loop {
            tokio::select! {
                biased;
                end = self.command.wait_for_exit() => break end,
                read = self.pipe.read(&mut buffer), if is_open => match read {
                    Ok(count @ 1..) => self.record_output(&buffer[..count]),
                    _ => is_open = false,
                },
            }
        };
        // Take only what the pipe holds now. A process outside the tree may have been given its other end.
        for _ in 0..PIPE_BYTES_MAX / OUTPUT_BYTES_MAX {
            let Ok(count @ 1..) = rustix::io::read(&self.pipe, &mut buffer[..]) else { break };
            self.record_output(&buffer[..count]);
        }
        // This fails if `init::reap_orphans` was first.
        self.command.warden.wait().await.ok();
        end
    }

    /// Returns the last bytes that the command has printed.
    pub fn output(&self) -> &[u8] {
        &self.output
    }

    fn record_output(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
        self.output.drain(..self.output.len().saturating_sub(OUTPUT_BYTES_MAX));
    }
}
