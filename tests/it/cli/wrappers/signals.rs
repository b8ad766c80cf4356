//! No signal is lost, whether the wrapper is blocked or is process 1. A wrapped command inherits the signals that the
//! wrapper inherited as ignored.

use super::{Fixture, TIMEOUT, read_lines, send_signal, wait_for_exit, wait_for_line_count};
use crate::support::eventually;
use futures_util::future::join_all;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_test_support::process::binary;
use tenure_test_support::skip::{is_skipped_unless_linux, print_skipped};

/// Logs the signals that it gets. `wait` lets the shell handle each one at once.
const SERVER_SCRIPT: &str = r#"for s in HUP QUIT USR1 USR2; do trap "echo $s >>log" $s; done
    sleep 0.5; echo up >>log; while [ -e log ]; do sleep 1 & wait $!; done"#;

fn list_children(parent: u32) -> Vec<u32> {
    let children = std::fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")).unwrap();
    children.split_whitespace().map(|child| child.parse().unwrap()).collect()
}

fn kill(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid.try_into().unwrap()).unwrap(), signal).unwrap();
}

async fn assert_signals_arrive_once(bench: &Fixture, wrapper: &str, prefix: &str) {
    let folder = tempfile::tempdir().unwrap();
    let (log, mut command) = (folder.path().join("log"), Command::new("nohup"));
    command.args([binary(), "--endpoints", bench.node.address()]).args(wrapper.split(' '));
    command.args(["--", "sh", "-c", SERVER_SCRIPT]).current_dir(folder.path()).process_group(0);
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let signal_group = |signal| kill_process_group(Pid::from_child(&child), signal).unwrap();
    wait_for_line_count(&log, 1).await;
    signal_group(Signal::HUP);
    // The second SIGUSR1 must not be taken for a copy of the first.
    for (index, signal) in [Signal::USR1, Signal::QUIT, Signal::USR1, Signal::USR2].into_iter().enumerate() {
        send_signal(&child, signal);
        wait_for_line_count(&log, 2 + index).await;
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(read_lines(&log), ["up", "USR1", "QUIT", "USR1", "USR2"], "{wrapper}");
    signal_group(Signal::USR1);
    wait_for_line_count(&log, 6).await;
    if cfg!(target_os = "linux") {
        assert_eq!(list_children(child.id()).len(), 1, "{wrapper}: one warden does all");
    }
    assert_eq!(bench.get_json(&format!("/v1/kv?prefix={prefix}&count_only")).await["count"], 1, "{wrapper}");
    send_signal(&child, Signal::TERM);
    assert_eq!(wait_for_exit(child).await.0, 143, "{wrapper}");
}

#[tokio::test(flavor = "multi_thread")]
async fn command_gets_each_signal_once_unless_it_is_ignored() {
    let bench = Fixture::start().await;
    assert_eq!(wait_for_exit(bench.spawn_cli(&["put", "app/a", "1"])).await.0, 0);
    let wrappers = [
        ("lock l", "_tenure/locks/l/"),
        ("lease hold --put held=1", "held"),
        ("register web/1", "services/web/"),
        ("run --prefix app/", "app/"),
    ];
    join_all(wrappers.map(|(wrapper, prefix)| assert_signals_arrive_once(&bench, wrapper, prefix))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_terminal_only_the_wrapper_passes_on_a_signal_to_its_group() {
    if is_skipped_unless_linux("leaving the terminal", "setsid") {
        return;
    }
    let bench = Fixture::start().await;
    let (log, mut command) = (bench.file_path("log"), Command::new("setsid"));
    command.args([binary(), "--endpoints", bench.node.address(), "lock", "l", "--", "sh", "-c", SERVER_SCRIPT]);
    let mut child = command.current_dir(log.parent().unwrap()).stdout(Stdio::null()).spawn().unwrap();
    let signal_group = |signal| kill_process_group(Pid::from_child(&child), signal).unwrap();
    wait_for_line_count(&log, 1).await;
    let script = Pid::from_raw(list_children(list_children(child.id())[0])[0].try_into().unwrap()).unwrap();
    // While the wrapper is paused, a copy from the group would arrive alone, and could not merge with the forwarded one.
    send_signal(&child, Signal::STOP);
    signal_group(Signal::USR1);
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(read_lines(&log), ["up"]);
    send_signal(&child, Signal::CONT);
    wait_for_line_count(&log, 2).await;

    signal_group(Signal::KILL);
    child.wait().unwrap();
    eventually("the command has ended", TIMEOUT, async || test_kill_process(script).is_err()).await;
    assert_eq!(read_lines(&log), ["up", "USR1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn sigint_to_the_group_stops_a_bash_script() {
    if is_skipped_unless_linux("leaving the terminal", "setsid") {
        return;
    }
    let bench = Fixture::start().await;
    let (log, mut command) = (bench.file_path("log"), Command::new("setsid"));
    let script = "sh -c 'echo first >>log; exec sleep 5'; echo second >>log";
    command.args([binary(), "--endpoints", bench.node.address(), "lock", "l", "--", "bash", "-c", script]);
    let child = command.current_dir(log.parent().unwrap()).spawn().unwrap();
    wait_for_line_count(&log, 1).await;
    kill_process_group(Pid::from_child(&child), Signal::INT).unwrap();
    assert_eq!(wait_for_exit(child).await.0, 130);
    assert_eq!(read_lines(&log), ["first"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_to_the_wrapper_and_its_warden_reaches_the_command() {
    if is_skipped_unless_linux("finding the warden", "/proc") {
        return;
    }
    let bench = Fixture::start().await;
    let (log, mut command) = (bench.file_path("log"), Command::new(binary()));
    command.args(["--endpoints", bench.node.address(), "lock", "l", "--", "sh", "-c", "echo >$0; exec sleep 100"]);
    // Whatever systemd has started inherits this, and it says nothing about who else gets a signal.
    let child = command.arg(&log).env("INVOCATION_ID", "1").process_group(0).spawn().unwrap();
    wait_for_line_count(&log, 1).await;
    let warden = list_children(child.id())[0];
    // Pause the warden, or it may exit after the first signal, and sending the second fails.
    kill(warden, Signal::STOP);
    send_signal(&child, Signal::TERM);
    kill(warden, Signal::TERM);
    kill(warden, Signal::CONT);
    assert_eq!(wait_for_exit(child).await.0, 143);
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_ends_a_watch_whose_output_nobody_reads() {
    let bench = Fixture::start().await;
    bench.http.put(format!("{}/v1/kv/big", bench.node.url())).body("x".repeat(500_000)).send().await.unwrap();
    let mut watch = bench.spawn_cli(&["watch", "big", "--initial"]);
    // The rest of the value does not fit into the pipe.
    std::io::Read::read_exact(watch.stdout.as_mut().unwrap(), &mut [0]).unwrap();
    send_signal(&watch, Signal::TERM);
    eventually("it exits", TIMEOUT, async || watch.try_wait().unwrap().is_some()).await;
    assert_eq!(watch.wait().unwrap().code(), Some(143));
}

/// `unshare` leaves the outer `/proc` and a process group without an id.
#[tokio::test(flavor = "multi_thread")]
async fn process_one_reaps_orphans_and_obeys_sigterm() {
    const UNSHARE: [&str; 4] = ["--map-root-user", "--pid", "--fork", "--kill-child"];
    if !Command::new("unshare").args(UNSHARE).arg("true").output().is_ok_and(|output| output.status.success()) {
        return print_skipped("process 1", "it needs `unshare` with user namespaces");
    }
    let bench = Fixture::start().await;
    assert_eq!(wait_for_exit(bench.spawn_cli(&["put", "k", "1"])).await.0, 0);
    let run = async |name: &str, arguments: &str, script: &str| {
        let (log, mut command) = (bench.file_path(name), Command::new("unshare"));
        command.args(UNSHARE).args([binary(), "--endpoints", bench.node.address()]).args(arguments.split(' '));
        command.args(["--", "sh", "-c", script].iter().filter(|_| !script.is_empty()));
        let child = command.stdout(std::fs::File::create(&log).unwrap()).spawn().unwrap();
        wait_for_line_count(&log, 1).await;
        let first = list_children(child.id())[0];
        let expected = usize::from(name == "lock");
        eventually("no zombie is left", TIMEOUT, async || list_children(first).len() == expected).await;
        kill(first, Signal::TERM);
        assert_eq!(wait_for_exit(child).await.0, 143, "{name}");
    };
    run("daemon", "watch k --initial", "(sleep 0.3; echo) &").await;
    run("lock", "lock l", "sleep 1000 & echo; wait").await;
    run("no-handler", "ls --watch", "").await;
}
