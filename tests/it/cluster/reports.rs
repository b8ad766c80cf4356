//! The operations with which one member reports on all: statuses, samples, the doctor's findings and audit lines.

use crate::auth::b64;
use crate::support::contract::CONTRACT;
use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT, pick};
use crate::support::run::run_tenure;
use serde_json::{Value, json};

async fn start_cluster(settings: &[&str]) -> (Cluster, [Api; 3]) {
    let cluster = Cluster::start(3, settings).await;
    let apis = [0, 1, 2].map(|member| Api::new(&cluster.client_address(member)));
    (cluster, apis)
}

/// Gets a document and checks it against its schema in openapi.yaml.
async fn get_checked(api: &Api, target: &str, schema: &str) -> Value {
    let document = api.get(target).await;
    let validator = CONTRACT.compile_validator(&json!({"$ref": format!("#/components/schemas/{schema}")}));
    let errors: Vec<String> = validator.iter_errors(&document).map(|error| error.to_string()).collect();
    assert!(errors.is_empty(), "{target}: {errors:?} in {document}");
    document
}

/// Like `get_checked`, but asks until every member has answered. A busy machine can delay one for more than its 2 s.
async fn get_complete(api: &Api, target: &str, schema: &str) -> Value {
    let mut document = Value::Null;
    eventually("every member answers", TIMEOUT, async || {
        document = get_checked(api, target, schema).await;
        document["members"].as_array().unwrap().iter().all(|member| member["problem"].is_null())
    })
    .await;
    document
}

fn pick_from_each(list: &Value, names: &[&str]) -> Value {
    list.as_array().unwrap().iter().map(|item| pick(item, names)).collect()
}

fn as_user(api: &Api, user: &str) -> Api {
    api.with_header("authorization", &format!("Basic {}", b64(&format!("{user}:pw"))))
}

