//! Failures of commands: their exit codes, messages and hints.

use crate::client::{self, Kind};
use crate::output::hints;
use std::ffi::OsStr;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use tenure_dial::TlsError;
use tenure_dial::internal::TlsProblem;
use thiserror::Error;

pub const DONE: u8 = 0;
pub const OTHER: u8 = 1;
pub const USAGE: u8 = 2;
pub const NOT_FOUND: u8 = 3;
pub const CONDITION_FAILED: u8 = 4;
pub const HELD: u8 = 5;
pub const DENIED: u8 = 6;
pub const UNAVAILABLE: u8 = 7;
pub const OUTCOME_UNKNOWN: u8 = 8;
pub const COMPACTED: u8 = 9;
pub const UNHEALTHY: u8 = 10;
/// Exit codes as in shells and docker: the wrapper failed; its command is not executable, was not found, or was killed
/// by a signal.
pub const WRAPPER_FAILED: u8 = 125;
pub const NOT_EXECUTABLE: u8 = 126;
pub const COMMAND_NOT_FOUND: u8 = 127;
pub(crate) const SIGNALLED: u8 = 128;

#[derive(Debug, Error)]
pub enum CliError {
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error("{0}")]
    Usage(String),
    /// The settings of a member are invalid.
    #[error("{0}")]
    Config(String),
    #[error("{message}")]
    Failed { message: String, hint: Option<String>, code: u8 },
    /// An error whose hint is replaced by a better one.
    #[error("{error}")]
    WithHint { error: Box<CliError>, hint: String },
    /// An error whose message is reworded to match what the user typed.
    #[error("{message}")]
    Reworded { error: Box<CliError>, message: String },
    /// The reader of our output has closed the pipe.
    #[error("standard output was closed")]
    PipeClosed,
    /// Exit with this code and print nothing more.
    #[error("exit code {0}")]
    SilentExit(u8),
}

impl From<TlsError> for CliError {
    fn from(error: TlsError) -> Self {
        Self::other(error.to_string())
    }
}

impl CliError {
    pub fn new(code: u8, message: impl Into<String>) -> Self {
        Self::Failed { message: message.into(), hint: None, code }
    }

    pub fn other(message: impl Into<String>) -> Self {
        Self::new(OTHER, message)
    }

    pub fn unavailable(message: impl ToString) -> Self {
        Self::new(UNAVAILABLE, message.to_string())
    }

    pub fn io(context: &str, error: &std::io::Error) -> Self {
        Self::other(format!("{context}: {error}"))
    }

    /// Returns the error for a command that could not be started.
    pub(crate) fn from_spawn_error(program: &OsStr, error: &std::io::Error) -> Self {
        let code = if error.kind() == std::io::ErrorKind::NotFound { COMMAND_NOT_FOUND } else { NOT_EXECUTABLE };
        Self::new(code, format!("{}: {error}", program.display()))
    }

    pub fn with_message(self, message: String) -> Self {
        Self::Reworded { error: Box::new(self), message }
    }

    /// Returns the text to print after `error:`.
    pub fn message(&self) -> String {
        match self {
            Self::Client(client::Error::Refused(problem)) => {
                hints::reword_problem(problem, &std::env::args_os().collect::<Vec<_>>())
            }
            Self::WithHint { error, .. } => error.message(),
            other => other.to_string(),
        }
    }

    pub fn with_hint(self, hint: String) -> Self {
        Self::WithHint { error: Box::new(self), hint }
    }

