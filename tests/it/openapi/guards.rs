//! Every write below a guarded prefix: without the guard's fence, and with it.

use super::{ContractChecker, Headers, JSON, NO_HEADERS};
use serde_json::json;

pub(super) async fn check_guarded_writes(run: &mut ContractChecker) {
    let guard = "/v1/kv/_tenure/guards/safe/";
    let before = run.call_and_check("kvPut", "/v1/kv/safe/doc", JSON, "{}", 201).await.json();
    run.call_and_check("kvPut", "/v1/kv/safe/doc", JSON, r#"{"a":1}"#, 200).await;
    run.call_and_check("kvPut", guard, NO_HEADERS, "", 400).await;
    run.call_and_check("kvPut", "/v1/kv/_tenure/guards/_tenure/locks/", NO_HEADERS, "safe", 400).await;
    run.call_and_check("kvPut", guard, NO_HEADERS, "safe", 201).await;
    let held = run.call_and_check("lockClaimPut", "/v1/locks/safe/claims/me?ttl=1h", NO_HEADERS, "", 200).await.json();
    let fence = held["fence"].as_str().expect("a fence");
    let revert = format!("/v1/revert?key=safe/doc&to={}", before["revision"]);
    let writes = [
        ("revert", revert.as_str(), "application/json", ""),
        ("kvPut", "/v1/kv/safe/doc?dry_run", "application/json", "{}"),
        ("kvPut", "/v1/kv/safe/doc", "application/json", "{}"),
        ("kvPut", "/v1/kv/safe/doc?ttl=1h&renew", "application/json", "{}"),
        ("ttlPut", "/v1/ttl/safe/doc?ttl=2h", "application/json", ""),
        ("ttlDelete", "/v1/ttl/safe/doc", "text/plain", ""),
        ("kvPatch", "/v1/kv/safe/doc", "application/merge-patch+json", r#"{"b":2}"#),
        ("counterAdd", "/v1/counters/safe/count", "application/json", ""),
        ("txn", "/v1/txn", "application/json", r#"{"then":[{"put":{"key":"safe/txn","value":""}}]}"#),
        ("kvImport", "/v1/import", "application/x-ndjson", r#"{"key":"safe/imported","value":""}"#),
        (
            "apply",
            "/v1/apply",
            "application/json",
            r#"{"prefix":"safe/set/","items":[{"key":"safe/set/a","value":""}]}"#,
        ),
        ("undo", "/v1/undo?prefix=safe/set/", "application/json", ""),
        ("kvDelete", "/v1/kv/safe/doc", "text/plain", ""),
        ("kvDeleteRange", "/v1/kv?prefix=saf", "text/plain", ""),
    ];
    for (id, target, content_type, body) in writes {
        run.call_and_check(id, target, &[("content-type", content_type)], body, 428).await;
        let fenced: Headers<'_> = &[("content-type", content_type), ("tenure-fence", fence)];
        run.call_and_check(id, target, fenced, body, 200).await;
    }
    let compare = json!({"if": [{"lock": "safe", "token": held["token"]}], "then": [{"delete": {"key": "safe/doc"}}]});
    run.call_and_check("txn", "/v1/txn", JSON, compare.to_string(), 200).await;
    run.call_and_check("lockRelease", "/v1/locks/safe/claims/me", NO_HEADERS, "", 200).await;
    run.call_and_check("kvPut", "/v1/kv/safe/doc", &[("tenure-fence", fence)], "stale", 412).await;
    run.call_and_check("kvDelete", guard, NO_HEADERS, "", 200).await;
    run.call_and_check("kvPut", "/v1/kv/safe/doc", NO_HEADERS, "open", 201).await;
}
