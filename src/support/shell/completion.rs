//! Shell completion for commands, flags and keys in the store.

use super::exit::CliError;
use super::session::context;
use clap_complete::engine::{ArgValueCandidates, ArgValueCompleter, CompletionCandidate};
use clap_complete::env::{CompleteEnv, Shells};
use std::ffi::{OsStr, OsString};
use std::io::{BufRead as _, BufReader};
use std::os::unix::ffi::OsStringExt as _;
use std::process::{Command, Stdio};

/// The environment variable that names the shell requesting completions.
const COMPLETE_VARIABLE: &str = "TENURE_COMPLETE";
const KEYS_MAX: usize = 500;
/// Options that select the members and credentials. They are passed on to the key lookup.
const FORWARDED_OPTIONS: [&str; 12] = [
    "--endpoints",
    "--context",
    "--ns",
    "--namespace",
    "--user",
    "--password-file",
    "--token",
    "--token-file",
    "--ca",
    "--cacert",
    "--cert",
    "--key",
];

/// If a shell is requesting completions, prints them and exits.
pub fn complete_if_requested(definition: fn() -> clap::Command) {
    CompleteEnv::with_factory(definition).var(COMPLETE_VARIABLE).complete();
}

/// Returns the script that registers completion with a shell.
pub fn registration_script(shell: clap_complete::Shell) -> Result<Vec<u8>, CliError> {
    let (shells, name) = (Shells::builtins(), shell.to_string());
    let shell =
        shells.completer(&name).ok_or_else(|| CliError::other(format!("completion is not available for {name}")))?;
    let mut script = Vec::new();
    let written = shell.write_registration(COMPLETE_VARIABLE, "tenure", "tenure", "tenure", &mut script);
    written.map_err(|error| CliError::io("write the completion script", &error)).map(|()| script)
}

pub fn key_completer() -> ArgValueCompleter {
    ArgValueCompleter::new(complete_key)
}

pub(crate) fn context_completer() -> ArgValueCandidates {
    ArgValueCandidates::new(|| context::list_names().into_iter().map(CompletionCandidate::new).collect())
}

/// Completes a key to the next level. It runs `tenure ls`, which finds members and logins as every command does.
fn complete_key(begun: &OsStr) -> Vec<CompletionCandidate> {
    let Ok(program) = std::env::current_exe() else { return Vec::new() };
    let mut command = Command::new(program);
    command.env_remove(COMPLETE_VARIABLE).args(["ls", "--output", "value", "--timeout", "1s"]);
    command.args(extract_connection_options(std::env::args_os())).arg("--").arg(begun);
    let Ok(mut listing) = command.stdin(Stdio::null()).stderr(Stdio::null()).stdout(Stdio::piped()).spawn() else {
        return Vec::new();
    };
    let lines = listing.stdout.take().into_iter().flat_map(|lines| BufReader::new(lines).split(b'\n'));
    let found =
        lines.map_while(Result::ok).take(KEYS_MAX).map(OsString::from_vec).map(CompletionCandidate::new).collect();
    // More candidates would be of no use.
    listing.kill().ok();
    listing.wait().ok();
    found
}

fn extract_connection_options(typed: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let (mut passed, mut takes_value) = (Vec::new(), false);
    for word in typed {
        let text = word.to_string_lossy();
        let (name, value) = text.split_once('=').map_or((&*text, None), |(name, value)| (name, Some(value)));
        let is_known = FORWARDED_OPTIONS.contains(&name);
        if is_known || takes_value {
            passed.push(word.clone());
        }
        takes_value = is_known && value.is_none();
    }
    passed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_and_credential_options_are_forwarded() {
        let typed = ["tenure", "--", "tenure", "get", "--endpoints", "a:1", "--rev", "5", "--user=ann:x", "app/"];
        assert_eq!(
            extract_connection_options(typed.map(OsString::from).into_iter()),
            ["--endpoints", "a:1", "--user=ann:x"]
        );
    }

    #[test]
    fn every_shell_has_its_script() {
        for shell in <clap_complete::Shell as clap::ValueEnum>::value_variants() {
            let script = String::from_utf8(registration_script(*shell).unwrap()).unwrap();
            assert!(script.contains(COMPLETE_VARIABLE), "{shell}: {script}");
        }
    }
}
