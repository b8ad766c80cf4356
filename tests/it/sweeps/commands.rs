//! Sweeps the commands, for secrets and for the rules that hold for all of them.

use super::{SCHEMA, Vault};
use crate::cli::configuration::{self as cli, start_shop, write_file};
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
async fn common_options_take_effect_wherever_they_apply() {
    let mut vault = start_vault().await;
    let (url, dir) = (vault.node.url(), vault.path(""));
    for row in &read_first_rows() {
        for options in [
            &["--curl"][..],
            &["--verbose"],
            &["--context", "nowhere"],
            &["--ca", "nowhere"],
            &["--timeout", "1ms", "--endpoints", "127.0.0.1:1"],
            &["--message", "why-so"],
        ] {
            let before = vault.read_revision().await;
            let logged = vault.read_audit_log().await.len();
            let Output { stdout, stderr, code } = run(build_command(&url, &dir).args(options), &dir, row).await;
            // Reading the audit log is a write too.
            let has_written = vault.read_revision().await > before + 1;
            // What a command that fails would have done with the option is not known.
            let has_asked_member = code == Some(0) && !is_local(row);
            let is_ignored = match options[0] {
                "--curl" => has_written || (has_asked_member && !stdout.contains("curl ")),
                "--verbose" => has_asked_member && !stderr.contains(": status ") && row.command != "login",
                "--message" => has_written && !vault.read_audit_log().await[logged..].contains("why-so"),
                "--ca" => has_asked_member && !stderr.contains("--ca has no effect"),
                _ => has_asked_member && !stderr.contains("cannot be registered for now"),
            };
            if is_ignored {
                vault.failures.push(format!("{}{} ignores {}", row.command, row.arguments, options[0]));
            }
            vault.plant().await;
        }
    }
    vault.finish().await;
}

/// Returns the first row of each command.
fn read_first_rows() -> Vec<Row> {
    let mut seen = BTreeSet::new();
    read_rows().into_iter().filter(|row| seen.insert(row.command.clone())).collect()
}

/// Whether the row contacts no member.
fn is_local(row: &Row) -> bool {
    let commands = "serve,dev,config check,schema check,cert,context,completion,man,version,openapi,snapshot inspect,\
                    snapshot restore,recover,backup status,auth reset-root";
    commands.split(',').any(|name| format!("{} ", row.command).starts_with(&format!("{name} ")))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn every_command_has_the_same_exit_codes_for_a_denial_and_an_outage() {
    let vault = start_vault().await;
    let (url, dir, mut wrong) = (vault.node.url(), vault.path(""), Vec::new());
    let enable = build_command(&url, &dir).args(["auth", "enable", "--user", "root:pw"]).output().await.unwrap();
    assert!(enable.status.success());
    // These need no login, log in by themselves, or read a backup first.
    let own_logins = ["health", "doctor", "login", "logout", "passwd", "auth status", "auth enable", "restore"];
    for row in read_first_rows().iter().filter(|row| !is_local(row) && !own_logins.contains(&&*row.command)) {
        for (endpoint, expected) in [(&*url, 6), ("127.0.0.1:1", 7)] {
            let output = run(build_command(endpoint, &dir).env("TENURE_TOKEN", "revoked"), &dir, row).await;
            let expected = if row.arguments.contains("-- ") && row.command != "watch" { 125 } else { expected };
            // A command that serves waits for an outage to end, and `register` runs its command meanwhile.
            let outlasts_outage = output.code.is_none() || output.stderr.contains("cannot be registered for now");
            if output.code != Some(expected) && (endpoint == url || !outlasts_outage) {
                wrong.push(format!("{}{}: {:?} {}", row.command, row.arguments, output.code, output.stderr));
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// A new command with a prefix must be added to one of these lists.
#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn no_command_takes_a_folder_for_its_neighbours_too() {
    const ASKING: [&str; 10] = [
        "del --prefix app",
        "cp --prefix app new",
        "mv --prefix app new",
        "export app",
        "get --prefix app -o env",
        "run --prefix app -- true",
        "watch --prefix app -- true",
        "guard app --lock deploy",
        "render --prefix app --to files --once",
        "import a.env --prefix app",
    ];
    // These show their plan and need --yes, are tested with a backup, only list, or take a name that is no key.
    const OTHERS: &str = "apply,revert,undo,restore,ls,log,diff,schema,lock,sem,elect,lease ls,discover,role,can,\
                          auth can-i,bench,config show";
    let (_node, shell) = start_shop();
    write_file(&shell, "a.env", "A=1\n");
    ["app", "app/color"].into_iter().for_each(|key| _ = shell.put(key, "blue"));
    cli::run(&shell, "export app", 0);
    for neighbour in ["app-staging/color", "apple"] {
        shell.put(neighbour, "green");
        for line in ASKING {
            let refusal = cli::run(&shell, line, if line.starts_with("run") { 125 } else { 2 });
            assert!(refusal.contains("app/") || refusal.contains("must end in a slash"), "{line}: {refusal}");
        }
        cli::run(&shell, &format!("del {neighbour}"), 0);
    }
    shell.put("apple", "green");
    assert!(cli::run(&shell, "--yes del --prefix app", 0).starts_with("deleted 3"));
    for Row { command, .. } in read_first_rows().into_iter().filter(|row| !is_local(row)) {
        let is_listed = ASKING.iter().any(|line| line.starts_with(&format!("{command} ")))
            || OTHERS.split(',').any(|name| format!("{command} ").starts_with(&format!("{name} ")));
        assert!(is_listed || !cli::run(&shell, &format!("{command} --help"), 0).contains("PREFIX"), "{command}");
    }
}
