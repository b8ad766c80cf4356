//! The namespace operations, and the responses for a namespace that does not exist.

use super::{CONTRACT, JSON, NO_HEADERS, Run, plain_target};
use serde_json::json;

pub(super) async fn drive(run: &mut Run) {
    run.drive("namespaceAdd", "/v1/namespaces?dry_run", JSON, r#"{"name":"team-a"}"#, 200).await;
    let add = r#"{"name":"team-a","max_keys":1,"max_leases":1,"max_bytes":100000,"max_history":"90m"}"#;
    let made = run.drive("namespaceAdd", "/v1/namespaces", JSON, add, 201).await;
    assert_eq!(made.header("location"), Some("/v1/namespaces/team-a"));
    run.drive("namespaceAdd", "/v1/namespaces", JSON, add, 409).await;
    run.drive("namespaceAdd", "/v1/namespaces", JSON, r#"{"name":"Team A"}"#, 400).await;
    run.drive("namespaceList", "/v1/namespaces", NO_HEADERS, "", 200).await;
    run.drive("kvPut", "/v1/kv/one?ns=team-a", NO_HEADERS, "", 201).await;
    let full = run.drive("kvPut", "/v1/kv/two?ns=team-a", NO_HEADERS, "", 507).await.json();
    assert_eq!(
        [&full["code"], &full["namespace"], &full["of"], &full["limit"]],
        [&json!("limit-reached"), &json!("team-a"), &json!("keys"), &json!(1)]
    );
    run.drive("leaseGrant", "/v1/leases?ns=team-a&ttl=60s", NO_HEADERS, "", 201).await;
    run.drive("leaseGrant", "/v1/leases?ns=team-a&ttl=60s", NO_HEADERS, "", 507).await;
    let here = run.drive("namespaceGet", "/v1/namespaces/team-a", NO_HEADERS, "", 200).await.json();
    assert_eq!([&here["keys"], &here["leases"], &here["max_history"]], [&json!(1), &json!(1), &json!("90m")]);
    run.drive("namespaceGet", "/v1/namespaces/team-b", NO_HEADERS, "", 404).await;
    run.drive("namespacePatch", "/v1/namespaces/team-a?dry_run", JSON, r#"{"max_keys":9}"#, 200).await;
    run.drive("namespacePatch", "/v1/namespaces/team-a", JSON, r#"{"max_keys":0}"#, 400).await;
    let wider = run.drive("namespacePatch", "/v1/namespaces/team-a", JSON, r#"{"max_keys":null}"#, 200).await.json();
    assert_eq!([&wider["max_keys"], &wider["max_leases"]], [&json!(null), &json!(1)]);
    run.drive("namespacePatch", "/v1/namespaces/team-b", JSON, "{}", 404).await;
    run.drive("kvPut", "/v1/kv/two?ns=team-a", NO_HEADERS, "", 201).await;
    let hosts = r#"{"hosts":["etcd.team-a.example"]}"#;
    let reached = run.drive("namespacePatch", "/v1/namespaces/team-a", JSON, hosts, 200).await.json();
    assert_eq!(reached["hosts"], json!(["etcd.team-a.example"]));
    run.drive("namespacePatch", "/v1/namespaces/team-a", JSON, r#"{"hosts":["a:1"]}"#, 400).await;
    let add = r#"{"name":"a","roles":["root"]}"#;
    let token = run.drive("tokenAdd", "/v1/tokens?ns=team-a", JSON, add, 201).await.json();
    assert!(token["token"].as_str().unwrap().starts_with("tnr_team-a."));
    run.drive("snapshotGet", "/v1/snapshot?ns=team-a", NO_HEADERS, "", 200).await;
    run.drive("metrics", "/metrics?ns=", NO_HEADERS, "", 400).await;
    nowhere(run).await;
    run.drive("namespaceDelete", "/v1/namespaces/team-a", NO_HEADERS, "", 412).await;
    run.drive("namespaceDelete", "/v1/namespaces/team-a?confirm=team-a&dry_run", NO_HEADERS, "", 200).await;
    run.drive("namespaceDelete", "/v1/namespaces/team-a?confirm=team-a", NO_HEADERS, "", 200).await;
    run.drive("namespaceDelete", "/v1/namespaces/team-a?confirm=team-a", NO_HEADERS, "", 404).await;
}

/// Every operation that takes `ns` returns 404 for a namespace that does not exist.
async fn nowhere(run: &mut Run) {
    for operation in CONTRACT.operations.iter().filter(|o| o.parameters.iter().any(|p| p["name"] == json!("ns"))) {
        let target = plain_target(operation);
        let separator = if target.contains('?') { '&' } else { '?' };
        let answer = run.drive(&operation.id, &format!("{target}{separator}ns=nowhere"), NO_HEADERS, "", 404).await;
        if operation.method != "HEAD" {
            assert_eq!(answer.code().as_deref(), Some("namespace-not-found"), "{}", operation.id);
        }
    }
}
