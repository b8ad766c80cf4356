//! Runs a `tenure` command and captures its output.

use crate::process::binary_path;
use serde_json::Value;
use std::process::Command;

#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl CommandOutput {
    #[track_caller]
    pub fn assert_exit_code(self, code: i32) -> Self {
        assert_eq!(self.code, code, "{}{}", self.stdout, self.stderr);
        self
    }

    #[track_caller]
    pub fn json(self) -> Value {
        serde_json::from_str(&self.assert_exit_code(0).stdout).unwrap()
    }
}

/// Runs `tenure` with these arguments. `endpoints` may be empty. They go into the environment, because a command that
/// contacts no member refuses the option.
pub fn run_tenure(endpoints: &str, arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(binary_path());
    let variable = (!endpoints.is_empty()).then_some(("TENURE_ENDPOINTS", endpoints));
    // Otherwise a rendered file would leave its state in the developer's home directory.
    let state = tempfile::tempdir().unwrap();
    let output =
        command.env_clear().env("XDG_STATE_HOME", state.path()).envs(variable).args(arguments).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    CommandOutput {
        code: output.status.code().unwrap_or(-1),
        stdout: text(&output.stdout),
        stderr: text(&output.stderr),
    }
}
