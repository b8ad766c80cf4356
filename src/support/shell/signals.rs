//! The signals that stop a command, or that a wrapper passes on to its child.
//!
//! Invariants: SIGINT and SIGTERM end a process that is blocked, as by a full pipe. A wrapper installs no handler for a
//! signal that it inherited as ignored, as under `nohup`. Its command therefore inherits the same.

use super::exit::{CliError, SIGNALLED};
use rustix::process::Signal;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

const STOP_SIGNALS: [Signal; 2] = [Signal::INT, Signal::TERM];
const COMMON_SIGNALS: [Signal; 6] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
/// Any sleep will do: it makes the runtime deliver the signals that have already arrived.
const SIGNAL_DELIVERY: Duration = Duration::from_millis(1);
/// After SIGINT or SIGTERM, the process exits if its runtime does not run during this many checks in a row.
const BLOCKED_CHECKS_MAX: u32 = 20;
const BLOCKED_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Linux's `si_code` for a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

/// True until the command listens for signals.
static IS_UNHANDLED: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));
/// The mask of the signals that were ignored before the first handler was installed.
static IGNORED: LazyLock<u64> = LazyLock::new(|| read_ignored_mask().or_else(probe_ignored_mask).unwrap_or(0));

#[derive(Debug)]
pub struct Signals {
    streams: Vec<(tokio::signal::unix::Signal, Signal)>,
}

impl Signals {
    pub fn listen() -> Result<Self, CliError> {
        Self::listen_to(&COMMON_SIGNALS, &[])
    }

    /// Like `listen`. Without a command nothing is wrapped, and a script can stop its background job with SIGINT.
    pub fn listen_for_holder(has_command: bool) -> Result<Self, CliError> {
        Self::listen_to(&COMMON_SIGNALS, if has_command { &[] } else { &STOP_SIGNALS })
    }

    /// Like `listen`, and for the other signals that servers are controlled with. None of those asks the wrapper to stop.
    pub fn listen_for_server() -> Result<Self, CliError> {
        // On a terminal, these must stop the wrapper too, or the shell would not notice that its job has stopped.
        let job_control = [Signal::TSTP, Signal::TTIN, Signal::TTOU, Signal::CONT];
        let job_control = if std::fs::File::open("/dev/tty").is_ok() { &[][..] } else { &job_control };
        Self::listen_to(&[&COMMON_SIGNALS[..], &[Signal::WINCH, Signal::ALARM], job_control].concat(), &[])
    }

    /// Listens for SIGINT and SIGTERM only, for a command that runs until it is stopped and has no child.
    pub fn listen_for_stop() -> Result<Self, CliError> {
        Self::listen_to(&STOP_SIGNALS, &STOP_SIGNALS)
    }

    pub fn listen_for_stop_and_hangup() -> Result<Self, CliError> {
        Self::listen_to(&[Signal::INT, Signal::TERM, Signal::HUP], &STOP_SIGNALS)
    }

    /// Like `listen`, for a process that must finish its work even after SIGTERM.
    pub(crate) fn listen_as_companion() -> Result<Self, CliError> {
        Self::install_handlers(&COMMON_SIGNALS, &[])
    }

    fn listen_to(signals: &[Signal], even_if_ignored: &[Signal]) -> Result<Self, CliError> {
        let listener = Self::install_handlers(signals, even_if_ignored)?;
        if IS_UNHANDLED.swap(false, Ordering::SeqCst) {
            exit_if_stopped_while_blocked().map_err(handler_error)?;
        }
        Ok(listener)
    }

    fn install_handlers(signals: &[Signal], even_if_ignored: &[Signal]) -> Result<Self, CliError> {
        use tokio::signal::unix::{SignalKind, signal};
        let wanted = signals.iter().filter(|sent| !is_ignored(**sent) || even_if_ignored.contains(sent));
        let listen = |sent: &Signal| Ok((signal(SignalKind::from_raw(sent.as_raw()))?, *sent));
        let streams = wanted.map(listen).collect::<std::io::Result<_>>();
        Ok(Self { streams: streams.map_err(handler_error)? })
    }

