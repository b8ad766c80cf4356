//! Empty parameters and headers, as an unset variable in a curl line makes them. Every operation of the contract must
//! refuse them, except those listed here.

use crate::support::contract::{CONTRACT, Operation};
use crate::support::rest_client::{INVALID_PARAMETER, start_node};
use serde_json::Value;

/// The flags that widen what a request destroys or exposes. Any other flag is on if it is empty.
const WIDENING_FLAGS: [&str; 7] =
    ["all", "force", "leased", "remove", "delete_namespaces", "with_accounts", "without_auth"];

fn may_be_empty(operation: &Operation, name: &str, parameter: &Value) -> bool {
    let is_read = operation.method == "GET";
    match name {
        _ if parameter["schema"]["type"] == "boolean" => !WIDENING_FLAGS.contains(&name),
        // A read from the first key on, or without a condition, changes nothing.
        "prefix" | "start" | "If-None-Match" | "Last-Event-ID" => is_read,
        // These select nothing.
        "timeout" | "wait" | "max_lag" | "value" | "client_url" | "Tenure-Message" | "X-Request-Id" => true,
        _ => false,
    }
}

fn fill_path(path: &str) -> String {
    let parts = path.split('/').map(|part| if part.starts_with('{') { "1" } else { part });
    parts.collect::<Vec<_>>().join("/")
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_refuses_empty_targets_and_conditions() {
    let (_node, api) = start_node().await;
    let (mut accepted, mut count) = (Vec::new(), 0);
    for operation in CONTRACT.operations.iter().filter(|operation| operation.path.starts_with("/v1/")) {
        let path = fill_path(&operation.path);
        let media_type = operation.request_content.keys().find(|name| name.ends_with("json"));
        let api = api.with_header("content-type", media_type.map_or("application/json", String::as_str));
        for parameter in operation.parameters.iter().filter(|parameter| parameter["in"] != "path") {
            let name = parameter["name"].as_str().unwrap();
            if operation.method == "HEAD" || may_be_empty(operation, name, parameter) {
                continue;
            }
            let (api, query) = match parameter["in"].as_str() {
                Some("header") => (api.with_header(name.to_lowercase().leak(), ""), String::new()),
                _ => (api.clone(), format!("?{name}=")),
            };
            let status = api.request(&operation.method, &format!("{path}{query}"), "").await.status();
            count += 1;
            if status != 400 {
                accepted.push(format!("{} with an empty {name}: {status}", operation.id));
            }
        }
    }
    assert!(count > 300 && accepted.is_empty(), "{count}: {accepted:#?}");
}

/// These requests are valid but for one empty value.
#[tokio::test(flavor = "multi_thread")]
async fn empty_value_is_named_and_changes_nothing() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/k", "v").await;
    for (request, name) in [
        ("DELETE /v1/kv?all=", "all"),
        ("DELETE /v1/kv?start=&end=z", "start"),
        ("POST /v1/revert?to=1&start=&end=z", "start"),
        ("POST /v1/revert?to=1&all=", "all"),
        ("POST /v1/revert?all&to=", "to"),
        ("POST /v1/undo?prefix=", "prefix"),
        ("POST /v1/import?prefix=", "prefix"),
        ("POST /v1/backups/dry-run?prefix=", "prefix"),
        ("DELETE /v1/kv/k?cas=", "cas"),
        ("PUT /v1/kv/k?lease=", "lease"),
        ("DELETE /v1/kv/k?ns=", "ns"),
    ] {
        assert_eq!(api.expect_problem(INVALID_PARAMETER, request, "").await["parameter"], name, "{request}");
    }
    for (name, value) in [
        ("authorization", "Bearer "),
        ("authorization", ""),
        ("tenure-namespace", ""),
        ("tenure-user-namespace", ""),
        ("tenure-fence", ""),
        ("if-match", ""),
        ("if-match", "\"\""),
    ] {
        let problem = api.with_header(name, value).expect_problem(INVALID_PARAMETER, "DELETE /v1/kv/k", "").await;
        assert_eq!(problem["parameter"], name);
    }
    assert_eq!(api.get("/v1/kv?prefix=").await["items"][0]["value"], "v");
    assert_eq!(api.expect_status(200, "DELETE /v1/kv?start=%00&end=z", "").await["deleted"], 1);
}
