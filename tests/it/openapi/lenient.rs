//! The forms that the document's introduction accepts beyond its schemas, because generated clients send them.

use super::{ContractChecker, Headers, JSON, NO_HEADERS};
use serde_json::json;

pub(super) async fn check_lenient_requests(run: &mut ContractChecker) {
    // Each request adds 5.
    let additions = [
        ("add=5", "null"),
        ("add=5", r#"{"add":null,"max":null}"#),
        ("add=5", r#"{"add":1}"#),
        ("add=1", r#"{"add":5}"#),
        ("add=5.0", ""),
        ("max=1e%2B06", r#"{"add":5.0}"#),
        ("add=5&dry_run=False", ""),
        ("add=5&dry_run=0", ""),
    ];
    for (count, (query, body)) in (1_i64..).zip(additions) {
        let added = run.call_and_check("counterAdd", &format!("/v1/counters/lenient?{query}"), JSON, body, 200).await;
        assert_eq!(added.json()["value"], json!(5 * count), "{query} {body}");
    }
    for (flag, status) in [("1", 200), ("TRUE", 200), ("yes", 400), ("2", 400)] {
        run.call_and_check("kvPut", &format!("/v1/kv/lenient/dry?dry_run={flag}"), NO_HEADERS, "v", status).await;
    }
    run.call_and_check("counterAdd", "/v1/counters/lenient?add=5.5", NO_HEADERS, "", 400).await;
    run.call_and_check("kvPut", "/v1/kv/lenient/ttl?ttl=3600.0", NO_HEADERS, "v", 201).await;
    let put = r#"{"if":null,"then":[{"put":{"key":"lenient/null","value":null,"value_json":null},"get":null}]}"#;
    run.call_and_check("txn", "/v1/txn", JSON, put, 200).await;
    assert_eq!(run.call_and_check("kvGet", "/v1/kv/lenient/null", NO_HEADERS, "", 200).await.body, b"null");
    run.call_and_check("watch", "/v1/watch?wait=1ms&bookmarks=5s", NO_HEADERS, "", 200).await;
    run.call_and_check("watch", "/v1/watch?wait=1ms&bookmarks=6s", NO_HEADERS, "", 400).await;
    run.call_and_check("watch", "/v1/watch?timeout=50ms&limit=1000", NO_HEADERS, "", 200).await;
    let binary: Headers<'_> = &[("content-type", "application/octet-stream")];
    run.call_and_check("kvImport", "/v1/import", binary, r#"{"key":"lenient/imported","value":""}"#, 200).await;
}
