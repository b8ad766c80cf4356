//! Small requests whose replies are far larger than the state before them suggests.

use super::{LIMIT, TIMEOUT};
use crate::support::members::Cluster;
use crate::support::rest_client::Api;
use crate::support::{Node, TempDataDir};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tenure_test_support::http::Client;

fn write_and_read(key: &str, value: &str, reads: usize) -> String {
    let first = [json!({"add": {"key": "count"}}), json!({"put": {"key": key, "value": value}})];
    json!({"then": first.into_iter().chain(vec![json!({"get": {"key": key}}); reads]).collect::<Value>()}).to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn write_whose_reply_outgrows_its_estimate_is_applied_once() {
    let cluster = Cluster::start(3, &[]).await;
    let follower = Api::new(&cluster.client_address((cluster.wait_for_leader().await + 1) % 3));
    let value = "x".repeat(20_000);
    let txn = write_and_read("a", &value, 20);
    let tried = follower.expect_status(200, "POST /v1/txn?dry_run&timeout=30s", &txn).await;
    assert_eq!(tried["written"], 2);
    let keyed = follower.with_header("idempotency-key", "once");
    let reply = keyed.expect_status(200, "POST /v1/txn?timeout=30s", &txn).await;
    assert_eq!(reply["results"][21]["get"]["value"], value);
    assert_eq!(follower.get("/v1/kv/count").await, 1);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn reply_that_does_not_fit_is_refused_whatever_makes_it_large() {
    let node = Node::start_with(&TempDataDir::new(), &LIMIT).await;
    let send = |method, path: &str, id: &str, body: &str| {
        let mut client = Client::new(node.address().parse().unwrap(), TIMEOUT);
        let id = [("Idempotency-Key", id)];
        let headers = if id[0].1.is_empty() { &[][..] } else { &id[..] };
        client.request(method, path, headers, body.as_bytes()).unwrap()
    };
    let (large, txn) = ("x".repeat(1_400_000), "/v1/txn?timeout=60s");
    let own_writes = send("POST", txn, "", &write_and_read("a", &large, 126));
    assert_eq!(own_writes.error_code(), "memory-full");
    assert_eq!(send("GET", "/v1/kv/count", "", "").status, 404);

    send("PUT", "/v1/kv/control", "", &"\u{1}".repeat(200_000));
    let escapes = json!({"then": vec![json!({"get": {"key": "control"}}); 128]});
    assert_eq!(send("POST", txn, "", &escapes.to_string()).error_code(), "memory-full");

    let revision =
        ["old/1", "old/2"].map(|key| send("PUT", &format!("/v1/kv/{key}"), "", &large).json()["revision"].take());
    for key in ["old/1", "old/2"] {
        send("PUT", &format!("/v1/kv/{key}"), "", "");
    }
    let [key, range_end] = ["old/", "old0"].map(|key| BASE64_STANDARD.encode(key));
    let range = json!({"request_range": {"key": key, "range_end": range_end, "revision": revision[1]}});
    let past = send("POST", "/v3/kv/txn", "", &json!({"success": vec![range; 128]}).to_string());
    assert!(past.text().contains("raise the member's memory limit"), "{}", past.status);

    // The retry's estimate is too large, but it has been applied.
    let reads = vec![json!({"get": {"key": "later"}}); 127];
    let ops: Value = reads.into_iter().chain([json!({"put": {"key": "later", "value": large}})]).collect();
    for _ in 0..2 {
        assert_eq!(send("POST", txn, "once", &json!({"then": ops}).to_string()).status, 200);
    }

    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()).unwrap();
    assert!(peak.parse::<u64>().unwrap() < 256 << 10, "{peak} KiB");
}
