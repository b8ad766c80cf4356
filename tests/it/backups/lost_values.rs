//! The ways to replace a value that disk damage has destroyed.

use super::continuous::wait_until_backed_up;
use crate::support::rest_client::Api;
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, binary_path, eventually};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);
const KEYS: [&str; 5] = ["app/reverted", "app/guarded", "app/restored", "app/applied", "app/deleted"];

fn build_value(key: &str) -> String {
    format!("<{key}>{}", "v".repeat(40_000))
}

fn list_files(data: &TempDataDir, extension: &str) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(data.path().join("snapshot")).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|found| found == extension)).collect()
}

/// Destroys every copy of the values of `KEYS`, and restarts the member without its backups.
async fn lose_values(mut node: Node, data: &TempDataDir, backups: &str) -> Node {
    let (api, mut snapshots) = (Api::new(&node.url()), BTreeSet::new());
    wait_until_backed_up(backups, &api.mark_log_time().await).await;
    eventually("the log is purged", TIMEOUT, async || {
        api.put("filler", &build_value("filler")).await;
        snapshots.extend(list_files(data, "snap"));
        snapshots.len() > 6
    })
    .await;
    node.stop().await;
    for path in list_files(data, "values") {
        let mut bytes = std::fs::read(&path).unwrap();
        while let Some(at) = bytes.windows(5).position(|window| window == b"<app/") {
            bytes[at] = b'!';
        }
        std::fs::write(path, bytes).unwrap();
    }
    let node = Node::start_with(data, &[]).await;
    let api = Api::new(&node.url());
    let count_lost = async || api.get("/v1/status").await["lost_keys"].as_array().map(Vec::len);
    eventually("the values are lost", TIMEOUT, async || count_lost().await == Some(KEYS.len())).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lost_values_under_one_schema_are_replaced_one_by_one() {
    let (data, scratch) = (TempDataDir::new(), TempDir::new().unwrap());
    let [backups, schema, wanted] =
        ["backups", "schema.json", "app.json"].map(|name| scratch.path().join(name).display().to_string());
    let node = Node::start_with(&data, &["--backup-to", &backups, "--snapshot-bytes=64KiB"]).await;
    let api = Api::new(&node.url());
    api.put("app/reverted", "older").await;
    let older = api.read_revision().await.to_string();
    for key in KEYS {
        api.put(key, &build_value(key)).await;
    }
    std::fs::write(&schema, r#"{"required":["applied"],"additionalProperties":{"minLength":3}}"#).unwrap();
    run_tenure(&node.url(), &["schema", "set", "app/", &schema]).assert_exit_code(0);

    let node = lose_values(node, &data, &backups).await;
    let (api, run) = (Api::new(&node.url()), |words: &[&str]| run_tenure(&node.url(), words));
    assert_eq!(api.send("PUT /v1/kv/app/other", "valid").await.1["code"], "value-lost");
    assert_eq!(api.send("PUT /v1/kv/app/applied", "x").await.1["code"], "schema-violation");

    let plan = run(&["revert", "app/reverted", "--to", &older, "--dry-run", "-o", "json"]).json();
    assert_eq!(plan["items"][0]["before"]["size"], build_value("app/reverted").len());
    run(&["revert", "app/reverted", "--to", &older, "--yes"]).assert_exit_code(0);
    assert_eq!(api.read_key("app/reverted").await.unwrap(), "older");

    let restore = |key| ["restore", "--from", &backups, "--prefix", key, "--lost-values", "--confirm", "tenure"];
    run(&restore("app/restored")).assert_exit_code(0);
    run(&["guard", "app/guarded", "--lock", "deploy"]).assert_exit_code(0);
    let refused = run(&restore("app/guarded")).stderr;
    assert!(refused.contains("lock NAME -- tenure restore"), "{refused}");
    run(&[&["lock", "deploy", "--", binary_path().to_str().unwrap()], &restore("app/guarded")[..]].concat())
        .assert_exit_code(0);
    for key in ["app/restored", "app/guarded"] {
        assert_eq!(api.read_key(key).await, Some(build_value(key)));
    }

    run(&["guard", "app/guarded", "--remove"]).assert_exit_code(0);
    std::fs::write(&wanted, r#"{"applied":"new","reverted":"older"}"#).unwrap();
    run(&["apply", &wanted, "--prefix", "app/", "--yes"]).assert_exit_code(0);
    assert_eq!(api.read_key("app/applied").await.unwrap(), "new");
    assert_eq!(api.read_key("app/deleted").await, None);
}
