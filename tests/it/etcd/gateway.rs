//! The etcd API through its JSON gateway, which calls the gRPC services in process. Covers the responses and their JSON
//! encoding. `tests/system/etcd-clients.sh` tests gRPC itself with etcd's own client.

use crate::support::{Node, http_client};
use serde_json::{Value, json};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);

async fn post_for_json(node: &Node, path: &str, body: &'static str) -> Value {
    let (status, text) = post_for_text(node, path, body).await;
    assert_eq!(status, 200, "{path} {body}: {text}");
    serde_json::from_str(&text).unwrap()
}

/// Expects an error, and returns its code and message. etcd's clients distinguish errors by these.
async fn post_for_error(node: &Node, path: &str, body: &'static str) -> (i64, String) {
    let (status, text) = post_for_text(node, path, body).await;
    assert_ne!(status, 200, "{path} {body}: {text}");
    let error: Value = serde_json::from_str(&text).unwrap();
    (error["code"].as_i64().unwrap(), error["message"].as_str().unwrap().to_owned())
}

/// Makes a streaming call and reads at least `count` lines.
async fn read_stream_lines(node: &Node, path: &str, body: &'static str, count: usize) -> Vec<Value> {
    let mut answer = http_client().post(format!("{}{path}", node.url())).body(body).send().await.unwrap();
    let mut text = String::new();
    while text.lines().count() < count || !text.ends_with('\n') {
        let chunk = tokio::time::timeout(TIMEOUT, answer.chunk()).await.unwrap().unwrap().unwrap();
        text.push_str(std::str::from_utf8(&chunk).unwrap());
    }
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn kubernetes_creates_updates_and_deletes_by_mod_revision() {
    let node = Node::start().await;
    let create = r#"{"compare":[{"key":"aw==","target":"MOD","mod_revision":"0"}],
        "success":[{"request_put":{"key":"aw==","value":"MQ=="}}]}"#;
    let created = post_for_json(&node, "/v3/kv/txn", create).await;
    assert_eq!((&created["succeeded"], &created["header"]["revision"]), (&true.into(), &"2".into()));
    assert!(post_for_json(&node, "/v3/kv/txn", create).await.get("succeeded").is_none(), "it is there already");
    let stale = r#"{"compare":[{"key":"aw==","target":"MOD","mod_revision":"1"}],
        "success":[{"request_put":{"key":"aw==","value":"Mg=="}}],"failure":[{"request_range":{"key":"aw=="}}]}"#;
    let refused = post_for_json(&node, "/v3/kv/txn", stale).await;
    let current = &refused["responses"][0]["response_range"]["kvs"][0];
    assert_eq!((&current["mod_revision"], &current["value"]), (&"2".into(), &"MQ==".into()));
    let delete = r#"{"compare":[{"key":"aw==","target":"MOD","mod_revision":"2"}],
        "success":[{"request_delete_range":{"key":"aw=="}}]}"#;
    assert_eq!(
        post_for_json(&node, "/v3/kv/txn", delete).await["header"]["revision"],
        "3",
        "a delete takes a revision"
    );
    let twice = r#"{"success":[{"request_put":{"key":"aw=="}},{"request_delete_range":{"key":"aw=="}}]}"#;
    let duplicate = (3, "etcdserver: duplicate key given in txn request".to_owned());
    assert_eq!(post_for_error(&node, "/v3/kv/txn", twice).await, duplicate);
    assert_eq!(post_for_error(&node, "/v3/kv/txn", r#"{"success":[{}]}"#).await.1, "etcdserver: key not found");
}

#[tokio::test]
async fn count_ignores_the_limit_and_compacted_revisions_are_rejected() {
    let node = Node::start().await;
    for body in [r#"{"key":"YQ=="}"#, r#"{"key":"Yg=="}"#, r#"{"key":"Yw=="}"#] {
        post_for_json(&node, "/v3/kv/put", body).await;
    }
    let page = post_for_json(&node, "/v3/kv/range", r#"{"key":"YQ==","range_end":"eg==","limit":"2"}"#).await;
    assert_eq!(page["kvs"].as_array().unwrap().len(), 2);
    assert_eq!((&page["count"], &page["more"]), (&"3".into(), &true.into()));
    post_for_json(&node, "/v3/kv/compaction", r#"{"revision":"4"}"#).await;
    let compacted = post_for_error(&node, "/v3/kv/range", r#"{"key":"YQ==","revision":"2"}"#).await;
    assert_eq!(compacted, (11, "etcdserver: mvcc: required revision has been compacted".to_owned()));
    let future = post_for_error(&node, "/v3/kv/range", r#"{"key":"YQ==","revision":"99"}"#).await;
    assert_eq!(future, (11, "etcdserver: mvcc: required revision is a future revision".to_owned()));
    let lines =
        read_stream_lines(&node, "/v3/watch", r#"{"create_request":{"key":"YQ==","start_revision":"2"}}"#, 2).await;
    let (created, canceled) = (&lines[0]["result"], &lines[1]["result"]);
    assert!(created["created"] == true && created.get("canceled").is_none(), "{created}");
    assert_eq!((&canceled["canceled"], &canceled["compact_revision"]), (&true.into(), &"4".into()));
    assert!(canceled["header"].get("revision").is_none(), "{canceled}");
    let missing = post_for_error(&node, "/v3/kv/put", r#"{"key":"eA==","ignore_lease":true}"#).await;
    assert_eq!(missing, (3, "etcdserver: key not found".to_owned()));
}

#[tokio::test]
async fn watch_includes_prev_kv_and_sends_progress_after_events() {
    let node = Node::start().await;
    for body in [r#"{"key":"dw==","value":"MQ=="}"#, r#"{"key":"dw==","value":"Mg=="}"#] {
        post_for_json(&node, "/v3/kv/put", body).await;
    }
    post_for_json(&node, "/v3/kv/deleterange", r#"{"key":"dw=="}"#).await;
    let body = r#"{"create_request":{"key":"dw==","start_revision":"2","prev_kv":true}}{"progress_request":{}}"#;
    let lines = read_stream_lines(&node, "/v3/watch", body, 3).await;
    let events = lines[1]["result"]["events"].as_array().unwrap();
    assert_eq!(events.len(), 3);
    assert!(events[0].get("prev_kv").is_none());
    assert_eq!(events[1]["prev_kv"]["value"], "MQ==");
    assert_eq!((&events[2]["type"], &events[2]["prev_kv"]["value"]), (&"DELETE".into(), &"Mg==".into()));
    let progress = &lines[2]["result"];
    assert_eq!((&progress["watch_id"], &progress["header"]["revision"]), (&"-1".into(), &"4".into()));
}

#[tokio::test]
async fn lease_ttl_is_at_least_two_seconds_and_revoke_deletes_its_keys() {
    let node = Node::start().await;
    assert_eq!(post_for_json(&node, "/v3/lease/grant", r#"{"TTL":"1","ID":"7"}"#).await["TTL"], "2");
    post_for_json(&node, "/v3/kv/put", r#"{"key":"bA==","lease":"7"}"#).await;
    let kept = read_stream_lines(&node, "/v3/lease/keepalive", r#"{"ID":"7"}{"ID":"8"}"#, 2).await;
    assert_eq!(kept[0]["result"]["TTL"], "2");
    assert!(kept[1]["result"].get("TTL").is_none(), "an unknown one has none, and the stream lives on");
    post_for_json(&node, "/v3/lease/revoke", r#"{"ID":"7"}"#).await;
    assert!(post_for_json(&node, "/v3/kv/range", r#"{"key":"bA=="}"#).await.get("count").is_none());
    assert_eq!(post_for_json(&node, "/v3/lease/timetolive", r#"{"ID":"7"}"#).await["TTL"], "-1");
    assert_eq!(
        post_for_error(&node, "/v3/lock/lock", r#"{"name":"bA==","lease":"7"}"#).await.0,
        2,
        "unknown, as etcd says"
    );
}

#[tokio::test]
async fn etcd_and_rest_locks_exclude_each_other() {
    let node = Node::start().await;
    // The name is `_tenure/locks/deploy` in base64.
    let name = r#"{"name":"X3RlbnVyZS9sb2Nrcy9kZXBsb3k="}"#;
    let held = post_for_json(&node, "/v3/lock/lock", name).await;
    assert!(held["key"].as_str().unwrap().starts_with("X3RlbnVyZS9sb2Nrcy9kZXBsb3kv"), "{held}");
    let rest = http_client().post(format!("{}/v1/locks/deploy?ttl=10s", node.url())).send().await.unwrap();
    assert_eq!(rest.status(), 409, "REST sees who holds it");
    post_for_json(&node, "/v3/lease/grant", r#"{"TTL":"30","ID":"9"}"#).await;
    let won = post_for_json(&node, "/v3/election/campaign", r#"{"name":"ZQ==","lease":"9","value":"bWU="}"#).await;
    assert_eq!(won["leader"]["key"], "ZS85", "e/9");
    assert_eq!(post_for_json(&node, "/v3/election/leader", r#"{"name":"ZQ=="}"#).await["kv"]["value"], "bWU=");
}

#[tokio::test]
async fn lock_name_with_an_unescaped_slash_is_refused() {
    let node = Node::start().await;
    post_for_json(&node, "/v3/lease/grant", r#"{"TTL":"30","ID":"9"}"#).await;
    // The name is `_tenure/locks/a/b` in base64, and the key is `_tenure/locks/a/b/9`.
    let name = r#"{"name":"X3RlbnVyZS9sb2Nrcy9hL2I="}"#;
    let txn = r#"{"compare":[{"key":"X3RlbnVyZS9sb2Nrcy9hL2IvOQ==","target":"CREATE","create_revision":"0"}],
        "success":[{"request_put":{"key":"X3RlbnVyZS9sb2Nrcy9hL2IvOQ==","lease":"9"}}]}"#;
    for (path, body) in
        [("/v3/lock/lock", name), ("/v3/election/campaign", name), ("/v3/election/leader", name), ("/v3/kv/txn", txn)]
    {
        let (_, message) = post_for_error(&node, path, body).await;
        assert!(message.ends_with("use the name _tenure/locks/a%2Fb"), "{path}: {message}");
    }
    // The name is `_tenure/locks/a%2Fb`.
    post_for_json(&node, "/v3/lock/lock", r#"{"name":"X3RlbnVyZS9sb2Nrcy9hJTJGYg=="}"#).await;
}

#[tokio::test]
async fn status_and_member_list_meet_kubernetes_requirements() {
    let node = Node::start().await;
    let status = post_for_json(&node, "/v3/maintenance/status", "{}").await;
    let version = status["version"].as_str().unwrap().split('.').map(|part| part.parse().unwrap());
    assert!(version.collect::<Vec<u32>>() >= vec![3, 6, 0], "{status}");
    assert_eq!(post_for_json(&node, "/v3/cluster/member/list", "{}").await["members"].as_array().unwrap().len(), 1);
    post_for_json(&node, "/v3/maintenance/defragment", "{}").await;
    let refused = post_for_error(&node, "/v3/auth/authenticate", r#"{"name":"root","password":"x"}"#).await;
    assert_eq!(refused, (9, "etcdserver: authentication is not enabled".to_owned()));
}

async fn post_for_text(node: &Node, path: &str, body: &'static str) -> (u16, String) {
    let answer = http_client().post(format!("{}{path}", node.url())).body(body).send().await.unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

#[tokio::test]
async fn gateway_follows_the_protobuf_json_mapping() {
    let node = Node::start().await;
    let (status, put) =
        post_for_text(&node, "/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy","unknown":1} trailing"#).await;
    assert!(status == 200 && put.contains(r#""revision":"2""#), "{put}");
    let (_, range) = post_for_text(&node, "/v3/kv/range", r#"{"key":"Zm9v"}"#).await;
    let kvs =
        r#""kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}],"count":"1"}"#;
    assert!(range.ends_with(kvs), "{range}");
    let (status, error) = post_for_text(&node, "/v3/lease/revoke", r#"{"ID":"99"}"#).await;
    let expected = r#"{"code":5,"error":"etcdserver: requested lease not found","message":"etcdserver: requested lease not found"}"#;
    assert_eq!((status, error.as_str()), (404, expected));
    for bad in ["", "null", r#"{"key":"Zg*="}"#, r#"{"key":"Zg==","key":"Zg=="}"#, r#"{"key":"Zm9v","sort_target":7}"#]
    {
        assert_eq!(post_for_text(&node, "/v3/kv/range", bad).await.0, 400, "{bad:?}");
    }
    // Unpadded base64, URL-safe base64 and an empty body are all accepted.
    for fine in [r#"{"key":"Zg"}"#, r#"{"key":"_-8="}"#] {
        assert_eq!(post_for_text(&node, "/v3/kv/range", fine).await.0, 200, "{fine:?}");
    }
    assert!(post_for_text(&node, "/v3/maintenance/status", "").await.1.contains(r#""version":"3."#));
    assert_eq!(post_for_text(&node, "/v3/maintenance/defragment", "{}").await, (200, "{}".to_owned()));
    let (_, watched) = post_for_text(&node, "/v3/watch", r#"{"create_request":{"key":"Zg*="}}"#).await;
    let told: Value = serde_json::from_str(&watched).unwrap();
    assert_eq!((&told["error"]["code"], &told["error"]["grpc_code"]), (&json!(3), &json!(3)), "{watched}");
    let got = http_client().get(format!("{}/v3/kv/range", node.url())).send().await.unwrap();
    assert_eq!(got.status(), 405);
    assert!(got.headers()["content-type"].to_str().unwrap().starts_with("text/plain"));
}
