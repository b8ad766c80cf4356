//! Stores with the same cluster id, gaps and lost objects, and the drill that finds what a backup lacks.

use super::api::wait_until_restorable;
use crate::support::rest_client::Api;
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

fn copy_contents(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status().unwrap().success());
}

async fn fetch_status(node: &Node) -> Value {
    Api::new(&node.url()).request("GET", "/v1/backups", "").await.json().await.unwrap()
}

/// Writes the keys `NAME/0` and so on, and waits until they can be restored.
async fn write_keys(node: &Node, name: &str, count: u32) -> String {
    let client = Api::new(&node.url());
    for key in 0..count {
        client.put(&format!("{name}/{key}"), "v").await;
    }
    wait_until_restorable(&client).await
}

/// Returns the number of restored keys and the timeline, or the error.
fn restore(from: &str, more: &[&str]) -> Result<[u64; 2], String> {
    let data = TempDataDir::new();
    let output = run_tenure(
        "",
        &[&["restore", "-o", "json", "--from", from, "--data-dir", data.path().to_str().unwrap()], more].concat(),
    );
    if output.code != 0 {
        return Err(output.stderr);
    }
    let fields = output.json();
    Ok(["keys", "timeline"].map(|name| fields[name].as_u64().unwrap()))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn older_disk_starts_a_timeline_and_a_restore_asks_once_both_stores_write() {
    let (location, data, older) = (TempDir::new().unwrap(), TempDataDir::new(), TempDataDir::new());
    let from = location.path().to_str().unwrap();
    let mut node = Node::start_with(&data, &["--backup-to", from]).await;
    write_keys(&node, "shared", 1).await;
    node.stop().await;
    copy_contents(&data.path(), &older.path());
    let mut node = Node::start_with(&data, &["--backup-to", from]).await;
    let undone = write_keys(&node, "undone", 10).await;
    node.stop().await;

    let copy = Node::start_with(&older, &["--backup-to", from]).await;
    eventually("the copy has a timeline", TIMEOUT, async || fetch_status(&copy).await["timeline"] == 2).await;
    write_keys(&copy, "kept", 20).await;
    assert!(copy.log().concat().contains("The backups continue in timeline 2"));
    assert_eq!(restore(from, &[]), Ok([21, 2]));
    assert_eq!([restore(from, &["--at", &undone]), restore(from, &["--timeline", "1"])], [Ok([11, 1]), Ok([11, 1])]);

    let node = Node::start_with(&data, &["--backup-to", from]).await;
    write_keys(&node, "again", 1).await;
    assert!(restore(from, &[]).unwrap_err().contains("choose with --timeline"));
    assert_eq!([restore(from, &["--timeline", "1"]), restore(from, &["--timeline", "2"])], [Ok([12, 1]), Ok([21, 2])]);
    let is_warned = async || fetch_status(&node).await["warning"].to_string().contains("has written timeline 2");
    eventually("the store reports the later timeline", TIMEOUT, is_warned).await;
    assert_eq!(fetch_status(&copy).await["warning"], Value::Null);
    for (store, timeline) in [(&node, 1), (&copy, 2)] {
        assert_eq!(
            run_tenure(&store.url(), &["backup", "verify", "-o", "json"]).assert_exit_code(0).json()["timeline"],
            timeline
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore_does_not_follow_the_log_of_another_history() {
    let (data, clone) = (TempDataDir::new(), TempDataDir::new());
    let locations = [(); 2].map(|()| TempDir::new().unwrap());
    let [ours, theirs] = locations.each_ref().map(|dir| dir.path().to_str().unwrap());
    let mut node = Node::start_with(&data, &["--backup-to", ours]).await;
    write_keys(&node, "shared", 1).await;
    node.stop().await;
    copy_contents(&data.path(), &clone.path());
    write_keys(&Node::start_with(&data, &["--backup-to", ours]).await, "ours", 2).await;
    let other = Node::start_with(&clone, &["--backup-to", theirs]).await;
    write_keys(&other, "theirs", 20).await;
    let drill = run_tenure(&other.url(), &["backup", "verify", "--from", ours, "-o", "json"]).assert_exit_code(10);
    let result: Value = serde_json::from_str(&drill.stdout).unwrap();
    assert!(result["namespaces"][0]["differing_keys"].as_u64() >= Some(2), "{result}");

    // Add the later segments of the other history, which continue ours if one goes by index alone.
    let log_of = |dir: &TempDir| std::fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap().path().join("0/log");
    let list = |dir: &TempDir| {
        std::fs::read_dir(log_of(dir)).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap())
    };
    let index = |name: &str, at: usize| name.split('-').nth(at).unwrap().parse::<u64>().unwrap();
    let end = list(&locations[0]).map(|name| index(&name, 1)).max().unwrap();
    for name in list(&locations[1]).filter(|name| index(name, 1) > end) {
        // A first entry that is later than ours keeps our own last segment in the chain.
        let renamed = format!("{:020}{}", index(&name, 0).max(end + 1), &name[20..]);
        std::fs::copy(log_of(&locations[1]).join(name), log_of(&locations[0]).join(renamed)).unwrap();
    }
    assert_eq!(restore(ours, &[]), Ok([3, 1]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn moment_after_the_end_of_a_backup_is_restored_only_if_nothing_was_written_since() {
    let (location, stale) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", location.path().to_str().unwrap()]).await;
    let (client, from) = (Api::new(&node.url()), stale.path().to_str().unwrap());
    write_keys(&node, "app", 2).await;
    copy_contents(location.path(), stale.path());
    let idle = client.request("GET", "/v1/status", "").await.json::<Value>().await.unwrap()["time"].take();
    tokio::time::sleep(Duration::from_millis(50)).await;
    client.put("app/late", "1").await;
    let late = client.mark_log_time().await;

    let restore = |at: &str| run_tenure(&node.url(), &["restore", "--from", from, "--at", at, "--confirm", "tenure"]);
    assert!(restore(&late).assert_exit_code(1).stderr.contains("the backup of the namespace default ends at"));
    assert_eq!(client.read_key("app/late").await.as_deref(), Some("1"));
    let drill = run_tenure(&node.url(), &["backup", "verify", "--from", from]).assert_exit_code(10);
    assert!(drill.stdout.contains("later writes are not in the backup"), "{}", drill.stdout);
    restore(idle.as_str().unwrap()).assert_exit_code(0);
    assert_eq!(client.read_key("app/late").await, None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn newest_state_of_a_copy_that_has_stopped_growing_needs_its_time() {
    let (location, stale) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let [live, copy] = [&location, &stale].map(|dir| dir.path().to_str().unwrap());
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", live]).await;
    let run = |line: &str| run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>());
    let refuse = |options: &str, evidence: &str| {
        let said = run(&format!("restore --from {copy} {options}")).assert_exit_code(1).stderr;
        assert!(said.contains(evidence), "{options}: {said}");
        said
    };
    for line in ["ns add team", "--ns team put day monday", "put day monday"] {
        run(line).assert_exit_code(0);
    }
    write_keys(&node, "app", 1).await;
    copy_contents(location.path(), stale.path());
    run(&format!("restore --from {copy} --confirm tenure --dry-run")).assert_exit_code(0);

    run("ns add late").assert_exit_code(0);
    refuse("--confirm tenure", "the namespace late was added after that");
    run("--ns team put day friday").assert_exit_code(0);
    refuse("--ns team --confirm team", "the namespace team was written after that");
    run(&format!("restore --from {copy} --confirm tenure --all-keys")).assert_exit_code(0);
    run("put day friday").assert_exit_code(0);
    // A write from just before the command is waited for.
    run(&format!("restore --from {live} --confirm tenure --prefix day")).assert_exit_code(0);
    refuse("--confirm tenure --prefix day --dry-run", "the namespace default was written after that");
    let said = refuse("--confirm tenure", "the namespace default was written after that");
    assert_eq!(run("get day").stdout.trim(), "friday");

    let end = said.split_once("add --at ").unwrap().1.split_once(". ").unwrap().0;
    let fresh = TempDataDir::new();
    let noted = run(&format!("restore --from {copy} --data-dir {}", fresh.path().display())).assert_exit_code(0).stderr;
    assert!(noted.contains(&format!("this backup ends at {end}. If its cluster was written")), "{noted}");
    run(&format!("restore --from {copy} --confirm tenure --at {end}")).assert_exit_code(0);
    assert_eq!(run("get day").stdout.trim(), "monday");
}

fn list_images(location: &TempDir) -> Vec<PathBuf> {
    let folder = std::fs::read_dir(location.path()).unwrap().next().unwrap().unwrap().path().join("0/image");
    let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|kind| kind == "snap")).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore_that_begins_a_term_can_be_undone_and_needs_only_one_image() {
    let (location, data) = (TempDir::new().unwrap(), TempDataDir::new());
    let from = location.path().to_str().unwrap();
    let mut node = Node::start_with(&data, &["--backup-to", from]).await;
    let first = write_keys(&node, "old", 1).await;
    tokio::time::sleep(Duration::from_millis(20)).await;
    write_keys(&node, "new", 1).await;
    node.stop().await;
    let node = Node::start_with(&data, &["--backup-to", from]).await;
    let client = Api::new(&node.url());
    let idle = client.request("GET", "/v1/status", "").await.json::<Value>().await.unwrap()["time"].take();
    for (at, kept) in [(first.as_str(), None), (idle.as_str().unwrap(), Some("v"))] {
        run_tenure(&node.url(), &["restore", "--from", from, "--at", at, "--confirm", "tenure"]).assert_exit_code(0);
        assert_eq!(client.read_key("new/0").await.as_deref(), kept);
        write_keys(&node, "later", 1).await;
    }
    let images = list_images(&location).len();
    for _ in 0..4 {
        write_keys(&node, "later", 1).await;
    }
    assert!(list_images(&location).len() <= images + 1 && images <= 4, "{:?}", list_images(&location));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn truncated_image_is_reported_and_replaced() {
    let (location, data) = (TempDir::new().unwrap(), TempDataDir::new());
    let from = location.path().to_str().unwrap();
    let mut node = Node::start_with(&data, &["--backup-to", from]).await;
    write_keys(&node, "app", 2).await;
    node.stop().await;
    list_images(&location).iter().for_each(|image| std::fs::write(image, "").unwrap());
    let status = run_tenure("", &["backup", "status", "--from", from]);
    assert!(status.stderr.contains("it has 0 bytes"), "{}", status.stderr);
    let _node = Node::start_with(&data, &["--backup-to", from]).await;
    eventually("a new image restores all keys", TIMEOUT, async || restore(from, &[]) == Ok([2, 1])).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn older_image_stands_in_for_a_damaged_one() {
    let location = TempDir::new().unwrap();
    let from = location.path().to_str().unwrap();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", from, "--backup-every", "60s"]).await;
    eventually("there are two verified images", 2 * TIMEOUT, async || {
        write_keys(&node, "app", 2).await;
        let status = run_tenure(&node.url(), &["backup", "status", "-o", "ndjson"]);
        status.stdout.matches(r#""proved":true"#).count() == 2
    })
    .await;
    let status = run_tenure(&node.url(), &["backup", "status"]).stderr;
    assert!(status.starts_with("restorable from ") && status.lines().count() == 1, "{status}");

    let damage = |image: &Path| {
        let mut bytes = std::fs::read(image).unwrap();
        bytes[100] ^= 1;
        std::fs::write(image, bytes).unwrap();
        format!("/0/image/{} is damaged", image.file_name().unwrap().display())
    };
    let newest = damage(&list_images(&location).into_iter().max().unwrap());
    assert_eq!(restore(from, &[]), Ok([2, 1]));
    assert!(run_tenure(&node.url(), &["backup", "verify"]).assert_exit_code(1).stderr.contains(&newest));
    let oldest = damage(&list_images(&location).into_iter().min().unwrap());
    assert!(restore(from, &[]).unwrap_err().contains(&oldest));
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_inspect_describes_every_namespace() {
    let (node, dir) = (Node::start().await, TempDir::new().unwrap());
    let file = dir.path().join("all.snap").display().to_string();
    for line in
        ["put a 1", "ns create team", "--ns team put b 1", "--ns team put c 1", &format!("snapshot save {file}")]
    {
        run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>()).assert_exit_code(0);
    }
    let report = run_tenure("", &["snapshot", "inspect", &file, "-o", "json"]).assert_exit_code(0).json();
    let each = report["namespaces"].as_array().unwrap().iter().map(|of| json!([of["name"], of["keys"]]));
    assert_eq!(
        json!([report["keys"], report["total_keys"], each.collect::<Value>()]),
        json!([1, 3, [["default", 1], ["team", 2]]])
    );
}
