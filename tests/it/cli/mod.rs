//! Runs the real binary against a real member, and covers every command, exit code and output mode. No test in this
//! file uses a terminal; `usability.rs` has those that do.

pub(crate) mod configuration;
mod contexts;
mod delivery;
mod destination;
mod dev;
mod doctor_and_top;
mod documents;
mod everyday;
mod following;
mod imports;
mod limits;
mod members;
mod newcomers;
mod rolling;
mod round_trips;
mod rules;
mod services;
mod silent_results;
mod usability;
mod watch;
pub(crate) mod wrappers;

use crate::support;
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tenure_test_support::ports::free_port;
use tenure_test_support::process::binary;
use tenure_test_support::process::{PROCESS_TIMEOUT, ServerProcess};
use tenure_test_support::skip::is_skipped_without;

struct CommandOutput {
    code: i32,
    stdout: Vec<u8>,
    stderr: String,
}

impl CommandOutput {
    fn stdout_text(&self) -> &str {
        std::str::from_utf8(&self.stdout).unwrap()
    }

    fn stdout_json(&self) -> Value {
        serde_json::from_slice(&self.stdout).unwrap_or_else(|error| panic!("{error}: {:?}", self.stdout_text()))
    }

    #[track_caller]
    fn assert_success(self) -> Self {
        self.assert_exit_code(0)
    }

    #[track_caller]
    fn assert_exit_code(self, code: i32) -> Self {
        let shown = String::from_utf8_lossy(&self.stdout);
        assert_eq!(self.code, code, "stdout: {shown}\nstderr: {}", self.stderr);
        self
    }

    #[track_caller]
    fn assert_stdout(self, text: &str) -> Self {
        assert_eq!(self.stdout_text(), text, "stderr: {}", self.stderr);
        self
    }
}

/// Runs the binary in an empty environment and its own directory.
pub(crate) struct Shell {
    url: String,
    dir: tempfile::TempDir,
}

impl Shell {
    fn new(url: &str) -> Self {
        Self { url: url.to_owned(), dir: tempfile::tempdir().unwrap() }
    }

    fn build_command(&self) -> Command {
        let mut command = Command::new(binary());
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", self.dir.path())
            .env("TMPDIR", self.dir.path())
            .envs((!self.url.is_empty()).then_some(("TENURE_ENDPOINTS", &self.url)))
            .current_dir(self.dir.path());
        command
    }

    fn run<S: AsRef<OsStr>>(&self, args: &[S]) -> CommandOutput {
        run_to_completion(self.build_command().args(args), b"")
    }

    fn run_with_stdin<S: AsRef<OsStr>>(&self, input: &[u8], args: &[S]) -> CommandOutput {
        run_to_completion(self.build_command().args(args), input)
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs one line in `sh`, with the binary's path in `$TENURE`.
    fn run_script(&self, line: &str) -> CommandOutput {
        let mut command = Command::new("sh");
        let envs: Vec<_> =
            self.build_command().get_envs().filter_map(|(k, v)| Some((k.to_owned(), v?.to_owned()))).collect();
        command.env_clear().envs(envs).env("TENURE", binary()).current_dir(self.dir.path()).args(["-c", line]);
        run_to_completion(&mut command, b"")
    }

    /// Writes a key and returns the revision of the write.
    pub(crate) fn put(&self, key: &str, value: &str) -> i64 {
        self.run(&["put", key, value, "-o", "json"]).assert_success().stdout_json()["revision"].as_i64().unwrap()
    }
}

fn run_to_completion(command: &mut Command, input: &[u8]) -> CommandOutput {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    // A program that does not read its input may be gone before all of it is written.
    let feeder = thread::spawn(move || drop(stdin.write_all(&input)));
    let output = child.wait_with_output().unwrap();
    feeder.join().unwrap();
    CommandOutput {
        code: output.status.code().unwrap_or(-1),
        stdout: output.stdout,
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

#[test]
fn put_and_get_preserve_binary_values() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let bytes: Vec<u8> = (0..=255).collect();
    shell.run_with_stdin(&bytes, &["put", "binary", "-"]).assert_success();
    assert_eq!(shell.run(&["get", "binary"]).assert_success().stdout, bytes);
    shell.run_with_stdin(b"from stdin\n", &["put", "stdin"]).assert_success();
    shell.run(&["get", "stdin"]).assert_success().assert_stdout("from stdin\n");
    fs::write(shell.file_path("logo.png"), &bytes).unwrap();
    shell.run(&["put", "file", "@logo.png"]).assert_success();
    assert_eq!(shell.run(&["get", "file", "-o", "value"]).assert_success().stdout, bytes);
    shell.run(&["put", "empty", ""]).assert_success();
    shell.run(&["get", "empty"]).assert_success().assert_stdout("");
    shell.run(&["put", "negative", "-5"]).assert_success();
    shell.run(&["get", "negative"]).assert_success().assert_stdout("-5");
}

#[test]
fn keys_with_special_characters_are_stored_verbatim() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let keys: [&[u8]; 9] = [
        b"/registry/pods",
        b"a/../b",
        b"..",
        b"a//b/",
        b"sp ace?&#%41+",
        "grüße".as_bytes(),
        b"not utf-8 \xff\xfe",
        b"tab\tnewline\n",
        b"--",
    ];
    for (number, key) in keys.iter().enumerate() {
        let (key, value) = (OsStr::from_bytes(key), number.to_string());
        let args = [OsStr::new("put"), OsStr::new("--"), key, OsStr::new(&value)];
        shell.run(&args).assert_success();
    }
    for (number, key) in keys.iter().enumerate() {
        let args = [OsStr::new("get"), OsStr::new("--"), OsStr::from_bytes(key)];
        shell.run(&args).assert_success().assert_stdout(&number.to_string());
    }
    let listed = shell.run(&["ls", "-r", "-o", "value"]).assert_success();
    let mut sorted = keys.to_vec();
    sorted.sort_unstable();
    assert_eq!(listed.stdout, [sorted.join(&b'\n'), b"\n".to_vec()].concat());
    shell.run(&["ls", "not", "-r"]).assert_success().assert_stdout("not utf-8 \\xff\\xfe\n");
}

#[test]
fn put_prints_outcome_revision_and_version() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let first = shell.run(&["put", "k", "1"]).assert_success();
    assert!(first.stdout_text().starts_with("created, revision "), "{}", first.stdout_text());
    let second = shell.run(&["put", "k", "2"]).assert_success();
    assert!(second.stdout_text().starts_with("updated, revision ") && second.stdout_text().ends_with(", version 2\n"));
    let value = shell.run(&["put", "k", "3", "-o", "value"]).assert_success();
    let revision: i64 = value.stdout_text().trim().parse().unwrap();
    let answer = shell.run(&["put", "k", "4", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((answer["revision"].as_i64().unwrap(), &answer["version"]), (revision + 1, &json!(4)));
    shell.run(&["put", "typed", "{}", "--content-type", "application/json"]).assert_success();
    assert_eq!(
        shell.run(&["get", "typed", "-o", "json"]).assert_success().stdout_json()["content_type"],
        "application/json"
    );
}

#[test]
fn failed_precondition_exits_with_4() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.run(&["put", "k", "1", "--create"]).assert_success();
    let refused = shell.run(&["put", "k", "2", "--create"]).assert_exit_code(4);
    assert!(refused.stdout.is_empty() && refused.stderr.starts_with("error: "), "{}", refused.stderr);
    shell.run(&["put", "k", "2", "--cas", "0"]).assert_exit_code(4);
    let revision = shell.put("k", "2").to_string();
    shell.run(&["put", "k", "3", "--cas", &revision]).assert_success();
    shell.run(&["put", "k", "4", "--cas", &revision]).assert_exit_code(4);
    shell.run(&["del", "k", "--cas", &revision]).assert_exit_code(4);
    shell.run(&["get", "k"]).assert_success().assert_stdout("3");
    let problem = shell.run(&["put", "k", "4", "--create", "-o", "json"]).assert_exit_code(4);
    let document: Value = serde_json::from_str(&problem.stderr).unwrap();
    assert_eq!((&document["code"], &document["applied"]), (&json!("precondition-failed"), &json!("no")));
    assert_eq!(document["current"]["value"], "3");
}

#[test]
fn get_supports_every_output_format() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let first = shell.put("app/db/host", "db 1");
    shell.put("app/db/host", "db 2");
    shell.put("app/port", "5432");
    let get = |mode: &str| shell.run(&["get", "app/db/host", "-o", mode]).assert_success();
    get("human").assert_stdout("db 2");
    get("value").assert_stdout("db 2");
    let entry = get("json").stdout_json();
    assert_eq!((&entry["key"], &entry["value"], &entry["version"]), (&json!("app/db/host"), &json!("db 2"), &json!(2)));
    assert_eq!(get("ndjson").stdout_json(), entry);
    get("env").assert_stdout("APP_DB_HOST='db 2'\n");
    get("yaml").assert_stdout("\"app/db/host\": \"db 2\"\n");
    get("properties").assert_stdout("app.db.host=db 2\n");
    shell.run(&["get", "app/db/host", "--rev", &first.to_string()]).assert_success().assert_stdout("db 1");
    let meta = shell.run(&["get", "app/db/host", "--meta"]).assert_success();
    for line in ["key             app/db/host", "version         2", "size            4", "value           db 2"] {
        assert!(meta.stdout_text().lines().any(|found| found == line), "{line:?} in {}", meta.stdout_text());
    }

