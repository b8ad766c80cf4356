//! The signals that stop a command, or that a wrapper passes on to its child.
//!
//! Invariant: a wrapper installs no handler for a signal that it inherited as ignored, as under `nohup`. Its command
//! therefore inherits the same.

use super::exit::{CliError, SIGNALLED};
use rustix::process::Signal;
use std::sync::LazyLock;
use std::time::Duration;

const STOP_SIGNALS: [Signal; 2] = [Signal::INT, Signal::TERM];
const COMMON_SIGNALS: [Signal; 6] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
/// Any sleep will do: it makes the runtime deliver the signals that have already arrived.
const SIGNAL_DELIVERY: Duration = Duration::from_millis(1);

/// The mask of the signals that were ignored before the first handler was installed.
static IGNORED: LazyLock<u64> = LazyLock::new(|| read_ignored_mask().or_else(probe_ignored_mask).unwrap_or(0));

#[derive(Debug)]
pub(crate) struct Signals {
    streams: Vec<(tokio::signal::unix::Signal, Signal)>,
}

impl Signals {
    pub(crate) fn listen() -> Result<Self, CliError> {
        Self::listen_to(&COMMON_SIGNALS, &[])
    }

    /// Like `listen`. Without a command nothing is wrapped, and a script can stop its background job with SIGINT.
    pub(crate) fn listen_for_holder(has_command: bool) -> Result<Self, CliError> {
        Self::listen_to(&COMMON_SIGNALS, if has_command { &[] } else { &STOP_SIGNALS })
    }

    /// Like `listen`, and for the other signals that servers are controlled with. None of those asks the wrapper to stop.
    pub(crate) fn listen_for_server() -> Result<Self, CliError> {
        // On a terminal, these must stop the wrapper too, or the shell would not notice that its job has stopped.
        let job_control = [Signal::TSTP, Signal::TTIN, Signal::TTOU, Signal::CONT];
        let job_control = if std::fs::File::open("/dev/tty").is_ok() { &[][..] } else { &job_control };
        Self::listen_to(&[&COMMON_SIGNALS[..], &[Signal::WINCH, Signal::ALARM], job_control].concat(), &[])
    }

    /// Listens for SIGINT and SIGTERM only, for a command that runs until it is stopped and has no child.
    pub(crate) fn listen_for_stop() -> Result<Self, CliError> {
        Self::listen_to(&STOP_SIGNALS, &STOP_SIGNALS)
    }

    fn listen_to(signals: &[Signal], even_if_ignored: &[Signal]) -> Result<Self, CliError> {
        use tokio::signal::unix::{SignalKind, signal};
        let wanted = signals.iter().filter(|sent| !is_ignored(**sent) || even_if_ignored.contains(sent));
        let listen = |sent: &Signal| Ok((signal(SignalKind::from_raw(sent.as_raw()))?, *sent));
        let streams = wanted.map(listen).collect::<std::io::Result<_>>();
        Ok(Self { streams: streams.map_err(|error| CliError::io("signal handlers", &error))? })
    }

    /// Returns a signal that has already arrived, if there is one.
    pub(crate) async fn take_pending(&mut self) -> Option<Signal> {
        tokio::time::timeout(SIGNAL_DELIVERY, self.next()).await.ok()
    }

    /// Waits for the next signal. Cancel safe.
    pub(crate) async fn next(&mut self) -> Signal {
        if self.streams.is_empty() {
            return std::future::pending().await;
        }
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

/// Keeps later children from inheriting this signal as ignored. It still has no effect on this process.
pub(crate) fn enable_for_children(signal: Signal) -> Result<(), CliError> {
    if is_ignored(signal) { Signals::listen_to(&[signal], &[signal]).map(drop) } else { Ok(()) }
}

fn is_ignored(signal: Signal) -> bool {
    *IGNORED & to_mask(signal) != 0
}

fn to_mask(signal: Signal) -> u64 {
    1 << (signal.as_raw() - 1)
}

fn read_ignored_mask() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok())
}

/// Asking `sigaction` needs `unsafe`. A shell inherits the ignored signals, and can trap only the others.
fn probe_ignored_mask() -> Option<u64> {
    let mut shell = std::process::Command::new("/bin/sh");
    shell.args(["-c", r#"for n; do trap "echo $n" $n; kill -$n $$; done; :"#, "sh"]).env_clear();
    let output = shell.args(COMMON_SIGNALS.map(|signal| signal.as_raw().to_string())).output().ok()?;
    let trapped = String::from_utf8_lossy(&output.stdout);
    let is_trapped = |signal: &Signal| trapped.lines().any(|line| line.parse() == Ok(signal.as_raw()));
    output.status.success().then(|| COMMON_SIGNALS.into_iter().filter(|signal| !is_trapped(signal)).map(to_mask).sum())
}

/// Returns the exit code of a process that this signal killed, as shells report it.
pub(crate) fn signal_exit_code(signal: Signal) -> u8 {
    SIGNALLED + u8::try_from(signal.as_raw()).unwrap_or_default()
}
