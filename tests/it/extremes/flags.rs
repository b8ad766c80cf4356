//! Gives extreme values to every argument of every client command.

use super::{Quantity, assert_no_failures, find_panic, find_server_panic, read_table};
use crate::released::flags::{parse_subcommands, read_overview, with_client_options};
use crate::support::binary_path;
use crate::support::rest_client::start_node;
use futures_util::{StreamExt, future, stream};
use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tenure_test_support::ports::free_port;
use tokio::process::Command;

/// Their flags are the settings, which have a test of their own.
const SERVER_COMMANDS: [&str; 2] = ["serve", "config"];
/// How long a command may run before it gets SIGTERM, and then before it is killed. Waiting forever is not a failure.
const PATIENCE: Duration = Duration::from_millis(1_500);
const CONCURRENT_COMMANDS: usize = 12;
/// How clap refuses a command line before the command sees any value.
const INCOMPLETE_LINE: [&str; 3] = ["required arguments", "cannot be used with", "unexpected argument"];

#[derive(Debug)]
struct Argument {
    command: String,
    /// A flag such as `--ttl`, or a positional argument such as `<TTL>`.
    name: String,
    value_name: String,
}

/// Returns the lines of a help text that name a command or an argument. They are indented less than descriptions.
fn list_entries(help: &str) -> impl Iterator<Item = &str> {
    let lines = help.lines().filter(|line| line.starts_with("  ") && !line.starts_with("       ")).map(str::trim);
    // A help text without long descriptions has the short one on the same line.
    lines.filter_map(|line| line.split("  ").next())
}

/// Parses `-w, --wait <DURATION>`, `--watch [<EVERY>]`, `<TTL>` or `[BY]`.
fn parse_argument(command: &str, entry: &str) -> Option<Argument> {
    let value = entry.rsplit(' ').next()?.trim_end_matches("...");
    let value = value.strip_prefix('[').and_then(|value| value.strip_suffix(']')).unwrap_or(value);
    let value_name = value.trim_start_matches(['=', '<']).trim_end_matches('>');
    let name = match entry.split(' ').find(|word| word.starts_with("--")) {
        Some(flag) if entry.starts_with('-') && entry.contains(" <") | entry.contains(" [") => flag.to_owned(),
        None if entry.starts_with(['<', '[']) => format!("<{value_name}>"),
        _ => return None,
    };
    Some(Argument { command: command.to_owned(), name, value_name: value_name.to_owned() })
}

/// Walks the tree of commands through their help texts.
async fn list_arguments() -> Vec<Argument> {
    let (mut arguments, mut level) = (Vec::new(), vec![String::new()]);
    let overview = read_overview(&binary_path());
    while !level.is_empty() {
        let helps = stream::iter(std::mem::take(&mut level)).map(async |command| {
            let output = Command::new(binary_path()).args(command.split_whitespace()).arg("--help").output().await;
            (command, with_client_options(String::from_utf8(output.unwrap().stdout).unwrap(), &overview))
        });
        for (command, help) in helps.buffered(CONCURRENT_COMMANDS).collect::<Vec<_>>().await {
            let names = parse_subcommands(&help).filter(|name| !SERVER_COMMANDS.contains(name));
            level.extend(names.map(|name| format!("{command} {name}").trim().to_owned()));
            arguments.extend(list_entries(&help).filter_map(|entry| parse_argument(&command, entry)));
        }
    }
    arguments
}

/// Builds the command line that gives `value` to an argument. Returns `None` if the table has no line for its command.
fn build_line(table: &[String], argument: &Argument, value: &str) -> Option<Vec<String>> {
    let Argument { command, name, .. } = argument;
    let rows = table.iter().filter_map(|row| row.strip_prefix(command.as_str())?.strip_prefix(':'));
    let rows: Vec<Vec<&str>> = rows.map(|row| row.split_whitespace().collect()).collect();
    let is_slot = |word: &str| word.split('=').next() == Some(name.as_str());
    let is_flag = name.starts_with('-');
    let own_row = rows.iter().find(|row| row.iter().any(|word| is_slot(word)));
    let others = own_row.or(rows.first().filter(|_| is_flag))?.iter();
    let mut line: Vec<String> = command.split(' ').map(str::to_owned).collect();
    line.extend(is_flag.then(|| format!("{name}={value}")));
    line.extend(others.filter(|word| !(is_flag && is_slot(word))).map(|word| word.replace(name.as_str(), value)));
    Some(line)
}

