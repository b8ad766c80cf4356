//! The warden: a second instance of this program that is the parent of one command. It starts the command, forwards
//! signals and exits with it. It stops the command when the deadline passes or the wrapper is gone.
//!
//! Users do not run it. A special first argument selects it before normal argument parsing, so it appears in neither
//! help nor completions.

use super::protocol::{Channel, NEW_GROUP, Order, Report, WARDEN_ARGUMENT};
use super::tracker::Tracker;
use super::tree;
use super::witness::{Received, Witness};
use crate::env::host_time;
use crate::exit::{CliError, USAGE};
use crate::session::print_note;
use crate::signals::Signals;
use futures_util::StreamExt as _;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, setpgid, setsid, wait};
use std::ffi::OsString;
use std::io::{ErrorKind, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitCode, ExitStatus};
use std::str::FromStr;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// Timers stop while the machine is suspended, so the warden looks at the clock this often.
const WAKE_INTERVAL: Duration = Duration::from_millis(250);
/// Further signals are dropped while this many wait to be forwarded.
const QUEUED_SIGNALS_MAX: usize = 256;

/// Returns the warden's arguments if this process was started as a warden.
pub(crate) fn arguments_if_warden() -> Option<Vec<OsString>> {
    let mut arguments = std::env::args_os().skip(1);
    (arguments.next()? == WARDEN_ARGUMENT).then(|| arguments.collect())
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(run_warden(arguments))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_note(&format!("error: {WARDEN_ARGUMENT} is for internal use only: {error}"));
            ExitCode::from(USAGE)
        }
    }
}

async fn run_warden(arguments: &[OsString]) -> std::io::Result<()> {
    let (Some(group), Some(grace_ms), Some(program)) =
        (parse_argument(arguments, 0), parse_argument(arguments, 1), arguments.get(2))
    else {
        return Err(ErrorKind::InvalidInput.into());
    };
    let grace = Duration::from_millis(grace_ms);
    let socket = UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    let mut fds = receive_fds(&socket)?.into_iter();
    let stdin = fds.next().ok_or(ErrorKind::InvalidInput)?;
    let witness = Witness::connect(fds.next().map(|socket| Channel::new(socket.into())).transpose()?).await;
    #[cfg(target_os = "linux")]
    {
        let name = std::ffi::CString::new(super::protocol::WARDEN_PROCESS_NAME)?;
        // If a sandbox denies these calls, the warden has a different name, and orphaned descendants are not stopped.
        rustix::thread::set_name(&name).ok();
        rustix::process::set_child_subreaper(Some(rustix::process::getpid())).ok();
    }
    // From here on, only SIGKILL can end the warden before the command has exited.
    let signals = Signals::listen().map_err(std::io::Error::other)?;
    let children = signal(SignalKind::child())?;
    let mut channel = Channel::new(socket)?;
    let mut command = Command::new(program);
    command.args(&arguments[3..]).stdin(stdin).process_group(group);
    let report = match channel.receive().await {
        Some(Order::GoneBy(gone_by)) if host_time() + grace < gone_by => match command.spawn() {
            Ok(child) => {
                leave_session(group);
                channel.send(&Report::Started);
                let (command, leads_group) = (Pid::from_child(&child), group == NEW_GROUP);
                let tracker = cfg!(not(target_os = "linux")).then(|| Tracker::new(leads_group.then_some(command)));
                let warden = Warden {
                    command,
                    shared_group: Pid::from_raw(group),
                    grace,
                    signals,
                    child_signals: children,
                    status: None,
                    tracker,
                };
                warden.supervise(&mut channel, witness, gone_by).await
            }
            Err(error) => {
                let error = CliError::from_spawn_error(program, &error);
                Report::NotStarted { message: error.to_string(), code: error.exit_code() }
            }
        },
        _ => Report::Stopped,
    };
    channel.send(&report);
    Ok(())
}

/// The system discards Ctrl-Z for a process group that no shell could resume. It would take the warden for such a
/// shell, as long as that is in the same session. It would then also send SIGHUP to a paused wrapper when the command
/// ends.
fn leave_session(command_group: i32) {
    let Some(group) = Pid::from_raw(command_group) else { return };
    // The leader of a process group cannot start a session, so join the command's group for a moment.
    if setpgid(None, Some(group)).and_then(|()| setsid()).is_err() {
        setpgid(None, None).ok();
    }
}

fn parse_argument<T: FromStr>(arguments: &[OsString], at: usize) -> Option<T> {
    arguments.get(at)?.to_str()?.parse().ok()
}

