//! `GET /v1/backups` and `POST /v1/backups/dry-run`, with a directory as the backup location.

use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome};
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually, http_client};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::process::binary;

const TIMEOUT: Duration = Duration::from_secs(60);
const DRY_RUN: &str = "/v1/backups/dry-run";
const PASSWORD: &str = "correct horse battery staple";

async fn fetch_status(client: &Api) -> Value {
    let response = client.request("GET", "/v1/backups", "").await;
    assert_eq!(response.status(), 200);
    response.json().await.unwrap()
}

/// Waits until the backup holds all writes so far, and returns a time that is later than they are.
pub(crate) async fn wait_until_restorable(client: &Api) -> String {
    let now = client.mark_log_time().await;
    eventually("the backup is up to date", TIMEOUT, async || {
        let status = fetch_status(client).await;
        status["images"][0]["verified"] == true && status["restorable"]["to"].as_str() >= Some(now.as_str())
    })
    .await;
    now
}

async fn dry_run(client: &Api, query: &str, expected: u16) -> Value {
    let response = client.request("POST", &format!("{DRY_RUN}?{query}"), "").await;
    let (status, body) = (response.status(), response.json::<Value>().await.unwrap());
    assert_eq!(status, expected, "{query}: {body}");
    body
}

#[track_caller]
fn assert_contains(text: &Value, part: &str) {
    assert!(text.as_str().is_some_and(|text| text.contains(part)), "no `{part}` in {text}");
}

fn counts(result: &Value) -> [u64; 4] {
    ["written", "deleted", "unchanged", "left_alone"].map(|name| result[name].as_u64().unwrap())
}

