//! Runs a command that depends on a claim. The command ends when this process does, for whatever reason, and before the
//! claim expires.
//!
//! A warden process (`process`) sits in between, as the command's parent. It reads the command's deadline from a socket
//! whose other end only this process has. So it acts in time even if this process is paused, and notices its exit even
//! after SIGKILL. The command has the same terminal and files as without the warden.
//!
//! Invariants:
//! - A signal is never lost. Without a terminal, the command has a process group of its own, so it gets each signal once,
//!   from the wrapper.
//! - On a terminal, the command must share the wrapper's group. It gets a signal to the wrapper alone once, and on Linux
//!   also Ctrl-C. It gets a signal to the whole group twice, because that looks the same to the wrapper. A Ctrl-C at the
//!   very start may also arrive twice: until the warden has left the group, it cannot tell whether the command got it.
//! - An interrupted command counts as ended only when its whole process tree has. A command is interrupted if a signal
//!   killed it, or if a signal reached the wrapper or the warden while it ran. Only Linux guarantees that every process
//!   of the tree is found; see `tracker`.

mod captured;
mod process;
mod protocol;
mod revoker;
mod tracker;
mod tree;

use super::exit::{CliError, WRAPPER_FAILED, status_to_exit_code};
use super::signals::{Signals, TerminalKeys};
use crate::session::destination;
use protocol::{Channel, Group, Order, Report, WARDEN_ARGUMENT, WARDEN_PROCESS_NAME};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use rustix::process::Signal;
use rustix::termios::tcgetpgrp;
use std::ffi::OsString;
use std::io::IoSlice;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;
use tokio::process::{Child, Command};

pub use captured::CapturedCommand;
pub use process::{arguments_if_warden, run};
pub use revoker::Revoker;

/// The deadline for a command that depends only on this process: a hundred years, which still fits as a number of
/// milliseconds.
pub const NO_DEADLINE: Duration = Duration::from_secs(100 * 31_557_600);

/// A command and its warden. Once this and its `Revoker` are dropped, the warden stops the command.
#[derive(Debug)]
pub struct WrappedCommand {
    warden: Child,
    channel: Channel,
    /// Kept here so that `wait_for_exit` is cancel safe.
    last_report: Option<Report>,
    /// Signals since the start. They tell whether a command that has left processes behind was interrupted.
    signals: Option<Signals>,
    /// Present if the command shares our process group.
    terminal_keys: Option<TerminalKeys>,
    /// Whether a daemon that the command has started may run on, if the command exits without an interruption.
    may_leave_processes: bool,
}

/// How a command ended.
#[derive(Debug)]
pub enum CommandEnd {
    Exited(ExitStatus),
    /// The warden stopped the command at its deadline.
    Stopped,
    /// The warden was killed, so the command may still be running.
    WardenKilled,
}

impl CommandEnd {
    /// Returns the wrapper's result, for a command that was not meant to be stopped.
    pub fn into_result(self) -> Result<(), CliError> {
        let status = self.into_exit_status()?;
        if status.success() { Ok(()) } else { Err(CliError::SilentExit(status_to_exit_code(status))) }
    }

    pub fn into_exit_status(self) -> Result<ExitStatus, CliError> {
        let message = match self {
            Self::Exited(status) => return Ok(status),
            Self::Stopped => "the command was stopped by its warden process",
            Self::WardenKilled => "the command's warden process was killed: the command may still be running",
        };
        Err(CliError::new(WRAPPER_FAILED, message))
    }
}

/// Gives client errors the exit code `WRAPPER_FAILED`, so that a wrapper's failures cannot be mistaken for its
/// command's.
pub fn map_to_wrapper_failure(outcome: Result<(), CliError>) -> Result<(), CliError> {
    match outcome {
        Err(CliError::Client(error)) => Err(CliError::new(WRAPPER_FAILED, CliError::from(error).message())),
        outcome => outcome,
    }
}

