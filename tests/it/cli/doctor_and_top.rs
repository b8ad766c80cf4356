//! `tenure doctor` and `tenure top` against real members, healthy and unhealthy.

use crate::support::contract::CONTRACT;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome};
use crate::support::run::{CommandOutput, run_tenure};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Value, json};
use std::time::Duration;
use tenure_test_support::skip::{find_faketime, report_skipped};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `tenure doctor` and checks that its exit code matches the findings. Returns the report, and each finding's
/// level and check.
fn run_doctor(endpoints: &str) -> (Value, Vec<(String, String)>) {
    let ran = run_tenure(endpoints, &["-o", "json", "doctor"]);
    let told: Value = serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{}{}", ran.stdout, ran.stderr));
    let text = |finding: &Value, name: &str| finding[name].as_str().unwrap().to_owned();
    let findings = told["findings"].as_array().unwrap();
    let found: Vec<_> = findings.iter().map(|finding| (text(finding, "level"), text(finding, "check"))).collect();
    let needs_care = found.iter().any(|(level, _)| level != "note");
    assert_eq!((ran.code, &told["healthy"]), (if needs_care { 10 } else { 0 }, &json!(!needs_care)), "{told}");
    (told, found)
}

fn has_finding(found: &[(String, String)], level: &str, check: &str) -> bool {
    found.iter().any(|found| *found == (level.to_owned(), check.to_owned()))
}

