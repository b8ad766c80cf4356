//! An apply is one revision or nothing: for any state, for watchers, against other applies, and when the leader dies.

use crate::coordination::guards::log_in;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, pick, start_node};
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

type Keys = BTreeMap<String, String>;

fn build_apply(keys: &Keys) -> Value {
    let items: Vec<_> = keys.iter().map(|(key, value)| json!({"key": key, "value": value})).collect();
    json!({"prefix": "p/", "items": items, "allow_empty": true})
}

fn build_keys(count: usize, value: &str) -> Keys {
    (0..count).map(|at| (format!("p/{at:05}"), value.to_owned())).collect()
}

async fn read_keys(api: &Api) -> Keys {
    let text = |item: &Value, name: &str| item[name].as_str().unwrap().to_owned();
    let page = api.get("/v1/kv?prefix=p/&limit=10000&timeout=30s").await;
    page["items"].as_array().unwrap().iter().map(|item| (text(item, "key"), text(item, "value"))).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn prefix_equals_its_sources_and_a_second_apply_writes_nothing() {
    let (_node, api) = start_node().await;
    let (mut runner, sources) =
        (TestRunner::deterministic(), prop::collection::btree_map("p/[ab/]{0,3}", "[xy]?", 0..12));
    let (mut before, mut revision) =
        (Keys::new(), api.expect_status(201, "PUT /v1/kv/p0", "").await["revision"].take());
    for _ in 0..100 {
        let keys = sources.new_tree(&mut runner).unwrap().current();
        let differing: BTreeSet<_> =
            before.keys().chain(keys.keys()).filter(|key| before.get(*key) != keys.get(*key)).collect();
        let body = build_apply(&keys).to_string();
        let first = api.expect_status(200, "POST /v1/apply", &body).await;
        assert_eq!(first["revision"], revision.as_i64().unwrap() + i64::from(!differing.is_empty()));
        assert_eq!(read_keys(&api).await, keys);
        let batch = api
            .get(&format!("/v1/watch?after={revision}&wait={}", if differing.is_empty() { "1ms" } else { "10s" }))
            .await;
        let events = batch["events"].as_array().unwrap();
        assert!(events.iter().map(|event| event["key"].as_str().unwrap()).eq(differing.iter().map(|key| key.as_str())));
        let second = api.expect_status(200, "POST /v1/apply", &body).await;
        assert_eq!(pick(&second, &["revision", "written", "deleted"]), json!([first["revision"], 0, 0]));
        (before, revision) = (keys, first["revision"].clone());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_applies_from_one_plan_wins() {
    let (_node, api) = start_node().await;
    for round in 0..20 {
        let seen = api.read_revision().await;
        let wanted = ["a", "b"].map(|value| build_keys(50, &format!("{value}{round}")));
        let [one, other] = wanted.each_ref().map(|keys| {
            let mut body = build_apply(keys);
            body["unchanged_since"] = seen.clone();
            body.to_string()
        });
        let ((one, _), (other, _)) = tokio::join!(api.send("POST /v1/apply", &one), api.send("POST /v1/apply", &other));
        assert_eq!((one.min(other), one.max(other)), (200, 412));
        assert_eq!(read_keys(&api).await, wanted[usize::from(other == 200)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn killing_the_leader_leaves_all_or_nothing() {
    let mut cluster = Cluster::start(3, &[]).await;
    for delay_ms in [0, 15, 40, 100] {
        let leader = cluster.wait_for_leader().await;
        let (client, api) = (cluster.client(leader), Api::new(&cluster.client_address((leader + 1) % 3)));
        let (before, wanted) = (read_keys(&api).await, build_keys(1_000, &delay_ms.to_string()));
        let body = build_apply(&wanted).to_string();
        let kill = async {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            cluster.kill(leader);
        };
        let (answer, ()) = tokio::join!(client.try_request("POST", "/v1/apply", &body), kill);
        cluster.restart(leader).await;
        cluster.wait_for_leader().await;
        let (after, is_acknowledged) = (read_keys(&api).await, answer.is_ok_and(|answer| answer.status() == 200));
        assert!(after == wanted || (after == before && !is_acknowledged), "after {delay_ms} ms");
    }
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_beyond_a_limit_changes_nothing() {
    let (_node, api) = start_node().await;
    for (status, keys) in [(400, build_keys(10_001, "")), (413, build_keys(9, &"x".repeat(1 << 20)))] {
        let refusal = api.expect_status(status, "POST /v1/apply?timeout=30s", &build_apply(&keys).to_string()).await;
        assert!(refusal["detail"].as_str().unwrap().starts_with("the apply would"), "{refusal}");
    }
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"small","max_keys":5}"#).await;
    let (status, _) = api.send("POST /v1/apply?ns=small", &build_apply(&build_keys(6, "")).to_string()).await;
    assert!(status >= 400 && api.get("/v1/kv?ns=small").await["items"] == json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_needs_rights_only_for_its_keys_and_names_no_other() {
    let (_node, api) = start_node().await;
    let mine = api.expect_status(201, "PUT /v1/kv/p/mine", "").await["revision"].take();
    let both = r#"{"then":[{"put":{"key":"p/a","value":""}},{"put":{"key":"secret","value":""}}]}"#;
    let mixed = api.expect_status(200, "POST /v1/txn", both).await["revision"].take();
    for (request, body) in [
        ("POST /v1/roles", r#"{"name":"dev","rules":[{"actions":["read","write"],"prefix":"p/"}]}"#),
        ("POST /v1/users", r#"{"name":"ann","password":"pw","roles":["dev"]}"#),
        ("POST /v1/users", r#"{"name":"root","password":"pw","roles":["root"]}"#),
    ] {
        api.expect_status(201, request, body).await;
    }
    api.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    let ann = log_in(&api, "ann:pw");
    ann.expect_status(200, &format!("POST /v1/undo?revision={mine}"), "").await;
    let refusal = ann.expect_status(403, &format!("POST /v1/undo?revision={mixed}"), "").await;
    assert!(!refusal.to_string().contains("secret"), "{refusal}");
    assert_eq!(ann.expect_status(200, &format!("POST /v1/undo?revision={mixed}&prefix=p/"), "").await["deleted"], 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures"]
#[expect(clippy::print_stderr, reason = "it reports its measurements")]
async fn measure_large_applies() {
    let (_node, api) = start_node().await;
    for count in [1_000, 10_000] {
        let mut times = Vec::new();
        for round in 0..7 {
            let body = build_apply(&build_keys(count, &format!("{count:050}{round:050}"))).to_string();
            let began = std::time::Instant::now();
            assert_eq!(api.expect_status(200, "POST /v1/apply?timeout=30s", &body).await["written"], count);
            times.push(began.elapsed());
        }
        times.sort();
        eprintln!("{count} keys: median {:?}", times[times.len() / 2]);
    }
}