impl WrappedCommand {
    /// Starts a command without a shell, in our process group if there is a terminal. `grace` is the time between SIGTERM and SIGKILL.
    pub fn start(
        words: &[OsString],
        environment: &[(&str, String)],
        grace: Duration,
        gone_by: Duration,
    ) -> std::io::Result<Self> {
        Self::prepare(words, environment, grace).inspect(|command| command.set_deadline(gone_by))
    }

    /// Like `start`, for a job that ends by itself. Without a terminal, SIGTERM reaches its children too.
    pub fn start_job(
        words: &[OsString],
        environment: &[(&str, String)],
        grace: Duration,
        gone_by: Duration,
    ) -> std::io::Result<Self> {
        Self::prepare_in(Group::OwnForJob, words, environment, grace).inspect(|command| command.set_deadline(gone_by))
    }

    /// Like `start`, but starts only the warden. The first `set_deadline` starts the command.
    pub fn prepare(words: &[OsString], environment: &[(&str, String)], grace: Duration) -> std::io::Result<Self> {
        Self::prepare_in(Group::Own, words, environment, grace)
    }

    /// `group` counts only without a terminal.
    fn prepare_in(
        group: Group,
        words: &[OsString],
        environment: &[(&str, String)],
        grace: Duration,
    ) -> std::io::Result<Self> {
        let signals = Some(Signals::listen().map_err(std::io::Error::other)?);
        let group = if has_terminal() { Group::Shared } else { group };
        let mut warden = build_warden_command(words, group, grace)?;
        warden.envs(environment.iter().map(|(name, value)| (*name, value)));
        let prepared = Self::spawn(warden, std::io::stdin().as_fd())?;
        // From here on, Ctrl-C reaches the command, or the warden, which forwards it.
        let terminal_keys = (group == Group::Shared).then(TerminalKeys::record).transpose()?;
        Ok(Self { signals, terminal_keys, ..prepared })
    }

    /// Starts a command in a new process group, which gets forwarded signals as a whole, and waits until it runs.
    /// A variable without a value is removed from the environment.
    pub async fn start_in_new_group(
        words: &[OsString],
        environment: impl Iterator<Item = (&str, Option<OsString>)>,
        stdin: OwnedFd,
        grace: Duration,
    ) -> Result<Self, CliError> {
        let failed = |error| CliError::io("start the command", &error);
        let mut warden = build_warden_command(words, Group::OwnSignalAll, grace).map_err(failed)?;
        for (name, value) in environment {
            match value {
                Some(value) => warden.env(name, value),
                None => warden.env_remove(name),
            };
        }
        let mut command = Self::spawn(warden, stdin.as_fd()).map_err(failed)?;
        command.set_deadline(NO_DEADLINE);
        command.last_report = command.channel.receive().await;
        if let Some(Report::NotStarted { .. }) = command.last_report {
            command.wait_for_exit().await?;
        }
        Ok(command)
    }

