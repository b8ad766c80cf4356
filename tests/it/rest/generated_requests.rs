//! Requests as clients that were generated from `openapi.yaml` send them: with `null` for what is not set, with
//! defaults spelled out, and with booleans and numbers as their language prints them.

use crate::support::rest_client::{INVALID_PARAMETER, pick, start_node};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn null_counts_as_absent() {
    let (_node, api) = start_node().await;
    let api = api.with_header("content-type", "application/json");
    assert_eq!(api.expect_status(200, "POST /v1/counters/n?add=2", "null").await["value"], 2);
    api.expect_status(201, "POST /v1/leases?ttl=1m", "null").await;
    for request in ["POST /v1/locks/a", "PUT /v1/locks/b/claims/me", "POST /v1/elections/c"] {
        api.expect_status(200, request, "null").await;
    }
    let unset = r#"{"ttl":null,"wait":null,"token":null,"owner":null,"metadata":null,"limit":2,"permits":null}"#;
    let claim = api.expect_status(200, "PUT /v1/semaphores/s/claims/me", unset).await;
    assert_eq!(pick(&claim, &["ttl_ms", "owner", "permits"]), json!([30_000, "me", 1]));
    let put = json!({"key": "k", "value": "v", "value_base64": null, "value_json": null, "ttl": null});
    let txn = json!({
        "if": [{"key": "n", "version": {"eq": 1, "gt": null}, "exists": null, "lock": null, "token": null}],
        "then": [{"put": put, "get": null}],
        "else": null,
    });
    api.expect_status(200, "POST /v1/txn", &txn.to_string()).await;
    assert_eq!(api.get("/v1/kv/k").await, "v");
    api.expect_status(400, "POST /v1/counters/n", r#"{"misspelled":null}"#).await;
    api.expect_status(400, "POST /v1/txn", r#"{"then":[{"put":{"key":null,"value":"v"}}]}"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn null_is_a_value_for_value_json_alone_and_for_a_namespace_limit() {
    let (_node, api) = start_node().await;
    api.expect_status(200, "POST /v1/txn", r#"{"then":[{"put":{"key":"k","value":null,"value_json":null}}]}"#).await;
    assert_eq!(api.open("GET /v1/kv/k", "").await.text().await.unwrap(), "null");
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"team","max_keys":1}"#).await;
    api.expect_status(201, "PUT /v1/kv/a?ns=team", "v").await;
    api.expect_problem((507, "limit-reached"), "PUT /v1/kv/b?ns=team", "v").await;
    api.expect_status(200, "PATCH /v1/namespaces/team", r#"{"max_keys":null}"#).await;
    api.expect_status(201, "PUT /v1/kv/b?ns=team", "v").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn default_in_the_query_yields_to_a_value_in_the_body_and_the_reverse() {
    let (_node, api) = start_node().await;
    let table = [
        ("counters/a?add=1&initial=0&on_limit=fail", r#"{"add":9,"initial":5,"max":7,"on_limit":"clamp"}"#, "value", 7),
        ("counters/b?add=9&initial=5&max=7&on_limit=clamp", r#"{"add":1,"initial":0,"on_limit":"fail"}"#, "value", 7),
        ("semaphores/a?limit=5&permits=1", r#"{"permits":3}"#, "permits", 3),
        ("semaphores/b?limit=5&permits=3", r#"{"permits":1}"#, "permits", 3),
        ("ratelimits/a?limit=10&per=1h&cost=1", r#"{"cost":4}"#, "remaining", 6),
    ];
    for (target, body, name, expected) in table {
        assert_eq!(api.expect_status(200, &format!("POST /v1/{target}"), body).await[name], expected, "{target}");
    }
    api.expect_status(200, "POST /v1/locks/a?ttl=10m", "").await;
    api.expect_status(202, "POST /v1/locks/a?enqueue=false", r#"{"enqueue":true}"#).await;
    api.expect_problem(INVALID_PARAMETER, "POST /v1/counters/c?add=2", r#"{"add":3}"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_accepts_the_defaults_of_its_other_mode() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/k", "v").await;
    assert_eq!(api.get("/v1/watch?after=1&wait=30s&bookmarks=5s&limit=1000").await["events"][0]["key"], "k");
    assert_eq!(api.open("GET /v1/watch?bookmarks=5s&limit=1000", "").await.status(), 200);
    for (query, parameter) in [("wait=1s&bookmarks=6s", "bookmarks"), ("limit=999", "limit")] {
        let problem = api.expect_problem(INVALID_PARAMETER, &format!("GET /v1/watch?{query}"), "").await;
        assert_eq!(problem["parameter"], parameter);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn booleans_and_whole_numbers_are_read_in_every_usual_notation() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/k?ttl=600.0", "v").await;
    assert_eq!(api.get("/v1/ttl/k").await["ttl_ms"], 600_000);
    for (text, is_set) in [("True", true), ("TRUE", true), ("1", true), ("False", false), ("0", false)] {
        let page = api.get(&format!("/v1/kv?prefix=k&keys_only={text}")).await;
        assert_eq!(page["items"][0].get("value").is_none(), is_set, "{text}: {page}");
    }
    let table = [
        ("?add=5.0", "", 5),
        ("?add=1e+06", "", 1_000_000),
        ("?add=1e%2B06", "", 1_000_000),
        ("", r#"{"add":-5.0}"#, -5),
        ("", r#"{"add":1e+06}"#, 1_000_000),
    ];
    for (at, (query, body, expected)) in table.into_iter().enumerate() {
        let counter = api.expect_status(200, &format!("POST /v1/counters/n{at}{query}"), body).await;
        assert_eq!(counter["value"], expected, "{query}{body}");
    }
    assert_eq!(api.expect_status(201, "POST /v1/leases", r#"{"ttl":15.0}"#).await["ttl_ms"], 15_000);
    let txn = r#"{"if":[{"key":"k","version":1.0}]}"#;
    assert_eq!(api.expect_status(200, "POST /v1/txn", txn).await["succeeded"], true);
    for request in ["GET /v1/kv?keys_only=2", "POST /v1/counters/n?add=5.5", "POST /v1/leases?ttl=15,5"] {
        api.expect_problem(INVALID_PARAMETER, request, "").await;
    }
    api.expect_status(400, "POST /v1/counters/n", r#"{"add":1e19}"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn import_accepts_a_binary_body() {
    let (_node, api) = start_node().await;
    let lines = "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n";
    api.with_header("content-type", "image/png").expect_status(415, "POST /v1/import", lines).await;
    let binary = api.with_header("content-type", "application/octet-stream");
    assert_eq!(binary.expect_status(200, "POST /v1/import", lines).await["imported"], 2);
}

/// Generators take the first media type that they know, so the order of keys decides what a client sends.
#[tokio::test(flavor = "multi_thread")]
async fn openapi_json_keeps_the_key_order_of_the_yaml() {
    let (_node, api) = start_node().await;
    let yaml = api.open("GET /openapi.yaml", "").await.text().await.unwrap();
    let text = api.open("GET /openapi.json", "").await.text().await.unwrap();
    let ids: Vec<&str> = yaml.lines().filter_map(|line| line.strip_prefix("      operationId: ")).collect();
    let values = text.split("\"operationId\":").skip(1).filter_map(|rest| rest.split('"').nth(1));
    assert!(ids.len() > 50, "{ids:?}");
    assert_eq!(values.collect::<Vec<_>>(), ids);
}