    /// Returns a signal that has already arrived, if there is one.
    pub(crate) async fn take_pending(&mut self) -> Option<Signal> {
        tokio::time::timeout(SIGNAL_DELIVERY, self.next()).await.ok()
    }

    /// Waits for the next signal. Cancel safe.
    pub async fn next(&mut self) -> Signal {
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

fn handler_error(error: std::io::Error) -> CliError {
    CliError::io("signal handlers", &error)
}

/// A write to a full pipe blocks the runtime's only thread, so that nothing there can receive the signal.
fn exit_if_stopped_while_blocked() -> std::io::Result<()> {
    let wanted = STOP_SIGNALS.into_iter().filter(|signal| !is_ignored(*signal));
    let mut signals = signal_hook::iterator::Signals::new(wanted.map(Signal::as_raw))?;
    let runtime = tokio::runtime::Handle::current();
    let is_blocked = move || {
        let has_run = Arc::new(AtomicBool::new(false));
        let marker = Arc::clone(&has_run);
        runtime.spawn(async move { marker.store(true, Ordering::Relaxed) });
        (0..BLOCKED_CHECKS_MAX).all(|_| {
            std::thread::sleep(BLOCKED_CHECK_INTERVAL);
            !has_run.load(Ordering::Relaxed)
        })
    };
    let watch = move || {
        for signal in signals.forever() {
            // A wrapped command may take Ctrl-C as input. After SIGTERM, the process may also block only later.
            while signal == Signal::TERM.as_raw() && !is_blocked() {}
            if signal == Signal::TERM.as_raw() || is_blocked() {
                signal_hook::low_level::exit(i32::from(SIGNALLED) + signal);
            }
        }
    };
    std::thread::Builder::new().name("stop-signals".to_owned()).spawn(watch).map(drop)
}

/// Makes SIGINT and SIGTERM end the process, as long as the command does not listen for them.
pub fn exit_on_stop_until_handled() -> Result<(), CliError> {
    STOP_SIGNALS.into_iter().filter(|signal| !is_ignored(*signal)).try_for_each(|signal| {
        let (code, condition) = (signal_exit_code(signal).into(), Arc::clone(&IS_UNHANDLED));
        signal_hook::flag::register_conditional_shutdown(signal.as_raw(), code, condition)
            .map(drop)
            .map_err(handler_error)
    })
}

/// Records who sends SIGINT and SIGQUIT. A terminal sends them to its whole foreground process group.
#[derive(Debug)]
pub(crate) struct TerminalKeys(SignalsInfo<WithRawSiginfo>);

impl TerminalKeys {
    pub(crate) fn record() -> std::io::Result<Self> {
        let signals = [Signal::INT, Signal::QUIT].into_iter().filter(|signal| !is_ignored(*signal));
        SignalsInfo::new(signals.map(Signal::as_raw)).map(Self)
    }

    /// Whether this signal has come from the terminal, and from nobody else, since the last call. Only Linux says so.
    pub(crate) fn has_caused(&mut self, signal: Signal) -> bool {
        let received = self.0.pending().filter(|info| info.si_signo == signal.as_raw());
        let is_typed = received.map(|info| info.si_code == SI_KERNEL).reduce(|one, other| one && other);
        cfg!(target_os = "linux") && is_typed == Some(true)
    }
}

/// Keeps later children from inheriting this signal as ignored. It still has no effect on this process.
pub fn enable_for_children(signal: Signal) -> Result<(), CliError> {
    if is_ignored(signal) { Signals::install_handlers(&[signal], &[signal]).map(drop) } else { Ok(()) }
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
pub fn signal_exit_code(signal: Signal) -> u8 {
    SIGNALLED + u8::try_from(signal.as_raw()).unwrap_or_default()
}