    fn spawn(mut warden: Command, stdin: BorrowedFd<'_>) -> std::io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        let warden = warden.stdin(OwnedFd::from(theirs)).spawn()?;
        // The warden's standard input is the socket, so the command's standard input is passed over it.
        let (mut space, fds) = ([MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))], [stdin]);
        let mut beside = SendAncillaryBuffer::new(&mut space);
        beside.push(SendAncillaryMessage::ScmRights(&fds));
        sendmsg(&socket, &[IoSlice::new(b"\n")], &mut beside, SendFlags::empty())?;
        let channel = Channel::new(socket)?;
        Ok(Self { warden, channel, last_report: None, signals: None, terminal_keys: None, may_leave_processes: true })
    }

    /// Sets the command's deadline, in `host_time`. The warden enforces the last one it received.
    pub fn set_deadline(&self, at: Duration) {
        self.channel.send(&Order::GoneBy(at));
    }

    /// Asks the warden to forward a signal to the command, unless the terminal has sent it there too.
    pub fn forward_signal(&mut self, signal: Signal) {
        self.forward_signal_after(signal, Duration::ZERO);
    }

    /// Only one signal at a time can be delayed.
    pub fn forward_signal_after(&mut self, signal: Signal, delay: Duration) {
        let is_from_terminal = self.terminal_keys.as_mut().is_some_and(|keys| keys.has_caused(signal));
        self.channel.send(&Order::Signal { number: signal.as_raw(), delay, is_from_terminal });
    }

    /// Sends `signal` to the whole process tree, and SIGKILL after the grace period.
    pub fn stop(&self, signal: Signal) {
        self.channel.send(&Order::Stop(signal.as_raw()));
    }

    /// Stops the command, and polls `meanwhile` until the whole process tree has exited. Fails if the command may still
    /// be running, so that a restart never runs it twice at once. `meanwhile` is polled first, so that a signal that
    /// arrives with the exit is not missed.
    pub async fn stop_and_wait(mut self, signal: Signal, meanwhile: impl Future) -> Result<(), CliError> {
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
    pub async fn wait_forwarding_signals(&mut self, signals: &mut Signals) -> Result<CommandEnd, CliError> {
        loop {
            tokio::select! {
                end = self.wait_for_exit() => return end,
                signal = signals.next() => self.forward_signal(signal),
            }
        }
    }

    /// Waits for the command to exit. May be cancelled and called again until it has returned.
    pub async fn wait_for_exit(&mut self) -> Result<CommandEnd, CliError> {
        loop {
            match &self.last_report {
                Some(Report::Exited(status)) => return Ok(CommandEnd::Exited(ExitStatus::from_raw(*status))),
                Some(Report::Stopped) => return Ok(CommandEnd::Stopped),
                Some(Report::NotStarted { message, code }) => return Err(CliError::new(*code, message)),
                Some(Report::LeftProcesses) => {
                    let must_stop = !self.may_leave_processes || self.was_interrupted().await;
                    let order = if must_stop { Order::Stop(Signal::TERM.as_raw()) } else { Order::Detach };
                    self.channel.send(&order);
                    self.last_report = Some(Report::Started);
                }
                Some(Report::Started) | None => {}
            }
            let Some(report) = self.channel.receive().await else { break };
            self.last_report = Some(report);
        }
        // A warden dies of other signals than SIGKILL only before it starts the command. There is no status if
        // `init::reap_orphans` was first.
        let status = self.warden.wait().await.ok().filter(|status| status.signal() != Some(Signal::KILL.as_raw()));
        Ok(status.filter(|_| self.last_report.is_none()).map_or(CommandEnd::WardenKilled, CommandEnd::Exited))
    }

    async fn was_interrupted(&mut self) -> bool {
        let Some(signals) = &mut self.signals else { return false };
        signals.take_pending().await.is_some()
    }
}

/// A chroot can have a terminal without `/dev/tty`.
fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
        || tcgetpgrp(std::io::stdin()).is_ok()
        || tcgetpgrp(std::io::stderr()).is_ok()
}

fn build_warden_command(words: &[OsString], group: Group, grace: Duration) -> std::io::Result<Command> {
    let mut command = Command::new(current_binary_path()?);
    command
        .arg0(WARDEN_PROCESS_NAME)
        .arg(WARDEN_ARGUMENT)
        .arg(serde_json::to_string(&group)?)
        .arg(grace.as_millis().to_string())
        .args(words);
    if group != Group::Shared {
        // Signals from the terminal or to our group must not reach the warden either.
        command.process_group(0);
    }
    destination::pass_to_child(command.as_std_mut());
    Ok(command)
}

/// Returns a path to the running binary, even if its file has been replaced since.
pub(crate) fn current_binary_path() -> std::io::Result<PathBuf> {
    let running = Path::new("/proc/self/exe");
    if running.exists() { Ok(running.to_owned()) } else { std::env::current_exe() }
}
