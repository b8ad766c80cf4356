//! Continuous backups, and restoring from them.

use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome};
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;
use tenure_test_support::settings::short_or_long;

const TIMEOUT: Duration = Duration::from_secs(60);

type KeyValues = BTreeMap<String, String>;

/// Returns all keys with their values, either now or as of the time `at`.
fn export_keys(node: &Node, at: Option<&str>) -> KeyValues {
    let at = at.map_or_else(Vec::new, |at| vec!["--at", at]);
    let entries = run_tenure(&node.url(), &[&["export"], &at[..]].concat()).assert_exit_code(0).stdout;
    let entries = entries.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let text = |entry: &Value, name| entry[name].as_str().map(str::to_owned);
    entries.filter_map(|entry| Some((text(&entry, "key")?, text(&entry, "value")?))).collect()
}

/// Restores a backup into a fresh directory, starts a member on it, and returns its keys.
async fn restore_and_export_keys(from: &str, more: &[&str]) -> KeyValues {
    let data = TempDataDir::new();
    let dir = data.path().display().to_string();
    run_tenure("", &[&["restore", "--from", from, "--data-dir", &dir], more].concat()).assert_exit_code(0);
    let node = Node::start_with(&data, &[]).await;
    export_keys(&node, None)
}

/// Waits until an image has been verified and the backup holds everything written before `since`.
pub(super) async fn wait_until_backed_up(from: &str, since: &str) {
    wait_for_verified_image(from, "until", since).await;
}

