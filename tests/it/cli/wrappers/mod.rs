//! The commands that wrap another command or wait for something, run with the real binary. Covers signals, exit codes,
//! lost claims, and that a command ends before the next holder's begins.

mod checks;
mod outages;
mod process_trees;
mod signals;

use crate::support::{Node, check_duration, eventually, http_client};
use rustix::process::{Pid, Signal, getpgid, kill_process};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};
use tenure_test_support::process::binary;
use tenure_test_support::skip::{is_skipped_unless_linux, is_skipped_without};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const TIMEOUT: Duration = Duration::from_secs(30);

struct Fixture {
    node: Node,
    dir: tempfile::TempDir,
    http: reqwest::Client,
}

impl Fixture {
    async fn start() -> Self {
        enable_signals_for_children();
        // Start the node first: that installs the TLS provider that the HTTP client needs.
        let node = Node::start().await;
        let http = http_client();
        Self { node, dir: tempfile::tempdir().unwrap(), http }
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn spawn_cli(&self, arguments: &[&str]) -> Child {
        spawn_cli_at(self.node.address(), arguments)
    }

    async fn get_json(&self, target: &str) -> Value {
        self.http.get(format!("{}{target}", self.node.url())).send().await.unwrap().json().await.unwrap()
    }

    async fn post(&self, target: &str) -> (u16, Value) {
        let answer = self.http.post(format!("{}{target}", self.node.url())).send().await.unwrap();
        (answer.status().as_u16(), answer.json().await.unwrap())
    }

    async fn delete(&self, target: &str) -> u16 {
        self.http.delete(format!("{}{target}", self.node.url())).send().await.unwrap().status().as_u16()
    }

    async fn wait_until_lock_held(&self, lock: &str) {
        let target = format!("/v1/locks/{lock}");
        eventually("it holds", TIMEOUT, async || self.get_json(&target).await["held"] == true).await;
    }

    /// Waits until one watch stream is open. By then, the process that opened it handles signals.
    async fn wait_for_open_watch(&self) {
        let url = format!("{}/metrics", self.node.url());
        let metrics = async || self.http.get(&url).send().await.unwrap().text().await.unwrap();
        eventually("it follows", TIMEOUT, async || metrics().await.contains("tenure_watch_streams 1\n")).await;
    }

    async fn wait_for_lock_waiters(&self, lock: &str, count: usize) {
        let target = format!("/v1/locks/{lock}");
        let waiters = async || self.get_json(&target).await["waiters"].as_array().map(Vec::len) == Some(count);
        eventually("so many wait", TIMEOUT, waiters).await;
    }
}

/// Wrappers keep a signal ignored that they inherit so, as from `nohup cargo test &`. A handled one is reset for them.
pub(crate) fn enable_signals_for_children() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        for number in [Signal::HUP, Signal::INT, Signal::QUIT].map(Signal::as_raw) {
            let is_ignored = format!("trap 'exit 1' {number}; kill -{number} $$; :");
            if Command::new("sh").args(["-c", &is_ignored]).status().unwrap().success() {
                drop(tokio::signal::unix::signal(number.into()).unwrap());
            }
        }
    });
}

fn spawn_cli_at(address: &str, arguments: &[&str]) -> Child {
    let mut command = Command::new(binary());
    command.args(["--endpoints", address]).args(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn send_signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}

/// Waits for the exit, and returns the exit code, stdout and stderr.
async fn wait_for_exit(child: Child) -> (i32, String, String) {
    let pid = Pid::from_child(&child);
    let output = tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(move || child.wait_with_output().unwrap()));
    // Without the kill, the failed test would wait for the blocked thread forever.
    let output = output.await.inspect_err(|_| _ = kill_process(pid, Signal::KILL)).expect("it ends").unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (output.status.code().unwrap_or(-1), text(output.stdout), text(output.stderr))
}

fn read_lines(path: &Path) -> Vec<String> {
    std::fs::read_to_string(path).unwrap_or_default().lines().map(str::to_owned).collect()
}

async fn wait_for_line_count(path: &Path, count: usize) {
    eventually("the command has written", TIMEOUT, async || read_lines(path).len() >= count).await;
}