/// Runs the command of a dry run in a shell, as a user who pastes it would.
fn run_suggested_command(node: &Node, result: &Value) -> Value {
    let arguments = result["command"].as_str().unwrap().strip_prefix("tenure ").unwrap();
    let line = format!("\"$0\" --endpoints {} -o json {arguments}", node.url());
    let output = Command::new("/bin/sh").env_clear().args(["-c", &line, binary()]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// A new cluster adds a second image after a minute if its first is older than its first write.
fn resize_images(location: &Path, new_size: fn(u64) -> u64) {
    let cluster = std::fs::read_dir(location).unwrap().next().unwrap().unwrap().path();
    let files = std::fs::read_dir(cluster.join("0/image")).unwrap().map(|entry| entry.unwrap().path());
    for file in files.filter(|file| file.to_string_lossy().ends_with(".snap.age")) {
        let image = std::fs::File::options().write(true).open(file).unwrap();
        image.set_len(new_size(image.metadata().unwrap().len())).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_backups_says_how_to_set_them_up() {
    let node = Node::start().await;
    let client = Api::new(&node.url());
    assert_eq!(fetch_status(&client).await, json!({ "enabled": false }));
    assert_contains(&dry_run(&client, "", 412).await["hint"], "--backup-to");
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_predicts_what_its_command_does() {
    let (backups, data) = (TempDir::new().unwrap(), TempDataDir::new());
    let location = backups.path().join("it's here").display().to_string();
    let node = Node::start_with(&data, &["--backup-to", &location]).await;
    let client = Api::new(&node.url());
    let put = async |key: &str, value: &str| assert_eq!(client.put(key, value).await, Outcome::Done);
    wait_until_restorable(&client).await;
    for (key, value) in [("app/changed", "old"), ("app/gone", "was"), ("app/same", "1"), ("other", "old")] {
        put(key, value).await;
    }
    put("app/long", &"€".repeat(2_000)).await;
    let then = client.mark_log_time().await;
    for key in ["app/changed", "app/long", "app/new", "app/leased?ttl=1h", "other"] {
        put(key, "new").await;
    }
    assert!(client.request("DELETE", "/v1/kv/app/gone", "").await.status().is_success());
    wait_until_restorable(&client).await;
    let status = fetch_status(&client).await;
    assert_eq!([&status["location"], &status["encrypted"]], [&json!(location), &json!(false)]);
    assert_eq!(status["restorable"]["from"], status["images"][0]["at"]);
    assert_eq!(counts(&dry_run(&client, "", 200).await), [0, 0, 6, 0], "the newest state is the current one");

    let result = dry_run(&client, &format!("at={then}&prefix=app/"), 200).await;
    let expected = json!([
        { "key": "app/changed", "type": "put", "value": "old", "current": "new" },
        { "key": "app/gone", "type": "put", "value": "was" },
        { "key": "app/long", "type": "put", "value": "€".repeat(1_365), "current": "new", "truncated": true },
        { "key": "app/new", "type": "delete", "current": "new" },
    ]);
    assert_eq!((&result["changes"], &result["more"], counts(&result)), (&expected, &json!(false), [3, 1, 1, 1]));
    assert_eq!(client.read_key("app/changed").await.as_deref(), Some("new"), "a dry run changes nothing");
    assert!(!data.path().join("backup-dry-run").exists());
    let done = run_suggested_command(&node, &result);
    assert!(["written", "deleted", "left_alone"].iter().all(|name| done[name] == result[name]), "{done}");

    let rest = dry_run(&client, &format!("at={then}"), 200).await;
    assert_eq!(rest["changes"], json!([{ "key": "other", "type": "put", "value": "old", "current": "new" }]));
    assert_eq!(run_suggested_command(&node, &rest)["written"], 1);
    assert_eq!(client.read_key("app/leased").await.as_deref(), Some("new"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn all_changes_are_counted_but_only_the_first_are_listed() {
    let backups = TempDir::new().unwrap();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", backups.path().to_str().unwrap()]).await;
    let client = Api::new(&node.url());
    let write = async |keys: std::ops::Range<u32>| {
        for batch in keys.collect::<Vec<_>>().chunks(100) {
            let puts = batch.iter().map(|key| json!({ "put": { "key": format!("k{key:04}"), "value": "v" } }));
            let body = json!({ "then": puts.collect::<Vec<_>>() }).to_string();
            assert!(client.request("POST", "/v1/txn", &body).await.status().is_success());
        }
    };
    wait_until_restorable(&client).await;
    write(0..2_100).await;
    let then = wait_until_restorable(&client).await;
    write(2_100..2_400).await;
    assert!(client.request("DELETE", "/v1/kv?prefix=k0", "").await.status().is_success());
    let result = dry_run(&client, &format!("at={then}"), 200).await;
    assert_eq!((counts(&result), &result["more"]), ([1_000, 300, 1_100, 0], &json!(true)));
    assert_eq!(result["changes"].as_array().unwrap().len(), 200);
    assert_eq!(result["changes"][199]["key"], "k0199");
}

/// A member whose backups are encrypted with a passphrase. Each dry run derives the key again, at low priority, which
/// takes many seconds on a busy machine. So a test should make few of them.
struct EncryptedBackups {
    _node: Node,
    client: Api,
    location: PathBuf,
    key: PathBuf,
    scratch: PathBuf,
    _dir: TempDir,
}

impl EncryptedBackups {
    async fn start() -> Self {
        let (dir, data) = (TempDir::new().unwrap(), TempDataDir::new());
        let (location, key) = (dir.path().join("b"), dir.path().join("passphrase"));
        std::fs::write(&key, PASSWORD).unwrap();
        let settings = ["--backup-to", location.to_str().unwrap(), "--backup-key-file", key.to_str().unwrap()];
        let node = Node::start_with(&data, &settings).await;
        let client = Api::new(&node.url());
        wait_until_restorable(&client).await;
        assert_eq!(fetch_status(&client).await["encrypted"], true);
        Self { _node: node, client, location, key, scratch: data.path().join("backup-dry-run"), _dir: dir }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_says_what_is_wrong_with_its_time() {
    let backups = TempDir::new().unwrap();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", backups.path().to_str().unwrap()]).await;
    let client = Api::new(&node.url());
    wait_until_restorable(&client).await;
    for (at, why) in [("2020-01-01", "begin at"), ("2999-01-01", "end at"), ("7", "a time"), ("soon", "a time")] {
        let problem = dry_run(&client, &format!("at={at}"), 400).await;
        assert_eq!(problem["parameter"], "at");
        assert_contains(&problem["detail"], why);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn dry_runs_take_turns_and_an_abandoned_one_makes_way() {
    let EncryptedBackups { client, scratch, .. } = &EncryptedBackups::start().await;
    // Deriving the key from the passphrase takes long enough for requests to overlap.
    eventually("one of several dry runs is refused", TIMEOUT, async || {
        let responses = join_all((0..3).map(|_| client.request("POST", DRY_RUN, ""))).await;
        let statuses: Vec<u16> = responses.iter().map(|response| response.status().as_u16()).collect();
        assert!(statuses.contains(&200) && statuses.iter().all(|status| [200, 429].contains(status)), "{statuses:?}");
        statuses.contains(&429)
    })
    .await;
    tokio::select! {
        _ = client.request("POST", DRY_RUN, "") => {}
        () = eventually("the dry run begins", TIMEOUT, async || scratch.exists()) => {}
    }
    eventually("an abandoned dry run makes way", TIMEOUT, async || {
        client.request("POST", DRY_RUN, "").await.status() == 200
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn refusals_say_what_to_do_and_leave_no_files() {
    let EncryptedBackups { client, location, key, scratch, .. } = &EncryptedBackups::start().await;
    let assert_refused = async |why: &str| {
        let problem = dry_run(client, "", 412).await;
        assert_contains(&problem["detail"], why);
        assert_contains(&problem["hint"], "tenure restore --from");
        assert_contains(&problem["hint"], "--backup-key-file");
        assert!(!scratch.exists());
    };
    std::fs::write(key, "another passphrase").unwrap();
    assert_refused("wrong passphrase").await;
    std::fs::write(key, PASSWORD).unwrap();
    resize_images(location, |size| size - 1);
    assert_refused("damaged").await;
    resize_images(location, |_| 129 << 20);
    assert_refused("too large").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn callers_need_the_backup_right_and_see_only_their_namespace() {
    let backups = TempDir::new().unwrap();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", backups.path().to_str().unwrap()]).await;
    let client = Api::new(&node.url());
    let run = |arguments: &[&str]| run_tenure(&node.url(), arguments).assert_exit_code(0);
    wait_until_restorable(&client).await;
    run(&["put", "secret", "of default"]);
    let before_any = client.mark_log_time().await;
    run(&["namespace", "create", "team"]);
    run(&["--ns", "team", "put", "secret", "of an earlier team"]);
    let earlier_team = client.mark_log_time().await;
    assert!(client.request("DELETE", "/v1/namespaces/team?confirm=team", "").await.status().is_success());
    run(&["namespace", "create", "team"]);
    run(&["--ns", "team", "put", "color", "blue"]);
    let then = wait_until_restorable(&client).await;
    run(&["--ns", "team", "put", "color", "green"]);
    let result = dry_run(&client, &format!("ns=team&at={then}"), 200).await;
    assert_eq!(result["changes"], json!([{ "key": "color", "type": "put", "value": "blue", "current": "green" }]));
    assert_eq!(run_suggested_command(&node, &result)["written"], 1);
    assert_eq!(run(&["--ns", "team", "get", "color"]).stdout.trim(), "blue");
    for at in [before_any, earlier_team] {
        assert_contains(&dry_run(&client, &format!("ns=team&at={at}"), 400).await["detail"], "did not exist");
    }

    let root = json!({ "name": "root", "password": PASSWORD, "roles": ["root"] }).to_string();
    assert!(client.request("POST", "/v1/users", &root).await.status().is_success());
    assert!(client.request("PUT", "/v1/auth", r#"{"enabled":true}"#).await.status().is_success());
    let (http, url) = (http_client(), node.url());
    let in_team = format!("{DRY_RUN}?ns=team");
    assert_eq!(client.request("GET", "/v1/backups", "").await.status(), 401);
    assert_eq!(client.request("POST", DRY_RUN, "").await.status(), 401);
    for (query, role, target, expected) in [
        ("", "reader", DRY_RUN, [403, 403]),
        ("", "backup", DRY_RUN, [200, 200]),
        ("?ns=team", "reader", in_team.as_str(), [403, 403]),
        ("?ns=team", "root", in_team.as_str(), [403, 200]),
    ] {
        let create = http.post(format!("{url}/v1/tokens{query}")).basic_auth("root", Some(PASSWORD));
        let created = create.json(&json!({ "name": format!("a-{role}"), "roles": [role] })).send().await.unwrap();
        let created: Value = created.json().await.unwrap();
        let token = created["token"].as_str().unwrap();
        let listed = http.get(format!("{url}/v1/backups")).bearer_auth(token).send().await.unwrap();
        let tried = http.post(format!("{url}{target}")).bearer_auth(token).send().await.unwrap();
        assert_eq!([listed.status().as_u16(), tried.status().as_u16()], expected, "{role}{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn follower_runs_dry_runs_and_shows_the_alarm_of_the_leader() {
    let backups = TempDir::new().unwrap();
    let location = backups.path().join("b");
    let cluster = Cluster::start(3, &["--backup-to", location.to_str().unwrap()]).await;
    let client = cluster.client((cluster.wait_for_leader().await + 1) % 3);
    wait_until_restorable(&client).await;
    assert_eq!(client.put("a", "1").await, Outcome::Done);
    let then = wait_until_restorable(&client).await;
    assert_eq!(client.put("a", "2").await, Outcome::Done);
    assert_eq!(counts(&dry_run(&client, &format!("at={then}"), 200).await), [1, 0, 0, 0]);

    // A file in place of the directory makes every write fail. The leader may create the directory again first.
    eventually("the location is a file", TIMEOUT, async || {
        drop(std::fs::remove_dir_all(&location));
        std::fs::write(&location, "").is_ok()
    })
    .await;
    assert_eq!(client.put("a", "3").await, Outcome::Done);
    eventually("the follower shows the alarm", TIMEOUT, async || {
        fetch_status(&client).await["warning"].as_str().is_some_and(|text| text.contains("are not in the backup"))
    })
    .await;
}
