//! `tenure compact --erase`. The tests search the data directories for a marker.

use super::{HOLDER, RELAY, RelayPair, add_group, create_namespace, get_with_retries, send_with_retries};
use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::run::{CommandOutput, run_tenure};
use serde_json::json;
use std::path::Path;
use std::process::Command;

const MARKER: &str = "leaked-7f3a9c51";
const INCOMPLETE: i32 = 10;

/// Returns the files that contain the marker, one on each line.
fn find_marker(dir: &Path) -> String {
    let found = Command::new("grep").env("LC_ALL", "C").args(["-rlF", MARKER, "."]).current_dir(dir).output();
    String::from_utf8(found.unwrap().stdout).unwrap()
}

#[track_caller]
fn assert_erased(cluster: &Cluster, members: &[usize]) {
    for member in members {
        assert_eq!(find_marker(&cluster.data_dir(*member)), "", "VIOLATION: member {member} still has the marker");
    }
}

fn run(cluster: &Cluster, member: usize, arguments: &[&str]) -> CommandOutput {
    run_tenure(&format!("http://{}", cluster.client_address(member)), arguments)
}

fn erase(cluster: &Cluster, member: usize, more: &[&str]) -> CommandOutput {
    run(cluster, member, &[&["compact", "--erase", "--yes"], more].concat())
}

pub(super) async fn connect(cluster: &Cluster, member: usize) -> Api {
    let api = Api::new(&cluster.client_address(member));
    eventually("feature level 5", TIMEOUT, async || api.get("/v1/status").await["feature_level"].as_u64() >= Some(5))
        .await;
    api
}

async fn write(api: &Api, request: &str, body: &str) {
    let (status, answer) = send_with_retries(api, request, body).await;
    assert!(status < 300, "{request}: {answer}");
}

