//! Records three continuous backups, and what the release restores from them. `released::buckets` later repeats those
//! restores.
//!
//! `identity` covers a store's whole life, so its data is replayed from the log. A copy of an earlier disk adds a second
//! timeline to it. `plain` begins later, so its images hold the data. `passphrase` is of another, nearly empty store.
//! The members that write it and the second timeline encrypt their data directories, with a key that is not kept.

use super::encrypted::{write_backup_key, write_data_key};
use super::{
    RELEASE, SMALL_SNAPSHOT_FLAG, SMALL_VALUE_BYTES, add_second_group, assert_has_value_file, assert_not_recorded,
    format_one_per_line, query_restored_contents, set_up, write_large_values, write_sample_data,
};
use crate::released::buckets::{FOLDER, RESTORES_FILE, Restore};
use crate::released::data::{
    Endpoint, SERVER_FLAGS, build_root_request, copy_data_dir, download_backup, find_files, send_as_root,
    wait_for_current_level,
};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Map, Value, json};
use std::path::Path;
use std::time::Duration;
use tempfile::{NamedTempFile, TempDir};
use tenure_test_support::process::PROCESS_TIMEOUT;

/// Long enough for all groups to upload their logs, and for an idle group to be reported, which takes two rounds of
/// three seconds. No request tells that in every release. The restores show whether it was enough.
const UPLOAD_PAUSE: Duration = Duration::from_secs(10);
/// Keeps writes apart, although the log times of two groups differ slightly.
const STAGE_PAUSE: Duration = Duration::from_millis(100);

fn copy_folder(from: &Path, to: &Path) {
    copy_data_dir(from, to, |from, to| std::fs::write(to, std::fs::read(from).unwrap()).unwrap());
}

/// Starts the store with backups to `bucket`, and waits for the first image.
async fn start_with_backups(data: &TempDataDir, bucket: &Path, more_flags: &[&str]) -> Node {
    let key_file = bucket.with_extension("key");
    let mut flags =
        [SERVER_FLAGS, &[SMALL_SNAPSHOT_FLAG, "--backup-to", bucket.to_str().unwrap()], more_flags].concat();
    if key_file.exists() {
        flags.extend(["--backup-key-file", key_file.to_str().unwrap()]);
    }
    let node = Node::start_with(data, &flags).await;
    wait_for_current_level(&node, "default").await;
    tokio::time::sleep(UPLOAD_PAUSE).await;
    node
}

async fn stop_after_upload(mut node: Node) {
    tokio::time::sleep(UPLOAD_PAUSE).await;
    let status = send_as_root(&node, "GET /v1/backups").await;
    assert!(status["images"][0]["verified"] == true && status["warning"].is_null(), "{status}");
    assert!(node.stop().await.success());
}

/// Sets the key `stage` in the namespace `default`, and returns the log time of that write.
async fn mark_stage(node: &Node, stage: &str) -> String {
    tokio::time::sleep(STAGE_PAUSE).await;
    send_as_root(node, &format!("PUT /v1/kv/stage {stage}")).await;
    tokio::time::sleep(STAGE_PAUSE).await;
    send_as_root(node, "GET /v1/history/stage?limit=1").await["items"][0]["at"].as_str().unwrap().to_owned()
}

/// Like `mark_stage`, after a write to the second group.
async fn mark_stage_in_both_groups(node: &Node, stage: &str) -> String {
    send_as_root(node, &format!("PUT /v1/kv/color?ns=placed {stage}")).await;
    mark_stage(node, stage).await
}

async fn read_text(node: &impl Endpoint, target: &str) -> String {
    build_root_request(node, "GET", target).send().await.unwrap().text().await.unwrap()
}

/// A restore to record, and the writes that it must end with.
struct Plan<'a> {
    name: &'a str,
    bucket: &'a str,
    options: Vec<&'a str>,
    stage: &'a str,
    /// The last stage that wrote to the second group, or `None` before there was one.
    second_group_stage: Option<&'a str>,
}