/// Turns authentication on, and waits until every member knows it.
async fn enable_auth(apis: &[Api; 3]) {
    apis[0].expect_status(201, "POST /v1/users", r#"{"name":"root","password":"pw","roles":["root"]}"#).await;
    apis[0].expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    for api in apis {
        eventually("authentication is on", TIMEOUT, async || api.get("/v1/auth/login").await["password"] == true).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn a_member_that_is_paused_or_down_fails_only_its_own_entry() {
    let (mut cluster, apis) = start_cluster(&[]).await;
    let all = get_complete(&apis[0], "/v1/cluster/status", "ClusterStatus").await;
    for (api, entry) in apis.iter().zip(all["members"].as_array().unwrap()) {
        let (own, fields) = (api.get("/v1/status").await, ["name", "id", "cluster_id", "version"]);
        assert_eq!((&entry["name"], pick(&entry["status"], &fields)), (&own["name"], pick(&own, &fields)), "{all}");
        #[cfg(target_os = "linux")]
        assert!(entry["memory_bytes"].as_u64() > Some(1 << 20), "{all}");
    }
    cluster.pause(2);
    eventually("n3 is slow", TIMEOUT, async || {
        let slow = json!({"name": "n3", "problem": "n3 did not answer within 2 s"});
        apis[0].get("/v1/cluster/status").await["members"][2] == slow
    })
    .await;
    cluster.kill(2);
    cluster.kill(1);
    // None of these needs a quorum.
    for (target, schema) in
        [("/v1/cluster/status", "ClusterStatus"), ("/v1/cluster/metrics", "ClusterMetrics"), ("/v1/audit", "AuditList")]
    {
        let members = get_checked(&apis[0], target, schema).await["members"].take();
        assert!(members[0]["name"] == "n1" && members[0]["problem"].is_null(), "{members}");
        assert_eq!(members[1], json!({"name": "n2", "problem": "n2 cannot be reached on its peer port"}));
    }
    eventually("the quorum is missed", TIMEOUT, async || {
        let report = get_checked(&apis[0], "/v1/doctor", "DoctorReport").await;
        pick(&report["findings"][0], &["check", "members", "command"])
            == json!(["no-quorum", ["n2", "n3"], "tenure doctor"])
    })
    .await;
}

fn list_values(member: &Value, series: &str) -> Vec<u64> {
    member["series"][series].as_array().unwrap().iter().filter_map(Value::as_u64).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn samples_count_both_apis_but_no_monitoring() {
    // Without etcd's metric names, its calls must still be counted.
    let (_cluster, apis) = start_cluster(&["--etcd-metrics=false"]).await;
    for key in ["a", "b", "c"] {
        apis[1].expect_status(201, &format!("PUT /v1/kv/{key}"), "v").await;
    }
    apis[1].expect_status(200, "POST /v3/kv/put", &json!({"key": b64("d")}).to_string()).await;
    apis[1].expect_status(200, "POST /v3/kv/range", &json!({"key": b64("d")}).to_string()).await;
    apis[1].expect_status(404, "GET /v1/kv/missing", "").await;
    apis[1].expect_status(504, "GET /v1/kv/a?min_revision=1000000&timeout=10ms", "").await;
    for target in ["/v1/cluster/status", "/v1/cluster/metrics", "/v1/audit", "/v1/status", "/readyz", "/metrics"] {
        apis[1].get(target).await;
    }
    // The last write marks the sample that must have all requests above.
    apis[1].expect_status(201, "POST /v1/leases?ttl=1h", "").await;
    let has_sampled = |member: &Value| member["problem"].is_null() && list_values(member, "leases").last() == Some(&1);
    eventually("every member has taken a sample", TIMEOUT, async || {
        let members = apis[0].get("/v1/cluster/metrics").await["members"].take();
        members.as_array().unwrap().iter().all(has_sampled)
            && list_values(&members[1], "writes").iter().sum::<u64>() >= 5
    })
    .await;
    let all = get_complete(&apis[0], "/v1/cluster/metrics", "ClusterMetrics").await;
    let (idle, busy) = (&all["members"][2], &all["members"][1]);
    let sums = |member| ["reads", "writes", "errors"].map(|series| list_values(member, series).iter().sum::<u64>());
    assert_eq!((sums(busy), sums(idle)), ([3, 5, 1], [0, 0, 0]), "{all}");
    assert!(list_values(idle, "write_p99_us").is_empty(), "{all}");
    assert_eq!(list_values(idle, "keys").last(), Some(&4), "{all}");
    for series in
        ["proposals", "read_p99_us", "write_p99_us", "fsync_p99_us", "apply_p99_us", "data_bytes", "memory_bytes"]
    {
        // Only Linux reports a member's memory.
        if series == "memory_bytes" && cfg!(not(target_os = "linux")) {
            continue;
        }
        assert!(list_values(busy, series).iter().any(|value| *value > 0), "{series}: {all}");
    }
    let times: Vec<u64> = serde_json::from_value(busy["at_ms"].clone()).unwrap();
    assert!(times.iter().all(|at| at % 5_000 == 0), "{all}");
    assert!(busy["series"].as_object().unwrap().values().all(|values| values.as_array().unwrap().len() == times.len()));
    let newest = times.last().copied();
    let first_after = async |after_ms: u64| {
        let target = format!("/v1/cluster/metrics?after_ms={after_ms}");
        get_complete(&apis[0], &target, "ClusterMetrics").await["members"][1]["at_ms"][0].as_u64()
    };
    assert_eq!(first_after(newest.unwrap() - 1).await, newest);
    assert_ne!(first_after(newest.unwrap()).await, newest);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn the_doctor_finds_what_the_command_line_finds() {
    let (mut cluster, apis) = start_cluster(&[]).await;
    apis[0].expect_status(201, "POST /v1/users", r#"{"name":"olga","password":"pw","roles":["operator"]}"#).await;
    apis[0].expect_status(201, "POST /v1/users", r#"{"name":"duty","password":"pw","roles":["on-call"]}"#).await;
    apis[0].expect_status(201, "POST /v1/users", r#"{"name":"ann","password":"pw","roles":["reader"]}"#).await;
    cluster.set_member_arguments(1, &["--admission-bytes".to_owned(), "100MiB".to_owned()]);
    cluster.kill(1);
    cluster.restart(1).await;
    cluster.wait_until_ready(&[0, 1, 2]).await;
    enable_auth(&apis).await;
    let refusal = as_user(&apis[0], "ann").expect_status(403, "GET /v1/doctor", "").await;
    assert!(!refusal.to_string().contains("100MiB"), "{refusal}");

    let address = cluster.client_address(0);
    // Both reports must be equal in everything that `fields` selects from each finding.
    let wait_for_same_findings = async |fields: &[&str], checks: &[&str]| {
        eventually(&format!("both find {checks:?}"), 2 * TIMEOUT, async || {
            let served = get_checked(&as_user(&apis[0], "duty"), "/v1/doctor", "DoctorReport").await;
            let printed = run_tenure(&address, &["--user", "duty:pw", "-o", "json", "doctor"]).stdout;
            let printed: Value = serde_json::from_str(&printed).unwrap_or_default();
            println!("served: {served}\nprinted: {printed}");
            let summarize = |report: &Value| {
                let findings = report["findings"].is_array().then(|| pick_from_each(&report["findings"], fields));
                (pick(report, &["cluster", "leader", "members", "healthy"]), findings)
            };
            let is_found =
                |check: &&str| served["findings"].as_array().unwrap().iter().any(|found| found["check"] == *check);
            summarize(&served) == summarize(&printed) && checks.iter().all(is_found)
        })
        .await;
    };
    let fields = ["level", "check", "members", "advice", "command", "problem"];
    wait_for_same_findings(&fields, &["settings", "operators", "backup-none"]).await;
    cluster.kill(2);
    // The problem says how the member was found missing, which differs between the client port and the peer port.
    wait_for_same_findings(&fields[..5], &["unreachable", "settings"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn audit_lines_are_merged_and_a_namespace_sees_only_its_own() {
    let (mut cluster, apis) = start_cluster(&["--audit-log", "stderr", "--audit-reads", "all"]).await;
    enable_auth(&apis).await;
    let roots = apis.each_ref().map(|api| as_user(api, "root"));
    let create_team = async || {
        roots[0].expect_status(201, "POST /v1/namespaces", r#"{"name":"team"}"#).await;
        let made = roots[0].expect_status(201, "POST /v1/tokens?ns=team", r#"{"name":"ci","roles":["root"]}"#).await;
        apis[0].with_header("authorization", &format!("Bearer {}", made["token"].as_str().unwrap()))
    };
    let team = create_team().await;
    roots[0].expect_status(201, "POST /v1/namespaces", r#"{"name":"other"}"#).await;
    for (member, target) in [(1, "first?ns=team"), (2, "second"), (0, "third?ns=other"), (1, "fourth?ns=team")] {
        roots[member].expect_status(201, &format!("PUT /v1/kv/{target}"), "v").await;
        // Lines of different members are ordered by their milliseconds.
        let written = roots[member].get("/v1/status").await["time"].take();
        eventually("time has passed", TIMEOUT, async || roots[member].get("/v1/status").await["time"] != written).await;
    }
    for target in ["/v1/cluster/status", "/v1/cluster/metrics", "/v1/doctor", "/v1/audit"] {
        roots[0].get(target).await;
    }
    let line = |member: &str, key: &str| json!([member, [{"key": key}]]);
    let all = get_complete(&roots[2], "/v1/audit?limit=4", "AuditList").await;
    assert_eq!(
        pick_from_each(&all["members"], &["name", "enabled"]),
        json!([["n1", true], ["n2", true], ["n3", true]])
    );
    let newest = json!([line("n2", "fourth"), line("n1", "third"), line("n3", "second"), line("n2", "first")]);
    assert_eq!(pick_from_each(&all["items"], &["member", "on"]), newest, "{all}");
    eventually("the log itself has the polls", TIMEOUT, async || cluster.log(0).contains(r#""operation":"auditList""#))
        .await;

    for target in ["/v1/audit", "/v1/audit?ns=team"] {
        let own = get_complete(&team, target, "AuditList").await;
        let expected = json!([["team", "kvPut"], ["team", "kvPut"], ["team", "tokenAdd"]]);
        assert_eq!(pick_from_each(&own["items"], &["namespace", "operation"]), expected, "{own}");
    }
    for target in ["/v1/audit?ns=other", "/v1/audit?ns=default", "/v1/doctor", "/v1/cluster/status"] {
        team.expect_status(403, &format!("GET {target}"), "").await;
    }
    let refused = get_complete(&roots[1], "/v1/audit?limit=1", "AuditList").await;
    assert_eq!(pick(&refused["items"][0], &["operation", "result"]), json!(["clusterStatusGet", "refused"]));

    // A new namespace does not inherit the lines of a deleted one with the same name.
    roots[0].expect_status(200, "DELETE /v1/namespaces/team?confirm=team", "").await;
    let successor = create_team().await;
    assert_eq!(pick_from_each(&successor.get("/v1/audit").await["items"], &["operation"]), json!([["tokenAdd"]]));

    cluster.kill(1);
    // If n2 was the leader, rights cannot be checked until there is a new one.
    eventually("the other members' lines are still listed", TIMEOUT, async || {
        let rest = roots[0].send("GET /v1/audit", "").await.1;
        rest["members"][1]["problem"].is_string()
            && rest["items"].as_array().unwrap().iter().any(|line| line["member"] == "n3")
    })
    .await;
}