/// Writes the marker into a block whose other records stay live, so that trimming keeps the block.
async fn leak(api: &Api, namespace: &str, key: &str) {
    write(api, &format!("PUT /v1/kv/{key}?ns={namespace}"), MARKER).await;
    for number in 0..8 {
        write(api, &format!("PUT /v1/kv/{key}-{number}?ns={namespace}"), &"x".repeat(4_000)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn value_leaves_every_kind_of_file_and_all_else_stays() {
    let mut cluster = Cluster::start(1, &[]).await;
    let (api, dir) = (connect(&cluster, 0).await, cluster.data_dir(0));
    leak(&api, "default", "in-snapshot").await;
    create_namespace(&api, "gone", None).await;
    leak(&api, "gone", "key").await;
    let backup = cluster.client(0).get_bytes("/v1/snapshot?ns=gone").await;
    let restored = cluster.client(0).post_bytes("/v1/restore?ns=gone&confirm=gone", backup).await;
    assert_eq!(restored.status(), 200, "{:?}", restored.text().await);
    cluster.client(0).get_bytes("/v1/snapshot").await;
    cluster.kill(0);
    cluster.restart(0).await;
    leak(&api, "default", "in-sled").await;
    write(&api, "PUT /v1/kv/in-tail", MARKER).await;
    let _watches = [api.open("GET /v1/watch?prefix=&ns=gone", "").await, api.open("GET /v1/watch?prefix=", "").await];
    write(&api, "DELETE /v1/namespaces/gone?confirm=gone", "").await;
    let once = api.with_header("idempotency-key", "once");
    let first = once.expect_status(200, "PUT /v1/kv/in-sled?prev", "new").await;
    write(&api.with_header("tenure-message", MARKER), "DELETE /v1/kv/in-snapshot", "").await;
    write(&api, "DELETE /v1/kv/in-tail", "").await;
    let revision = api.read_revision().await.to_string();
    write(&api, "PUT /v1/kv/in-sled", "newer").await;
    for scratch in ["backup", "backup-dry-run"] {
        std::fs::create_dir(dir.join(scratch)).unwrap();
        std::fs::write(dir.join(scratch).join("image"), MARKER).unwrap();
    }
    run(&cluster, 0, &["compact", &revision]).assert_exit_code(0);
    eventually("the marker is in every kind of file", TIMEOUT, async || {
        let files = find_marker(&dir);
        [".wal", ".snap", ".staged", "state/"].iter().all(|kind| files.contains(kind))
    })
    .await;
    let before = api.get("/v1/kv?prefix=").await;

    let erased = erase(&cluster, 0, &[&revision]).assert_exit_code(0);
    assert!(erased.stdout.contains("n1: erased") && erased.stderr.contains("n1: catching up"));
    assert_erased(&cluster, &[0]);
    // This would write out whatever was left in the tail.
    write(&api, "PUT /v1/kv/later", &"x".repeat(300_000)).await;
    write(&api, "DELETE /v1/kv/later", "").await;
    for _ in 0..2 {
        assert_eq!(api.get("/v1/kv?prefix=").await["items"], before["items"]);
        let earlier = run(&cluster, 0, &["get", "in-sled", "--rev", &revision]).assert_exit_code(0);
        assert_eq!(earlier.stdout.trim(), "new");
        assert_eq!(once.expect_status(200, "PUT /v1/kv/in-sled?prev", "new").await["revision"], first["revision"]);
        assert_erased(&cluster, &[0]);
        cluster.kill(0);
        cluster.restart(0).await;
    }
    assert_eq!(api.get("/v1/erase").await["state"], "incomplete", "a restarted member vouches for nothing");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn incomplete_erasure_is_reported_after_a_restart_until_one_succeeds() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.wait_for_leader().await;
    let is_reported = |cluster: &Cluster| run(cluster, 0, &["doctor"]).stdout.contains("erasure is incomplete");
    cluster.kill(2);
    cluster.wait_for_leader().await;
    run(&cluster, 0, &["compact", "--erase", "--yes"]).assert_exit_code(10);
    cluster.kill(0);
    cluster.restart(0).await;
    cluster.restart(2).await;
    cluster.wait_for_leader().await;
    assert!(is_reported(&cluster));
    run(&cluster, 1, &["compact", "--erase", "--yes"]).assert_exit_code(0);
    cluster.kill(0);
    cluster.restart(0).await;
    cluster.wait_for_leader().await;
    assert!(!is_reported(&cluster));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn value_leaves_the_value_files_although_a_member_needs_the_log() {
    let mut cluster = Cluster::start(3, &["--snapshot-bytes=64KiB"]).await;
    let leader = cluster.wait_for_leader().await;
    let (api, dir, down) = (connect(&cluster, leader).await, cluster.data_dir(leader), (leader + 1) % 3);
    for number in 0..8 {
        leak(&api, "default", &format!("key{number}")).await;
    }
    eventually("the marker is in a value file", TIMEOUT, async || find_marker(&dir).contains(".values")).await;
    cluster.kill(down);
    for number in 0..8 {
        write(&api, &format!("DELETE /v1/kv/key{number}"), "").await;
    }
    write(&api, "PUT /v1/kv/later", "").await;
    let before = api.get("/v1/kv?prefix=").await;
    erase(&cluster, leader, &[]).assert_exit_code(INCOMPLETE);
    assert_erased(&cluster, &[leader]);
    cluster.restart(down).await;
    erase(&cluster, down, &[]).assert_exit_code(0);
    assert_erased(&cluster, &[0, 1, 2]);
    cluster.kill(down);
    cluster.restart(down).await;
    assert_eq!(
        get_with_retries(&Api::new(&cluster.client_address(down)), "/v1/kv?prefix=").await["items"],
        before["items"]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_that_is_down_is_named_and_erased_by_the_next_run() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let (follower, down) = ((leader + 1) % 3, (leader + 2) % 3);
    let api = connect(&cluster, leader).await;
    leak(&api, "default", "key").await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.kill(down);
    write(&api.with_header("idempotency-key", "once"), "DELETE /v1/kv/key?prev", "").await;
    let failed = erase(&cluster, follower, &[]).assert_exit_code(INCOMPLETE);
    assert!(failed.stderr.contains(&format!(": n{} may still hold", down + 1)), "{}", failed.stdout);
    assert_erased(&cluster, &[leader, follower]);
    assert_ne!(find_marker(&cluster.data_dir(down)), "");
    cluster.restart(down).await;
    assert_eq!(erase(&cluster, down, &["-o", "json"]).assert_exit_code(0).json()["state"], "done");
    assert_erased(&cluster, &[0, 1, 2]);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn followers_finish_under_writes_when_the_leader_crashes() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let api = connect(&cluster, others[0]).await;
    leak(&api, "default", "key").await;
    for request in ["DELETE /v1/kv/key", "POST /v1/compact?keep_revisions=0", "POST /v1/erase", "POST /v1/erase"] {
        write(&api, request, "").await;
    }
    cluster.kill(leader);
    eventually("the erasure ends", 3 * TIMEOUT, async || {
        write(&api, "PUT /v1/kv/busy", &"y".repeat(5_000)).await;
        get_with_retries(&api, "/v1/erase").await["state"] == "incomplete"
    })
    .await;
    assert_erased(&cluster, &others);
    cluster.restart(leader).await;
    let read_state = async || get_with_retries(&api, "/v1/erase").await["members"][leader]["state"].clone();
    // The polls above have made the follower pause between its dials.
    eventually("the former leader answers", TIMEOUT, async || read_state().await != "unreachable").await;
    assert_eq!(read_state().await, "incomplete");
    erase(&cluster, leader, &[]).assert_exit_code(0);
    assert_erased(&cluster, &[0, 1, 2]);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn value_leaves_the_former_group_and_a_learner_but_not_the_backups() {
    let backups = tempfile::tempdir().unwrap();
    let location = backups.path().to_str().unwrap();
    let RelayPair { cluster, relay, .. } = RelayPair::start(&["--backup-to", location], &[]).await;
    create_namespace(&relay, "moved", Some(0)).await;
    leak(&relay, "moved", "key").await;
    leak(&relay, "team", "key").await;
    write(&relay, "POST /v1/namespaces/moved/move?timeout=30s", r#"{"group":1}"#).await;
    write(&relay.with_header("idempotency-key", "once"), "PUT /v1/kv/key?ns=moved&prev", "new").await;
    write(&relay, "DELETE /v1/namespaces/team?confirm=team", "").await;
    let status = erase(&cluster, RELAY, &["--ns", "moved", "-o", "json"]).assert_exit_code(0).json();
    assert_erased(&cluster, &[RELAY, HOLDER]);
    assert_eq!(status["backups"], json!([location]));
    assert_ne!(find_marker(backups.path()), "");
    assert!([RELAY, HOLDER].iter().all(|member| !cluster.log(*member).contains("log has a gap")));
    assert_eq!(relay.get("/v1/status").await["compacted_revision"], 0, "only one namespace is compacted");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lost_replica_is_deleted_unless_it_may_be_the_only_copy() {
    let mut cluster = Cluster::start(3, &[]).await;
    let api = connect(&cluster, 0).await;
    for (name, members) in [("shared", &["n1", "n2", "n3"][..]), ("alone", &["n3"])] {
        create_namespace(&api, name, Some(add_group(&api, members).await)).await;
        leak(&api, name, "key").await;
    }
    write(&api, "DELETE /v1/kv/key?ns=shared", "").await;
    let replica = get_with_retries(&api, "/v1/groups/1").await["replicas"][2]["id"].clone();
    cluster.terminate(2).await;
    for group in ["group/1", "group/2"] {
        for file in ["wal/IDENTITY", "wal/IDENTITY.crc"] {
            std::fs::remove_file(cluster.data_dir(2).join(group).join(file)).unwrap();
        }
    }
    cluster.launch(2);
    eventually("n3 has rejoined group 1", 3 * TIMEOUT, async || {
        let groups = get_with_retries(&api, "/v1/groups").await["groups"].take();
        groups[1]["state"] == "ready" && groups[1]["replicas"][2]["id"] != replica && groups[2]["state"] == "lost"
    })
    .await;
    let said = erase(&cluster, 0, &["--ns", "shared"]).assert_exit_code(INCOMPLETE).stdout;
    assert!(said.contains("n3: deleted the lost replica") && said.contains("the only copy"), "{said}");
    assert_erased(&cluster, &[0, 1]);
    let left = find_marker(&cluster.data_dir(2));
    assert!(!left.is_empty() && left.lines().all(|file| file.contains("2.lost.")), "{left}");
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_is_audited_once() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("audit");
    let mut cluster = Cluster::start(1, &["--audit-log", log.to_str().unwrap()]).await;
    erase(&cluster, 0, &[]).assert_exit_code(0);
    cluster.stop().await;
    let lines = std::fs::read_to_string(log).unwrap();
    let count = |operation| lines.matches(&format!(r#""operation":"{operation}""#)).count();
    assert_eq!(["compact", "eraseStart", "eraseGet"].map(count), [1, 1, 0], "{lines}");
}
