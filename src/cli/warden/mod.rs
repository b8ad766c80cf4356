//! Runs a command that depends on a claim. The command ends when this process does, for whatever reason, and before the
//! claim expires.
//!
//! A warden process (`process`) sits in between, as the command's parent. It reads the command's deadline from a socket
//! whose other end only this process has. So it acts in time even if this process is paused, and notices its exit even
//! after SIGKILL. The warden is transparent: the command has the same terminal, process group and files as without it.
//!
//! Invariant: an interrupted command counts as ended only when its whole process tree has. A command is interrupted if
//! a signal killed it, or if a signal reached the wrapper or the warden while it ran. Only Linux guarantees that
//! every process of the tree is found; see `tracker`.

mod process;
mod protocol;
mod tracker;
mod tree;
mod witness;

use super::exit::{CliError, WRAPPER_FAILED, status_to_exit_code};
use super::signals::Signals;
use crate::companion::{self, current_binary_path};
use crate::session::destination;
use protocol::{Channel, NEW_GROUP, Order, Report, WARDEN_ARGUMENT, WARDEN_PROCESS_NAME};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use rustix::process::{Signal, getpgrp};
use std::ffi::OsString;
use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;
use tokio::process::{Child, Command};

pub(crate) use process::{arguments_if_warden, run};
pub(crate) use witness::{WITNESS_ARGUMENT, run_witness};

/// The deadline for a command that depends only on this process: a hundred years, which still fits as a number of
/// milliseconds.
pub(crate) const NO_DEADLINE: Duration = Duration::from_secs(100 * 31_557_600);

/// A command and its warden. If this is dropped, the warden stops the command.
#[derive(Debug)]
pub(crate) struct WrappedCommand {
    warden: Child,
    channel: Channel,
    /// Kept here so that `wait_for_exit` is cancel safe.
    last_report: Option<Report>,
    /// Signals since the start, if the command shares our process group. Those sent to the group bypass the warden.
    signals: Option<Signals>,
    /// Present if the command shares our process group.
    witness: Option<Child>,
}

/// How a command ended.
#[derive(Debug)]
pub(crate) enum CommandEnd {
    Exited(ExitStatus),
    /// The warden stopped the command at its deadline.
    Stopped,
    /// The warden was killed, so the command may still be running.
    WardenKilled,
}

impl CommandEnd {
    /// Returns the wrapper's result, for a command that was not meant to be stopped.
    pub(crate) fn into_result(self) -> Result<(), CliError> {
        let status = self.into_exit_status()?;
        if status.success() { Ok(()) } else { Err(CliError::SilentExit(status_to_exit_code(status))) }
    }

    pub(crate) fn into_exit_status(self) -> Result<ExitStatus, CliError> {
        let message = match self {
            Self::Exited(status) => return Ok(status),
            Self::Stopped => "the command was stopped by its guard process",
            Self::WardenKilled => "the command's guard process was killed: the command may still be running",
        };
        Err(CliError::new(WRAPPER_FAILED, message))
    }
}

/// Gives client errors the exit code `WRAPPER_FAILED`, so that a wrapper's failures cannot be mistaken for its
/// command's.
pub(crate) fn map_to_wrapper_failure(outcome: Result<(), CliError>) -> Result<(), CliError> {
    match outcome {
        Err(CliError::Client(error)) => Err(CliError::new(WRAPPER_FAILED, CliError::from(error).message())),
        outcome => outcome,
    }
}

impl WrappedCommand {
    /// Starts a command in our process group, without a shell. `grace` is the time between SIGTERM and SIGKILL.
    pub(crate) fn start(
        words: &[OsString],
        environment: &[(&str, String)],
        grace: Duration,
        gone_by: Duration,
    ) -> std::io::Result<Self> {
        let signals = Some(Signals::listen().map_err(std::io::Error::other)?);
        let mut warden = build_warden_command(words, getpgrp().as_raw_pid(), grace)?;
        warden.envs(environment.iter().map(|(name, value)| (*name, value)));
        let (to_witness, theirs) = UnixStream::pair()?;
        let witness = companion::build_command("signal-witness", WITNESS_ARGUMENT)?;
        let witness = Some(Command::from(witness).stdin(OwnedFd::from(theirs)).spawn()?);
        Ok(Self { signals, witness, ..Self::spawn(warden, &[std::io::stdin().as_fd(), to_witness.as_fd()], gone_by)? })
    }

    /// Starts a command in a new process group, which gets forwarded signals as a whole, and waits until it runs.
    /// A variable without a value is removed from the environment.
    pub(crate) async fn start_in_new_group(
        words: &[OsString],
        environment: impl Iterator<Item = (&str, Option<OsString>)>,
        stdin: OwnedFd,
        grace: Duration,
    ) -> Result<Self, CliError> {
        let failed = |error| CliError::io("start the command", &error);
        let mut warden = build_warden_command(words, NEW_GROUP, grace).map_err(failed)?;
        for (name, value) in environment {
            match value {
                Some(value) => warden.env(name, value),
                None => warden.env_remove(name),
            };
        }
        let mut command = Self::spawn(warden, &[stdin.as_fd()], NO_DEADLINE).map_err(failed)?;
        command.last_report = command.channel.receive().await;
        if let Some(Report::NotStarted { .. }) = command.last_report {
            command.wait_for_exit().await?;
        }
        Ok(command)
    }