/// Returns a script that keeps logging the time in nanoseconds, and ignores SIGTERM.
fn build_timestamp_loop_script(log: &Path) -> String {
    format!("trap '' TERM; while :; do date +%s%N >>{}; sleep 0.02; done", log.display())
}

/// A wrapper stops its command 100 ms before its claim can expire, which only a quiet machine is sure to meet.
const NO_OVERLAP: Duration = Duration::from_nanos(1);

/// Waits until the timestamp loop that writes `log` has stopped, and returns how long it ran after `began`.
async fn measure_overlap(log: &Path, began: SystemTime) -> Duration {
    eventually("the command stops", TIMEOUT, async || {
        let written = read_lines(log).len();
        tokio::time::sleep(Duration::from_millis(300)).await;
        read_lines(log).len() == written
    })
    .await;
    read_write_time(log).duration_since(began).unwrap_or_default()
}

fn read_write_time(file: &Path) -> SystemTime {
    file.metadata().unwrap().modified().unwrap()
}

/// Starts a TCP proxy to the member. Once the returned flag is set, it silently stops forwarding.
pub(crate) async fn start_blackhole_proxy(address: String) -> (String, Arc<AtomicBool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (door, cut) = (listener.local_addr().unwrap().to_string(), Arc::new(AtomicBool::new(false)));
    let is_cut = Arc::clone(&cut);
    tokio::spawn(async move {
        while let Ok((inside, _)) = listener.accept().await {
            let (address, is_cut) = (address.clone(), Arc::clone(&is_cut));
            tokio::spawn(async move {
                let Ok(outside) = TcpStream::connect(address).await else { return };
                let (from_client, to_client) = inside.into_split();
                let (from_member, to_member) = outside.into_split();
                tokio::join!(
                    forward_until_cut(from_client, to_member, &is_cut),
                    forward_until_cut(from_member, to_client, &is_cut)
                );
            });
        }
    });
    (door, cut)
}

