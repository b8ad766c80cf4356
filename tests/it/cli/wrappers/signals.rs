//! A wrapped command gets each signal once, and inherits the signals that the wrapper inherited as ignored.

use super::{Fixture, read_lines, send_signal, wait_for_exit, wait_for_line_count};
use futures_util::future::join_all;
use rustix::process::{Pid, Signal, kill_process_group};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_test_support::process::binary;

/// Logs the signals that it gets. `wait` lets the shell handle each one at once.
const SERVER_SCRIPT: &str = r#"for s in HUP QUIT USR1 USR2; do trap "echo $s >>log" $s; done
    sleep 0.5; echo up >>log; while [ -e log ]; do sleep 1 & wait $!; done"#;

async fn assert_signals_arrive_once(bench: &Fixture, wrapper: &str, prefix: &str) {
    let folder = tempfile::tempdir().unwrap();
    let (log, mut command) = (folder.path().join("log"), Command::new("nohup"));
    command.args([binary(), "--endpoints", bench.node.address()]).args(wrapper.split(' '));
    command.args(["--", "sh", "-c", SERVER_SCRIPT]).current_dir(folder.path()).process_group(0);
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let signal_group = |signal| kill_process_group(Pid::from_child(&child), signal).unwrap();
    wait_for_line_count(&log, 1).await;
    signal_group(Signal::HUP);
    signal_group(Signal::USR1);
    wait_for_line_count(&log, 2).await;
    // The same signal as before must not be taken for a copy of it.
    for (index, signal) in [Signal::QUIT, Signal::USR1, Signal::USR2].into_iter().enumerate() {
        send_signal(&child, signal);
        wait_for_line_count(&log, 3 + index).await;
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(read_lines(&log), ["up", "USR1", "QUIT", "USR1", "USR2"], "{wrapper}");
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
