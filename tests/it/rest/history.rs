//! History: finding and undoing a bad change while members come and go, and the commands for it.

use crate::support::members::Cluster;
use crate::support::rest_client::{Api, start_node};
use crate::support::run::run_tenure;
use crate::support::{Node, check_duration, eventually, http_client, http_client_builder};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Pauses between two writes, and returns a function that says how long ago the pause began, as `1234ms`.
///
/// A command reads its clock some time after it is started, so the moment that it computes lies within the pause.
async fn pause_writes() -> impl Fn() -> String {
    // Log time may be a little ahead of the wall clock.
    tokio::time::sleep(Duration::from_millis(100)).await;
    let begun = Instant::now();
    tokio::time::sleep(Duration::from_secs(2)).await;
    move || format!("{}ms", begun.elapsed().as_millis())
}

/// Ann maintains a hundred settings. Bob's script sets every pool size to zero, deletes one setting and adds another.
/// The leader then dies. An operator lists the recent changes and reverts them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn diff_and_revert_find_and_undo_a_bad_change() {
    let mut cluster = Cluster::start(3, &[]).await;
    let all: Vec<String> = (0..3).map(|member| cluster.client_address(member)).collect();
    let endpoints = all.join(",");
    let root = |arguments: &[&str]| {
        run_tenure(&endpoints, &[&["--user", "root:rootpw"], arguments].concat()).assert_exit_code(0)
    };
    let client = cluster.client(0);
    let add =
        |name: &str, roles: Value| json!({"name": name, "password": format!("{name}pw"), "roles": roles}).to_string();
    let role = json!({"name": "app", "rules": [{"actions": ["read", "write"], "prefix": "app/"}]}).to_string();
    for (target, body) in [
        ("/v1/users", add("root", json!(["root"]))),
        ("/v1/roles", role),
        ("/v1/users", add("ann", json!(["app"]))),
        ("/v1/users", add("bob", json!(["app"]))),
        ("/v1/auth", json!({"enabled": true}).to_string()),
    ] {
        let method = if target.contains("/auth") { "PUT" } else { "POST" };
        let answer = client.request(method, target, &body).await;
        assert!(answer.status().is_success(), "{target}: {}", answer.text().await.unwrap());
    }
    let basic = [("authorization", "Basic cm9vdDpyb290cHc=")]
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
    cluster.use_http_client(http_client_builder().default_headers(basic.into_iter().collect()).build().unwrap());
    let written = |user: &str, lines: String| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), lines).unwrap();
        let path = file.path().to_str().unwrap();
        let user = format!("{user}:{user}pw");
        run_tenure(&endpoints, &["--user", &user, "import", path, "--from", "ndjson"]).assert_exit_code(0);
    };
    let settings = |pool: u32| {
        let line = |at| json!({"key": format!("app/{at:02}/pool"), "value": format!("size: {pool}\nwait: 3\n")});
        (0..100).map(|at| line(at).to_string() + "\n").collect::<String>()
    };
    written("ann", settings(20));
    written("ann", json!({"key": "app/feature", "value": "on"}).to_string());
    let good = root(&["get", "--prefix", "app/", "-o", "json"]).json();
    let ago = pause_writes().await;
    written("bob", settings(0));
    run_tenure(&endpoints, &["--user", "bob:bobpw", "del", "app/feature"]).assert_exit_code(0);
    run_tenure(&endpoints, &["--user", "bob:bobpw", "put", "app/note", "done"]).assert_exit_code(0);
    let leader = cluster.wait_for_leader().await;
    cluster.kill(leader);
    let rest: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    cluster.wait_until_ready(&rest).await;

    let begun = Instant::now();
    let diff = root(&["diff", "app/", "--from", &ago()]).stdout;
    let revert = root(&["revert", "app/", "--to", &ago(), "--yes"]);
    let undone = begun.elapsed();

    let of = |text: &str| diff.lines().filter(|line| line.contains(text)).count();
    assert_eq!((of("  by bob"), of("-size: 20"), of("+size: 0"), of("  by ann")), (102, 100, 100, 0), "{diff}");
    assert!(diff.contains("removed  app/feature") && diff.contains("added    app/note"), "{diff}");
    assert!(revert.stdout.contains("wrote 101 and deleted 1 key"), "{}", revert.stdout);
    let restored = root(&["get", "--prefix", "app/", "-o", "json"]).json();
    let values = |document: &Value| {
        let items = document["items"].as_array().unwrap().iter();
        items.map(|item| (item["key"].clone(), item["value"].clone())).collect::<Vec<_>>()
    };
    assert_eq!(values(&restored), values(&good));
    // The revert is one revision, and records who made it.
    let log = root(&["log", "app/", "-n", "102", "-o", "json"]).json();
    let items = log["items"].as_array().unwrap();
    assert!(items.iter().all(|item| item["by"] == "root" && item["revision"] == items[0]["revision"]), "{log}");
    check_duration("finding and undoing the change", undone, Duration::from_secs(10));
    cluster.restart(leader).await;
    cluster.wait_until_ready(&[0, 1, 2]).await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn dry_run_reports_affected_watchers_on_all_members() {
    let mut cluster = Cluster::start(3, &[]).await;
    let mut watches = Vec::new();
    for (member, target) in [(0, "prefix=app/"), (1, "prefix=app/"), (2, "key=app/a"), (2, "prefix=web/")] {
        let watch = cluster.client(member).request("GET", &format!("/v1/watch?{target}"), "").await;
        assert_eq!(watch.status(), 200);
        watches.push(watch);
    }
    let client = cluster.client(0);
    let wanted = json!([{"prefix": "app/", "watchers": 2}, {"key": "app/a", "watchers": 1}]);
    let told = client.request("PUT", "/v1/kv/app/a?dry_run", "1").await.json::<Value>().await.unwrap();
    assert_eq!(told["watched"], wanted, "{told}");
    assert_eq!(told["keys"], json!([{"key": "app/a", "change": "created"}]), "{told}");
    assert_eq!(client.read_key("app/a").await, None, "it was only tried");
    drop(watches);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_commands_show_and_restore_past_values() {
    let mut node = Node::start().await;
    let run = |arguments: &[&str]| run_tenure(&node.url(), arguments);
    let put = |key: &str, value: &str| run(&["put", key, value, "-o", "json"]).json()["revision"].as_i64().unwrap();
    let first = put("app/a", "one\ntwo\n");
    put("app/ab", "other");
    let ago = pause_writes().await;
    put("app/a", "one\n2\n");
    run(&["del", "app/ab"]).assert_exit_code(0);
    let old = run(&["get", "app/a", "--at", &ago()]).assert_exit_code(0);
    assert_eq!((old.stdout.as_str(), old.stderr.trim_end()), ("one\ntwo\n", &*format!("as of revision {}", first + 1)));
    assert_eq!(run(&["get", "app/a", "--rev", &first.to_string()]).assert_exit_code(0).stderr, "");
    assert_eq!(run(&["ls", "app/", "--at", &ago(), "-o", "value"]).assert_exit_code(0).stdout, "app/a\napp/ab\n");
    // A key selects only that key, and a directory selects everything below it.
    let diff =
        |of: &str| run(&["diff", of, "--from", &ago(), "-o", "ndjson"]).assert_exit_code(0).stdout.lines().count();
    assert_eq!((diff("app/a"), diff("app/"), diff("web/")), (1, 2, 0));
    let lines = run(&["diff", "app/a", "--from", &ago()]).assert_exit_code(0).stdout;
    assert!(lines.starts_with("changed  app/a") && lines.ends_with(" one\n-two\n+2\n"), "{lines}");
    let log = run(&["log", "-n", "2"]).assert_exit_code(0).stdout;
    let words: Vec<Vec<&str>> = log.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!((words.len(), words[1][2], words[2][3]), (3, "deleted", "app/a"), "{log}");

    let logged = |bounds: &[&str]| -> Vec<i64> {
        let log = run(&[&["log", "-o", "json"], bounds].concat()).json();
        log["items"].as_array().unwrap().iter().map(|item| item["revision"].as_i64().unwrap() - first).collect()
    };
    assert_eq!(logged(&["--since", &ago()]), [3, 2]);
    assert_eq!(logged(&["--until", &ago()]), [1, 0]);
    assert_eq!(logged(&["--before", &ago()]), [1, 0]);
    assert_eq!(logged(&["--since", &first.to_string(), "--until", &(first + 2).to_string()]), [2, 1]);
    let note = |limit: &str| run(&["log", "--since", &ago(), "-n", limit]).assert_exit_code(0).stderr;
    assert_eq!((note("1").contains("raise -n"), note("2").as_str()), (true, ""));
    assert!(run(&["log", "--since", "1h", "--until", "2h"]).assert_exit_code(2).stderr.contains("swap them"));

    let shown = run(&["revert", "app/", "--to", &ago(), "--dry-run"]).assert_exit_code(0).stdout;
    assert!(shown.contains("would write 2 and delete 0 keys"), "{shown}");
    assert!(run(&["revert", "--to", &ago()]).assert_exit_code(2).stderr.contains("specify a key"));
    run(&["undelete", "app/ab"]).assert_exit_code(0);
    assert_eq!(run(&["get", "app/ab"]).assert_exit_code(0).stdout, "other");
    assert!(run(&["undelete", "app/ab"]).assert_exit_code(1).stderr.contains("exists"));
    run(&["undelete", "app/none"]).assert_exit_code(3);
    run(&["revert", "app/a", "--to", &first.to_string(), "-y"]).assert_exit_code(0);
    assert!(
        run(&["revert", "app/a", "--to", &first.to_string()]).assert_exit_code(0).stderr.contains("nothing to revert")
    );

    let tried = run(&["del", "--prefix", "app/", "--dry-run"]).assert_exit_code(0).stdout;
    assert!(tried.contains("would delete 2,") && tried.contains("deleted  app/ab"), "{tried}");
    assert!(run(&["put", "app/a", "x", "--dry-run"]).assert_exit_code(0).stdout.contains("changed  app/a"));
    run(&["put", "app/a", "x", "--create", "--dry-run"]).assert_exit_code(4);
    assert_eq!(run(&["get", "app/a"]).assert_exit_code(0).stdout, "one\ntwo\n");
    assert!(run(&["diff", "app/", "--from", "soon"]).assert_exit_code(2).stderr.contains("yesterday 9:00"));
    run(&["compact", "--keep", "0s"]).assert_exit_code(0);
    assert_eq!((logged(&["--since", "2020-01-01"]), logged(&["--until", "2020-01-01"])), (logged(&[]), vec![]));
    eventually("the member answers", crate::support::rest_client::TIMEOUT, async || run(&["health"]).code == 0).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_searched_and_compared_between_namespaces() {
    let mut node = Node::start().await;
    let run = |arguments: &[&str]| run_tenure(&node.url(), arguments);
    // These names fill more than one page of a search that matches none of them.
    let long = |at| json!({"key": format!("b/{at:04}{}", "x".repeat(4000)), "value": ""}).to_string() + "\n";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), (0..1100).map(long).collect::<String>()).unwrap();
    run(&["import", file.path().to_str().unwrap(), "--from", "ndjson"]).assert_exit_code(0);
    run(&["put", "app/color", "blue"]).assert_exit_code(0);
    run(&["put", "web/ui/color", "red"]).assert_exit_code(0);
    assert_eq!(run(&["ls", "--match", "*color*"]).assert_exit_code(0).stdout, "app/color\nweb/ui/color\n");
    assert_eq!(run(&["ls", "web/", "--match", "*color", "--count"]).assert_exit_code(0).stdout, "1\n");
    assert!(run(&["ls", "app/", "--match", "color"]).assert_exit_code(0).stderr.contains("--match '*color*'"));
    let page =
        http_client().get(format!("{}/v1/kv?match=web/*", node.url())).send().await.unwrap().text().await.unwrap();
    assert!(page.contains(r#""items":[],"more":true"#), "{page}");

    run(&["namespace", "create", "prod"]).assert_exit_code(0);
    run(&["--ns", "prod", "put", "app/color", "green"]).assert_exit_code(0);
    assert_eq!(
        run(&["diff", "--with", "prod", "app/"]).assert_exit_code(0).stdout,
        "changed  app/color\n-blue\n+green\n"
    );

    // A final slash does not make a key a prefix, and the hint stays in the namespace.
    let deleted = run(&["--ns", "prod", "del", "app/"]).assert_exit_code(0);
    assert!(deleted.stdout.starts_with("deleted 0") && deleted.stderr.contains(" --ns prod del --prefix app/`"));
    assert!(run(&["undelete", "app/"]).assert_exit_code(3).stderr.contains("revert"));
    node.stop().await;
}

/// Checks that no state is read or restored at `early`, and that the error's time and revision work. Returns that revision.
async fn expect_before_history(api: &Api, early: &str) -> i64 {
    let mut problem = Value::Null;
    for request in [
        "GET /v1/kv/k?at=",
        "GET /v1/kv?revision=",
        "GET /v1/diff?from=",
        "GET /v1/diff?from=0s&to=",
        "POST /v1/revert?all&to=",
    ] {
        problem = api.expect_problem((410, "compacted"), &format!("{request}{early}"), "").await;
    }
    let (at, revision) = (problem["oldest_at"].as_str().unwrap(), problem["compacted_revision"].as_i64().unwrap());
    let detail = problem["detail"].as_str().unwrap();
    assert!(detail.contains(at) && detail.ends_with(&format!("revision is {revision}")), "{detail}");
    for request in [format!("GET /v1/kv?at={at}"), format!("GET /v1/kv?at={revision}")] {
        api.expect_status(200, &request, "").await;
    }
    for request in ["GET /v1/log?since=", "GET /v1/log?until="] {
        api.expect_status(200, &format!("{request}{early}"), "").await;
    }
    revision
}

#[tokio::test(flavor = "multi_thread")]
async fn time_before_the_history_is_refused_like_a_compacted_revision() {
    let (node, api) = start_node().await;
    let run = |line: &str| run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>());
    let changes_since = ["GET /v1/watch?wait=1ms&after=1h", "GET /v1/kv?modified_after=1h"];

    // The store is younger than the time. It was empty then, and all its changes are known.
    api.expect_status(201, "PUT /v1/kv/k", "good").await;
    assert_eq!(api.get("/v1/kv?at=1h").await["items"], json!([]));
    for request in changes_since {
        assert!(api.expect_status(200, request, "").await.to_string().contains("good"), "{request}");
    }
    assert_eq!(api.get("/v1/log?since=1h").await["shortened"], Value::Null);
    assert!(run("revert k --to 1h --yes").assert_exit_code(9).stderr.contains("the oldest readable time is"));
    assert_eq!(api.read_key("k").await.as_deref(), Some("good"));

    // So is a new namespace.
    let while_good = api.get("/v1/log").await["items"][0]["at"].as_str().unwrap().to_owned();
    tokio::time::sleep(Duration::from_millis(20)).await;
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"team"}"#).await;
    let team = api.with_header("tenure-namespace", "team");
    team.expect_status(201, "PUT /v1/kv/k", "v").await;
    team.expect_status(404, &format!("GET /v1/kv/k?at={while_good}"), "").await;
    team.expect_problem((410, "compacted"), &format!("POST /v1/revert?all&to={while_good}"), "").await;

    // A compaction discards the time.
    api.expect_status(200, "PUT /v1/kv/k", "bad").await;
    assert_eq!(api.get(&format!("/v1/kv/k?at={while_good}")).await, "good");
    let compacted = api.expect_status(200, "POST /v1/compact?keep_revisions=0", "").await;
    assert_eq!(compacted["compacted_revision"], expect_before_history(&api, &while_good).await);
    for request in changes_since {
        api.expect_problem((410, "compacted"), request, "").await;
    }
    let resynced = api.open("GET /v1/watch?after=1h&on_compacted=resync&timeout=200ms", "").await;
    assert!(resynced.text().await.unwrap().starts_with(r#"{"type":"reset""#));
    assert!(run("log --since 1h").assert_exit_code(0).stderr.contains("have been compacted"));

    // So does a restore, both before and after the next write.
    let while_bad = api.get("/v1/log").await["items"][0]["at"].as_str().unwrap().to_owned();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("saved").display().to_string();
    run(&format!("snapshot save {file}")).assert_exit_code(0);
    run(&format!("snapshot restore {file} --confirm tenure")).assert_exit_code(0);
    let refused = run(&format!("get k --at {while_bad}")).assert_exit_code(9).stderr;
    assert!(refused.contains("only the current state"), "{refused}");
    assert_eq!(api.get("/v1/kv/k?at=0s").await, "bad");
    api.expect_status(200, "PUT /v1/kv/k", "later").await;
    expect_before_history(&api, &while_bad).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revert_and_erase_need_yes_without_a_terminal() {
    let (node, api) = start_node().await;
    let run = |line: &str| run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>());
    api.expect_status(201, "PUT /v1/kv/k", "old").await;
    api.expect_status(200, "PUT /v1/kv/k", "new").await;
    for line in ["revert k --to 2", "compact --erase"] {
        let refused = run(line).assert_exit_code(2).stderr;
        assert!(refused.trim_end().ends_with(&format!(" {line} --yes")), "{refused}");
    }
    assert_eq!((api.get("/v1/kv/k?at=2").await, api.get("/v1/kv/k").await), (json!("old"), json!("new")));
    run("revert k --to 2 --yes").assert_exit_code(0);
    run("compact --erase --yes").assert_exit_code(0);
    assert_eq!(api.get("/v1/kv/k").await, "old");
    api.expect_problem((410, "compacted"), "GET /v1/kv/k?at=2", "").await;
}
