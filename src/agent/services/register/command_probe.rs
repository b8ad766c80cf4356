//! One health check of a service, by a shell command.
//!
//! Invariants: only exit code 0 passes, and at most one command runs at a time. A message never repeats the command,
//! which may contain a password. This module must not know what a failure leads to.

use crate::health_probe::to_plain_line;
use std::ffi::OsString;
use std::process::ExitStatus;
use std::time::Duration;
use tenure_env::host_time;
use tenure_shell::exit::{COMMAND_NOT_FOUND, CliError, NOT_EXECUTABLE};
use tenure_shell::warden::{CapturedCommand, CommandEnd};
use tokio::time::timeout;

/// How long to wait for killed processes. One that hangs on a disk, or belongs to another user, can survive SIGKILL.
const KILL_WAIT: Duration = Duration::from_secs(1);
/// Each new message is a write to the store and a line in the log, and output with a timestamp differs every time.
const OUTPUT_REFRESH_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct CommandProbe {
    words: [OsString; 3],
    timeout: Duration,
    /// The command whose processes are not known to have ended.
    running: Option<CapturedCommand>,
    /// The failure that is being reported, until a check passes.
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Failure {
    ending: String,
    last_line: Option<String>,
    at: Duration,
}

impl CommandProbe {
    pub(super) fn new(script: &str, timeout: Duration) -> Result<Self, CliError> {
        // The shell would exit with 0, so the check would always pass.
        if script.trim().is_empty() {
            return Err(CliError::Usage("--check-command is blank: give it a command, or leave it out".to_owned()));
        }
        Ok(Self { words: ["sh", "-c", script].map(OsString::from), timeout, running: None, failure: None })
    }

    /// Returns why the check has failed, if it has.
    pub(super) async fn run(&mut self) -> Result<(), String> {
        self.stop().await;
        if self.running.is_some() {
            return Err("the command of an earlier check is still running, and cannot be killed".to_owned());
        }
        let started = CapturedCommand::start(&self.words, self.timeout);
        let command = self.running.insert(started.map_err(|error| format!("the command cannot be started: {error}"))?);
        let waited = timeout(self.timeout.saturating_add(KILL_WAIT), command.wait_for_exit()).await;
        let last_line = find_last_line(command.output());
        if waited.is_ok() {
            self.running = None;
        }
        let ending = match waited {
            Ok(Ok(CommandEnd::Exited(status))) if status.success() => {
                self.failure = None;
                return Ok(());
            }
            Ok(Ok(CommandEnd::Exited(status))) => describe_exit(status),
            Ok(Ok(CommandEnd::Stopped)) | Err(_) => format!("did not finish within {:?}", self.timeout),
            Ok(Ok(CommandEnd::WardenKilled)) => "has no result, because its warden process was killed".to_owned(),
            Ok(Err(error)) => format!("cannot be started: {error}"),
        };
        Err(self.record_failure(Failure { ending, last_line, at: host_time() }))
    }

    /// Returns the message to report.
    fn record_failure(&mut self, new: Failure) -> String {
        let is_current = |old: &Failure| old.ending == new.ending && new.at < old.at + OUTPUT_REFRESH_INTERVAL;
        let current = self.failure.take().filter(is_current).unwrap_or(new);
        let Failure { ending, last_line, .. } = self.failure.insert(current);
        match last_line {
            Some(line) => format!("the command {ending}: {line}"),
            None => format!("the command {ending}"),
        }
    }

    /// Kills the command of a check that was cancelled or has timed out.
    pub(super) async fn stop(&mut self) {
        let Some(command) = &mut self.running else { return };
        command.kill();
        if timeout(KILL_WAIT, command.wait_for_exit()).await.is_ok() {
            self.running = None;
        }
    }
}

fn describe_exit(status: ExitStatus) -> String {
    match status.code().and_then(|code| u8::try_from(code).ok()) {
        Some(code @ (COMMAND_NOT_FOUND | NOT_EXECUTABLE)) => format!("cannot be started (exit code {code})"),
        Some(code) => format!("exited with code {code}"),
        None => format!("was killed by {status}"),
    }
}

/// Skips lines that have no text. A carriage return ends a line too, because a terminal would overwrite that line.
fn find_last_line(output: &[u8]) -> Option<String> {
    String::from_utf8_lossy(output).rsplit(['\n', '\r']).map(to_plain_line).find(|line| !line.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changing_output_does_not_change_the_message_at_every_check() {
        let mut probe = CommandProbe::new("false", KILL_WAIT).unwrap();
        let checks = [(0, "failed", 0), (29, "failed", 0), (30, "failed", 30), (31, "hung", 31), (32, "hung", 31)];
        for (second, ending, shown) in checks {
            let (last_line, at) = (Some(format!("at {second}")), Duration::from_secs(second));
            let message = probe.record_failure(Failure { ending: ending.to_owned(), last_line, at });
            assert_eq!(message, format!("the command {ending}: at {shown}"));
        }
    }

    #[test]
    fn last_line_is_short_plain_text() {
        let cases: [(&[u8], _); 5] = [
            (b"first\n  second \r\n\n", Some("second")),
            (b"\x1b[31mdown\x1b[0m\tsince 5\x07\n\x1b[0m", Some("down since 5")),
            (b"10%\r100%", Some("100%")),
            (b"caf\xe9", Some("caf\u{fffd}")),
            (b" \n\0\n", None),
        ];
        for (output, expected) in cases {
            assert_eq!(find_last_line(output).as_deref(), expected);
        }
        assert_eq!(find_last_line("é".repeat(1000).as_bytes()), Some("é".repeat(200)));
    }
}