    let all = |mode: &str| shell.run(&["get", "--prefix", "app/", "-o", mode]).assert_success();
    all("human").assert_stdout("KEY          VALUE\napp/db/host  db 2\napp/port     5432\n");
    all("value").assert_stdout("db 2\n5432\n");
    let document = all("json").stdout_json();
    assert_eq!(document["items"].as_array().unwrap().len(), 2);
    assert_eq!((&document["more"], &document["items"][1]["value"]), (&json!(false), &json!("5432")));
    assert_eq!(all("ndjson").stdout_text().lines().count(), 2);
    all("env").assert_stdout("DB_HOST='db 2'\nPORT=5432\n");
    all("yaml").assert_stdout("\"db/host\": \"db 2\"\n\"port\": \"5432\"\n");
    all("properties").assert_stdout("db.host=db 2\nport=5432\n");
    shell.run(&["get", "app/", "--prefix", "-o", "value"]).assert_success().assert_stdout("db 2\n5432\n");
    shell.put("app/db_host", "x");
    let clash = shell.run(&["get", "--prefix", "app/", "-o", "env"]).assert_exit_code(1);
    assert!(clash.stderr.contains("DB_HOST"), "{}", clash.stderr);
}

#[test]
fn missing_key_exits_with_3() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let missing = shell.run(&["get", "nothing"]).assert_exit_code(3);
    assert!(missing.stdout.is_empty() && missing.stderr.starts_with("error: "), "{}", missing.stderr);
    shell.run(&["history", "nothing"]).assert_exit_code(3);
    shell.run(&["get", "nothing", "--wait", "100ms"]).assert_exit_code(3);
    shell.run(&["get", "--prefix", "nothing", "-o", "value"]).assert_success().assert_stdout("");
    shell.run(&["del", "nothing"]).assert_success();
}

#[test]
fn get_with_wait_returns_an_existing_key() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.put("there", "1");
    shell.run(&["get", "there", "-w", "30s"]).assert_success().assert_stdout("1");
}

#[test]
fn del_deletes_a_key_a_prefix_or_all_keys() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    for key in ["a/1", "a/2", "a/3", "b", "c"] {
        shell.put(key, "x");
    }
    let one = shell.run(&["del", "a/1"]).assert_success();
    assert!(one.stdout_text().starts_with("deleted 1, revision "), "{}", one.stdout_text());
    let trial = shell.run(&["del", "--prefix", "a/", "--dry-run"]).assert_success();
    assert!(trial.stdout_text().starts_with("would delete 2, "), "{}", trial.stdout_text());
    shell.run(&["ls", "--count"]).assert_success().assert_stdout("4\n");
    shell.run(&["del", "a/", "--prefix", "-o", "value"]).assert_success().assert_stdout("2\n");
    assert_eq!(shell.run(&["del", "b", "-o", "json"]).assert_success().stdout_json()["deleted"], 1);
    shell.run(&["del", "--prefix", ""]).assert_exit_code(2);
    shell.run(&["del", "--prefix"]).assert_exit_code(2);
    assert!(shell.run(&["del", "k", "--dry-run"]).assert_success().stdout_text().starts_with("would delete 0, "));
    shell.run(&["ls"]).assert_success().assert_stdout("c\n");
    shell.run(&["del", "--all", "--yes", "-o", "value"]).assert_success().assert_stdout("1\n");
    shell.run(&["ls", "--count"]).assert_success().assert_stdout("0\n");
}

#[test]
fn ls_lists_one_level_or_recursively() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    for key in ["app/db/host", "app/db/port", "app/opts", "zed"] {
        shell.put(key, "four");
    }
    shell.run(&["ls"]).assert_success().assert_stdout("app/\nzed\n");
    shell.run(&["ls", "app/"]).assert_success().assert_stdout("app/db/\napp/opts\n");
    shell.run(&["ls", "app/", "-r"]).assert_success().assert_stdout("app/db/host\napp/db/port\napp/opts\n");
    shell.run(&["ls", "app/", "--count"]).assert_success().assert_stdout("3\n");
    assert_eq!(shell.run(&["ls", "--count", "-o", "json"]).assert_success().stdout_json()["count"], 4);
    let level = shell.run(&["ls", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((&level["prefixes"], &level["items"][0]["value"]), (&json!(["app/"]), &json!("four")));
    let keys = shell.run(&["ls", "-r", "--keys", "-o", "ndjson"]).assert_success();
    let first: Value = serde_json::from_str(keys.stdout_text().lines().next().unwrap()).unwrap();
    assert_eq!((keys.stdout_text().lines().count(), &first["size"], first.get("value")), (4, &json!(4), None));
    let long = shell.run(&["ls", "-l"]).assert_success();
    let lines: Vec<Vec<&str>> = long.stdout_text().lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], ["REVISION", "VERSION", "SIZE", "TYPE", "KEY"]);
    assert_eq!(lines[1], ["-", "-", "-", "-", "app/"]);
    assert_eq!(lines[2][1..], ["1", "4", "-", "zed"]);
}

/// A listing that spans several pages returns every key once, in order.
#[test]
fn multi_page_listing_returns_every_key_once_in_order() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let wanted: Vec<String> = (0..2500).map(|number| format!("k/{number:05}")).collect();
    let lines: String = wanted.iter().map(|key| format!("{}\n", json!({"key": key, "value": "v"}))).collect();
    let imported = shell.run_with_stdin(lines.as_bytes(), &["import", "-"]).assert_success();
    assert!(imported.stdout_text().starts_with("imported 2500, skipped 0, "), "{}", imported.stdout_text());
    let text = wanted.join("\n") + "\n";
    shell.run(&["ls", "-r", "k/"]).assert_success().assert_stdout(&text);
    let document = shell.run(&["get", "--prefix", "k/", "-o", "json"]).assert_success().stdout_json();
    assert_eq!(document["items"].as_array().unwrap().len(), 2500);
    let exported = shell.run(&["export", "k/"]).assert_success();
    assert_eq!(exported.stdout_text().lines().count(), 2500);
}

