//! Every documented response for leases and TTLs.

use super::*;

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    check_lease_and_ttl_write_options(run).await;
    check_ttl_operations(run).await;
    check_lease_lifecycle(run).await;
    check_lease_hold(run).await;
    check_lease_hold_without_renewals(run).await;
    check_key_renewal(run).await;
}

async fn check_lease_and_ttl_write_options(run: &mut ContractChecker) {
    run.call_and_check("kvPut", "/v1/kv/gone?lease=7f", NO_HEADERS, "v", 404).await;
    run.call_and_check("kvPut", "/v1/kv/doc", JSON, "{}", 200).await;
    run.call_and_check("kvPatch", "/v1/kv/doc?lease=7f", MERGE_PATCH, "{}", 404).await;
    run.call_and_check("txn", "/v1/txn", JSON, r#"{"then":[{"put":{"key":"t","value":"1","lease":"7f"}}]}"#, 404).await;
    run.call_and_check("kvPut", "/v1/kv/gone?ttl=1ms", NO_HEADERS, "v", 400).await;
    run.call_and_check("kvPut", "/v1/kv/gone?ttl=1m&keep_ttl", NO_HEADERS, "v", 400).await;
    let put = run.call_and_check("kvPut", "/v1/kv/brief?ttl=1m", NO_HEADERS, "v", 201).await.json();
    assert!(put["expires_at"].is_string(), "{put}");
    let entry = run.call_and_check("kvGet", "/v1/kv/brief?format=json", NO_HEADERS, "", 200).await;
    assert_eq!((&entry.json()["lease"], &entry.json()["ttl_ms"]), (&put["lease"], &json!(60_000)));
    assert_eq!(entry.header("tenure-ttl-ms"), Some("60000"));
    assert_eq!(entry.header("tenure-lease"), put["lease"].as_str());
    run.call_and_check("kvHead", "/v1/kv/brief", NO_HEADERS, "", 200).await;
    let listed = run.call_and_check("kvList", "/v1/kv?prefix=brief", NO_HEADERS, "", 200).await.json();
    assert_eq!(listed["items"][0]["ttl_ms"], json!(60_000));
    let kept = run.call_and_check("kvPut", "/v1/kv/brief?keep_ttl&prev", NO_HEADERS, "w", 200).await.json();
    assert_eq!(kept["lease"], put["lease"]);
    run.call_and_check("counterAdd", "/v1/counters/visits?ttl=1h", NO_HEADERS, "", 200).await;
    let txn = r#"{"if":[{"key":"brief","lease":{"ne":"0"}}],"then":[{"put":{"key":"t","value":"1","ttl":"1h"}}]}"#;
    assert_eq!(run.call_and_check("txn", "/v1/txn", JSON, txn, 200).await.json()["succeeded"], json!(true));
}

async fn check_ttl_operations(run: &mut ContractChecker) {
    let ttl = run.call_and_check("ttlGet", "/v1/ttl/brief", NO_HEADERS, "", 200).await.json();
    assert_eq!(ttl["ttl_ms"], json!(60_000));
    run.call_and_check("ttlGet", "/v1/ttl/none", NO_HEADERS, "", 404).await;
    let longer = run.call_and_check("ttlPut", "/v1/ttl/brief", JSON, r#"{"ttl":120}"#, 200).await.json();
    assert_eq!((&longer["lease"], &longer["remaining_ms"]), (&ttl["lease"], &json!(120_000)));
    run.call_and_check("ttlPut", "/v1/ttl/none?ttl=1m", NO_HEADERS, "", 404).await;
    let stays = run.call_and_check("ttlDelete", "/v1/ttl/brief", NO_HEADERS, "", 200).await.json();
    assert_eq!(stays["ttl_ms"], Value::Null);
    run.call_and_check("ttlDelete", "/v1/ttl/none", NO_HEADERS, "", 404).await;
    run.call_and_check("ttlGet", "/v1/ttl/brief", NO_HEADERS, "", 200).await;
    // Setting and clearing the TTL created no new version.
    let entry = run.call_and_check("kvGet", "/v1/kv/brief?format=json", NO_HEADERS, "", 200).await.json();
    assert_eq!((&entry["version"], entry.get("lease")), (&json!(2), None));
}

async fn check_lease_lifecycle(run: &mut ContractChecker) {
    let body = r#"{"ttl":"1m","name":"worker-1","metadata":{"zone": "b"},"id":"A1"}"#;
    let granted = run.call_and_check("leaseGrant", "/v1/leases", JSON, body, 201).await;
    let expected = json!({"id": "00000000000000a1", "name": "worker-1", "metadata": {"zone": "b"}, "ttl_ms": 60_000,
        "remaining_ms": 60_000});
    assert_eq!(granted.json(), expected);
    run.call_and_check("leaseGrant", "/v1/leases?ttl=1m&id=a1", NO_HEADERS, "", 409).await;
    for wrong in ["", "?ttl=1ms", "?ttl=1m&id=0", "?ttl=1m&name="] {
        run.call_and_check("leaseGrant", &format!("/v1/leases{wrong}"), NO_HEADERS, "", 400).await;
    }
    let large = json!({"ttl": "1m", "metadata": {"a": "x".repeat(4096)}}).to_string();
    run.call_and_check("leaseGrant", "/v1/leases", JSON, &large, 413).await;
    run.call_and_check("leaseGrant", "/v1/leases?ttl=1m", NO_HEADERS, "", 201).await;
    run.call_and_check("kvPut", "/v1/kv/shared?lease=a1", NO_HEADERS, "v", 201).await;
    run.call_and_check("ttlPut", "/v1/ttl/shared?ttl=1m", NO_HEADERS, "", 409).await;
    let lease = run.call_and_check("leaseGet", "/v1/leases/a1?keys", NO_HEADERS, "", 200).await.json();
    assert_eq!(lease["keys"], json!([{"key": "shared"}]));
    run.call_and_check("leaseGet", "/v1/leases/a2", NO_HEADERS, "", 404).await;
    run.call_and_check("leaseGet", "/v1/leases/zz", NO_HEADERS, "", 400).await;
    check_lease_listing(run).await;
    run.call_and_check("leaseKeepalive", "/v1/leases/a1/keepalive", NO_HEADERS, "", 200).await;
    run.call_and_check("leaseKeepalive", "/v1/leases/a2/keepalive", NO_HEADERS, "", 404).await;
    let revoked = run.call_and_check("leaseRevoke", "/v1/leases/a1", NO_HEADERS, "", 200).await.json();
    assert_eq!(revoked["deleted"], json!(1));
    run.call_and_check("leaseRevoke", "/v1/leases/a1", NO_HEADERS, "", 404).await;
    run.call_and_check("kvGet", "/v1/kv/shared", NO_HEADERS, "", 404).await;
}

async fn check_lease_listing(run: &mut ContractChecker) {
    let count = |page: &Value| page["items"].as_array().map(Vec::len);
    let linked = run.call_and_check("leaseList", "/v1/leases?limit=1", NO_HEADERS, "", 200).await;
    let first = linked.json();
    let next = format!("/v1/leases?cursor={}", first["next"].as_str().expect("a second lease"));
    let link = linked.header("link").expect("a link to the next page");
    assert_eq!(link, format!("</v1/leases?limit=1&cursor={}>; rel=\"next\"", first["next"].as_str().unwrap()));
    // The implicit leases of keys with their own TTL are not listed.
    assert_eq!(count(&run.call_and_check("leaseList", &next, NO_HEADERS, "", 200).await.json()), Some(1));
    let named = run.call_and_check("leaseList", "/v1/leases?prefix=worker", NO_HEADERS, "", 200).await.json();
    assert_eq!((count(&named), &named["more"]), (Some(1), &json!(false)));
    run.call_and_check("leaseList", "/v1/leases?cursor=x", NO_HEADERS, "", 400).await;
}

async fn check_lease_hold(run: &mut ContractChecker) {
    run.call_and_check("leaseHold", "/v1/leases/a1/hold", NO_HEADERS, "", 404).await;
    run.call_and_check("leaseGrant", "/v1/leases?ttl=1m&id=b1", NO_HEADERS, "", 201).await;
    run.call_and_check("leaseHold", "/v1/leases/b1/hold?every=1m", NO_HEADERS, "", 400).await;
    run.call_and_check("leaseHold", "/v1/leases/b1/hold", JSON, r#"{"every":"1m"}"#, 400).await;
    run.call_and_check("leaseHold", "/v1/leases/b1/hold", JSON, r#"{"evry":"1s"}"#, 400).await;
    run.call_and_check("leaseHold", "/v1/leases/b1/hold?every=1s", JSON, r#"{"every":"500ms"}"#, 400).await;
    run.call_and_check("leaseHold", "/v1/leases/b1/hold", &[("content-type", "text/plain")], "every=1s", 415).await;
    let url = format!("{}/v1/leases/b1/hold?every=100ms", run.node.url());
    // The headers arrive after the first renewal, and the body ends when the lease does.
    let stream = run.client.post(url).send().await.expect("an answer");
    run.call_and_check("leaseRevoke", "/v1/leases/b1", NO_HEADERS, "", 200).await;
    let answer = ContractChecker::read_response(stream).await;
    run.check_response(CONTRACT.operation_by_id("leaseHold"), "a held lease", &answer, 200);
    let text = String::from_utf8_lossy(&answer.body).into_owned();
    assert!(text.starts_with(r#"{"type":"renewed","id":"00000000000000b1","ttl_ms":60000}"#), "{text}");
    assert!(text.ends_with("{\"type\":\"ended\",\"code\":\"lease-not-found\"}\n"), "{text}");
}

/// With `renew=false`, the lease expires although the stream is open.
async fn check_lease_hold_without_renewals(run: &mut ContractChecker) {
    run.call_and_check("leaseHold", "/v1/leases/b2/hold?renew=maybe", NO_HEADERS, "", 400).await;
    run.call_and_check("leaseGrant", "/v1/leases?ttl=2s&id=b2", NO_HEADERS, "", 201).await;
    let answer = run.call_and_check("leaseHold", "/v1/leases/b2/hold", JSON, r#"{"renew":false}"#, 200).await;
    let text = String::from_utf8_lossy(&answer.body).into_owned();
    assert_eq!(text.matches("renewed").count(), 1, "{text}");
    assert!(text.ends_with("{\"type\":\"ended\",\"code\":\"lease-not-found\"}\n"), "{text}");
}

async fn check_key_renewal(run: &mut ContractChecker) {
    let target = "/v1/kv/alive?ttl=1h&renew";
    let created = run.call_and_check("kvPut", target, NO_HEADERS, "v", 201).await.json();
    let renewed = run.call_and_check("kvPut", target, NO_HEADERS, "v", 200).await.json();
    assert_eq!((&renewed["revision"], &renewed["version"]), (&created["revision"], &json!(1)));
    let changed = run.call_and_check("kvPut", target, NO_HEADERS, "w", 200).await.json();
    assert_eq!(changed["version"], json!(2));
    run.call_and_check("kvPut", &format!("{target}&dry_run"), NO_HEADERS, "w", 200).await;
    for wrong in ["renew", "renew&ttl=1h&cas=0", "renew&ttl=1h&prev"] {
        run.call_and_check("kvPut", &format!("/v1/kv/alive?{wrong}"), NO_HEADERS, "w", 400).await;
    }
    run.call_and_check("kvPut", target, &[("if-match", "*")], "w", 400).await;
}
