//! Errors that keep a member from starting, or make it stop.

use super::data_dir::identity;
use std::io;
use std::time::Duration;
use tenure_raft::StartError;
use thiserror::Error;

/// How long applying the committed log may take at startup before the start fails.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Debug, Error)]
pub enum NodeError {
    #[error(transparent)]
    Identity(#[from] identity::IdentityError),
    #[error(transparent)]
    Key(#[from] super::data_dir::keys::KeyError),
    #[error("{0}")]
    Log(#[from] tenure_storage::wal::WalError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Fault(#[from] tenure_model::Fault),
    #[error(
        "this member's log is lost: it had one, but the log is now empty\nhint: restore the whole data directory, or \
         start from a backup with `tenure snapshot restore`"
    )]
    LogLost,
    #[error(
        "this member was removed from its cluster\nhint: to bring this host back, give it an empty --data-dir and start it with --join"
    )]
    Removed,
    #[error("replaying the log at startup did not finish within {} s", RECOVERY_TIMEOUT.as_secs())]
    NotRecovered,
    #[error("{context}: {source}{hint}")]
    Io { context: String, source: io::Error, hint: String },
    #[error("{0}")]
    Setting(String),
}

/// Wraps an I/O error. If it is an address in use, the hint names `flag` as the way to choose another.
pub(super) fn io_error(context: String, flag: &'static str) -> impl FnOnce(io::Error) -> NodeError {
    move |source| {
        let in_use = source.kind() == io::ErrorKind::AddrInUse && !flag.is_empty();
        let hint = if in_use {
            format!("\nhint: another process is listening there; choose a different address with {flag} HOST:PORT")
        } else {
            String::new()
        };
        NodeError::Io { context, source, hint }
    }
}

pub(super) fn setting_error(problem: String) -> NodeError {
    NodeError::Setting(problem)
}