    /// Converts an error from writing to standard output.
    pub fn from_stdout_error(error: &std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Self::PipeClosed,
            _ => Self::io("standard output", error),
        }
    }

    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Client(error) if matches!(error.tls_problem(), Some(TlsProblem::OwnRevoked)) => DENIED,
            Self::Client(error) => match error.kind() {
                Kind::NotFound => NOT_FOUND,
                Kind::ConditionFailed => CONDITION_FAILED,
                Kind::Held => HELD,
                Kind::Denied => DENIED,
                Kind::Unavailable => UNAVAILABLE,
                Kind::OutcomeUnknown => OUTCOME_UNKNOWN,
                Kind::Compacted => COMPACTED,
                Kind::Usage => USAGE,
                Kind::Other => OTHER,
            },
            Self::Usage(_) => USAGE,
            Self::Config(_) => OTHER,
            Self::Failed { code, .. } | Self::SilentExit(code) => *code,
            Self::WithHint { error, .. } | Self::Reworded { error, .. } => error.exit_code(),
            Self::PipeClosed => DONE,
        }
    }

    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Failed { hint, .. } => hint.clone(),
            Self::WithHint { hint, .. } => Some(hint.clone()),
            Self::Client(error) => match (error, error.tls_problem()) {
                (client::Error::Refused(problem), _) => hints::hint_for_problem(problem),
                (_, Some(TlsProblem::Expired)) => Some(
                    "renew the member's certificate with `tenure cert issue --server NAME --san HOST` or at your \
                     CA, and replace its files; no restart is needed"
                        .to_owned(),
                ),
                (_, Some(TlsProblem::OwnExpired)) => {
                    Some("renew your certificate with `tenure cert issue --client USER` or at your CA".to_owned())
                }
                (_, Some(TlsProblem::OwnRevoked)) => Some("your certificate is revoked; ask for a new one".to_owned()),
                (client::Error::Insecure { .. }, _) => Some(
                    "set the CA certificate with --ca (TENURE_CA), and your client certificate with --cert \
                     (TENURE_CERT) and --key (TENURE_KEY_FILE)"
                        .to_owned(),
                ),
                (client::Error::Redirected { .. }, _) => {
                    Some("the endpoints come from --endpoints, TENURE_ENDPOINTS or your context".to_owned())
                }
                (_, Some(TlsProblem::NotTls)) => {
                    Some("if the member runs without TLS, write its endpoint with http://".to_owned())
                }
                (client::Error::Unreachable { .. }, _) => Some(
                    "is a member running there? Choose another with --endpoints or TENURE_ENDPOINTS, or start a new \
                     store with `tenure serve`"
                        .to_owned(),
                ),
                _ if error.kind() == Kind::OutcomeUnknown => Some(hints::hint_for_unknown_outcome().to_owned()),
                _ => None,
            },
            Self::Usage(_) | Self::Config(_) | Self::Reworded { .. } | Self::PipeClosed | Self::SilentExit(_) => None,
        }
    }
}

/// Converts a command's exit status into an exit code, as shells do.
pub fn status_to_exit_code(status: ExitStatus) -> u8 {
    let signalled = status.signal().map(|signal| i32::from(SIGNALLED) + signal);
    status.code().or(signalled).and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unreachable_error() -> CliError {
        client::Error::Unreachable {
            endpoint: "http://h:1".to_owned(),
            message: "Connection refused".to_owned(),
            tls: None,
        }
        .into()
    }

    #[test]
    fn failures_without_a_response_have_their_exit_codes() {
        let at = || ("http://h:1".to_owned(), "timed out".to_owned());
        let (endpoint, message) = at();
        assert_eq!(unreachable_error().exit_code(), UNAVAILABLE);
        assert_eq!(CliError::from(client::Error::NoAnswer { endpoint, message }).exit_code(), UNAVAILABLE);
        let (endpoint, message) = at();
        assert_eq!(CliError::from(client::Error::Lost { endpoint, message }).exit_code(), OUTCOME_UNKNOWN);
        assert_eq!(CliError::Usage(String::new()).exit_code(), USAGE);
        assert_eq!(CliError::from(client::Error::Usage(String::new())).exit_code(), USAGE);
        assert_eq!(CliError::PipeClosed.exit_code(), DONE);
        assert_eq!(CliError::other("x").exit_code(), OTHER);
    }
}
