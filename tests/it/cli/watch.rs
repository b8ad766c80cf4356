//! `tenure watch` against a real member: what it prints and runs. Restarting the member or the command must not lose or
//! repeat a change.

use crate::support::{Node, TempDataDir, eventually, http_client};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_test_support::process::binary;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdout, Command};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A running `tenure watch`, or another long-running command.
struct WatchProcess {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl WatchProcess {
    fn start(url: &str, args: &[&str]) -> Self {
        super::wrappers::enable_signals_for_children();
        let mut command = Command::new(binary());
        command.env_clear().env("PATH", "/usr/bin:/bin").env("TENURE_ENDPOINTS", url);
        command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    async fn read_line(&mut self) -> String {
        let line = tokio::time::timeout(TIMEOUT, self.lines.next_line()).await.expect("a line comes");
        line.unwrap().expect("the command goes on")
    }

    async fn wait_for_exit(mut self) -> i32 {
        let status = tokio::time::timeout(TIMEOUT, self.child.wait()).await.expect("it ends");
        status.unwrap().code().unwrap()
    }

    async fn stop_with_signal(self, signal: Signal) -> i32 {
        kill_process(Pid::from_raw(i32::try_from(self.child.id().unwrap()).unwrap()).unwrap(), signal).unwrap();
        self.wait_for_exit().await
    }
}

struct RestClient {
    url: String,
    http: reqwest::Client,
}

impl RestClient {
    fn new(url: String) -> Self {
        Self { url, http: http_client() }
    }

    async fn put(&self, key: &str, value: &str) -> i64 {
        let answer = self.http.put(format!("{}/v1/kv/{key}", self.url)).body(value.to_owned()).send().await.unwrap();
        answer.json::<Value>().await.unwrap()["revision"].as_i64().unwrap()
    }

    async fn delete(&self, key: &str) -> i64 {
        let answer = self.http.delete(format!("{}/v1/kv/{key}", self.url)).send().await.unwrap();
        answer.json::<Value>().await.unwrap()["revision"].as_i64().unwrap()
    }

    async fn compact(&self, revision: i64) {
        self.http.post(format!("{}/v1/compact?revision={revision}", self.url)).send().await.unwrap();
    }