#[test]
fn history_shows_versions_and_diffs() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let first = shell.put("k", "one\ntwo\n");
    let second = shell.put("k", "one\n2\n");
    shell.run(&["del", "k"]).assert_success();
    let table = shell.run(&["history", "k"]).assert_success();
    let lines: Vec<Vec<&str>> = table.stdout_text().lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], ["REVISION", "VERSION", "CHANGE", "AT", "BY", "VALUE"]);
    assert_eq!(lines[1][1..4], ["-", "delete", "(deleted)"]);
    assert_eq!(lines[2][..3], [second.to_string().as_str(), "2", "put"]);
    assert_eq!(lines[2].last(), Some(&"one\\n2\\n"));
    let diff = shell.run(&["history", "k", "--diff"]).assert_success();
    let wanted = format!(
        "revision {}  delete (deleted)\n-one\n-2\nrevision {second}  version 2  put\n one\n-two\n+2\nrevision {first}  version 1  put\n+one\n+two\n",
        second + 1
    );
    // Strip the timestamps, which differ on each run.
    let timeless = |line: &str| line.split("  20").next().unwrap_or_default().to_owned() + "\n";
    assert_eq!(diff.stdout_text().lines().map(timeless).collect::<String>(), wanted);
    assert!(!diff.stdout_text().contains('\x1b'));
    let coloured = shell.run(&["history", "k", "--diff", "--color", "always"]).assert_success();
    assert!(coloured.stdout_text().contains("\x1b[32m+2\x1b[0m"), "{:?}", coloured.stdout_text());
    let document = shell.run(&["history", "k", "-o", "json"]).assert_success().stdout_json();
    assert_eq!(document["items"].as_array().unwrap().len(), 3);
    assert_eq!(document["items"][0]["reason"], "deleted");
    let newest = shell.run(&["history", "k", "-n", "1", "-o", "ndjson"]).assert_success();
    assert_eq!(newest.stdout_json()["type"], "delete");
    let cut = shell.run(&["history", "k", "--diff", "-n", "2"]).assert_success();
    assert_eq!(cut.stdout_text().lines().filter(|line| line.starts_with("revision ")).count(), 2);
}

#[test]
fn incr_respects_min_and_max_bounds() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.run(&["incr", "hits"]).assert_success().assert_stdout("1\n");
    shell.run(&["incr", "hits", "10"]).assert_success().assert_stdout("11\n");
    shell.run(&["incr", "hits", "-1", "-o", "value"]).assert_success().assert_stdout("10\n");
    shell.run(&["incr", "hits", "5", "--max", "12"]).assert_exit_code(5);
    shell.run(&["incr", "hits", "5", "--max", "12", "--clamp"]).assert_success().assert_stdout("12\n");
    shell.run(&["incr", "hits", "-13", "--min", "0"]).assert_exit_code(5);
    shell.run(&["incr", "stock", "-1", "--initial", "3", "-o", "json"]).assert_success();
    shell.run(&["get", "stock"]).assert_success().assert_stdout("2");
    shell.put("text", "abc");
    shell.run(&["incr", "text"]).assert_exit_code(1);
    let once = ["incr", "safe", "--idempotency-key", "abc"];
    shell.run(&once).assert_success().assert_stdout("1\n");
    shell.run(&once).assert_success().assert_stdout("1\n");
    shell.run(&["get", "safe"]).assert_success().assert_stdout("1");
}

#[test]
fn ttl_and_lease_commands_manage_key_lifetimes() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.run(&["put", "brief", "x", "--ttl", "1h"]).assert_success();
    let left = shell.run(&["ttl", "brief"]).assert_success();
    assert!(left.stdout_text().contains(" left of 3600s, lease "), "{}", left.stdout_text());
    shell.run(&["ttl", "brief", "--set", "90s", "-o", "value"]).assert_success().assert_stdout("90000\n");
    shell.run(&["put", "brief", "y", "--keep-ttl"]).assert_success();
    assert_eq!(shell.run(&["ttl", "brief", "-o", "json"]).assert_success().stdout_json()["ttl_ms"], 90_000);
    shell.run(&["ttl", "brief", "--clear"]).assert_success().assert_stdout("brief has no TTL and does not expire\n");
    shell.run(&["ttl", "brief", "-o", "value"]).assert_success().assert_stdout("-1\n");
    shell.run(&["ttl", "none"]).assert_exit_code(3);
    shell.run(&["incr", "visits", "--ttl", "1h"]).assert_success().assert_stdout("1\n");
    assert_eq!(shell.run(&["ttl", "visits", "-o", "json"]).assert_success().stdout_json()["ttl_ms"], 3_600_000);
    let grant = ["lease", "grant", "1h", "--id", "a1", "--name", "worker", "--metadata", "{\"zone\":\"b\"}"];
    shell.run(&grant).assert_success().assert_stdout("00000000000000a1\n");
    shell.run(&grant).assert_exit_code(1);
    shell.run(&["put", "leased", "x", "--lease", "a1"]).assert_success();
    shell.run(&["ttl", "leased", "--set", "90s"]).assert_exit_code(1);
    let lease = shell.run(&["lease", "get", "a1", "--keys"]).assert_success();
    assert!(
        lease.stdout_text().ends_with("\nname worker\nmetadata {\"zone\":\"b\"}\nkey leased\n"),
        "{}",
        lease.stdout_text()
    );
    shell.run(&["lease", "ls", "work", "-o", "value"]).assert_success().assert_stdout("00000000000000a1\n");
    shell.run(&["lease", "ls", "other", "-o", "value"]).assert_success().assert_stdout("");
    assert_eq!(
        shell.run(&["lease", "ls", "-o", "json"]).assert_success().stdout_json()["items"][0]["metadata"]["zone"],
        "b"
    );
    shell.run(&["lease", "keepalive", "a1"]).assert_success().assert_stdout("3600s left\n");
    shell.run(&["lease", "revoke", "a1", "-o", "value"]).assert_success().assert_stdout("1\n");
    shell.run(&["lease", "keepalive", "a1"]).assert_exit_code(3);
    shell.run(&["lease", "get", "a1/keepalive"]).assert_exit_code(2);
    shell.run(&["lease", "hold", "a1"]).assert_exit_code(3);
    shell.run(&["get", "leased"]).assert_exit_code(3);
}

#[test]
fn lease_hold_exits_on_revoke_and_its_lease_is_revoked_on_kill() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    for id in ["a1", "a2"] {
        shell.run(&["lease", "grant", "10m", "--id", id]).assert_success();
        shell.run(&["put", id, "x", "--lease", id]).assert_success();
    }
    let hold = |id: &str| {
        let mut command = shell.build_command();
        command.args(["lease", "hold", id, "--every", "100ms", "-o", "ndjson"]).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        let mut first = [0; 1];
        child.stdout.as_mut().unwrap().read_exact(&mut first).unwrap();
        child
    };
    let (mut ended, mut killed) = (hold("a1"), hold("a2"));
    shell.run(&["lease", "revoke", "a1"]).assert_success();
    assert_eq!(ended.wait().unwrap().code(), Some(3));
    killed.kill().unwrap();
    killed.wait().unwrap();
    let begun = Instant::now();
    while shell.run(&["get", "a2"]).code != 3 {
        assert!(begun.elapsed() < Duration::from_secs(20), "the lease outlives its holder");
    }
    let history = shell.run(&["history", "a2", "-o", "json"]).assert_success().stdout_json();
    assert_eq!(history["items"][0]["reason"], "lease_revoked");
}

