//! Sweeps the commands, for secrets and for common options that they accept and then ignore.

use super::{SCHEMA, Vault};
use crate::released::flags::parse_subcommands;
use crate::support::binary_path;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// How long a command may run. Some wait forever.
const PATIENCE: Duration = Duration::from_secs(3);
pub(super) const FILES: [(&str, &str); 8] = [
    ("schema.json", SCHEMA),
    ("strict.json", r#"{"additionalProperties": {"type": "boolean"}}"#),
    ("app.yaml", "pool: 6\npassword: other\n"),
    ("quoted.j2", r#"{{ key("s/text") | quote }}"#),
    ("bare.j2", r#"{{ key("s/text") }}"#),
    ("number.j2", r#"{{ key("s/password") | int }}"#),
    ("nested.j2", r#"{{ key(key("s/password")) }}"#),
    ("input", r#"{"then": [{"get": {"key": "s/text"}}]}"#),
];

#[derive(Clone)]
pub(super) struct Row {
    pub(super) command: String,
    pub(super) arguments: String,
    /// Its standard output has real values by design.
    pub(super) returns_values: bool,
    pub(super) refuses_with_value: bool,
}

fn list_commands(path: &str, found: &mut Vec<String>) {
    let help = std::process::Command::new(binary_path()).args(path.split_whitespace()).arg("--help").output();
    let help = String::from_utf8(help.unwrap().stdout).unwrap();
    let usage = help.lines().find(|line| line.starts_with("Usage:")).unwrap();
    found.extend((!usage.ends_with(" <COMMAND>")).then(|| path.to_owned()));
    parse_subcommands(&help).for_each(|name| list_commands(format!("{path} {name}").trim(), found));
}

/// Reads `commands.txt`, and checks that it has every command.
pub(super) fn read_rows() -> Vec<Row> {
    let lines = include_str!("commands.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let parse = |line: &str| {
        let (command, arguments) = line.trim_start_matches(['>', '!', ' ']).split_once(':').unwrap();
        Row {
            command: command.to_owned(),
            arguments: arguments.to_owned(),
            returns_values: line.starts_with('>'),
            refuses_with_value: line.starts_with('!'),
        }
    };
    let (rows, mut missing): (Vec<Row>, _) = (lines.map(parse).collect(), Vec::new());
    list_commands("", &mut missing);
    missing.retain(|command| rows.iter().all(|row| row.command != *command));
    assert!(missing.is_empty(), "add these to commands.txt: {missing:?}");
    rows
}

async fn start_vault() -> Vault {
    let vault = Vault::start().await;
    FILES.iter().for_each(|(name, text)| std::fs::write(vault.path(name), text).unwrap());
    vault
}

pub(super) struct Output {
    pub(super) stdout: String,
    pub(super) stderr: String,
    /// `None` if the command did not end by itself.
    pub(super) code: Option<i32>,
}

pub(super) fn build_command(endpoint: &str, dir: &Path) -> Command {
    let mut command = Command::new(binary_path());
    command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", dir).env("TENURE_ENDPOINTS", endpoint);
    command.env("EDITOR", "sed -i s/^/x/").current_dir(dir).kill_on_drop(true);
    command
}

pub(super) async fn run(command: &mut Command, dir: &Path, row: &Row) -> Output {
    command.args(row.command.split(' ')).args(row.arguments.split_whitespace());
    let [stdout, stderr] = ["stdout", "stderr"].map(|name| dir.join(name));
    command.stdin(Stdio::from(std::fs::File::open(dir.join("input")).unwrap()));
    command.stdout(std::fs::File::create(&stdout).unwrap()).stderr(std::fs::File::create(&stderr).unwrap());
    let status = tokio::time::timeout(PATIENCE, command.spawn().unwrap().wait()).await;
    let read = |path| String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
    Output { stdout: read(stdout), stderr: read(stderr), code: status.ok().and_then(|status| status.unwrap().code()) }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn no_command_shows_a_secret_unless_it_is_asked_for_values() {
    let mut vault = start_vault().await;
    let (url, dir) = (vault.node.url(), vault.path(""));
    for (row, options) in read_rows().iter().flat_map(|row| [(row, &["-v"][..]), (row, &["-o", "json"])]) {
        let (label, mut stderr) = (format!("{options:?} {}{}", row.command, row.arguments), String::new());
        let run_row = async || {
            let output = run(build_command(&url, &dir).args(options), &dir, row).await;
            if row.refuses_with_value && options != ["-v"] {
                return output.stderr;
            }
            stderr = output.stderr;
            output.stdout
        };
        if !row.returns_values && (!row.refuses_with_value || options == ["-v"]) {
            let stdout = { run_row }().await;
            vault.expect_no_secret(&label, &stdout);
        } else if !vault.expect_audit(&label, run_row).await && options == ["-v"] {
            vault.failures.push(format!("{label} returns no secret: {stderr}"));
        }
        vault.expect_no_secret(&label, &stderr);
        if stderr.contains("\nUsage: ") {
            vault.failures.push(format!("{label} is not valid: {stderr}"));
        }
        vault.plant().await;
    }
    vault.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn common_options_take_effect_or_are_refused() {
    let mut vault = start_vault().await;
    let (url, dir, mut rows) = (vault.node.url(), vault.path(""), read_rows());
    // The options of `context` are what it saves or shows.
    let mut seen = BTreeSet::from(["context set", "context ls", "context show"].map(str::to_owned));
    rows.retain(|row| seen.insert(row.command.clone()));
    for row in &rows {
        for options in [
            &["--curl"][..],
            &["--verbose"],
            &["--context", "nowhere"],
            &["--ca", "nowhere"],
            &["--timeout", "1ms", "--endpoints", "127.0.0.1:1"],
            &["--message", "why-so"],
        ] {
            let before = vault.read_audit_log().await.len();
            let Output { stdout, stderr, code } = run(build_command(&url, &dir).args(options), &dir, row).await;
            let has_effect = match options[0] {
                "--curl" => stdout.contains("curl "),
                "--verbose" => stderr.contains(": status "),
                // Once the backup has caught up, a restore has no write that could carry the message.
                "--message" if stdout.contains("wrote 0 keys, deleted 0 keys") => true,
                "--message" => vault.read_audit_log().await[before..].contains("why-so"),
                _ => false,
            };
            // What a command that fails would have done with the option is not known.
            if code == Some(0) && !has_effect && !stderr.contains(&format!("{} has no effect", options[0])) {
                vault.failures.push(format!("{}{} ignores {}", row.command, row.arguments, options[0]));
            }
            vault.plant().await;
        }
    }
    vault.finish().await;
}
