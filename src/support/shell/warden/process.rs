//! The warden: a second instance of this program that is the parent of one command. It starts the command, forwards
//! signals and exits with it. It stops the command when the deadline passes or the wrapper is gone, and in the second
//! case also revokes the wrapper's lease. A wrapper without a command uses it only for that.
//!
//! Users do not run it. A special first argument selects it before normal argument parsing, so it appears in neither
//! help nor completions.

use super::protocol::{Channel, Group, Order, Report, Revocation, WARDEN_ARGUMENT};
use super::revoker::{REVOKE_TIMEOUT, revoke_lease};
use super::tracker::{Tracker, print_note};
use super::tree;
use crate::exit::{CliError, USAGE};
use crate::signals::Signals;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::{
    Pid, Signal, WaitOptions, kill_process, kill_process_group, setpgid, setsid, test_kill_process_group, wait,
};
use serde::de::DeserializeOwned;
use std::ffi::OsString;
use std::io::{ErrorKind, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;
use tenure_env::host_time;
use tokio::signal::unix::{SignalKind, signal};

/// Timers stop while the machine is suspended, so the warden looks at the clock this often.
const WAKE_INTERVAL: Duration = Duration::from_millis(250);
/// `timeout` signals its child and then its own process group. Within this time, the two count as one signal.
const ECHO_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the warden's arguments if this process was started as a warden.
pub fn arguments_if_warden() -> Option<Vec<OsString>> {
    let mut arguments = std::env::args_os().skip(1);
    (arguments.next()? == WARDEN_ARGUMENT).then(|| arguments.collect())
}

pub fn run(arguments: &[OsString]) -> ExitCode {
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
    let (Some(group), Some(grace_ms)) = (parse_argument::<Group>(arguments, 0), parse_argument(arguments, 1)) else {
        return Err(ErrorKind::InvalidInput.into());
    };
    let grace = Duration::from_millis(grace_ms);
    let socket = UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    let stdin = receive_fd(&socket)?;
    #[cfg(target_os = "linux")]
    {
        let name = std::ffi::CString::new(super::protocol::WARDEN_PROCESS_NAME)?;
        // If a sandbox denies these calls, the warden has a different name, and orphaned descendants are not stopped.
        rustix::thread::set_name(&name).ok();
        rustix::process::set_child_subreaper(Some(rustix::process::getpid())).ok();
    }
    // From here on, only SIGKILL can end the warden before the command has exited.
    let signals = Signals::listen_as_companion().map_err(std::io::Error::other)?;
    let child_signals = signal(SignalKind::child())?;
    let mut wrapper = Wrapper { channel: Channel::new(socket)?, revocation: None };
    let report = match (wrapper.wait_for_start().await, &arguments[2..]) {
        (Some(gone_by), [program, rest @ ..]) if host_time() + grace < gone_by => {
            match start_command(Command::new(program).args(rest).stdin(stdin), group) {
                Ok(command) => {
                    wrapper.channel.send(&Report::Started);
                    let own_group = (group != Group::Shared).then_some(command);
                    let tracker = cfg!(not(target_os = "linux")).then(|| Tracker::new(own_group));
                    let warden = Warden {
                        command,
                        group,
                        grace,
                        signals,
                        child_signals,
                        last_stop_signal: None,
                        status: None,
                        tracker,
                    };
                    warden.supervise(&mut wrapper, gone_by).await
                }
                Err(error) => {
                    let error = CliError::from_spawn_error(program, &error);
                    Report::NotStarted { message: error.to_string(), code: error.exit_code() }
                }
            }
        }
        _ => Report::Stopped,
    };
    wrapper.channel.send(&report);
    // The wrapper may yet be killed, or has just been killed together with the command.
    while wrapper.revocation.is_some() && wrapper.receive_order().await.is_some() {}
    wrapper.revoke_lease().await;
    Ok(())
}

fn start_command(command: &mut Command, group: Group) -> std::io::Result<Pid> {
    if group != Group::Shared {
        return Ok(Pid::from_child(&command.process_group(0).spawn()?));
    }
    // The command inherits the wrapper's process group from us. It could not join it by id after `unshare --pid`.
    let child = command.spawn()?;
    // We then leave the group, so that its signals do not reach us, and the session too. Otherwise the system would
    // take us for a shell that can resume the group: it would obey Ctrl-Z, and send SIGHUP to a paused wrapper.
    if setsid().is_err() {
        setpgid(None, None).ok();
    }
    Ok(Pid::from_child(&child))
}

fn parse_argument<T: DeserializeOwned>(arguments: &[OsString], at: usize) -> Option<T> {
    serde_json::from_str(arguments.get(at)?.to_str()?).ok()
}

/// Receives the command's standard input, which `WrappedCommand::spawn` sends.
fn receive_fd(socket: &UnixStream) -> std::io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut beside = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut beside, RecvFlags::empty())?;
    let fd = beside.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
        _ => None,
    });
    let fd = fd.ok_or(ErrorKind::InvalidInput)?;
    fcntl_setfd(&fd, FdFlags::CLOEXEC)?;
    Ok(fd)
}

