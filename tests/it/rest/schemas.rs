//! Schemas on real members: races, failover, rights, expiry, restores and etcd's API. `openapi::rules` tries each write.

use crate::coordination::guards::log_in;
use crate::support::grpc::{EtcdClient, error_code_and_message, put_op};
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, start_node};
use crate::support::run::run_tenure;
use futures_util::future::join_all;
use serde_json::json;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use tenure_commands::client::etcd::pb::etcdserverpb::TxnRequest;

const SET_SCHEMA: &str = "PUT /v1/kv/_tenure/schemas/p/";
const INTEGERS: &str = r#"{"additionalProperties":{"type":"integer"}}"#;

async fn start_cluster(schema: &str) -> (Cluster, [Api; 3]) {
    let cluster = Cluster::start(3, &[]).await;
    let apis = [0, 1, 2].map(|member| Api::new(&cluster.client_address(member)));
    apis[0].expect_status(201, &format!("{SET_SCHEMA}?timeout=30s"), schema).await;
    (cluster, apis)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn followers_finish_their_writes_while_the_leader_never_pauses() {
    let (mut cluster, apis) = start_cluster(INTEGERS).await;
    let (leader, is_done) = (cluster.wait_for_leader().await, AtomicBool::new(false));
    let add = async |member: usize, id: String| {
        let api = apis[member % 3].with_header("idempotency-key", &id);
        api.expect_status(200, "POST /v1/counters/p/n?timeout=30s", "").await;
    };
    let flood = async |writer| {
        let mut count = 0;
        while !is_done.load(Ordering::Relaxed) {
            add(leader, format!("flood-{writer}-{count}")).await;
            count += 1;
        }
        count
    };
    let followers = async {
        join_all((0..60).map(|at| add(leader + 1 + at % 2, at.to_string()))).await;
        is_done.store(true, Ordering::Relaxed);
    };
    let (flooded, ()) = tokio::join!(join_all((0..4).map(flood)), followers);
    assert_eq!(apis[0].get("/v1/kv/p/n").await, 60 + flooded.iter().sum::<u64>());

    cluster.kill(leader);
    cluster.restart(leader).await;
    cluster.wait_for_leader().await;
    apis[leader].expect_status(422, "PUT /v1/kv/p/n?timeout=30s", "x").await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn racing_writes_that_are_valid_only_alone_never_both_succeed() {
    let (_cluster, apis) = start_cluster(r#"{"maxProperties":1}"#).await;
    for round in 0..10 {
        let put = async |at: usize| apis[at].send(&format!("PUT /v1/kv/p/{at}?timeout=30s"), "").await.0;
        let mut statuses = join_all((0..3).map(put)).await;
        statuses.sort_unstable();
        assert_eq!(statuses, [201, 422, 422]);
        apis[0].expect_status(200, "DELETE /v1/kv?prefix=p/&timeout=30s", "").await;

        let [schema, key] = ["_tenure/schemas/", ""].map(|prefix| format!("PUT /v1/kv/{prefix}q{round}?timeout=30s"));
        let ((set, _), (put, _)) = tokio::join!(apis[round % 3].send(&schema, "false"), apis[1].send(&key, ""));
        assert_eq!((set.min(put), set.max(put)), (201, 422));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_and_restores_are_exempt_and_etcds_api_is_not() {
    let (node, api) = start_node().await;
    api.expect_status(201, SET_SCHEMA, r#"{"required":["a"]}"#).await;
    api.expect_status(201, "PUT /v1/kv/p/a?ttl=1s", "").await;
    api.wait_until_missing("/v1/kv/p/a").await;
    assert_eq!(api.get("/v1/schemas?check").await["items"][0]["valid"], false);
    let client = Api::new(&node.url());
    let backup = client.get_bytes("/v1/snapshot").await;
    api.expect_status(201, "PUT /v1/kv/p/a", "").await;
    assert_eq!(client.post_bytes("/v1/restore?confirm=tenure", backup).await.status(), 200);

    let etcd = EtcdClient::connect(node.address()).await;
    let put = |keys: &[&str]| TxnRequest {
        success: keys.iter().map(|key| put_op(key, "", 0)).collect(),
        ..TxnRequest::default()
    };
    let expected = (tonic::Code::InvalidArgument, "etcdserver: p/a is required (schema of p/)".to_owned());
    assert_eq!(error_code_and_message(etcd.txn(put(&["p/b"])).await), expected);
    etcd.txn(put(&["p/a", "p/b"])).await.unwrap();
    assert_eq!(api.get("/v1/schemas?check").await["items"][0]["valid"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_verdict_does_not_outlast_an_expiry_or_its_schema() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/p/a", "1").await;
    api.expect_status(201, "PUT /v1/kv/p/b", "1").await;
    api.expect_status(201, SET_SCHEMA, r#"{"required":["a"],"additionalProperties":{"type":"integer"}}"#).await;
    api.expect_status(200, "PUT /v1/kv/p/b", "2").await;
    api.expect_status(422, "PUT /v1/kv/p/b", "x").await;
    api.expect_status(422, SET_SCHEMA, r#"{"additionalProperties":{"maximum":1}}"#).await;
    api.expect_status(200, "PUT /v1/kv/p/a?ttl=1s", "2").await;
    api.wait_until_missing("/v1/kv/p/a").await;
    assert_eq!(api.get("/v1/schemas?check").await["items"][0]["valid"], false);
    api.expect_status(200, "PUT /v1/kv/p/b", "3").await;
    assert_eq!(api.get("/v1/schemas?check").await["items"][0]["valid"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_write_may_leave_old_violations_but_not_add_one() {
    let (node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/p/old", "x").await;
    api.expect_status(201, "PUT /v1/kv/p/repaired", "x").await;
    api.expect_status(201, "PUT /v1/kv/p/n", "1").await;
    let backup = api.get_bytes("/v1/snapshot").await;
    let schema = r#"{"required":["size","n"],"additionalProperties":{"type":"integer"}}"#;
    api.expect_status(200, "DELETE /v1/kv/p/old", "").await;
    api.expect_status(200, "DELETE /v1/kv/p/repaired", "").await;
    api.expect_status(201, "PUT /v1/kv/p/size", "1").await;
    api.expect_status(201, SET_SCHEMA, schema).await;
    // The restore keeps the schema. It brings back two invalid values, and removes `size`.
    assert_eq!(api.post_bytes("/v1/restore?confirm=tenure", backup).await.status(), 200);
    let bad = api.expect_status(200, "PUT /v1/kv/p/n", "0").await["revision"].clone();
    let good = api.expect_status(200, "DELETE /v1/kv/p/repaired", "").await["revision"].clone();

    let txn = |value| json!({"then": [{"put": {"key": "p/n", "value": value}}]}).to_string();
    let import = |value| json!({"key": format!("imported-{value}"), "value": value}).to_string();
    let apply = |value| {
        json!({"prefix": "p/", "items": [{"key": "p/old", "value": "x"}, {"key": "p/n", "value": value}]}).to_string()
    };
    let revert = |to| (format!("POST /v1/revert?prefix=p/&to={to}"), String::new());
    let with = |request: &str, body: &str| (request.to_owned(), body.to_owned());
    let patching = api.with_header("content-type", "application/merge-patch+json");
    for (place, adds_one, adds_none) in [
        ("p/n", with("PUT /v1/kv/p/n?pretty", "y"), with("PUT /v1/kv/p/n?pretty", "2")),
        ("p/old", with("PUT /v1/kv/p/old?pretty", "y"), with("PUT /v1/kv/p/old?pretty", "x")),
        ("p/n", with("POST /v1/txn?pretty", &txn("y")), with("POST /v1/txn?pretty", &txn("3"))),
        ("p/n", with("POST /v1/apply?pretty", &apply("y")), with("POST /v1/apply?pretty", &apply("4"))),
        ("p/n", with("PATCH /v1/kv/p/n?pretty", "true"), with("PATCH /v1/kv/p/n?pretty", "5")),
        ("p/repaired", revert(&bad), revert(&good)),
        (
            "p/imported-y",
            with("POST /v1/import?prefix=p/", &import("y")),
            with("POST /v1/import?prefix=p/", &import("6")),
        ),
        ("p/n", with("DELETE /v1/kv/p/n?pretty", ""), with("DELETE /v1/kv/p/imported-6?pretty", "")),
    ] {
        let api = if adds_one.0.starts_with("PATCH") { &patching } else { &api };
        for mode in ["&dry_run", ""] {
            let refusal = api.expect_status(422, &format!("{}{mode}", adds_one.0), &adds_one.1).await;
            let keys: Vec<_> = refusal["violations"].as_array().unwrap().iter().map(|found| &found["key"]).collect();
            assert_eq!(keys, [place], "{}{mode}", adds_one.0);
            api.expect_status(200, &format!("{}{mode}", adds_none.0), &adds_none.1).await;
        }
    }
    let etcd = EtcdClient::connect(node.address()).await;
    let put = |value| etcd.txn(TxnRequest { success: vec![put_op("p/n", value, 0)], ..TxnRequest::default() });
    assert_eq!(error_code_and_message(put("y").await).0, tonic::Code::InvalidArgument);
    put("7").await.unwrap();

    let refusal = api.expect_status(422, SET_SCHEMA, schema).await;
    assert_eq!(refusal["violations"].as_array().unwrap().len(), 2, "setting a schema checks everything");
}

#[tokio::test(flavor = "multi_thread")]
async fn deeply_nested_toml_is_refused() {
    let (_node, api) = start_node().await;
    api.expect_status(201, SET_SCHEMA, r#"{"additionalProperties":{"type":"object"}}"#).await;
    let level = format!("{{{}b=", "b.".repeat(70));
    let refusal =
        api.expect_status(422, "PUT /v1/kv/p/a.toml", &format!("a={}1{}", level.repeat(70), "}".repeat(70))).await;
    assert!(refusal["detail"].as_str().unwrap().contains("exceeds the limit of 128 levels"), "{refusal}");
    api.expect_status(201, "PUT /v1/kv/p/a.toml", "a.b = 1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_have_their_own_right_and_a_refusal_shows_only_readable_values() {
    let (_node, api) = start_node().await;
    api.expect_status(201, SET_SCHEMA, r#"{"dependentSchemas":{"on":{"properties":{"hidden":{"const":"x"}}}}}"#).await;
    api.expect_status(201, "PUT /v1/kv/p/hidden", "canary").await;
    let rule = |actions: &[&str], prefix| json!({"actions": actions, "prefix": prefix});
    for (name, rules) in [
        ("dev", vec![rule(&["read", "write"], "p/")]),
        ("blind", vec![rule(&["write"], "p/"), rule(&["write"], "_tenure/")]),
        ("owner", vec![rule(&["read", "write"], "p/"), rule(&["write"], "_tenure/")]),
    ] {
        api.expect_status(201, "POST /v1/roles", &json!({"name": name, "rules": rules}).to_string()).await;
    }
    for name in ["dev", "blind", "owner", "root"] {
        api.expect_status(201, "POST /v1/users", &json!({"name": name, "password": "pw", "roles": [name]}).to_string())
            .await;
    }
    api.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    let [dev, blind, owner] = ["dev:pw", "blind:pw", "owner:pw"].map(|login| log_in(&api, login));
    for (user, can_read) in [(&dev, true), (&blind, false)] {
        assert_eq!(user.expect_status(422, "PUT /v1/kv/p/on", "").await.to_string().contains("canary"), can_read);
        assert_eq!(user.send("GET /v1/kv/_tenure/schemas/p/", "").await.0 == 200, can_read);
        assert_eq!(user.get("/v1/schemas").await["items"] != json!([]), can_read);
        user.expect_status(403, SET_SCHEMA, "{}").await;
        user.expect_status(403, "PUT /v1/kv/_tenure/secrets/p/*", "").await;
        user.expect_status(403, "DELETE /v1/kv?prefix=_tenure/", "").await;
    }
    owner.expect_status(403, "PUT /v1/kv/_tenure/secrets/*", "").await;
    owner.expect_status(201, "PUT /v1/kv/_tenure/secrets/p/h*", "").await;
    assert!(!dev.expect_status(422, "PUT /v1/kv/p/on", "").await.to_string().contains("canary"));
    owner.expect_status(200, SET_SCHEMA, "{}").await;
}

/// Returns the clock ticks that a process has spent on a CPU.
fn read_cpu_ticks(pid: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    stat.split(' ').skip(13).take(2).map(|ticks| ticks.parse::<f64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures"]
async fn measure_schemas() {
    let (node, api) = start_node().await;
    let fields = [json!({"type": "integer", "minimum": 0}), json!({"type": "string", "pattern": "^[0-9]+$"})];
    let object = |count: usize, member: &dyn Fn(usize) -> serde_json::Value| {
        let members: serde_json::Map<_, _> = (0..count).map(|at| (format!("name{at}"), member(at))).collect();
        json!({"required": members.keys().collect::<Vec<_>>(), "properties": members, "additionalProperties": false})
    };
    let schema = object(10, &|_| object(20, &|at| fields[at % 2].clone())).to_string();
    let put = |prefix: &str, at: usize| format!("PUT /v1/kv/{prefix}/name{}/name{}", at / 20 % 10, at % 20);
    for at in 0..400 {
        api.expect_status(201, &put(["p", "q"][at / 200], at), "1").await;
    }
    api.expect_status(201, SET_SCHEMA, &schema).await;
    let mut times = [Vec::new(), Vec::new()];
    for at in 0..4_000 {
        let began = Instant::now();
        api.expect_status(200, &put(["p", "q"][at % 2], at / 2), &at.to_string()).await;
        times[at % 2].push(began.elapsed());
    }
    let [checked, plain] = times.map(|mut times| *times.select_nth_unstable(1_000).1);
    println!("median put to a tree of 200 keys: {checked:?} with a schema, {plain:?} without");

    for at in 1..100 {
        api.expect_status(201, &format!("PUT /v1/kv/_tenure/schemas/other{at}/"), INTEGERS).await;
    }
    let members = [node, start_node().await.0];
    let load = |url: String, pid| {
        let before = read_cpu_ticks(pid);
        run_tenure(&url, &["bench", "put", "--in-place", "--count", "100000"]).assert_exit_code(0);
        read_cpu_ticks(pid) - before
    };
    let run_round = |_| {
        let loads = members
            .each_ref()
            .map(|node| (node.url(), node.pid()))
            .map(|(url, pid)| std::thread::spawn(move || load(url, pid)));
        let [with, without] = loads.map(|load| load.join().unwrap());
        with / without
    };
    let mut ratios: Vec<_> = (0..15).map(run_round).collect();
    ratios.sort_by(f64::total_cmp);
    println!(
        "CPU of a put outside 100 schemas, against none: {:.3} ({:.3} to {:.3})",
        ratios[7], ratios[0], ratios[14]
    );
}