/// Waits for a verified image whose `end` field (`from` or `until`) is at or after `since`.
async fn wait_for_verified_image(from: &str, end: &str, since: &str) {
    eventually("the backup is up to date", TIMEOUT, async || {
        let lines = run_tenure("", &["backup", "status", "--from", from, "-o", "ndjson"]).stdout;
        let mut lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        lines.any(|line| line["proved"] == true && line[end].as_str().is_some_and(|at| at >= since))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn point_in_time_restore_matches_the_history() {
    let backups = TempDir::new().unwrap();
    let from = backups.path().join("made").display().to_string();
    let mut node = Node::start_with(&TempDataDir::new(), &["--backup-to", &format!("file://{from}")]).await;
    let client = Api::new(&node.url());
    // No moment before the first image can be restored.
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    let mut moments = Vec::new();
    for round in 0..12 {
        for key in 0..5 {
            client.put(&format!("app/{}", (round + key) % 9), &format!("{round}.{key}")).await;
        }
        let gone = client.request("DELETE", &format!("/v1/kv/app/{}", round % 9), "").await;
        assert!(gone.status().is_success());
        moments.push(client.mark_log_time().await);
        tokio::time::sleep(Duration::from_millis(60)).await;
    }
    let mut told = Vec::new();
    for at in &moments {
        told.push(export_keys(&node, Some(at)));
    }
    client.put("last", "one").await;
    let last = client.mark_log_time().await;
    wait_until_backed_up(&from, &last).await;
    node.kill();
    for (at, told) in moments.iter().zip(&told).step_by(4) {
        assert_eq!(&restore_and_export_keys(&from, &["--at", at]).await, told, "as of {at}");
    }
    let newest = restore_and_export_keys(&from, &[]).await;
    assert_eq!(newest.get("last").map(String::as_str), Some("one"));
    let unused = backups.path().join("unused").display().to_string();
    let early =
        run_tenure("", &["restore", "--from", &from, "--at", "2020-01-01", "--data-dir", &unused]).assert_exit_code(1);
    assert!(early.stderr.contains("the backups begin at"), "{}", early.stderr);
    let unnamed = run_tenure(&node.url(), &["backup", "status"]);
    assert!(unnamed.stderr.contains("name their location with --from"), "{}", unnamed.stderr);
    let mistyped = backups.path().join("mode");
    let nowhere = run_tenure("", &["backup", "status", "--from", &mistyped.display().to_string()]).assert_exit_code(1);
    assert!(nowhere.stderr.contains("no such directory") && !mistyped.exists(), "{}", nowhere.stderr);
}

/// The leader dies while clients write, and a few seconds later all disks are lost. At most one second of acknowledged
/// writes may be missing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn losing_all_disks_loses_at_most_one_second_of_writes() {
    let backups = TempDir::new().unwrap();
    let from = backups.path().display().to_string();
    let mut cluster = Cluster::start(3, &["--backup-to", &from]).await;
    let leader = cluster.wait_for_leader().await;
    let client = cluster.client((leader + 1) % 3);
    client.put("first", "1").await;
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    let (mut answered, begun) = (Vec::new(), SystemTime::now());
    let mut is_led = true;
    while begun.elapsed().unwrap() < Duration::from_secs(8) {
        if is_led && begun.elapsed().unwrap() > Duration::from_secs(2) {
            cluster.kill(leader);
            is_led = false;
        }
        let key = format!("k{}", answered.len());
        if client.put(&key, "v").await == Outcome::Done {
            answered.push((key, SystemTime::now()));
        }
    }
    let lost = SystemTime::now();
    (0..3).filter(|member| *member != leader).for_each(|member| cluster.kill(member));
    (0..3).for_each(|member| cluster.delete_data_dir(member));
    let found = restore_and_export_keys(&from, &[]).await;
    let is_due = |at: &SystemTime| lost.duration_since(*at).unwrap() > Duration::from_secs(1);
    let missing = answered.iter().filter(|(key, at)| is_due(at) && !found.contains_key(key)).count();
    assert_eq!(missing, 0, "of {} answered, {} are in the backup", answered.len(), found.len());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn running_cluster_namespace_or_prefix_is_restored_to_a_past_time() {
    let backups = TempDir::new().unwrap();
    let (from, key) = (backups.path().join("b").display().to_string(), backups.path().join("passphrase"));
    std::fs::write(&key, "correct horse battery staple\n").unwrap();
    let key = key.display().to_string();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &from, "--backup-key-file", &key]).await;
    let client = Api::new(&node.url());
    let run = |arguments: &[&str]| run_tenure(&node.url(), arguments).assert_exit_code(0);
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    run(&["namespace", "create", "team"]);
    run(&["--ns", "team", "put", "color", "blue"]);
    run(&["put", "color", "red"]);
    run(&["put", "other", "1"]);
    let then = client.mark_log_time().await;
    run(&["--ns", "team", "put", "color", "green"]);
    run(&["put", "color", "yellow"]);
    run(&["put", "other", "2"]);
    wait_until_backed_up(&from, &then).await;
    let unused = backups.path().join("unused").display().to_string();
    let sealed = run_tenure("", &["restore", "--from", &from, "--data-dir", &unused]).assert_exit_code(1);
    assert!(sealed.stderr.contains("--backup-key-file"), "{}", sealed.stderr);
    let back = ["restore", "--from", &from, "--backup-key-file", &key, "--at", &then, "--confirm"];
    run(&[&["--ns", "team"], &back[..], &["team"]].concat());
    assert_eq!(run(&["--ns", "team", "get", "color"]).stdout.trim(), "blue");
    assert_eq!(client.read_key("color").await.as_deref(), Some("yellow"), "only the namespace went back");
    run(&["put", "colors/new", "pink"]);
    run(&[&back[..], &["tenure", "--prefix", "color"]].concat());
    let held = |other: &str| {
        KeyValues::from([("color", "red"), ("other", other)].map(|(key, value)| (key.to_owned(), value.to_owned())))
    };
    assert_eq!(export_keys(&node, None), held("2"));
    run(&["put", "color", "yellow"]);
    let replaced = client.mark_log_time().await;
    run(&[&back[..], &["tenure"]].concat());
    assert_eq!(export_keys(&node, None), held("1"));
    // Later writes are backed up too, once there is an image of the restored state.
    wait_for_verified_image(&from, "from", &replaced).await;
    run(&["put", "color", "white"]);
    run(&["put", "color", "black"]);
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    let data = TempDataDir::new();
    let dir = data.path().display().to_string();
    run_tenure("", &["restore", "--from", &from, "--backup-key-file", &key, "--data-dir", &dir]).assert_exit_code(0);
    let again = Node::start_with(&data, &[]).await;
    assert_eq!(Api::new(&again.url()).read_key("color").await.as_deref(), Some("black"));
    let data = TempDataDir::new();
    let dir = data.path().display().to_string();
    let restore =
        ["--ns", "team", "restore", "--from", &from, "--backup-key-file", &key, "--data-dir", &dir, "-o", "json"];
    let restored = run_tenure("", &restore).assert_exit_code(0).json();
    assert_eq!(restored["backup_revision"], run(&["--ns", "team", "ls", "-o", "json"]).json()["revision"]);
    let alone = Node::start_with(&data, &[]).await;
    assert_eq!(
        export_keys(&alone, None),
        KeyValues::from([("color".to_owned(), "blue".to_owned())]),
        "a store of its own"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn prefix_is_restored_at_one_revision_and_only_if_confirmed() {
    let dir = TempDir::new().unwrap();
    let from = dir.path().display().to_string();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &from]).await;
    let client = Api::new(&node.url());
    let items: Vec<_> = (0..300).map(|at| serde_json::json!({"key": format!("app/{at}"), "value": "1"})).collect();
    client
        .expect_status(200, "POST /v1/apply", &serde_json::json!({"prefix": "app/", "items": items}).to_string())
        .await;
    let before = client.mark_log_time().await;
    client.expect_status(200, "DELETE /v1/kv?prefix=app/1", "").await;
    client.expect_status(200, "DELETE /v1/kv?prefix=app/2", "").await;
    client.put("app/extra", "1").await;
    wait_until_backed_up(&from, &client.mark_log_time().await).await;

    let restore = |confirm| {
        run_tenure(
            &node.url(),
            &["restore", "--from", &from, "--at", &before, "--prefix", "app/", "--confirm", confirm],
        )
    };
    let revision = client.read_revision().await.as_i64().unwrap();
    assert!(restore("yes").assert_exit_code(4).stderr.contains("--confirm tenure"));
    assert!(restore("tenure").assert_exit_code(0).stdout.contains("wrote 222 keys, deleted 1 key"));
    assert_eq!(client.read_revision().await, revision + 1);
    assert_eq!(client.get("/v1/kv?prefix=app/&count_only").await["count"], 300);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn prefix_is_restored_without_its_secrets_unless_they_are_asked_for() {
    let dir = TempDir::new().unwrap();
    let from = dir.path().display().to_string();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &from]).await;
    let client = Api::new(&node.url());
    let run = |line: &str| run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>()).assert_exit_code(0);
    let run_all = |lines: &str| lines.split("; ").for_each(|line| drop(run(line)));
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    // This many keys need an apply, which must leave the same keys alone as a transaction.
    let items: Vec<_> = (0..200).map(|at| serde_json::json!({"key": format!("app/n/{at}"), "value": "1"})).collect();
    let apply = serde_json::json!({"prefix": "app/", "items": items});
    client.expect_status(200, "POST /v1/apply", &apply.to_string()).await;
    run_all("secret add app/rotated; secret add app/unmarked; put app/twin short --ttl 1h");
    run_all("put app/rotated leaked; put app/unmarked leaked; put app/late leaked");
    let before = client.mark_log_time().await;
    run_all("put app/rotated new; secret add app/late; del app/late; del app/unmarked; secret remove app/unmarked");
    run_all("del app/twin; put app/twin permanent; del --prefix app/n/ --yes; put other 1; compact --keep-revisions 0");
    wait_until_backed_up(&from, &client.mark_log_time().await).await;

    let restore = format!("restore --from {from} --at {before} --confirm tenure -o json --prefix app/");
    run_tenure(&node.url(), &restore.split(' ').collect::<Vec<_>>()).assert_exit_code(1);
    let done: Value = serde_json::from_str(&run(&format!("{restore} --skip-secrets")).stdout).unwrap();
    assert_eq!(done["skipped_secrets"], serde_json::json!(["app/late", "app/rotated", "app/unmarked"]));
    assert_eq!(done["written"], 200);
    for (key, value) in [("rotated", Some("new")), ("late", None), ("unmarked", None), ("twin", Some("permanent"))] {
        assert_eq!(client.read_key(&format!("app/{key}")).await.as_deref(), value, "{key}");
    }
    run(&format!("{restore}rotated"));
    assert_eq!(client.read_key("app/rotated").await.as_deref(), Some("leaked"));
    run(&format!("{restore} --include-secrets"));
    assert_eq!(client.read_key("app/unmarked").await.as_deref(), Some("leaked"));
    assert!(!run("log app/").stdout.contains("leaked"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn namespace_is_not_restored_from_before_it_existed() {
    let dir = TempDir::new().unwrap();
    let [from, file, unused] =
        ["backups", "before.snap", "unused"].map(|name| dir.path().join(name).display().to_string());
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &from]).await;
    let client = Api::new(&node.url());
    let in_team = |node: &Node, arguments: &[&str]| run_tenure(&node.url(), &[&["--ns", "team"], arguments].concat());
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    client.put("secret", "of default").await;
    let before = client.mark_log_time().await;
    run_tenure(&node.url(), &["snapshot", "save", &file]).assert_exit_code(0);
    run_tenure(&node.url(), &["ns", "create", "team"]).assert_exit_code(0);
    in_team(&node, &["put", "mine", "1"]).assert_exit_code(0);
    wait_until_backed_up(&from, &client.mark_log_time().await).await;

    for target in [&["--confirm", "team"][..], &["--confirm", "team", "--prefix", "s"], &["--data-dir", &unused]] {
        let refused = in_team(&node, &[&["restore", "--from", &from, "--at", &before], target].concat());
        assert!(refused.assert_exit_code(1).stderr.contains("the namespace team did not exist"));
    }
    let from_file = ["snapshot", "restore", &file, "--confirm", "team"];
    let refused = in_team(&node, &from_file).stderr;
    assert!(refused.contains("has no namespace team"), "{refused}");
    assert_eq!(in_team(&node, &["ls"]).assert_exit_code(0).stdout.trim(), "mine");

    // Another cluster may take the file in as one of its namespaces.
    let other = Node::start().await;
    run_tenure(&other.url(), &["ns", "create", "team"]).assert_exit_code(0);
    in_team(&other, &from_file).assert_exit_code(0);
    assert_eq!(in_team(&other, &["get", "secret"]).stdout.trim(), "of default");
}

