//! The namespace operations, and the responses for a namespace that does not exist.

use super::{CONTRACT, ContractChecker, JSON, NO_HEADERS, build_minimal_target};
use serde_json::json;

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    run.call_and_check("namespaceAdd", "/v1/namespaces?dry_run", JSON, r#"{"name":"team-a"}"#, 200).await;
    let add = r#"{"name":"team-a","max_keys":1,"max_leases":1,"max_bytes":100000,"max_history":"90m"}"#;
    let made = run.call_and_check("namespaceAdd", "/v1/namespaces", JSON, add, 201).await;
    assert_eq!(made.header("location"), Some("/v1/namespaces/team-a"));
    run.call_and_check("namespaceAdd", "/v1/namespaces", JSON, add, 409).await;
    run.call_and_check("namespaceAdd", "/v1/namespaces", JSON, r#"{"name":"Team A"}"#, 400).await;
    run.call_and_check("namespaceList", "/v1/namespaces", NO_HEADERS, "", 200).await;
    run.call_and_check("kvPut", "/v1/kv/one?ns=team-a", NO_HEADERS, "", 201).await;
    let full = run.call_and_check("kvPut", "/v1/kv/two?ns=team-a", NO_HEADERS, "", 507).await.json();
    assert_eq!(
        [&full["code"], &full["namespace"], &full["of"], &full["limit"]],
        [&json!("limit-reached"), &json!("team-a"), &json!("keys"), &json!(1)]
    );
    run.call_and_check("leaseGrant", "/v1/leases?ns=team-a&ttl=60s", NO_HEADERS, "", 201).await;
    run.call_and_check("leaseGrant", "/v1/leases?ns=team-a&ttl=60s", NO_HEADERS, "", 507).await;
    let here = run.call_and_check("namespaceGet", "/v1/namespaces/team-a", NO_HEADERS, "", 200).await.json();
    assert_eq!([&here["keys"], &here["leases"], &here["max_history"]], [&json!(1), &json!(1), &json!("90m")]);
    run.call_and_check("namespaceGet", "/v1/namespaces/team-b", NO_HEADERS, "", 404).await;
    run.call_and_check("namespacePatch", "/v1/namespaces/team-a?dry_run", JSON, r#"{"max_keys":9}"#, 200).await;
    run.call_and_check("namespacePatch", "/v1/namespaces/team-a", JSON, r#"{"max_keys":0}"#, 400).await;
    let wider =
        run.call_and_check("namespacePatch", "/v1/namespaces/team-a", JSON, r#"{"max_keys":null}"#, 200).await.json();
    assert_eq!([&wider["max_keys"], &wider["max_leases"]], [&json!(null), &json!(1)]);
    run.call_and_check("namespacePatch", "/v1/namespaces/team-b", JSON, "{}", 404).await;
    run.call_and_check("kvPut", "/v1/kv/two?ns=team-a", NO_HEADERS, "", 201).await;
    let hosts = r#"{"hosts":["etcd.team-a.example"]}"#;
    let reached = run.call_and_check("namespacePatch", "/v1/namespaces/team-a", JSON, hosts, 200).await.json();
    assert_eq!(reached["hosts"], json!(["etcd.team-a.example"]));
    run.call_and_check("namespacePatch", "/v1/namespaces/team-a", JSON, r#"{"hosts":["a:1"]}"#, 400).await;
    let add = r#"{"name":"a","roles":["root"]}"#;
    let token = run.call_and_check("tokenAdd", "/v1/tokens?ns=team-a", JSON, add, 201).await.json();
    assert!(token["token"].as_str().unwrap().starts_with("tnr_team-a."));
    run.call_and_check("snapshotGet", "/v1/snapshot?ns=team-a", NO_HEADERS, "", 200).await;
    run.call_and_check("metrics", "/metrics?ns=", NO_HEADERS, "", 400).await;
    check_unknown_namespace_errors(run).await;
    run.call_and_check("namespaceDelete", "/v1/namespaces/team-a", NO_HEADERS, "", 412).await;
    run.call_and_check("namespaceDelete", "/v1/namespaces/team-a?confirm=team-a&dry_run", NO_HEADERS, "", 200).await;
    run.call_and_check("namespaceDelete", "/v1/namespaces/team-a?confirm=team-a", NO_HEADERS, "", 200).await;
    run.call_and_check("namespaceDelete", "/v1/namespaces/team-a?confirm=team-a", NO_HEADERS, "", 404).await;
}

/// Every operation that takes `ns` returns 404 for a namespace that does not exist.
async fn check_unknown_namespace_errors(run: &mut ContractChecker) {
    for operation in CONTRACT.operations.iter().filter(|o| o.parameters.iter().any(|p| p["name"] == json!("ns"))) {
        let target = build_minimal_target(operation);
        let separator = if target.contains('?') { '&' } else { '?' };
        let answer =
            run.call_and_check(&operation.id, &format!("{target}{separator}ns=nowhere"), NO_HEADERS, "", 404).await;
        if operation.method != "HEAD" {
            assert_eq!(answer.error_code().as_deref(), Some("namespace-not-found"), "{}", operation.id);
        }
    }
}