#[test]
fn txn_reads_from_a_file_stdin_or_interactive_prompts() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let txn = br#"{"if":[{"key":"a","exists":false}],"then":[{"put":{"key":"a","value":"1"}},{"put":{"key":"b","value":"2"}}],"else":[{"get":{"key":"a"}}]}"#;
    fs::write(shell.file_path("order.json"), txn).unwrap();
    let done = shell.run(&["txn", "-f", "order.json"]).assert_success();
    assert!(done.stdout_text().starts_with("succeeded, revision "), "{}", done.stdout_text());
    assert!(done.stdout_text().ends_with("\n  put a: created\n  put b: created\n"), "{}", done.stdout_text());
    let again = shell.run_with_stdin(txn, &["txn"]).assert_success();
    assert!(again.stdout_text().starts_with("did not succeed (compare 0), revision "), "{}", again.stdout_text());
    assert!(again.stdout_text().ends_with("\n  a = 1\n"), "{}", again.stdout_text());
    let answer = shell.run_with_stdin(txn, &["txn", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((&answer["succeeded"], &answer["failed_if"]), (&json!(false), &json!([0])));
    shell.run_with_stdin(txn, &["txn", "--strict"]).assert_exit_code(4);
    shell.run_with_stdin(b"{\"then\":", &["txn"]).assert_exit_code(1);
    shell.run(&["txn", "-f", "nowhere.json"]).assert_exit_code(1);
    let typed = b"value(\"a\") = \"1\"\nversion(b) > 0\n\nput a \"it's 2\"\ndel b\n\nget a\n";
    let asked = shell.run_with_stdin(typed, &["txn", "--interactive"]).assert_success();
    assert!(asked.stdout_text().ends_with("\n  put a: version 2\n  deleted 1\n"), "{}", asked.stdout_text());
    shell.run(&["get", "a"]).assert_success().assert_stdout("it's 2");
    shell.run_with_stdin(b"mod(a) ~ 1\n", &["txn", "-i"]).assert_exit_code(2);
}

#[test]
fn edit_saves_unless_the_key_changed_concurrently() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.run(&["put", "k", "old", "--content-type", "text/x-test"]).assert_success();
    let edit = |editor: &str, key: &str| {
        run_to_completion(shell.build_command().env("EDITOR", editor).args(["edit", key]), b"")
    };
    let saved = edit(if cfg!(target_os = "macos") { "sed -i '' s/old/new/" } else { "sed -i s/old/new/" }, "k")
        .assert_success();
    assert!(saved.stdout_text().starts_with("saved, revision "), "{}", saved.stdout_text());
    let entry = shell.run(&["get", "k", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((&entry["value"], &entry["content_type"]), (&json!("new"), &json!("text/x-test")));
    let revision = entry["mod_revision"].clone();
    edit("true", "k").assert_success();
    assert_eq!(
        shell.run(&["get", "k", "-o", "json"]).assert_success().stdout_json()["mod_revision"],
        revision,
        "nothing was written"
    );
    edit("false", "k").assert_exit_code(1);
    edit("echo made >", "brand/new.json").assert_success();
    shell.run(&["get", "brand/new.json"]).assert_success().assert_stdout("made\n");
    assert_eq!(list_editor_temp_files(&shell), Vec::<PathBuf>::new());

    let race = format!("{} put k theirs >&2; echo mine >", binary());
    let refused = edit(&race, "k").assert_exit_code(4);
    assert!(refused.stdout_text().contains("-theirs\n+mine\n"), "{}", refused.stdout_text());
    shell.run(&["get", "k"]).assert_success().assert_stdout("theirs");
    let kept = list_editor_temp_files(&shell);
    assert_eq!(kept.len(), 1, "the text must not be lost");
    assert!(refused.stderr.contains(kept[0].to_str().unwrap()), "{}", refused.stderr);
    assert_eq!(fs::read(&kept[0]).unwrap(), b"mine\n");
}

fn list_editor_temp_files(shell: &Shell) -> Vec<PathBuf> {
    let entries = fs::read_dir(shell.dir.path()).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.file_name().unwrap().as_bytes().starts_with(b"tenure-")).collect()
}

#[test]
fn status_health_and_hash_report_on_each_endpoint() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let revision = shell.put("k", "v");
    let status = shell.run(&["status", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((status["revision"].as_i64(), &status["keys"]), (Some(revision), &json!(1)));
    let table = shell.run(&["status"]).assert_success();
    assert!(table.stdout_text().starts_with("ENDPOINT "), "{}", table.stdout_text());
    assert_eq!(table.stdout_text().lines().count(), 2);
    shell.run(&["health"]).assert_success().assert_stdout(&format!("{} is healthy\n", shell.url));
    let hash = shell.run(&["hash", "-o", "json"]).assert_success().stdout_json();
    assert_eq!(hash["hash"].as_str().unwrap().len(), 32);
    assert!(shell.run(&["hash"]).assert_success().stdout_text().contains(hash["hash"].as_str().unwrap()));

    let dead = format!("http://127.0.0.1:{}", free_port());
    let both = format!("{},{dead}", shell.url);
    let health = shell.run(&["health", "--endpoints", &both]).assert_exit_code(10);
    assert!(
        health.stdout_text().contains(" is healthy\n") && health.stdout_text().contains(" is unhealthy: "),
        "{}",
        health.stdout_text()
    );
    let health =
        |endpoints: &str, mode| shell.run(&["health", "--endpoints", endpoints, "-o", mode]).assert_exit_code(10);
    assert_eq!(health(&dead, "json").stdout_json()["healthy"], false);
    let array = health(&both, "json").stdout_json();
    assert_eq!((&array[0]["healthy"], &array[1]["healthy"]), (&json!(true), &json!(false)));
    assert_eq!(health(&both, "ndjson").stdout_text().lines().count(), 2);
    let status = shell.run(&["status", "--endpoints", &both, "-o", "json"]).assert_exit_code(7);
    assert_eq!(status.stdout_json().as_array().unwrap().len(), 2);
}

#[test]
fn reading_a_compacted_revision_exits_with_9() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.put("older", "1");
    let first = shell.put("k", "1").to_string();
    shell.put("k", "2");
    let newest = shell.put("k", "3");
    shell.run(&["get", "k", "--rev", &first]).assert_success().assert_stdout("1");
    let compacted = shell.run(&["compact", &newest.to_string()]).assert_success();
    compacted
        .assert_stdout(&format!("compacted history up to revision {newest}; older revisions can no longer be read\n"));
    shell.run(&["get", "k", "--rev", &first]).assert_exit_code(9);
    shell.run(&["get", "k"]).assert_success().assert_stdout("3");
    let note = shell.run(&["log", "older"]).assert_success().stderr;
    assert!(note.contains(&format!("changes up to revision {newest} have been compacted")), "{note}");
    assert!(shell.run(&["compact", "--keep-revisions", "0", "-o", "json"]).assert_success().stdout_json()["compacted_revision"].is_i64());
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn export_and_import_preserve_values_and_content_types() {
    let (from, to) = (support::start_server(), support::start_server());
    let (source, target) = (Shell::new(&from.url()), Shell::new(&to.url()));
    source.put("app/text", "grüße\n");
    source.run_with_stdin(b"\xff\x00\xfe", &["put", "app/binary"]).assert_success();
    source.run(&["put", "app/typed", "{}", "--content-type", "application/json"]).assert_success();
    // The worst case for an export line: a value of the maximum size, where each NUL is escaped to six bytes.
    let zeros = vec![0; 1_572_864];
    source.run_with_stdin(&zeros, &["put", "app/zeros"]).assert_success();
    source.put("other", "x");
    let file = target.file_path("dump.ndjson");
    let exported = source.run(&["export", "app/", "-f", file.to_str().unwrap()]).assert_success();
    assert!(exported.stdout_text().is_empty() && exported.stderr.starts_with("exported 4 keys"), "{}", exported.stderr);
    let imported = target.run(&["import", "dump.ndjson"]).assert_success();
    assert!(imported.stdout_text().starts_with("imported 4, skipped 0, revision "), "{}", imported.stdout_text());
    target.run(&["get", "app/text"]).assert_success().assert_stdout("grüße\n");
    assert_eq!(target.run(&["get", "app/binary"]).assert_success().stdout, b"\xff\x00\xfe");
    assert_eq!(
        target.run(&["get", "app/typed", "-o", "json"]).assert_success().stdout_json()["content_type"],
        "application/json"
    );
    assert!(target.run(&["get", "app/zeros"]).assert_success().stdout == zeros, "another value than before");
    target.run(&["ls", "--count"]).assert_success().assert_stdout("4\n");

    let skipped =
        target.run(&["import", "dump.ndjson", "--on-conflict", "skip", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((&skipped["imported"], &skipped["skipped"]), (&json!(0), &json!(4)));
    target.run(&["import", "dump.ndjson", "--on-conflict", "fail"]).assert_exit_code(4);
    target.run(&["import", "dump.ndjson", "--prefix", "copy/"]).assert_success();
    target.run(&["get", "copy/app/text"]).assert_success().assert_stdout("grüße\n");
    target.run(&["import", "nowhere.ndjson"]).assert_exit_code(1);
    let piped =
        source.run_script(&format!("\"$TENURE\" export other | TENURE_ENDPOINTS={} \"$TENURE\" import", target.url));
    piped.assert_success();
    target.run(&["get", "other"]).assert_success().assert_stdout("x");
}

#[test]
fn import_reads_yaml_env_properties_consul_and_utf16_files() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let files: [(&str, &[u8]); 5] = [
        ("a.yaml", b"\xef\xbb\xbfdb:\r\n  host: db1\r\n  ratio: 1.10\r\n"),
        (".env", b"export PORT='5432'\n"),
        ("c.properties", b"app.name=gr\xfcn\n"),
        ("consul", b"[{\"key\":\"cons/a\",\"flags\":0,\"value\":\"aGk=\"}]"),
        ("utf16", b"\xff\xfe{\0\"\0n\0\"\0:\x007\0}\0"),
    ];
    for (name, bytes) in files {
        std::fs::write(shell.file_path(name), bytes).unwrap();
        shell.run(&["import", name]).assert_success();
    }
    for (key, value) in [
        ("db/host", "db1"),
        ("db/ratio", "1.10"),
        ("PORT", "5432"),
        ("app/name", "gr\u{fc}n"),
        ("cons/a", "hi"),
        ("n", "7"),
    ] {
        shell.run(&["get", key]).assert_success().assert_stdout(value);
    }
    std::fs::write(shell.file_path("wrong.yaml"), "x: 1\nx: 2\n").unwrap();
    let wrong = shell.run(&["import", "wrong.yaml"]).assert_exit_code(1);
    assert!(wrong.stderr.contains("line 2") && wrong.stderr.contains("--from"), "{}", wrong.stderr);
    shell.run(&["get", "x"]).assert_exit_code(3);
}

#[test]
fn error_messages_name_the_typed_keys_and_flags() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.run(&["set", "app/a", "1"]).assert_success();
    for (typed, code, said) in [
        (&["put", "app/a", "2", "--create"][..], 4, "error: app/a already exists, at revision 2\n"),
        (&["rm", "app/a", "--cas", "9"], 4, "error: app/a is at revision 2, not at 9\n"),
        (&["get", "app/"], 3, " get --prefix app/`"),
        (&["put", "k", "v", "--ttl", "1ms"], 1, "error: --ttl is 1 ms\n"),
        (&["get", "k", "--endpoints", "::1:2379"], 2, "[::1]:2379"),
    ] {
        let told = shell.run(typed).assert_exit_code(code);
        assert!(told.stderr.contains(said), "{typed:?}: {}", told.stderr);
    }
    let asked = "TENURE_COMPLETE=bash _CLAP_COMPLETE_INDEX=2 _CLAP_IFS=, \"$TENURE\" -- tenure get ap";
    shell.run_script(asked).assert_success().assert_stdout("app/");
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn every_write_command_honors_fences() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.put("k", "1");
    // The lock is held during the first put, and broken before the second.
    let script = "\"$TENURE\" put k 2 && \"$TENURE\" lock break deploy && \"$TENURE\" put k 3";
    let ran = shell.run_script(&format!("TENURE_OUTPUT=value \"$TENURE\" lock deploy -- sh -c '{script}'"));
    assert!(ran.code == 4 && ran.stderr.contains("deploy"), "{} {}", ran.code, ran.stderr);
    shell.run(&["get", "k"]).assert_success().assert_stdout("2");
    let entry = r#"{"key":"k","value":"4"}"#;
    let txn = format!(r#"{{"then":[{{"put":{entry}}}]}}"#);
    let writes: [&[&str]; 11] = [
        &["put", "k", "4"],
        &["del", "k"],
        &["del", "--all", "--yes"],
        &["incr", "n"],
        &["ttl", "k", "--set", "1m"],
        &["ttl", "k", "--clear"],
        &["lease", "grant", "1m"],
        &["ratelimit", "r", "--limit", "5", "--per", "1m"],
        &["txn"],
        &["compact", "--keep-revisions", "0"],
        &["import"],
    ];
    for write in writes {
        let input = if write[0] == "txn" { txn.as_bytes() } else { entry.as_bytes() };
        shell.run_with_stdin(input, &[write, &["--fence", "deploy=1"]].concat()).assert_exit_code(4);
        run_to_completion(shell.build_command().args(write).env("TENURE_FENCE", "deploy=1"), input).assert_exit_code(4);
    }
    shell.run(&["get", "k"]).assert_success().assert_stdout("2");
    run_to_completion(shell.build_command().args(["get", "k"]).env("TENURE_FENCE", "deploy=1"), b"")
        .assert_success()
        .assert_stdout("2");
    run_to_completion(shell.build_command().args(["put", "k", "5"]).env("TENURE_FENCE", ""), b"").assert_exit_code(2);
    let wrong = shell.run(&["put", "k", "6", "--fence", "deploy"]).assert_exit_code(1);
    assert!(wrong.stderr.contains("name=token"), "{}", wrong.stderr);
}

/// Starts a server without variables, and returns it with its address. Its log is kept beside `data_dir`.
fn start_on_data_dir(data_dir: &Path) -> (ServerProcess, String) {
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(binary());
    command.env_clear().args(["serve", "--listen-client", &address, "--data-dir"]).arg(data_dir);
    let mut process = ServerProcess::spawn(command, &data_dir.with_extension("log"), address.parse().ok());
    process.wait_until_ready(PROCESS_TIMEOUT).unwrap();
    (process, address)
}

#[test]
fn serve_exits_cleanly_on_sigterm_and_keeps_its_data() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().join("data");
    let (mut member, url) = start_on_data_dir(&data_dir);
    Shell::new(&url).put("k", "kept");
    assert_eq!(member.terminate(PROCESS_TIMEOUT).code(), Some(0));
    let (_member, url) = start_on_data_dir(&data_dir);
    Shell::new(&url).run(&["get", "k"]).assert_success().assert_stdout("kept");
    let running = Shell::new(&url).run(&["config", "show", "--running"]).assert_success();
    let line = running.stdout_text().lines().find(|line| line.starts_with("data-dir ")).unwrap();
    assert!(line.contains(data_dir.to_str().unwrap()) && line.ends_with("flag"), "{line}");
}

#[test]
fn serve_rejects_invalid_settings() {
    let shell = Shell::new("127.0.0.1:1");
    let refused = shell.run(&["serve", "--quota-bytes", "lots", "--heartbeat", "1h"]).assert_exit_code(1);
    assert!(refused.stderr.contains("quota-bytes = \"lots\" (from flag --quota-bytes)"), "{}", refused.stderr);
    shell.run(&["serve", "--qouta-bytes", "1GiB"]).assert_exit_code(2);
    shell.run(&["serve", "--config", "nowhere.toml"]).assert_exit_code(1);
}

#[test]
fn a_snapshot_is_saved_inspected_and_restored() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    shell.put("app/a", "1");
    shell.put("app/b", "2");
    let revision = shell.put("app/a", "3");
    let saved = shell.run(&["snapshot", "save", "b.snap", "-o", "json"]).assert_success().stdout_json();
    let bytes = fs::metadata(shell.file_path("b.snap")).unwrap().len();
    assert_eq!((saved["revision"].as_i64(), saved["bytes"].as_u64()), (Some(revision), Some(bytes)));
    shell.run(&["snapshot", "save", "b.snap"]).assert_exit_code(1);
    shell.run(&["snapshot", "save", "b.snap", "--force"]).assert_success();
    assert_eq!(fs::read_dir(shell.dir.path()).unwrap().count(), 1, "nothing half-written stays");

    let report = shell.run(&["snapshot", "inspect", "b.snap", "-o", "json"]).assert_success().stdout_json();
    assert_eq!((report["revision"].as_i64(), &report["keys"]), (Some(revision), &json!(2)));
    let mut damaged = fs::read(shell.file_path("b.snap")).unwrap();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(shell.file_path("damaged.snap"), &damaged).unwrap();
    shell.run(&["snapshot", "inspect", "damaged.snap"]).assert_exit_code(1);
    shell.run(&["snapshot", "inspect", "nowhere.snap"]).assert_exit_code(1);
    shell.run(&["snapshot", "restore", "damaged.snap", "--data-dir", "new"]).assert_exit_code(1);

    fs::create_dir(shell.file_path("full")).unwrap();
    fs::write(shell.file_path("full/precious"), b"x").unwrap();
    let refused = shell.run(&["snapshot", "restore", "b.snap", "--data-dir", "full"]).assert_exit_code(1);
    assert!(refused.stderr.contains("is not empty"), "{}", refused.stderr);
    let restored = shell
        .run(&["snapshot", "restore", "b.snap", "--data-dir", "restored", "-o", "json"])
        .assert_success()
        .stdout_json();
    let bumped = restored["revision"].as_i64().unwrap();
    assert!(bumped >= revision + 1_000_000_000, "{restored}");
    let again = shell.run(&["snapshot", "restore", "b.snap", "--data-dir", "again", "-o", "json"]).assert_success();
    assert!(again.stdout_json()["revision"].as_i64().unwrap() > bumped + 1_000, "tokens would repeat");

    shell.put("app/a", "4");
    shell.run(&["snapshot", "restore", "b.snap"]).assert_exit_code(2);
    let refused = shell.run(&["snapshot", "restore", "b.snap", "--confirm", "another"]).assert_exit_code(4);
    assert!(refused.stderr.contains("needs --confirm tenure"), "{}", refused.stderr);
    shell.run(&["get", "app/a"]).assert_success().assert_stdout("4");
    let online = shell
        .run(&["snapshot", "restore", "b.snap", "--confirm", "tenure", "-o", "json"])
        .assert_success()
        .stdout_json();
    assert!(online["revision"].as_i64() > Some(revision + 1), "{online}");
    shell.run(&["get", "app/a"]).assert_success().assert_stdout("3");
    shell.run(&["get", "app/a", "--rev", &revision.to_string()]).assert_exit_code(9);

    let (mut member, url) = start_on_data_dir(&shell.file_path("restored"));
    let there = Shell::new(&url);
    there.run(&["get", "app/a"]).assert_success().assert_stdout("3");
    there.run(&["ls", "-r"]).assert_success().assert_stdout("app/a\napp/b\n");
    there.run(&["get", "app/a", "--rev", &revision.to_string()]).assert_exit_code(9);
    assert!(there.put("app/c", "4") > bumped);
    assert_eq!(member.terminate(PROCESS_TIMEOUT).code(), Some(0));
}

#[test]
fn config_is_checked_and_shown_with_its_sources() {
    let shell = Shell::new("127.0.0.1:1");
    fs::write(shell.file_path("good.toml"), "name = \"n7\"\nquota-bytes = \"1GiB\"\n").unwrap();
    shell.run(&["config", "check", "good.toml"]).assert_success().assert_stdout("good.toml is valid (2 settings)\n");
    fs::write(shell.file_path("bad.toml"), "data_dir = \"x\"\n").unwrap();
    let bad = shell.run(&["config", "check", "bad.toml"]).assert_exit_code(1);
    assert!(bad.stderr.contains("unknown key data_dir; did you mean data-dir?"), "{}", bad.stderr);
    fs::write(shell.file_path("wrong.toml"), "heartbeat = \"fast\"\nlog-level = \"loud\"\n").unwrap();
    let wrong = shell.run(&["config", "check", "wrong.toml"]).assert_exit_code(1);
    assert!(wrong.stderr.contains("heartbeat") && wrong.stderr.contains("log-level"), "{}", wrong.stderr);

    let mut command = shell.build_command();
    command.args(["config", "show", "--config", "good.toml", "--data-dir", "/d", "-o", "json"]);
    let shown = run_to_completion(command.env("TENURE_LOG_LEVEL", "warn").env("TENURE_NAME", "n8"), b"")
        .assert_success()
        .stdout_json();
    let setting = |name: &str| {
        let settings = shown["settings"].as_array().unwrap();
        let found = settings.iter().find(|setting| setting["name"] == name).unwrap();
        (found["value"].as_str().unwrap().to_owned(), found["source"].as_str().unwrap().to_owned())
    };
    assert_eq!(setting("name"), ("n8".to_owned(), "env".to_owned()));
    assert_eq!(setting("quota-bytes"), ("1GiB".to_owned(), "file".to_owned()));
    assert_eq!(setting("data-dir"), ("/d".to_owned(), "flag".to_owned()));
    assert_eq!(setting("heartbeat"), ("100ms".to_owned(), "default".to_owned()));
    let table = shell.run(&["config", "show"]).assert_success();
    assert!(table.stdout_text().starts_with("SETTING "), "{}", table.stdout_text());
    let warned = run_to_completion(shell.build_command().args(["config", "show"]).env("TENURE_DATADIR", "x"), b"")
        .assert_success();
    assert!(warned.stderr.contains("did you mean TENURE_DATA_DIR?"), "{}", warned.stderr);
}

#[test]
fn context_provides_defaults_that_env_and_flags_override() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let dead = format!("127.0.0.1:{}", free_port());
    let file = format!(
        "current = \"dead\"\n[contexts.dead]\nendpoints = [\"{dead}\"]\n[contexts.live]\nendpoints = [\"{}\"]\noutput = \"json\"\n",
        shell.url
    );
    fs::create_dir_all(shell.file_path(".config/tenure")).unwrap();
    fs::write(shell.file_path(".config/tenure/config.toml"), file).unwrap();
    let run = |args: &[&str]| run_to_completion(shell.build_command().env_remove("TENURE_ENDPOINTS").args(args), b"");
    run(&["put", "k", "v"]).assert_exit_code(7);
    run(&["--context", "live", "put", "k", "v"]).assert_success();
    assert_eq!(run(&["get", "k", "--context", "live"]).assert_success().stdout_json()["value"], "v");
    run(&["get", "k", "--context", "live", "-o", "value"]).assert_success().assert_stdout("v");
    run(&["get", "k", "--endpoints", &shell.url]).assert_success().assert_stdout("v");
    shell.run(&["get", "k"]).assert_success().assert_stdout("v");
    let unknown = run(&["get", "k", "--context", "lve"]).assert_exit_code(2);
    assert!(unknown.stderr.contains("it has dead, live"), "{}", unknown.stderr);
}