/// Restores with the release, stores the responses of the restored store, and returns the entry for `RESTORES_FILE`.
async fn record_restore(plan: &Plan<'_>) -> Value {
    let mut restore = Restore {
        bucket: plan.bucket.to_owned(),
        options: plan.options.iter().map(|&option| option.to_owned()).collect(),
        report: Value::Null,
        contents: format!("{}.json", plan.name),
    };
    let data = TempDataDir::new();
    restore.report = restore.run_into_dir(&RELEASE, &data);
    // These describe the new directory, and not the backup.
    restore.report.as_object_mut().unwrap().retain(|name, _| name != "into" && name != "revision");
    let node = Node::start_with(&data, SERVER_FLAGS).await;
    assert_eq!(read_text(&node, "/v1/kv/stage").await, plan.stage, "{}", plan.name);
    if let Some(stage) = plan.second_group_stage {
        assert_eq!(read_text(&node, "/v1/kv/color?ns=placed").await, stage, "{}", plan.name);
    }
    let listed = send_as_root(&node, "GET /v1/namespaces").await;
    let names = listed["namespaces"].as_array().unwrap().iter().map(|namespace| namespace["name"].as_str().unwrap());
    let contents = query_restored_contents(&node, &Vec::from_iter(names.filter(|name| *name != "default"))).await;
    std::fs::write(RELEASE.file_path(FOLDER).join(&restore.contents), format_one_per_line(&contents)).unwrap();
    json!(restore)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes tests/released; run once for each release"]
async fn record_continuous_backups() {
    assert_not_recorded(FOLDER);
    let has_timelines = RELEASE.version() >= [0, 4, 0];
    let (root, data, older) = (TempDir::new().unwrap(), TempDataDir::new(), TempDataDir::new());
    let [identity, plain, passphrase] = ["identity", "plain", "passphrase"].map(|name| root.path().join(name));
    write_backup_key(&identity.with_extension("key"));
    std::fs::write(passphrase.with_extension("key"), "this passphrase protects nothing\n").unwrap();
    let data_key = NamedTempFile::new().unwrap();
    write_data_key(data_key.path());
    let encryption = ["--encryption-key-file", data_key.path().to_str().unwrap()];
    let encryption: &[&str] = if RELEASE.version() >= [0, 8, 0] { &encryption } else { &[] };

    let node = start_with_backups(&data, &identity, &[]).await;
    set_up(&node).await;
    write_large_values(&node, "early", SMALL_VALUE_BYTES).await;
    write_sample_data(&node, "early", "1").await;
    let before_groups = mark_stage(&node, "one-group").await;
    add_second_group(&node, &["d1"]).await;
    // The download leaves a snapshot, so that the later images are made from value files.
    download_backup(&node).await;
    stop_after_upload(node).await;
    assert_has_value_file(&data.path());
    copy_folder(&data.path(), &older.path());

    let node = start_with_backups(&data, &identity, &[]).await;
    mark_stage_in_both_groups(&node, "late").await;
    tokio::time::sleep(UPLOAD_PAUSE).await;
    let while_idle = mark_stage(&node, "idle").await;
    mark_stage(&node, "end").await;
    stop_after_upload(node).await;
    let idle_notices = find_files(&identity, ".json");
    assert!(RELEASE.version() < [0, 5, 0] || !idle_notices.is_empty(), "no idle notice");

    if has_timelines {
        let node = start_with_backups(&older, &identity, encryption).await;
        let has_timeline = async || send_as_root(&node, "GET /v1/backups").await["timeline"] == 2;
        eventually("the older disk has a timeline", PROCESS_TIMEOUT, has_timeline).await;
        mark_stage_in_both_groups(&node, "second-timeline").await;
        stop_after_upload(node).await;
    }
    let node = start_with_backups(&data, &plain, &[]).await;
    mark_stage_in_both_groups(&node, "plain").await;
    stop_after_upload(node).await;

    let node = start_with_backups(&TempDataDir::new(), &passphrase, encryption).await;
    set_up(&node).await;
    // `query_all_contents` asks for the history of these keys.
    send_as_root(&node, "PUT /v1/kv/explained x").await;
    send_as_root(&node, "PUT /v1/kv/early/0?ns=large x").await;
    mark_stage(&node, "passphrase").await;
    stop_after_upload(node).await;
    copy_folder(root.path(), &RELEASE.file_path(FOLDER));

    let plan =
        |name, bucket, options, stage, second_group_stage| Plan { name, bucket, options, stage, second_group_stage };
    let mut plans = vec![
        plan("one-group", "identity", vec!["--at", &before_groups], "one-group", None),
        plan("idle-group", "identity", vec!["--at", &while_idle, "--keep-leases"], "idle", Some("late")),
        plan("plain", "plain", vec!["--keep-leases"], "plain", Some("plain")),
        plan("passphrase", "passphrase", vec![], "passphrase", None),
    ];
    if has_timelines {
        plans.push(plan("first-timeline", "identity", vec!["--timeline", "1"], "end", Some("late")));
        plans.push(plan("latest", "identity", vec![], "second-timeline", Some("second-timeline")));
    } else {
        plans.push(plan("latest", "identity", vec![], "end", Some("late")));
    }
    let mut restores = Map::new();
    for plan in &plans {
        restores.insert(plan.name.to_owned(), record_restore(plan).await);
    }
    std::fs::write(RELEASE.file_path(FOLDER).join(RESTORES_FILE), format_one_per_line(&restores)).unwrap();
}