/// The location is left as it is when a leader ships a restore's log entry, and stops before it adds the image.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn next_leader_adds_the_image_that_a_restore_needs() {
    let dir = TempDir::new().unwrap();
    let [from, file] = ["backups", "saved.snap"].map(|name| dir.path().join(name).display().to_string());
    let data = TempDataDir::new();
    let mut node = Node::start_with(&data, &["--backup-to", &from]).await;
    let client = Api::new(&node.url());
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    let cluster = std::fs::read_dir(&from).unwrap().next().unwrap().unwrap().path();
    let list_images = || std::fs::read_dir(cluster.join("0/image")).unwrap().map(|entry| entry.unwrap().path());
    let earlier: Vec<_> = list_images().collect();
    run_tenure(&node.url(), &["snapshot", "save", &file]).assert_exit_code(0);
    let replaced = client.mark_log_time().await;
    run_tenure(&node.url(), &["snapshot", "restore", &file, "--confirm", "tenure"]).assert_exit_code(0);
    wait_for_verified_image(&from, "from", &replaced).await;
    node.kill();
    list_images().filter(|path| !earlier.contains(path)).for_each(|path| std::fs::remove_file(path).unwrap());

    let node = Node::start_with(&data, &["--backup-to", &from]).await;
    let client = Api::new(&node.url());
    client.put("after", "1").await;
    wait_for_verified_image(&from, "from", &replaced).await;
    wait_until_backed_up(&from, &client.mark_log_time().await).await;
    assert_eq!(restore_and_export_keys(&from, &[]).await, KeyValues::from([("after".to_owned(), "1".to_owned())]));
}