/// The warden's view of the process that has started it.
struct Wrapper {
    channel: Channel,
    revocation: Option<Revocation>,
}

impl Wrapper {
    /// Returns `None` once the wrapper is gone. Cancel safe.
    async fn receive_order(&mut self) -> Option<Order> {
        let order = self.channel.receive().await?;
        if let Order::Revoke(revocation) = &order {
            self.revocation.clone_from(revocation);
        }
        Some(order)
    }

    /// Returns the command's first deadline.
    async fn wait_for_start(&mut self) -> Option<Duration> {
        loop {
            if let Order::GoneBy(at) = self.receive_order().await? {
                return Some(at);
            }
        }
    }

    /// If this fails, the lease expires with its TTL.
    async fn revoke_lease(&mut self) {
        if let Some(revocation) = &self.revocation.take() {
            tokio::time::timeout(REVOKE_TIMEOUT, Box::pin(revoke_lease(revocation))).await.ok();
        }
    }
}

struct Warden {
    command: Pid,
    group: Group,
    grace: Duration,
    signals: Signals,
    child_signals: tokio::signal::unix::Signal,
    /// With the `host_time` at which it was forwarded.
    last_stop_signal: Option<(Signal, Duration)>,
    /// Set once the command has been reaped.
    status: Option<ExitStatus>,
    /// `None` on Linux, where this process adopts the orphans of the command.
    tracker: Option<Tracker>,
}

impl Warden {
    /// Returns when the whole process tree has ended. The exception is a command that exits without an interruption:
    /// a daemon that it started runs on.
    async fn supervise(mut self, wrapper: &mut Wrapper, mut gone_by: Duration) -> Report {
        let (mut delayed_signal, mut delay_timer) = (None, std::pin::pin!(tokio::time::sleep(Duration::ZERO)));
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
                    self.forward_signal(signal);
                }
                () = &mut delay_timer, if delayed_signal.is_some() => {
                    delayed_signal.take().inspect(|signal| self.forward_signal(*signal));
                }
                _ = self.child_signals.recv(), if self.status.is_none() => {
                    if !self.reap_children() {
                        return self.final_report();
                    }
                    if self.status.is_some() {
                        wrapper.channel.send(&Report::LeftProcesses);
                    }
                }
                order = wrapper.receive_order() => match order {
                    Some(Order::GoneBy(at)) => gone_by = at,
                    // The command has it too, unless it has started a process group of its own.
                    Some(Order::Signal { is_from_terminal: true, .. })
                        if test_kill_process_group(self.command).is_err() => {}
                    Some(Order::Signal { number, delay: Duration::ZERO, .. }) => self.forward_signal(to_signal(number)),
                    Some(Order::Signal { number, delay, .. }) => {
                        delayed_signal = Some(to_signal(number));
                        delay_timer.set(tokio::time::sleep(delay));
                    }
                    Some(Order::Stop(signal)) => break to_signal(signal),
                    Some(Order::Detach) => return self.final_report(),
                    Some(Order::Revoke(_)) => {}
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
        let mut stopping = std::pin::pin!(self.stop_tree(stop_with, gone_by.min(host_time() + self.grace)));
        tokio::select! {
            biased;
            // An instance must not get traffic during the grace period.
            () = async { while wrapper.receive_order().await.is_some() {} } => {
                tokio::join!(stopping, wrapper.revoke_lease());
            }
            () = &mut stopping => {}
        }
        if is_wrapper_gone {
            print_note("tenure was killed, so the command that it was running was stopped");
        }
        self.final_report()
    }

    async fn stop_tree(&self, first: Signal, kill_at: Duration) {
        if let Some(tracker) = &self.tracker {
            tracker.stop(first, kill_at).await;
        }
        // After a tracker, this only reaps the command, unless `ps` has failed.
        tree::stop_descendants(|signal| self.signal_command(signal), first, kill_at).await;
    }

    fn forward_signal(&mut self, signal: Signal) {
        if self.group == Group::OwnForJob && matches!(signal, Signal::INT | Signal::TERM) {
            let now = host_time();
            if self.last_stop_signal.is_some_and(|(last, at)| last == signal && now < at + ECHO_INTERVAL) {
                return;
            }
            self.last_stop_signal = Some((signal, now));
        }
        // If the signal kills the command, nothing links its children to this process any more.
        if let Some(tracker) = &self.tracker {
            tracker.refresh();
        }
        self.signal_command(signal);
    }

    fn signal_command(&self, signal: Signal) {
        // Once the command is reaped, its id may belong to another process.
        if self.status.is_none() {
            let is_for_group = match self.group {
                Group::Shared => false,
                // Bash ignores a SIGINT that its foreground child has not got too, and goes on with its script.
                Group::Own => signal == Signal::INT,
                Group::OwnForJob => matches!(signal, Signal::INT | Signal::TERM),
                Group::OwnSignalAll => true,
            };
            let kill = if is_for_group { kill_process_group } else { kill_process };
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