#[test]
fn unreachable_endpoint_exits_with_7_or_falls_back_to_the_next() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let dead = format!("127.0.0.1:{}", free_port());
    let refused = shell.run(&["put", "k", "v", "--endpoints", &dead]).assert_exit_code(7);
    assert!(refused.stderr.starts_with("error: cannot reach http://127.0.0.1:"), "{}", refused.stderr);
    assert!(refused.stderr.contains("\nhint: "), "{}", refused.stderr);
    let document: Value =
        serde_json::from_str(&shell.run(&["get", "k", "--endpoints", &dead, "-o", "json"]).assert_exit_code(7).stderr)
            .unwrap();
    assert_eq!((&document["code"], &document["applied"]), (&json!("unreachable"), &json!("no")));
    let both = format!("{dead},{}", shell.url);
    let moved = shell.run(&["put", "k", "v", "--endpoints", &both, "--verbose"]).assert_success();
    assert!(moved.stderr.contains("cannot reach") && moved.stderr.contains("request id "), "{}", moved.stderr);
    shell.run(&["get", "k", "--endpoints", "ftp://x"]).assert_exit_code(2);
}

/// Starts a fake member that sends `answer` once, and returns its address. It simulates responses that a healthy member
/// does not give.
fn start_fake_member(answer: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
        let mut request = [0; 4096];
        let mut seen = Vec::new();
        while !seen.windows(4).any(|window| window == b"\r\n\r\n") {
            let read = socket.read(&mut request).unwrap();
            seen.extend_from_slice(&request[..read]);
        }
        socket.write_all(answer.as_bytes()).unwrap();
    });
    url
}

