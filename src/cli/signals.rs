//! The signals that stop a command, or that a wrapper passes on to its child.

use super::exit::{CliError, SIGNALLED};
use rustix::process::Signal;
use std::io::IsTerminal as _;

const COMMON_SIGNALS: [Signal; 6] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];

#[derive(Debug)]
pub(crate) struct Signals {
    streams: Vec<(tokio::signal::unix::Signal, Signal)>,
}

impl Signals {
    pub(crate) fn listen() -> Result<Self, CliError> {
        Self::listen_filtered("signal handlers", |_| true)
    }

    /// Like `listen`, and for the other signals that servers are controlled with. None of those asks the wrapper to stop.
    pub(crate) fn listen_for_server() -> Result<Self, CliError> {
        // On a terminal, these must stop the wrapper too, or the shell would not notice that its job has stopped.
        let job_control = [Signal::TSTP, Signal::TTIN, Signal::TTOU, Signal::CONT];
        let job_control = if std::fs::File::open("/dev/tty").is_ok() { &[][..] } else { &job_control };
        Self::listen_to(
            "signal handlers",
            &[&COMMON_SIGNALS[..], &[Signal::WINCH, Signal::ALARM], job_control].concat(),
        )
    }

    /// Listens for SIGINT and SIGTERM only, for a command that runs until it is stopped and has no child.
    pub(crate) fn listen_for_stop() -> Result<Self, CliError> {
        Self::listen_filtered("wait for signals", |signal| signal == Signal::INT || signal == Signal::TERM)
    }

    /// Like `listen`, but leaves SIGHUP alone if it is ignored (as under `nohup`), or if that cannot be determined.
    pub(crate) fn listen_respecting_nohup() -> Result<Self, CliError> {
        Self::listen_filtered("signal handlers", |signal| signal != Signal::HUP || is_hangup_ignored() == Some(false))
    }

    fn listen_filtered(context: &str, is_wanted: impl Fn(Signal) -> bool) -> Result<Self, CliError> {
        Self::listen_to(context, &COMMON_SIGNALS.into_iter().filter(|sent| is_wanted(*sent)).collect::<Vec<_>>())
    }

    fn listen_to(context: &str, signals: &[Signal]) -> Result<Self, CliError> {
        use tokio::signal::unix::{SignalKind, signal};
        let listen = |sent: &Signal| Ok((signal(SignalKind::from_raw(sent.as_raw()))?, *sent));
        let streams = signals.iter().map(listen).collect::<std::io::Result<_>>();
        Ok(Self { streams: streams.map_err(|error| CliError::io(context, &error))? })
    }

    /// Waits for the next signal. Cancel safe.
    pub(crate) async fn next(&mut self) -> Signal {
        let waits = self.streams.iter_mut().map(|(stream, sent)| {
            let sent = *sent;
            Box::pin(async move {
                match stream.recv().await {
                    Some(()) => sent,
                    None => std::future::pending().await,
                }
            })
        });
        futures_util::future::select_all(waits).await.0
    }
}

/// Returns whether this process ignores SIGHUP, or `None` if that cannot be determined.
fn is_hangup_ignored() -> Option<bool> {
    if cfg!(target_os = "linux") {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
        return mask.map(|mask| mask & 1 != 0);
    }
    // Asking `sigaction` needs `unsafe`. A child inherits ignored signals, so it survives its own SIGHUP only then.
    let shell = std::process::Command::new("/bin/sh").args(["-c", "kill -s HUP $$"]).env_clear().output();
    shell.ok().map(|output| output.status.success())
}

/// Checks whether the signal may have been typed at the terminal, which then sends it to the command as well.
pub(crate) fn is_from_terminal(signal: Signal) -> bool {
    (signal == Signal::INT || signal == Signal::QUIT) && std::io::stdin().is_terminal()
}

/// Returns the exit code of a process that this signal killed, as shells report it.
pub(crate) fn signal_exit_code(signal: Signal) -> u8 {
    SIGNALLED + u8::try_from(signal.as_raw()).unwrap_or_default()
}
