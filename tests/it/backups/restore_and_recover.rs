//! Operator tasks other than membership changes: restoring onto a running cluster, and recovering from a lost quorum.

use crate::support::members::Cluster;
use crate::support::rest_client::Outcome;
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually, http_client};
use reqwest::StatusCode;
use serde_json::Value;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const RESTORE_PATH: &str = "/v1/restore?confirm=tenure";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn online_restore_replaces_all_data_on_every_member() {
    let mut cluster = Cluster::start(3, &[]).await;
    let first = cluster.client(0);
    assert_eq!(first.put("kept", "old").await, Outcome::Done);
    let leased = first.request("PUT", "/v1/kv/leased?ttl=1h", "v").await;
    assert!(leased.status().is_success());
    let locked = first.request("POST", "/v1/locks/deploy?owner=me&ttl=1h", "").await;
    assert!(locked.status().is_success(), "{}", locked.text().await.unwrap());
    let backup = first.get_bytes("/v1/snapshot").await;
    assert_eq!(first.put("kept", "new").await, Outcome::Done);
    assert_eq!(first.put("gone", "v").await, Outcome::Done);
    let before = cluster.status(0).await["revision"].as_i64().unwrap();
    let watch = format!("/v1/watch?prefix=&after={before}&wait=30s");
    let watcher = cluster.client(2);
    let (watched, restored) = tokio::join!(watcher.request("GET", &watch, ""), async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        // A restore also works through a follower.
        let through = (cluster.wait_for_leader().await + 1) % 3;
        cluster.client(through).post_bytes(RESTORE_PATH, backup.clone()).await
    });
    assert_eq!(restored.status(), StatusCode::OK, "{}", restored.text().await.unwrap());
    let revision = restored.json::<Value>().await.unwrap()["revision"].as_i64().unwrap();
    assert!(revision > before, "the revision went from {before} to {revision}");
    assert_eq!(watched.status(), StatusCode::GONE, "a watcher of the former history is told");
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    for member in 0..3 {
        let client = cluster.client(member);
        assert_eq!(client.read_key("kept").await.as_deref(), Some("old"));
        assert_eq!((client.read_key("gone").await, client.read_key("leased").await.as_deref()), (None, Some("v")));
        let locks = client.request("GET", "/v1/locks", "").await.text().await.unwrap();
        assert!(locks.contains(r#""owner":"me""#), "the holder has lost its lock: {locks}");
        let old = client.request("GET", &format!("/v1/kv/kept?revision={before}"), "").await;
        assert_eq!(old.status(), StatusCode::GONE);
    }
    assert_eq!(first.put("after", "v").await, Outcome::Done);
    // After a kill, members return to the same state: they apply the restore entry again, from the staged backup file.
    for member in 0..3 {
        cluster.kill(member);
    }
    for member in 0..3 {
        cluster.launch(member);
    }
    cluster.wait_until_ready(&[0, 1, 2]).await;
    assert_eq!(cluster.client(1).read_key("kept").await.as_deref(), Some("old"));
    assert_eq!(cluster.client(1).read_key("after").await.as_deref(), Some("v"));
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore_requires_a_quorum_and_an_absent_learner_catches_up_later() {
    let mut cluster = Cluster::start(1, &[]).await;
    let learner = cluster.join_new_member().await;
    let first = cluster.client(0);
    assert_eq!(first.put("kept", "old").await, Outcome::Done);
    let backup = first.get_bytes("/v1/snapshot").await;
    assert_eq!(first.put("kept", "new").await, Outcome::Done);
    cluster.kill(learner);
    let restored = first.post_bytes(RESTORE_PATH, backup.clone()).await;
    assert_eq!(restored.status(), StatusCode::OK, "{}", restored.text().await.unwrap());
    cluster.restart(learner).await;
    let client = cluster.client(learner);
    eventually("the learner has it too", TIMEOUT, async || client.read_key("kept").await.as_deref() == Some("old"))
        .await;
    cluster.assert_same_state_hash(&[0, learner]).await;
    // Nothing changes unless a majority of the voters has the backup.
    let promoted = first.request("POST", &format!("/v1/cluster/members/n{}/promote", learner + 1), "").await;
    assert_eq!(promoted.status(), StatusCode::OK, "{}", promoted.text().await.unwrap());
    let third = cluster.join_new_member().await;
    let promoted = first.request("POST", &format!("/v1/cluster/members/n{}/promote", third + 1), "").await;
    assert_eq!(promoted.status(), StatusCode::OK, "{}", promoted.text().await.unwrap());
    let leader = cluster.wait_for_leader().await;
    let lost = [(leader + 1) % 3, (leader + 2) % 3];
    assert_eq!(cluster.client(leader).put("kept", "newest").await, Outcome::Done);
    lost.into_iter().for_each(|member| cluster.kill(member));
    let refused = cluster.client(leader).post_bytes(RESTORE_PATH, backup).await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    let problem: Value = refused.json().await.unwrap();
    assert_eq!((&problem["code"], &problem["applied"]), (&"no-leader".into(), &"no".into()), "{problem}");
    assert!(lost.iter().all(|member| problem["detail"].to_string().contains(&format!("n{}", member + 1))), "{problem}");
    cluster.restart(lost[0]).await;
    assert_eq!(cluster.client(leader).read_key("kept").await.as_deref(), Some("newest"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn a_lost_quorum_is_recovered_from_one_member() {
    let mut cluster = Cluster::start(3, &["--snapshot-bytes", "1MiB"]).await;
    let value = "v".repeat(20_000);
    for i in 0..150 {
        assert_eq!(cluster.client(i % 3).put(&format!("k{i}"), &value).await, Outcome::Done);
    }
    let leased = cluster.client(0).request("PUT", "/v1/kv/leased?ttl=1h", "v").await;
    assert!(leased.status().is_success());
    assert_eq!(cluster.client(0).put("last", "v").await, Outcome::Done);
    let revision = cluster.status(0).await["revision"].as_i64().unwrap();
    let left = cluster.wait_for_leader().await;
    for member in 0..3 {
        cluster.kill(member);
    }
    let old = cluster.data_dir(left).display().to_string();
    let data = TempDataDir::new();
    let new = data.path().display().to_string();
    let run_offline = |arguments: &[&str]| run_tenure(&cluster.client_address(left), arguments);
    let hint = run_offline(&["recover", "--data-dir", &old, "--into", &new]).assert_exit_code(2).stderr;
    assert!(hint.contains("--force-new-cluster"), "{hint}");
    let recover = ["recover", "--data-dir", &old, "--into", &new, "--name", "n9", "--force-new-cluster"];
    let warned = run_offline(&recover).assert_exit_code(0).stderr;
    assert!(warned.contains("this member are lost") && warned.contains("do not restart"), "{warned}");
    let again = run_offline(&recover).assert_exit_code(1).stderr;
    assert!(again.contains("not empty"), "{again}");
    let node = Node::start_with(&data, &["--name", "n9"]).await;
    let http = http_client();
    let get = async |target: &str| http.get(format!("{}{target}", node.url())).send().await.unwrap();
    for i in 0..150 {
        assert_eq!(get(&format!("/v1/kv/k{i}")).await.text().await.unwrap(), value, "k{i}");
    }
    assert_eq!(get("/v1/kv/last").await.status(), StatusCode::OK);
    assert_eq!(get("/v1/kv/leased").await.status(), StatusCode::OK);
    let status: Value = get("/v1/status").await.json().await.unwrap();
    assert!(status["revision"].as_i64().unwrap() > revision, "{status}");
    // The source data directory is untouched.
    cluster.launch(left);
    eventually("the old member starts", TIMEOUT, async || cluster.log(left).lines().count() > 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_into_a_directory_names_the_namespaces_whose_tokens_return() {
    let node = Node::start_with(&TempDataDir::new(), &[]).await;
    let run = |arguments: &[&str]| run_tenure(&node.url(), arguments).assert_exit_code(0);
    let scratch = tempfile::tempdir().unwrap();
    let save_and_restore = |name: &str| {
        let dir = scratch.path().join(name).display().to_string();
        let file = format!("{dir}.snap");
        run(&["snapshot", "save", &file]);
        run(&["snapshot", "restore", &file, "--data-dir", &dir]).stderr
    };
    run(&["ns", "add", "team"]);
    let without_tokens = save_and_restore("before");
    assert!(!without_tokens.replace("fencing token", "").contains("token"), "{without_tokens}");
    run(&["--ns", "team", "token", "add", "ci", "--role", "reader"]);
    let with_tokens = save_and_restore("after");
    assert!(with_tokens.contains("`tenure token ls` in these namespaces: team\n"), "{with_tokens}");
}