#[test]
fn write_with_unknown_outcome_exits_with_8_and_is_not_retried() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let silent = start_fake_member("");
    let both = format!("{silent},{}", shell.url);
    let lost = shell.run(&["put", "k", "v", "--endpoints", &both]).assert_exit_code(8);
    assert!(lost.stderr.contains("may have happened"), "{}", lost.stderr);
    shell.run(&["get", "k"]).assert_exit_code(3);
    let unknown = "HTTP/1.1 504 x\r\nconnection: close\r\ncontent-length: 45\r\n\r\n{\"code\":\"outcome-unknown\",\"applied\":\"unknown\"}";
    shell.run(&["put", "k", "v", "--endpoints", &start_fake_member(unknown)]).assert_exit_code(8);
}

#[test]
fn auth_failure_exits_with_6() {
    let shell = Shell::new("127.0.0.1:1");
    let forbidden =
        "HTTP/1.1 403 x\r\nconnection: close\r\ncontent-length: 35\r\n\r\n{\"code\":\"forbidden\",\"applied\":\"no\"}";
    shell.run(&["get", "k", "--endpoints", &start_fake_member(forbidden)]).assert_exit_code(6);
    let unknown = "HTTP/1.1 401 x\r\nconnection: close\r\ncontent-length: 26\r\n\r\n{\"code\":\"unauthenticated\"}";
    shell.run(&["put", "k", "v", "--endpoints", &start_fake_member(unknown)]).assert_exit_code(6);
}