/// Receives the file descriptors that `WrappedCommand::spawn` sends.
fn receive_fds(socket: &UnixStream) -> std::io::Result<Vec<OwnedFd>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut beside = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut beside, RecvFlags::empty())?;
    let fds = beside.drain().filter_map(|message| match message {
        RecvAncillaryMessage::ScmRights(fds) => Some(fds),
        _ => None,
    });
    Ok(fds.flatten().map(|fd| fcntl_setfd(&fd, FdFlags::CLOEXEC).map(|()| fd)).collect::<Result<_, _>>()?)
}

struct Warden {
    command: Pid,
    /// The wrapper's process group, or `None` if the command leads its own.
    shared_group: Option<Pid>,
    grace: Duration,
    signals: Signals,
    child_signals: tokio::signal::unix::Signal,
    /// Set once the command has been reaped.
    status: Option<ExitStatus>,
    /// `None` on Linux, where this process adopts the orphans of the command.
    tracker: Option<Tracker>,
}

impl Warden {
    /// Returns when the whole process tree has ended. The exception is a command that exits without an interruption:
    /// a daemon that it started runs on.
    async fn supervise(mut self, channel: &mut Channel, witness: Witness, mut gone_by: Duration) -> Report {
        let (queue, received) = mpsc::channel(QUEUED_SIGNALS_MAX);
        let mut due_signals = std::pin::pin!(witness.filter_signals(received, self.command, self.shared_group));
        let (mut is_interrupted, mut is_wrapper_gone) = (false, false);
        let stop_with = loop {
            if self.status.is_some_and(|status| is_interrupted || status.signal().is_some()) {
                break Signal::TERM;
            }
            let left = gone_by.saturating_sub(self.grace).saturating_sub(host_time());
            tokio::select! {
                biased;
                signal = self.signals.next() => {
                    is_interrupted = true;
                    queue.try_send(Received { signal, is_from_wrapper: false, delay: Duration::ZERO }).ok();
                }
                Some(signal) = due_signals.next() => self.forward_signal(signal),
                _ = self.child_signals.recv(), if self.status.is_none() => {
                    if !self.reap_children() {
                        return self.final_report();
                    }
                    if self.status.is_some() {
                        channel.send(&Report::LeftProcesses);
                    }
                }
                order = channel.receive() => match order {
                    Some(Order::GoneBy(at)) => gone_by = at,
                    Some(Order::Signal { number, delay }) => {
                        queue.try_send(Received { signal: to_signal(number), is_from_wrapper: true, delay }).ok();
                    }
                    Some(Order::Stop(signal)) => break to_signal(signal),
                    Some(Order::Detach) => return self.final_report(),
                    None => {
                        is_wrapper_gone = true;
                        break Signal::TERM;
                    }
                },
                () = tokio::time::sleep(left.min(WAKE_INTERVAL)) => if left <= WAKE_INTERVAL {
                    break Signal::TERM;
                },
            }
        };
        let kill_at = gone_by.min(host_time() + self.grace);
        if let Some(tracker) = &self.tracker {
            tracker.stop(stop_with, kill_at).await;
        }
        // After a tracker, this only reaps the command, unless `ps` has failed.
        tree::stop_descendants(|signal| self.signal_command(signal), stop_with, kill_at).await;
        if is_wrapper_gone {
            print_note("tenure was killed, so the command that it was running was stopped");
        }
        self.final_report()
    }

    fn forward_signal(&self, signal: Signal) {
        // If the signal kills the command, nothing links its children to this process any more.
        if let Some(tracker) = &self.tracker {
            tracker.refresh();
        }
        self.signal_command(signal);
    }

    fn signal_command(&self, signal: Signal) {
        // Once the command is reaped, its id may belong to another process.
        if self.status.is_none() {
            let kill = if self.shared_group.is_none() { kill_process_group } else { kill_process };
            kill(self.command, signal).ok();
        }
    }

    /// Reaps the children that have ended, adopted ones too. Returns whether any are still running.
    fn reap_children(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.command => {
                    self.status = Some(ExitStatus::from_raw(status.as_raw()));
                }
                Ok(Some(_)) => {}
                Ok(None) => return true,
                Err(_) => return self.tracker.as_ref().is_some_and(Tracker::has_orphans),
            }
        }
    }

    fn final_report(&self) -> Report {
        self.status.map_or(Report::Stopped, |status| Report::Exited(status.into_raw()))
    }
}

fn to_signal(number: i32) -> Signal {
    Signal::from_named_raw(number).unwrap_or(Signal::TERM)
}