    /// Waits until exactly `count` watches are open.
    async fn wait_for_watch_count(&self, count: usize) {
        eventually("the watch is open", TIMEOUT, async || {
            let text = self.http.get(format!("{}/metrics", self.url)).send().await.unwrap().text().await.unwrap();
            text.lines().any(|line| line == format!("tenure_watch_streams {count}"))
        })
        .await;
    }
}

/// Starts a TCP proxy whose port stays the same across member restarts. Returns its URL and its changeable target
/// address.
pub(super) async fn start_proxy(member: &Node) -> (String, Arc<Mutex<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let target = Arc::new(Mutex::new(member.address().to_owned()));
    let current = Arc::clone(&target);
    tokio::spawn(async move {
        while let Ok((mut inside, _)) = listener.accept().await {
            let address = current.lock().unwrap().clone();
            tokio::spawn(async move {
                if let Ok(mut outside) = TcpStream::connect(address).await {
                    tokio::io::copy_bidirectional(&mut inside, &mut outside).await.ok();
                }
            });
        }
    });
    (url, target)
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_prints_changes_in_every_output_format() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    let first = store.put("a/1", "one").await;
    let mut human = WatchProcess::start(&store.url, &["watch", "a/", "--prefix", "--initial"]);
    let mut json = WatchProcess::start(&store.url, &["watch", "a/1", "-o", "ndjson", "--prev"]);
    let mut value = WatchProcess::start(&store.url, &["watch", "--prefix", "a/", "-o", "value"]);
    let mut listing = WatchProcess::start(&store.url, &["ls", "a/", "--watch"]);
    assert_eq!(human.read_line().await, format!("{first} put    a/1 one"));
    assert_eq!(listing.read_line().await, "a/1");
    store.wait_for_watch_count(4).await;
    let second = store.put("a/1", "two\nlines").await;
    let third = store.delete("a/1").await;
    assert_eq!(human.read_line().await, format!("{second} put    a/1 two\\nlines"));
    assert_eq!(human.read_line().await, format!("{third} delete a/1"));
    let event: Value = serde_json::from_str(&json.read_line().await).unwrap();
    assert_eq!((event["revision"].as_i64(), event["previous"]["value"].as_str()), (Some(second), Some("one")));
    assert_eq!((value.read_line().await, value.read_line().await), ("two".to_owned(), "lines".to_owned()));
    assert_eq!(listing.read_line().await, format!("{second} put    a/1"));
    assert_eq!(listing.read_line().await, format!("{third} delete a/1"));
    assert_eq!(human.stop_with_signal(Signal::INT).await, 130);
    assert_eq!(json.stop_with_signal(Signal::TERM).await, 143);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn watch_resumes_without_gaps_after_member_restart() {
    let data = TempDataDir::new();
    let mut node = Node::start_with(&data, &[]).await;
    let (url, target) = start_proxy(&node).await;
    let mut watch = WatchProcess::start(&url, &["watch", "--prefix", "k/"]);
    let mut expected = Vec::new();
    for round in 0..3 {
        let store = RestClient::new(node.url());
        store.wait_for_watch_count(1).await;
        for at in 0..20 {
            let key = format!("k/{round}-{at}");
            expected.push(format!("{} put    {key} v", store.put(&key, "v").await));
        }
        if round == 1 {
            // A graceful stop ends the stream cleanly, whereas a kill breaks it.
            assert!(node.stop().await.success());
        } else {
            node.kill();
        }
        node = node.restart().await;
        // This change happens while the watch is disconnected.
        let store = RestClient::new(node.url());
        expected.push(format!("{} put    k/between v", store.put("k/between", "v").await));
        *target.lock().unwrap() = node.address().to_owned();
    }
    for line in expected {
        assert_eq!(watch.read_line().await, line);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_from_checkpoint_file_or_exits_9_if_compacted() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("position");
    let args = ["watch", "c", "--checkpoint", file.to_str().unwrap()];
    let mut watch = WatchProcess::start(&store.url, &args);
    store.wait_for_watch_count(1).await;
    let seen = store.put("c", "1").await;
    assert_eq!(watch.read_line().await, format!("{seen} put    c 1"));
    assert_eq!(watch.stop_with_signal(Signal::INT).await, 130);
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("{seen}\n"));
    let missed = store.put("c", "2").await;
    let mut watch = WatchProcess::start(&store.url, &args);
    assert_eq!(watch.read_line().await, format!("{missed} put    c 2"));
    assert_eq!(watch.stop_with_signal(Signal::TERM).await, 143);
    let newest = store.put("c", "3").await;
    store.compact(newest).await;
    assert_eq!(WatchProcess::start(&store.url, &args).wait_for_exit().await, 9);
    let mut watch = WatchProcess::start(&store.url, &[&args[..], &["--initial"]].concat());
    assert_eq!(watch.read_line().await, format!("{newest} put    c 3"));
    // The watch keeps writing its checkpoint file, so stop it before overwriting the file.
    assert_eq!(watch.stop_with_signal(Signal::TERM).await, 143);
    fs::write(&file, "what").unwrap();
    assert_eq!(WatchProcess::start(&store.url, &args).wait_for_exit().await, 2);
    assert_eq!(WatchProcess::start("127.0.0.1:1", &["watch", "c"]).wait_for_exit().await, 7);
}

/// Returns a shell script that appends each event to a file, along with that file and its directory.
fn build_recorder_script() -> (tempfile::TempDir, PathBuf, String) {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let script = format!(
        "read -r line; printf '%s %s %s %s prev=%s\\n%s\\n' \"$TENURE_EVENT\" \"$TENURE_KEY\" \"$TENURE_REVISION\" \"$TENURE_VALUE\" \"$TENURE_PREV_VALUE\" \"$line\" >>{}",
        log.display()
    );
    (folder, log, script)
}

async fn wait_for_log_lines(log: &PathBuf, lines: usize) -> Vec<String> {
    let read = || fs::read_to_string(log).unwrap_or_default().lines().map(str::to_owned).collect::<Vec<_>>();
    eventually("the command has run", TIMEOUT, async || read().len() >= lines).await;
    read()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_is_run_for_each_change_in_order() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    let (_folder, log, script) = build_recorder_script();
    let watch = WatchProcess::start(&store.url, &["watch", "e", "--", "sh", "-c", &script]);
    store.wait_for_watch_count(1).await;
    let first = store.put("e", "it's \"$HOME\"").await;
    let second = store.put("e", "").await;
    let third = store.delete("e").await;
    let lines = wait_for_log_lines(&log, 6).await;
    assert_eq!(lines[0], format!("put e {first} it's \"$HOME\" prev="));
    assert_eq!(lines[2], format!("put e {second}  prev=it's \"$HOME\""));
    assert_eq!(lines[4], format!("delete e {third}  prev="));
    let event: Value = serde_json::from_str(&lines[3]).unwrap();
    assert_eq!((event["type"].as_str(), event["revision"].as_i64()), (Some("put"), Some(second)));
    assert_eq!(watch.stop_with_signal(Signal::INT).await, 130);
    let missing =
        WatchProcess::start(&store.url, &["watch", "e", "--initial", "--after", "1", "--", "/no/such/command"]);
    assert_eq!(missing.wait_for_exit().await, 127);
    let closed = WatchProcess::start(&store.url, &["watch", "e", "--after", "1", "--", "/etc/passwd"]);
    assert_eq!(closed.wait_for_exit().await, 126);
}

#[tokio::test(flavor = "multi_thread")]
async fn latest_mode_runs_the_command_once_for_a_burst_of_changes() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    let (_folder, log, script) = build_recorder_script();
    let mode = ["--mode", "latest", "--debounce", "2s", "--", "sh", "-c", &script];
    let watch = WatchProcess::start(&store.url, &[&["watch", "--prefix", "m/"], &mode[..]].concat());
    store.wait_for_watch_count(1).await;
    let mut last = 0;
    for at in 0..20 {
        last = store.put("m/x", &at.to_string()).await;
    }
    let lines = wait_for_log_lines(&log, 2).await;
    assert!(lines[0].starts_with(&format!("put m/x {last} 19 ")), "{lines:?}");
    let next = store.put("m/y", "z").await;
    let lines = wait_for_log_lines(&log, 4).await;
    assert_eq!(lines.len(), 4, "one run for twenty changes: {lines:?}");
    assert!(lines[2].starts_with(&format!("put m/y {next} z ")), "{lines:?}");
    assert_eq!(watch.stop_with_signal(Signal::INT).await, 130);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_running_command_is_restarted_or_signalled_on_change() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    let (_folder, log, _) = build_recorder_script();
    let path = log.display();
    // The shell uses `wait` on a background child, so that a trap runs at once.
    let script = format!(
        "trap 'echo ended $TENURE_VALUE >>{path}; kill $!; exit' TERM; echo began $TENURE_VALUE >>{path}; sleep 60 & wait"
    );
    let watch = WatchProcess::start(
        &store.url,
        &["watch", "r", "--mode", "restart", "--debounce", "10ms", "--", "sh", "-c", &script],
    );
    store.wait_for_watch_count(1).await;
    store.put("r", "1").await;
    wait_for_log_lines(&log, 1).await;
    store.put("r", "2").await;
    assert_eq!(wait_for_log_lines(&log, 3).await, ["began 1", "ended 1", "began 2"]);
    assert_eq!(watch.stop_with_signal(Signal::TERM).await, 143);
    assert_eq!(wait_for_log_lines(&log, 4).await[3], "ended 2", "the command does not outlive the watch");
    fs::remove_file(&log).unwrap();
    let script = format!(
        "trap 'echo told >>{path}' USR1; trap 'kill $!; exit 7' HUP; echo began >>{path}; while :; do sleep 60 & wait; done"
    );
    let run = ["--debounce", "10ms", "--grace", "100ms", "--", "sh", "-c", &script];
    store.wait_for_watch_count(0).await;
    let watch = WatchProcess::start(&store.url, &[&["watch", "r", "--mode", "signal=USR1"], &run[..]].concat());
    wait_for_log_lines(&log, 1).await;
    store.wait_for_watch_count(1).await;
    store.put("r", "3").await;
    assert_eq!(wait_for_log_lines(&log, 2).await, ["began", "told"]);
    // The command does not stop on SIGTERM, so it is killed after the grace period.
    assert_eq!(watch.stop_with_signal(Signal::TERM).await, 143);
    store.wait_for_watch_count(0).await;
    let watch = WatchProcess::start(&store.url, &[&["watch", "r", "--mode", "signal=HUP"], &run[..]].concat());
    wait_for_log_lines(&log, 3).await;
    store.wait_for_watch_count(1).await;
    store.put("r", "4").await;
    assert_eq!(watch.wait_for_exit().await, 7, "the command's end is ours");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_whose_command_failed_is_offered_again() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    for mode in ["each", "latest", "restart"] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("position");
        let start = |script| {
            let options = ["watch", mode, "--checkpoint", file.to_str().unwrap(), "--mode", mode];
            WatchProcess::start(&store.url, &[&options[..], &["--", "sh", "-c", script]].concat())
        };
        store.wait_for_watch_count(0).await;
        let failing = start("exit 42");
        store.wait_for_watch_count(1).await;
        store.put(mode, "order").await;
        assert_eq!(failing.wait_for_exit().await, 42, "{mode}");
        assert_eq!(start("exit 43").wait_for_exit().await, 43, "{mode}");
        let mut working = start("echo $TENURE_VALUE");
        assert_eq!(working.read_line().await, "order", "{mode}");
        assert_eq!(working.stop_with_signal(Signal::TERM).await, 143);
    }
}