fn get_finding<'a>(told: &'a Value, check: &str) -> &'a Value {
    told["findings"].as_array().unwrap().iter().find(|finding| finding["check"] == check).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn doctor_reports_healthy_then_unreachable_member_then_lost_quorum() {
    let mut cluster = Cluster::start(3, &[]).await;
    assert_eq!(cluster.client(0).put("k", "v").await, Outcome::Done);
    // `doctor` discovers the other members through the first one.
    let first = cluster.client_address(0);
    let (told, found) = run_doctor(&first);
    assert!(found.iter().all(|(level, _)| level == "note"), "{told}");
    assert_eq!(has_finding(&found, "note", "unoptimised"), cfg!(debug_assertions), "{told}");
    let members = told["members"].as_array().unwrap();
    assert!(members.len() == 3 && members.iter().all(|member| member["examined"] == true), "{told}");
    let text = run_tenure(&first, &["doctor"]).assert_exit_code(0).stdout;
    assert!(text.ends_with("no problems found\n") && text.contains("checked 3 of 3 members"), "{text}");

    let lost = (cluster.wait_for_leader().await + 1) % 3;
    cluster.kill(lost);
    let left: Vec<String> = (0..3).filter(|at| *at != lost).map(|at| cluster.client_address(at)).collect();
    let name = format!("n{}", lost + 1);
    eventually("it is missed by the others, too", TIMEOUT, async || {
        let (told, found) = run_doctor(&left[0]);
        has_finding(&found, "now", "unreachable") && get_finding(&told, "unreachable")["members"] == json!([name])
    })
    .await;
    let (told, _) = run_doctor(&left[0]);
    let missing = get_finding(&told, "unreachable");
    assert!(missing["problem"].as_str().unwrap().contains("If another voter fails"), "{missing}");
    assert_eq!(missing["command"], format!("tenure member replace {name}"));
    let lines = run_tenure(&left[0], &["-o", "ndjson", "doctor"]).assert_exit_code(10).stdout;
    let first_line: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(first_line["check"], "unreachable", "the most urgent comes first: {lines}");

    let second = (0..3).find(|at| *at != lost && cluster.client_address(*at) != left[0]).unwrap();
    cluster.kill(second);
    eventually("the quorum is missed", TIMEOUT, async || {
        run_doctor(&left[0]).1[0] == ("now".into(), "no-quorum".into())
    })
    .await;
    let text = run_tenure(&left[0], &["doctor"]).assert_exit_code(10).stdout;
    assert!(text.starts_with("CRITICAL  the cluster has no quorum: 1 of 3 voters responded"), "{text}");
    assert!(!text.contains("member replace"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn doctor_reports_a_foreign_store_at_a_members_address_first() {
    let mut cluster = Cluster::start(3, &[]).await;
    let (member, stranger) = (cluster.client_address(0), cluster.client_address(2));
    cluster.kill(2);
    // Its peer port differs, so no member contacts it and it raises no alarm. The shell drops the usual
    // `--listen-client`.
    let setup = format!(r#"shift 3; set -- serve --name n3 --listen-client {stranger} "$@"; exec"#);
    let _stranger = Node::start_in_shell(&TempDataDir::new(), &setup).await;
    eventually("n3 is missed", TIMEOUT, async || {
        run_doctor(&member).0["findings"][0]["command"] == "tenure member replace n3"
    })
    .await;
    for endpoints in [member.clone(), format!("{stranger},{member}"), format!("{member},{stranger}")] {
        let (told, found) = run_doctor(&endpoints);
        assert_eq!(found[0], ("now".into(), "wrong-cluster".into()), "{told}");
        assert_eq!(told["members"][2], json!({"name": "n3", "examined": false}), "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn doctor_explains_which_certificate_caused_a_tls_handshake_failure() {
    let scratch = tempfile::tempdir().unwrap();
    let path = |name: &str| scratch.path().join(name).display().to_string();
    let issue = |dir: &str, arguments: &[&str]| {
        run_tenure("127.0.0.1:1", &[&["cert", "issue", "--init", "--dir", &path(dir)], arguments].concat())
            .assert_exit_code(0);
    };
    issue("a", &["--server", "n1"]);
    issue("a", &["--client", "ann", "--lasts", "1s"]);
    issue("b", &["--client", "ann"]);
    let (cert, key, ca) = (path("a/n1.crt"), path("a/n1.key"), path("a/ca.crt"));
    let flags = ["--tls-cert", &cert, "--tls-key", &key, "--tls-client-ca", &ca];
    let node = Node::start_with_tls(&TempDataDir::new(), &flags).await;
    let expect = async |ca: &str, client: &str, advice: &str| {
        let (ca, cert, key) = (path(ca), path(&format!("{client}.crt")), path(&format!("{client}.key")));
        eventually(advice, TIMEOUT, async || {
            let url = format!("https://{}", node.address());
            let text = run_tenure(&url, &["doctor", "--ca", &ca, "--cert", &cert, "--key", &key]).stdout;
            text.contains(advice) && !text.contains("--endpoints")
        })
        .await;
    };
    expect("b/ca.crt", "a/ann", "--ca FILE").await;
    expect("a/ca.crt", "b/ann", "add your CA").await;
    expect("a/ca.crt", "a/ann", "renew your client certificate").await;
    issue("a", &["--server", "n1", "--lasts", "5s"]);
    expect("a/ca.crt", "a/ann", "renew the member's certificate").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_an_unreachable_endpoint() {
    let mut node = Node::start().await;
    let url = node.url();
    node.kill();
    let (told, found) = run_doctor(&url);
    assert_eq!(found, [("now".to_owned(), "endpoint".to_owned())]);
    assert!(told["findings"][0]["problem"].as_str().unwrap().contains(&url), "{told}");
    let refused = run_tenure(&url, &["--curl", "doctor"]).assert_exit_code(2);
    assert!(refused.stderr.contains("more than one request"), "{}", refused.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_detects_clock_skew() {
    let Some(library) = find_faketime() else { return report_skipped("a wrong clock", "libfaketime is not installed") };
    let library = library.display();
    let cluster = Cluster::start(1, &[]).await;
    let setup = format!(
        "export TENURE_NAME=late TENURE_JOIN={}; \
         exec env LD_PRELOAD={library} FAKETIME=-90s FAKETIME_DONT_FAKE_MONOTONIC=1",
        cluster.peer_url(0)
    );
    let _late = Node::start_in_shell(&TempDataDir::new(), &setup).await;
    let (told, found) = run_doctor(&cluster.client_address(0));
    assert!(has_finding(&found, "soon", "clock"), "{told}");
    let problem = get_finding(&told, "clock")["problem"].as_str().unwrap();
    assert!(problem.contains("90 seconds") || problem.contains("89 seconds"), "{problem}");
    assert!(has_finding(&found, "note", "learner"), "it is up with the others by now: {told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_a_full_quota_as_urgent() {
    let node = Node::start_with(&TempDataDir::new(), &["--quota-bytes", "64KiB"]).await;
    let client = Api::new(&node.url());
    let (told, found) = run_doctor(&node.url());
    assert!(found.iter().all(|(level, _)| level == "note") && has_finding(&found, "note", "single"), "{told}");
    let value = "v".repeat(4_000);
    for key in 0..20 {
        client.put(&format!("k{key}"), &value).await;
    }
    let (told, found) = run_doctor(&node.url());
    assert_eq!(found[0], ("now".to_owned(), "quota".to_owned()), "{told}");
    assert!(get_finding(&told, "quota")["problem"].as_str().unwrap().contains("64.00 KiB"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a planted bug: tests/system/mutants.sh runs it"]
async fn damaged_namespace_is_named_and_the_advised_restore_repairs_it() {
    let data = TempDataDir::new();
    let node = Node::start_in_shell(&data, "exec env TENURE_MUTANT=RevokeDamagesNamespace").await;
    let run = |line: &str| run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>());
    let snapshot = data.path().join("team.snap").display().to_string();
    for line in ["ns add team", "ns add other", "--ns team put k v", &format!("--ns team snapshot save {snapshot}")] {
        run(line).assert_exit_code(0);
    }
    let lease = run("--ns team lease grant 60s -o value").assert_exit_code(0).stdout;
    assert_ne!(run(&format!("--timeout 1s --ns team lease revoke {}", lease.trim())).code, 0);

    let (report, found) = run_doctor(&node.url());
    assert_eq!(found.iter().filter(|(_, check)| check == "namespace-stopped").count(), 1, "{report}");
    let finding = get_finding(&report, "namespace-stopped");
    assert!(finding["problem"].as_str().unwrap().contains("namespace team"), "{finding}");
    for line in ["ns ls", "ns show team"] {
        assert!(run(line).assert_exit_code(0).stderr.contains("namespace team is damaged"), "{line}");
    }
    run("--ns other put k v").assert_exit_code(0);
    assert!(run("--ns team export").assert_exit_code(0).stdout.contains(r#""key":"k""#), "the advised export works");

    let command = finding["command"].as_str().unwrap().replace("FILE", &snapshot);
    run(command.strip_prefix("tenure ").unwrap()).assert_exit_code(0);
    run("--ns team put k v2").assert_exit_code(0);
    assert!(!has_finding(&run_doctor(&node.url()).1, "now", "namespace-stopped"));
}

/// Starts a node with authentication on. `ann` may read everything, and `olga` is an operator.
async fn start_node_with_auth() -> Node {
    let node = Node::start().await;
    let client = Api::new(&node.url());
    for (method, target, body) in [
        ("POST", "/v1/users", r#"{"name":"root","password":"rootpw","roles":["root"]}"#),
        ("POST", "/v1/users", r#"{"name":"ann","password":"annpw","roles":["reader"]}"#),
        ("POST", "/v1/users", r#"{"name":"olga","password":"olgapw","roles":["operator"]}"#),
        ("PUT", "/v1/auth", r#"{"enabled":true}"#),
    ] {
        let answer = client.request(method, target, body).await;
        assert!(answer.status().is_success(), "{}", answer.text().await.unwrap());
    }
    node
}

fn run_cli_as_user(node: &Node, user: &str, arguments: &[&str]) -> CommandOutput {
    run_tenure(&node.url(), &[&["--user", user], arguments].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn status_says_which_namespace_it_counts() {
    let node = start_node_with_auth().await;
    let run = |user, line: &str| run_cli_as_user(&node, user, &line.split(' ').collect::<Vec<_>>()).assert_exit_code(0);
    run("root:rootpw", "ns add team");
    run("root:rootpw", "--ns team user add tim:timpw --role reader");
    for (user, scope) in [("root:rootpw", "for the default namespace"), ("tim:timpw", "for your namespace, team")] {
        let notes = run(user, "--ns team status").stderr;
        assert!(notes.contains(scope) && notes.matches("REVISION").count() == 1, "{notes}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_the_required_role_to_unauthorized_users() {
    let node = start_node_with_auth().await;
    for refused in [run_tenure(&node.url(), &["doctor"]), run_cli_as_user(&node, "ann:annpw", &["doctor"])] {
        let refused = refused.assert_exit_code(6);
        assert!(
            refused.stderr.contains("the role `on-call`, `operator` or `root`") && refused.stdout.is_empty(),
            "{}",
            refused.stderr
        );
    }
    run_cli_as_user(&node, "olga:olgapw", &["doctor"]).assert_exit_code(0);
    run_cli_as_user(&node, "root:rootpw", &["doctor"]).assert_exit_code(0);
}

/// Runs `tenure top` and returns its report.
fn run_top(endpoints: &str, lasts: &str) -> Value {
    run_tenure(endpoints, &["-o", "json", "top", "--for", lasts]).json()
}

#[track_caller]
fn assert_matches_top_schema(seen: &Value) {
    let validator = CONTRACT.compile_validator(CONTRACT.schema("Top"));
    let wrong: Vec<String> = validator.iter_errors(seen).map(|error| error.to_string()).collect();
    assert!(wrong.is_empty(), "{}: {seen}", wrong.join("; "));
}

/// Returns the item whose field `name` equals `called`.
fn find_item_by_field<'a>(items: &'a Value, name: &str, called: &str) -> Option<&'a Value> {
    items.as_array().unwrap().iter().find(|item| item[name] == called)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn top_aggregates_hot_keys_across_all_members() {
    let mut cluster = Cluster::start(3, &[]).await;
    let clients: Vec<Api> = (0..3).map(|member| cluster.client(member)).collect();
    for key in 0..50 {
        assert_eq!(clients[0].put(&format!("large/{key}"), &"v".repeat(1_000)).await, Outcome::Done);
    }
    let asking = tokio::spawn(async move {
        // "app/hot" in base64.
        let range = r#"{"key":"YXBwL2hvdA=="}"#;
        for round in 0..u32::MAX {
            for client in &clients {
                client.put("app/hot", "v").await;
                for (method, target, body) in [
                    ("GET", format!("/v1/kv/app/cold/{round}").as_str(), ""),
                    ("POST", "/v3/kv/range", range),
                    ("GET", "/v1/kv?prefix=app/cold/&limit=1", ""),
                ] {
                    // Ignore errors: one member is killed later on.
                    drop(client.try_request(method, target, body).await);
                }
            }
        }
    });
    // `top` counts for a fixed time. On a busy machine, the one client may get nothing done in that time.
    eventually("a period has requests under several prefixes", TIMEOUT, async || {
        let seen = cluster.client(1).get("/v1/top?for=300ms&sizes").await;
        assert_matches_top_schema(&seen);
        seen["prefixes"]["items"].as_array().unwrap().len() > 1
    })
    .await;
    let endpoint = cluster.client_address(0);
    let mut report = Value::Null;
    eventually("there is enough to count, and the sizes are summed up", TIMEOUT, async || {
        let endpoint = endpoint.clone();
        report = tokio::task::spawn_blocking(move || run_top(&endpoint, "1s")).await.unwrap();
        // A member that lags briefly counts fewer keys at first.
        report["keys"][0]["writes"].as_u64() > Some(3) && report["sizes"][0]["keys"] == 50
    })
    .await;
    assert_eq!((&report["members"], &report["missing"]), (&json!(["n1", "n2", "n3"]), &json!({})), "{report}");
    let hot = &report["keys"][0];
    assert_eq!((&hot["key"], &hot["excess"]), (&json!("app/hot"), &json!(0)), "{report}");
    let (requests, writes) = (hot["requests"].as_u64().unwrap(), hot["writes"].as_u64().unwrap());
    // Reads and writes are equal, except for requests at the edges of each member's one-second window.
    assert!((requests - writes).abs_diff(writes) <= 3, "{hot}");
    let operation =
        |name: &str| find_item_by_field(&report["operations"], "operation", name).unwrap_or_else(|| panic!("{report}"));
    assert!(operation("kvPut")["requests"].as_u64().unwrap().abs_diff(writes) <= 3, "{report}");
    assert_eq!((&operation("Range")["api"], &operation("kvGet")["failed"]), (&json!("gateway"), &json!(0)), "{report}");
    assert!(operation("kvPut")["p99_us"].as_u64() >= operation("kvPut")["median_us"].as_u64());
    let all = report["requests"].as_u64().unwrap();
    let client = &report["clients"][0];
    assert_eq!((&client["address"], &client["requests"]), (&json!("127.0.0.1"), &json!(all)), "{report}");
    let cold = find_item_by_field(&report["prefixes"], "prefix", "app/cold/").unwrap_or_else(|| panic!("{report}"));
    assert_eq!(cold["writes"], 0, "{cold}");
    assert_eq!(report["sizes"][0]["prefix"], "large/", "{report}");

    cluster.kill(2);
    // If n3 was the leader, the client's requests wait for an election, and a period without requests lists no key.
    let mut text = String::new();
    eventually("a period has requests for the hot key", TIMEOUT, async || {
        let endpoint = cluster.client_address(0);
        let top = tokio::task::spawn_blocking(move || run_tenure(&endpoint, &["top", "--for", "500ms", "-n", "1"]));
        text = top.await.unwrap().assert_exit_code(0).stdout;
        text.contains("app/hot")
    })
    .await;
    asking.abort();
    assert!(text.starts_with("n1, n2: ") && text.contains("\nn3 is not included: "), "{text}");
    let under =
        |head: &str| text.lines().skip_while(|line| !line.ends_with(head)).nth(1).unwrap_or_else(|| panic!("{text}"));
    assert!(under("  KEY").ends_with("app/hot") && under("  LARGEST PREFIX").ends_with("large/"), "{text}");
    assert!(!text.contains('\x1b'), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn top_reports_a_watch_with_a_slow_reader() {
    let node = Node::start().await;
    let client = Api::new(&node.url());
    let mut unread = tokio::net::TcpStream::connect(node.address()).await.unwrap();
    let request = "GET /v1/watch?prefix=news/ HTTP/1.1\r\nHost: localhost\r\n\r\n";
    tokio::io::AsyncWriteExt::write_all(&mut unread, request.as_bytes()).await.unwrap();
    eventually("the watch is open", TIMEOUT, async || {
        client.request("GET", "/v1/status", "").await.json::<Value>().await.unwrap()["watchers"] == 1
    })
    .await;
    let value = "v".repeat(1 << 20);
    // Keep writing until every buffer between the store and the client is full.
    eventually("the watch is behind", TIMEOUT, async || {
        client.put("news/today", &value).await;
        let report = run_top(&node.url(), "100ms");
        let Some(slow) = report["watches"].as_array().unwrap().first() else { return false };
        assert_eq!((&slow["on"], &slow["member"]), (&json!([{ "prefix": "news/" }]), &json!("n1")), "{slow}");
        assert_eq!(slow["address"], "127.0.0.1", "{slow}");
        slow["behind"].as_u64() > Some(0)
    })
    .await;
    assert_matches_top_schema(&client.request("GET", "/v1/top?for=10ms", "").await.json().await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn top_requires_the_root_role() {
    let node = start_node_with_auth().await;
    for refused in [
        run_tenure(&node.url(), &["top"]),
        run_cli_as_user(&node, "ann:annpw", &["top"]),
        run_cli_as_user(&node, "olga:olgapw", &["top"]),
    ] {
        let refused = refused.assert_exit_code(6);
        assert!(refused.stderr.contains("the role `root`") && refused.stdout.is_empty(), "{}", refused.stderr);
    }
    run_cli_as_user(&node, "root:rootpw", &["top", "--for", "50ms"]).assert_exit_code(0);
    let long = run_cli_as_user(&node, "root:rootpw", &["top", "--for", "2m"]).assert_exit_code(1);
    assert!(long.stderr.contains("--for must be between 10ms and 60s"), "{}", long.stderr);
    let curl = run_tenure(&node.url(), &["--curl", "top", "--for", "3s"]).assert_exit_code(0).stdout;
    assert!(curl.contains("/v1/top?for=3s&sizes"), "{curl}");
}

#[tokio::test(flavor = "multi_thread")]
async fn address_of_a_namespace_gives_no_false_alarm() {
    let address = format!("127.0.0.1:{}", tenure_test_support::ports::free_port());
    let node = Node::start_with(&TempDataDir::new(), &["--listen-namespace", &format!("team={address}")]).await;
    run_tenure(&node.url(), &["ns", "add", "team"]).assert_exit_code(0);
    for command in [&["doctor"][..], &["top", "--once"]] {
        let refused = run_tenure(&address, command).assert_exit_code(2);
        assert!(refused.stdout.is_empty() && refused.stderr.contains("only the namespace team"), "{}", refused.stderr);
    }
    assert!(run_tenure(&address, &["status"]).assert_exit_code(0).stdout.contains("leader"));
    assert!(run_tenure(&address, &["health"]).assert_exit_code(0).stdout.contains("is healthy"));
}