async fn forward_until_cut(mut from: impl AsyncReadExt + Unpin, mut to: impl AsyncWriteExt + Unpin, cut: &AtomicBool) {
    let mut buffer = vec![0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        if cut.load(Ordering::SeqCst) {
            return std::future::pending().await;
        }
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

async fn read_first_line(child: &mut Child) -> String {
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let read = tokio::task::spawn_blocking(move || {
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        (line, output.into_inner())
    });
    let (line, output) = tokio::time::timeout(TIMEOUT, read).await.unwrap().unwrap();
    child.stdout = Some(output);
    line
}

#[tokio::test(flavor = "multi_thread")]
async fn signalled_lock_waiter_leaves_the_queue() {
    let bench = Fixture::start().await;
    assert_eq!(bench.post("/v1/locks/l?ttl=60s").await.0, 200);
    for (sent, code) in [(Signal::TERM, 143), (Signal::INT, 130), (Signal::HUP, 129)] {
        let waiter = bench.spawn_cli(&["lock", "l", "--", "echo", "never"]);
        bench.wait_for_lock_waiters("l", 1).await;
        send_signal(&waiter, sent);
        let (ended_with, out, _) = wait_for_exit(waiter).await;
        assert_eq!((ended_with, out.as_str()), (code, ""), "{sent:?}");
        bench.wait_for_lock_waiters("l", 0).await;
    }
    // A holder without a command releases its lock too.
    let mut holder = bench.spawn_cli(&["lock", "free"]);
    // The member knows that the lock is held before the holder does.
    let first_line = read_first_line(&mut holder).await;
    assert!(first_line.contains("is held, token "), "{first_line}");
    send_signal(&holder, Signal::TERM);
    assert_eq!(wait_for_exit(holder).await.0, 143);
    assert_eq!(bench.get_json("/v1/locks/free").await["held"], false);
}

/// A wrapper that is cut off from the cluster stops its command before the next holder's begins, even though the
/// command ignores SIGTERM.
#[tokio::test(flavor = "multi_thread")]
async fn partitioned_holders_command_stops_before_the_next_holder_starts() {
    if is_skipped_unless_linux("a partitioned holder", "GNU date") {
        return;
    }
    let bench = Fixture::start().await;
    let (door, cut) = start_blackhole_proxy(bench.node.address().to_owned()).await;
    let (first, second) = (bench.file_path("first"), bench.file_path("second"));
    let ttl = ["--ttl", "3s", "--grace", "1s"];
    let holder = spawn_cli_at(
        &door,
        &[&["lock", "l"], &ttl[..], &["--", "sh", "-c", &build_timestamp_loop_script(&first)]].concat(),
    );
    wait_for_line_count(&first, 3).await;
    let script = format!("date +%s%N >{}", second.display());
    let next = bench.spawn_cli(&[&["lock", "l"], &ttl[..], &["--", "sh", "-c", &script]].concat());
    bench.wait_for_lock_waiters("l", 1).await;
    cut.store(true, Ordering::SeqCst);
    let (code, _, said) = wait_for_exit(holder).await;
    assert!(code == 125 && said.contains("stopping the command"), "{code} {said}");
    assert_eq!(wait_for_exit(next).await.0, 0);
    let overlap = measure_overlap(&first, read_write_time(&second)).await;
    check_duration("running beside the next holder", overlap, NO_OVERLAP);
}

/// Once the wrapper is killed, only the guard can stop the command and the processes that it moved to another session.
#[tokio::test(flavor = "multi_thread")]
async fn killed_wrappers_command_stops_before_the_next_holder_starts() {
    if is_skipped_unless_linux("a killed wrapper", "GNU date and setsid") {
        return;
    }
    let bench = Fixture::start().await;
    let (first, apart, second) = (bench.file_path("first"), bench.file_path("apart"), bench.file_path("second"));
    let ttl = ["--ttl", "3s", "--grace", "1s"];
    let script =
        format!("setsid sh -c \"{}\" & {}", build_timestamp_loop_script(&apart), build_timestamp_loop_script(&first));
    let mut holder = bench.spawn_cli(&[&["lock", "l"], &ttl[..], &["--", "sh", "-c", &script]].concat());
    wait_for_line_count(&first, 3).await;
    wait_for_line_count(&apart, 3).await;
    let script = format!("date +%s%N >{}", second.display());
    let next = bench.spawn_cli(&[&["lock", "l"], &ttl[..], &["--", "sh", "-c", &script]].concat());
    bench.wait_for_lock_waiters("l", 1).await;
    holder.kill().unwrap();
    holder.wait().unwrap();
    assert_eq!(wait_for_exit(next).await.0, 0);
    for log in [first, apart] {
        let overlap = measure_overlap(&log, read_write_time(&second)).await;
        check_duration("running beside the next holder", overlap, NO_OVERLAP);
    }
}

/// A paused wrapper's command is stopped in time. When the wrapper resumes, it does not act as if it still held the
/// lock.
#[tokio::test(flavor = "multi_thread")]
async fn paused_wrappers_command_stops_before_the_lock_is_reassigned() {
    let bench = Fixture::start().await;
    let log = bench.file_path("log");
    let holder = bench.spawn_cli(&[
        "lock",
        "l",
        "--ttl",
        "2s",
        "--grace",
        "500ms",
        "--",
        "sh",
        "-c",
        &build_timestamp_loop_script(&log),
    ]);
    wait_for_line_count(&log, 1).await;
    send_signal(&holder, Signal::STOP);
    let (status, next) = bench.post("/v1/locks/l?ttl=60s&wait=20s&owner=next").await;
    let began = SystemTime::now();
    assert_eq!((status, next["owner"].as_str()), (200, Some("next")));
    check_duration("running beside the next holder", measure_overlap(&log, began).await, NO_OVERLAP);
    send_signal(&holder, Signal::CONT);
    assert_eq!(wait_for_exit(holder).await.0, 125);
    let state = bench.get_json("/v1/locks/l").await;
    assert_eq!(state["holder"]["token"], next["token"], "it released another's claim");
}

/// Ctrl-C reaches the command once, Ctrl-Z suspends it, `fg` resumes it, and it can read from the terminal.
#[tokio::test(flavor = "multi_thread")]
async fn wrapped_command_gets_terminal_input_and_job_control() {
    if is_skipped_unless_linux("commands at a terminal", "util-linux's script") {
        return;
    }
    if is_skipped_without("script", "commands at a terminal") {
        return;
    }
    let bench = Fixture::start().await;
    let (log, said) = (bench.file_path("log"), bench.file_path("said"));
    // `script` provides the terminal, and types its standard input into it.
    let mut shell = Command::new("script");
    shell.args(["-qec", "sh -i", "/dev/null"]).env("TENURE", binary());
    shell.env("TENURE_ENDPOINTS", bench.node.address()).env("LOG", &log).env("SAID", &said).env_remove("ENV");
    let mut shell = shell.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut keys = shell.stdin.take().unwrap();
    let mut types = |text: &str| keys.write_all(text.as_bytes()).unwrap();
    let command = "trap 'echo caught >>$SAID; exit 7' INT; read line; echo $line >>$SAID; \
                   while :; do echo >>$LOG; sleep 0.02; done";
    types(&format!("\"$TENURE\" lock l -- sh -c \"{}\"\n", command.replace('$', "\\$")));
    bench.wait_until_lock_held("l").await;
    types("hello\n");
    wait_for_line_count(&log, 3).await;
    types("\x1a");
    types("echo stopped >>$SAID\n");
    wait_for_line_count(&said, 2).await;
    let written = read_lines(&log).len();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(read_lines(&log).len(), written, "it goes on in the background");
    types("fg\n");
    wait_for_line_count(&log, written + 3).await;
    types("\x03");
    wait_for_line_count(&said, 3).await;
    types("echo $? >>$SAID; exit\n");
    wait_for_line_count(&said, 4).await;
    assert_eq!(read_lines(&said), ["hello", "stopped", "caught", "7"]);
    tokio::task::spawn_blocking(move || shell.wait().unwrap()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn command_on_a_terminal_gets_ctrl_c_and_a_sigint_to_its_wrapper_once() {
    if is_skipped_unless_linux("Ctrl-C", "util-linux's script") || is_skipped_without("script", "Ctrl-C") {
        return;
    }
    let bench = Fixture::start().await;
    // With `setsid`, the terminal's signal does not reach the command.
    for prefix in ["env", "setsid"] {
        let (log, mut terminal) = (bench.file_path(prefix), Command::new("script"));
        let job = "trap 'echo INT >>$LOG' INT; echo $WRAPPER $PPID >$LOG; \
                   while [ -e $LOG ]; do sleep 0.1 & wait $!; done; :";
        let line = format!(r#"WRAPPER=$$ exec "$TENURE" lock l -- {prefix} sh -c "$JOB""#);
        terminal.args(["-qec", &line, "/dev/null"]).env("TENURE", binary()).env("JOB", job);
        terminal.env("TENURE_ENDPOINTS", bench.node.address()).env("LOG", &log);
        let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        wait_for_line_count(&log, 1).await;
        let to_pid = |text: &str| Pid::from_raw(text.parse().unwrap()).unwrap();
        let (wrapper, warden) = read_lines(&log)[0].split_once(' ').map(|(a, b)| (to_pid(a), to_pid(b))).unwrap();
        // The command may get this far before the warden runs again. Until then, Ctrl-C reaches both.
        eventually("the warden has left the group", TIMEOUT, async || getpgid(Some(warden)) == Ok(warden)).await;
        terminal.stdin.as_ref().unwrap().write_all(b"\x03").unwrap();
        wait_for_line_count(&log, 2).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert_eq!(read_lines(&log).len(), 2, "{prefix}");
        kill_process(wrapper, Signal::INT).unwrap();
        wait_for_line_count(&log, 3).await;
        std::fs::remove_file(&log).unwrap();
        assert!(tokio::task::spawn_blocking(move || terminal.wait().unwrap()).await.unwrap().success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_z_is_discarded_on_a_terminal_without_a_shell() {
    if is_skipped_unless_linux("Ctrl-Z", "util-linux's script") || is_skipped_without("script", "Ctrl-Z") {
        return;
    }
    let bench = Fixture::start().await;
    let (log, mut terminal) = (bench.file_path("log"), Command::new("script"));
    let line = r#"exec "$TENURE" lock l -- sh -c 'sleep 0.5; echo >>$LOG; read line; echo >>$LOG'"#;
    terminal.args(["-qec", line, "/dev/null"]).env("TENURE", binary());
    terminal.env("TENURE_ENDPOINTS", bench.node.address()).env("LOG", &log);
    let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    wait_for_line_count(&log, 1).await;
    terminal.stdin.as_ref().unwrap().write_all(b"\x1a\n").unwrap();
    wait_for_line_count(&log, 2).await;
    assert!(tokio::task::spawn_blocking(move || terminal.wait().unwrap()).await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn elect_campaigns_again_after_losing_its_lease_unless_once_is_set() {
    let bench = Fixture::start().await;
    let log = bench.file_path("log");
    // This command exits as soon as it is signalled.
    let script = format!(
        "echo $TENURE_ELECTION_NAME $TENURE_FENCING_TOKEN $TENURE_FENCE >>{}; while :; do sleep 0.05; done",
        log.display()
    );
    let stand = ["elect", "e", "--value", "n1:9000", "--ttl", "5s"];
    let candidate = bench.spawn_cli(&[&stand[..], &["--", "sh", "-c", &script]].concat());
    wait_for_line_count(&log, 1).await;
    let observer = bench.spawn_cli(&["elect", "e", "--observe", "-o", "ndjson"]);
    bench.wait_for_open_watch().await;
    let leader = bench.get_json("/v1/elections/e").await["leader"].clone();
    assert_eq!(leader["value"], "n1:9000");
    assert_eq!(read_lines(&log)[0], format!("e {0} election:e={0}", leader["token"]));
    let lease = format!("/v1/leases/{}", leader["lease"].as_str().unwrap());
    assert_eq!(bench.delete(&lease).await, 200);
    wait_for_line_count(&log, 2).await;
    let again = bench.get_json("/v1/elections/e").await["leader"].clone();
    assert!(again["token"].as_i64() > leader["token"].as_i64(), "{again} after {leader}");
    // On SIGTERM, the wrapper forwards the signal and resigns.
    send_signal(&candidate, Signal::TERM);
    assert_eq!(wait_for_exit(candidate).await.0, 143);
    assert_eq!(bench.get_json("/v1/elections/e").await["leader"], Value::Null);
    // SIGINT would not do: shells start background jobs with it ignored, and the observer would inherit that.
    send_signal(&observer, Signal::TERM);
    let (_, seen, _) = wait_for_exit(observer).await;
    assert!(seen.contains(&format!("\"token\":{}", again["token"])), "{seen}");

    let once = bench.spawn_cli(&[&stand[..], &["--once", "--", "sh", "-c", &script]].concat());
    wait_for_line_count(&log, 3).await;
    let leader = bench.get_json("/v1/elections/e").await["leader"].clone();
    assert_eq!(bench.delete(&format!("/v1/leases/{}", leader["lease"].as_str().unwrap())).await, 200);
    assert_eq!(wait_for_exit(once).await.0, 125);
    assert_eq!(read_lines(&log).len(), 3, "it stood again");
}

#[tokio::test(flavor = "multi_thread")]
async fn semaphore_admits_commands_up_to_its_permit_limit() {
    let bench = Fixture::start().await;
    let log = bench.file_path("log");
    let script = format!("echo $TENURE_SEMAPHORE_NAME >>{}; while :; do sleep 0.05; done", log.display());
    let take = |more: &[&str]| {
        let command = ["--", "sh", "-c", script.as_str()];
        bench.spawn_cli(&[&["sem", "s", "--limit", "3"], more, &command[..]].concat())
    };
    let (one, two) = (take(&["--permits", "2"]), take(&[]));
    wait_for_line_count(&log, 2).await;
    assert_eq!(bench.get_json("/v1/semaphores/s").await["used"], 3);
    let waiter = take(&[]);
    let waiting = async || bench.get_json("/v1/semaphores/s").await["waiters"].as_array().map(Vec::len) == Some(1);
    eventually("the third waits", TIMEOUT, waiting).await;
    assert_eq!(wait_for_exit(bench.spawn_cli(&["sem", "s", "--limit", "3", "-w", "100ms", "--", "true"])).await.0, 5);
    let (code, _, said) = wait_for_exit(bench.spawn_cli(&["sem", "s", "--limit", "4", "--", "true"])).await;
    assert!(code == 125 && said.contains('3'), "another limit: {code} {said}");
    send_signal(&two, Signal::TERM);
    assert_eq!(wait_for_exit(two).await.0, 143);
    wait_for_line_count(&log, 3).await;
    assert_eq!(read_lines(&log), ["s", "s", "s"]);
    for child in [one, waiter] {
        send_signal(&child, Signal::TERM);
        assert_eq!(wait_for_exit(child).await.0, 143);
    }
    assert_eq!(bench.get_json("/v1/semaphores/s").await["used"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn ratelimit_exits_with_5_when_the_limit_is_exhausted() {
    let bench = Fixture::start().await;
    let limit = ["ratelimit", "user:7", "--limit", "2", "--per", "1h"];
    let run = async |more: &[&str]| {
        let (code, out, _) = wait_for_exit(bench.spawn_cli(&[&limit[..], more].concat())).await;
        (code, out.trim().to_owned())
    };
    assert_eq!(run(&["-o", "value"]).await, (0, "1".to_owned()));
    assert_eq!(run(&["--peek", "-o", "value"]).await, (0, "1".to_owned()));
    assert_eq!(run(&["-o", "value"]).await, (0, "0".to_owned()));
    assert_eq!(run(&[]).await.0, 5, "as a lock that is held");
    assert_eq!(run(&["--peek", "-o", "value"]).await, (0, "0".to_owned()));
    assert_eq!(wait_for_exit(bench.spawn_cli(&["ratelimit", "user:7", "--reset"])).await.0, 0);
    assert_eq!(run(&["--cost", "2", "-o", "value"]).await, (0, "0".to_owned()));
    assert_ne!(run(&["--cost", "3"]).await.0, 0, "more than there can be");
}

/// After a watch is killed, the next one resumes after the last change that its command finished. Every change is
/// handled, and only the last one may be handled twice.
#[tokio::test(flavor = "multi_thread")]
async fn killed_watch_resumes_from_its_checkpoint_without_skipping() {
    let bench = Fixture::start().await;
    let (log, checkpoint) = (bench.file_path("log"), bench.file_path("checkpoint"));
    let script = format!("echo $TENURE_VALUE >>{}", log.display());
    let checkpoint = checkpoint.to_str().unwrap();
    let follow =
        || bench.spawn_cli(&["watch", "k", "--after", "1", "--checkpoint", checkpoint, "--", "sh", "-c", &script]);
    let put = async |value: usize| {
        let url = format!("{}/v1/kv/k", bench.node.url());
        assert!(bench.http.put(url).body(value.to_string()).send().await.unwrap().status().is_success());
    };
    for value in 0..12 {
        put(value).await;
    }
    for round in 1..4 {
        let mut watch = follow();
        wait_for_line_count(&log, 3 * round).await;
        watch.kill().unwrap();
        watch.wait().unwrap();
    }
    // Write a change that no earlier watch can have handled. Once the last watch has handled it, it also handles
    // signals.
    let last = follow();
    put(12).await;
    eventually("the last is dealt with", TIMEOUT, async || read_lines(&log).iter().any(|line| line == "12")).await;
    send_signal(&last, Signal::INT);
    assert_eq!(wait_for_exit(last).await.0, 130);
    let done: Vec<usize> = read_lines(&log).iter().map(|line| line.parse().unwrap()).collect();
    let mut next = 0;
    for value in &done {
        assert!(*value <= next, "{next} was passed over: {done:?}");
        next = next.max(value + 1);
    }
    assert_eq!(next, 13);
}
