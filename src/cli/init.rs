//! The duties of the first process in a container. It must not know what the command does.

use rustix::process::{WaitOptions, getpid, wait};
use std::convert::Infallible;
use tenure_shell::exit::CliError;
use tokio::signal::unix::{SignalKind, signal};

/// Process 1 adopts all orphans, such as a daemon that a reload command has left. This also reaps wardens, which report
/// over their socket. Other children must be waited for without yielding.
pub(crate) async fn reap_orphans() -> Infallible {
    if getpid().is_init()
        && let Ok(mut exits) = signal(SignalKind::child())
    {
        while exits.recv().await.is_some() {
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        }
    }
    std::future::pending().await
}

/// The system drops the signals for which process 1 has no handler.
pub(crate) fn restore_stop_signals() -> Result<(), CliError> {
    if getpid().is_init() { tenure_shell::signals::exit_on_stop_until_handled() } else { Ok(()) }
}
