//! A store with much history reads it from its newest snapshot, and no longer keeps it in sled.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tenure_test_support::node::{Node, TempDataDir};
use tenure_test_support::run::run_tenure;
use tenure_test_support::wait::eventually;

const MARKER: &str = "leaked-51c0ffee";
const PATIENCE: Duration = Duration::from_secs(300);
/// About 32 MiB, in values that are too small for value files.
const LOAD: &str = "bench put --in-place --grpc --random-values --txn=100 --clients=2 --value-size=800 --keys=sequential \
                    --key-space=40000 --count=40000";

fn run(node: &Node, command: &str) -> String {
    let arguments: Vec<_> = command.split_whitespace().chain(["--timeout=60s"]).collect();
    run_tenure(&node.url(), &arguments).assert_exit_code(0).stdout
}

fn run_shell(dir: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-c", script]).current_dir(dir).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// An engine is full at 24 MiB, and sled would take twice as much for the whole load.
async fn wait_until_sled_has_one_engine(data: &TempDataDir) {
    let measure_mib = || run_shell(&data.path(), "du -sm state | cut -f1").parse::<u64>().unwrap();
    eventually("sled has only its newest engine", PATIENCE, async || measure_mib() < 30).await;
}

/// A snapshot is written at a low priority, so on a busy machine it can take longer than one request waits.
async fn write_snapshot(node: &Node, data: &TempDataDir) -> PathBuf {
    eventually("a snapshot is written", PATIENCE, async || node.get_raw("/v1/snapshot").status == 200).await;
    data.path().join(run_shell(&data.path(), "ls snapshot/*.snap | tail -n 1"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn history_leaves_sled_and_survives_damage_an_erasure_and_a_kill() {
    let data = TempDataDir::new();
    let node = Node::start_with(&data, &["--value-cache-bytes=1MiB"]).await;
    run(&node, &format!("put secret {MARKER}"));
    run(&node, LOAD);
    let keys = run(&node, "export b/");
    assert_eq!(keys.lines().count(), 40_000);

    write_snapshot(&node, &data).await;
    wait_until_sled_has_one_engine(&data).await;
    run(&node, "put secret replaced");
    let newest = std::fs::File::options().write(true).open(write_snapshot(&node, &data).await).unwrap();
    // The trimmer runs twice a second, and moves the store on to the newest snapshot.
    tokio::time::sleep(Duration::from_secs(2)).await;

    // The member is alone, so the only other copy is in its older snapshot.
    newest.write_all_at(&vec![0; 8 << 20], 10 << 20).unwrap();
    let url = node.url();
    let meet_damage = std::thread::spawn(move || drop(run_tenure(&url, &["export", "b/", "--timeout=60s"])));
    eventually("the member is not ready", PATIENCE, async || node.get_raw("/readyz/values-damaged").status == 503)
        .await;
    eventually("the member is ready", PATIENCE, async || node.get_raw("/readyz").status == 200).await;
    assert!(run(&node, "export b/") == keys);
    meet_damage.join().unwrap();
    assert!(node.log().iter().any(|line| line.contains("found damaged data")));

    run(&node, "compact --erase --yes");
    assert_eq!(run_shell(&data.path(), &format!("LC_ALL=C grep -rlF {MARKER} .")), "");
    wait_until_sled_has_one_engine(&data).await;
    assert!(run(&node, "export b/") == keys);
    assert!(run(&node.restart().await, "export b/") == keys);
}
