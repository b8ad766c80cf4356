//! Ends every wrapper in every way. No process of an interrupted command may outlive the claim or the wrapper.

use super::{Fixture, TIMEOUT, read_lines, send_signal, wait_for_line_count};
use crate::support::eventually;
use futures_util::future::join_all;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tenure_test_support::process::binary;
use tenure_test_support::skip::is_skipped_unless_linux;

/// A step that records its process id, and that only SIGKILL or the end of the test stops.
const STEP_SCRIPT: &str =
    "trap '' TERM INT HUP QUIT USR1 USR2; echo $$ >>steps; while [ -e steps ]; do sleep 0.5; done";
/// A job with three steps: two in a pipeline, and an orphan in its own session.
const JOB_SCRIPT: &str = r#"ulimit -c 0; echo $$ >job; (setsid sh -c "$STEP" &); sh -c "$STEP" | sh -c "$STEP" & wait"#;
const STEP_COUNT: usize = 3;

#[derive(Debug, Clone, Copy)]
enum Interruption {
    Wrapper(Signal),
    /// The whole process group gets the signal, as from a terminal or a service manager.
    Group(Signal),
    /// The job catches the signal and exits with 0.
    Caught(Signal),
    Job(Signal),
}

const INTERRUPTIONS: [Interruption; 12] = [
    Interruption::Wrapper(Signal::TERM),
    Interruption::Wrapper(Signal::INT),
    Interruption::Wrapper(Signal::HUP),
    Interruption::Wrapper(Signal::QUIT),
    Interruption::Wrapper(Signal::USR1),
    Interruption::Wrapper(Signal::USR2),
    Interruption::Wrapper(Signal::KILL),
    Interruption::Group(Signal::TERM),
    Interruption::Group(Signal::INT),
    Interruption::Caught(Signal::INT),
    Interruption::Job(Signal::TERM),
    Interruption::Job(Signal::KILL),
];

fn spawn_wrapper(bench: &Fixture, folder: &Path, wrapper: &str, job: &str) -> Child {
    let mut command = Command::new(binary());
    command.args(["--endpoints", bench.node.address()]).args(wrapper.split(' '));
    command.args(["--grace", "500ms", "--", "sh", "-c", job]).env("STEP", STEP_SCRIPT).current_dir(folder);
    command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

fn read_pids(file: &Path) -> Vec<Pid> {
    read_lines(file).iter().map(|line| Pid::from_raw(line.parse().unwrap()).unwrap()).collect()
}

fn is_any_running(pids: &[Pid]) -> bool {
    pids.iter().any(|pid| test_kill_process(*pid).is_ok())
}

/// `claim` is the prefix of the keys that must outlive the steps.
async fn assert_interruption_stops_all_steps(
    bench: &Fixture,
    wrapper: String,
    claim: Option<String>,
    ending: Interruption,
) {
    let (folder, case) = (tempfile::tempdir().unwrap(), format!("{wrapper}: {ending:?}"));
    let trap = if matches!(ending, Interruption::Caught(_)) { "trap 'exit 0' INT;" } else { "" };
    let mut child = spawn_wrapper(bench, folder.path(), &wrapper, &format!("{trap} {JOB_SCRIPT}"));
    wait_for_line_count(&folder.path().join("steps"), STEP_COUNT).await;
    let steps = read_pids(&folder.path().join("steps"));
    match ending {
        Interruption::Wrapper(sent) => send_signal(&child, sent),
        Interruption::Group(sent) | Interruption::Caught(sent) => {
            kill_process_group(Pid::from_child(&child), sent).unwrap()
        }
        Interruption::Job(sent) => kill_process(read_pids(&folder.path().join("job"))[0], sent).unwrap(),
    }
    // A lease that is held by a connection ends with the wrapper's process.
    let claim =
        claim.filter(|_| !(wrapper.starts_with("lease") && matches!(ending, Interruption::Wrapper(Signal::KILL))));
    eventually(&case, TIMEOUT, async || {
        let has_exited = child.try_wait().unwrap().is_some_and(|status| status.code().is_some());
        let is_released = match &claim {
            Some(prefix) => bench.get_json(&format!("/v1/kv?prefix={prefix}&count_only")).await["count"] == 0,
            None => false,
        };
        let is_running = is_any_running(&steps);
        assert!(!(is_running && (has_exited || is_released)), "{case}: a step runs on");
        !is_running
    })
    .await;
    child.kill().unwrap();
    child.wait().unwrap();
}

async fn put_watched_key(bench: &Fixture) {
    bench.http.put(format!("{}/v1/kv/k", bench.node.url())).send().await.unwrap().error_for_status().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn interrupting_a_command_stops_its_whole_process_tree() {
    if is_skipped_unless_linux("stopping orphans", "a subreaper and setsid") {
        return;
    }
    let bench = Fixture::start().await;
    put_watched_key(&bench).await;
    for (wrapper, claim) in [
        ("lock NAME", Some("_tenure/locks/NAME/")),
        ("sem NAME --limit 1", Some("_tenure/semaphores/NAME/")),
        ("elect NAME --value v", Some("_tenure/elections/NAME/")),
        ("lease hold --put NAME/k=v", Some("NAME/")),
        // An instance is deregistered first, so that it gets no more traffic.
        ("register web/NAME 127.0.0.1:80", None),
        ("watch k --initial --mode restart", None),
        ("watch k --initial --mode each", None),
        ("watch k --mode signal=HUP", None),
    ] {
        let cases = INTERRUPTIONS.into_iter().enumerate().map(|(at, ending)| {
            let named = |text: &str| text.replace("NAME", &format!("n{at}"));
            assert_interruption_stops_all_steps(&bench, named(wrapper), claim.map(named), ending)
        });
        join_all(cases).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_restart_waits_for_all_processes_of_the_previous_run() {
    if is_skipped_unless_linux("stopping orphans", "a subreaper and setsid") {
        return;
    }
    let bench = Fixture::start().await;
    put_watched_key(&bench).await;
    let mut watch = spawn_wrapper(&bench, bench.dir.path(), "watch k --initial --mode restart", JOB_SCRIPT);
    wait_for_line_count(&bench.file_path("steps"), STEP_COUNT).await;
    let first = read_pids(&bench.file_path("steps"));
    put_watched_key(&bench).await;
    wait_for_line_count(&bench.file_path("steps"), STEP_COUNT + 1).await;
    assert!(!is_any_running(&first));
    send_signal(&watch, Signal::TERM);
    assert_eq!(watch.wait().unwrap().code(), Some(143));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_is_not_interrupted_may_leave_a_daemon() {
    let bench = Fixture::start().await;
    let mut holder = spawn_wrapper(&bench, bench.dir.path(), "lock deploy", r#"sh -c "$STEP" & exit 3"#);
    assert_eq!(holder.wait().unwrap().code(), Some(3));
    wait_for_line_count(&bench.file_path("steps"), 1).await;
    assert!(is_any_running(&read_pids(&bench.file_path("steps"))));
}