/// Runs a command in a directory of its own, and returns its standard error.
async fn run_command(endpoint: &str, shared: &Path, id: usize, line: &[String]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let stderr = dir.path().join("stderr");
    let fill_in = |word: &String| match word.as_str() {
        "$PORT" => free_port().to_string(),
        word => {
            word.replace("$NEW", &format!("n{id}")).replace("$URL", endpoint).replace("$DIR", shared.to_str().unwrap())
        }
    };
    let mut command = Command::new(binary_path());
    command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", dir.path()).env("TENURE_ENDPOINTS", endpoint);
    command.current_dir(dir.path()).args(line.iter().map(fill_in)).process_group(0).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(std::fs::File::create(&stderr).unwrap());
    let mut child = command.spawn().unwrap();
    for signal in [Signal::TERM, Signal::KILL] {
        if tokio::time::timeout(PATIENCE, child.wait()).await.is_ok() {
            break;
        }
        kill_process(Pid::from_raw(child.id().unwrap().cast_signed()).unwrap(), signal).unwrap();
    }
    child.wait().await.unwrap();
    String::from_utf8_lossy(&std::fs::read(stderr).unwrap()).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_argument_of_a_command_panics() {
    let (table, mut failures, mut lines) = (read_table("commands.txt"), Vec::new(), Vec::new());
    for argument in list_arguments().await {
        let Argument { command, name, value_name } = &argument;
        let quantity = Quantity::from_value_name(value_name).unwrap_or_else(|problem| {
            failures.push(format!("{command} {name}: {problem}"));
            None
        });
        // Every command has `--timeout`, and they all hand it to the same client.
        if name == "--timeout" && !["get", "put", "lock", "status", "watch", "bench put"].contains(&command.as_str()) {
            continue;
        }
        for value in quantity.map_or(&[][..], Quantity::extremes) {
            let Some(line) = build_line(&table, &argument, value) else {
                failures.push(format!("{command} {name}: add a line for it to commands.txt"));
                break;
            };
            lines.push(line);
        }
    }
    assert!(lines.len() > 400, "the help texts were not understood: {lines:?}");

    let ((node, api), shared) = (start_node().await, tempfile::tempdir().unwrap());
    api.expect_status(201, "PUT /v1/kv/k", "1").await;
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"team"}"#).await;
    api.expect_status(201, "POST /v1/leases?ttl=1h&id=1a", "").await;
    std::fs::write(shared.path().join("template"), "text").unwrap();
    let save = ["snapshot", "save", "$DIR/snapshot"].map(str::to_owned);
    run_command(&node.url(), shared.path(), 0, &save).await;
    // Compaction takes away the history that other commands read.
    lines.sort_by_key(|line| line[0] == "compact");
    let runs = stream::iter(lines.iter().enumerate()).map(async |(id, line)| {
        let stderr = run_command(&node.url(), shared.path(), id, line).await;
        let incomplete = INCOMPLETE_LINE.iter().any(|text| stderr.contains(text));
        let problem = find_panic(&stderr).or_else(|| incomplete.then(|| format!("fix commands.txt: {stderr}")));
        let problem = problem.or_else(|| find_server_panic(&node).map(|panic| format!("the server {panic}")));
        problem.map(|problem| format!("tenure {}: {problem}", line.join(" ")))
    });
    failures.extend(runs.buffer_unordered(CONCURRENT_COMMANDS).filter_map(future::ready).collect::<Vec<_>>().await);
    assert_no_failures(&failures);
}