    /// `fds` are the command's standard input, and the socket to the witness if there is one.
    fn spawn(mut warden: Command, fds: &[BorrowedFd<'_>], gone_by: Duration) -> std::io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        // The warden gets its own process group, so that signals from the terminal or to the command's group do not
        // reach it.
        let warden = warden.process_group(NEW_GROUP).stdin(OwnedFd::from(theirs)).spawn()?;
        // The warden's standard input is the socket, so the command's standard input is passed over it.
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
        let mut beside = SendAncillaryBuffer::new(&mut space);
        beside.push(SendAncillaryMessage::ScmRights(fds));
        sendmsg(&socket, &[IoSlice::new(b"\n")], &mut beside, SendFlags::empty())?;
        let started = Self { warden, channel: Channel::new(socket)?, last_report: None, signals: None, witness: None };
        started.set_deadline(gone_by);
        Ok(started)
    }

    /// Sets the command's deadline, in `host_time`. The warden enforces the last one it received.
    pub(crate) fn set_deadline(&self, at: Duration) {
        self.channel.send(&Order::GoneBy(at));
    }

    /// Asks the warden to forward a signal to the command, unless the command has received it too.
    pub(crate) fn forward_signal(&self, signal: Signal) {
        self.forward_signal_after(signal, Duration::ZERO);
    }

    pub(crate) fn forward_signal_after(&self, signal: Signal, delay: Duration) {
        self.channel.send(&Order::Signal { number: signal.as_raw(), delay });
    }

    /// Sends `signal` to the whole process tree, and SIGKILL after the grace period.
    pub(crate) fn stop(&self, signal: Signal) {
        self.channel.send(&Order::Stop(signal.as_raw()));
    }

    /// Stops the command, and polls `meanwhile` until the whole process tree has exited. Fails if the command may still
    /// be running, so that a restart never runs it twice at once. `meanwhile` is polled first, so that a signal that
    /// arrives with the exit is not missed.
    pub(crate) async fn stop_and_wait(mut self, signal: Signal, meanwhile: impl Future) -> Result<(), CliError> {
        self.stop(signal);
        let end = tokio::select! {
            biased;
            _ = meanwhile => self.wait_for_exit().await?,
            end = self.wait_for_exit() => end?,
        };
        match end {
            CommandEnd::Exited(_) | CommandEnd::Stopped => Ok(()),
            CommandEnd::WardenKilled => end.into_result(),
        }
    }

    /// Waits for the command to exit, forwarding signals to it in the meantime. May be cancelled and called again until
    /// it has returned.
    pub(crate) async fn wait_forwarding_signals(&mut self, signals: &mut Signals) -> Result<CommandEnd, CliError> {
        loop {
            tokio::select! {
                end = self.wait_for_exit() => return end,
                signal = signals.next() => self.forward_signal(signal),
            }
        }
    }

    /// Waits for the command to exit. May be cancelled and called again until it has returned.
    pub(crate) async fn wait_for_exit(&mut self) -> Result<CommandEnd, CliError> {
        loop {
            if let Some(Report::LeftProcesses) = self.last_report {
                let order =
                    if self.was_interrupted().await { Order::Stop(Signal::TERM.as_raw()) } else { Order::Detach };
                self.channel.send(&order);
                self.last_report = None;
            }
            let Some(report) = self.channel.receive().await else { break };
            self.last_report = Some(report);
        }
        let status = self.warden.wait().await.map_err(|error| CliError::io("wait for the command", &error))?;
        if let Some(witness) = &mut self.witness {
            witness.kill().await.ok();
        }
        match self.last_report.take() {
            Some(Report::Exited(status)) => Ok(CommandEnd::Exited(ExitStatus::from_raw(status))),
            Some(Report::Stopped) => Ok(CommandEnd::Stopped),
            Some(Report::NotStarted { message, code }) => Err(CliError::new(code, message)),
            // A warden dies of other signals only before it starts the command.
            None if status.signal() != Some(Signal::KILL.as_raw()) => Ok(CommandEnd::Exited(status)),
            None | Some(Report::Started | Report::LeftProcesses) => Ok(CommandEnd::WardenKilled),
        }
    }

    async fn was_interrupted(&mut self) -> bool {
        let Some(signals) = &mut self.signals else { return false };
        signals.take_pending().await.is_some()
    }
}

fn build_warden_command(words: &[OsString], group: i32, grace: Duration) -> std::io::Result<Command> {
    let mut command = Command::new(current_binary_path()?);
    command
        .arg0(WARDEN_PROCESS_NAME)
        .arg(WARDEN_ARGUMENT)
        .arg(group.to_string())
        .arg(grace.as_millis().to_string())
        .args(words);
    destination::pass_to_child(command.as_std_mut());
    Ok(command)
}