/// Backups resume after a kill, whichever step it interrupted.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn backups_stay_complete_across_repeated_kills() {
    let backups = TempDir::new().unwrap();
    let from = backups.path().display().to_string();
    let settings = ["--backup-to", &from, "--snapshot-bytes", "8KiB", "--backup-every", "60s"];
    let data = TempDataDir::new();
    let mut written = KeyValues::new();
    for round in (0..12_u64).step_by(short_or_long(3, 1)) {
        let mut node = Node::start_with(&data, &settings).await;
        let client = Api::new(&node.url());
        let ends = SystemTime::now() + Duration::from_millis(30 + 67 * round);
        while SystemTime::now() < ends {
            let (key, value) = (format!("k{}", written.len()), "v".repeat(500));
            assert_eq!(client.put(&key, &value).await, Outcome::Done);
            written.insert(key, value);
        }
        node.kill();
    }
    let node = Node::start_with(&data, &settings).await;
    let client = Api::new(&node.url());
    client.put("last", "1").await;
    let last = client.mark_log_time().await;
    wait_until_backed_up(&from, &last).await;
    let found = restore_and_export_keys(&from, &[]).await;
    let missing = written.iter().filter(|(key, value)| found.get(*key) != Some(value)).count();
    assert_eq!(missing, 0, "of {}", written.len());
}

/// The fixture was written by the first release that had continuous backups.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn backups_in_the_first_released_format_can_be_restored() {
    let from = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/backups/format-1");
    let expected = [("app/color", "red"), ("app/size", "7")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(restore_and_export_keys(from, &[]).await, KeyValues::from(expected.clone()));
    let early = restore_and_export_keys(from, &["--at", "2026-12-23T20:25:03.012Z"]).await;
    assert_eq!(early, KeyValues::from([("app/color".to_owned(), "blue".to_owned())]));
}