/// The line that `--curl` prints has the same effect as the command.
#[test]
fn printed_curl_line_has_the_same_effect_as_the_command() {
    if is_skipped_without("curl", "the lines that --curl prints") {
        return;
    }
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let curl = |args: &[&str]| {
        let printed = shell.run(&[args, &["--curl"]].concat()).assert_success();
        assert!(
            printed.stdout_text().contains("curl ") && printed.stdout_text().contains(&shell.url),
            "{}",
            printed.stdout_text()
        );
        shell.run_script(printed.stdout_text().trim_end()).assert_success()
    };
    curl(&["put", "it's a/key", "va'l\"ue $HOME\n"]);
    shell.run(&["get", "it's a/key"]).assert_success().assert_stdout("va'l\"ue $HOME\n");
    curl(&["get", "it's a/key"]).assert_stdout("va'l\"ue $HOME\n");
    curl(&["put", "a/../b", "dots"]);
    shell.run(&["get", "a/../b"]).assert_success().assert_stdout("dots");
    let refused = curl(&["put", "a/../b", "x", "--create"]).stdout_json();
    assert_eq!(refused["code"], "precondition-failed");
    assert_eq!(curl(&["incr", "n", "5"]).stdout_json()["value"], 5);
    assert_eq!(curl(&["ls", "--count"]).stdout_json()["count"], 3);
    assert_eq!(curl(&["status"]).stdout_json()["keys"], 3);
    assert_eq!(curl(&["del", "n"]).stdout_json()["deleted"], 1);
    fs::write(shell.file_path("t.json"), "{\"then\":[{\"put\":{\"key\":\"t\",\"value\":\"1\"}}]}").unwrap();
    assert_eq!(curl(&["txn", "-f", "t.json"]).stdout_json()["succeeded"], true);
    curl(&["snapshot", "save", "c.snap"]);
    assert!(shell.file_path("c.snap").exists());
    shell.run(&["edit", "k", "--curl"]).assert_exit_code(2);
}

#[test]
fn unsupported_output_format_is_a_usage_error() {
    let shell = Shell::new("127.0.0.1:1");
    for args in [&["put", "k", "v", "-o", "yaml"][..], &["ls", "-o", "env"], &["status", "-o", "properties"]] {
        let refused = shell.run(args).assert_exit_code(2);
        assert!(refused.stderr.contains("does not support the output format"), "{}", refused.stderr);
    }
    shell.run(&["frobnicate"]).assert_exit_code(2);
    shell.run(&["get"]).assert_exit_code(2);
}

#[test]
fn closed_stdout_pipe_is_not_an_error() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let lines: String =
        (0..2000).map(|n| format!("{}\n", json!({"key": format!("k{n:04}"), "value": "v".repeat(100)}))).collect();
    shell.run_with_stdin(lines.as_bytes(), &["import"]).assert_success();
    let ran = shell.run_script("{ \"$TENURE\" export; echo \"code $?\" >&2; } | head -n 1");
    assert_eq!((ran.stdout_text().lines().count(), ran.stderr.as_str()), (1, "code 0\n"));
}

#[test]
fn version_openapi_completion_man_and_help_commands_work() {
    let shell = Shell::new("127.0.0.1:1");
    let version = env!("CARGO_PKG_VERSION");
    shell.run(&["version"]).assert_success().assert_stdout(&format!("tenure {version}\n"));
    shell.run(&["--version"]).assert_success().assert_stdout(&format!("tenure {version}\n"));
    assert_eq!(shell.run(&["version", "-o", "json"]).assert_success().stdout_json()["tenure"], version);
    assert_eq!(shell.run(&["openapi"]).assert_success().stdout_text(), include_str!("../../../openapi.yaml"));
    for name in ["bash", "zsh", "fish", "powershell", "elvish"] {
        assert!(shell.run(&["completion", name]).assert_success().stdout_text().contains("TENURE_COMPLETE"), "{name}");
    }
    shell.run(&["man", "pages/man1"]).assert_success();
    for page in ["tenure.1", "tenure-get.1", "tenure-serve.1", "tenure-snapshot-restore.1", "tenure-bench-put.1"] {
        assert!(fs::read_to_string(shell.file_path("pages/man1").join(page)).unwrap().starts_with(".ie"), "{page}");
    }
    let help = shell.run(&["help", "put"]).assert_success();
    assert!(help.stdout_text().contains("--cas") && help.stdout_text().contains("--curl"), "{}", help.stdout_text());
}

/// Runs the same loads through each API. A range or count with a wrong result counts as an error.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn bench_runs_over_rest_etcd_json_and_grpc() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let bench = |args: &[&str]| {
        shell.run(&[&["bench", "--in-place"], args, &["-o", "json"]].concat()).assert_success().stdout_json()
    };
    let common = ["--key-space", "200", "--count", "200", "--warm-up", "0s"];
    for (door, name) in [(&[][..], "rest"), (&["--etcd"], "etcd-json"), (&["--grpc"], "etcd-grpc")] {
        let prefix = format!("{name}/");
        let common = [&common[..], &["--key-prefix", &prefix], door].concat();
        for (load, operation) in [
            (&["put", "--txn", "50", "--keys", "sequential"][..], "put"),
            (&["get", "--no-fill"], "get"),
            (&["get", "--stale"], "get"),
            (&["range", "--limit", "10"], "range"),
            (&["range", "--limit", "10", "--stale", "--no-fill"], "range"),
            (&["count", "--no-fill"], "count"),
            (&["mixed", "--reads", "50", "--no-fill"], "mixed"),
        ] {
            let told = bench(&[load, &common[..]].concat());
            assert_eq!((&told["operation"], &told["door"]), (&json!(operation), &json!(name)));
            assert_eq!((&told["operations"], &told["errors"]), (&json!(200), &json!({})), "{told}");
        }
    }
    let shared = bench(&["put", "--count", "100", "--grpc", "--connections", "3", "--clients", "20"]);
    assert_eq!((&shared["connections"], &shared["clients"]), (&json!(3), &json!(20)));
    let missing = ["--key-prefix", "none/", "--no-fill", "--count", "10", "--warm-up", "0s", "--grpc"];
    shell.run(&[&["bench", "get", "--in-place"], &missing[..]].concat()).assert_exit_code(7);
    shell.run(&["bench", "range", "--limit", "300", "--key-space", "300"]).assert_exit_code(2);
    for (key, door) in [("swapped/rest", &[][..]), ("swapped/grpc", &["--grpc"])] {
        let swaps = bench(&[&["cas", "-d", "200ms", "--clients", "3", "--name", key], door].concat());
        let entry = shell.run(&["get", key, "-o", "json"]).assert_success().stdout_json();
        assert_eq!(entry["version"], swaps["operations"], "only successful swaps count");
        assert!(entry["version"].as_u64() > Some(1), "{swaps}");
    }
    for (door, watches) in [(&["--streams", "12"][..], 12), (&["--grpc", "-s", "4", "-w", "5", "-c", "2"], 20)] {
        let watched = bench(&[&["watch", "-d", "400ms", "--rate", "50", "--key-space", "3"], door].concat());
        assert_eq!((&watched["watches"], &watched["broken"]), (&json!(watches), &json!(0)), "{watched}");
        assert!(watched["delivered"].as_u64() >= Some(watches), "{watched}");
        assert_eq!(watched["delivered"], watched["expected"]);
    }
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn bench_reports_rates_latency_and_cost() {
    let server = support::start_server();
    let shell = Shell::new(&server.url());
    let bench = |args: &[&str]| {
        let common = ["--connections", "4", "--warm-up", "0s", "--key-space", "300", "--seed", "7", "-o", "json"];
        shell.run(&[&["bench", "--in-place"], args, &common[..]].concat()).assert_success().stdout_json()
    };
    let loaded = bench(&["put", "--txn", "64", "--count", "300", "--keys", "sequential"]);
    assert_eq!(
        (&loaded["operations"], &loaded["requests"], &loaded["error_count"]),
        (&json!(300), &json!(5), &json!(0))
    );
    shell.run(&["ls", "b/", "--count"]).assert_success().assert_stdout("300\n");
    let key = shell.run(&["ls", "b/", "-r", "-o", "value"]).assert_success();
    assert!(key.stdout_text().lines().all(|key| key.len() == 32));
    let put = bench(&["put", "--duration", "300ms", "--value-size", "10"]);
    let latency = &put["latency_us"];
    let rising = ["p50", "p90", "p99", "p999", "max"].map(|name| latency[name].as_u64().unwrap());
    assert!(rising[0] > 0 && rising.is_sorted(), "{latency}");
    assert!(put["ops_per_s"].as_f64().unwrap() > 0.0 && put["server"]["rss_bytes"].as_f64().unwrap() > 0.0);
    assert!(put["server"]["cpu_us_per_op"].is_number() && put["client"]["cpu_us_per_op"].is_number());
    let get = bench(&["get", "--count", "500"]);
    assert_eq!((&get["operations"], &get["errors"]), (&json!(500), &json!({})));
    let mixed = bench(&["mixed", "--count", "200", "--reads", "50", "--rate", "2000", "--no-fill"]);
    assert_eq!(mixed["operations"], 200);
    assert!(mixed["seconds"].as_f64().unwrap() >= 0.09, "the rate must hold it back: {mixed}");
    let table = shell.run(&["bench", "put", "-n", "10", "--key-space", "10"]).assert_success();
    let is_noted = table.stderr.contains("this program and the server are not optimised");
    assert_eq!(is_noted, cfg!(debug_assertions), "{}", table.stderr);
    assert!(
        table.stdout_text().starts_with("OP ") && table.stdout_text().contains("SERVER CPU/OP"),
        "{}",
        table.stdout_text()
    );
    shell.run(&["bench", "put", "-n", "10", "--key-size", "8", "--key-space", "100000000"]).assert_exit_code(2);
    for (args, operation) in [
        (&["lock", "-d", "300ms", "--contenders", "3"][..], "lock hand-over"),
        (&["lease", "-l", "10", "-c", "2", "-d", "200ms"], "keep-alive"),
        (&["replay", "-r", "500", "-c", "4"], "replayed event"),
        (&["lease", "-l", "300", "-c", "2", "--expire", "2s"], "put beside an expiry"),
        (&["lock", "-d", "300ms", "--contenders", "3", "--connections", "2", "--grpc"], "lock hand-over"),
        (&["lease", "-l", "10", "-c", "2", "-d", "200ms", "--grpc"], "keep-alive"),
        (&["replay", "-r", "500", "-c", "4", "--grpc"], "replayed event"),
    ] {
        let told = shell.run(&[&["bench"], args, &["-o", "json"]].concat()).assert_success().stdout_json();
        assert_eq!(told["operation"], operation);
        assert!(told["operations"].as_u64() > Some(0) && told["server_cpu_us_per_op"].is_number(), "{told}");
        assert_eq!(told["gone_after_s"].is_number(), args.contains(&"--expire"), "{told}");
    }
    shell.run(&["bench", "lease", "-l", "100000", "-c", "1", "--expire", "1s"]).assert_exit_code(7);
    // Compact the earlier history: the replay must not depend on it.
    shell.run(&["put", "x", "y"]).assert_success();
    let newest =
        shell.run(&["get", "x", "-o", "json"]).assert_success().stdout_json()["mod_revision"].as_i64().unwrap();
    shell.run(&["compact", &newest.to_string()]).assert_success();
    for door in [&[][..], &["--grpc"]] {
        let args = [&["replay", "-r", "100", "-c", "2"], door].concat();
        assert_eq!(
            shell.run(&[&["bench", "--in-place"], &args[..], &["-o", "json"]].concat()).assert_success().stdout_json()
                ["operations"],
            100
        );
    }
    let dead = format!("127.0.0.1:{}", free_port());
    shell.run(&["bench", "put", "-d", "200ms", "-c", "1", "--endpoints", &dead]).assert_exit_code(7);
}
